//! Delivers one order: applies or deletes its copy, and reports the copy's status back.

use hanse_delivery::order::{
    Condition, DELETING, DELIVERED, FINALIZER, MOUNTED, condition, propagation, put_condition,
};
use serde_json::{Value, json};

use super::api::Failure;
use super::assigned::written_back;
use super::copy::{Draft, own_stamp};
use super::events::subject;
use super::object::{digest, field, finalizers, is_deleting, metadata_patch, now};
use super::pass::{Pass, Stop, Visit};
use super::prefix::name_in_cluster;
use super::queue::Task;
use super::status;
use super::summary::{BindingSummary, OrderSummary, is_mirror};
use super::table::Key;
use super::workload::Facts;
use crate::consent::Resource;

/// An order whose task has failed so often shows why.
const FAILURES_SHOWN: u32 = 5;

/// What is left to write to an order after its delivery.
pub(super) struct Report {
    pub(super) kind: usize,
    order: Value,
    /// Only if it is the consumer's.
    pub(super) copy: Option<Value>,
    /// `None` for an order whose copy is gone, and whose finalizer is to be removed.
    delivered: Option<Condition>,
    /// The failure to return once the condition is written.
    failure: Option<Failure>,
    /// Whether something has happened in the cluster that may have more effects there.
    pub(super) is_news: bool,
    /// Whether the namespace must be surveyed before the report is written.
    pub(super) needs_survey: bool,
}

/// An order and the object with its name in the cluster, as last read or written.
pub(super) struct Pair<'a> {
    pub(super) resource: &'a Resource,
    pub(super) order: Value,
    pub(super) copy: Option<Value>,
}

