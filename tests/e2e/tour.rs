//! The tours of the README and of operators' pages, typed as they stand there: every line of their console blocks is run by
//! a shell, with the real kubectl, and the lines below a command must occur in its output. The README is typed from its first
//! command on, in a directory that looks like a checkout after it.
//!
//! Where `HANSE_OTHER_KUBECTL` names a second kubectl, README and the pages of `docs/use` are typed with that one, too.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use hanse_tests::binary::{binary, project};
use hanse_tests::federation::Federation;
use hanse_tests::needs;
use tempfile::TempDir;

pub(crate) struct Step {
    pub(crate) command: String,
    pub(crate) expected: Vec<String>,
}

/// The steps of a page between its two marks: `$ command`, then words that its output must hold in this order.
/// `...` stands for anything, and so does a [volatile](is_volatile) word.
pub(crate) fn steps(page: &str) -> Result<Vec<Step>> {
    let tour = page.split("<!-- tour -->").nth(1).context("the page has a tour")?;
    let mut steps: Vec<Step> = Vec::new();
    let mut inside = false;
    let mut listed = "";
    for line in tour.lines() {
        if line.starts_with("```") {
            inside = line == "```console";
            listed = if inside { listed } else { "" };
        } else if let Some(words) = line.strip_prefix("<!-- varies: ") {
            listed = words;
        } else if let Some(command) = line.strip_prefix("$ ").filter(|_| inside) {
            steps.push(Step { command: command.to_owned(), expected: Vec::new() });
        } else if inside && !line.trim().is_empty() {
            let step = steps.last_mut().context("output follows a command")?;
            let words: Vec<&str> = line.split_whitespace().filter(|word| !is_volatile(word, listed)).collect();
            step.expected.push(words.join(" "));
        }
    }
    Ok(steps)
}

/// Whether a word of a page's output differs between runs: an address, a path in the reader's home, an age such as
/// `4s`, or a word that `<!-- varies: WORD... -->` lists above its block.
fn is_volatile(word: &str, listed: &str) -> bool {
    let number = word.trim_matches(['(', ')']).strip_suffix(['s', 'm', 'h']);
    number.is_some_and(|number| number.parse::<u32>().is_ok())
        || ["https://", "127.0.0.1:", "/home/"].iter().any(|start| word.starts_with(start))
        || listed.split_whitespace().any(|other| other == word)
}

/// The first expected word that the output lacks, if the words are searched in their order.
pub(crate) fn first_missing<'a>(expected: &'a [String], mut output: &str) -> Option<&'a str> {
    for word in expected.iter().flat_map(|line| line.split("...")).flat_map(str::split_whitespace) {
        let Some((_, rest)) = output.split_once(word) else { return Some(word) };
        output = rest;
    }
    None
}

/// A checkout whose programs are built, and in which `hansed up` runs.
fn checkout(federation: &Federation) -> Result<TempDir> {
    let place = tempfile::tempdir()?;
    let hanse = binary("hanse")?;
    fs::create_dir(place.path().join("target"))?;
    let links = [
        ("docs", project().join("docs")),
        ("hanse-data", federation.path().to_owned()),
        // What README's first command makes.
        ("target/release", hanse.parent().context("an executable has a directory")?.to_owned()),
    ];
    links.into_iter().try_for_each(|(name, there)| symlink(there, place.path().join(name)))?;
    Ok(place)
}

