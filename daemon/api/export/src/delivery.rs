//! The daemon's part in exports whose objects an agent delivers to a real cluster. `hanse_delivery` has the terms.
//!
//! The agent does the delivery, as a provider at the export's URL. The daemon lets it in ([`agent`]), keeps the
//! binding's record (`binding`), guards the write path (`write`), and asks the cluster to judge a write (`dry_run`).
//! A binding of workloads can go to another cluster (`moving`).
//! A cluster that is away shows as such (`away`). One that its provider has declared lost holds nothing back (`lost`).

pub mod agent;
pub(crate) mod away;
pub(crate) mod binding;
mod defaults;
mod dry_run;
pub(crate) mod lost;
mod moving;
mod warning;
pub(crate) mod write;

use hanse_base::id::ClusterId;
use hanse_delivery::errand::{Errand, Purpose};
use hanse_delivery::plan::Plan;
use hanse_store::drill::is_drill;
use hanse_store::state::State;

use crate::offer::Offer;
use hanse_api_context::services::Services;
use hanse_api_kinds::binding::Binding;

/// A binding of an export that names clusters.
pub struct Delivery {
    /// The export's plan.
    pub plan: Plan,
    export: String,
    cluster: Option<String>,
}

impl Delivery {
    /// `None` for a binding of an ordinary export.
    pub fn of(services: &Services, state: &State, binding: &Binding) -> Option<Self> {
        let plan = Plan::of(&Offer::named(services, state, &binding.export)?.object)?;
        Some(Self { plan, export: binding.export.clone(), cluster: binding.cluster.clone() })
    }

    /// The name of the binding's cluster, and the id of its mounted workspace.
    ///
    /// # Errors
    /// A message for the consumer.
    pub fn destination(&self, consumer: &ClusterId) -> Result<(&str, ClusterId), String> {
        if is_drill(consumer.as_str()) {
            return Err("the workspace is a drill, which no cluster sees".to_owned());
        }
        let name = self.cluster.as_deref();
        let mount = name.and_then(|name| ClusterId::new(&self.plan.clusters.get(name)?.mount).ok());
        name.zip(mount).ok_or_else(|| binding::without_cluster(&self.plan, name))
    }

    /// Whether the provider has declared the binding's cluster lost.
    #[must_use]
    pub fn is_lost(&self) -> bool {
        self.plan.has_lost(self.cluster.as_deref())
    }

    /// An errand for the binding's workspace.
    pub fn errand(&self, consumer: &ClusterId, purpose: Purpose) -> Errand {
        Errand { export: self.export.clone(), consumer: consumer.to_string(), purpose }
    }
}
