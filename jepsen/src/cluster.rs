//! Clusters of real daemons: their [`files`], each [`member`] as a process in its own network namespace, and the
//! cluster as a whole.

pub mod files;
pub mod member;
pub mod status;

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};

use crate::client::HttpClient;
use crate::clock::WallClock;
use crate::cluster::files::{DaemonLocation, Layout};
use crate::cluster::member::Member;
use crate::disk::mount::Disk;
use crate::doctor::{DiskKind, NetKind};
use crate::ground::Ground;
use crate::net::rule::{Link, Rule};
use crate::net::switch::Switch;
use crate::port::Target;

/// The configuration of a cluster.
#[derive(Debug, Clone)]
pub struct Plan {
    /// Names of the regions.
    pub regions: Vec<String>,
    /// The number of daemons per region.
    pub daemons: usize,
    /// The daemons that stand at another site than their region's.
    pub shape: Shape,
    /// The network between the daemons.
    pub net: NetKind,
    /// The kind of disk that holds their data.
    pub disk: DiskKind,
    /// Whether each daemon has its own wall clock, which a nemesis can skew.
    pub clocks: bool,
    /// Seeds the network's random faults.
    pub seed: u64,
    /// The directory for all files.
    pub directory: PathBuf,
    /// The executables.
    pub programs: Programs,
}

/// Where the daemons stand. Each region of the plan has a site with its name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shape {
    /// Every daemon stands at the site of its region.
    Plain,
    /// The further region [`STRETCHED`] has one voter at each site.
    Stretched,
    /// The first region has a standby at the second site.
    Standby,
    /// Every region but the first has a standby at the first site.
    Standbys,
}

/// The name of the region that has a voter at each site.
pub const STRETCHED: &str = "world";

impl Shape {
    /// The one-way delay between two sites, which are given by their positions in the plan.
    fn delay(self, one: usize, other: usize) -> Duration {
        if self == Self::Plain {
            return REGION_DELAY * u32::try_from(one.abs_diff(other)).unwrap_or(1);
        }
        let offset_ms = |site: usize| SITE_OFFSETS_MS.get(site).copied().unwrap_or(0);
        Duration::from_millis(offset_ms(one).abs_diff(offset_ms(other)))
    }
}

/// The executables under test.
#[derive(Debug, Clone)]
pub struct Programs {
    /// `hansed`.
    pub hansed: PathBuf,
    /// `hanse`.
    pub hanse: PathBuf,
    /// An older `hansed`, for upgrades.
    pub previous: Option<PathBuf>,
}

impl Programs {
    /// Returns the daemon executable that a cluster starts with.
    #[must_use]
    pub fn first(&self) -> &PathBuf {
        self.previous.as_ref().unwrap_or(&self.hansed)
    }
}

/// A running cluster; its processes are killed and its disks unmounted when this is dropped.
pub struct Cluster {
    /// The cluster's configuration.
    pub plan: Plan,
    members: Mutex<Vec<Arc<Member>>>,
    /// Daemons that have left permanently. Only their logs are still checked.
    former: Mutex<Vec<Arc<Member>>>,
    /// The number of the newest daemon. Numbers are never reused.
    last_number: AtomicUsize,
    /// The switch, if the daemons run in network namespaces.
    pub switch: Option<Switch>,
    /// The network namespace of each region's clients.
    clients: BTreeMap<String, Arc<Ground>>,
}

impl Cluster {
    /// Creates the files, namespaces and disks, and starts all daemons.
    ///
    /// # Errors
    /// The system refuses something, or the daemons cannot be started.
    pub fn start(plan: Plan) -> Result<Self> {
        // Files of an earlier run would look like daemons that have lost their disks.
        if plan.directory.exists() {
            std::fs::remove_dir_all(&plan.directory)?;
        }
        std::fs::create_dir_all(&plan.directory)?;
        let switch = match plan.net {
            NetKind::Switch => Some(Switch::start(plan.seed)?),
            NetKind::Loopback => None,
        };
        let mut clients = BTreeMap::new();
        for (number, region) in plan.regions.iter().enumerate() {
            let name = client_port(region);
            let ground = ground(switch.as_ref(), &name, Layout::client_address(number))?;
            clients.insert(region.clone(), ground);
        }
        let layout = Layout::make(&plan)?;
        let mut members = Vec::new();
        for place in &layout.places {
            members.push(Arc::new(settle(&plan, switch.as_ref(), place.clone())?));
        }
        let (members, last_number) = (Mutex::new(members), AtomicUsize::new(plan.daemons));
        let cluster = Self { plan, members, former: Mutex::default(), last_number, switch, clients };
        for member in cluster.members() {
            cluster.lay_out_distances(&member.place);
        }
        for member in cluster.members() {
            member.start()?;
        }
        Ok(cluster)
    }

