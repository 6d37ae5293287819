//! Administration through the API: administrators pass and are audited, and tenants reach no route.

use std::fs;

use anyhow::{Context, Result, ensure};
use hanse_tests::binary::{binary, project};
use hanse_tests::federation::Federation;
use hanse_tests::needs;

use crate::identity::reconfigure;
use crate::shell::{Shell, Step, fails, works};

/// `refused FLAGS` prints how many of the 14 routes give 403.
const FUNCTIONS: &str = r#"
exec 2>&1
data=$(dirname "$KUBECONFIG"); hanse() { "$HANSE" "$@"; }
refused() { {
  for name in version status tree explain members backup; do kubectl "$@" get --raw /admin/$name; done
  for name in promote demote remove transfer send-parcel drop-parcel restore release; do kubectl "$@" create --raw /admin/$name -f /dev/null; done
} 2>&1 | grep -c "only the federation's administrators"; }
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
    works("mkdir hanse-data; hanse status; rmdir hanse-data", &["there is no daemon in hanse-data"]),
    fails("kubectl get --raw /admin/tokens", &["NotFound"]),
    works("kubectl get --raw '/admin/status?request=tokens'", &["\"daemons\""]),
    fails("kubectl get --raw '/admin/remove?name=us-1'", &["MethodNotAllowed"]),
    fails("kubectl get --raw '/admin/backup?to=/tmp/file'", &["unknown field"]),
    // Both are cluster-admin in `root`, whose roles decide about other paths at the host.
    works(
        "hanse grant alice cluster-admin root; hanse grant serviceaccount:default:default cluster-admin root
         refused --token alice-secret; refused --token $(kubectl create token default)",
        &["\n14\n14\n"],
    ),
    works("refused --as someone --as-group system:kcp:admin", &["14"]),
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
    fs::write(&tokens, fs::read_to_string(&tokens)? + "alice-secret,alice,alice\n")?;
    reconfigure(&mut federation, "[api]\n", &format!("{}[api]\n", example("toml")?))?;
    let first = format!("HANSE='{}'{FUNCTIONS}", binary("hanse")?.display());
    Shell::new(&federation, &[])?.beginning_with(first).run_all(STEPS)?;
    federation.terminate("eu-1")?;
    let log = fs::read_to_string(federation.path().join("eu-1/audit.log"))?;
    for pieces in [
        ["/admin/restore?to=root:copy", "kcp-admin", r#"outcome":"done"#],
        ["/admin/restore?to=root:shop", "kcp-admin", "is there already"],
        ["/admin/backup", "alice", "forbid"],
    ] {
        ensure!(log.lines().any(|line| pieces.iter().all(|piece| line.contains(piece))), "{pieces:?}");
    }
    ensure!(federation.panics()?.is_empty(), "{:?}", federation.panics()?);
    Ok(())
}
