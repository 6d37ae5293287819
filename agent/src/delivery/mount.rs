//! Mounts the cluster that an order yields below the consumer, and keeps the clients of such clusters.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use hanse_delivery::annotation;
use hanse_delivery::order::{Condition, MIRROR, ORDERED_BY};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::api::{Failure, JSON};
use super::object::{field, is_deleting, label};
use super::order::Pair;
use super::pass::{Pass, Visit};
use super::references::{Reference, SECRETS};
use super::survey::{PRODUCT, ROLE};
use super::syncer::Syncer;
use super::table::Key;
use super::{lock, tenant_kubeconfig};
use crate::cluster::Cluster;
use crate::consent::{Consent, Resource};
use crate::kubeconfig::from_base64;

const WORKSPACES: &str = "/apis/tenancy.kcp.io/v1alpha1/workspaces";
const OWNER: &str = "mounts.hanse.dev/owner";
/// The keys under which Cluster API, vcluster and Crossplane store a kubeconfig.
const KEYS: [&str; 3] = ["value", "config", "kubeconfig"];
/// A request that comes later reads the Secret and probes the ordered cluster again.
const FRESH: Duration = Duration::from_secs(5);
const UNUSED_MAX: Duration = Duration::from_secs(300);

/// The ordered clusters that had a request lately, by the keys of their copies.
#[derive(Default)]
pub(super) struct OrderedClusters(Mutex<BTreeMap<Key, Entered>>);

#[derive(Clone)]
struct Entered {
    kubeconfig: Value,
    cluster: Arc<Cluster>,
    checked: Instant,
}

/// The Secret with the kubeconfig of an order. `None` if its resource yields no cluster.
pub(super) fn secret_of(consent: &Consent, resource: &Resource, name: &str) -> Option<Reference> {
    let mounts = consent.mounts.as_ref().filter(|mounts| mounts.resource == resource.name())?;
    Reference::new(SECRETS, &mounts.secret.replace("{name}", name))
}

impl Syncer {
    /// The checked kubeconfig of a copy, or why it has none.
    async fn kubeconfig(
        &self,
        secret: &Reference,
        target: &str,
        name: &str,
    ) -> Result<Result<Value, Condition>, Failure> {
        let stored = self.cluster.get(&self.related[SECRETS].path(target, &secret.name)).await?.unwrap_or_default();
        let is_private = label(&stored, ROLE).is_some_and(|role| role != PRODUCT);
        let data = KEYS.iter().find_map(|key| from_base64(stored["data"][key].as_str()?)).filter(|_| !is_private);
        let Some(bytes) = data else {
            return Ok(Err(Condition::unmet(
                "NoKubeconfig",
                &format!("the Secret {} has no kubeconfig yet", secret.name),
            )));
        };
        let servers = self.consent.mounts.iter().flat_map(|mounts| &mounts.servers);
        // A name with dots would reach other labels of the host. No workspace can have it.
        let servers = servers.filter(|_| !name.contains('.'));
        let servers: Vec<String> =
            servers.map(|own| own.replace("{namespace}", target).replace("{name}", name)).collect();
        let refused = |why| {
            Condition::unmet(
                "KubeconfigRefused",
                &format!("the kubeconfig in the Secret {} is refused: {why}", secret.name),
            )
        };
        Ok(tenant_kubeconfig::checked(&bytes, &servers).map_err(refused))
    }

    /// The cluster that an order of a consumer has yielded, lately probed.
    ///
    /// # Errors
    /// A message for the user.
    pub(super) async fn ordered_cluster(
        &self,
        consumer: &str,
        namespace: &str,
        name: &str,
    ) -> Result<Arc<Cluster>, String> {
        let missing = || format!("its order {namespace}/{name} has not been delivered");
        let (target, _) = self.own_namespace(consumer, namespace).ok_or_else(missing)?;
        let key = Key::new("", &target, name);
        let mut kinds = self.consent.orders.iter().zip(&self.copies);
        let secret = kinds.find_map(|(resource, copies)| {
            secret_of(&self.consent, resource, name)
                .filter(|own| copies.get(&key).is_some_and(|copy| copy.stamp.names(own)))
        });
        let (secret, known) = (secret.ok_or_else(missing)?, lock(&self.ordered_clusters.0).get(&key).cloned());
        if let Some(known) = known.as_ref().filter(|known| known.checked.elapsed() < FRESH) {
            return Ok(Arc::clone(&known.cluster));
        }
        let read = self.kubeconfig(&secret, &target, name).await.map_err(|failure| failure.to_string())?;
        let kubeconfig = read.map_err(|condition| condition.message)?;
        let cluster = known.filter(|known| known.kubeconfig == kubeconfig).map(|known| known.cluster);
        let cluster =
            cluster.unwrap_or_else(|| Arc::new(Cluster::ordered(kubeconfig.clone(), tenant_kubeconfig::CONTEXT)));
        cluster.check(name).await?;
        let mut all = lock(&self.ordered_clusters.0);
        all.retain(|_, known| known.checked.elapsed() < UNUSED_MAX);
        all.insert(key, Entered { kubeconfig, cluster: Arc::clone(&cluster), checked: Instant::now() });
        Ok(cluster)
    }
}

