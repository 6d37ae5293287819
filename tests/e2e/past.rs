//! With real daemons: what a restore, a takeover or an empty start brings back overrides nothing that the other regions
//! know, and ended credentials stay ended.

use std::fs;

use anyhow::{Result, ensure};
use hanse_tests::binary::binary;
use hanse_tests::federation::Federation;
use hanse_tests::needs;

use crate::shell::{Shell, Step, fails, works};

/// `at DAEMON PATH …` is kubectl at one daemon. `as NAME DAEMON PATH …` is the same with a user's token. `has REGION TEXT`
/// tells whether the state of a region has a text.
const FUNCTIONS: &str = r#"
exec 2>&1
data=$(dirname "$KUBECONFIG")
export HANSE_DATA_DIR=$data
server() { sed -n 's|^listen = "\(.*\)"|https://\1|p' $data/$1/hansed.toml | head -1; }
at() { kubectl -s $(server $1)/clusters/$2 "${@:3}"; }
token() { kubectl --kubeconfig $1.yaml config view --raw -o 'jsonpath={.users[0].user.token}'; }
as() { at $2 $3 --token $(token $1) "${@:4}"; }
add() { hanse user add "$@" >$1.yaml; }
await() { until "$@" >/dev/null 2>&1; do sleep 0.1; done; }
has() { hanse backup region -q --region $1 --to probe.backup; grep -qa "$2" probe.backup; found=$?; rm probe.backup; return $found; }
"#;

fn shell(federation: &Federation) -> Result<Shell> {
    needs::programs(&["kubectl", "openssl"])?;
    let first = format!("PATH='{}':$PATH{FUNCTIONS}", binary("")?.display());
    Ok(Shell::new(federation, &[])?.beginning_with(first).with_timeout_s(120))
}

/// Loses the only daemon of a region with its disk, types a step that restores it, and starts it.
async fn lose(federation: &mut Federation, shell: &Shell, daemon: &str, restore: &Step) -> Result<()> {
    federation.kill(daemon)?;
    replace_disk(federation, shell, daemon, restore).await
}

/// As [`lose`], for a daemon that does not run.
async fn replace_disk(federation: &mut Federation, shell: &Shell, daemon: &str, restore: &Step) -> Result<()> {
    fs::remove_dir_all(federation.path().join(daemon).join("data"))?;
    shell.run(restore)?;
    federation.start(daemon)?;
    federation.ready(daemon).await
}

fn end(mut federation: Federation) -> Result<()> {
    ensure!(federation.panics()?.is_empty(), "{:?}", federation.panics()?);
    federation.stop()
}

#[tokio::test]
#[ignore = "needs kubectl"]
async fn a_restore_gives_no_path_to_a_deleted_workspace_and_undoes_no_rename() -> Result<()> {
    let mut federation = Federation::up("eu,us", 1)?;
    let shell = shell(&federation)?;
    shell.run(&works(
        "set -e; add bob; hanse ws create shop --region us; hanse ws create lab --region us; hanse grant bob cluster-admin root:shop
         add eve; hanse grant eve edit root:shop; hanse ws create trip --region us; hanse backup region -q --region us --to us.backup
         hanse ws move root:trip --region eu --unpin; hanse ws move root:trip --region us --unpin
         hanse revoke eve edit root:shop; await has eu 'version.:.deleted'; sleep 1
         at us-1 root delete ws shop; hanse ws create shop --region eu; hanse ws rename lab studio; await at eu-1 root get ws studio",
        &[],
    ))?;
    let restore = works("hansed restore --from us.backup --config $data/us-1/hansed.toml", &["hanse review"]);
    lose(&mut federation, &shell, "us-1", &restore).await?;

    shell.run_all(&[
        fails("as bob us-1 root:shop get secrets", &["Forbidden"]),
        works("as bob us-1 root:$(at us-1 root get ws -o name | grep -o 'shop-.*') get secrets", &["No resources"]),
        fails("as eve us-1 root:$(at us-1 root get ws -o name | grep -o 'shop-.*') get secrets", &["Forbidden"]),
        works("at us-1 root get ws", &["shop ", " eu ", "shop-", " us ", "studio "]),
        works("hanse status", &["cannot decide: in root:shop-", "was deleted", "hanse review --region us"]),
        works(
            "hanse review --region us --confirm",
            &[
                "root:studio: the workspace was renamed or moved from root:lab",
                "root:trip: the workspace had another home",
                "confirmed",
            ],
        ),
        works("hanse status >status; ! grep 'older state' status", &[]),
    ])?;
    end(federation)
}

