//! Egress: allowed destinations, certificate verification, and limits on time and size.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use hanse_api_egress::address::AddressRules;
use hanse_api_egress::endpoint::Endpoint;
use hanse_api_egress::{EGRESS_RESPONSE_BYTES_MAX, Egress, EgressError, Fault, HttpsEgress, Post};
use hanse_base::id::ClusterId;
use tokio::net::TcpListener;

use crate::hook::{Answering, Certificate, Hook, REFUSED_STREAM, Replied};

fn local() -> HttpsEgress {
    HttpsEgress::new(AddressRules::default().with_loopback())
}

fn answering(respond: impl Fn() -> Replied + Send + Sync + 'static) -> Answering {
    Arc::new(move |_| Box::pin(std::future::ready(respond())))
}

fn call(url: &str, bundle: Option<&str>, timeout: Duration) -> Post {
    let endpoint = Arc::new(Endpoint::new(url, bundle).unwrap());
    let cluster = ClusterId::new("root").unwrap();
    Post { endpoint, cluster, body: Bytes::from("{}"), timeout, reports_timeout: true }
}

async fn post(egress: &HttpsEgress, url: &str, bundle: Option<&str>) -> Result<Bytes, EgressError> {
    egress.post(call(url, bundle, Duration::from_secs(10))).await
}

#[tokio::test]
async fn a_webhook_is_called_on_a_kept_connection_in_either_protocol() {
    for h2 in [false, true] {
        let hook = Hook::start(Certificate::Server, h2, answering(|| (200, Vec::new(), Bytes::from("yes")))).await;
        let egress = local();
        for _ in 0..3 {
            assert_eq!(post(&egress, &hook.url, Some(&hook.bundle)).await.unwrap(), "yes");
        }
        assert_eq!(*hook.connections.lock().unwrap(), 1, "h2: {h2}");
        let quiet = Post { reports_timeout: false, ..call(&hook.url, Some(&hook.bundle), Duration::from_secs(10)) };
        assert_eq!(egress.post(quiet).await.unwrap(), "yes");
        // In HTTP/2 the server's library puts the URL together from its parts.
        let host = if h2 { hook.url.trim_end_matches("/hook") } else { "" };
        let targets = hook.calls.lock().unwrap().iter().map(|(target, _)| target.clone()).collect::<Vec<_>>();
        let told = format!("{host}/hook?timeout=10s");
        assert_eq!(targets, [told.clone(), told.clone(), told, format!("{host}/hook")]);
    }
}

#[tokio::test]
async fn a_request_names_its_host_once_in_either_protocol() {
    for h2 in [false, true] {
        let hook = Hook::start(Certificate::Server, h2, answering(|| (200, Vec::new(), Bytes::from("yes")))).await;
        let (egress, call) = (local(), call(&hook.url, Some(&hook.bundle), Duration::from_secs(10)));
        assert_eq!(egress.get(call.clone()).await, Ok("yes".into()), "h2: {h2}");
        assert_eq!(egress.post(call).await, Ok("yes".into()), "h2: {h2}");
    }
}

#[tokio::test]
async fn a_connection_that_was_closed_meanwhile_is_replaced_in_silence() {
    let close = || (200, vec![("connection", "close".to_owned())], Bytes::from("yes"));
    let hook = Hook::start(Certificate::Server, false, answering(close)).await;
    let egress = local();
    for _ in 0..3 {
        assert_eq!(post(&egress, &hook.url, Some(&hook.bundle)).await.unwrap(), "yes");
    }
    assert_eq!(*hook.connections.lock().unwrap(), 3);
}

#[tokio::test]
async fn a_request_that_the_server_has_not_processed_is_sent_again_a_few_times() {
    for (refusals, succeeds) in [(2, true), (3, false)] {
        let calls = AtomicUsize::new(0);
        let status = move || if calls.fetch_add(1, Ordering::Relaxed) < refusals { REFUSED_STREAM } else { 200 };
        let hook =
            Hook::start(Certificate::Server, true, answering(move || (status(), Vec::new(), Bytes::new()))).await;
        assert_eq!(post(&local(), &hook.url, Some(&hook.bundle)).await.is_ok(), succeeds);
        assert_eq!(*hook.connections.lock().unwrap(), 3);
    }
}

