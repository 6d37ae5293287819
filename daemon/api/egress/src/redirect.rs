//! Finds the target of a redirect. It must be HTTPS, and is verified against the same certificates.

use http::header::LOCATION;

use crate::endpoint::Endpoint;
use crate::{Fault, Response};

/// The endpoint that a response redirects to; `None` if it is no redirect. A bearer token stays with its host and port.
pub(crate) fn target(from: &Endpoint, response: &Response) -> Result<Option<Endpoint>, Fault> {
    let location = response.headers().get(LOCATION).and_then(|location| location.to_str().ok());
    let (301 | 302 | 303 | 307 | 308, Some(location)) = (response.status().as_u16(), location) else { return Ok(None) };
    let to = from.at(&resolved(from, location));
    let mut to =
        to.map_err(|error| Fault::Broken(format!("the server redirects to a URL that is refused: {error}")))?;
    if to.destination() == from.destination() {
        to.authorization.clone_from(&from.authorization);
    }
    Ok(Some(to))
}

/// Resolves a reference against the endpoint's URL (RFC 3986, 5.2).
fn resolved(from: &Endpoint, reference: &str) -> String {
    let reference = reference.split('#').next().unwrap_or_default();
    let (path, query) = reference.split_at(reference.find('?').unwrap_or(reference.len()));
    if path.starts_with("//") {
        return format!("https:{reference}");
    }
    if path.split('/').next().is_some_and(|first| first.contains(':')) {
        return reference.to_owned();
    }
    let own = from.url().split('?').next().and_then(|url| url.splitn(4, '/').nth(3)).unwrap_or_default();
    let joined = match path.strip_prefix('/') {
        Some(absolute) => absolute.to_owned(),
        None if path.is_empty() => own.to_owned(),
        None => format!("{}{path}", own.trim_end_matches(|letter| letter != '/')),
    };
    let mut segments = Vec::new();
    for segment in joined.split('/') {
        match segment {
            "." => {}
            ".." => segments.truncate(segments.len().saturating_sub(1)),
            _ => segments.push(segment),
        }
    }
    segments.extend(matches!(joined.rsplit('/').next(), Some("." | "..")).then_some(""));
    format!("https://{}/{}{query}", from.authority(), segments.join("/"))
}

/// The most requests for one GET, as in Go's client.
pub(crate) const REQUESTS_MAX: usize = 10;

#[cfg(test)]
mod tests {
    use crate::endpoint::Endpoint;

    #[test]
    fn a_location_is_resolved_and_the_token_stays_with_its_host() {
        let from = Endpoint::new("https://a.test", None).unwrap().at("https://a.test/b/c/d?q").unwrap();
        let from = from.with_token("hush").unwrap();
        for (location, expected) in [
            ("g", Some(("https://a.test/b/c/g", true))),
            ("./g/", Some(("https://a.test/b/c/g/", true))),
            ("../../../g?a=../b#f", Some(("https://a.test/g?a=../b", true))),
            ("..", Some(("https://a.test/b/", true))),
            ("/g", Some(("https://a.test/g", true))),
            ("?y", Some(("https://a.test/b/c/d?y", true))),
            ("//b.test/g", Some(("https://b.test/g", false))),
            ("https://a.test:444/g", Some(("https://a.test:444/g", false))),
            ("http://a.test/g", None),
            ("https://user@a.test/g", None),
        ] {
            let response = http::Response::builder().status(302).header("location", location);
            let to = super::target(&from, &response.body(bytes::Bytes::new()).unwrap()).ok().flatten();
            assert_eq!(to.as_ref().map(|to| (to.url(), to.authorization.is_some())), expected, "{location}");
        }
    }
}
