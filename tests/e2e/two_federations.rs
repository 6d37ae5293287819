//! No command acts on a folder `hanse-data` that happens to be there, while `KUBECONFIG` names another federation.

use std::os::unix::fs::symlink;
use std::process::Command;

use anyhow::{Result, ensure};
use hanse_tests::binary::binary;
use hanse_tests::federation::{Federation, kubeconfig};

#[test]
fn a_kubeconfig_of_another_federation_wins_and_a_command_for_the_socket_names_both() -> Result<()> {
    let (mut trial, installed) = (Federation::up("trial", 1)?, Federation::up("real", 1)?);
    let checkout = tempfile::tempdir()?;
    symlink(trial.path(), checkout.path().join("hanse-data"))?;
    let (of_trial, of_installed) = (kubeconfig(&trial), kubeconfig(&installed));
    let emptied = checkout.path().join("emptied");
    std::fs::write(&emptied, "")?;
    let hanse = |kubeconfig, line: &str| -> Result<(bool, String)> {
        let mut command = Command::new(binary("hanse")?);
        command.current_dir(checkout.path()).env("KUBECONFIG", kubeconfig).args(line.split(' '));
        let output = command.env_remove("HANSE_DATA_DIR").env_remove("HANSE_SOCKET").output()?;
        Ok((output.status.success(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()))
    };
    let server = &installed.members()?[0].api;

    for (kubeconfig, line, succeeds, shown) in [
        (&of_installed, "status", true, "as real-1 sees it"),
        (&of_installed, "backup region --to backup", true, "region real"),
        (&of_installed, "user add alice", true, server),
        (&of_installed, "token create", false, server),
        (&of_installed, "region", false, "hanse-data holds another one"),
        (&of_installed, "region --data-dir hanse-data", true, "trial-1"),
        (&of_installed, "region drain trial --undo --data-dir hanse-data", false, "the admin socket to federation"),
        (&of_installed, "grant gus view", true, "gus has the role"),
        (&of_installed, "revoke gus --all --data-dir hanse-data", true, "no binding names"),
        (&of_installed, "revoke gus --all", true, "ended 2 grants"),
        (&of_installed, "ws create shop --data-dir hanse-data", false, "hanse-data holds another one"),
        (&emptied, "user rotate kcp-admin", false, "names the empty file"),
        (&of_trial, "ws create shop --data-dir hanse-data", true, "Ready"),
        (&of_trial, "region", true, "trial-1"),
    ] {
        let (is_ok, printed) = hanse(kubeconfig, line)?;
        ensure!(is_ok == succeeds && printed.contains(shown), "hanse {line}: {printed}");
    }

    trial.stop()?;
    let (is_ok, printed) = hanse(&of_installed, "status")?;
    ensure!(is_ok, "{printed}");
    Ok(())
}
