//! The listener: TLS, HTTP/1.1 and HTTP/2 over real sockets on loopback, and graceful shutdown.

use std::sync::atomic::Ordering;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use hanse_api_http::limits::ConnectionLimits;
use hanse_api_server::listener::{client_verifier, tls_config};
use http_body_util::{BodyExt, Full};
use hyper_util::rt::{TokioExecutor, TokioIo};
use rustls::{ClientConfig, HandshakeKind, RootCertStore, SupportedProtocolVersion};
use rustls_pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, ServerName};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::fixture::{MAPS, Region, map, region};

struct Server {
    region: Region,
    address: std::net::SocketAddr,
    stop: watch::Sender<bool>,
    task: JoinHandle<()>,
    root: CertificateDer<'static>,
}

/// Signs the certificates of clients.
static AUTHORITY: LazyLock<rcgen::CertifiedIssuer<'static, rcgen::KeyPair>> = LazyLock::new(|| {
    rcgen::CertifiedIssuer::self_signed(rcgen::CertificateParams::default(), rcgen::KeyPair::generate().unwrap())
        .unwrap()
});

/// The chain of a client in this group.
pub(crate) fn certificate_of(group: &str) -> Vec<Vec<u8>> {
    let mut params = rcgen::CertificateParams::default();
    params.distinguished_name.push(rcgen::DnType::OrganizationName, group);
    vec![params.signed_by(&rcgen::KeyPair::generate().unwrap(), &*AUTHORITY).unwrap().der().to_vec()]
}

pub(crate) fn clients() -> Arc<dyn rustls::server::danger::ClientCertVerifier> {
    client_verifier(vec![AUTHORITY.der().clone()]).unwrap()
}

/// When the certificates of clients end: 1 January 3000.
const CLIENT_ENDS_MS: u64 = 32_503_680_000_000;

async fn serve() -> Server {
    serve_within(ConnectionLimits::default()).await
}

async fn serve_within(limits: ConnectionLimits) -> Server {
    let signed = rcgen::generate_simple_self_signed(vec!["localhost".to_owned()]).unwrap();
    let root = signed.cert.der().clone();
    let key = PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(signed.signing_key.serialize_der()));
    let tls = tls_config(vec![root.clone()], key, Some(clients())).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let (stop, stopped) = watch::channel(false);
    let region = region();
    let api = Arc::clone(&region.api);
    let mut tasks = tokio::task::JoinSet::new();
    tasks.spawn(api.serve(listener, watch::Sender::new(tls).subscribe(), limits, stopped));
    #[expect(clippy::disallowed_methods, reason = "the test awaits it")]
    let task = tokio::spawn(async move { while tasks.join_next().await.is_some() {} });
    Server { region, address, stop, task, root }
}

type Sent = http::Response<hyper::body::Incoming>;

type Stream = tokio_rustls::client::TlsStream<TcpStream>;

async fn connect(server: &Server, protocol: &[u8]) -> Stream {
    let mut config = client(server, rustls::DEFAULT_VERSIONS).with_no_client_auth();
    config.alpn_protocols = vec![protocol.to_vec()];
    dial(server, Arc::new(config)).await
}

type Unidentified = rustls::ConfigBuilder<ClientConfig, rustls::client::WantsClientCert>;