#[tokio::test]
#[ignore = "needs kubectl"]
async fn a_takeover_by_a_standby_that_lags_undoes_no_revocation() -> Result<()> {
    let mut federation = Federation::up_with("eu,us", &["--standby", "eu=us"])?;
    let shell = shell(&federation)?;
    shell.run(&works(
        "set -e; add dave; add nina; add adam --group system:kcp:admin; hanse ws create shop --region eu
         hanse grant dave edit root:shop; hanse grant nina view root:shop; hanse grant nina edit root:shop -n default
         at eu-1 root:shop create namespace team; add tom; hanse grant tom edit root:shop -n team
         await as nina eu-2 root:shop get secrets; await as tom eu-2 root:shop get secrets -n team",
        &[],
    ))?;
    federation.terminate("eu-2")?;
    // Publications arrive in order. The journal is written up to 50 ms after a revocation.
    shell.run(&works(
        r#"set -e; hanse revoke dave edit root:shop; kubectl patch federationuser adam --type merge -p '{"spec":{"groups":[]}}'
           at eu-1 root:shop delete namespace team; hanse revoke nina edit root:shop -n default
           sleep 1; add last; await has us '"name":"last","uid"'"#,
        &[],
    ))?;
    federation.kill("eu-1")?;
    federation.start("eu-2")?;

    shell.run_all(&[
        works(
            "await hanse --socket $data/eu-2/admin.sock members; hanse region takeover eu --yes",
            &["is region eu now", "user adam", "to dave"],
        ),
        fails("as dave eu-2 root:shop get secrets", &["Forbidden"]),
        fails("as dave us-1 root:shop get secrets", &["Forbidden"]),
        fails("as adam eu-2 root:shop get secrets", &["Forbidden"]),
        fails("as nina eu-2 root:shop get secrets", &["Forbidden"]),
        fails("as tom eu-2 root:shop get secrets -n team", &["Forbidden"]),
        works("as nina eu-2 root:shop get configmaps", &["kube-root-ca.crt"]),
    ])?;
    end(federation)
}

#[tokio::test]
#[ignore = "needs kubectl"]
async fn users_outlast_the_region_of_root_and_come_back_after_its_empty_start() -> Result<()> {
    let mut federation = Federation::up("eu,us", 1)?;
    let shell = shell(&federation)?;
    shell.run(&works(
        r#"set -e; add carl; add alice; add bob; hanse ws create shop --region us; hanse grant alice edit root:shop; hanse user remove bob
           printf '[workspaces]\ncopy_age_s_max = 4\n' >>$data/us-1/hansed.toml; await has us '"name":"alice","uid"'"#,
        &[],
    ))?;
    federation.kill("eu-1")?;
    federation.terminate("us-1")?;
    federation.start("us-1")?;
    shell.run(&works(
        "until as alice us-1 root get ws 2>&1 | grep 'the limit is 4 s'; do sleep 0.2; done; as alice us-1 root:shop get configmaps",
        &["kube-root-ca.crt"],
    ))?;

    // A federation of 0.3.0 lacks the key.
    shell.run(&works("sed -i /users_outlast_copy/d $data/us-1/hansed.toml", &[]))?;
    federation.terminate("us-1")?;
    federation.start("us-1")?;
    shell.run_all(&[
        works("until as alice us-1 root:shop get configmaps 2>&1 | grep 'cannot be verified'; do sleep 0.2; done", &[]),
        fails("hanse status", &["users_outlast_copy = true"]),
    ])?;

    fs::remove_dir_all(federation.path().join("eu-1/data"))?;
    shell.run(&works("hansed restore --empty --config $data/eu-1/hansed.toml", &["hanse user restore"]))?;
    federation.start("eu-1")?;
    federation.ready("eu-1").await?;
    shell.run_all(&[
        works(
            "hanse status; true",
            &["has lost users or issuers that other regions had: alice, carl\n", "hanse user restore"],
        ),
        fails("as alice eu-1 root:shop get configmaps", &["must be logged in"]),
        // A pipeline applies its manifests before the administrator acts.
        works(
            r#"set -e; hanse user remove carl
               at eu-1 root create -f - <<<'{"apiVersion":"authentication.hanse.dev/v1alpha1","kind":"FederationUser","metadata":{"name":"alice"},"spec":{}}'
               hanse user list"#,
            &["removed the user carl", "created", "no token"],
        ),
        works("hanse user restore", &["user   alice", "count again"]),
        fails("as carl eu-1 root get ws", &["must be logged in"]),
        works("as alice us-1 root:shop get configmaps", &["kube-root-ca.crt"]),
        fails("as bob us-1 root get ws", &["must be logged in"]),
    ])?;
    end(federation)
}

