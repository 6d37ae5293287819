//! What happens to a daemon's files and disks over the years.

use std::fs;
use std::process::Command;

use anyhow::{Result, ensure};
use hanse_tests::binary::binary;
use hanse_tests::federation::Federation;

use crate::runtime;

/// Types lines in the federation's directory, behind a command such as `unshare`; gives what they print.
fn typed(federation: &Federation, before: &str, lines: &str) -> Result<String> {
    let script = format!("PATH={}:$PATH\n{lines}", binary("")?.display());
    let mut command = Command::new("timeout");
    command.arg("120").args(before.split_whitespace()).args(["bash", "-exc", &script]);
    let output = command.current_dir(federation.path()).output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}

#[test]
fn data_and_keys_are_for_their_owner_only_and_a_start_repairs_them() -> Result<()> {
    let mut federation = Federation::up("eu", 1)?;
    let open = "find eu-1/data eu-1/*.key eu-1/*.sock pki/tokens.csv -perm /077";
    assert_eq!(typed(&federation, "", open)?, "");
    federation.kill("eu-1")?;
    typed(&federation, "", "chmod -R a+rX eu-1/*.key pki/tokens.csv eu-1/data/{log,snapshot}; chmod 755 eu-1/data")?;
    federation.start("eu-1")?;
    runtime()?.block_on(federation.ready("eu-1"))?;
    assert_eq!(typed(&federation, "", open)?, "");
    ensure!(fs::read_to_string(federation.path().join("eu-1/hansed.log"))?.contains("for its owner only now"));
    Ok(())
}
