//! Decides which requests `hanse console` serves. It lists what passes: a GET can also start a command in a pod, reach a
//! service behind a cluster, or create a home workspace.

use http::header::{AUTHORIZATION, HOST, ORIGIN, UPGRADE};
use http::request::Parts;
use http::{HeaderValue, Method};
use subtle::ConstantTimeEq;

const PAGES: [&str; 4] = ["budget", "move", "top", "version"];
const ACCESS_PAGES: [&str; 7] = ["bindings", "consumers", "exports", "regions", "tree", "who-can", "workspaces"];
const ADMIN_PAGES: [&str; 5] = ["explain", "members", "status", "tree", "version"];

pub(super) struct Guard {
    pub(super) port: u16,
    pub(super) secret: String,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// A file of the page. It holds nothing of the user's, so a shared address needs no secret.
    File,
    /// A request for the API.
    Pass,
    Refused(&'static str),
}

impl Guard {
    pub(super) fn decide(&self, request: &Parts) -> Verdict {
        let values = |name| request.headers.get_all(name).iter().map(HeaderValue::as_bytes).collect::<Vec<_>>();
        // Another name could be an attacker's, which resolves to loopback after its page has loaded.
        let hosts = ["127.0.0.1", "localhost"].map(|name| format!("{name}:{}", self.port));
        let host = hosts.iter().find(|host| values(HOST) == [host.as_bytes()] && request.uri.authority().is_none());
        let Some(host) = host else { return Verdict::Refused("the console has another host: use the printed address") };
        if values(ORIGIN).iter().any(|origin| *origin != format!("http://{host}").as_bytes()) {
            return Verdict::Refused("another site's page cannot use the console");
        }
        let is_secret = |given: &[u8]| bool::from(given.ct_eq(self.secret.as_bytes()));
        let wrong =
            Verdict::Refused("the secret is not this console's: open the address that `hanse console` has printed");
        if request.uri.path() == "/" || hanse_console::has(request.uri.path()) {
            let mut query = form_urlencoded::parse(request.uri.query().unwrap_or_default().as_bytes());
            return if query.all(|(name, own)| name != "secret" || is_secret(own.as_bytes())) {
                Verdict::File
            } else {
                wrong
            };
        }
        if !matches!(&*values(AUTHORIZATION), [only] if only.strip_prefix(b"Bearer ").is_some_and(is_secret)) {
            return wrong;
        }
        if request.headers.contains_key(UPGRADE) || !changes_nothing(&request.method, request.uri.path()) {
            return Verdict::Refused("the console passes only reads and access reviews: use kubectl");
        }
        Verdict::Pass
    }
}

fn changes_nothing(method: &Method, path: &str) -> bool {
    // Without escapes and dots, every server on the way reads the same segments.
    let is_plain = |segment: &&str| {
        segment.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.:@+".contains(&byte))
            && !matches!(*segment, "" | "." | "..")
    };
    let segments: Vec<&str> = path.split('/').skip(1).collect();
    let rest = match segments.as_slice() {
        all if !all.iter().all(is_plain) => return false,
        ["admin", page] => return method == Method::GET && ADMIN_PAGES.contains(page),
        ["clusters", _, rest @ ..] => rest,
        rest => rest,
    };
    match (method.as_str(), rest) {
        ("POST", ["apis", "authentication.k8s.io", "v1", "selfsubjectreviews"])
        | ("POST", ["apis", "authorization.k8s.io", "v1", "selfsubjectaccessreviews" | "selfsubjectrulesreviews"])
        | ("GET", ["api"] | ["apis"] | ["apis", _]) => true,
        ("GET", ["api", _, rest @ ..] | ["apis", _, _, rest @ ..]) => is_object_or_list(rest),
        ("GET", ["access", page]) => ACCESS_PAGES.contains(page),
        ("GET", [page]) => PAGES.contains(page),
        _ => false,
    }
}

/// No subresource passes, nor the old prefixes `proxy` and `watch`, which shift the segments.
fn is_object_or_list(segments: &[&str]) -> bool {
    match segments {
        ["proxy" | "watch", ..] => false,
        ["namespaces", _, rest @ ..] => rest.len() <= 2,
        all => all.len() <= 2,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const OWN: [&str; 2] = ["host: 127.0.0.1:80", "authorization: Bearer hush"];

    fn decide(line: &str, headers: &[&str]) -> Verdict {
        let (method, target) = line.split_once(' ').unwrap();
        let headers = headers.iter().map(|header| header.split_once(": ").unwrap());
        let request = headers.fold(http::Request::builder(), |all, (name, value)| all.header(name, value));
        Guard { port: 80, secret: "hush".to_owned() }
            .decide(&request.method(method).uri(target).body(()).unwrap().into_parts().0)
    }

    #[test]
    fn a_request_needs_the_host_the_origin_and_the_secret() {
        let [host, secret] = OWN;
        assert_eq!(decide("GET /api", &["host: localhost:80", "origin: http://localhost:80", secret]), Verdict::Pass);
        assert_eq!(
            [decide("GET /console/?secret=hush", &[host]), decide("GET /console/", &[host])],
            [Verdict::File, Verdict::File]
        );
        let refused: [(&str, &[&str]); 12] = [
            ("GET /api", &[host]),
            ("GET /api?secret=hush", &[host]),
            ("GET /api", &[host, "authorization: Bearer hus"]),
            ("GET /api", &[secret]),
            ("GET /api", &["host: 127.0.0.1:81", secret]),
            ("GET /api", &[host, "host: a.test:80", secret]),
            ("GET http://a.test/api", &OWN),
            ("GET /api", &[host, secret, "origin: http://127.0.0.1:81"]),
            ("GET /api", &[host, secret, "origin: null"]),
            ("GET /api", &[host, secret, "upgrade: websocket"]),
            ("GET /console/?secret=hush", &["host: a.test:80"]),
            ("GET /console/?secret=other", &[host]),
        ];
        for (line, headers) in refused {
            assert!(matches!(decide(line, headers), Verdict::Refused(_)), "{line} {headers:?}");
        }
    }

    #[test]
    fn only_reads_and_reviews_pass() {
        let passing = "GET /admin/status, GET /access/tree?search=%2F, GET /clusters/user:a@b.test/move, GET /apis/a/v1/b?watch=1, \
            GET /clusters/a/api/v1/namespaces/n/pods/p, POST /clusters/a/apis/authorization.k8s.io/v1/selfsubjectaccessreviews";
        let refused = "GET /admin/backup, POST /admin/status, POST /clusters/a/move, DELETE /api/v1/namespaces/n, GET /metrics, \
            GET /clusters/a/agents/a/control, GET /apis/tenancy.kcp.io/v1alpha1/workspaces/~, GET /apis/a/v1/workspaces/%7E, \
            GET /api/v1/nodes/n/proxy, GET /api/v1/proxy/nodes, GET /api/v1/namespaces/n/pods/p%2Fexec, GET /api/v1/../../logs, \
            GET /apis/subresources.kubevirt.io/v1/namespaces/n/virtualmachineinstances/v/console, GET /api//v1, \
            POST /apis/authorization.k8s.io/v1/subjectaccessreviews, POST /apis/authentication.k8s.io/v1/tokenreviews";
        for (lines, passes) in [(passing, true), (refused, false)] {
            lines.split(", ").for_each(|line| assert_eq!(decide(line, &OWN) == Verdict::Pass, passes, "{line}"));
        }
    }

    proptest! {
        #[test]
        fn no_subresource_and_no_write_passes(
            object in "(/clusters/[a-z:]{1,9})?/(api/v1|apis/[a-z.]{1,9}/v1)(/watch)?(/namespaces/[a-z]{1,9})?/(pods|nodes|services)/[a-z%0-9:]{1,9}",
            rest in "(/|%2[fF])(exec|attach|portforward|proxy|log)(/[a-z.]{0,3}){0,3}",
            method in "POST|PUT|PATCH|DELETE|CONNECT",
        ) {
            let (below, method) = (object.clone() + &rest, method.parse().unwrap());
            prop_assert!(!changes_nothing(&Method::GET, &below) && !changes_nothing(&method, &object));
        }
    }
}
