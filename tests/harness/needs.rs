//! Programs and data beyond Rust. A test that needs one is ignored by default, and fails when it runs without it.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, ensure};

/// Each program that a test may need: its name, arguments with which it only starts, and where to get it.
const PROGRAMS: &[(&str, &[&str], &str)] = &[
    ("chromedriver", &["--version"], "Debian's chromium and chromium-driver"),
    ("chromium", &["--version"], "Debian's chromium"),
    ("curl", &["--version"], "Debian's curl"),
    ("dpkg-shlibdeps", &["--version"], "Debian's dpkg-dev"),
    ("go", &["version"], "the version of Go that tests/go/go.mod names"),
    ("haproxy", &["-v"], "Debian's haproxy"),
    ("java", &["-version"], "Debian's default-jre-headless"),
    ("jq", &["--version"], "Debian's jq"),
    ("kubectl", &["version", "--client"], "conda-forge's kubernetes-client"),
    ("node", &["--version"], "Node.js 20 or newer"),
    ("npm", &["--version"], "Node.js 20 or newer"),
    ("openssl", &["version"], "Debian's openssl"),
    ("python3", &["--version"], "Debian's python3"),
    ("systemd-analyze", &["--version"], "Debian's systemd"),
];

/// Checks that each program is in the `PATH` and starts.
///
/// # Errors
/// One is missing; the error says how to get it.
pub fn programs(names: &[&str]) -> Result<()> {
    for name in names {
        let listed = PROGRAMS.iter().find(|(listed, ..)| listed == name);
        let &(_, arguments, source) = listed.with_context(|| format!("add {name} to tests/harness/needs.rs"))?;
        let starts = Command::new(name).args(arguments).output().is_ok_and(|output| output.status.success());
        ensure!(starts, "this test needs {name} in the PATH: install {source}, or run .ci/install");
    }
    Ok(())
}

/// Checks every program that any test needs.
///
/// # Errors
/// As for [`programs`].
pub fn all_programs() -> Result<()> {
    PROGRAMS.iter().try_for_each(|&(name, ..)| programs(&[name]))
}

/// The directory with Helm and the programs of a cluster.
///
/// # Errors
/// One of the named programs is not there.
pub fn cluster_programs(names: &[&str]) -> Result<PathBuf> {
    let directory = match std::env::var_os("HANSE_CLUSTER_PROGRAMS") {
        Some(directory) => directory.into(),
        None => cache()?.join("bin"),
    };
    for name in names {
        ensure!(
            directory.join(name).exists(),
            "this test needs {name} in {}: run docs/tour/programs",
            directory.display()
        );
    }
    Ok(directory)
}

/// The script that starts Keycloak.
///
/// # Errors
/// It has not been fetched.
pub fn keycloak() -> Result<PathBuf> {
    let path = cache()?.join("keycloak/bin/kc.sh");
    ensure!(path.exists(), "this test needs {}: run tests/fetch-keycloak", path.display());
    Ok(path)
}

/// A folder of the files that other projects publish.
///
/// # Errors
/// It has not been fetched.
pub fn data(folder: &str) -> Result<PathBuf> {
    let path = cache()?.join("data").join(folder);
    ensure!(path.is_dir(), "this test needs {}: run tests/fetch-data", path.display());
    Ok(path)
}

fn cache() -> Result<PathBuf> {
    Ok(std::env::home_dir().context("this test needs a home directory")?.join(".cache/hanse"))
}
