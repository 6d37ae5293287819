//! Shows what a start would do in each cluster. It changes no cluster, stores no identity, and does not contact Hanse.

use std::path::Path;

use futures_util::{StreamExt, stream};
use serde::Serialize;

use crate::cluster::Contexts;
use crate::error::AgentError;
use crate::identity::Store;

/// The most clusters that are examined at a time.
const CONCURRENCY_MAX: usize = 32;

/// The plan for one cluster.
#[derive(Debug, Serialize)]
pub struct Plan {
    /// The name of its workspace.
    pub name: String,
    /// Its context; `None` for the cluster that the agent runs in.
    pub context: Option<String>,
    /// Its version of Kubernetes; empty if there is a problem.
    pub version: String,
    /// The ClusterRoleBindings that the agent would create.
    pub bindings: Vec<String>,
    /// The reason why the agent could not use it.
    pub problem: Option<String>,
}

/// Examines the clusters that an agent with this name and this stored identity would offer.
///
/// # Errors
/// The kubeconfig is unusable.
pub async fn plans(
    kubeconfig: Option<&Path>,
    contexts: &[String],
    agent: &str,
    store: &Store,
) -> Result<Vec<Plan>, AgentError> {
    let contexts = Contexts::read(kubeconfig, contexts)?;
    let earlier = store.load(&contexts).await.ok().flatten().map(|stored| stored.names).unwrap_or_default();
    let plans = stream::iter(contexts.clusters(agent, &earlier)).map(|(name, cluster)| async move {
        let examined = cluster.examine().await;
        let problem = examined.as_ref().err().cloned();
        let (version, bindings) = examined.unwrap_or_default();
        Plan { name, context: cluster.session.context().map(str::to_owned), version, bindings, problem }
    });
    Ok(plans.buffered(CONCURRENCY_MAX).collect().await)
}
