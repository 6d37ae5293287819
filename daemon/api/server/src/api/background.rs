//! The server's background work, which the daemon starts.

use std::sync::Arc;

use tokio::sync::watch;

use crate::api::Api;
use hanse_api_context::services::Services;
use hanse_api_export::cache::reconciler::CacheReconciler;
use hanse_api_export::reconciler::ExportReconciler;
use hanse_api_mount::reconciler::MountReconciler;
use hanse_api_publication::lag::Lags;
use hanse_api_workspace::handover::Mover;
use hanse_api_workspace::handover::migration::Migrator;

impl Api {
    /// The reconciler of exports and bindings, for the group's leader to run.
    #[must_use]
    pub fn export_reconciler(&self) -> ExportReconciler {
        ExportReconciler::new(Arc::clone(&self.services))
    }

    /// The reconciler of cached resources, for the group's leader to run.
    #[must_use]
    pub fn cache_reconciler(&self) -> CacheReconciler {
        CacheReconciler::new(Arc::clone(&self.services))
    }

    /// Records in the group which exports providers watch on this daemon, until `stop` is set. Every daemon runs it.
    pub async fn record_providers(self: Arc<Self>, mut stop: watch::Receiver<bool>) {
        tokio::select! {
            biased;
            _ = stop.wait_for(|stop| *stop) => {}
            () = hanse_api_export::presence::keep_renewed(&self.services) => {}
        }
    }

    /// The lag of the copies of other groups' publications. Every daemon runs [`Lags::watch`] for each of those groups.
    #[must_use]
    pub fn lags(&self) -> &Arc<Lags> {
        &self.services.policies.lags
    }

    /// The reconciler of moves between regions, for the group's leader to run.
    #[must_use]
    pub fn move_reconciler(&self) -> Mover {
        Mover::new(Arc::clone(&self.services))
    }

    /// The reconciler of LogicalClusterMigrations, for the group's leader to run.
    #[must_use]
    pub fn migration_reconciler(&self) -> Migrator {
        Migrator::new(Arc::clone(&self.services))
    }

    /// The reconciler of mounted clusters, for the group's leader to run.
    #[must_use]
    pub fn mount_reconciler(&self) -> MountReconciler {
        let Services { tunnels, federation, clock, random, egress, .. } = &*self.services;
        let (tunnels, egress) = (Arc::clone(tunnels), Arc::clone(egress));
        MountReconciler::new(tunnels, Arc::clone(federation), Arc::clone(clock), Arc::clone(random), egress)
    }
}
