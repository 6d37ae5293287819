//! Administration through the API: administrators pass and are audited, and tenants reach no route.

mod refusals;

use std::fs;

use anyhow::{Context, Result, ensure};
use hanse_tests::binary::{binary, project};
use hanse_tests::federation::Federation;
use hanse_tests::needs;

use crate::identity::reconfigure;
use crate::runtime;
use crate::shell::{Shell, Step, fails, works};

/// The shell's directory has no daemon.
const FUNCTIONS: &str = r#"
exec 2>&1
data=$(dirname "$KUBECONFIG"); hanse() { "$HANSE" "$@"; }
"#;

const STEPS: &[Step] = &[
    works("until hanse status --context eu; do sleep 0.1; done", &["eu-1", "us-1"]),
    works(
        "hanse ws create shop --region us; head -c 600000 /dev/urandom >blob
         for n in 1 2 3 4 5; do kubectl -s $SERVER/clusters/root:shop create configmap c$n --from-file blob; done
         hanse tree --context eu; hanse explain root:shop --context eu; hanse members --context eu",
        &["c5 created", "shop", "us", "us-1"],
    ),
    works("hanse members promote us-1 --context eu", &["us-1 is a voter"]),
    works("hanse backup region --region us --to us.backup --context eu", &["region us"]),
    works(
        "hanse backup workspace root:shop --recursive --to shop.backup --context eu
         hanse restore workspace --from shop.backup --to root:copy --context eu
         kubectl -s $SERVER/clusters/root:copy get configmap c5 -o jsonpath='{..blob}' | base64 -d | cmp - blob",
        &["workspace root:shop", "root:copy is restored"],
    ),
    fails("hanse restore workspace --from shop.backup --to root:shop --context eu", &["is there already"]),
    fails("hanse explain 'root:a&path=root' --context eu", &["root:a&path=root"]),
    fails("hanse backup region --region ap --to ap.backup --context eu", &["there is no region ap"]),
    fails("hanse status --context eu --data-dir $data", &["cannot be used with"]),
    works(
        "mkdir hanse-data; hanse status; hanse region; rmdir hanse-data",
        &["as eu-1 sees it", "give --data-dir hanse-data"],
    ),
    fails("kubectl --context base get --raw /admin/tokens", &["NotFound"]),
    works("kubectl --context base get --raw '/admin/status?request=tokens'", &["\"daemons\""]),
    fails("kubectl --context base get --raw '/admin/remove?name=us-1'", &["MethodNotAllowed"]),
    fails("kubectl --context base get --raw '/admin/backup?to=/tmp/file'", &["unknown field"]),
    // Only the federation's authority vouches for the address of another region.
    fails(
        "cp $KUBECONFIG open; export KUBECONFIG=open; kubectl config set-cluster eu --insecure-skip-tls-verify
         hanse backup region --region us --to open.backup --context eu",
        &["has no authority"],
    ),
];

/// `eu`, the region of the context and the home of `root`, is dead.
const WITHOUT_EU: &[Step] = &[
    works(
        "hanse status --context eu; echo \"<$?>\"; hanse tree --context eu; hanse explain root:shop --context eu
         hanse members promote us-1 --context eu",
        &["using region us", "<3>", "shop", "us-1 is a voter"],
    ),
    works(
        "hanse backup region --region us --to later.backup --context eu
         hanse backup workspace root:shop --to later-shop.backup --context eu
         hanse restore workspace --from later-shop.backup --to root:later --region us --context eu",
        &["wrote later.backup", "wrote later-shop.backup", "root:later is restored"],
    ),
    fails("hanse backup region --to eu.backup --context eu", &["no response from", "give --region"]),
    fails("hanse restore workspace --from shop.backup --to root:other --context eu", &["give --region"]),
];

#[test]
#[ignore = "needs kubectl"]
fn administrators_work_through_the_api_and_tenants_do_not() -> Result<()> {
    needs::programs(&["kubectl"])?;
    let page = fs::read_to_string(project().join("docs/operate/audit.md"))?;
    let example = |language| page.split("```").find_map(|block| block.strip_prefix(language)).context("an example");
    let mut federation = Federation::up("eu,us", 1)?;
    for name in ["eu-1", "us-1"] {
        fs::write(federation.path().join(name).join("audit-policy.yaml"), example("yaml")?)?;
    }
    let tokens = federation.path().join("pki/tokens.csv");
    fs::write(&tokens, fs::read_to_string(&tokens)? + refusals::TOKENS)?;
    reconfigure(&mut federation, "[api]\n", &format!("{}[api]\n", example("toml")?))?;
    let first = format!("HANSE='{}'{FUNCTIONS}", binary("hanse")?.display());
    let shell = Shell::new(&federation, &[])?.beginning_with(first);
    shell.run_all(STEPS)?;
    runtime()?.block_on(Box::pin(refusals::only_administrators_pass(&federation)))?;
    federation.terminate("eu-1")?;
    shell.run_all(WITHOUT_EU)?;
    federation.terminate("us-1")?;
    let log_of = |name: &str| fs::read_to_string(federation.path().join(name).join("audit.log"));
    let log = log_of("eu-1")? + &log_of("us-1")?;
    for pieces in [
        ["/admin/status", "kcp-admin", "allow"],
        ["/admin/tree?path=root", "kcp-admin", "allow"],
        ["/admin/explain?path=root:shop", "kcp-admin", "allow"],
        ["/admin/members", "kcp-admin", "allow"],
        ["/admin/promote?name=us-1", "kcp-admin", "allow"],
        ["/admin/backup?workspace=root:shop", r#""userAgent":"hanse/"#, r#"outcome":"done"#],
        ["/admin/restore?to=root:copy", "kcp-admin", r#"outcome":"done"#],
        ["/admin/restore?to=root:shop", "kcp-admin", "is there already"],
        ["/admin/backup", "alice", "forbid"],
    ] {
        ensure!(log.lines().any(|line| pieces.iter().all(|piece| line.contains(piece))), "{pieces:?}");
    }
    ensure!(federation.panics()?.is_empty(), "{:?}", federation.panics()?);
    Ok(())
}
