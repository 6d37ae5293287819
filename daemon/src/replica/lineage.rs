//! Lineages: the incarnations of a region's Raft group.
//!
//! A region that is restored from a backup or recovered from one daemon's disk is not the group that it was. Daemons of
//! the lost group may still run, with valid keys and a log that looks newer. Each such start is therefore a new lineage
//! with its own Raft group. The group's name is in every frame, segment and snapshot, and messages of another lineage
//! are ignored. The first lineage has the region's name; later ones have a numeric suffix that orders them.
//!
//! The lineage is stored in a file beside the log, which is written before the log exists; no file means the first
//! lineage. The log must agree with it, so a lost or foreign file is detected at the start. The store's group id is the
//! region's in every lineage.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use hanse_base::clock::{Clock, SystemClock};
use hanse_base::id::{DaemonId, GroupId, RegionName};
use hanse_raft::group::Group;
use hanse_store::home::Home;
use hanse_store::roster::{Member, MemberRole, MembershipChange};
use hanse_store::txn::{Operation, Outcome, Txn};
use hanse_sync::mesh::{LinkState, LinkStatus, Mesh};
use tokio::sync::watch;
use tokio::time::timeout;

use crate::config::{Config, group_of};
use crate::keys::pki::{PkiError, SECRET, write_file};

/// The file cannot be read, or does not name a lineage.
#[derive(Debug, thiserror::Error)]
#[error(
    "{path} does not tell the lineage of region {region} ({why}): put back the file that was there, or move the data directory away, \
     and let this daemon join anew (`hanse token create`, `hansed join`)",
    path = path.display()
)]
pub(crate) struct LineageError {
    path: PathBuf,
    region: RegionName,
    why: String,
}

/// Reads the name of the Raft group that the daemon's data belongs to.
///
/// # Errors
/// A [`LineageError`] if the file cannot be read or does not name a lineage of the region.
pub(crate) fn read(config: &Config) -> Result<GroupId, LineageError> {
    let path = config.data.join(FILE);
    let wrong = |why: String| LineageError { path: path.clone(), region: config.region.clone(), why };
    let text = match std::fs::read_to_string(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(group_of(&config.region)),
        Err(error) => return Err(wrong(error.to_string())),
    };
    let name = text.strip_suffix('\n').unwrap_or(&text);
    let group = GroupId::new(name).map_err(|error| wrong(error.to_string()))?;
    match number(&config.region, &group) {
        Some(_) => Ok(group),
        None => Err(wrong(format!("it says {group}"))),
    }
}

/// Durably records the lineage of a data directory.
///
/// # Errors
/// The file cannot be written.
pub(crate) fn write(data: &Path, group: &GroupId) -> Result<(), PkiError> {
    write_file(&data.join(FILE), format!("{group}\n").as_bytes(), SECRET)
}

/// Names a new lineage that starts at `now_ms`. It sorts after the lineage `before` whatever the clock shows, so that
/// remaining daemons of that one yield. It also sorts after all others, provided that the clocks are right.
///
/// # Panics
/// Never: a prefix of the region's name with a numeric suffix is a valid name.
pub(crate) fn begin(region: &RegionName, before: &GroupId, now_ms: u64, random: u64) -> GroupId {
    let seconds_before = number(region, before).unwrap_or(0) >> FRACTION_BITS;
    // Seconds since 1970, milliseconds, and random bits that distinguish two lineages of the same instant.
    let seconds = (now_ms / 1000).max(seconds_before + 1);
    let number = (seconds << FRACTION_BITS) | ((now_ms % 1000) << RANDOM_BITS) | (random >> (u64::BITS - RANDOM_BITS));
    GroupId::new(&format!("{}{number:016x}", stem(region))).expect("a name with a number behind it is a name")
}

/// The lineage that has replaced this daemon's, if the daemon has learned of one.
pub(crate) fn successor(config: &Config, group: &Group) -> Option<GroupId> {
    let other = group.successor().or_else(|| group.other_group().borrow().clone())?;
    is_later(&config.region, &other, &group.status().group).then_some(other)
}

