//! Decides whether a daemon without a log is new or has lost its disk, before it takes part in Raft.
//!
//! A voter that has forgotten its votes could undo acknowledged writes, so it must never vote under its old id. There
//! are three sources of evidence:
//!
//! - A marker file beside the configuration records that this daemon has run before.
//! - The other founders of its region know whether it was a member. Enough of them must respond to intersect every
//!   majority that this daemon may have been part of.
//! - Other regions hold documents of the group if it ever existed. This applies only to a daemon that is to found its
//!   group.
//!
//! While it asks, the daemon also responds to the same request from others, so that founders that start together find
//! each other.
//!
//! [`crate::replica::log_position`] checks that an existing log is the newest that the daemon had.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use hanse_base::id::DaemonId;
use hanse_base::net::BoxFuture;
use hanse_sync::mesh::{Incoming, Mesh};
use hanse_sync::stream_kind::StreamKind;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use crate::config::Config;
use crate::keys::pki::{SECRET, write_file};
use crate::status::Question;

/// The reason why a daemon may not take part.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FoundingError {
    /// The marker file shows that it has run before.
    #[error(
        "{data} holds no log, but this daemon has run before ({mark} says so): it has lost its disk and must not vote as its old \
         self; remove it (`hanse members remove {name}` at another daemon), and join anew with another directory \
         (`hanse token create`, `hansed join`); if its region has no other daemon, or has lost all of them, restore a backup into this \
         directory (`hansed restore`)",
        data = data.display(), mark = mark.display()
    )]
    Lost {
        /// The data directory.
        data: PathBuf,
        /// The marker file.
        mark: PathBuf,
        /// The daemon's name.
        name: String,
    },
    /// Another daemon knows the group.
    #[error(
        "{data} holds no log, but {by} knows {name} as a part of its group: it has lost its disk and must not vote as its old \
         self; remove it (`hanse members remove {name}` at another daemon), and join anew with another directory \
         (`hanse token create`, `hansed join`); if its region has no other daemon, or has lost all of them, restore a backup into this \
         directory (`hansed restore`)",
        data = data.display()
    )]
    Known {
        /// The data directory.
        data: PathBuf,
        /// The other daemon.
        by: String,
        /// The daemon's name.
        name: String,
    },
    /// The log directory cannot be read.
    #[error("{path} cannot be used: {source}: correct the permissions", path = path.display())]
    Disk {
        /// The path.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
}

/// The response to [`Question::Founding`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Founding {
    /// Whether the responding daemon knows that the caller, or its group, has existed before.
    pub(crate) known: bool,
}

/// Waits until this daemon may take part. Meanwhile responds to the same request from peers, and resets all other
/// streams.
///
/// # Errors
/// A [`FoundingError`] if the daemon has lost its disk, or its log directory cannot be read.
pub(crate) async fn clear(
    config: &Config,
    mesh: &Mesh,
    incoming: &mut mpsc::Receiver<Incoming>,
) -> Result<(), FoundingError> {
    if holds_log(&config.data)? {
        return Ok(());
    }
    let mark = mark(config);
    if mark.exists() {
        return Err(FoundingError::Lost { data: config.data.clone(), mark, name: config.own().name.clone() });
    }
    let mut asked_by = BTreeSet::new();
    let mut authenticated: BoxFuture<'_, Vec<(DaemonId, Founding)>> = Box::pin(inquire(config, mesh));
    let mut heard = None;
    let mut told = Instant::now();
    loop {
        tokio::select! {
            responses = &mut authenticated => {
                let left = judge(config, &responses, &asked_by)?;
                if left == 0 {
                    return Ok(());
                }
                if heard != Some(left) || told.elapsed() > TELL_EVERY {
                    let region = &config.region;
                    tracing::info!(%region, left, "waits for more daemons of the region before it takes part the first time");
                    (heard, told) = (Some(left), Instant::now());
                }
                authenticated = Box::pin(async { sleep(PAUSE).await; inquire(config, mesh).await });
            }
            Some(opened) = incoming.recv() => respond(opened, &mut asked_by).await,
        }
    }
}

