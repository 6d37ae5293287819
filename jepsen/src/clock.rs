//! Wall-clock faults. libfaketime, preloaded into a daemon, reads the offset from a file. The monotonic clock, by which
//! a daemon measures durations, stays correct.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

/// A daemon's clock.
#[derive(Debug, Clone)]
pub struct WallClock {
    library: PathBuf,
    /// The file that holds the offset.
    file: PathBuf,
}

impl WallClock {
    /// Creates a correct clock in an existing directory.
    ///
    /// # Errors
    /// libfaketime is not installed, or the file cannot be written.
    pub fn new(directory: &Path) -> Result<Self> {
        let clock = Self { library: library()?, file: directory.join("clock") };
        clock.set(RIGHT)?;
        Ok(clock)
    }

    /// Sets a command's environment so that it uses this clock.
    pub fn apply(&self, command: &mut Command) {
        command.env("LD_PRELOAD", &self.library).env("FAKETIME_TIMESTAMP_FILE", &self.file);
        command.env("FAKETIME_DONT_FAKE_MONOTONIC", "1").env("NO_FAKE_STAT", "1").env("FAKETIME_CACHE_DURATION", "1");
    }

    /// Skews the clock from the next second on. Takes libfaketime's syntax: `+3600`, `-30`, `+0 x2`.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn set(&self, wrong: &str) -> Result<()> {
        // Replace the file atomically, so that no reader sees a partial write.
        let beside = self.file.with_extension("new");
        fs::write(&beside, format!("{wrong}\n"))?;
        fs::rename(&beside, &self.file).with_context(|| self.file.display().to_string())
    }
}

/// The path of libfaketime's multi-threaded library.
///
/// # Errors
/// It is not installed; says what to do.
pub fn library() -> Result<PathBuf> {
    let architecture = format!("{}-linux-gnu", std::env::consts::ARCH);
    let directories =
        [format!("/usr/lib/{architecture}"), "/usr/lib64".into(), "/usr/lib".into(), "/usr/local/lib".into()];
    let files = directories.iter().map(|directory| Path::new(directory).join("faketime/libfaketimeMT.so.1"));
    files.into_iter().find(|file| file.exists()).context("libfaketime is not installed: apt-get install faketime")
}

/// Checks that libfaketime can set a program's clock back by an hour.
///
/// # Errors
/// libfaketime or `date` is missing, or the offset has no effect.
pub fn probe() -> Result<String> {
    let directory = tempfile::tempdir()?;
    let clock = WallClock::new(directory.path())?;
    clock.set("-3600")?;
    let told = || -> Result<i64> {
        let mut command = Command::new("date");
        clock.apply(command.arg("+%s"));
        let output = command.output().context("`date` is missing: install coreutils")?;
        Ok(String::from_utf8_lossy(&output.stdout).trim().parse()?)
    };
    let late = told()?;
    clock.set(RIGHT)?;
    let off = told()? - late;
    ensure!((3_590..3_610).contains(&off), "a clock that was set an hour late was {off} s late");
    Ok("a clock was an hour late".to_owned())
}

/// The setting for a correct clock.
pub const RIGHT: &str = "+0";
