//! The page about installing is typed as it stands, on machines that are booted for it, with the accidents that an installed
//! daemon has to bear.

use std::path::Path;
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use hanse_tests::binary::{binary, project};
use hanse_tests::machine::{Machine, hindrance};

/// The page's lines for a shell, by section and block, as they are to be typed here.
struct Page {
    text: String,
}

impl Page {
    fn read(programs: &Path) -> Result<Self> {
        let text = std::fs::read_to_string(project().join("docs/operate/install.md"))?;
        // The programs are built already, and the machines have no others' addresses.
        let text = text.replace("cargo build", ": cargo build").replace("192.0.2.", "127.0.0.");
        Ok(Self { text: text.replace("target/release", &programs.display().to_string()) })
    }

    fn blocks(&self, section: u32) -> Result<Vec<&str>> {
        let (_, rest) = self.text.split_once(&format!("\n## {section}. ")).context("the page has the section")?;
        let section = rest.split("\n## ").next().unwrap_or_default();
        let blocks: Vec<&str> =
            section.split("```sh\n").skip(1).filter_map(|block| block.split("```").next()).collect();
        ensure!(!blocks.is_empty(), "the section has lines to type: {section}");
        Ok(blocks)
    }

    fn follow(&self, machine: &Machine, section: u32) -> Result<()> {
        for block in self.blocks(section)? {
            types(machine, block).with_context(|| format!("section {section}"))?;
        }
        Ok(())
    }
}

fn types(machine: &Machine, lines: &str) -> Result<String> {
    machine.types(&format!("cd {}\n{lines}", project().display()))
}

fn until(machine: &Machine, command: &str, shown: &str) -> Result<()> {
    let begin = Instant::now();
    loop {
        let output = types(machine, command);
        if output.as_ref().is_ok_and(|output| output.contains(shown)) {
            return Ok(());
        }
        ensure!(begin.elapsed() < PATIENCE, "`{command}` does not show {shown}: {output:?}");
        sleep(Duration::from_millis(200));
    }
}

/// `cargo install` reads the manifests and not the settings of a checkout, which switch tokio's unstable features on.
#[test]
fn the_programs_build_without_the_settings_of_a_checkout() -> Result<()> {
    // The daemons of other tests run meanwhile.
    let mut cargo = Command::new("nice");
    cargo.arg(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.current_dir(project()).args(["check", "--quiet", "--locked", "-p", "hansed", "-p", "hanse"]);
    // Beside the other builds, whose dependencies have those features.
    cargo.arg("--target-dir").arg(project().join("target/installed")).env("CARGO_ENCODED_RUSTFLAGS", "");
    let output = cargo.output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

#[test]
fn the_installation_works_line_by_line_and_survives_accidents() -> Result<()> {
    if let Some(why) = hindrance() {
        println!("skipped: {why}");
        return Ok(());
    }
    let programs = binary("hansed")?;
    let programs = programs.parent().context("an executable has a directory")?;
    let page = Page::read(programs)?;
    let project = project();
    let directories = [project.as_path(), programs];
    let first = Machine::boot(&directories, None)?;
    for section in 1..=6 {
        page.follow(&first, section)?;
    }
    let modes = types(&first, "stat -c '%a %U %n' /etc/hanse/credentials/* /etc/hanse/hansed.toml /var/lib/hanse")?;
    ensure!(modes.matches("600 root /etc/hanse/credentials/").count() == 5, "{modes}");
    ensure!(modes.contains("640 root /etc/hanse/hansed.toml\n700 hanse /var/lib/hanse"), "{modes}");
    types(&first, &format!("{KUBECTL} create configmap before --from-literal=a=b"))?;
    lose_the_disk(&first)?;
    begin_anew(&first)?;
    let token = types(&first, page.blocks(7)?[0])?;
    let second = Machine::boot(&directories, Some(&first))?;
    for section in 1..=2 {
        page.follow(&second, section)?;
    }
    types(&second, &format!("TOKEN={}\n{}", token.trim(), page.blocks(7)?[1]))?;
    until(&first, "hanse --data-dir /var/lib/hanse members", "eu-2")?;
    until(&second, "hanse --data-dir /var/lib/hanse region", "2/2")?;
    page.follow(&second, 9)?;
    for section in 9..=10 {
        page.follow(&first, section)?;
    }
    Ok(())
}

/// A region's only daemon finds no data: there is nobody whom it could ask, and it must not begin the region anew.
fn lose_the_disk(machine: &Machine) -> Result<()> {
    types(machine, "systemctl stop hansed\nmv /var/lib/hanse/data /root/data")?;
    ensure!(types(machine, "systemctl start hansed").is_err(), "it starts without its data");
    until(machine, "journalctl --no-pager -u hansed", "it has lost its disk")?;
    types(machine, "systemctl stop hansed\nmv /root/data /var/lib/hanse/data\nsystemctl start hansed")?;
    types(machine, &format!("{KUBECTL} get configmap before"))?;
    Ok(())
}

/// Root types the commands for emergencies, and the daemon can use what they make.
fn begin_anew(machine: &Machine) -> Result<()> {
    types(machine, "hanse --data-dir /var/lib/hanse backup region --to /root/eu.backup\nsystemctl stop hansed")?;
    types(machine, "hansed recover --config /etc/hanse/hansed.toml --force\nsystemctl start hansed")?;
    types(machine, &format!("{KUBECTL} get configmap before"))?;
    types(machine, "systemctl stop hansed\nrm -rf /var/lib/hanse/data")?;
    types(machine, "hansed restore --from /root/eu.backup --config /etc/hanse/hansed.toml\nsystemctl start hansed")?;
    types(machine, &format!("{KUBECTL} get configmap before"))?;
    Ok(())
}

#[test]
fn the_unit_is_hardened() -> Result<()> {
    let unit = project().join("systemd/hansed.service");
    let analyze = Command::new("systemd-analyze")
        .args(["security", "--offline=true", "--threshold=15", "--no-pager"])
        .arg(&unit)
        .output();
    let Ok(output) = analyze else {
        println!("skipped: no systemd-analyze on this machine");
        return Ok(());
    };
    let shown = String::from_utf8_lossy(&output.stdout);
    println!("{}", shown.lines().last().unwrap_or_default());
    ensure!(output.status.success(), "more exposed than 1.5:\n{shown}");
    Ok(())
}

const KUBECTL: &str = "kubectl --kubeconfig /root/keys/kubeconfig";
const PATIENCE: Duration = Duration::from_secs(60);