    /// Creates a host and an empty disk for another daemon of a region. The daemon is not started and is not yet a
    /// member.
    ///
    /// # Errors
    /// There is no such region, or the system refuses something.
    pub fn make_room(&self, region: &str) -> Result<Arc<Member>> {
        let number = self.last_number.fetch_add(1, Ordering::Relaxed);
        let place = Layout::another(&self.plan, region, number)?;
        std::fs::create_dir(&place.directory)?;
        let member = Arc::new(settle(&self.plan, self.switch.as_ref(), place)?);
        self.lay_out_distances(&member.place);
        Ok(member)
    }

    /// Adds a daemon to the cluster.
    pub fn take_in(&self, member: Arc<Member>) {
        self.members.lock().unwrap_or_else(PoisonError::into_inner).push(member);
    }

    /// Removes a daemon from the cluster, whether or not it is running.
    pub fn let_go(&self, member: &Arc<Member>) {
        self.members.lock().unwrap_or_else(PoisonError::into_inner).retain(|other| !Arc::ptr_eq(other, member));
        self.former.lock().unwrap_or_else(PoisonError::into_inner).push(Arc::clone(member));
    }

    /// Sets realistic delays between sites on the links between one daemon and all other hosts.
    fn lay_out_distances(&self, place: &DaemonLocation) {
        let Some(switch) = &self.switch else { return };
        let position = |site: &str| self.plan.regions.iter().position(|region| region == site).unwrap_or(0);
        let daemons = self.members().into_iter().map(|member| (member.place.name.clone(), member.place.site.clone()));
        let clients = self.plan.regions.iter().map(|region| (client_port(region), region.clone()));
        for (other, site) in daemons.chain(clients).filter(|(other, _)| *other != place.name) {
            let delay = self.plan.shape.delay(position(&place.site), position(&site));
            switch.matrix.distance(&place.name, &other, Rule { delay, ..Rule::default() });
        }
    }

