//! `hanse user` and `hanse issuer` with real daemons: moves, a restore, and what `hanse status` says.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use hanse_tests::binary::{binary, project};
use hanse_tests::federation::Federation;
use hanse_tests::needs;
use serde_json::Value;

use crate::shell::{Shell, Step, fails, works};

/// `as NAME REGION` prints who the user is there. `status WORDS` waits until `hanse status` has them.
const FUNCTIONS: &str = r#"
exec 2>&1
data=$(dirname "$KUBECONFIG")
as() { kubectl --kubeconfig $1.yaml --context $2 get --raw /apis >/dev/null && echo "<$1 in $2>"; }
await() { until "$@" >/dev/null 2>&1; do sleep 0.1; done; }
gone() { as "$@" 2>&1 | grep 'must be logged in'; }
status() { until hanse status | grep -A1 -- "$1"; do sleep 0.2; done; }
"#;

const USERS: &[Step] = &[
    works("await sh -c 'hanse kubeconfig update | grep ^us'", &[]),
    // Through the other region, and through the sockets.
    works(
        "hanse user add alice --group dev,ops --context us >alice.yaml; hanse --data-dir $data user add bob --expires 1s >bob.yaml
         as alice us; as alice eu; await gone bob eu; as bob us; hanse user list; ! grep -r $(grep -o 'hanse_alice_[0-9a-f]*' alice.yaml) $data",
        &["added the user alice", "<alice in us>", "<alice in eu>", "has expired at", "alice   dev,ops   never", "bob     -         expired"],
    ),
    fails("hanse user add alice", &["exists", "hanse user rotate alice"]),
    fails("hanse user add system:admin", &["letters, digits"]),
    fails("hanse user add carol --expires 90", &["such as 12h or 90d"]),
    fails("hanse user remove kcp-admin", &["a user of the token file", "hanse user rotate kcp-admin"]),
    fails("hanse --socket $data/us-1/admin.sock user add carol", &["only region eu", "--kubeconfig"]),
    fails("hanse user add carol --kubeconfig alice.yaml", &["only the federation's administrators"]),
    works(
        "hanse user add root2 --group system:kcp:admin >root2.yaml; hanse user list --kubeconfig root2.yaml -o json >list; ! grep -i hash list",
        &[],
    ),
    // A watch through another region ends with the removal. The name's grant counts for its next holder.
    works(
        "hanse ws create shop --region us; hanse grant alice view shop; hanse backup region --region eu --to eu.backup
         KUBECONFIG=alice.yaml hanse ws --via eu :root:shop; kubectl --kubeconfig alice.yaml get configmaps --watch >watched & await grep ca.crt watched
         hanse user remove alice; wait; mv alice.yaml old.yaml; hanse user add alice >alice.yaml; gone old us; as alice us",
        &["removed the user alice in eu, us", "the grants in root:shop stay", "has grants already, in root:shop", "<alice in us>"],
    ),
];

/// The backup has the first alice, and lacks the second.
const RESTORE: Step = works(
    "rm -r $data/eu-1/data; hansed restore --from eu.backup --config $data/eu-1/hansed.toml --force",
    &["restored"],
);

const AFTER_RESTORE: &[Step] = &[
    works(
        "await gone old eu; await gone alice us; gone old us; await as root2 us; ! hanse user list | grep alice",
        &[],
    ),
    works(
        "hanse ws move :root --region us; await as root2 eu; await as root2 us; hanse user add carol >carol.yaml; as carol eu; gone old us",
        &["added the user carol", "<carol in eu>"],
    ),
    works(
        r#"cp $data/pki/tokens.csv $data/own.csv; echo secret,dave,1 >>$data/own.csv
           sed -i 's#../pki/tokens.csv#../own.csv#' $data/us-1/hansed.toml"#,
        &[],
    ),
];

const ISSUERS: &[Step] = &[
    works("status 'credential files'", &["the token of \"dave\": set on us-1; missing on eu-1", "hanse user add"]),
    works("hanse issuer add sso --url $ISSUER --client-id hanse; status \"issuer $ISSUER\"", &["cannot fetch its keys"]),
    fails("hanse issuer add other --url http://plain --client-id hanse", &["spec.issuer.url"]),
    fails("hanse issuer add other --url $ISSUER/x --client-id hanse --prefix ''", &["could name an administrator"]),
    works(
        "hanse issuer remove sso; hanse issuer add sso --url $ISSUER --client-id hanse --certificate-authority issuer.crt; hanse issuer list
         export KUBECONFIG=$PWD/login.yaml; await hanse login $SERVER --method device --certificate-authority $data/pki/api-ca.crt
         as login eu; as login us; hanse --data-dir $data issuer remove sso; gone login eu && gone login us",
        &["hanse login https://", "sso", "<login in eu>", "<login in us>", "removed the issuer sso in eu, us"],
    ),
];

/// The issuer is the stand-in of `tests/go/issuer`.
#[tokio::test]
#[ignore = "needs Go and kubectl"]
async fn users_and_issuers_count_in_every_region_through_a_restore_and_a_move() -> Result<()> {
    needs::programs(&["go", "kubectl"])?;
    let mut go = Command::new("go");
    go.current_dir(project().join("tests/go")).args(["run", "./issuer"]);
    let mut stand_in = go.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
    let mut federation = Federation::up("eu,us", 1)?;
    let mut lines = BufReader::new(stand_in.stdout.take().context("the output is piped")?).lines();
    let issuer: Value = serde_json::from_str(&lines.next().context("the issuer has ended")??)?;
    let authority = issuer["certificateAuthority"].as_str().context("the issuer has an authority")?;
    let first = format!("PATH='{}':$PATH ISSUER={}{FUNCTIONS}", binary("")?.display(), issuer["url"]);
    let shell = Shell::new(&federation, &[("issuer.crt", authority)])?.beginning_with(first);
    shell.run_all(USERS)?;
    federation.kill("eu-1")?;
    shell.run(&fails("hanse user add dave", &["only region eu", "out of reach"]))?;
    shell.run(&RESTORE)?;
    federation.start("eu-1")?;
    federation.ready("eu-1").await?;
    shell.run_all(AFTER_RESTORE)?;
    federation.terminate("us-1")?;
    federation.start("us-1")?;
    federation.ready("us-1").await?;
    shell.run_all(ISSUERS)?;
    ensure!(federation.panics()?.is_empty(), "{:?}", federation.panics()?);
    // The stand-in ends with its input.
    stand_in.wait()?;
    federation.stop()
}
