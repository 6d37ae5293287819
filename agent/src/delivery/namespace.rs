//! Makes and deletes a consumer's namespaces in the cluster. The exports of a cluster share them: each adds its label,
//! its rights and its template, and the last one to leave deletes the namespace.

use std::time::Duration;

use hanse_delivery::pod_security::{ENFORCE, WARN, is_stricter};
use hanse_delivery::record::NAMESPACES_MAX;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::api::{Api, Failure};
use super::limits::counted_quotas;
use super::object::{expect, is_deleting, metadata_patch};
use super::pass::{Pass, Stop, Visit};
use super::prefix::name_in_cluster;
use super::summary::{BindingSummary, LEVEL, NamespaceSummary, SOURCE, WORKSPACE};
use super::syncer::Syncer;
use super::table::Key;
use crate::consent::{CONSUMER, TEMPLATE_KINDS, USED_BY, collection};
use crate::kubeconfig::{items, text};

const NAMESPACES: &str = "/api/v1/namespaces";
/// The prefix of the label on the objects of an export's template. Its value is the template's hash.
const OF_TEMPLATE: &str = "template.compute.hanse.dev/";
/// Stands for consumer, namespace and binding on the namespace for dry runs. No logical cluster has this id.
const DRY_RUNS: &str = "dry.runs";
const SETTLE_ATTEMPTS_MAX: usize = 20;
const SETTLE_PAUSE: Duration = Duration::from_millis(100);

/// Whose a namespace in the cluster is.
struct Owner<'a> {
    consumer: &'a str,
    /// Its name in the workspace.
    namespace: &'a str,
    /// The uid of the binding.
    binding: &'a str,
    /// The workspace's path.
    path: &'a str,
    /// The level of Pod Security that its namespace asks for. `None` unless the export carries limits.
    level: Option<Option<String>>,
}

impl Owner<'_> {
    fn has_marked(&self, namespace: &NamespaceSummary) -> bool {
        namespace.binding.as_deref() == Some(self.binding)
            && namespace.path == self.path
            && self.level.as_ref().is_none_or(|level| *level == namespace.level)
    }
}

/// Checks that an existing namespace of the cluster is this one of this consumer.
///
/// # Errors
/// It would collide. The message does not say who has it.
pub(super) fn expect_own(name: &str, found: &NamespaceSummary, consumer: &str, namespace: &str) -> Result<(), Stop> {
    let whose = match &found.owner {
        _ if found.is_of(consumer, namespace) => return Ok(()),
        Some((own, other)) if own == consumer => format!("stands for your namespace {other}"),
        _ => "Hanse has not made for this workspace".to_owned(),
    };
    let why = format!("in the cluster the namespace would be {name}, which {whose}: use another one");
    Err(Stop::refused("NamespaceRefused", why))
}

impl Syncer {
    /// A namespace of the consumer in the cluster, as the table has it: its name there, and its summary.
    pub(super) fn own_namespace(&self, consumer: &str, namespace: &str) -> Option<(String, NamespaceSummary)> {
        let name = name_in_cluster(&self.prefix(consumer)?, namespace).ok()?;
        let found = self.namespaces.get(&Key::new("", "", &name)).filter(|found| found.is_of(consumer, namespace))?;
        Some((name, found))
    }

    /// Whether the export has its rights and its present template in a namespace.
    pub(super) fn is_furnished(&self, namespace: &NamespaceSummary) -> bool {
        !namespace.is_deleting && namespace.template.as_ref() == Some(&self.template)
    }

    /// Makes the namespace in which an order is tried while its own does not exist. A dry run then makes nothing.
    pub(super) async fn furnish_for_dry_runs(&self) -> Result<(), Stop> {
        let name = self.consent.dry_run_namespace();
        if self.namespaces.get(&Key::new("", "", &name)).is_some_and(|found| self.is_furnished(&found)) {
            return Ok(());
        }
        let owner = Owner { consumer: DRY_RUNS, namespace: DRY_RUNS, binding: DRY_RUNS, path: "", level: None };
        self.furnish(&self.cluster, &name, &owner).await.map(drop)
    }

