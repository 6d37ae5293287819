//! `https://<id>.<domain>/` stands for `/clusters/<id>/`, for clients that drop the path of a server's URL.

use hanse_base::id::{ClusterId, is_segment};
use hanse_store::state::State;
use http::Uri;
use http::header::HOST;
use http::request::Parts;

use hanse_api_mount::object::reference;

/// Prefixes the request's target with the logical cluster that its host names. Returns `None` for other hosts, and for
/// paths under `/clusters/` or `/services/`.
pub(super) fn addressed(request: &Parts, domain: &str) -> Option<Uri> {
    let host = request
        .uri
        .host()
        .or_else(|| request.headers.get(HOST)?.to_str().ok()?.split(':').next())?
        .to_ascii_lowercase();
    let (id, rest) = host.trim_end_matches('.').split_once('.')?;
    let target = request.uri.path_and_query()?.as_str();
    let is_placed = !target.starts_with('/') || target.starts_with("/clusters/") || target.starts_with("/services/");
    (rest == domain && is_segment(id) && !is_placed).then(|| format!("/clusters/{id}{target}").parse().ok())?
}

/// Rewrites the result of [`addressed`] from id to path for a mounted workspace, so that its host name reaches the
/// mounted cluster.
pub(super) fn entered(state: &State, uri: &Uri) -> Option<Uri> {
    let (id, rest) = uri.path_and_query()?.as_str().strip_prefix("/clusters/")?.split_once('/')?;
    let id = ClusterId::new(id).ok().filter(|id| reference(state, id).is_some())?;
    format!("/clusters/{}/{rest}", state.tree().path(&id)?).parse().ok()
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_one_label_below_the_domain_names_a_logical_cluster() {
        let table = [
            ("https://a1.ws.test:6443/api?x=1", "", Some("/clusters/a1/api?x=1")),
            ("/", "A1.WS.test.:6443", Some("/clusters/a1/")),
            ("/clusters/b/api", "a1.ws.test", None),
            ("/api", "ws.test", None),
            ("/api", "b.a1.ws.test", None),
            ("/api", "*.ws.test", None),
            ("/api", "a1/b.ws.test", None),
            ("*", "a1.ws.test", None),
        ];
        for (uri, host, expected) in table {
            let (request, ()) = http::Request::get(uri).header("host", host).body(()).unwrap().into_parts();
            assert_eq!(
                super::addressed(&request, "ws.test").map(|uri| uri.to_string()).as_deref(),
                expected,
                "{host} {uri}"
            );
        }
    }
}
