//! Membership churn, driven by the commands that an operator runs.
//!
//! The nemesis cycles through three changes, one at a time: a daemon joins and is promoted to voter; a daemon is
//! killed, its disk is wiped, and another replaces it; a daemon is removed, running or killed. After three changes a
//! region has as many daemons as before, but different ones.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use crate::cluster::member::Member;
use crate::nemesis::membership::hanse;
use crate::nemesis::{Arena, Landing, Nemesis, has_heirs};
use crate::port::BoxFuture;

/// The nemesis that adds, replaces and removes members in turn.
#[derive(Default)]
pub struct Churn {
    /// The number of changes attempted.
    tried: usize,
    rest: Option<Rest>,
}

/// The remaining step of a membership change.
enum Rest {
    /// The daemon is dead and its disk is wiped: remove it and join a replacement.
    Replace(Arc<Member>),
    /// The outcome of its removal or its join is unknown: remove it.
    Remove(Arc<Member>),
    /// The daemon was removed and is still running: stop it.
    Stop(Arc<Member>),
}

impl Nemesis for Churn {
    fn install<'a>(&'a mut self, arena: &'a mut Arena) -> BoxFuture<'a, Result<Landing>> {
        Box::pin(async move {
            // Two disks of a region must not be lost at once.
            self.settle(arena).await?;
            let region = arena.region();
            let count = arena.cluster.members_of(&region).len();
            let turn = self.tried % 3;
            self.tried += 1;
            match turn {
                0 if count < MEMBERS_MAX => self.join(arena, &region).await,
                1 if count >= MEMBERS_MIN => self.lose(arena, &region).await,
                2 if count >= MEMBERS_MIN => self.remove(arena, &region).await,
                _ => Ok(Landing::Skipped { why: format!("region {region} has {count} daemons") }),
            }
        })
    }

    fn heal<'a>(&'a mut self, arena: &'a mut Arena) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.settle(arena))
    }
}

impl Churn {
    /// Adds a daemon.
    async fn join(&mut self, arena: &mut Arena, region: &str) -> Result<Landing> {
        let member = arena.cluster.make_room(region)?;
        let name = member.place.name.clone();
        let token = match insist(arena, &member, &TOKEN, &[]).await {
            Ok(token) => token,
            Err(error) => return Ok(Landing::Skipped { why: format!("no token: {error:#}") }),
        };
        self.admit(arena, member, &token).await.with_context(|| format!("{name} joins"))?;
        Ok(Landing::Installed { fault: "joins and votes".to_owned(), targets: vec![name], leader: false })
    }

    /// Kills a daemon and wipes its disk.
    async fn lose(&mut self, arena: &mut Arena, region: &str) -> Result<Landing> {
        let (member, leader) = victim(arena, region).await?;
        let name = member.place.name.clone();
        arena.client.remove(&name);
        member.retire()?;
        self.rest = Some(Rest::Replace(Arc::clone(&member)));
        member.wipe()?;
        Ok(Landing::Installed { fault: "kill -9, and the disk is wiped".to_owned(), targets: vec![name], leader })
    }

    /// Removes a daemon.
    async fn remove(&mut self, arena: &mut Arena, region: &str) -> Result<Landing> {
        let (member, leader) = victim(arena, region).await?;
        let name = member.place.name.clone();
        let killed = arena.random.chance(0.5);
        if killed {
            member.kill()?;
        }
        if let Err(error) = ask(arena, &member, &removal(&name)).await {
            let why = format!("{error:#}");
            if QUORUM.iter().any(|words| why.contains(words)) {
                member.start()?;
                return Ok(Landing::Skipped { why });
            }
            self.rest = Some(Rest::Remove(Arc::clone(&member)));
            insist_on_removal(arena, &member).await?;
        }
        arena.cluster.let_go(&member);
        self.rest = Some(Rest::Stop(member));
        let fault = if killed { "kill -9, and it is removed" } else { "it is removed, and runs on" };
        Ok(Landing::Installed { fault: fault.to_owned(), targets: vec![name], leader })
    }