/// Types the steps of a page beside a running federation. `places` stand in for addresses of the page. Gives the directory in which
/// they were typed: daemons that were started there look for their files below it.
fn walk(page: &str, federation: &Federation, places: &[(String, String)], kubectl: Option<&Path>) -> Result<TempDir> {
    let page = fs::read_to_string(project().join(page))?;
    let steps = steps(&page)?;
    ensure!(steps.len() >= 3, "the tour has {} steps", steps.len());
    let (home, place) = (tempfile::tempdir()?, checkout(federation)?);
    // Lines that set variables hold for all that come after them.
    let mut variables = String::new();
    if let Some(kubectl) = kubectl {
        fs::create_dir(home.path().join("bin"))?;
        symlink(kubectl, home.path().join("bin/kubectl"))?;
        variables.push_str("export PATH=$HOME/bin:$PATH\n");
    }
    let mut done = String::new();
    for step in steps {
        let mut command = step.command.clone();
        for (there, here) in places {
            command = command.replace(there, here);
        }
        // A page marks a command that waits for something with this comment. Only those commands are repeated.
        let timeout = Duration::from_secs(if command.contains("# repeat until") { 180 } else { 0 });
        let start = Instant::now();
        let (output, printed) = loop {
            // One stream keeps the order that a terminal shows.
            let output = Command::new("timeout")
                .args(["180", "bash", "-c", &format!("exec 2>&1\n{variables}{command}")])
                .current_dir(place.path())
                .env("HOME", home.path())
                .env_remove("KUBECONFIG")
                .output()?;
            let printed = String::from_utf8_lossy(&output.stdout).into_owned();
            if first_missing(&step.expected, &printed).is_none() || start.elapsed() >= timeout {
                break (output, printed);
            }
            std::thread::sleep(Duration::from_millis(200));
        };
        if command.starts_with("export ") {
            variables.push_str(&format!("{command}\n"));
        }
        done = format!("{done}$ {command}\n{printed}");
        if let Some(word) = first_missing(&step.expected, &printed) {
            bail!("no {word:?} of {:?} in the output:\n{done}", step.expected);
        }
        let starts = ["Error", "error: ", "The Boat", "The Certificate", "The Deployment", "hanse: "];
        let fails = step.expected.iter().any(|line| line == "no" || starts.iter().any(|start| line.starts_with(start)));
        ensure!(output.status.success() || fails, "it fails:\n{done}");
    }
    println!("{done}");
    Ok(place)
}

/// Each kubectl that a page is typed with. `None` stands for that of the PATH.
fn kubectls(page: &str) -> Result<Vec<Option<PathBuf>>> {
    let other = std::env::var_os("HANSE_OTHER_KUBECTL").map(fs::canonicalize);
    let other = other.transpose().context("HANSE_OTHER_KUBECTL names no file")?;
    // The pages for operators take long, so they are typed once.
    let first = (other.is_none() || !page.starts_with("docs/operate")).then_some(None);
    Ok(first.into_iter().chain(other.map(Some)).collect())
}

/// Types a page beside a federation of three regions. Its addresses are not the usual ones, and no line of the page needs them.
fn walk_three_regions(page: &str, places: &[(String, String)]) -> Result<()> {
    needs::programs(&["kubectl"])?;
    for kubectl in kubectls(page)? {
        let mut federation = Federation::up("eu,us,ap", 1)?;
        let _place =
            walk(page, &federation, places, kubectl.as_deref()).with_context(|| format!("with {kubectl:?}"))?;
        ensure!(federation.panics()?.is_empty(), "{:?}", federation.panics()?);
        federation.stop()?;
    }
    Ok(())
}

/// The names of the executables that a cargo command would build.
fn executables(command: &str) -> Result<BTreeSet<String>> {
    let words: Vec<&str> = command.split_whitespace().skip(1).collect();
    let output = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))
        .args(words)
        .args(["--unit-graph", "-Z", "unstable-options", "--offline"])
        // The graph is shown by a toolchain for development only, or by one that takes itself for one.
        .env("RUSTC_BOOTSTRAP", "1")
        .current_dir(project())
        .output()?;
    let graph: serde_json::Value =
        serde_json::from_slice(&output.stdout).with_context(|| String::from_utf8_lossy(&output.stderr).into_owned())?;
    let units = graph["units"].as_array().context("a graph has units")?;
    let roots = graph["roots"].as_array().context("a graph has roots")?.iter().filter_map(serde_json::Value::as_u64);
    let targets = roots.filter_map(|root| units.get(usize::try_from(root).ok()?)).map(|unit| &unit["target"]);
    let is_executable = |target: &&serde_json::Value| target["kind"][0] == "bin";
    Ok(targets.filter(is_executable).filter_map(|target| Some(target["name"].as_str()?.to_owned())).collect())
}

