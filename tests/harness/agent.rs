//! A process of `hanse agent`.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Command};
use std::time::Duration;

use anyhow::{Result, bail};
use rustix::process::{Pid, Signal, kill_process};

use crate::binary::binary;
use crate::federation::{Federation, kubeconfig};

/// It is killed with this value.
pub struct Agent {
    process: Child,
    log: PathBuf,
}

/// `hanse`, as the administrator, in the federation's directory.
///
/// # Errors
/// It cannot be built.
pub fn hanse(federation: &Federation) -> Result<Command> {
    let mut command = Command::new(binary("hanse")?);
    command.current_dir(federation.path()).env("KUBECONFIG", kubeconfig(federation));
    Ok(command)
}

impl Agent {
    /// Starts one below `root`, with the identity `<name>.json`.
    ///
    /// # Errors
    /// Its files cannot be written.
    pub fn start(federation: &Federation, name: &str, clusters: &str, flags: &[&str]) -> Result<Self> {
        let own = tempfile::tempdir_in(federation.path())?.keep();
        fs::write(own.join("clusters"), clusters)?;
        let mut command = hanse(federation)?;
        command.args(["agent", "--under=root", "--name", name, "--identity", &format!("{name}.json")]).args(flags);
        let process =
            command.arg("--kubeconfig").arg(own.join("clusters")).stderr(File::create(own.join("log"))?).spawn()?;
        Ok(Self { process, log: own.join("log") })
    }

    /// Waits until its log has the words so often.
    ///
    /// # Errors
    /// Not within a minute.
    pub async fn says(&self, words: &str, times: usize) -> Result<()> {
        for _ in 0..3_000 {
            if fs::read_to_string(&self.log)?.matches(words).count() >= times {
                return Ok(());
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        bail!("the agent does not say {words:?}:\n{}", fs::read_to_string(&self.log)?)
    }

    /// Its process id.
    #[must_use]
    pub fn id(&self) -> u32 {
        self.process.id()
    }

    /// Sends it a signal.
    ///
    /// # Errors
    /// It has ended.
    pub fn signal(&self, signal: Signal) -> Result<()> {
        Ok(kill_process(Pid::from_child(&self.process), signal)?)
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        drop(self.process.kill().and_then(|()| self.process.wait()));
    }
}
