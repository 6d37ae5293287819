//! The executables under test, built as the test itself was built.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use anyhow::{Context, Result, ensure};

/// The path of `hansed` or `hanse`, built in the profile of the running test so that no stale executable is tested.
/// `HANSE_PROGRAMS` names a directory of other builds instead, such as those of a release.
///
/// # Errors
/// The build fails.
pub fn binary(name: &str) -> Result<PathBuf> {
    static BUILT: OnceLock<Result<PathBuf, String>> = OnceLock::new();
    let directory = BUILT.get_or_init(|| build().map_err(|error| format!("{error:#}")));
    let directory = directory.as_ref().map_err(|error| anyhow::anyhow!("{error}"))?;
    Ok(directory.join(name))
}

/// The root of the project: of the one that the running test stands in, so that a target directory that was copied along
/// with its project tests the copy. Where targets are elsewhere, of the one that it was compiled in.
#[must_use]
pub fn project() -> PathBuf {
    let executable = std::env::current_exe().unwrap_or_default();
    let around = executable.ancestors().find(|directory| directory.join("daemon/Cargo.toml").is_file());
    let compiled = || Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap_or(Path::new(""));
    around.unwrap_or_else(compiled).to_owned()
}

fn build() -> Result<PathBuf> {
    if let Some(directory) = std::env::var_os("HANSE_PROGRAMS") {
        return Ok(std::path::absolute(directory)?);
    }
    let executable = std::env::current_exe().context("the path of the running test")?;
    // target/<profile>/deps/e2e-0123 or target/<profile>/hanse-bench
    let mut directory = executable.parent().context("an executable has a directory")?.to_path_buf();
    if directory.ends_with("deps") {
        directory.pop();
    }
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.current_dir(project()).args(["build", "--quiet", "--bin", "hansed", "--bin", "hanse"]);
    // Cargo sets these for what it runs, and ring's build script watches them: all that uses ring would be compiled again.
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
    ensure!(cargo.status().context("cargo can be started")?.success(), "cargo build of hansed and hanse fails");
    Ok(directory)
}
