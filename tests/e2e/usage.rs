//! The command lines and the manual, as a new user meets them.

use std::fs;
use std::process::Command;

use anyhow::{Result, ensure};
use hanse_tests::binary::{binary, project};
use hanse_tests::federation::Federation;
use hanse_tests::needs;

use crate::shell::Shell;

/// A line, and a piece of what it prints.
const LINES: &[(&str, &str)] = &[
    ("hansed serve", "similar subcommands exist: 'run', 'up'"),
    ("(hanse create; hanse restor; hansed recove; hansed rest) 2>&1 | grep -c \"'recover'\\|'restore'\"", "0"),
    (
        "(COLUMNS=80 hanse backup region -h; hanse status; hanse members; hanse tree) | grep -c '.\\{81\\}' | sed s/^/wide:/",
        "wide:0",
    ),
    ("hanse backup region -h | grep -A99 'Global options'", "--data-dir"),
    ("hanse status -o wide", "SNAPSHOT"),
    ("hanse region -o yaml", "region: eu"),
    ("hanse backup region --region eu --to -", "needs a file"),
    ("echo \"<$(hanse backup region -q --region eu --to b 2>&1)>\" b*", "<> b\n"),
    ("hanse ws create org; tab 'hanse tree root:o'", "[org]"),
    ("tab 'hanse -o json members promote '", "[eu-1 us-1]"),
    ("tab 'hanse backup region --region u'", "[us]"),
    ("tab 'hanse ws :root:'", "[org]"),
    ("hanse ws create x --type nosuch", "there is no type nosuch"),
    ("kubectl --context base get --raw /clusters/root:nosuch/apis", "there is no workspace root:nosuch"),
    (
        "hansed init --region ap --address localhost:7 --data-dir d; hansed check d/hansed.toml",
        "localhost of region ap at https://localhost:7",
    ),
    (
        "kubectl --kubeconfig d/admin/kubeconfig config view -o jsonpath='<{.contexts[*].name} {.users[*].name} {.current-context}>'",
        "<ap kcp-admin ap>",
    ),
    ("hansed init --region sa --address localhost:7 --data-dir d", "and stays"),
    (
        "mv d/hansed.toml d/old; hansed init --region sa --address localhost:7 --data-dir d",
        "region.crt belongs to another installation",
    ),
    (
        "hansed init --region ap --address localhost:7 --data-dir d; grep ^federation d/old | grep -cf - d/hansed.toml",
        "offline.\n1",
    ),
    ("hansed init --region ap --address 0.0.0.0 --data-dir e", "others cannot reach"),
    ("edited 's/^url.*/url = \"https:\\/\\/ap.example.net\"/'", "does not name ap.example.net"),
    ("edited 's/^listen = \"127.0.0.1/listen = \"localhost/'", "is valid"),
    ("edited 's/^listen.*/listen = \"6443\"/'", "write HOST:PORT"),
    ("edited '1i log_format = text'", "double quotes"),
    ("edited 's/^daemon = .*/daemon = 5/'", "peer.crt is not our own certificate"),
    ("edited 's/tokens.csv/root.crt/'", "root.crt"),
    (": >d/t; edited 's/tokens.csv/t/'", "it has no token"),
    ("printf 'a,ann,1\\na,bob,2\\n' >d/t; edited 's/tokens.csv/t/' || echo refused", "2 (\"bob\") have the same token, and only the later one counts: remove one\nrefused"),
    ("echo 'a,ann,1,“staff”' >d/t; edited 's/tokens.csv/t/' || echo refused", "use straight ones\nrefused"),
    (
        "audited log '{level: None, verbs: [CREATE, get], resources: [{resources: [ConfigMap, secrets]}]}' | grep -c 'never matches\\|is valid'",
        "3",
    ),
    (
        "cd $HANSE_DATA_DIR; printf 'b,ann,1\\nb,bob,2\\n' >>pki/tokens.csv; until grep 'same token' eu-1/hansed.log; do sleep 0.1; done
         until kubectl --token b auth whoami | grep bob; do sleep 0.1; done; echo accepted",
        "accepted",
    ),
    ("mv d/api.crt d/peer.crt .; hansed check d/hansed.toml | grep -c 'at its start$\\|is valid'; mv *.crt d", "3"),
    ("audited /nonexistent/audit.log '{level: Metadata}'", "/nonexistent cannot be written: No such file"),
    ("iconv -t UTF-16 d/old >d/new; hansed check d/new", "not UTF-8"),
    (
        "cd $HANSE_DATA_DIR; kill $(cat us-1/hansed.pid); while [ -e us-1/hansed.pid ]; do sleep 0.1; done; hanse status | grep -c '[0-9]\\{12\\}'",
        "0",
    ),
];
const FUNCTIONS: &str = r#"edited() { sed "$1" d/hansed.toml >d/new; hansed check d/new; }
audited() { echo "{apiVersion: audit.k8s.io/v1, kind: Policy, rules: [$2]}" >d/policy; edited "\$a [audit]\npolicy = 'policy'\nfile = '$1'"; }
tab() { source <(hanse completions bash); COMP_WORDBREAKS=: COMP_LINE=$1 COMP_POINT=${#1} _hanse_with_names; echo "[${COMPREPLY[*]}]"; }"#;

#[test]
#[ignore = "needs kubectl"]
fn the_command_lines_answer_as_people_expect() -> Result<()> {
    needs::programs(&["kubectl"])?;
    let federation = Federation::up("eu,us", 1)?;
    let shell = Shell::new(&federation, &[])?;
    let first = format!(
        "export PATH={}:$PATH HANSE_DATA_DIR={}; exec 2>&1\n{FUNCTIONS}",
        binary("")?.display(),
        federation.path().display()
    );
    let mut wrong = String::new();
    for (line, shown) in LINES {
        let printed = String::from_utf8(shell.command(&format!("{first}\n{line}")).output()?.stdout)?;
        if !printed.contains(shown) {
            wrong += &format!("$ {line}\n{printed}\n");
        }
    }
    ensure!(wrong.is_empty(), "{wrong}");
    Ok(())
}

/// Root adds a key and an audit log to the files of a daemon that the user 4321 runs.
const OF_ANOTHER_USER: &str = r#"exec 2>&1; chmod 755 .
"$0" init --region eu --address localhost:7 --data-dir d >/dev/null; chown -R 4321 d
printf '%064d\n' 1 | install -m 0600 /dev/stdin d/disk.keys; echo '{apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: None}]}' >d/policy
printf '%s\n' '[disk]' 'encryption_keys = "disk.keys"' '[audit]' 'policy = "policy"' 'file = "../audit.log"' >>d/hansed.toml
check() { "$0" check d/hansed.toml "$@"; }
check; check --user root; chown 4321 d/disk.keys d/policy; check; chown 4321 .; check; ls"#;

#[test]
#[ignore = "needs root"]
fn check_has_the_rights_of_the_daemons_user() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let mut bash = Command::new("bash");
    let output = bash.args(["-c", OF_ANOTHER_USER]).arg(binary("hansed")?).current_dir(&directory).output()?;
    let printed = String::from_utf8(output.stdout)?;
    let wanted = ["disk.keys: Permission denied", "for the user root", "cannot be written", "for the user 4321", "d"];
    let is_as_wanted = printed.lines().zip(wanted).all(|(line, words)| line.contains(words));
    ensure!(is_as_wanted && printed.lines().count() == wanted.len(), "{printed}");
    Ok(())
}

#[test]
fn the_reference_is_the_help_of_the_programs() -> Result<()> {
    for name in ["hanse", "hansed"] {
        let (page, made) =
            (format!("docs/reference/{name}.md"), Command::new(binary(name)?).arg("manual").output()?.stdout);
        ensure!(fs::read(project().join(&page))? == made, "type: {name} manual >{page}");
    }
    Ok(())
}

#[test]
fn alerts_and_dashboard_use_metrics_that_exist() -> Result<()> {
    let read = |name: &str| fs::read_to_string(project().join("docs/operate").join(name));
    let (page, used) = (
        read("metrics.md")?,
        read("alerts.yaml")? + &read("dashboard.json")?.parse::<serde_json::Value>()?.to_string(),
    );
    for name in used
        .split(|c: char| !c.is_ascii_lowercase() && c != '_')
        .filter(|word| word.starts_with("hanse_") || word.starts_with("process_"))
    {
        ensure!(page.contains(&format!("| `{}` |", name.trim_end_matches("_bucket"))), "there is no metric {name}");
    }
    Ok(())
}
