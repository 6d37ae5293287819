//! A region has one address, whichever daemon dies: that of `hansed up`, or HAProxy's with the manual's file.

use std::fs;
use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use hanse_tests::binary::project;
use hanse_tests::client::{Access, Client};
use hanse_tests::federation::Federation;
use hanse_tests::needs;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::shell::Shell;
use crate::{CONFIGMAPS, configmap, eventually, runtime};

const DAEMONS: [&str; 3] = ["eu-1", "eu-2", "eu-3"];

#[test]
#[ignore = "needs kubectl"]
fn the_kubeconfig_of_up_survives_the_death_of_each_daemon() -> Result<()> {
    needs::programs(&["kubectl"])?;
    let mut federation = Federation::up("eu", 3)?;
    let shell = Shell::new(&federation, &[])?;
    for name in DAEMONS {
        federation.kill(name)?;
        shell.type_line(&format!("kubectl --context system:admin auth whoami && kubectl get configmaps && kubectl create configmap {name}"), false)?;
        federation.start(name)?;
        runtime()?.block_on(federation.ready(name))?;
    }
    Ok(())
}

/// Creates objects for ever, and reads each back. It counts them, and the requests that it had to repeat.
async fn write(client: Client, writer: usize, counts: Arc<[AtomicUsize; 2]>) -> Result<()> {
    for name in (0_u64..).map(|number| format!("w{writer}-{number}")) {
        while !client
            .post(CONFIGMAPS, &configmap(&name, ""))
            .await
            .is_ok_and(|answer| matches!(answer.status.as_u16(), 201 | 409))
        {
            counts[1].fetch_add(1, Ordering::Relaxed);
            sleep(Duration::from_millis(100)).await;
        }
        ensure!(
            !client.get(&format!("{CONFIGMAPS}/{name}")).await.is_ok_and(|answer| answer.status == 404),
            "{name} is lost"
        );
        counts[0].fetch_add(1, Ordering::Relaxed);
        sleep(Duration::from_millis(10)).await;
    }
    Ok(())
}

#[test]
#[ignore = "needs haproxy"]
fn haproxy_serves_through_drained_restarts_and_a_death_under_load() -> Result<()> {
    needs::programs(&["haproxy"])?;
    let mut federation = Federation::up("eu", 3)?;
    let (address, here) = (federation.spare_address()?.to_string(), federation.path().display().to_string());
    let mut text = fs::read_to_string(project().join("docs/operate/haproxy.cfg"))?;
    for member in federation.members()? {
        text = text.replace(&format!("{}.example.net:6443", member.name), &member.api);
    }
    let text = text
        .replace(" :6443", &format!(" {address}"))
        .replace("user haproxy", "")
        .replace("maxconn 8000", "maxconn 100");
    fs::write(
        format!("{here}/cfg"),
        text.replace("/run/haproxy", &here).replace("/etc/haproxy/hanse", &format!("{here}/pki/api-ca")),
    )?;
    let order = |line: String| -> Result<String> {
        let (mut socket, mut answer) = (UnixStream::connect(format!("{here}/admin.sock"))?, String::new());
        socket.write_all(format!("{line}\n").as_bytes()).and_then(|()| socket.read_to_string(&mut answer))?;
        Ok(answer.trim().to_owned())
    };
    runtime()?.block_on(async {
        let _haproxy = tokio::process::Command::new("haproxy")
            .args(["-q", "-db", "-f", &format!("{here}/cfg")])
            .kill_on_drop(true)
            .spawn()?;
        let (access, counts, mut writers) =
            (Access { address, ..federation.access("eu-1")? }, Arc::<[AtomicUsize; 2]>::default(), JoinSet::new());
        eventually("it listens", &Client::new(access.clone())?, CONFIGMAPS, |_| true).await?;
        for writer in 0..6 {
            writers.spawn(write(Client::new(access.clone())?, writer, Arc::clone(&counts)));
        }
        let goes_on = async |what: &str, name: &str, state: &str| {
            let before = counts[0].load(Ordering::Relaxed);
            for _ in 0..600 {
                let is_seen = order("show stat".to_owned())?
                    .lines()
                    .any(|line| line.starts_with(&format!("eu,{name},")) && line.contains(state));
                if is_seen && counts[0].load(Ordering::Relaxed) > before + 100 {
                    println!("{name} {what}: writes and repeats so far {counts:?}");
                    return Ok(());
                }
                sleep(Duration::from_millis(100)).await;
            }
            bail!("{name} {what}: writes stand still, or HAProxy does not say {state}")
        };
        for name in DAEMONS {
            ensure!(order(format!("set server eu/{name} state drain"))?.is_empty());
            federation.terminate(name)?;
            federation.start(name)?;
            federation.ready(name).await?;
            ensure!(order(format!("set server eu/{name} state ready"))?.is_empty());
            goes_on("is restarted", name, "L7OK").await?;
        }
        federation.kill("eu-1")?;
        goes_on("is killed", "eu-1", "DOWN").await?;
        writers.try_join_next().transpose()?.transpose().map(drop)
    })
}