/// Writes the marker that this daemon has run. If the daemon may not write beside the configuration, its service
/// manager has to create the marker (`systemd/hansed.service`). Other daemons would still remember it, but a region's
/// only daemon may have none to ask.
pub(crate) fn note(config: &Config) {
    let mark = mark(config);
    let text = "This daemon has run. If its data directory is empty, it has lost its disk: see `hansed run`.\n";
    if !mark.exists()
        && let Err(error) = write_file(&mark, text.as_bytes(), SECRET)
    {
        tracing::info!(%error, "the service manager has to note that this daemon has run: the daemon cannot");
    }
}

/// Queries all other daemons, and returns the responses that arrive.
async fn inquire(config: &Config, mesh: &Mesh) -> Vec<(DaemonId, Founding)> {
    let others = config.members.iter().filter(|member| member.daemon != config.daemon);
    let asked = others.map(|member| async move {
        let question = Question::Founding { group: config.region.to_string() };
        let request = Bytes::from(serde_json::to_vec(&question).ok()?);
        let response = mesh.call(member.daemon, StreamKind::Status, request, ASK_MAX).await.ok()?;
        Some((member.daemon, serde_json::from_slice(&response).ok()?))
    });
    join_all(asked).await.into_iter().flatten().collect()
}

/// Returns how many more daemons of the local region must respond. The daemons in `asked_by` sent the same request
/// while this daemon was empty. They were empty too, so whatever they know now started after that.
fn judge(
    config: &Config,
    responses: &[(DaemonId, Founding)],
    asked_by: &BTreeSet<DaemonId>,
) -> Result<usize, FoundingError> {
    let own = |daemon: DaemonId| config.member(daemon).is_some_and(|member| member.region == config.region);
    // A learner founds nothing: like a joiner it is added to a group that exists.
    let joins = config.joined || config.learners.contains(&config.daemon);
    for (daemon, Founding { known }) in responses {
        // Other regions always know a group that this daemon joins, so only its own region can tell whether a joiner is
        // new.
        if *known && !asked_by.contains(daemon) && (!joins || own(*daemon)) {
            let by = config.member(*daemon).map_or_else(|| daemon.to_string(), |member| member.name.clone());
            let name = config.own().name.clone();
            return Err(FoundingError::Known { data: config.data.clone(), by, name });
        }
    }
    let founders = config.voters().count();
    let others = config.voters().filter(|member| member.daemon != config.daemon).count();
    let heard = responses.iter().filter(|(daemon, _)| own(*daemon) && !config.learners.contains(daemon)).count();
    // This many other founders intersect every majority that included this daemon.
    let needed = if joins { 1 } else { founders - founders / 2 };
    Ok(needed.min(others).saturating_sub(heard))
}

async fn respond(opened: Incoming, asked_by: &mut BTreeSet<DaemonId>) {
    let Incoming { peer, stream_kind, mut stream } = opened;
    if stream_kind != StreamKind::Status {
        return stream.reset();
    }
    let question = match stream.read_frame(QUESTION_BYTES_MAX).await {
        Ok(Some(frame)) => serde_json::from_slice::<Question>(&frame).ok(),
        Ok(None) | Err(_) => None,
    };
    let Some(Question::Founding { .. }) = question else { return stream.reset() };
    asked_by.insert(peer.daemon);
    let text = serde_json::to_vec(&Founding { known: false }).unwrap_or_default();
    if let Err(error) = stream.respond(Bytes::from(text)).await {
        tracing::debug!(peer = %peer.daemon, %error, "an answer did not arrive");
    }
}

/// The path of the marker that a daemon has run before.
pub(crate) fn mark(config: &Config) -> PathBuf {
    config.path.with_file_name(MARK)
}