#[tokio::test]
async fn a_certificate_is_verified_against_the_bundle() {
    let yes = || answering(|| (200, Vec::new(), Bytes::from("yes")));
    let server = Hook::start(Certificate::Server, true, yes()).await;
    let authority = Hook::start(Certificate::Authority, true, yes()).await;
    let elsewhere = Hook::start(Certificate::Elsewhere, true, yes()).await;
    let egress = local();
    assert!(post(&egress, &authority.url, Some(&authority.bundle)).await.is_ok(), "it stands in the bundle itself");
    let refused = [
        (&server, Some(&authority.bundle), "certificate signed by unknown authority"),
        (&server, None, "certificate signed by unknown authority"),
        (&elsewhere, Some(&elsewhere.bundle), "certificate is not valid for the host of the URL"),
    ];
    for (hook, bundle, why) in refused {
        let error = post(&egress, &hook.url, bundle.map(String::as_str)).await.unwrap_err();
        let expected = format!("Post \"{}?timeout=10s\": tls: failed to verify certificate: x509: {why}", hook.url);
        // A machine without any root certificates cannot verify anything.
        let rootless = bundle.is_none() && error.to_string().contains("this system has no root certificates");
        assert!(rootless || error.to_string() == expected, "{error}");
    }
    assert!(server.calls.lock().unwrap().is_empty() && elsewhere.calls.lock().unwrap().is_empty());
}

#[tokio::test]
async fn addresses_that_the_operator_forbids_are_not_called_by_whatever_name() {
    let hook = Hook::allowing().await;
    let port = hook.url.rsplit(':').next().unwrap();
    let egress = HttpsEgress::new(AddressRules::default());
    for host in ["localhost", "127.0.0.1", "[::1]", "[::ffff:127.0.0.1]", "0.0.0.0"] {
        let error = post(&egress, &format!("https://{host}:{port}"), Some(&hook.bundle)).await.unwrap_err();
        assert!(matches!(error.fault, Fault::ForbiddenAddress(_)), "{host}: {error}");
    }
    assert_eq!(*hook.connections.lock().unwrap(), 0);
}

#[tokio::test]
async fn what_a_webhook_answers_wrongly_is_said_without_its_words() {
    let secret = "the secret of another service";
    let table: [(Replied, &str); 5] = [
        (
            (302, vec![("location", "/again".to_owned())], Bytes::from(secret)),
            "the server responded with a redirect (status code 302), which is not followed",
        ),
        ((404, Vec::new(), Bytes::from(secret)), "the server could not find the requested resource"),
        (
            (500, Vec::new(), Bytes::from(secret)),
            "an error on the server (\"unknown\") has prevented the request from succeeding",
        ),
        ((503, Vec::new(), Bytes::from(secret)), "the server is currently unable to handle the request"),
        (
            (418, Vec::new(), Bytes::from(secret)),
            "the server responded with the status code 418 but did not return more information",
        ),
    ];
    let egress = local();
    for (reply, expected) in table {
        let hook = Hook::start(Certificate::Server, true, answering(move || reply.clone())).await;
        let error = post(&egress, &hook.url, Some(&hook.bundle)).await.unwrap_err();
        assert_eq!(error.to_string(), expected);
        assert_eq!(hook.calls.lock().unwrap().len(), 1);
    }
}

#[tokio::test]
async fn an_answer_without_end_is_cut_off() {
    let hook = Hook::start(
        Certificate::Server,
        true,
        answering(|| (200, Vec::new(), Bytes::from(vec![b'x'; EGRESS_RESPONSE_BYTES_MAX + 1]))),
    )
    .await;
    let error = post(&local(), &hook.url, Some(&hook.bundle)).await.unwrap_err();
    assert_eq!(error.fault, Fault::TooLarge);
}

#[tokio::test]
async fn nobody_there_and_no_tls_there_are_told_apart() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let egress = local();
    let talk = async {
        use tokio::io::AsyncWriteExt;
        let (mut stream, _) = listener.accept().await.unwrap();
        stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").await.unwrap();
        stream
    };
    let url = format!("https://{address}");
    let (failed, _stream) = tokio::join!(post(&egress, &url, None), talk);
    let shown = failed.unwrap_err().to_string();
    assert!(shown.contains("does not look like a TLS handshake") || shown.contains("no root certificates"), "{shown}");
    drop(listener);
    let hook = Hook::allowing().await;
    let error = post(&egress, &url, Some(&hook.bundle)).await.unwrap_err();
    assert_eq!(
        error.to_string(),
        format!("Post \"{url}?timeout=10s\": dial tcp {address}: connect: connection refused")
    );
}

#[tokio::test]
async fn patience_has_an_end() {
    let never: Answering = Arc::new(|_| Box::pin(std::future::pending()));
    let hook = Hook::start(Certificate::Server, true, never).await;
    let call = call(&hook.url, Some(&hook.bundle), Duration::from_millis(50));
    let error = local().post(call).await.unwrap_err();
    assert_eq!(error.to_string(), format!("Post \"{}?timeout=1s\": context deadline exceeded", hook.url));
}

/// A server that gives these responses in turn, and then the last one forever.
async fn scripted(script: Vec<Replied>) -> Hook {
    let turn = AtomicUsize::new(0);
    let next = move || script[turn.fetch_add(1, Ordering::Relaxed).min(script.len() - 1)].clone();
    Hook::start(Certificate::Server, true, answering(next)).await
}

