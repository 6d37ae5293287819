//! Serves what a daemon asks for a consumer within a user's request: a dry run, an action, or a request to an ordered
//! cluster. Any process of the agent does this, also one without the Lease.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hanse_delivery::errand::{Errand, Verdict};
use http::Method;
use serde_json::Value;

use super::api::Failure;
use super::ask::Question;
use super::copy::{Draft, own_stamp};
use super::namespace::expect_own;
use super::object::{field, is_deleting};
use super::pass::{Pass, Stop};
use super::prefix::name_in_cluster;
use super::summary::OrderSummary;
use super::syncer::Syncer;
use super::table::Key;
use crate::cluster::Cluster;
use crate::consent::Resource;

/// How long an errand waits for the tables of a syncer that has just started.
const START_TIMEOUT: Duration = Duration::from_secs(2);
/// The deepest order. The JSON parser takes 128 levels, and `managedFields` need some.
const DEPTH_MAX: usize = 100;

/// An errand, with the syncer of its export.
pub(crate) struct Assignment<'a> {
    syncer: Arc<Syncer>,
    consumer: &'a str,
}

/// An action that may go to the cluster.
pub(crate) struct Action {
    /// The path in the cluster.
    pub(crate) path: String,
    /// The user to impersonate.
    pub(crate) user: String,
    /// For an action on an order: its kind, namespace and name.
    order: Option<(usize, String, String)>,
    target: String,
}

impl<'a> Assignment<'a> {
    /// # Errors
    /// A message for the user.
    pub(crate) async fn of(cluster: &Cluster, errand: &'a Errand) -> Result<Self, String> {
        let syncer = cluster.syncers.get(&errand.export).ok_or("its owner has not consented to this export")?;
        let filled = tokio::time::timeout(START_TIMEOUT, syncer.filled()).await;
        filled.or(Err("its agent has not read it yet"))?;
        Ok(Self { syncer, consumer: &errand.consumer })
    }

    /// The cluster's name as consumers know it.
    pub(crate) fn cluster_name(&self) -> &str {
        &self.syncer.consent.cluster
    }

    /// As [`Syncer::ordered_cluster`].
    pub(crate) async fn ordered_cluster(&self, namespace: &str, name: &str) -> Result<Arc<Cluster>, String> {
        self.syncer.ordered_cluster(self.consumer, namespace, name).await
    }

    /// Tries an order in the cluster, and changes nothing.
    ///
    /// # Errors
    /// The cluster has given no verdict.
    pub(crate) async fn dry_run(&self, resource: &str, body: &[u8]) -> Result<Verdict, String> {
        let order = serde_json::from_slice(body).ok().filter(|order| depth(order) <= DEPTH_MAX);
        let Some(order) = order else {
            return Ok(Verdict {
                refusal: Some(format!("it is nested more than {DEPTH_MAX} levels deep")),
                ..Verdict::default()
            });
        };
        self.verdict(field(&order, "namespace"), self.try_order(resource, &order).await)
    }

    /// As `Purpose::Decode`.
    ///
    /// # Errors
    /// The cluster has given no verdict.
    pub(crate) async fn decode(
        &self,
        resource: &str,
        place: (&str, Option<&str>),
        body: Bytes,
    ) -> Result<Verdict, String> {
        let consent = &self.syncer.consent;
        let resource =
            consent.orders.iter().chain(&consent.asked).find(|own| own.name() == resource && consent.has_workloads());
        let resource = resource.ok_or("the cluster's owner has not consented to this kind")?;
        self.verdict(place.0, self.syncer.decode(self.consumer, resource, place, body).await)
    }

    /// As `Purpose::Leftovers`.
    ///
    /// # Errors
    /// The cluster does not answer.
    pub(crate) async fn leftovers(&self) -> Result<Vec<String>, String> {
        let pass = Pass::of(&self.syncer, self.consumer).ok_or("its agent has not read the workspace yet")?;
        pass.leftovers(&pass.binding).await.map_err(|failure| failure.to_string())
    }

    /// The user as whom a request may read classes, if its path is that of such a resource or of one of its objects.
    pub(crate) fn reader_of_classes(&self, path: &str) -> Option<String> {
        let is_meant = |class: &Resource| match path.strip_prefix(&class.collection("")) {
            Some(rest) => rest.is_empty() || rest.strip_prefix('/').is_some_and(|name| !name.contains(['/', '%'])),
            None => false,
        };
        self.syncer.consent.classes.iter().any(is_meant).then(|| self.syncer.consent.user())
    }

    /// `None` unless the consent allows the request.
    pub(crate) fn question(&self, method: &Method, path: &str) -> Option<Question> {
        Question::of(&self.syncer, self.consumer, method, path).filter(|_| self.syncer.consent.has_workloads())
    }

    fn verdict(&self, namespace: &str, tried: Result<Verdict, Stop>) -> Result<Verdict, String> {
        // A user is not to see the namespace for dry runs.
        let shown = |text: &str| text.replace(&self.syncer.consent.dry_run_namespace(), namespace);
        match tried {
            Ok(verdict) => Ok(Verdict { warnings: verdict.warnings.iter().map(|own| shown(own)).collect(), ..verdict }),
            Err(Stop::Refused { message, causes, is_forbidden, .. }) => {
                let is_forbidden = is_forbidden && self.syncer.consent.has_workloads();
                Ok(Verdict { refusal: Some(shown(&message)), is_forbidden, causes, ..Verdict::default() })
            }
            Err(Stop::Failed(failure)) => Err(shown(&failure.to_string())),
        }
    }