#[test]
fn the_first_commands_of_the_readme_leave_both_programs_ready() -> Result<()> {
    let page = fs::read_to_string(project().join("README.md"))?;
    let first =
        page.split("```sh\n").nth(1).and_then(|rest| rest.split("```").next()).context("README has commands")?;
    let (build, start) = first.trim().split_once(" && ").context("one line builds and starts")?;
    ensure!(build == "cargo build --release" && start == "target/release/hansed up --stretched world", "{first}");
    let built = executables(build)?;
    ensure!(["hanse", "hansed"].iter().all(|name| built.contains(*name)), "{build} builds {built:?}");
    // The printed commands work in a fresh shell. Other tests type those of kubectl.
    let federation = Federation::up("local", 1)?;
    let typed: Vec<&str> = federation.next_steps().lines().filter(|line| !line.contains("  kubectl ")).collect();
    let typed = format!(
        "{}
command -v hansed hanse; test -f \"$KUBECONFIG\"",
        typed.join(
            "
"
        )
    );
    let output = Command::new("bash").args(["-ec", &typed]).env_remove("KUBECONFIG").output()?;
    let found = String::from_utf8_lossy(&output.stdout);
    let programs = format!(
        "{}
{}
",
        binary("hansed")?.display(),
        binary("hanse")?.display()
    );
    ensure!(
        output.status.success() && found.contains("local-1") && found.ends_with(&programs),
        "{typed}
{output:?}"
    );
    Ok(())
}

#[test]
#[ignore = "needs kubectl"]
fn the_tour_of_the_readme_works_line_by_line() -> Result<()> {
    needs::programs(&["kubectl"])?;
    for kubectl in kubectls("README.md")? {
        let mut federation = Federation::up_with("eu,us,ap", &["--stretched", "world"])?;
        let _place =
            walk("README.md", &federation, &[], kubectl.as_deref()).with_context(|| format!("with {kubectl:?}"))?;
        ensure!(federation.panics()?.is_empty(), "{:?}", federation.panics()?);
        federation.stop()?;
    }
    Ok(())
}

#[test]
#[ignore = "needs kubectl"]
fn the_tour_of_five_minutes_works_line_by_line() -> Result<()> {
    walk_three_regions("docs/use/tour.md", &[])
}

#[test]
#[ignore = "needs kubectl"]
fn the_tour_of_tenants_works_line_by_line() -> Result<()> {
    walk_three_regions("docs/use/tenants.md", &[])
}

#[test]
#[ignore = "needs kubectl"]
fn the_page_about_moves_works_line_by_line() -> Result<()> {
    walk_three_regions("docs/use/move.md", &[])
}

#[test]
#[ignore = "needs kubectl"]
fn the_page_about_cached_resources_works_line_by_line() -> Result<()> {
    walk_three_regions("docs/use/cached.md", &[])
}

#[test]
#[ignore = "needs kubectl and the files of tests/fetch-data"]
fn the_tour_of_an_offered_api_works_line_by_line() -> Result<()> {
    let crds = needs::data("crds/cert-manager")?.display().to_string();
    walk_three_regions("docs/use/offer.md", &[("cert-manager.crds.yaml".to_owned(), crds)])
}

#[test]
#[ignore = "needs kubectl, curl, openssl and the programs of docs/tour/programs"]
fn the_tour_of_mounted_clusters_works_line_by_line() -> Result<()> {
    needs::programs(&["kubectl", "curl", "openssl"])?;
    let programs = needs::cluster_programs(&["helm", "kwok", "etcd", "kube-apiserver"])?;
    let (page, places) =
        ("docs/use/clusters.md", [("$(docs/tour/programs)".to_owned(), programs.display().to_string())]);
    for kubectl in kubectls(page)? {
        let federation = Federation::up("eu,us,ap", 1)?;
        let walked = walk(page, &federation, &places, kubectl.as_deref());
        let rest = Command::new("sh")
            .args(["-c", "kill $(cat agent.pid clusters.pid); cat agent.log clusters.log"])
            .current_dir(federation.path())
            .output()?;
        walked.with_context(|| format!("with {kubectl:?}: {}", String::from_utf8_lossy(&rest.stdout)))?;
        ensure!(federation.panics()?.is_empty(), "{:?}", federation.panics()?);
    }
    Ok(())
}

