//! The authorization code flow of a native program (RFC 8252): PKCE, and a redirect to a port of the loopback address.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use hanse_agent::invitation::secret;
use http::{Request, Response, StatusCode, Uri};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::issuer::{Issuer, IssuerError};
use super::say;
use super::tokens::{Tokens, now_s};
use crate::kube::block_on;

const CALLBACK: &str = "/callback";
const LOGIN_TIMEOUT: Duration = Duration::from_secs(10 * 60);
/// A browser opens connections that it may never use.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(10);
/// Further connections wait.
const CONNECTIONS_MAX: usize = 32;

type Query = BTreeMap<String, String>;

/// Port 0 is a free one.
pub(super) fn log_in(issuer: &Issuer, port: u16) -> Result<Tokens, String> {
    let endpoint = issuer.endpoints.authorization_endpoint.as_ref().filter(|url| url.starts_with("https://"));
    let endpoint = endpoint.ok_or("the issuer offers no login by a browser over HTTPS: give --method device")?;
    let (address, listener) = crate::desktop::listen(port)?;
    let redirect = format!("http://{address}{CALLBACK}");
    let [state, nonce, verifier] = [secret(), secret(), secret()];
    let fields = [("response_type", "code"), ("redirect_uri", &redirect), ("state", &state), ("nonce", &nonce)];
    let url = format!(
        "{endpoint}{}{}",
        if endpoint.contains('?') { '&' } else { '?' },
        issuer.parameters(&verifier, &fields)
    );
    say(&format!("Log in at {} in your browser. If none opens, visit", issuer.registration.url));
    say(&format!("  {url}"));
    crate::desktop::open(&url);
    let late = "the browser has not returned in 10 minutes: try again, or give --method device";
    let query = block_on(async { timeout(LOGIN_TIMEOUT, receive(listener, state)).await.or(Err(late))? })?;
    let code = code(&query, &issuer.registration.url)?;
    let fields = [
        ("grant_type", "authorization_code"),
        ("code", code),
        ("redirect_uri", &redirect),
        ("code_verifier", &verifier),
    ];
    let response = issuer.grant(&fields).map_err(|error| error.to_string())?;
    Tokens::read(&response, &issuer.registration, Some(&nonce), now_s())
}

/// Serves requests until one has this state. Returns its query.
async fn receive(listener: TcpListener, state: String) -> Result<Query, String> {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => {
                let (stream, _) = accepted.map_err(|error| format!("the browser cannot return: {error}"))?;
                connections.spawn(serve(stream, state.clone()));
            }
            Some(ended) = connections.join_next() => {
                if let Ok(Some(query)) = ended {
                    return Ok(query);
                }
            }
        }
    }
}

/// Responds to one request. Any web page can send one, so a request without the state changes nothing.
async fn serve(stream: TcpStream, state: String) -> Option<Query> {
    let found = Arc::new(OnceLock::new());
    let kept = Arc::clone(&found);
    let respond = service_fn(move |request: Request<Incoming>| {
        let is_own = callback(request.uri(), &state).is_some_and(|query| kept.set(query).is_ok());
        let text = if is_own { "Close this page, and return to your terminal.\n" } else { "This is of no login.\n" };
        let mut response = Response::new(text.to_owned());
        *response.status_mut() = if is_own { StatusCode::OK } else { StatusCode::NOT_FOUND };
        std::future::ready(Ok::<_, Infallible>(response))
    });
    let connection = http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), respond);
    drop(timeout(CONNECTION_TIMEOUT, connection).await);
    found.get().cloned()
}

fn callback(uri: &Uri, state: &str) -> Option<Query> {
    let query: Query = form_urlencoded::parse(uri.query()?.as_bytes()).into_owned().collect();
    (uri.path() == CALLBACK && query.get("state")? == state).then_some(query)
}

/// The code of an authorization response. A response that names its issuer (RFC 9207) must name this one.
fn code<'a>(query: &'a Query, issuer: &str) -> Result<&'a str, String> {
    if query.get("iss").is_some_and(|named| named != issuer) {
        return Err("the browser has returned from another issuer".to_owned());
    }
    let field = |name: &str| query.get(name).map_or("", String::as_str);
    match (field("error"), field("code")) {
        ("", "") => Err("the browser has returned without a code".to_owned()),
        ("", code) => Ok(code),
        (error, _) => {
            let description = field("error_description").replace('\n', " ");
            Err(IssuerError::Refused { code: error.to_owned(), description }.to_string())
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_a_response_of_this_login_and_issuer_gives_a_code() {
        let code = |uri: &str| {
            super::callback(&uri.parse().unwrap(), "s").map(|query| super::code(&query, "i").map(str::to_owned))
        };
        assert_eq!(code("/callback?state=s&code=a%2Bb&iss=i"), Some(Ok("a+b".to_owned())));
        for uri in ["/callback?state=t&code=a", "/callback?code=a", "/callback", "/favicon.ico?state=s&code=a"] {
            assert_eq!(code(uri), None, "{uri}");
        }
        for (rest, why) in
            [("code=a&iss=j", "another issuer"), ("error=e&error_description=a+b", "e (a b)"), ("", "without")]
        {
            assert!(code(&format!("/callback?state=s&{rest}")).unwrap().unwrap_err().contains(why), "{rest}");
        }
    }
}