    async fn try_order(&self, resource: &str, order: &Value) -> Result<Verdict, Stop> {
        let (syncer, consumer, namespace) = (&*self.syncer, self.consumer, field(order, "namespace"));
        let unknown = || Stop::refused("Refused", format!("the cluster's owner has not consented to {resource}"));
        let resource = syncer.consent.orders.iter().find(|own| own.name() == resource).ok_or_else(unknown)?;
        let limited = match Pass::of(syncer, consumer) {
            Some(pass) => Box::pin(pass.visit(namespace).carry_changed_limits()).await?,
            None => None,
        };
        let name = syncer.prefix(consumer).map(|prefix| name_in_cluster(&prefix, namespace)).transpose()?;
        let found = name.and_then(|name| Some((syncer.namespaces.get(&Key::new("", "", &name))?, name)));
        if let Some((found, name)) = &found {
            expect_own(name, found, consumer, namespace)?;
        }
        let own = found.filter(|(found, _)| found.template.is_some() && !found.is_deleting).map(|(_, name)| name);
        // The table may lack a namespace that has just been made for its limits.
        let own = own.or(limited);
        let mut copy = match &own {
            Some(target) => syncer.cluster.get(&resource.path(target, field(order, "name"))).await?,
            None => None,
        };
        // The order will get a new copy.
        let own = own.filter(|_| copy.take_if(|copy| is_deleting(copy)).is_none());
        let target = own.clone().unwrap_or_else(|| syncer.consent.dry_run_namespace());
        let summary = OrderSummary::of(order, resource, &syncer.consent);
        let draft =
            Draft { syncer, consumer, resource, order, summary: &summary, target: &target, copy: copy.as_ref() };
        let stamp = draft.stamp()?;
        if own.is_some() {
            draft.check_named(stamp.as_ref()).await?;
        }
        let desired = draft.unconditional(stamp.map(|stamp| stamp.named).unwrap_or_default())?;
        if syncer.consent.has_workloads() {
            match draft.try_workload(&desired).await {
                // The order may lack what the cluster has just assigned, or the copy may have changed. The apply decides.
                Err(Stop::Refused { .. } | Stop::Failed(Failure::Status(409, _))) if copy.is_some() => {}
                tried => return tried,
            }
        }
        let (_, warnings) = draft.write(&syncer.cluster, &desired, true).await?;
        Ok(Verdict { warnings, ..Verdict::default() })
    }

    /// Checks that a path names an action on an object of the consumer. `None` if it does not.
    ///
    /// # Errors
    /// The cluster does not answer.
    pub(crate) async fn action(&self, path: &str) -> Result<Option<Action>, String> {
        let (syncer, segments) = (&*self.syncer, path.splitn(9, '/').collect::<Vec<_>>());
        let ["", "apis", group, version, "namespaces", namespace, plural, name, action] = segments[..] else {
            return Ok(None);
        };
        let is_consented = syncer.consent.actions.iter().any(|own| own == group) && !action.is_empty();
        let own = syncer.own_namespace(self.consumer, namespace).filter(|_| is_consented && !path.contains('%'));
        let Some((target, _)) = own else { return Ok(None) };
        let kind = syncer.consent.orders.iter().position(|own| own.plural == plural);
        let is_own = match kind.map(|kind| &syncer.consent.orders[kind]) {
            Some(resource) => {
                let copy =
                    syncer.cluster.get(&resource.path(&target, name)).await.map_err(|failure| failure.to_string())?;
                copy.is_some_and(|copy| own_stamp(&copy, resource, self.consumer).is_some())
            }
            // The daemon has checked that the workspace has its mirror.
            None => syncer.consent.products.iter().any(|own| own.plural == plural),
        };
        Ok(is_own.then(|| Action {
            path: format!("/apis/{group}/{version}/namespaces/{target}/{plural}/{name}/{action}"),
            user: syncer.consent.user(),
            order: kind.map(|kind| (kind, namespace.to_owned(), name.to_owned())),
            target,
        }))
    }

    /// Gives the order what the action has changed in its copy, before the user gets the response. Otherwise his next
    /// change could undo the action. If this fails, the watch of the copy does the same a moment later.
    pub(crate) async fn conclude(&self, action: &Action) {
        let Some(((kind, namespace, name), pass)) = action.order.as_ref().zip(Pass::of(&self.syncer, self.consumer))
        else {
            return;
        };
        let visit = pass.visit(namespace);
        for _ in 0..3 {
            let Ok(Some(mut pair)) = visit.read(*kind, name).await else { return };
            if visit.take_back(&mut pair, &action.target).await.err().is_none_or(|failure| failure.code() != Some(409))
            {
                return;
            }
        }
    }
}

fn depth(value: &Value) -> usize {
    match value {
        Value::Array(list) => 1 + list.iter().map(depth).max().unwrap_or_default(),
        Value::Object(fields) => 1 + fields.values().map(depth).max().unwrap_or_default(),
        _ => 0,
    }
}