#[tokio::test]
#[ignore = "needs kubectl"]
async fn the_backup_of_a_lost_root_brings_back_no_removed_user_and_no_administrator() -> Result<()> {
    let mut federation = Federation::up("eu,us", 1)?;
    let shell = shell(&federation)?;
    shell.run(&works(
        r#"set -e; add bob; add adam --group system:kcp:admin; add rita; hanse ws create shop --region us
           hanse backup region -q --region eu --to eu.backup; cp rita.yaml first.yaml
           hanse user remove bob; kubectl patch federationuser adam --type merge -p '{"spec":{"groups":[]}}'
           hanse user rotate rita >rita.yaml; add last; await as last us-1 root auth whoami; await has us '"name":"last","uid"'"#,
        &[],
    ))?;
    lose(&mut federation, &shell, "eu-1", &works("hansed restore --empty --config $data/eu-1/hansed.toml", &[]))
        .await?;

    shell.run_all(&[
        works("hanse user restore rita; hanse restore workspace --from eu.backup --to root", &["root is restored"]),
        works("as adam eu-1 root auth whoami; as rita eu-1 root auth whoami", &["adam", "rita"]),
        fails("as adam eu-1 root:shop get secrets", &["Forbidden"]),
        fails("as bob eu-1 root get ws", &["must be logged in"]),
        fails("as first eu-1 root get ws", &["must be logged in"]),
    ])?;
    end(federation)
}

