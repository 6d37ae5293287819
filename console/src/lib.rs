//! The console: one page that shows a federation, and changes nothing.
//!
//! Promise: `hanse console` and the daemons serve the files of `console/page` as they are checked in, under a policy that
//! lets nothing else run in the page. The page uses only the public API, with its user's credentials.
//!
//! Must not know: sockets, credentials, the API.
//!
//! Reading order of the page: `main.js`, `address.js`, `live.js`, `dom.js`, `parts.js`, then a file of `views`.

use http::header::{
    ALLOW, CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, LOCATION, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS,
};
use http::{HeaderMap, HeaderValue, Method, Response, StatusCode, Uri};

/// The path of the page.
pub const HOME: &str = "/console/";
/// Trusted Types without a policy make the browser refuse every string as markup or script.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; base-uri 'none'; \
    form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'; connect-src 'self'";

macro_rules! files {
    ($($name:literal),* $(,)?) => { &[$(($name, include_str!(concat!("../page/", $name)))),*] };
}

const FILES: &[(&str, &str)] = files![
    "address.js",
    "api.js",
    "dom.js",
    "index.html",
    "kinds.js",
    "live.js",
    "login.js",
    "logo.svg",
    "region.js",
    "main.js",
    "parts.js",
    "readiness.js",
    "site_map.js",
    "style.css",
    "text.js",
    "views/consumers.js",
    "views/exports.js",
    "views/order.js",
    "views/orders.js",
    "views/platform.js",
    "views/usage.js",
    "views/workspace.js",
    "views/workspaces.js",
];

/// Whether a path is one of the console's.
#[must_use]
pub fn has(path: &str) -> bool {
    path.starts_with(HOME) || path == "/console"
}

/// Serves a path that the console [`has`], and leads from any other to the page. The page may also connect to the origins of `issuers`.
#[must_use]
pub fn respond(method: &Method, path: &str, issuers: &[String]) -> Response<&'static str> {
    let name = path.strip_prefix(HOME).map(|name| if name.is_empty() { "index.html" } else { name });
    let (status, (name, body)) = match FILES.iter().find(|file| Some(file.0) == name) {
        _ if !matches!(*method, Method::GET | Method::HEAD) => (StatusCode::METHOD_NOT_ALLOWED, ("", "")),
        Some(file) => (StatusCode::OK, *file),
        None if name.is_none() => (StatusCode::FOUND, ("", "")),
        None => (StatusCode::NOT_FOUND, ("", "the console has no such file\n")),
    };
    let media_type = match name.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("js") => "text/javascript; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "text/plain; charset=utf-8",
    };
    let mut response = Response::new(body);
    *response.status_mut() = status;
    let headers = response.headers_mut();
    let fixed = [
        (CONTENT_TYPE, media_type),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (REFERRER_POLICY, "no-referrer"),
        (CACHE_CONTROL, "no-cache"),
    ];
    let moved = (status == StatusCode::FOUND).then_some((LOCATION, HOME));
    let refused = (status == StatusCode::METHOD_NOT_ALLOWED).then_some((ALLOW, "GET, HEAD"));
    headers.extend(
        fixed.into_iter().chain(moved).chain(refused).map(|(name, value)| (name, HeaderValue::from_static(value))),
    );
    headers.insert("cross-origin-opener-policy", HeaderValue::from_static("same-origin"));
    let policy =
        issuers.iter().filter_map(|url| origin(url)).fold(POLICY.to_owned(), |all, own| format!("{all} {own}"));
    headers.insert(CONTENT_SECURITY_POLICY, policy.try_into().unwrap_or(HeaderValue::from_static(POLICY)));
    response
}

/// Makes any other response of the page's origin harmless: a browser that shows it gives it an origin of its own, and
/// runs no script. A policy that the response has already cannot loosen this one.
pub fn confine(headers: &mut HeaderMap) {
    headers.append(CONTENT_SECURITY_POLICY, HeaderValue::from_static("sandbox; default-src 'none'"));
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
}

/// `None` unless it is safe as one source of a policy. An issuer's discovery document can name any text.
fn origin(url: &str) -> Option<String> {
    let url: Uri = url.parse().ok()?;
    let authority = url.authority().filter(|_| url.scheme_str() == Some("https"))?.as_str();
    authority
        .bytes()
        .all(|byte| byte.is_ascii_alphanumeric() || b".-:".contains(&byte))
        .then(|| format!("https://{authority}"))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn every_file_of_the_page_is_served_as_it_is() {
        let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("page");
        let entries =
            [&page, &page.join("views")].map(|folder| std::fs::read_dir(folder).unwrap()).into_iter().flatten();
        let paths =
            entries.map(|entry| entry.unwrap().path()).filter(|path| path.extension().is_some_and(|own| own != "ts"));
        let served = paths.map(|path| {
            let response =
                respond(&Method::GET, &format!("{HOME}{}", path.strip_prefix(&page).unwrap().display()), &[]);
            assert!(*response.body() == std::fs::read_to_string(&path).unwrap(), "add {} to FILES", path.display());
            assert_ne!(response.headers()[CONTENT_TYPE], "text/plain; charset=utf-8");
        });
        assert_eq!(served.count(), FILES.len());
    }

    #[test]
    fn other_requests_get_no_file() {
        let status = |method, path| respond(&method, path, &[]).status().as_u16();
        assert_eq!(
            [status(Method::GET, HOME), status(Method::GET, "/console"), status(Method::POST, HOME)],
            [200, 302, 405]
        );
        assert_eq!(status(Method::GET, "/console/../Cargo.toml"), 404);
    }

    #[test]
    fn an_issuer_adds_only_its_origin_to_the_policy() {
        let issuers =
            ["https://a.test:8443/realm", "http://b.test", "https://*.test", "https://c.test;script-src", "x y"];
        let response = respond(&Method::GET, HOME, &issuers.map(str::to_owned));
        assert_eq!(response.headers()[CONTENT_SECURITY_POLICY], format!("{POLICY} https://a.test:8443"));
    }
}
