//! The mount of an ordered cluster. It is a mount [by URL](crate::by_url) whose object is an order, and whose URL leads
//! to the agent that has delivered the order. That agent holds the ordered cluster's kubeconfig.
//!
//! A tenant can write any such URL. That opens nothing: the agent looks for the order only in the namespaces of the
//! mount's parent, and daemons take the parent from the tree.

use hanse_base::id::ClusterId;
use hanse_delivery::order::{MOUNTED, condition};
use hanse_delivery::plan::Plan;
use hanse_schema::export::shown_name;
use hanse_schema::metadata;
use hanse_store::state::State;
use serde_json::Value;

use crate::object::{self, Mount};
use hanse_api_kinds::crds::CrdCache;
use hanse_api_publication::excerpt::EXPORTS;

const SCHEME: &str = "order://";

/// The order that a mount leads to.
pub struct OrderedCluster {
    /// `<logical cluster>:<name>`.
    pub export: String,
    /// The name of the provider's cluster in the export's plan.
    cluster: String,
    /// The parent of the mounted workspace.
    pub consumer: ClusterId,
    /// The order's namespace.
    pub namespace: String,
    /// The order's name.
    pub name: String,
}

impl OrderedCluster {
    /// Reads the URL of a mount below `consumer`.
    pub(crate) fn at(url: &str, consumer: &ClusterId) -> Option<Self> {
        let [export, cluster, namespace, name] = url.strip_prefix(SCHEME)?.split('/').collect::<Vec<_>>()[..] else {
            return None;
        };
        let [export, cluster, namespace, name] = [export, cluster, namespace, name].map(str::to_owned);
        Some(Self { export, cluster, consumer: consumer.clone(), namespace, name })
    }

    /// The mount of the provider's cluster.
    ///
    /// # Errors
    /// A message for the consumer.
    pub fn host(&self, state: &State) -> Result<Mount, String> {
        let id = plan(state, &self.export).and_then(|mut plan| plan.clusters.remove(&self.cluster));
        let mount = id.and_then(|id| Mount::of(state, &ClusterId::new(&id.mount).ok()?).ok());
        mount.ok_or_else(|| format!("its provider no longer offers the cluster {}", self.cluster))
    }
}

/// The URL of an order that yields a cluster, or why it has none yet. `None` if the object is no such order.
pub(crate) fn url(
    state: &State,
    crds: &CrdCache,
    consumer: &ClusterId,
    storage: &str,
    order: &Value,
) -> Option<Result<String, String>> {
    let bindings = crds.bindings(state, consumer);
    let binding = bindings.holding(storage)?;
    let cluster = binding.cluster.as_deref()?;
    plan(state, &binding.export)?.mounts.filter(|resource| resource == shown_name(storage))?;
    let (namespace, name, mounted) = (metadata::namespace(order), metadata::name(order), condition(order, MOUNTED));
    Some(match mounted["status"] == "True" {
        true => Ok(format!("{SCHEME}{}/{cluster}/{namespace}/{name}", binding.export)),
        false => Err(mounted["message"].as_str().unwrap_or("it has not been delivered yet").to_owned()),
    })
}

fn plan(state: &State, export: &str) -> Option<Plan> {
    let (provider, name) = export.rsplit_once(':')?;
    Plan::of(&object::get(state, EXPORTS, &ClusterId::new(provider).ok()?, name)?)
}