#[tokio::test]
#[ignore = "needs kubectl"]
async fn the_backup_of_a_workspace_revives_no_token_and_no_grant() -> Result<()> {
    let mut federation = Federation::up("eu,us", 1)?;
    let shell = shell(&federation)?;
    shell.run(&works(
        r#"set -e; k() { at us-1 root:$name "$@"; }
           for name in deleted moved lost; do
             hanse ws create $name --region us; k create sa ended; k create sa kept; k create secret generic anchor
             k create token ended >$name.ended; k create token kept >$name.kept
             k create token kept --bound-object-kind Secret --bound-object-name anchor >$name.bound
             hanse grant eve edit root:$name; hanse grant ann edit root:$name
             hanse backup workspace root:$name -q --to $name.backup
             [ $name != moved ] || hanse ws move root:moved --region eu --unpin
             k delete secret anchor; k delete sa ended; hanse revoke eve edit root:$name
             k patch clusterrole system:aggregate-to-view -p '{"rules": []}'
           done"#,
        &[],
    ))?;
    // A journal is written in order, so a last entry shows that the other region has all of it.
    shell.run(&works(
        r#"set -e; mark() { hanse ws create $1 --region $1; at us-1 root:$1 create rolebinding mark --clusterrole view --user x
             at us-1 root:$1 patch rolebinding mark -p '{"subjects":[{"kind":"User","name":"mark-of-'$1'"}]}'; await has $2 mark-of-$1; }
           mark us eu; mark eu us; at eu-1 root delete ws deleted moved
           hanse restore workspace --from moved.backup --to root:moved --region eu"#,
        &["in root:moved, ServiceAccount default/ended was deleted; that stays so"],
    ))?;
    let empty = works("hansed restore --empty --config $data/us-1/hansed.toml", &[]);
    lose(&mut federation, &shell, "us-1", &empty).await?;

    shell.run_all(&[
        works(
            r#"set -ex; k() { at us-1 root:$name "$@"; }; whoami() { k --token $(cat $name.$1) auth whoami 2>&1 || true; }
               for name in deleted moved lost; do
                 hanse restore workspace --from $name.backup --to root:$name --region us; await k --token $(cat $name.kept) auth whoami
                 whoami ended | grep 'must be logged in'; whoami bound | grep 'must be logged in'
                 k get secret anchor --as ann; k get secret anchor --as eve 2>&1 | grep Forbidden
                 k get configmaps --as ann 2>&1 | grep Forbidden
               done"#,
            &[],
        ),
        works("hanse restore workspace --from lost.backup --to root:drill --drill --region us; at us-1 root:drill get sa ended", &[]),
    ])?;
    end(federation)
}

#[tokio::test]
#[ignore = "needs kubectl"]
async fn the_revocations_of_a_removed_region_hold_in_the_backups_of_its_workspaces() -> Result<()> {
    let mut federation = Federation::up("eu,us", 1)?;
    let shell = shell(&federation)?;
    // A journal is written in order, so its last entry shows that the other region has all of it.
    shell.run(&works(
        r#"set -e; k() { at us-1 root:shop "$@"; }; hanse ws create shop --region us
           for name in ended kept; do k create sa $name; k create token $name >$name.token; done
           hanse backup workspace root:shop -q --to shop.backup; k delete sa ended; await has eu 'version.:.deleted'"#,
        &[],
    ))?;
    federation.kill("us-1")?;

    shell.run_all(&[
        works("await hanse region remove us --force; sleep 2", &[]),
        works(
            "hanse restore workspace --from shop.backup --to root:shop --region eu",
            &["default/ended was deleted", "the journal of region us may lack"],
        ),
        works("await at eu-1 root:shop --token $(cat kept.token) auth whoami", &[]),
        fails("at eu-1 root:shop --token $(cat ended.token) auth whoami", &["must be logged in"]),
    ])?;
    end(federation)
}

