//! The package is built, and the page about installing is typed as it stands, on machines with networks of their own. Then come the
//! accidents that an installed daemon has to bear.

mod people;

use std::collections::BTreeMap;
use std::process::Command;

use anyhow::{Context, Result, bail, ensure};
use hanse_tests::binary::{binary, project};
use hanse_tests::machine::{Machine, hindrance};
use hanse_tests::needs;

/// In the order of their names.
const HOSTS: &str = "192.0.2.1 eu-1.example.net\n192.0.2.2 eu-2.example.net\n192.0.2.3 eu-3.example.net\n192.0.2.5 us-1.example.net us.example.net
192.0.2.1 eu.example.net\n192.0.2.2 eu.example.net\n192.0.2.3 eu.example.net";

struct Site(BTreeMap<&'static str, Machine>);

impl Site {
    /// Types a line at a machine. `ssh eu-1 COMMAND` in it stands for what the command prints there.
    fn types(&self, name: &str, line: &str) -> Result<String> {
        let mut line = line.to_owned();
        if let Some((before, rest)) = line.split_once("ssh eu-1 ") {
            let (command, after) = rest.split_at(rest.find([')', '>']).context("the command ends")?);
            line = format!("{before}echo '{}' {after}", self.types("eu-1", command.trim_matches([' ', '\'']))?.trim());
        }
        let bounded = format!("cd\nread -rd '' line <<'END' || true\n{line}\nEND\ntimeout 120 bash -ec \"$line\"");
        self.0[name].types(&bounded).with_context(|| format!("at {name}"))
    }

    /// Types the lines `NAME# COMMAND` of a page.
    fn follow(&self, page: &str, mut after: impl FnMut(&str, String) -> Result<()>) -> Result<()> {
        for (at, line) in
            std::fs::read_to_string(project().join(page))?.lines().filter_map(|line| line.split_once("# "))
        {
            for name in self.0.keys().filter(|name| **name == at || at == "all") {
                after(line, self.types(name, line)?)?;
            }
        }
        Ok(())
    }
}

/// `cargo install` reads the manifests and not the settings of a checkout, which switch tokio's unstable features on.
#[test]
#[ignore = "slow: checks all dependencies again, with other flags"]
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
#[ignore = "needs root, systemd, dpkg-dev and kubectl"]
fn the_installation_works_line_by_line_and_survives_accidents() -> Result<()> {
    if let Some(why) = hindrance() {
        bail!("this test needs root, and Debian's systemd: {why}");
    }
    needs::programs(&["kubectl", "dpkg-shlibdeps"])?;
    let packages = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR"))?;
    let mut build = Command::new(project().join("packaging/deb"));
    let built = build
        .env("PROGRAMS", binary("")?)
        .env("OUT", packages.path())
        .env("DPKG_DEB_COMPRESSOR_TYPE", "none")
        .output()?;
    ensure!(built.status.success(), "{}", String::from_utf8_lossy(&built.stderr));
    let script = "for package in *.deb; do dpkg-deb --field $package Recommends; done";
    let recommended = Command::new("bash").args(["-c", script]).current_dir(packages.path()).output()?.stdout;
    ensure!(
        String::from_utf8(recommended)?.matches("ca-certificates").count() == 2,
        "both packages call public servers"
    );
    let boot = |name| {
        let machine = Machine::boot(&[packages.path()])?;
        // An image for containers forbids packages to touch services.
        machine.types(&format!(
            "rm -f /usr/sbin/policy-rc.d; echo '{HOSTS}' >>/etc/hosts; ln -s {}/*.deb /root",
            packages.path().display()
        ))?;
        Ok((name, machine))
    };
    let site = Site(["eu-1", "eu-2", "eu-3", "laptop", "us-1"].into_iter().map(boot).collect::<Result<_>>()?);
    let (_, visitor) = boot("visitor")?;
    Machine::connect(&site.0.values().chain([&visitor]).collect::<Vec<_>>())?;
    site.follow("docs/operate/install.md", |line, printed| {
        if line.starts_with("hansed init") {
            println!("{printed}");
            ensure!(printed.contains("hansed join --address HOST --token A"));
            site.types("eu-1", &format!("find /etc/hanse -type f | xargs sha256sum >sums; {line}; sha256sum -c sums"))?;
            site.types("eu-1", ACCIDENTS)?;
        }
        Ok(())
    })?;
    site.follow("docs/operate/service.md", |_, _| Ok(()))?;
    people::a_person_comes_and_goes(&site, &visitor)?;
    the_machines_bear_the_rest(&site)
}

fn the_machines_bear_the_rest(site: &Site) -> Result<()> {
    for (name, line, shown) in [
        ("laptop", "hanse status 2>&1 || true", "`hansed init` or `hansed join`"),
        ("laptop", "systemctl start hansed; systemctl is-active hansed || true", "inactive"),
        (
            "laptop",
            "kubectl --kubeconfig hanse.yaml -s https://eu-3.example.net:6443/clusters/root get configmap before",
            "before",
        ),
        (
            "eu-1",
            "stat -c '%a %U' /etc/hanse/{admin,region.key,tokens.csv} /var/lib/hanse",
            "700 root\n600 hanse\n600 hanse\n700 hanse",
        ),
        (
            "eu-1",
            "setpriv --reuid nobody hanse status 2>&1 || true",
            "permission denied for /var/lib/hanse/admin.sock: use sudo",
        ),
        ("eu-2", CREDENTIALS, "active"),
        (
            "eu-1",
            "dpkg --purge hanse; ls /etc/hanse/hansed.toml /var/lib/hanse/data/log; systemctl is-active hansed || true",
            "inactive",
        ),
        ("laptop", "kubectl --kubeconfig hanse.yaml get configmap before", "before"),
    ] {
        let printed = site.types(name, line)?;
        ensure!(printed.contains(shown), "{name}# {line}\n{printed}");
    }
    Ok(())
}

/// A region's only daemon loses its disk, and must not begin the region anew. Root types the commands for emergencies, and the daemon
/// can use what they make.
const ACCIDENTS: &str = "export KUBECONFIG=/etc/hanse/admin/kubeconfig
kubectl create configmap before; hanse backup region --to eu.backup
systemctl stop hansed; mv /var/lib/hanse/data .
if systemctl start hansed; then exit 1; fi
until journalctl -u hansed | grep 'it has lost its disk'; do sleep 0.2; done
systemctl stop hansed; mv data /var/lib/hanse
hansed recover --config /etc/hanse/hansed.toml --force; systemctl start hansed; kubectl get configmap before
systemctl stop hansed; rm -r /var/lib/hanse/*
hansed restore --from eu.backup --config /etc/hanse/hansed.toml; systemctl start hansed; kubectl get configmap before";

/// Keys as root's files, which systemd hands to the daemon: the layout of `systemd/hansed.toml`.
const CREDENTIALS: &str = r##"cd /etc/hanse; mv *.key tokens.csv credentials; chown root credentials/*
sed -Ei 's#"([a-z-]*\.key|tokens.csv)"#"/run/credentials/hansed.service/\1"#' hansed.toml
systemctl restart hansed; hansed check; until hanse status; do sleep 1; done; systemctl is-active hansed"##;

#[test]
fn the_unit_of_an_instance_differs_only_in_its_directories() -> Result<()> {
    let settings = |unit: &str| -> Result<String> {
        let text = std::fs::read_to_string(project().join("systemd").join(unit))?;
        let lines = text.lines().filter(|line| !line.starts_with('#') && !line.starts_with("Description="));
        Ok(lines.collect::<Vec<_>>().join("\n"))
    };
    let expected = ["/etc/hanse", "/var/lib/hanse", "Directory=hanse"]
        .into_iter()
        .fold(settings("hansed.service")?, |text, place| text.replace(place, &format!("{place}-%i")));
    assert_eq!(settings("hansed@.service")?, expected);
    Ok(())
}

/// The gate runs this first: a program that does not start would otherwise fail it half an hour later.
#[test]
#[ignore = "needs the programs of .ci/install"]
fn every_needed_program_starts() -> Result<()> {
    needs::all_programs()?;
    needs::keycloak().map(drop)
}

#[test]
#[ignore = "needs systemd-analyze"]
fn the_unit_is_hardened() -> Result<()> {
    needs::programs(&["systemd-analyze"])?;
    let unit = project().join("systemd/hansed.service");
    let output = Command::new("systemd-analyze")
        .args(["security", "--offline=true", "--threshold=15", "--no-pager"])
        .arg(&unit)
        .output()?;
    let shown = String::from_utf8_lossy(&output.stdout);
    println!("{}", shown.lines().last().unwrap_or_default());
    ensure!(output.status.success(), "more exposed than 1.5:\n{shown}");
    Ok(())
}
