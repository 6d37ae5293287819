//! Decides whether a call is repeated, and after which pause.
//!
//! Upstream has two layers. Its REST client obeys `Retry-After` for every webhook (client-go, rest/with_retry.go). Around
//! that, the callers of reviews back off (k8s.io/apiserver, pkg/util/webhook).

use std::time::Duration;

use http::header::RETRY_AFTER;

use crate::{Fault, Response};

/// The pause that a 429 or a 5xx asks for. Only a number of seconds counts, not a date.
pub(crate) fn requested(response: &Response) -> Option<Duration> {
    let may_ask = matches!(response.status().as_u16(), 429 | 500..);
    let seconds: u32 = response.headers().get(RETRY_AFTER).filter(|_| may_ask)?.to_str().ok()?.parse().ok()?;
    Some(Duration::from_secs(seconds.into()))
}

/// The pause after so many failed tries; `None` if the fault is final.
pub(crate) fn backoff(fault: &Fault, tries: usize) -> Option<Duration> {
    match fault {
        // Upstream gives up. Behind a balancer, another replica may respond.
        Fault::Status(503) if tries > 1 => None,
        Fault::Broken(_) | Fault::Status(429 | 500..) => {
            PAUSES_MS.get(tries.checked_sub(1)?).copied().map(Duration::from_millis)
        }
        _ => None,
    }
}

/// The most repetitions that a server can ask for in one call.
pub(crate) const REQUESTED_MAX: usize = 10;
/// The pauses between five tries. Each is half as long again as the one before.
const PAUSES_MS: [u64; 4] = [500, 750, 1_125, 1_688];

#[cfg(test)]
mod tests {
    use crate::Fault;

    #[test]
    fn a_passing_failure_gets_five_tries() {
        for (fault, expected) in [
            (Fault::Status(429), 5),
            (Fault::Status(500), 5),
            (Fault::Status(502), 5),
            (Fault::Status(504), 5),
            (Fault::Broken("EOF".to_owned()), 5),
            (Fault::Status(503), 2),
            (Fault::Status(401), 1),
            (Fault::TimedOut, 1),
            (Fault::Untrusted(String::new()), 1),
        ] {
            assert_eq!((1..20).find(|tries| super::backoff(&fault, *tries).is_none()), Some(expected), "{fault}");
        }
    }
}