#[tokio::test]
#[ignore = "needs kubectl"]
async fn a_forgotten_workspace_takes_no_name_back_while_its_last_home_is_away() -> Result<()> {
    let mut federation = Federation::up("eu,us,ap", 1)?;
    // A tombstone lasts for a minute.
    let shell = shell(&federation)?.with_timeout_s(600);
    shell.run(&works(
        "set -e; hanse ws create shop --region us; hanse ws move root:shop --region ap --unpin
         hanse ws create org --region ap; for name in kept gone; do hanse ws create root:org:$name --region us; done
         hanse ws create twice --region us
         hanse backup region -q --region us --to us.backup; hanse ws delete :root:org --recursive
         at ap-1 root delete ws shop; hanse ws move root:twice --region ap --unpin; hanse backup region -q --region ap --to ap.backup
         at ap-1 root delete ws twice; for name in twice shop; do hanse ws create $name --region eu; at eu-1 root:$name create configmap living; done",
        &[],
    ))?;
    shell.run(&works(
        r#"until hanse status -o json >status && grep -q '"deleted_workspaces"' status && ! grep -q '"deleted_workspaces": [1-9]' status; do sleep 1; done"#,
        &[],
    ))?;
    federation.kill("ap-1")?;
    let restore = works("hansed restore --from us.backup --config $data/us-1/hansed.toml", &[]);
    lose(&mut federation, &shell, "us-1", &restore).await?;

    shell.run(&works(
        "set -e; has_three() { [ $(at $1 root get ws -o name | wc -l) = 3 ]; }
         for daemon in us-1 eu-1; do at $daemon root:shop get configmap living; await has_three $daemon; done",
        &["living"],
    ))?;
    // The children are back as orphans of a parent that no region knows.
    shell.run(&works(
        r"set -e; org=$(hanse review --region us | sed -n 's/^ *\([a-z0-9]*\):kept: the workspace was deleted.*/\1/p')
          hanse tree :$org:kept; hanse ws move :$org:kept --to :root:kept; hanse ws delete :$org:gone; [ $(hanse review --region us | grep -c 'was deleted') = 2 ]
          at eu-1 root:kept get namespace default",
        &[":gone is deleted"],
    ))?;

    // The last home has the same workspace in its backup.
    let restore = works("hansed restore --from ap.backup --config $data/ap-1/hansed.toml", &[]);
    replace_disk(&mut federation, &shell, "ap-1", &restore).await?;
    shell.run(&works(
        r#"set -e; at ap-1 root:twice get configmap living; listed() { at $1 root get ws -o jsonpath='{..spec.cluster} {..labels.region}'; }
           agree() { [ "$(listed ap-1)" = "$(listed eu-1)" ]; }; await agree; hanse review --region ap
           hanse backup parcel $(at ap-1 root get ws -o jsonpath='{.items[-1].spec.cluster}') --region ap --drop"#,
        &["a restore of region us has brought it back"],
    ))?;
    end(federation)
}

#[tokio::test]
#[ignore = "needs kubectl"]
async fn a_restored_workspace_is_no_finding_when_its_region_is_restored() -> Result<()> {
    let mut federation = Federation::up("eu,us", 1)?;
    let shell = shell(&federation)?;
    shell.run(&works(
        "set -e; hanse ws create shop --region us; hanse backup workspace root:shop -q --to shop.backup
         hanse backup region -q --region us --to us.backup; at us-1 root delete ws shop
         hanse restore workspace --from shop.backup --to root:shop --region us; await at eu-1 root get ws shop
         at us-1 root:shop create sa marker; at us-1 root:shop delete sa marker; await has eu 'version.:.deleted'",
        &[],
    ))?;
    let restore = works("hansed restore --from us.backup --config $data/us-1/hansed.toml", &[]);
    lose(&mut federation, &shell, "us-1", &restore).await?;

    shell.run(&works(
        "hanse review --region us >review && ! grep 'renamed\\|another home' review && cat review",
        &["the newest copy in another region was of 20"],
    ))?;
    end(federation)
}

#[tokio::test]
#[ignore = "needs kubectl"]
async fn a_restore_with_an_old_token_file_revives_no_token_that_was_replaced_by_hand() -> Result<()> {
    let mut federation = Federation::up("eu,us", 1)?;
    let shell = shell(&federation)?;
    shell.run(&works(
        r#"set -e; cp -r $data/pki admin; hanse backup region -q --region eu --to eu.backup; server eu-1 >url
           sed -i 's/^[^,]*,kcp-admin/0123456789abcdef0123456789abcdef,kcp-admin/' $data/pki/tokens.csv
           await at us-1 root --token 0123456789abcdef0123456789abcdef get ws"#,
        &[],
    ))?;
    federation.kill("eu-1")?;
    fs::remove_dir_all(federation.path().join("eu-1"))?;

    shell.run(&works(
        "hansed restore --from eu.backup --root-dir admin --like $data/us-1/hansed.toml --address $(cut -d/ -f3 url) --data-dir $data/eu-1",
        &["restored region eu"],
    ))?;
    federation.start("eu-1")?;
    shell.run_all(&[
        works(
            "until hanse --socket $data/eu-1/admin.sock review | grep 'was replaced'; do sleep 0.2; done",
            &["the token of kcp-admin"],
        ),
        fails("kubectl -s $(cat url)/clusters/root get ws", &["must be logged in"]),
        works("grep users_outlast_copy $data/eu-1/hansed.toml", &["true"]),
    ])?;
    end(federation)
}

