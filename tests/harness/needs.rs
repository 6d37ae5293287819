//! Programs and data beyond Rust. A test that needs one is ignored by default, and fails when it runs without it.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, ensure};

/// Checks that each program is in the `PATH` and starts.
///
/// # Errors
/// One is missing; the error says how to get it.
pub fn programs(names: &[&str]) -> Result<()> {
    for name in names {
        let (arguments, source): (&[&str], _) = match *name {
            "kubectl" => (&["version", "--client"], "conda-forge's kubernetes-client"),
            "go" => (&["version"], "the version of Go that tests/go/go.mod names"),
            "node" | "npm" => (&["--version"], "Node.js 20 or newer"),
            "haproxy" => (&["-v"], "Debian's haproxy"),
            "openssl" => (&["version"], "Debian's openssl"),
            "systemd-analyze" => (&["--version"], "Debian's systemd"),
            "dpkg-shlibdeps" => (&["--version"], "Debian's dpkg-dev"),
            _ => (&["--version"], "Debian's package of that name"),
        };
        let starts = Command::new(name).args(arguments).output().is_ok_and(|output| output.status.success());
        ensure!(starts, "this test needs {name} in the PATH: install {source}, or run .ci/install");
    }
    Ok(())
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
