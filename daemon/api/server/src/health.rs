//! The health probes `/healthz`, `/livez` and `/readyz`.
//!
//! The output is kube-apiserver's (k8s.io/apiserver/pkg/server/healthz): `ok`, or one line for each check. The caller
//! owns the checks; this module runs them and formats the response. The list is public, so a failed check's reason
//! appears only when the check is requested by name.

use bytes::Bytes;
use http::header::{CONTENT_TYPE, HeaderName};
use http::{HeaderValue, StatusCode};

use hanse_api_http::body::{Body, Response};
use hanse_api_http::request::Probe;

/// One named check. It must return at once: it reads state and does no I/O.
pub struct Check {
    name: &'static str,
    run: Box<dyn Fn() -> Result<(), String> + Send + Sync>,
}

impl Check {
    /// Creates a check. The error of `run` describes the failure.
    #[must_use]
    pub fn new(name: &'static str, run: impl Fn() -> Result<(), String> + Send + Sync + 'static) -> Self {
        Self { name, run: Box::new(run) }
    }

    /// The check that passes whenever the process responds.
    #[must_use]
    pub(crate) fn ping() -> Self {
        Self::new("ping", || Ok(()))
    }
}

/// The query parameters of a probe.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(crate) struct ProbeOptions {
    /// `?verbose`, with or without a value.
    pub(crate) verbose: bool,
    /// The values of all `?exclude=`.
    pub(crate) exclude: Vec<String>,
}

/// Serves `/<probe>`: 200 `ok` (or the list, with `?verbose`), or 500 with the list.
#[must_use]
pub(crate) fn all(probe: Probe, checks: &[Check], asked: &ProbeOptions) -> Response {
    let mut lines = String::new();
    let mut failed = false;
    for check in checks {
        let name = check.name;
        let line = if asked.exclude.iter().any(|excluded| excluded == name) {
            format!("[+]{name} excluded: ok\n")
        } else if let Err(why) = (check.run)() {
            failed = true;
            tracing::debug!(probe = probe.name(), check = name, why, "a health check fails");
            format!("[-]{name} failed: reason withheld\n")
        } else {
            format!("[+]{name} ok\n")
        };
        lines.push_str(&line);
    }
    let known = |excluded: &&String| checks.iter().any(|check| check.name == excluded.as_str());
    let mut unknown: Vec<String> =
        asked.exclude.iter().filter(|name| !known(name)).map(|name| format!("{name:?}")).collect();
    unknown.sort();
    unknown.dedup();
    if !unknown.is_empty() {
        let names = unknown.join(",");
        lines.push_str(&format!("warn: some health checks cannot be excluded: no matches for {names}\n"));
    }
    match (failed, asked.verbose) {
        // Go's http.Error, which upstream uses, ends the text with a line feed.
        (true, _) => text(StatusCode::INTERNAL_SERVER_ERROR, format!("{lines}{} check failed\n", probe.name())),
        (false, true) => text(StatusCode::OK, format!("{lines}{} check passed\n", probe.name())),
        (false, false) => text(StatusCode::OK, "ok".to_owned()),
    }
}

/// Serves `/<probe>/<name>`: 200 `ok`, or 500 with the reason. `None` if there is no check of that name.
#[must_use]
pub(crate) fn single(checks: &[Check], name: &str) -> Option<Response> {
    let check = checks.iter().find(|check| check.name == name)?;
    Some(match (check.run)() {
        Ok(()) => text(StatusCode::OK, "ok".to_owned()),
        Err(why) => text(StatusCode::INTERNAL_SERVER_ERROR, format!("internal server error: {why}\n")),
    })
}

fn text(status: StatusCode, text: String) -> Response {
    let mut response = Response::new(Body::whole(Bytes::from(text)));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    headers.insert(HeaderName::from_static("x-content-type-options"), HeaderValue::from_static("nosniff"));
    response
}

#[cfg(test)]
mod tests {
    use super::{Check, Probe, ProbeOptions, Response, all, single};

    fn checks() -> Vec<Check> {
        vec![Check::ping(), Check::new("raft", || Err("no leader".into())), Check::new("log", || Ok(()))]
    }

    fn shown(response: Response) -> (u16, String) {
        let status = response.status().as_u16();
        (status, String::from_utf8(response.into_body().into_bytes().unwrap().to_vec()).unwrap())
    }

    fn asked(verbose: bool, exclude: &[&str]) -> ProbeOptions {
        ProbeOptions { verbose, exclude: exclude.iter().map(|name| (*name).to_owned()).collect() }
    }

    #[test]
    fn a_probe_answers_in_upstreams_words() {
        let table = [
            (
                Probe::Readyz,
                asked(false, &[]),
                500,
                "[+]ping ok\n[-]raft failed: reason withheld\n[+]log ok\nreadyz check failed\n",
            ),
            (Probe::Readyz, asked(false, &["raft"]), 200, "ok"),
            (
                Probe::Livez,
                asked(true, &["raft"]),
                200,
                "[+]ping ok\n[+]raft excluded: ok\n[+]log ok\nlivez check passed\n",
            ),
            (
                Probe::Healthz,
                asked(true, &["raft", "zebra", "ape", "ape"]),
                200,
                "[+]ping ok\n[+]raft excluded: ok\n[+]log ok\nwarn: some health checks cannot be excluded: no matches for \"ape\",\"zebra\"\nhealthz check passed\n",
            ),
        ];
        for (probe, asked, status, text) in table {
            assert_eq!(shown(all(probe, &checks(), &asked)), (status, text.to_owned()));
            assert_eq!(Probe::named(probe.name()), Some(probe));
        }
    }

    #[test]
    fn a_single_check_tells_its_reason() {
        assert_eq!(shown(single(&checks(), "ping").unwrap()), (200, "ok".to_owned()));
        assert_eq!(shown(single(&checks(), "raft").unwrap()), (500, "internal server error: no leader\n".to_owned()));
        assert!(single(&checks(), "etcd").is_none());
    }
}