const CREDENTIALS: &[Step] = &[
    fails(
        "add carol; kubectl get federationuser carol -o yaml >manifest; hanse user remove carol; kubectl apply -f manifest",
        &["this token was ended"],
    ),
    works(
        r#"set -e; add alice; hanse ws create acme --region us; hanse grant alice admin root:acme; hanse ws create root:acme:shop --kubeconfig alice.yaml
           cp alice.yaml own.yaml; hanse ws '~' --kubeconfig own.yaml; kubectl --kubeconfig own.yaml create secret generic diary
           openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout alice.key -subj /CN=alice -out alice.csr
           as alice us-1 root:acme:shop create -f - <<<'{"apiVersion":"certificates.k8s.io/v1","kind":"CertificateSigningRequest","metadata":{"name":"mine"},
             "spec":{"signerName":"kubernetes.io/kube-apiserver-client","usages":["client auth"],"request":"'$(base64 -w0 alice.csr)'"}}'
           as alice us-1 root:acme:shop certificate approve mine
           at us-1 root:acme:shop wait csr mine --for 'jsonpath={.status.certificate}'
           at us-1 root:acme:shop get csr mine -o 'jsonpath={.status.certificate}' | base64 -d >alice.crt
           echo kubectl --kubeconfig anonymous -s $(server us-1)/clusters/root:acme:shop --client-certificate alice.crt --client-key alice.key get cm >certified
           sh certified"#,
        &["kube-root-ca.crt"],
    ),
    works(
        "hanse user remove alice",
        &[
            "certificates signed by root:acme:shop have ended",
            "the grants in root:acme, root:acme:shop, root:homes:",
            "hanse revoke alice --all",
        ],
    ),
    fails("sh certified", &["must be logged in"]),
    works("add alice", &["has grants already", "has a home already", "hanse revoke alice --all"]),
    works(
        "hanse backup workspace -q root:acme:shop --to shop.backup; hanse revoke alice --all </dev/null",
        &["root:acme:shop", "role cluster-admin", "the home is closed", "ended 4 grants of alice"],
    ),
    fails("as alice eu-1 root:acme:shop get secrets", &["Forbidden"]),
    works(
        "hanse restore workspace --from shop.backup --to root:again --region eu",
        &["grants of the user alice are left out"],
    ),
    fails("as alice eu-1 root:again get secrets", &["Forbidden"]),
    works("hanse ws '~' --kubeconfig alice.yaml; kubectl --kubeconfig alice.yaml get secrets", &["No resources found"]),
    works(
        "hanse backup region -q --region us --to us.backup; cp $KUBECONFIG old.yaml; hanse user rotate kcp-admin >admin.yaml",
        &["kcp-admin has a new token"],
    ),
];

#[tokio::test]
#[ignore = "needs kubectl and openssl"]
async fn ended_credentials_stay_ended_and_a_name_loses_all_that_it_holds() -> Result<()> {
    let mut federation = Federation::up("eu,us", 1)?;
    let shell = shell(&federation)?;
    shell.run_all(CREDENTIALS)?;
    federation.kill("us-1")?;
    fs::remove_dir_all(federation.path().join("us-1/data"))?;
    shell.run(&works("hansed restore --from us.backup --config $data/us-1/hansed.toml", &[]))?;
    federation.start("us-1")?;
    shell.run_all(&[
        works("await as admin us-1 root:acme get configmaps", &[]),
        fails("at us-1 root:acme get configmaps", &["must be logged in"]),
        fails("at eu-1 root get configmaps", &["must be logged in"]),
        works(
            "as admin us-1 root:acme get configmaps; hanse user list --kubeconfig admin.yaml",
            &["kube-root-ca.crt", "kcp-admin"],
        ),
    ])?;
    end(federation)
}
