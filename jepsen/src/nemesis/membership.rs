//! Membership changes, driven by the commands that an operator runs.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use tokio::process::Command;

use crate::cluster::Cluster;
use crate::cluster::member::Member;
use crate::nemesis::{Arena, Landing, Nemesis};
use crate::port::BoxFuture;

/// `hanse drain`, `hanse drain --undo` and `hanse members transfer-leader`.
#[derive(Default)]
pub struct Membership {
    /// The region and name of the drained daemon.
    drained: Option<(String, String)>,
}

impl Nemesis for Membership {
    fn install<'a>(&'a mut self, arena: &'a mut Arena) -> BoxFuture<'a, Result<Landing>> {
        Box::pin(async move {
            let region = arena.region();
            let members = arena.cluster.members_of(&region);
            if members.len() < 3 {
                return Ok(Landing::Skipped { why: format!("region {region} has too few daemons to lose one") });
            }
            let Some(member) = arena.random.pick(&members) else {
                return Ok(Landing::Skipped { why: "no daemon".to_owned() });
            };
            let name = member.place.name.clone();
            let transfers = arena.random.chance(0.3);
            let arguments: Vec<&str> = if transfers {
                vec!["members", "transfer-leader", &name]
            } else {
                // Set this first: a drain that fails may still have started.
                self.drained = Some((region.clone(), name.clone()));
                vec!["drain", &name, "--timeout", "10s"]
            };
            let fault = format!("hanse {}", arguments.join(" "));
            // After an error the drain may have been rejected or left half done. `heal` undoes it in either case.
            any(&arena.cluster, &region, &arguments).await.with_context(|| fault.clone())?;
            Ok(Landing::Installed { fault, targets: vec![name], leader: transfers })
        })
    }

    fn heal<'a>(&'a mut self, arena: &'a mut Arena) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let Some((region, name)) = self.drained.take() else { return Ok(()) };
            let mut last = Ok(());
            for _ in 0..UNDO_TRIES {
                last = any(&arena.cluster, &region, &["drain", &name, "--undo", "--timeout", "10s"]).await;
                if last.is_ok() {
                    break;
                }
                tokio::time::sleep(UNDO_PAUSE).await;
            }
            last
        })
    }
}

/// Runs the admin client against the first running daemon of the region.
async fn any(cluster: &Cluster, region: &str, arguments: &[&str]) -> Result<()> {
    let members = cluster.members_of(region);
    let asked = members.iter().find(|member| member.answers()).context("no daemon of the region runs")?;
    hanse(cluster, asked, arguments).await.map(drop)
}

/// Runs the admin client against a daemon and returns its output. The error is the last line of its stderr.
pub(crate) async fn hanse(cluster: &Cluster, asked: &Member, arguments: &[&str]) -> Result<String> {
    hanse_within(cluster, asked, arguments, COMMAND_MAX).await
}

/// Like [`hanse`], with another timeout.
pub(crate) async fn hanse_within(
    cluster: &Cluster,
    asked: &Member,
    arguments: &[&str],
    patience: Duration,
) -> Result<String> {
    let child = Command::new(&cluster.plan.programs.hanse)
        .arg("--socket")
        .arg(asked.admin_socket())
        .args(arguments)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .output();
    let output = tokio::time::timeout(patience, child).await.context("hanse does not end")??;
    if !output.status.success() {
        let said = String::from_utf8_lossy(&output.stderr).into_owned();
        bail!("{}", said.lines().last().unwrap_or_default());
    }
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

const COMMAND_MAX: Duration = Duration::from_secs(15);
const UNDO_TRIES: usize = 5;
const UNDO_PAUSE: Duration = Duration::from_secs(2);