#[tokio::test]
async fn a_post_is_repeated_when_the_server_asks_for_it() {
    let egress = HttpsEgress::new(AddressRules::default().with_loopback());
    let later = |code, seconds: &str| (code, vec![("retry-after", seconds.to_owned())], Bytes::new());
    let yes = || (200, Vec::new(), Bytes::from("yes"));
    for (script, outcome, calls, seconds) in [
        (vec![later(429, "1"), later(503, "0"), yes()], Ok(Bytes::from("yes")), 3, 1),
        (vec![later(500, "0")], Err(Fault::Status(500)), 11, 0),
        (vec![later(429, "60"), yes()], Err(Fault::Status(429)), 1, 0),
        (vec![later(429, "Fri, 31 Dec 1999 23:59:59 GMT"), yes()], Err(Fault::Status(429)), 1, 0),
        (vec![later(403, "0"), yes()], Err(Fault::Status(403)), 1, 0),
        (vec![(500, Vec::new(), Bytes::new()), yes()], Err(Fault::Status(500)), 1, 0),
    ] {
        let (hook, begun) = (scripted(script).await, std::time::Instant::now());
        let response = egress.post(call(&hook.url, Some(&hook.bundle), Duration::from_secs(10))).await;
        assert_eq!((response.map_err(|error| error.fault), hook.calls.lock().unwrap().len()), (outcome, calls));
        assert!(begun.elapsed().as_secs() >= seconds);
    }
}

#[tokio::test]
async fn a_get_follows_redirects_within_the_rules() {
    let egress = HttpsEgress::new(AddressRules::default().with_loopback());
    let moved = |code, location: &str| (code, vec![("location", location.to_owned())], Bytes::new());
    let yes = || (200, Vec::new(), Bytes::from("yes"));
    for (script, outcome, calls) in [
        (vec![moved(301, "/a"), moved(307, "b?c"), yes()], "yes", 3),
        (vec![moved(302, "/again")], "stopped after 10 redirects", 10),
        (vec![moved(302, "http://localhost/"), yes()], "'https' is the only allowed URL scheme", 1),
    ] {
        let hook = scripted(script).await;
        let response = egress.get(call(&hook.url, Some(&hook.bundle), Duration::from_secs(10))).await;
        let shown = response.map_or_else(|fault| fault.to_string(), |body| String::from_utf8_lossy(&body).into_owned());
        assert!(shown.ends_with(outcome), "{shown}");
        assert_eq!(hook.calls.lock().unwrap().len(), calls);
    }
}

#[tokio::test]
async fn a_proxy_gets_its_password_and_no_forbidden_address() {
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

    let hook = Hook::start(Certificate::Server, true, answering(|| (200, Vec::new(), Bytes::from("yes")))).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let proxy = format!("me:hush@{}", listener.local_addr().unwrap());
    let egress = HttpsEgress::new(AddressRules::default().with_loopback()).through(move |_| Some(proxy.clone()));
    let server = hook.url.trim_start_matches("https://").trim_end_matches("/hook").to_owned();
    // It refuses the first tunnel, and opens the second to the hook whatever it is asked.
    let mut tasks = tokio::task::JoinSet::new();
    let (head_sender, mut heads) = tokio::sync::mpsc::channel(2);
    let address = server.clone();
    tasks.spawn(async move {
        for status in [407, 200] {
            let (mut client, mut head) = (BufReader::new(listener.accept().await.unwrap().0), String::new());
            while client.read_line(&mut head).await.unwrap() > 2 {}
            head_sender.send(head).await.unwrap();
            client.write_all(format!("HTTP/1.1 {status} \r\n\r\n").as_bytes()).await.unwrap();
            if status == 200 {
                let mut server = tokio::net::TcpStream::connect(&address).await.unwrap();
                drop(tokio::io::copy_bidirectional(&mut client, &mut server).await);
            }
        }
    });
    let forbidden = post(&egress, "https://[fe80::1]/", Some(&hook.bundle)).await.unwrap_err().fault;
    assert!(matches!(forbidden, Fault::ForbiddenAddress(_)), "{forbidden}");
    let refusal = post(&egress, "https://issuer.invalid/", Some(&hook.bundle)).await.unwrap_err().to_string();
    assert!(refusal.contains("proxyconnect") && !refusal.contains("hush"), "{refusal}");
    assert!(heads.recv().await.unwrap().starts_with("CONNECT issuer.invalid:443 "));
    assert_eq!(post(&egress, &hook.url, Some(&hook.bundle)).await.unwrap(), "yes");
    let head = heads.recv().await.unwrap();
    assert!(head.starts_with(&format!("CONNECT {server} ")) && head.contains("Basic bWU6aHVzaA=="), "{head}");
}