    /// Makes or joins a namespace, and returns its uid. It can be repeated from any point.
    async fn furnish(&self, cluster: &Api, name: &str, owner: &Owner<'_>) -> Result<String, Stop> {
        let (path, used_by) = (format!("{NAMESPACES}/{name}"), format!("{USED_BY}{}", self.key));
        let given = self.consent.template.iter().find(|own| own["kind"] == "Namespace").unwrap_or(&Value::Null);
        let mut metadata = json!({"name": name, "labels": given["metadata"]["labels"], "annotations": given["metadata"]["annotations"]});
        metadata["labels"][CONSUMER] = owner.consumer.into();
        metadata["labels"][&used_by] = owner.binding.into();
        metadata["annotations"][SOURCE] = owner.namespace.into();
        metadata["annotations"][WORKSPACE] = owner.path.into();
        if let Some(Some(level)) = &owner.level {
            metadata["annotations"][LEVEL] = level.as_str().into();
            for mode in [ENFORCE, WARN] {
                if is_stricter(level, text(&metadata["labels"][mode])) {
                    metadata["labels"][mode] = level.as_str().into();
                }
            }
        }

        let mut stored = match cluster.get(&path).await? {
            Some(stored) => stored,
            // The cluster's policies may demand the template's labels.
            None => {
                let collection = format!("{NAMESPACES}?fieldManager={}", self.key);
                cluster.create(&collection, &json!({"metadata": metadata})).await.map_err(Stop::of_cluster)?
            }
        };
        let found = NamespaceSummary::of(&stored, &self.key);
        expect_own(name, &found, owner.consumer, owner.namespace)?;
        if found.is_deleting {
            return Err(Stop::refused(
                "NamespaceTerminating",
                format!("the cluster is still deleting the namespace {name}"),
            ));
        }
        if self.is_furnished(&found) && owner.has_marked(&found) {
            return Ok(found.uid);
        }
        self.bind_role(cluster, name).await?;
        self.apply_template(cluster, name, found.template.is_some()).await?;
        if let Some(managers) = as_applied(&stored, &self.key) {
            stored = cluster.merge(&path, &metadata_patch(&stored, json!({"managedFields": managers}))).await?;
        }
        metadata["annotations"][used_by] = self.template.as_str().into();
        let mut desired = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata});
        expect(&mut desired, Some(&stored));
        cluster.apply(&path, &self.key, &desired).await.map_err(Stop::of_cluster)?;
        Ok(found.uid)
    }

    async fn bind_role(&self, cluster: &Api, namespace: &str) -> Result<(), Failure> {
        let bindings = collection("rbac.authorization.k8s.io/v1", "rolebindings", namespace);
        cluster.create_new(&bindings, &self.consent.role_binding(namespace)).await.map(drop)
    }

    async fn apply_template(&self, cluster: &Api, namespace: &str, has_older: bool) -> Result<(), Stop> {
        let mark = format!("{OF_TEMPLATE}{}", self.key);
        for [api_version, kind, plural] in TEMPLATE_KINDS {
            for given in self.consent.template.iter().filter(|own| own["kind"] == kind) {
                let mut object = given.clone();
                object["metadata"]["namespace"] = namespace.into();
                object["metadata"]["labels"][&mark] = self.template.as_str().into();
                let path =
                    format!("{}/{}", collection(api_version, plural, namespace), text(&given["metadata"]["name"]));
                cluster.apply(&path, &self.key, &object).await.map_err(Stop::of_cluster)?;
            }
        }
        if self.consent.carries_limits && self.consent.template.iter().any(|object| object["kind"] == "ResourceQuota") {
            counted_quotas(cluster, namespace).await?;
        }
        if has_older {
            remove_template(cluster, namespace, &format!("{mark},{mark}!%3D{}", self.template)).await?;
        }
        Ok(())
    }
}

/// The `managedFields` by which a manager has applied what it has created, so that its later applies can remove those
/// fields. `None` unless that is due. The agent may not create a namespace by an apply.
fn as_applied(object: &Value, manager: &str) -> Option<Value> {
    let mut all = items(&object["metadata"]["managedFields"]).to_vec();
    let mut own = all.iter_mut().filter(|entry| entry["manager"] == manager);
    let (Some(created), None) = (own.next().filter(|entry| entry["operation"] == "Update"), own.next()) else {
        return None;
    };
    created["operation"] = "Apply".into();
    Some(all.into())
}

async fn remove_template(cluster: &Api, namespace: &str, selector: &str) -> Result<(), Failure> {
    for [api_version, _, plural] in TEMPLATE_KINDS {
        let path = format!("{}?labelSelector={selector}", collection(api_version, plural, namespace));
        cluster.delete_with(&path, &Value::Null).await?;
    }
    Ok(())
}