    /// All daemons, in the order of the files.
    #[must_use]
    pub fn members(&self) -> Vec<Arc<Member>> {
        self.members.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// The daemons of a region.
    #[must_use]
    pub fn members_of(&self, region: &str) -> Vec<Arc<Member>> {
        self.members().into_iter().filter(|member| member.place.region == region).collect()
    }

    /// The daemons at a site.
    #[must_use]
    pub fn members_at(&self, site: &str) -> Vec<Arc<Member>> {
        self.members().into_iter().filter(|member| member.place.site == site).collect()
    }

    /// Finds a daemon by name.
    ///
    /// # Errors
    /// No daemon has this name.
    pub fn member(&self, name: &str) -> Result<Arc<Member>> {
        self.members().into_iter().find(|member| member.place.name == name).with_context(|| format!("no daemon {name}"))
    }

    /// The network namespace of a region's clients.
    ///
    /// # Errors
    /// There is no such region.
    pub fn client_ground(&self, region: &str) -> Result<Arc<Ground>> {
        self.clients.get(region).map(Arc::clone).with_context(|| format!("no region {region}"))
    }

    /// Returns a client that calls each daemon from the daemon's own site.
    ///
    /// # Errors
    /// The files of the cluster are incomplete.
    pub fn client(&self) -> Result<HttpClient> {
        let client = HttpClient::new(&self.plan.directory)?;
        for member in self.members() {
            self.introduce(&client, &member)?;
        }
        Ok(client)
    }

    /// Registers a daemon with a client, which then calls it from the daemon's own site.
    ///
    /// # Errors
    /// There is no such region.
    pub fn introduce(&self, client: &HttpClient, member: &Member) -> Result<()> {
        let ground = self.client_ground(&member.place.site)?;
        let target = Target { name: member.place.name.clone(), region: member.place.region.clone() };
        client.add(target, member.place.api(), ground);
        Ok(())
    }

    /// Waits until every running daemon reports that it is ready.
    ///
    /// # Errors
    /// A daemon is not ready within the timeout. The error names it and shows the end of its log.
    pub async fn ready(&self, client: &HttpClient, patience: Duration) -> Result<Duration> {
        let begin = Instant::now();
        for member in self.members() {
            let name = &member.place.name;
            loop {
                if client.is_ready(name).await {
                    break;
                }
                ensure!(
                    begin.elapsed() < patience,
                    "{name} is not ready after {} s:\n{}",
                    patience.as_secs(),
                    member.log_end()
                );
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        }
        Ok(begin.elapsed())
    }

    /// The leader of a region's group, according to a reachable daemon of the region.
    pub async fn leader(&self, region: &str) -> Option<Arc<Member>> {
        let mut best: Option<(u64, String)> = None;
        for member in self.members_of(region).into_iter().filter(|member| member.answers()) {
            let Some(status) = status::ask(&member.admin_socket()).await else { continue };
            for daemon in status.daemons_of(region).filter(|daemon| daemon.role.as_deref() == Some("leader")) {
                let term = daemon.term.unwrap_or(0);
                if best.as_ref().is_none_or(|(known, _)| *known < term) {
                    best = Some((term, daemon.name.clone()));
                }
            }
            if best.is_some() {
                break;
            }
        }
        best.and_then(|(_, name)| self.member(&name).ok())
    }

    /// Returns the Raft term of each region's group. Terms grow with every election.
    pub async fn terms(&self) -> BTreeMap<String, u64> {
        let mut terms = BTreeMap::new();
        let regions: BTreeSet<String> = self.members().iter().map(|member| member.place.region.clone()).collect();
        for region in &regions {
            for member in self.members_of(region).into_iter().filter(|member| member.answers()) {
                let Some(status) = status::ask(&member.admin_socket()).await else { continue };
                let term = status.daemons_of(region).filter_map(|daemon| daemon.term).max().unwrap_or(0);
                terms.insert(region.clone(), term);
                break;
            }
        }
        terms
    }

    /// Waits until all daemons hold the same tree.
    ///
    /// # Errors
    /// The trees still differ after the timeout.
    pub async fn converged(&self, patience: Duration) -> Result<Duration> {
        let begin = Instant::now();
        loop {
            let mut digests = BTreeMap::new();
            for member in self.members() {
                if let Some(status) = status::ask(&member.admin_socket()).await {
                    let own = status.daemons().find(|daemon| daemon.name == member.place.name);
                    let tree = own.and_then(|daemon| daemon.tree.as_ref());
                    digests.insert(member.place.name.clone(), tree.map(|tree| (tree.digest.clone(), tree.workspaces)));
                }
            }
            let mut distinct: Vec<_> = digests.values().collect();
            distinct.sort();
            distinct.dedup();
            if digests.len() == self.members().len() && distinct.len() == 1 && digests.values().all(Option::is_some) {
                return Ok(begin.elapsed());
            }
            if begin.elapsed() > patience {
                bail!("after {} s the daemons hold different trees: {digests:?}", patience.as_secs());
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }

    /// Returns the log lines that report a panic.
    #[must_use]
    pub fn panics(&self) -> Vec<String> {
        let alarming = |line: &&str| line.contains("panicked at");
        let former = self.former.lock().unwrap_or_else(PoisonError::into_inner).clone();
        self.members()
            .iter()
            .chain(&former)
            .flat_map(|member| {
                let log = member.log();
                let lines: Vec<String> =
                    log.lines().filter(alarming).map(|line| format!("{}: {line}", member.place.name)).collect();
                lines
            })
            .collect()
    }

    /// The links in both directions between two sets of daemons.
    #[must_use]
    pub fn links_between(&self, these: &[String], those: &[String]) -> Vec<Link> {
        let pairs = these.iter().flat_map(|one| those.iter().map(move |other| (one.clone(), other.clone())));
        pairs.flat_map(|(one, other)| [(one.clone(), other.clone()), (other, one)]).collect()
    }
}

/// Returns the name of the switch port for a region's clients.
#[must_use]
pub fn client_port(region: &str) -> String {
    format!("clients-{region}")
}

/// Gives a daemon its host and its disk.
fn settle(plan: &Plan, switch: Option<&Switch>, place: DaemonLocation) -> Result<Member> {
    let ground = ground(switch, &place.name, place.address)?;
    let disk = match plan.disk {
        DiskKind::Fuse => Some(Arc::new(Disk::mount(&place.data())?)),
        DiskKind::Directory => None,
    };
    let clock = plan.clocks.then(|| WallClock::new(&place.directory)).transpose()?;
    Ok(Member::new(place, ground, disk, plan.programs.first().clone()).with_clock(clock))
}

fn ground(switch: Option<&Switch>, name: &str, address: Ipv4Addr) -> Result<Arc<Ground>> {
    let Some(switch) = switch else { return Ok(Arc::new(Ground::shared(name)?)) };
    let ground = Arc::new(Ground::isolated(name)?);
    switch.plug(name, &ground, address)?;
    Ok(ground)
}

/// The one-way delay between neighbouring regions. The third region is twice as far from the first.
const REGION_DELAY: Duration = Duration::from_millis(15);
/// The one-way delay from the first site to each, in all shapes but the plain one. The sites lie on a line.
const SITE_OFFSETS_MS: [u64; 3] = [0, 20, 60];

#[cfg(test)]
mod tests {
    use super::Shape;

    #[test]
    fn sites_are_40_80_and_120_ms_apart() {
        let round_trips = |shape: Shape| {
            [(1, 1), (0, 1), (1, 2), (0, 2)]
                .map(|(one, other)| (shape.delay(one, other) + shape.delay(other, one)).as_millis())
        };
        assert_eq!(round_trips(Shape::Stretched), [0, 40, 80, 120]);
        assert_eq!(round_trips(Shape::Plain), [0, 30, 30, 60]);
    }
}