/// Announces this lineage to connected daemons of the region that are not members, until `stop` is set. Daemons that
/// were restored separately are sole voters, so Raft alone would never make them contact each other.
pub(crate) async fn announce(region: RegionName, group: Group, mesh: Mesh, mut stop: watch::Receiver<bool>) {
    let is_first = group.status().group == group_of(&region);
    while !is_first && timeout(ANNOUNCE_EVERY, stop.wait_for(|stop| *stop)).await.is_err() {
        for daemon in linked(&mesh, &region).filter(|daemon| !group.names(*daemon)) {
            group.introduce(daemon, ANNOUNCE_EVERY).await;
        }
    }
}

/// Completes when this daemon has learned of a successor.
pub(crate) async fn succeeded(config: &Config, group: &Group) {
    let mut other_group = group.other_group();
    while successor(config, group).is_none() {
        if other_group.changed().await.is_err() {
            return std::future::pending().await;
        }
    }
}

/// Adds the connected daemons of the region to the roster, before this one yields to a successor.
///
/// If several daemons were restored separately, other regions accept the roster of the first that they reach and refuse
/// all others from then on. This change lets the successor connect. Its own roster has a higher version, and replaces
/// this one.
pub(crate) async fn hand_over(config: &Config, home: &dyn Home, mesh: &Mesh) {
    let version = || home.read_local().membership().roster().map_or(0, |roster| roster.version);
    if home.read_local().restored().is_none()
        || home.read_local().membership().roster().is_none_or(|roster| roster.members.len() > 1)
    {
        return;
    }
    let linked: Vec<_> = linked(mesh, &config.region).collect();
    for sibling in config.members_of(&config.region).filter(|sibling| linked.contains(&sibling.daemon)) {
        let (name, api) = (sibling.name.clone(), sibling.api.clone());
        let member = Member {
            daemon: sibling.daemon,
            name,
            role: MemberRole::Learner,
            drained: false,
            peers: sibling.peers,
            api,
        };
        let operations = vec![Operation::Membership(MembershipChange::PutMember { version: version(), member })];
        let txn = Txn { time_ms: SystemClock::default().wall_ms(), preconditions: Vec::new(), operations };
        let outcome = timeout(HAND_OVER_MAX, home.submit(txn)).await;
        if !matches!(outcome, Ok(Ok(Outcome::Done { .. }))) {
            tracing::warn!(?outcome, daemon = sibling.name, "other regions may refuse this daemon");
        }
    }
}

fn linked(mesh: &Mesh, region: &RegionName) -> impl Iterator<Item = DaemonId> {
    let is_there =
        move |link: &LinkStatus| link.peer.region == *region && matches!(link.state, LinkState::Connected { .. });
    mesh.links().into_iter().filter(is_there).map(|link| link.peer.daemon)
}

/// The message for a daemon whose region continues without it.
pub(crate) fn replaced(config: &Config, successor: &GroupId) -> String {
    format!(
        "region {} was begun anew without {} (its lineage is {successor} now): stop this daemon, save what only it has with \
         `hansed lost`, move {} away, and let it join anew (`hanse token create`, `hansed join`)",
        config.region,
        config.own().name,
        config.data.display()
    )
}

/// Whether both are lineages of the region, and `one` began after `other`.
pub(crate) fn is_later(region: &RegionName, one: &GroupId, other: &GroupId) -> bool {
    match (number(region, one), number(region, other)) {
        (Some(one), Some(other)) => one > other,
        _ => false,
    }
}

/// The number of a lineage of the region, 0 for the first. `None` if the name is not a lineage of the region.
pub(crate) fn number(region: &RegionName, group: &GroupId) -> Option<u64> {
    if *group == group_of(region) {
        return Some(0);
    }
    let digits = group.as_str().strip_prefix(&stem(region))?;
    let is_number = digits.len() == DIGITS && digits.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'));
    u64::from_str_radix(digits, 16).ok().filter(|_number| is_number)
}