impl Visit<'_> {
    /// Whether the tables show nothing to do for an order. An absent order needs nothing, whatever the cluster holds.
    pub(super) fn agrees(&self, kind: usize, name: &str) -> bool {
        let Pass { syncer, consumer, region, .. } = self.pass;
        let Some(order) = region.orders[kind].get(&Key::new(consumer, self.namespace, name)) else { return true };
        if order.is_deleting {
            return !order.has_finalizer;
        }
        if let Some(left) = order.facts.time_left() {
            let task =
                Task::Order { namespace: self.namespace.to_owned(), kind, name: name.to_owned(), is_forced: true };
            syncer.queue.add_after(consumer, task, left);
        }
        let Some(target) = self.settled_name() else { return order.facts.is_finished };
        syncer.copies[kind].get(&Key::new("", &target, name)).map_or(order.facts.is_finished, |copy| {
            order.has_finalizer
                && !copy.is_deleting
                && (&copy.stamp.uid, copy.stamp.content, copy.status) == (&order.uid, order.content, order.status)
                && self.has_current_inputs(&order, &copy.stamp)
                && order.arrival == Some(self.arrival(&target, &order))
        })
    }

    /// The message of an order that has arrived.
    fn arrival(&self, target: &str, order: &OrderSummary) -> String {
        let Pass { syncer, .. } = self.pass;
        let mut unclaimed: Vec<&str> = order.named.iter().map(|own| &*syncer.related[own.kind].plural).collect();
        unclaimed.retain(|plural| !self.pass.may_use(plural));
        unclaimed.dedup();
        let place = format!("in namespace {target} of cluster {}", syncer.consent.cluster);
        if order.facts.has_unnamed_pull_secret {
            return format!(
                "{place}, but an image pull Secret has no name. Hanse 0.3.0 has lost such names: replace the object with its manifest"
            );
        }
        match unclaimed.join(",") {
            none if none.is_empty() => place,
            plurals => {
                format!("{place}, without the {plurals} that it names: `hanse api bind --accept {plurals}` allows them")
            }
        }
    }

    /// Reads the copy, and then the order. `None` if there is no order.
    pub(super) async fn read(&self, kind: usize, name: &str) -> Result<Option<Pair<'_>>, Stop> {
        let Pass { syncer, cluster, workspace, .. } = self.pass;
        let resource = &syncer.consent.orders[kind];
        let copy = match name_in_cluster(&self.pass.claim_prefix().await?, self.namespace) {
            Ok(target) => cluster.get(&resource.path(&target, name)).await?,
            Err(_) => None,
        };
        let order = workspace.get(&resource.path(self.namespace, name)).await?;
        Ok(order.filter(|order| !is_mirror(order)).map(|order| Pair { resource, order, copy }))
    }

    pub(super) async fn deliver(
        &self,
        kind: usize,
        name: &str,
        task: &Task,
        is_forced: bool,
    ) -> Result<Option<Report>, Stop> {
        let Pass { syncer, consumer, .. } = self.pass;
        let Some(mut pair) = self.read(kind, name).await? else { return Ok(None) };
        if syncer.consent.has_workloads() && !is_deleting(&pair.order) {
            let facts = Facts::of(&pair.order, &pair.resource.kind);
            if facts.time_left().is_some_and(|left| left.is_zero()) {
                self.pass.workspace.delete_unchanged(&pair.resource.path(self.namespace, name), &pair.order).await?;
                return Ok(None);
            }
            // A Job runs once.
            if facts.is_finished && pair.copy.is_none() {
                return Ok(None);
            }
        }
        let version = |pair: &Pair<'_>| pair.copy.as_ref().map(|copy| field(copy, "resourceVersion").to_owned());
        let before = version(&pair);
        let result = match is_deleting(&pair.order) {
            true if !finalizers(&pair.order).any(|own| own == FINALIZER) => return Ok(None),
            true => Box::pin(self.withdraw(kind, &pair)).await,
            false => Box::pin(self.apply(&mut pair, is_forced)).await.map(Some),
        };
        let (delivered, failure) = match result {
            Ok(delivered) => (delivered, None),
            Err(Stop::Refused { reason, message, .. }) => (Some(Condition::unmet(reason, &message)), None),
            Err(Stop::Failed(failure))
                if syncer.queue.failures(consumer, task) >= FAILURES_SHOWN && failure.code() != Some(409) =>
            {
                (Some(Condition::unmet("Retrying", &failure.to_string())), Some(failure))
            }
            Err(stop) => return Err(stop),
        };
        let is_written = version(&pair) != before;
        let copy = pair.copy.filter(|copy| own_stamp(copy, pair.resource, consumer).is_some());
        let has_new_status =
            copy.as_ref().is_some_and(|copy| status::fingerprint(copy) != status::fingerprint(&pair.order));
        let is_changed = has_new_status && delivered.as_ref().is_some_and(|own| own.is_true) && !is_written;
        let needs_survey =
            (delivered.is_none() || has_new_status && before.is_some()) && !syncer.consent.has_workloads();
        let is_news = is_written || is_changed && !is_forced || delivered.is_none();
        Ok(Some(Report { kind, order: pair.order, copy, delivered, failure, is_news, needs_survey }))
    }

    async fn apply(&self, pair: &mut Pair<'_>, is_forced: bool) -> Result<Condition, Stop> {
        let Pass { syncer, cluster, workspace, .. } = self.pass;
        let path = pair.resource.path(self.namespace, field(&pair.order, "name"));
        if !finalizers(&pair.order).any(|own| own == FINALIZER) {
            let all: Value = finalizers(&pair.order).chain([FINALIZER]).collect();
            pair.order = workspace.merge(&path, &metadata_patch(&pair.order, json!({"finalizers": all}))).await?;
        }
        let target = self.settle().await?;
        if is_forced || syncer.consent.has_workloads() {
            self.take_back(pair, &target).await?;
        }
        let summary = OrderSummary::of(&pair.order, pair.resource, &syncer.consent);
        let draft = self.draft(pair, &summary, &target);
        let stamp = draft.stamp()?;
        if draft.copy.is_some_and(is_deleting) {
            return Err(Stop::refused(
                "CopyTerminating",
                "the cluster is deleting its copy; a new one follows".to_owned(),
            ));
        }
        let is_current = stamp.as_ref().is_some_and(|stamp| {
            (&stamp.uid, stamp.content) == (&summary.uid, summary.content) && self.has_current_inputs(&summary, stamp)
        });
        if is_forced || !is_current {
            draft.check_named(stamp.as_ref()).await?;
            draft.content()?;
            Box::pin(self.carry_changed_limits()).await?;
            if let Some(account) = summary.facts.account.as_deref() {
                self.carry_account_once(&target, account).await?;
            }
            let (named, recorded) = self.carry_inputs(&draft).await?;
            let written = draft.write(cluster, &draft.desired(named)?, false).await;
            pair.order = recorded.unwrap_or_else(|| pair.order.take());
            pair.copy = Some(written?.0);
        }
        if let Some(copy) = pair.copy.as_ref().filter(|_| syncer.consent.has_workloads()) {
            let order = written_back(&pair.order, copy, syncer.is_autoscaled(&pair.order, copy));
            if order != pair.order {
                pair.order = workspace.update(&path, &order).await?;
            }
        }
        Ok(Condition::met("Applied", &self.arrival(&target, &summary)))
    }

    fn draft<'b>(&'b self, pair: &'b Pair<'_>, summary: &'b OrderSummary, target: &'b str) -> Draft<'b> {
        let Pass { syncer, consumer, .. } = self.pass;
        Draft {
            syncer,
            consumer,
            resource: pair.resource,
            order: &pair.order,
            summary,
            target,
            copy: pair.copy.as_ref(),
        }
    }

    /// Writes changed fields of the copy to the order, so that they are not set back. An action such as `start` changes the
    /// copy for the user, and an autoscaler in the cluster does so with a workload.
    pub(super) async fn take_back(&self, pair: &mut Pair<'_>, target: &str) -> Result<(), Failure> {
        let consent = &self.pass.syncer.consent;
        let summary = OrderSummary::of(&pair.order, pair.resource, consent);
        if let Some(order) = self.draft(pair, &summary, target).taken_back() {
            let path = pair.resource.path(self.namespace, field(&order, "name"));
            pair.order = self.pass.workspace.update(&path, &order).await?;
        }
        Ok(())
    }

    /// Deletes the copy of an order that is being deleted. Returns what the order waits for; `None` for nothing.
    async fn withdraw(&self, kind: usize, pair: &Pair<'_>) -> Result<Option<Condition>, Stop> {
        let (Pass { syncer, consumer, cluster, .. }, order) = (self.pass, &pair.order);
        // Another finalizer protects the order, and so its copy.
        let others: Vec<&str> = finalizers(order).filter(|own| *own != FINALIZER).collect();
        if !others.is_empty() {
            let why = format!("its copy stays until these finalizers are gone: {}", others.join(", "));
            return Ok(Some(Condition::unmet("DeletionHeld", &why)));
        }
        let binding = BindingSummary::of(&self.pass.read_binding(&self.pass.binding_name).await?.0);
        if binding.is_deleting && binding.keeps {
            return Ok(None);
        }
        self.unmount(pair).await?;
        // A restore can bring back the deletion of an earlier order with this name.
        let is_meant =
            |copy: &&Value| own_stamp(copy, pair.resource, consumer).is_some_and(|own| own.uid == field(order, "uid"));
        let copy = pair.copy.as_ref().filter(is_meant);
        // A namespace that was made for this order must get into the record.
        if copy.is_some()
            || syncer.own_namespace(consumer, self.namespace).is_some_and(|(_, own)| own.binding.is_some())
        {
            self.settle()
                .await
                .map(drop)
                .or_else(|stop| if matches!(stop, Stop::Refused { .. }) { Ok(()) } else { Err(stop) })?;
        }
        let Some(copy) = copy else { return Ok(None) };
        if !is_deleting(copy) {
            // The operator may leave a Secret behind. Only its mark lets a later order name it again.
            if !syncer.consent.has_workloads() {
                self.survey(&[(kind, copy)], false).await?;
            }
            let path = pair.resource.path(field(copy, "namespace"), field(copy, "name"));
            cluster
                .delete_by_policy(&path, &json!({"uid": field(copy, "uid")}), propagation(order))
                .await
                .map_err(Stop::of_cluster)?;
            if cluster.get(&path).await?.is_none() {
                return Ok(None);
            }
        }
        Ok(Some(Condition::unmet(DELETING, &format!("cluster {} is deleting its copy", syncer.consent.cluster))))
    }

    /// Writes the status of an order, or removes its finalizer.
    pub(super) async fn report(&self, report: &Report) -> Result<(), Failure> {
        let Report { order, copy, .. } = report;
        let (Pass { syncer, workspace, .. }, name) = (self.pass, field(order, "name"));
        let resource = &syncer.consent.orders[report.kind];
        let path = resource.path(self.namespace, name);
        let Some(delivered) = &report.delivered else {
            let others: Value = finalizers(order).filter(|own| *own != FINALIZER).collect();
            return workspace.merge(&path, &metadata_patch(order, json!({"finalizers": others}))).await.map(drop);
        };
        let mut status = copy.as_ref().map_or(Value::Null, |copy| status::for_order(copy, order, delivered.is_true));
        put_condition(&mut status, delivered.item(DELIVERED, order, &now()));
        if let Some(mounted) = self.mount(resource, order, copy.as_ref()).await? {
            put_condition(&mut status, mounted.item(MOUNTED, order, &now()));
        }
        if digest(&status) != digest(&order["status"]) {
            let mut updated = order.clone();
            updated["status"] = status;
            workspace.update(&format!("{path}/status"), &updated).await?;
        }
        let is_new = condition(order, DELIVERED)["message"] != delivered.message;
        if is_new && !delivered.is_true && !is_deleting(order) {
            self.warn(&subject(resource, self.namespace, name, field(order, "uid")), delivered).await?;
        }
        report.failure.clone().map_or(Ok(()), Err)
    }
}
