//! Runs the scripts of `console/tests`.

use std::ffi::OsStr;
use std::process::Command;

use anyhow::{Result, ensure};

use crate::binary::{binary, project};
use crate::federation::{Federation, kubeconfig};
use crate::needs;

/// A program in the federation's directory, with `hanse` and the administrator's kubeconfig. Chromium finds no D-Bus.
///
/// # Errors
/// Chromium or the packages that drive it are missing.
pub fn command(federation: &Federation, program: impl AsRef<OsStr>) -> Result<Command> {
    needs::programs(&["chromium", "kubectl", "node"])?;
    ensure!(project().join("console/node_modules").is_dir(), "this needs `npm ci` in the folder console");
    let (mut command, directory) = (Command::new(program), federation.path());
    let (path, no_bus) = (std::env::var("PATH")?, format!("unix:path={}/no-bus", directory.display()));
    command.current_dir(directory).env("HOME", directory).env("KUBECONFIG", kubeconfig(federation));
    command.env("PATH", format!("{}:{path}", binary("")?.display()));
    command.env("DBUS_SYSTEM_BUS_ADDRESS", &no_bus).env("DBUS_SESSION_BUS_ADDRESS", &no_bus);
    Ok(command)
}