/// Whether the directory holds a log. Other content is ignored: entries in a file system's root, leftovers of storage
/// snapshots, and a joiner's record of the lineage that it joins.
pub(super) fn holds_log(data: &Path) -> Result<bool, FoundingError> {
    let log = hanse_raft::directories::log_directory(data);
    match fs::read_dir(&log) {
        Ok(mut entries) => Ok(entries.next().is_some()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(source) => Err(FoundingError::Disk { path: log, source }),
    }
}

/// The marker file beside the configuration.
pub(crate) const MARK: &str = "hansed.started";
/// Timeout for another daemon's response.
const ASK_MAX: Duration = Duration::from_secs(1);
const PAUSE: Duration = Duration::from_millis(100);
const TELL_EVERY: Duration = Duration::from_secs(10);
const QUESTION_BYTES_MAX: usize = 1024;

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use hanse_base::id::{DaemonId, GroupId};

    use super::{Founding, holds_log, judge};
    use crate::config::Config;
    use crate::testing::config;

    /// A region of so many founders, of which this daemon is the first, and one daemon elsewhere.
    fn region(founders: u64) -> Config {
        let mut config = config();
        let own = config.own().clone();
        for number in 1..founders {
            let mut member = own.clone();
            (member.daemon, member.name) = (DaemonId(100 + number), format!("eu-{}", number + 1));
            config.members.push(member);
        }
        config
    }

    fn left(config: &Config, responses: &[(u64, bool)], asked_by: &[u64]) -> Option<usize> {
        let responses: Vec<_> =
            responses.iter().map(|(id, known)| (DaemonId(*id), Founding { known: *known })).collect();
        judge(config, &responses, &asked_by.iter().copied().map(DaemonId).collect::<BTreeSet<_>>()).ok()
    }

    #[test]
    fn so_many_founders_are_heard_that_no_majority_is_missed() {
        let cases = [
            (1, &[][..], Some(0)),
            (1, &[(8, false)], Some(0)),
            (3, &[], Some(2)),
            (3, &[(101, false), (8, false)], Some(1)),
            (3, &[(101, false), (102, false)], Some(0)),
            (5, &[(101, false), (102, false)], Some(1)),
            (5, &[(101, false), (102, false), (104, false)], Some(0)),
        ];
        for (founders, responses, expected) in cases {
            assert_eq!(left(&region(founders), responses, &[]), expected, "{founders}: {responses:?}");
        }
    }

    #[test]
    fn a_learner_is_no_founder() {
        let mut config = region(4);
        config.learners.insert(DaemonId(103));
        assert_eq!(left(&config, &[(101, false), (103, false)], &[]), Some(1), "it was in no majority");
        assert_eq!(left(&config, &[(103, true)], &[]), None, "it can know a founder that has lost its disk");
        let mut config = region(2);
        config.learners.insert(DaemonId(101));
        assert_eq!(left(&config, &[], &[]), Some(0), "the only voter does not wait for it");
        config.daemon = DaemonId(101);
        assert_eq!(left(&config, &[(8, true)], &[]), Some(1), "other regions may know the group before it starts");
        assert_eq!(left(&config, &[(7, false), (8, true)], &[]), Some(0));
        assert_eq!(left(&config, &[(7, true)], &[]), None);
    }

    #[test]
    fn only_a_log_tells_that_a_disk_is_not_a_new_one() {
        let directory = tempfile::tempdir().unwrap();
        let data = directory.path().join("data");
        assert!(!holds_log(&data).unwrap());
        std::fs::create_dir(&data).unwrap();
        crate::replica::lineage::write(&data, &GroupId::new("eu-0000000000000001").unwrap()).unwrap();
        for name in ["lost+found", "log", "snapshot", ".snapshot"] {
            std::fs::create_dir(data.join(name)).unwrap();
            assert!(!holds_log(&data).unwrap(), "{name}");
        }
        std::fs::write(data.join("log/00000000000000000001.log"), "").unwrap();
        assert!(holds_log(&data).unwrap());
    }

    #[test]
    fn one_who_knows_the_daemon_stops_it_unless_both_began_together() {
        assert_eq!(left(&region(1), &[(8, true)], &[]), None, "another region holds documents of the group");
        assert_eq!(left(&region(3), &[(101, true), (102, false)], &[102]), None);
        assert_eq!(left(&region(3), &[(101, true), (102, true)], &[101, 102]), Some(0));
        let mut joined = region(3);
        joined.joined = true;
        assert_eq!(left(&joined, &[], &[]), Some(1));
        assert_eq!(left(&joined, &[(101, false)], &[]), Some(0));
        assert_eq!(left(&joined, &[(101, true)], &[]), None);
        assert_eq!(
            left(&joined, &[(101, false), (8, true)], &[]),
            Some(0),
            "other regions know the group of who joins it"
        );
    }
}
