//! Mirrors the publications of every other region, as regions join and leave.

use std::sync::Arc;

use futures_util::future::{join, join_all};
use hanse_api_http::federation::Federation;
use hanse_api_http::limits::WorkspaceLimits;
use hanse_api_publication::copy;
use hanse_api_publication::lag::Lags;
use hanse_api_publication::mirror::{CopyRemoval, PublicationMirror};
use hanse_base::clock::Clock;
use hanse_base::id::GroupId;
use hanse_runner::runner::Runner;
use tokio::sync::watch;

use crate::peers::directory::Directories;

/// The dependencies of the publication tasks.
#[derive(Clone)]
pub(crate) struct Publications {
    pub(crate) federation: Arc<dyn Federation>,
    pub(crate) directories: Directories,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) limits: WorkspaceLimits,
}

impl Publications {
    /// Measures the lag of each copy until `stop` is set. Every daemon runs it.
    pub(crate) async fn watch(self, lags: Arc<Lags>, mut stop: watch::Receiver<bool>) {
        let mut changes = self.directories.changes();
        loop {
            changes.mark_unchanged();
            let watching = async {
                join_all(self.others().into_iter().map(|group| lags.watch(&*self.federation, group))).await;
                std::future::pending::<()>().await;
            };
            tokio::select! {
                () = watching => {}
                _ = stop.wait_for(|stop| *stop) => return,
                changed = changes.changed() => if changed.is_err() { return },
            }
        }
    }

    fn others(&self) -> Vec<GroupId> {
        self.federation.regions().into_iter().filter(|region| !region.local).map(|region| region.group).collect()
    }

    /// Mirrors each other region while this daemon leads, and deletes the copies of removed regions.
    pub(crate) async fn follow(self, runner: Runner) {
        runner.while_leading(|| self.follow_for_term(&runner)).await;
    }

    async fn follow_for_term(&self, runner: &Runner) {
        let follower =
            |group| PublicationMirror::new(Arc::clone(&self.federation), Arc::clone(&self.clock), group, self.limits);
        let mut changes = self.directories.changes();
        loop {
            changes.mark_unchanged();
            let others = self.others();
            let gone = copy::of_removed_regions(&self.federation.local().read_local());
            let removals = join_all(gone.into_iter().map(|group| runner.drive(CopyRemoval(follower(group)))));
            let mirrors = join_all(others.into_iter().map(|group| runner.drive(follower(group))));
            let following = async {
                join(removals, mirrors).await;
                std::future::pending::<()>().await;
            };
            tokio::select! {
                () = following => {}
                changed = changes.changed() => if changed.is_err() { return },
            }
        }
    }
}
