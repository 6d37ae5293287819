//! The executables under test, built as the harness itself was built.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::cluster::Programs;

/// Builds `hansed` and `hanse` in the profile of this program, so that no stale executable is tested.
///
/// # Errors
/// The build fails, or this executable is not in cargo's target directory.
pub fn build() -> Result<Programs> {
    let executable = std::env::current_exe().context("the path of this program")?;
    let mut directory = executable.parent().context("a program has a directory")?.to_path_buf();
    if directory.ends_with("deps") {
        directory.pop();
    }
    // Find the project from the target directory: this executable may have been compiled elsewhere and copied there.
    let project = directory.ancestors().find(|path| path.join("Cargo.toml").exists() && path.join("daemon").exists());
    let project = project.map_or_else(|| PathBuf::from(env!("CARGO_MANIFEST_DIR")).join(".."), PathBuf::from);
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.current_dir(project).args(["build", "--quiet", "--bin", "hansed", "--bin", "hanse"]);
    // Cargo sets these for the programs that it runs, and ring's build script watches them. Every crate that uses ring
    // would be recompiled.
    for (name, _) in std::env::vars_os() {
        if ["CARGO_PKG_", "CARGO_MANIFEST_"].iter().any(|start| name.to_string_lossy().starts_with(start)) {
            cargo.env_remove(name);
        }
    }
    // Another selection than README's commands has other features, and compiles dependencies again.
    match directory.file_name().context("a profile has a directory")? {
        // Selecting a test adds the features of all dev-dependencies, as `cargo test --workspace` does.
        name if name == "debug" => cargo.args(["--workspace", "--test", "tidy"]),
        profile => cargo.arg("--profile").arg(profile),
    };
    ensure!(
        cargo.status().context("cargo can be started")?.success(),
        "cargo build of hansed and hanse fails; or give --hansed and --hanse"
    );
    Ok(Programs { hansed: directory.join("hansed"), hanse: directory.join("hanse"), previous: None })
}
