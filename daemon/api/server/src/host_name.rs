//! `https://<id>.<domain>/` stands for `/clusters/<id>/`, for clients that drop the path of a server's URL.

use hanse_base::id::{ClusterId, is_segment};
use hanse_store::state::State;
use hanse_tunnel::request_target::RequestTarget;
use http::header::HOST;
use http::request::Parts;

use hanse_api_mount::object::reference;

/// Prefixes the request's target with the logical cluster that its host names. Returns `None` for other hosts, and for
/// paths under `/clusters/` or `/services/`.
pub(super) fn addressed(request: &Parts, target: &RequestTarget, domain: &str) -> Option<RequestTarget> {
    let host = request
        .uri
        .host()
        .or_else(|| request.headers.get(HOST)?.to_str().ok()?.split(':').next())?
        .to_ascii_lowercase();
    let (id, rest) = host.trim_end_matches('.').split_once('.')?;
    let target = target.as_str();
    let is_placed = !target.starts_with('/') || target.starts_with("/clusters/") || target.starts_with("/services/");
    (rest == domain && is_segment(id) && !is_placed)
        .then(|| RequestTarget::parse(format!("/clusters/{id}{target}").as_bytes()))?
}

/// Rewrites the result of [`addressed`] from id to path for a mounted workspace, so that its host name reaches the
/// mounted cluster.
pub(super) fn entered(state: &State, target: &RequestTarget) -> Option<RequestTarget> {
    let (id, rest) = target.as_str().strip_prefix("/clusters/")?.split_once('/')?;
    let id = ClusterId::new(id).ok().filter(|id| reference(state, id).is_some())?;
    RequestTarget::parse(format!("/clusters/{}/{rest}", state.tree().path(&id)?).as_bytes())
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
            let target = super::RequestTarget::of(&request.uri, &request.extensions);
            let named = super::addressed(&request, &target, "ws.test");
            assert_eq!(named.as_ref().map(super::RequestTarget::as_str), expected, "{host} {uri}");
        }
    }
}
