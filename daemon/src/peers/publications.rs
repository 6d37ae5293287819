//! Follows the publications of every other region, as regions come and go.

use std::sync::Arc;

use futures_util::future::join_all;
use hanse_api_http::federation::Federation;
use hanse_api_http::limits::WorkspaceLimits;
use hanse_api_publication::copy;
use hanse_api_publication::follower::Follower;
use hanse_api_publication::lag::Lags;
use hanse_base::clock::Clock;
use hanse_base::id::GroupId;
use tokio::sync::watch;

use crate::config::region_of;
use crate::peers::directory::Directories;

/// What a daemon needs for it.
#[derive(Clone)]
pub(crate) struct Publications {
    pub(crate) federation: Arc<dyn Federation>,
    pub(crate) directories: Directories,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) limits: WorkspaceLimits,
}

impl Publications {
    /// Finds out how far each copy is behind, until `stop` changes. Every daemon runs it.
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

    /// Keeps the copies, until it is dropped. The leader runs it.
    pub(crate) async fn follow(self) {
        let follower = |group| Follower::new(Arc::clone(&self.federation), Arc::clone(&self.clock), group, self.limits);
        let mut changes = self.directories.changes();
        loop {
            changes.mark_unchanged();
            let others = self.others();
            let state = self.federation.local().view();
            let gone: Vec<_> = copy::groups(&state)
                .into_iter()
                .filter(|group| state.membership().removed_regions().contains(&region_of(group)))
                .collect();
            drop(state);
            for group in gone {
                if let Err(error) = follower(group).forget().await {
                    tracing::debug!(%error, "the copy of a removed region stays until the next term");
                }
            }
            let following = async {
                join_all(others.into_iter().map(|group| follower(group).run())).await;
                std::future::pending::<()>().await;
            };
            tokio::select! {
                () = following => {}
                changed = changes.changed() => if changed.is_err() { return },
            }
        }
    }
}
