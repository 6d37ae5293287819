//! The console in Chromium. `console/tests` has the scene and the checks; `login::keycloak` has the page at a daemon.

use std::fs;
use std::process::Command;

use anyhow::{Result, ensure};
use hanse_tests::agent::Agent;
use hanse_tests::binary::project;
use hanse_tests::cluster::Clusters;
use hanse_tests::console;
use hanse_tests::federation::Federation;
use hanse_tests::needs;

use crate::runtime;
use crate::shell::{Shell, fails, works};

/// Runs a file of tests, and expects that there are some.
fn passes(node: &mut Command, file: &str) -> Result<()> {
    let output = node.arg("--test-reporter=tap").arg(project().join("console/tests").join(file)).output()?;
    let printed = String::from_utf8_lossy(&output.stdout);
    println!("{printed}{}", String::from_utf8_lossy(&output.stderr));
    ensure!(output.status.success() && printed.contains("\nok 1 "), "{file} ends with {}", output.status);
    Ok(())
}

#[test]
#[ignore = "needs Node.js"]
fn the_rules_of_the_page_hold() -> Result<()> {
    needs::programs(&["node"])?;
    passes(&mut Command::new("node"), "rules.test.js")
}

/// The screenshots stay in `target/tmp/console`.
#[test]
#[ignore = "needs Node.js, Chromium and kubectl"]
fn the_page_answers_nine_questions_with_all_sites_and_without_one() -> Result<()> {
    let federation = Federation::up_with("eu,us,ap", &["--stretched", "world", "--standby", "us=ap"])?;
    let runtime = runtime()?;
    let clusters = runtime.block_on(async { Clusters::start() })?;
    let agent = Agent::start(&federation, "agent", &clusters.kubeconfig(&["prod-eu"]), &[])?;
    runtime.block_on(agent.says("prod-eu answers", 1))?;
    let scene = console::command(&federation, project().join("console/tests/scene.sh"))?.output()?;
    ensure!(scene.status.success(), "{}", String::from_utf8_lossy(&[scene.stdout, scene.stderr].concat()));
    let screenshots = concat!(env!("CARGO_TARGET_TMPDIR"), "/console");
    fs::create_dir_all(screenshots)?;
    passes(console::command(&federation, "node")?.env("SCREENSHOTS", screenshots), "page.test.js")?;
    ensure!(federation.panics()?.is_empty(), "{:?}", federation.panics()?);
    Ok(())
}

#[test]
#[ignore = "needs curl"]
fn the_command_prints_its_address_and_opens_the_browser() -> Result<()> {
    needs::programs(&["curl"])?;
    let federation = Federation::up("eu", 1)?;
    ensure!(federation.next_steps().contains("hanse console"));
    let first = format!(
        "PATH='{}':$PATH PORT={}; chmod +x browser; export BROWSER=./browser; exec 2>&1\n",
        hanse_tests::binary::binary("")?.display(),
        federation.spare_address()?.port()
    );
    Shell::new(&federation, &[("browser", "#!/bin/sh\ncurl -si \"$1\" >page && echo \"$1\" >opened")])?.beginning_with(first).run_all(&[
        works(
            "hanse console --port $PORT >printed & until [[ -s opened ]]; do sleep 0.1; done
             ! hanse console --port $PORT --no-open; kill %1; cmp printed opened && cat printed page",
            &["give another --port", "http://127.0.0.1:", "/console/?secret=", "200 OK", "default-src 'none'", "<title>Hanse"],
        ),
        works(
            "rm opened; hanse console --no-open >other 2>said & until grep -q Ctrl-C said; do sleep 0.1; done
             curl -sf \"$(cat other)\" >/dev/null; kill %1; ! test -e opened && ! grep -F \"$(cut -d= -f2 printed)\" other",
            &[],
        ),
        fails("hanse console --kubeconfig none", &["none"]),
        fails("sed 's/token: .*/token: wrong/' $KUBECONFIG >wrong; hanse console --kubeconfig wrong", &["credentials"]),
        works("curl -sk $SERVER/console/", &["serves no console", "hanse console"]),
    ])
}
