//! At the door: a client on a real socket has an answer to each request that is refused, whatever becomes of its body.

use anyhow::Result;
use hanse_tests::federation::Federation;
use hanse_tests::needs;

use crate::shell::{Shell, Step, works};

const STEPS: &[Step] = &[
    works(
        "kubectl config view --raw -o jsonpath='header = \"Authorization: Bearer {.users[0].user.token}\"' >known; \
         printf '%3000s' >body; touch unknown; grep -c 'Bearer .' known",
        &["1"],
    ),
    // Over HTTP/2 curl does not survive that its upload is broken off; over HTTP/1.1 all requests have one connection.
    works(
        "refused() { curl -sSk -K $1 -X $2 --data-binary @body -o /dev/null -w '%{http_code}\\n' $3 \"$SERVER$4?[1-40]\" | sort | uniq -c; }
         for protocol in --http2 --http1.1; do
             refused known POST $protocol /clusters/root/api/v1/namespaces/default/nothing
             refused unknown POST $protocol /clusters/root/api/v1/namespaces/default/configmaps
             refused known POST $protocol /clusters/root/api/v1
         done",
        &["40 404\n", "40 403\n", "40 405\n", "40 404\n", "40 403\n", "40 405\n"],
    ),
    works(
        "curl -sSk --http1.1 -K known -d @body -o /dev/null -w '%{num_connects} ' \"$SERVER/clusters/root/api/v1/nothing?[1-9]\"",
        &["1 0 0 0 0 0 0 0 0 "],
    ),
    works(
        "timeout 10 curl -sSik --http1.1 -K known -X POST -T . $SERVER/clusters/root/api/v1/nothing < <(exec sleep 5 2>/dev/null)",
        &["HTTP/1.1 404", "connection: close", "the server could not find the requested resource"],
    ),
];

#[test]
#[ignore = "needs kubectl and curl"]
fn a_refused_write_has_its_answer() -> Result<()> {
    needs::programs(&["kubectl", "curl"])?;
    let mut federation = Federation::up("eu", 1)?;
    Shell::new(&federation, &[])?.run_all(STEPS)?;
    federation.stop()
}