fn client(server: &Server, versions: &[&'static SupportedProtocolVersion]) -> Unidentified {
    let mut roots = RootCertStore::empty();
    roots.add(server.root.clone()).unwrap();
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = ClientConfig::builder_with_provider(provider).with_protocol_versions(versions).unwrap();
    config.with_root_certificates(roots)
}

async fn dial(server: &Server, config: Arc<ClientConfig>) -> Stream {
    let connector = tokio_rustls::TlsConnector::from(config);
    let tcp = TcpStream::connect(server.address).await.unwrap();
    connector.connect(ServerName::try_from("localhost").unwrap(), tcp).await.unwrap()
}

/// Sends one request on its own connection, which lives as long as the response.
async fn send(server: &Server, h2: bool, line: &str, body: &str) -> (Sent, JoinHandle<()>) {
    let stream = connect(server, if h2 { b"h2" } else { b"http/1.1" }).await;
    let (method, path) = line.split_once(' ').unwrap();
    let request = http::Request::builder()
        .method(method)
        .uri(if h2 { format!("https://localhost{path}") } else { path.to_owned() })
        .header("host", "localhost")
        .header("authorization", "Bearer admin")
        .body(Full::new(bytes::Bytes::from(body.to_owned())))
        .unwrap();
    let io = TokioIo::new(stream);
    if h2 {
        let (mut sender, connection) = hyper::client::conn::http2::handshake(TokioExecutor::new(), io).await.unwrap();
        let task = spawned(async move { drop(connection.await) });
        (sender.send_request(request).await.unwrap(), task)
    } else {
        let (mut sender, connection) = hyper::client::conn::http1::handshake(io).await.unwrap();
        let task = spawned(async move { drop(connection.await) });
        (sender.send_request(request).await.unwrap(), task)
    }
}

#[expect(clippy::disallowed_methods, reason = "ends with the connection, which the test ends")]
fn spawned(work: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
    tokio::spawn(work)
}

#[tokio::test]
async fn both_protocols_are_served_over_tls() {
    let server = serve().await;
    for h2 in [false, true] {
        let name = format!("a{h2}");
        let (made, _connection) =
            send(&server, h2, &format!("POST /clusters/root{MAPS}"), &map(&name, &json!({})).to_string()).await;
        assert_eq!(made.status(), 201);
        let bytes = made.into_body().collect().await.unwrap().to_bytes();
        assert_eq!(serde_json::from_slice::<Value>(&bytes).unwrap()["metadata"]["name"], name);
        let (read, _connection) = send(&server, h2, &format!("GET /clusters/root{MAPS}/{name}"), "").await;
        assert_eq!(read.headers()["content-length"], bytes.len().to_string());
        assert_eq!(read.into_body().collect().await.unwrap().to_bytes(), bytes);
        let (large, _connection) = send(&server, h2, &format!("POST /clusters/root{MAPS}"), &"x".repeat(4 << 20)).await;
        assert_eq!(large.status(), 413);
    }
    server.stop.send_replace(true);
    server.task.await.unwrap();
}

/// Many clients write the whole request before they read any of the response.
#[tokio::test]
async fn a_body_that_is_too_large_is_answered_to_who_writes_first_and_reads_then() {
    let server = serve().await;
    let mut stream = connect(&server, b"http/1.1").await;
    let length = 10 << 20;
    let head = format!(
        "POST /clusters/root{MAPS} HTTP/1.1\r\nhost: localhost\r\nauthorization: Bearer admin\r\n\
         content-type: application/json\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n"
    );
    stream.write_all(head.as_bytes()).await.unwrap();
    stream.write_all(&vec![b'x'; length]).await.unwrap();
    stream.flush().await.unwrap();
    let mut response = Vec::new();
    stream.read_to_end(&mut response).await.unwrap();
    let response = String::from_utf8(response).unwrap();
    assert!(response.starts_with("HTTP/1.1 413") && response.contains("RequestEntityTooLarge"), "{response}");
    server.stop.send_replace(true);
    server.task.await.unwrap();
}

/// Reads one HTTP/1.1 response: headers and body.
async fn respond(stream: &mut Stream) -> String {
    let mut read = Vec::new();
    loop {
        let text = String::from_utf8_lossy(&read).into_owned();
        if let Some((head, body)) = text.split_once("\r\n\r\n") {
            let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")).unwrap();
            if body.len() == length.parse::<usize>().unwrap() {
                return text;
            }
        }
        assert_ne!(stream.read_buf(&mut read).await.unwrap(), 0, "the connection ended: {text}");
    }
}

#[tokio::test]
async fn a_head_of_http1_may_have_a_mebibyte() {
    let server = serve().await;
    for (query_bytes, padding, status) in [
        (65_000, format!("x: {}\r\n", "x".repeat(980_000)), 200),
        (0, "x: x\r\n".repeat(6_000), 200),
        (0, format!("x: {}\r\n", "x".repeat(1_100_000)), 431),
        (0, "x: x\r\n".repeat(7_000), 431),
        (1_040_000, String::new(), 200),
        (1_100_000, String::new(), 431),
    ] {
        let (mut stream, query) = (connect(&server, b"http/1.1").await, "q".repeat(query_bytes));
        let head = format!("GET /version?{query} HTTP/1.1\r\nhost: localhost\r\n{padding}\r\n");
        stream.write_all(head.as_bytes()).await.unwrap();
        stream.flush().await.unwrap();
        let response = respond(&mut stream).await;
        assert!(response.starts_with(&format!("HTTP/1.1 {status} ")), "{response}");
    }
}

#[tokio::test]
async fn a_refused_write_leaves_its_connection_open() {
    let server = serve().await;
    let mut stream = connect(&server, b"http/1.1").await;
    let body = "y".repeat(200 << 10);
    let refused = [
        ("POST", "/clusters/root/api/v1/nothing", "authorization: Bearer admin\r\n", 404),
        ("POST", "/clusters/root/api/v1/namespaces/default/configmaps", "authorization: Bearer nobody\r\n", 401),
        ("POST", "/clusters/root/api/v1/namespaces/default/configmaps", "", 403),
        ("POST", "/clusters/root/api/v1", "authorization: Bearer admin\r\n", 405),
        ("DELETE", "/clusters/none/api/v1/namespaces/a", "authorization: Bearer master\r\n", 404),
        ("POST", "/clusters/root/api/v1/namespaces?dryRun=x", "authorization: Bearer admin\r\n", 422),
        ("POST", "/clusters/%/api/v1/namespaces", "authorization: Bearer admin\r\n", 400),
        ("GET", "/clusters/root/api/v1/namespaces", "authorization: Bearer admin\r\n", 200),
    ];
    for (method, path, headers, status) in refused {
        let head =
            format!("{method} {path} HTTP/1.1\r\nhost: localhost\r\n{headers}content-length: {}\r\n\r\n", body.len());
        stream.write_all(head.as_bytes()).await.unwrap();
        stream.write_all(body.as_bytes()).await.unwrap();
        stream.flush().await.unwrap();
        let response = respond(&mut stream).await;
        assert!(response.starts_with(&format!("HTTP/1.1 {status}")), "{method} {path}: {response}");
        assert!(!response.contains("connection: close"), "{response}");
    }
    server.stop.send_replace(true);
    server.task.await.unwrap();
}

#[tokio::test]
async fn a_large_body_is_refused_before_it_comes_and_its_sender_is_told_that_the_connection_ends() {
    let server = serve().await;
    let length = 1 << 20;
    let head = format!("POST /clusters/root{MAPS} HTTP/1.1\r\nhost: localhost\r\ncontent-length: {length}\r\n\r\n");
    let mut stream = connect(&server, b"http/1.1").await;
    stream.write_all(head.as_bytes()).await.unwrap();
    stream.flush().await.unwrap();
    let answered = respond(&mut stream).await;
    assert!(answered.starts_with("HTTP/1.1 403") && answered.contains("connection: close"), "{answered}");
    // A client that writes everything before it reads still gets the response.
    let mut stream = connect(&server, b"http/1.1").await;
    stream.write_all(head.as_bytes()).await.unwrap();
    stream.write_all(&vec![b'x'; length]).await.unwrap();
    stream.flush().await.unwrap();
    assert_eq!(respond(&mut stream).await.lines().next(), answered.lines().next());
    server.stop.send_replace(true);
    server.task.await.unwrap();
}

#[tokio::test]
async fn a_client_certificate_counts_until_it_ends_on_a_connection_that_goes_on() {
    let server = serve().await;
    let mut params = rcgen::CertificateParams::new(Vec::new()).unwrap();
    params.distinguished_name.push(rcgen::DnType::CommonName, "someone");
    params.distinguished_name.push(rcgen::DnType::OrganizationName, "system:masters");
    params.not_after = rcgen::date_time_ymd(3000, 1, 1);
    let key = rcgen::KeyPair::generate().unwrap();
    let chain = vec![params.signed_by(&key, &*AUTHORITY).unwrap().der().clone()];
    let key = PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(key.serialize_der()));
    let mut config = client(&server, rustls::DEFAULT_VERSIONS).with_client_auth_cert(chain, key).unwrap();
    config.alpn_protocols = vec![b"h2".to_vec()];
    let io = TokioIo::new(dial(&server, Arc::new(config)).await);
    let (sender, connection) = hyper::client::conn::http2::handshake(TokioExecutor::new(), io).await.unwrap();
    let connection = spawned(async move { drop(connection.await) });
    let get = async |query: &str, authorization: &str| {
        let request = http::Request::get(format!("https://localhost/clusters/root{MAPS}{query}"));
        let request = request.header("authorization", authorization).body(Full::new(bytes::Bytes::new())).unwrap();
        sender.clone().send_request(request).await.unwrap()
    };
    server.region.clock.0.store(CLIENT_ENDS_MS, Ordering::Relaxed);
    assert_eq!(get("", "").await.status(), 200, "its last second counts");
    let mut watch = get("?watch=true", "").await.into_body();
    server.region.clock.0.store(CLIENT_ENDS_MS + 1_000, Ordering::Relaxed);
    assert_eq!(get("", "").await.status(), 401);
    assert_eq!(get("", "Bearer admin").await.status(), 200, "other credentials count");
    server.region.map("a", &json!({})).await;
    let frame = watch.frame().await.unwrap().unwrap().into_data().unwrap();
    assert!(frame.starts_with(br#"{"type":"ADDED""#), "as upstream, what has begun goes on: {frame:?}");
    server.stop.send_replace(true);
    server.task.await.unwrap();
    connection.await.unwrap();
}

#[tokio::test]
async fn a_certificate_that_does_not_verify_gets_401_and_one_without_its_key_no_connection() {
    let server = serve().await;
    let (key, other_key) = (rcgen::KeyPair::generate().unwrap(), rcgen::KeyPair::generate().unwrap());
    let mut params = rcgen::CertificateParams::default();
    params.distinguished_name.push(rcgen::DnType::OrganizationName, "system:masters");
    let good = params.signed_by(&key, &*AUTHORITY).unwrap().der().clone();
    let foreign = params.self_signed(&key).unwrap().der().clone();
    params.not_after = rcgen::date_time_ymd(2001, 1, 1);
    let expired = params.signed_by(&key, &*AUTHORITY).unwrap().der().clone();
    for version in [&rustls::version::TLS13, &rustls::version::TLS12] {
        let status = async |leaf: &CertificateDer<'static>, key: &rcgen::KeyPair, authorization: &str| {
            let key = rustls::crypto::ring::sign::any_supported_type(&PrivateKeyDer::Pkcs8(key.serialize_der().into()));
            let shown =
                rustls::sign::SingleCertAndKey::from(rustls::sign::CertifiedKey::new(vec![leaf.clone()], key.unwrap()));
            let config = Arc::new(client(&server, &[version]).with_client_cert_resolver(Arc::new(shown)));
            let (name, tcp) =
                (ServerName::try_from("localhost").unwrap(), TcpStream::connect(server.address).await.unwrap());
            let mut stream = tokio_rustls::TlsConnector::from(config).connect(name, tcp).await.ok()?;
            let head =
                format!("GET /clusters/root{MAPS} HTTP/1.1\r\nhost: a\r\nauthorization: {authorization}\r\n\r\n");
            stream.write_all(head.as_bytes()).await.ok()?;
            let mut line = [0; 12];
            stream.read_exact(&mut line).await.ok()?;
            String::from_utf8_lossy(&line[9..]).parse::<u16>().ok()
        };
        assert_eq!(status(&good, &key, "").await, Some(200));
        assert_eq!(status(&good, &other_key, "").await, None);
        for bad in [&foreign, &expired, &CertificateDer::from(vec![1, 2, 3])] {
            assert_eq!(status(bad, &key, "").await, Some(401));
            assert_eq!(status(bad, &key, "Bearer admin").await, Some(200));
        }
    }
    server.stop.send_replace(true);
    server.task.await.unwrap();
}

#[tokio::test]
async fn every_connection_shows_its_certificate_anew() {
    let server = serve().await;
    for version in [&rustls::version::TLS13, &rustls::version::TLS12] {
        let config = Arc::new(client(&server, &[version]).with_no_client_auth());
        for _ in 0..3 {
            let mut stream = dial(&server, Arc::clone(&config)).await;
            // Session tickets arrive with the first response.
            stream.write_all(b"GET /livez HTTP/1.1\r\nhost: localhost\r\n\r\n").await.unwrap();
            assert!(respond(&mut stream).await.starts_with("HTTP/1.1 200"));
            assert_eq!(stream.get_ref().1.handshake_kind(), Some(HandshakeKind::Full), "{version:?}");
        }
    }
    server.stop.send_replace(true);
    server.task.await.unwrap();
}

#[tokio::test]
async fn a_stop_ends_streams_and_refuses_new_connections() {
    let server = serve().await;
    let revision = server.region.home_revision();
    let mut streams = Vec::new();
    for h2 in [false, true] {
        let line = format!("GET /clusters/root{MAPS}?watch=true&resourceVersion={revision}");
        let (response, connection) = send(&server, h2, &line, "").await;
        assert_eq!(response.status(), 200);
        streams.push((response.into_body(), connection));
    }
    server.region.map("a", &json!({})).await;
    for (body, _) in &mut streams {
        let frame = body.frame().await.unwrap().unwrap().into_data().unwrap();
        assert!(frame.starts_with(br#"{"type":"ADDED""#), "{frame:?}");
    }
    server.stop.send_replace(true);
    for (mut body, connection) in streams {
        while let Some(frame) = body.frame().await {
            let frame = frame.expect("the stream ends, it does not break");
            assert!(frame.into_data().unwrap().is_empty(), "nothing more is sent");
        }
        connection.await.unwrap();
    }
    tokio::time::timeout(Duration::from_secs(30), server.task).await.unwrap().unwrap();
    assert!(TcpStream::connect(server.address).await.is_err());
}

#[tokio::test]
async fn junk_on_the_socket_harms_nobody() {
    let server = serve().await;
    for junk in [&b"GET / HTTP/1.1\r\n\r\n"[..], &[0xff; 2000], b"\x16\x03\x01\xff\xff", b""] {
        let mut stream = TcpStream::connect(server.address).await.unwrap();
        drop(stream.write_all(junk).await);
        drop(stream.shutdown().await);
        let mut rest = Vec::new();
        drop(stream.read_to_end(&mut rest).await);
    }
    let (read, _connection) = send(&server, true, "GET /version", "").await;
    assert_eq!(read.status(), 200);
    server.stop.send_replace(true);
    server.task.await.unwrap();
}

/// Reads until the server closes the connection.
async fn rest(mut stream: Stream) -> String {
    let mut bytes = Vec::new();
    drop(tokio::time::timeout(Duration::from_secs(25), stream.read_to_end(&mut bytes)).await.expect("it is closed"));
    String::from_utf8_lossy(&bytes).into_owned()
}

#[tokio::test]
async fn connections_end_at_whatever_stage_they_fall_silent_and_a_quiet_watch_stays() {
    let server = serve_within(ConnectionLimits { idle: Duration::from_secs(2), ..ConnectionLimits::default() }).await;
    let (mut watch, _task) =
        send(&server, true, &format!("GET /clusters/root{MAPS}?watch=1&fieldSelector=metadata.name=late"), "").await;
    let mut silent = Vec::new();
    for said in ["", "PRI * HT", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0", "GET /livez HT"] {
        let mut stream = connect(&server, b"h2").await;
        stream.write_all(said.as_bytes()).await.unwrap();
        silent.push(rest(stream));
    }
    futures_util::future::join_all(silent).await;
    send(&server, true, &format!("POST /clusters/root{MAPS}"), r#"{"metadata":{"name":"late"}}"#).await;
    let event = watch.frame().await.unwrap().unwrap().into_data().unwrap();
    assert!(String::from_utf8_lossy(&event).contains("ADDED"));
}

#[tokio::test]
async fn a_full_listener_serves_probes_and_administrators_and_closes_silent_connections() {
    let server = serve_within(ConnectionLimits { max: 1, ..ConnectionLimits::default() }).await;
    assert_eq!(rest(connect(&server, b"h2").await).await, "");
    let server = serve_within(ConnectionLimits { max: 1, ..ConnectionLimits::default() }).await;
    let _watch = send(&server, true, &format!("GET /clusters/root{MAPS}?watch=1"), "").await;
    assert_eq!(send(&server, true, &format!("GET /clusters/root{MAPS}"), "").await.0.status(), 200);
    for (path, code) in [("/livez", 200), ("/version", 503)] {
        let mut stream = connect(&server, b"http/1.1").await;
        stream.write_all(format!("GET {path} HTTP/1.1\r\nhost: a\r\n\r\n").as_bytes()).await.unwrap();
        let response = rest(stream).await;
        assert!(response.starts_with(&format!("HTTP/1.1 {code}")), "{response}");
    }
}

#[tokio::test]
async fn a_watch_whose_client_has_stopped_reading_ends() {
    let server =
        serve_within(ConnectionLimits { stalled: Duration::from_secs(1), ..ConnectionLimits::default() }).await;
    for number in 0..16 {
        server
            .region
            .post(MAPS, &json!({"metadata": {"name": format!("m{number}")}, "data": {"k": "x".repeat(900_000)}}))
            .await
            .expect(201);
    }
    let mut stream = connect(&server, b"http/1.1").await;
    let request =
        format!("GET /clusters/root{MAPS}?watch=1 HTTP/1.1\r\nhost: a\r\nauthorization: Bearer admin\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    stream.read_u8().await.unwrap();
    let ended = async {
        while server.region.api.at_work().1 > 0 {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    assert_eq!(server.region.api.at_work().1, 1);
    tokio::time::timeout(Duration::from_secs(60), ended).await.unwrap();
}

#[test]
fn connections_leave_file_descriptors_to_the_rest_of_the_process() {
    for (descriptors, places) in
        [(None, (16_384, 512)), (Some(524_288), (16_384, 512)), (Some(1_024), (672, 96)), (Some(0), (1, 1))]
    {
        let limits = ConnectionLimits::within(descriptors);
        assert_eq!((limits.max, limits.reserved), places);
    }
}