#[test]
#[ignore = "needs kubectl, openssl and the programs of docs/tour/programs"]
fn the_tour_of_an_operator_in_a_cluster_works_line_by_line() -> Result<()> {
    needs::programs(&["kubectl", "openssl"])?;
    let programs = needs::cluster_programs(&["cert-manager", "kwok", "etcd", "kube-apiserver"])?;
    let (page, places) =
        ("docs/use/compute.md", [("$(docs/tour/programs)".to_owned(), programs.display().to_string())]);
    let federation = Federation::up("eu,us,ap", 1)?;
    let walked = walk(page, &federation, &places, kubectls(page)?.pop().flatten().as_deref());
    let shell = |line: &str| Command::new("sh").args(["-c", line]).current_dir(federation.path()).output();
    let rest =
        shell("kill $(cat agent.pid cert-manager.pid clusters.pid); cat agent.log cert-manager.log clusters.log")?;
    walked.with_context(|| String::from_utf8_lossy(&rest.stdout).into_owned())?;
    // The regions' files hold the teams' Secrets as they are, so they would show the provider's key, too.
    let holders = |file: &str| shell(&format!("grep -rlF \"$(base64 -w0 cert-manager/{file})\" eu-1 us-1 ap-1"));
    ensure!(!holders("company-ca.crt")?.stdout.is_empty(), "the search finds nothing");
    ensure!(holders("company-ca.key")?.stdout.is_empty(), "the provider's key has left the cluster");
    ensure!(federation.panics()?.is_empty(), "{:?}", federation.panics()?);
    Ok(())
}

#[test]
#[ignore = "needs kubectl, openssl and the programs of docs/tour/programs"]
fn the_tour_of_helm_in_a_workspace_works_line_by_line() -> Result<()> {
    needs::programs(&["kubectl", "openssl"])?;
    let programs = needs::cluster_programs(&["helm", "kwok", "etcd", "kube-apiserver"])?;
    let (page, places) = ("docs/use/helm.md", [("$(docs/tour/programs)".to_owned(), programs.display().to_string())]);
    let federation = Federation::up("eu,us,ap", 1)?;
    let walked = walk(page, &federation, &places, kubectls(page)?.pop().flatten().as_deref());
    let mut rest = Command::new("sh");
    rest.args(["-c", "kill $(cat agent.pid clusters.pid); cat agent.log clusters.log"]).current_dir(federation.path());
    let rest = rest.output()?;
    walked.with_context(|| String::from_utf8_lossy(&rest.stdout).into_owned())?;
    ensure!(federation.panics()?.is_empty(), "{:?}", federation.panics()?);
    Ok(())
}

#[test]
#[ignore = "needs kubectl and jq"]
fn the_page_about_backups_works_line_by_line() -> Result<()> {
    needs::programs(&["jq"])?;
    walk_three_regions("docs/operate/backup.md", &[])
}

#[test]
#[ignore = "slow: four daemons join"]
fn the_page_of_members_works_line_by_line() -> Result<()> {
    let mut federation = Federation::up("eu,us", 1)?;
    let mut places = Vec::new();
    for position in 0..4 {
        let (there, api) = (6543 + 10 * position, federation.spare_address()?);
        let peers = federation.spare_address()?;
        places.push((format!("127.0.0.1:{there}"), api.to_string()));
        places.push((format!("127.0.0.1:{}", there + 1), peers.to_string()));
    }
    let _place = walk("docs/operate/members.md", &federation, &places, None)?;
    ensure!(federation.panics()?.is_empty(), "{:?}", federation.panics()?);
    federation.stop()?;
    // The first daemons are no federation any more, and `hansed up` does not wait for them.
    let mut up = Command::new("timeout");
    let output = up.arg("120").arg(binary("hansed")?).args(["up", "--data-dir"]).arg(federation.path()).output()?;
    ensure!(String::from_utf8_lossy(&output.stderr).ends_with("follow the advice above\n"), "{output:?}");
    Ok(())
}

#[test]
#[ignore = "needs kubectl"]
fn the_page_for_a_disaster_works_line_by_line() -> Result<()> {
    needs::programs(&["kubectl"])?;
    let mut federation = Federation::up_with("eu,us,ap", &["--stretched", "world", "--standby", "eu=us"])?;
    let place = |port: u16| Ok((format!("127.0.0.1:{port}"), federation.spare_address()?.to_string()));
    let places = [6543, 6544].into_iter().map(place).collect::<Result<Vec<_>>>()?;
    let page = "docs/operate/disaster.md";
    let _place = walk(page, &federation, &places, kubectls(page)?.pop().flatten().as_deref())?;
    ensure!(federation.panics()?.is_empty(), "{:?}", federation.panics()?);
    federation.stop()
}