impl Visit<'_> {
    /// The name of an order's workspace, and the reference that it has.
    fn workspace_of(&self, resource: &Resource, order: &Value) -> (String, Value) {
        let name = field(order, "name");
        let reference = json!({"apiVersion": resource.api_version(), "kind": resource.kind, "namespace": self.namespace, "name": name});
        (if self.namespace == "default" { name.to_owned() } else { format!("{}-{name}", self.namespace) }, reference)
    }

    /// Creates the workspace of an order whose kubeconfig is there. Returns the condition `Mounted`; `None` if the
    /// order yields no cluster.
    pub(super) async fn mount(
        &self,
        resource: &Resource,
        order: &Value,
        copy: Option<&Value>,
    ) -> Result<Option<Condition>, Failure> {
        let Pass { syncer, workspace, .. } = self.pass;
        let secret = secret_of(&syncer.consent, resource, field(order, "name"));
        let Some((secret, copy)) = secret.zip(copy) else { return Ok(None) };
        if let Err(condition) = syncer.kubeconfig(&secret, field(copy, "namespace"), field(copy, "name")).await? {
            return Ok(Some(condition));
        }
        let (name, reference) = self.workspace_of(resource, order);
        // The user may have renamed it.
        let stored =
            match self.mounts().await?.into_iter().find(|own| is_same(&own["spec"]["mount"]["ref"], &reference)) {
                None if !is_deleting(order) => {
                    let annotations = annotation(order, ORDERED_BY).map(|user| json!({OWNER: user}));
                    let metadata = json!({"name": name, "labels": {MIRROR: "true"}, "annotations": annotations});
                    match workspace
                        .create_new(WORKSPACES, &json!({"metadata": metadata, "spec": {"mount": {"ref": reference}}}))
                        .await
                    {
                        Err(failure) if matches!(failure.code(), Some(400 | 403 | 422)) => {
                            return Ok(Some(Condition::unmet("WorkspaceRefused", &failure.to_string())));
                        }
                        created => created?,
                    }
                }
                stored => stored,
            };
        Ok(Some(match stored.filter(|stored| !is_deleting(stored)) {
            Some(stored) => {
                Condition::met("Mounted", &format!("it was mounted as the workspace {}", field(&stored, "name")))
            }
            None if is_deleting(order) => Condition::unmet("Deleting", "its workspace goes with it"),
            None => Condition::unmet(
                "NameTaken",
                &format!("another workspace has the name {name}: rename or delete that one"),
            ),
        }))
    }

    /// Deletes the workspace of an order that is being deleted.
    pub(super) async fn unmount(&self, Pair { resource, order, .. }: &Pair<'_>) -> Result<(), Failure> {
        let Pass { syncer, workspace, .. } = self.pass;
        if secret_of(&syncer.consent, resource, field(order, "name")).is_none() {
            return Ok(());
        }
        let (_, reference) = self.workspace_of(resource, order);
        for stored in self.mounts().await? {
            if is_same(&stored["spec"]["mount"]["ref"], &reference) && !is_deleting(&stored) {
                workspace.delete(&format!("{WORKSPACES}/{}", field(&stored, "name")), field(&stored, "uid")).await?;
            }
        }
        Ok(())
    }

    /// The workspaces that agents have mounted below the consumer.
    async fn mounts(&self) -> Result<Vec<Value>, Failure> {
        let mut all = Vec::new();
        self.pass.workspace.list(WORKSPACES, JSON, |own| all.push(own)).await?;
        Ok(all)
    }
}

fn is_same(one: &Value, other: &Value) -> bool {
    ["kind", "namespace", "name"].iter().all(|field| one[field] == other[field])
}