    /// Completes the pending change.
    async fn settle(&mut self, arena: &mut Arena) -> Result<()> {
        let Some(Rest::Replace(member) | Rest::Remove(member) | Rest::Stop(member)) = &self.rest else { return Ok(()) };
        let member = Arc::clone(member);
        let name = &member.place.name;
        if !matches!(self.rest, Some(Rest::Stop(_))) {
            insist_on_removal(arena, &member).await?;
            arena.cluster.let_go(&member);
        }
        arena.client.remove(name);
        member.retire()?;
        if let Some(Rest::Replace(_)) = self.rest.take() {
            let heir = Arc::new(member.heir());
            let token = insist(arena, &heir, &TOKEN, &[]).await?;
            self.admit(arena, heir, &token).await.with_context(|| format!("another {name} joins"))?;
        }
        Ok(())
    }

    /// Joins an empty daemon, starts it and promotes it to voter.
    async fn admit(&mut self, arena: &mut Arena, member: Arc<Member>, token: &str) -> Result<()> {
        let name = member.place.name.clone();
        self.rest = Some(Rest::Remove(Arc::clone(&member)));
        let end = Instant::now() + INSIST_MAX;
        while let Err(error) = member.join(token).await {
            ensure!(Instant::now() < end, error);
            tokio::time::sleep(PAUSE).await;
        }
        self.rest = None;
        arena.cluster.take_in(Arc::clone(&member));
        member.start()?;
        // Clients get the daemon only when it is ready, as behind a load balancer.
        let probe = arena.cluster.client()?;
        while !probe.is_ready(&name).await {
            ensure!(Instant::now() < end, "it is not ready after {} s:\n{}", INSIST_MAX.as_secs(), member.log_end());
            tokio::time::sleep(PAUSE).await;
        }
        arena.cluster.introduce(&arena.client, &member)?;
        insist(arena, &member, &["members", "promote", &name, "--timeout", "10s"], &[]).await?;
        Ok(())
    }
}

/// Picks the leader half of the time, otherwise any daemon of the region. Also returns whether it is the leader.
async fn victim(arena: &mut Arena, region: &str) -> Result<(Arc<Member>, bool)> {
    let leader = arena.cluster.leader(region).await;
    let members = arena.cluster.members_of(region);
    let chosen = match &leader {
        Some(leader) if arena.random.chance(0.5) => Arc::clone(leader),
        _ => arena.random.pick(&members).map(Arc::clone).context("a region has daemons")?,
    };
    let leads = leader.is_some_and(|leader| Arc::ptr_eq(&leader, &chosen)) && has_heirs(&arena.cluster, &chosen);
    Ok((chosen, leads))
}

fn removal(name: &str) -> [&str; 5] {
    ["members", "remove", name, "--timeout", "10s"]
}

async fn insist_on_removal(arena: &mut Arena, member: &Member) -> Result<()> {
    let name = &member.place.name;
    let gone = [format!("{name} was removed"), format!("there is no member {name}")];
    insist(arena, member, &removal(name), &gone).await.map(drop)
}

/// Retries an admin command about a daemon until it succeeds, its error contains one of the `done` texts, or time runs
/// out.
async fn insist(arena: &mut Arena, about: &Member, arguments: &[&str], done: &[String]) -> Result<String> {
    let end = Instant::now() + INSIST_MAX;
    loop {
        match ask(arena, about, arguments).await {
            Ok(printed) => return Ok(printed),
            Err(error) if done.iter().any(|done| error.to_string().contains(done)) => return Ok(String::new()),
            Err(error) if Instant::now() > end => return Err(error),
            Err(_) => tokio::time::sleep(PAUSE).await,
        }
    }
}

/// Runs an admin command about a daemon once, against another running daemon of its region.
async fn ask(arena: &mut Arena, about: &Member, arguments: &[&str]) -> Result<String> {
    let others: Vec<Arc<Member>> = arena.cluster.members_of(&about.place.region);
    let others: Vec<_> =
        others.into_iter().filter(|member| member.answers() && member.place.name != about.place.name).collect();
    let asked = arena.random.pick(&others).context("no other daemon of the region runs")?;
    hanse(&arena.cluster, asked, arguments).await
}

const TOKEN: [&str; 2] = ["token", "create"];
/// Fragments of the messages with which a change is refused to protect the region's quorum.
const QUORUM: [&str; 2] = ["which is no majority", "is the only voter"];
/// With fewer voters, losing one loses the quorum.
const MEMBERS_MIN: usize = 3;
/// The most voters that a region can have.
const MEMBERS_MAX: usize = 5;
/// The time for which a command is retried, while other faults start and heal.
const INSIST_MAX: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(500);