impl Visit<'_> {
    /// The namespace's name in the cluster, if the tables show it furnished and recorded.
    pub(super) fn settled_name(&self) -> Option<String> {
        let Pass { syncer, consumer, binding, .. } = self.pass;
        let (name, found) = syncer.own_namespace(consumer, self.namespace)?;
        let is_recorded = binding.record.as_ref()?.delivered.get(self.namespace) == Some(&found.uid);
        let owner = Owner {
            consumer,
            namespace: self.namespace,
            binding: &binding.uid,
            path: &binding.path,
            level: self.level(),
        };
        (is_recorded && syncer.is_furnished(&found) && owner.has_marked(&found)).then_some(name)
    }

    /// As [`Owner::level`]. Until the table is filled, the level stays as the cluster has it.
    fn level(&self) -> Option<Option<String>> {
        let Pass { syncer, consumer, region, .. } = self.pass;
        let level = if region.levels.is_filled() {
            region.levels.get(&Key::new(consumer, "", self.namespace))
        } else {
            syncer.own_namespace(consumer, self.namespace).and_then(|(_, namespace)| namespace.level)
        };
        syncer.consent.carries_limits.then_some(level)
    }

    /// Gives a namespace in the cluster its new level of Pod Security. It may have no order that would do so.
    pub(super) async fn follow_level(&self) -> Result<(), Stop> {
        let Pass { syncer, consumer, workspace, .. } = self.pass;
        let Some(((_, namespace), level)) = syncer.own_namespace(consumer, self.namespace).zip(self.level()) else {
            return Ok(());
        };
        // A namespace that its user has deleted must not be made again.
        if namespace.level != level
            && self.pass.may_use("namespaces")
            && workspace.get(&format!("{NAMESPACES}/{}", self.namespace)).await?.is_some_and(|it| !is_deleting(&it))
        {
            self.settle_patiently().await?;
        }
        Ok(())
    }

    /// Binds the export's role again, in case its absence is why requests fail.
    pub(super) async fn restore_rights(&self) {
        let Pass { syncer, consumer, cluster, .. } = self.pass;
        if let Some((name, _)) =
            syncer.own_namespace(consumer, self.namespace).filter(|(_, own)| syncer.is_furnished(own))
            && let Err(failure) = syncer.bind_role(cluster, &name).await
        {
            tracing::debug!("the role in {name} is not bound: {failure}");
        }
    }

    /// Makes the namespace ready for copies, records it in the binding, and returns its name in the cluster. Call it
    /// only for an order that has the finalizer: that keeps the consumer's namespace until the record is written.
    pub(super) async fn settle(&self) -> Result<String, Stop> {
        self.settled.get_or_init(|| Box::pin(self.settle_afresh())).await.clone()
    }

    /// As [`Visit::settle`], within a user's request. A new namespace gets its rights a moment later, and another request
    /// may make it at the same time.
    pub(super) async fn settle_patiently(&self) -> Result<String, Stop> {
        let mut attempts = 0..SETTLE_ATTEMPTS_MAX;
        loop {
            match Box::pin(self.settle_afresh()).await {
                Err(Stop::Failed(Failure::Status(..))) if attempts.next().is_some() => sleep(SETTLE_PAUSE).await,
                settled => return settled,
            }
        }
    }

    async fn settle_afresh(&self) -> Result<String, Stop> {
        if let Some(name) = self.settled_name() {
            return Ok(name);
        }
        let (pass, namespace) = (self.pass, self.namespace);
        let prefix = pass.claim_prefix().await?;
        let name = name_in_cluster(&prefix, namespace)?;
        let (binding, mut record) = pass.read_binding(&pass.binding_name).await?;
        if record.deleted.contains_key(namespace) {
            return Err(Failure::Unanswered(format!("the earlier namespace {name} is still to be deleted")).into());
        }
        if record.delivered.len() >= NAMESPACES_MAX && !record.delivered.contains_key(namespace) {
            let why = format!("a binding delivers to at most {NAMESPACES_MAX} namespaces: delete one");
            return Err(Stop::refused("NamespaceRefused", why));
        }
        let BindingSummary { uid, path, .. } = BindingSummary::of(&binding);
        let owner = Owner { consumer: pass.consumer, namespace, binding: &uid, path: &path, level: self.level() };
        record.delivered.insert(namespace.to_owned(), pass.syncer.furnish(&pass.cluster, &name, &owner).await?);
        pass.write_record(&binding, &prefix, &record).await?;
        Ok(name)
    }
}

impl Pass<'_> {
    /// Deletes a namespace that a binding has in the cluster. An order for one namespace names its uid. Only leaves it
    /// if another export uses it.
    pub(super) async fn leave(&self, name: &str, binding: &BindingSummary, uid: Option<&str>) -> Result<(), Failure> {
        let (path, key) = (format!("{NAMESPACES}/{name}"), &self.syncer.key);
        let Some(stored) = self.cluster.get(&path).await?.filter(|stored| !is_deleting(stored)) else { return Ok(()) };
        let found = NamespaceSummary::of(&stored, key);
        let is_meant = found.owner.as_ref().is_some_and(|(own, _)| own == self.consumer)
            && found.bindings.values().any(|own| binding.stands_for(own))
            && uid.is_none_or(|uid| uid == found.uid);
        if !is_meant {
            return Ok(());
        }
        self.syncer.bind_role(&self.cluster, name).await?;
        let others = self.other_exports(&found, binding);
        if others.is_empty() {
            tracing::info!("deletes the namespace {name}, as its consumer has ordered");
            return self.cluster.delete_unchanged(&path, &stored).await;
        }
        let shared = others.iter().map(|other| format!(",!{OF_TEMPLATE}{other}")).collect::<Vec<_>>().concat();
        remove_template(&self.cluster, name, &format!("{OF_TEMPLATE}{key}{shared}")).await?;
        let own = found.bindings.keys().filter(|key| !others.contains(&key.as_str()));
        let unused: Value = own.map(|key| (format!("{USED_BY}{key}"), Value::Null)).collect();
        self.cluster.merge(&path, &metadata_patch(&stored, json!({"labels": unused, "annotations": unused}))).await?;
        let bindings = collection("rbac.authorization.k8s.io/v1", "rolebindings", name);
        self.cluster.delete_with(&format!("{bindings}/{}", self.syncer.consent.role()), &Value::Null).await
    }
}