/// The name prefix of a region's later lineages: the region's name, truncated to fit a group's name.
fn stem(region: &RegionName) -> String {
    let name = region.as_str();
    format!("{}-", &name[..name.len().min(STEM_BYTES_MAX)])
}

/// The lineage file in the data directory.
pub(crate) const FILE: &str = "lineage";
const ANNOUNCE_EVERY: Duration = Duration::from_millis(500);
const DIGITS: usize = 16;
/// A group's name has at most 63 characters.
const STEM_BYTES_MAX: usize = 63 - 1 - DIGITS;
const FRACTION_BITS: u32 = 24;
const RANDOM_BITS: u32 = 14;
const HAND_OVER_MAX: Duration = Duration::from_secs(2);

#[cfg(test)]
mod tests {
    use std::fs;

    use hanse_base::id::{GroupId, RegionName};

    use super::{begin, is_later, number, read, write};
    use crate::testing::config;

    #[test]
    fn each_beginning_of_a_region_has_a_name_of_its_own_and_the_later_one_is_known() {
        for name in ["eu", &"a".repeat(46), &"a".repeat(47), &"a".repeat(63)] {
            let region = RegionName::new(name).unwrap();
            let first = GroupId::new(name).unwrap();
            let now_ms = 1_900_000_000_000;
            let begin = |now_ms, random| begin(&region, &first, now_ms, random);
            let lineages = [
                first.clone(),
                begin(now_ms, 1 << 63),
                begin(now_ms + 1_000, 3 << 60),
                begin(now_ms + 1_000, u64::MAX),
                begin(u64::MAX, 0),
            ];
            for (at, one) in lineages.iter().enumerate() {
                assert!(number(&region, one).is_some(), "{one}");
                for (before, other) in lineages.iter().enumerate() {
                    assert_eq!(is_later(&region, one, other), at > before, "{one} and {other}");
                }
            }
        }
        let eu = RegionName::new("eu").unwrap();
        for other in ["us", "eu-1", "eu-00000000000000zz", "eu-+000000000000001", "us-0000000000000001"] {
            let Ok(other) = GroupId::new(other) else { continue };
            assert_eq!(number(&eu, &other), None, "{other}");
        }
    }

    #[test]
    fn a_region_that_begins_anew_by_a_clock_that_is_behind_is_later_all_the_same() {
        let region = RegionName::new("eu").unwrap();
        let mut before = GroupId::new("eu").unwrap();
        for now_ms in [0, 1_900_000_000_000, 1_899_999_999_999, 0, 1_900_000_000_000] {
            // Two disks of one lineage may both begin anew: they are not to be taken for one.
            let [one, other] = [1 << 50, u64::MAX].map(|random| begin(&region, &before, now_ms, random));
            assert!(is_later(&region, &one, &before) && is_later(&region, &other, &one), "{before}, {one}, {other}");
            before = other;
        }
    }

    #[test]
    fn the_lineage_is_read_as_it_was_written_and_what_is_none_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        let mut config = config();
        config.data = directory.path().to_owned();
        assert_eq!(read(&config).unwrap().as_str(), "eu");
        let group = begin(&config.region, &read(&config).unwrap(), 1_900_000_000_000, 7);
        write(&config.data, &group).unwrap();
        assert_eq!(read(&config).unwrap(), group);
        let path = config.data.join(super::FILE);
        for junk in ["", "us\n", "eu-1\n", "eu\n\n", "../eu\n", &"0".repeat(1000)] {
            fs::write(&path, junk).unwrap();
            let refused = read(&config).unwrap_err().to_string();
            assert!(refused.contains("put back the file"), "{refused}");
        }
        fs::write(&path, [0xff, 0xfe]).unwrap();
        assert!(read(&config).is_err());
    }
}
