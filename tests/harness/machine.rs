//! Machines with systemd as process 1, for what only a whole machine shows: units, users, credentials.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};

/// A machine. It has this one's programs and files, and keeps what is changed there to itself. It ends when this is dropped, or
/// when the test's process ends.
pub struct Machine {
    keeper: Child,
    /// Its end is the machine's.
    input: Option<ChildStdin>,
    /// Process 1, as it is called here.
    first: String,
}

/// Why this machine cannot hold others; nothing, when it can.
#[must_use]
pub fn hindrance() -> Option<&'static str> {
    let succeeds = |program: &str, arguments: &[&str]| {
        Command::new(program).args(arguments).output().is_ok_and(|output| output.status.success())
    };
    if !Path::new("/lib/systemd/systemd").exists() {
        return Some("there is no systemd");
    }
    let may = succeeds("unshare", &["--mount", "--pid", "--fork", "--net", "--cgroup", "true"]);
    (!may).then_some("namespaces cannot be made: that takes root")
}

impl Machine {
    /// Boots a machine that sees these directories, on a network of its own.
    ///
    /// # Errors
    /// It does not come up.
    pub fn boot(directories: &[&Path]) -> Result<Self> {
        let mut keeper = Command::new("unshare")
            .args(["--mount", "--propagation=private", "bash", "-c", include_str!("machine.sh"), "machine"])
            .args(directories)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let input = keeper.stdin.take();
        let output = keeper.stdout.take().context("it was piped")?;
        let mut machine = Self { keeper, input, first: String::new() };
        BufReader::new(output).read_line(&mut machine.first)?;
        machine.first = machine.first.trim().to_owned();
        ensure!(!machine.first.is_empty(), "the machine did not start: see above");
        let begin = Instant::now();
        loop {
            // "degraded" is one that runs, with units that the test does not need.
            let state = machine.command("systemctl is-system-running").output()?;
            match String::from_utf8_lossy(&state.stdout).trim() {
                "running" | "degraded" => return Ok(machine),
                state if begin.elapsed() > BOOT_MAX => bail!("the machine does not come up: {state}"),
                _ => sleep(Duration::from_millis(100)),
            }
        }
    }

    /// Joins the machines by a switch in the first one. They have the addresses 192.0.2.1, 192.0.2.2 and so on.
    ///
    /// # Errors
    /// The system refuses.
    pub fn connect(machines: &[&Self]) -> Result<()> {
        let switch = machines.first().context("a network has machines")?;
        switch.types("ip link add switch up type bridge")?;
        for (number, machine) in (1..).zip(machines) {
            let pair = format!(
                "link add port{number} netns {} type veth peer name wire netns {}",
                switch.first, machine.first
            );
            ensure!(Command::new("ip").args(pair.split(' ')).status()?.success(), "ip {pair} fails");
            switch.types(&format!("ip link set port{number} master switch up"))?;
            machine.types(&format!("ip address add 192.0.2.{number}/24 dev wire; ip link set wire up"))?;
        }
        // The first one's address is on its wire, as any other's.
        switch.types("ip link set switch arp off").map(drop)
    }

    /// A command of root's there, in the words of bash.
    #[must_use]
    pub fn command(&self, words: &str) -> Command {
        let mut command = Command::new("nsenter");
        command
            .args(["--target", &self.first, "--all", "env", "-i", "HOME=/root"])
            .arg("PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin")
            .args(["bash", "-euc", words])
            .stdin(Stdio::null());
        command
    }

    /// Types lines there, as root, and gives what they print.
    ///
    /// # Errors
    /// One of them fails; the error holds all that was printed.
    pub fn types(&self, lines: &str) -> Result<String> {
        let output = self.command(&format!("set -x\n{lines}")).output()?;
        let (out, log) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        ensure!(output.status.success(), "{}:\n{log}\n{out}", output.status);
        Ok(out.into_owned())
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        drop(self.input.take());
        if let Err(error) = self.keeper.wait() {
            eprintln!("a machine may be left: {error}");
        }
    }
}

const BOOT_MAX: Duration = Duration::from_secs(60);
