//! The consent of a cluster's owner to one export: a ConfigMap in the cluster, and the rights that go with it.
//!
//! The agent takes from it all that concerns the cluster, and nothing from the export. It acts there as the export's own
//! user, whose name no daemon can make it send for anybody else.

mod manifests;
mod workloads;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use sha2::{Digest, Sha256};

pub(crate) use manifests::RBAC;
pub(crate) use workloads::{ACCOUNT_RIGHTS, POD_SUBRESOURCES};

/// The namespace of consents, prefixes and leases.
pub const NAMESPACE: &str = "hanse-exports";
/// The user as whom an agent reads the consents.
pub(crate) const READER: &str = "hanse-exports";
/// The label that says whose a namespace, a prefix or a copy is: the id of the consumer's logical cluster.
pub const CONSUMER: &str = "compute.hanse.dev/consumer";
/// A namespace has a label and an annotation with this prefix for each export that uses it. The label holds the uid of
/// the binding, and the annotation the hash of the template.
pub(crate) const USED_BY: &str = "export.compute.hanse.dev/";
/// The key of the consent in its ConfigMap.
const DATA_KEY: &str = "consent.json";
/// The kinds that a template may hold beside a Namespace: `apiVersion`, kind and plural.
pub const TEMPLATE_KINDS: [[&str; 3]; 3] = [
    ["v1", "ResourceQuota", "resourcequotas"],
    ["v1", "LimitRange", "limitranges"],
    ["networking.k8s.io/v1", "NetworkPolicy", "networkpolicies"],
];

/// What the agent may do in a cluster for one export.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Consent {
    /// `<logical cluster>:<name>`.
    pub export: String,
    /// The cluster's name in the export's plan.
    pub cluster: String,
    /// The resources that consumers write.
    pub orders: Vec<Resource>,
    /// The resources that the operator makes, and that go up read-only.
    pub products: Vec<Resource>,
    /// The resources that consumers ask of the cluster, such as pods. Only an export of workloads has any.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub asked: Vec<Resource>,
    /// The cluster-scoped resources that consumers may read, such as StorageClasses.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub classes: Vec<Resource>,
    /// Whether the quotas, limit ranges and Pod Security of a consumer's namespace go down.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub carries_limits: bool,
    /// Whether the owner has chosen the template's level of Pod Security. Otherwise it follows the cluster's default.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_chosen_level: bool,
    /// The API groups whose requests pass through.
    pub actions: Vec<String>,
    /// The namespaces of the cluster that an order may name beside the consumer's own; `*` for all.
    pub shared_namespaces: Vec<String>,
    /// The objects that each namespace gets. Of a Namespace among them, the labels and annotations count.
    pub template: Vec<Value>,
    /// Set if orders yield clusters.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mounts: Option<Mounts>,
}

/// A resource, in the version that the agent uses on both sides.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Resource {
    /// Empty for the core group.
    pub group: String,
    /// The storage version.
    pub version: String,
    /// The name in URLs.
    pub plural: String,
    /// The name in objects.
    pub kind: String,
    /// The part of its schema that leads to defaults: `properties`, `additionalProperties` and `default`.
    #[serde(skip_serializing_if = "Value::is_null")]
    pub defaults: Value,
}

/// How an order yields a cluster.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Mounts {
    /// The orders' resource, as `<plural>.<group>`.
    pub resource: String,
    /// The name of the Secret with the kubeconfig. `{name}` stands for the order's name.
    pub secret: String,
    /// The servers that such a kubeconfig may name, as `https://HOST[:PORT]`. `*` stands for one label of the host, or
    /// for the port; `{namespace}` and `{name}` stand for those of the copy.
    pub servers: Vec<String>,
}

impl Consent {
    /// Reads a ConfigMap. `None` unless it holds a consent, under the name that belongs to its export.
    #[must_use]
    pub fn of(config_map: &Value) -> Option<Self> {
        let consent: Self = serde_json::from_str(config_map["data"][DATA_KEY].as_str()?).ok()?;
        let is_map = |value: &Value| value.is_null() || value.is_object();
        let is_object = |own: &Value| {
            own["metadata"].is_object() && is_map(&own["metadata"]["labels"]) && is_map(&own["metadata"]["annotations"])
        };
        (config_map["metadata"]["name"] == consent.key() && consent.template.iter().all(is_object)).then_some(consent)
    }

    /// The export's name in the cluster: a DNS label of at most 43 characters.
    #[must_use]
    pub fn key(&self) -> String {
        let name =
            self.export.rsplit(':').next().unwrap_or_default().replace(|c: char| !c.is_ascii_alphanumeric(), "-");
        format!("{name:.30}-{:.12}", format!("{:x}", Sha256::digest(&self.export)))
    }

    /// The user as whom the agent acts for the export. The users of mounts begin with `hanse:`.
    #[must_use]
    pub fn user(&self) -> String {
        format!("hanse-export:{}", self.export)
    }

    /// The path of the Lease that the writing agent holds.
    #[must_use]
    pub fn lease_path(&self) -> String {
        format!("{}/writer.{}", leases_path(), self.key())
    }

    /// A hash of the template. A namespace that has got the template has it in an annotation.
    #[must_use]
    pub fn template_hash(&self) -> String {
        format!("{:.16}", format!("{:x}", Sha256::digest(Value::from(self.template.clone()).to_string())))
    }

    /// The namespace in which an order is tried while its own does not exist yet.
    #[must_use]
    pub fn dry_run_namespace(&self) -> String {
        format!("hanse-dry-{}", self.key())
    }

    /// The name of the role for the export's own namespaces, and of its binding in each.
    pub(crate) fn role(&self) -> String {
        format!("hanse-export:{}:namespace", self.key())
    }
}

pub(crate) fn leases_path() -> String {
    format!("/apis/coordination.k8s.io/v1/namespaces/{NAMESPACE}/leases")
}

impl Resource {
    /// A resource of the core group.
    pub(crate) fn core(plural: &str, kind: &str) -> Self {
        Self { version: "v1".to_owned(), plural: plural.to_owned(), kind: kind.to_owned(), ..Self::default() }
    }

    /// `<plural>.<group>`.
    #[must_use]
    pub fn name(&self) -> String {
        if self.group.is_empty() { self.plural.clone() } else { format!("{}.{}", self.plural, self.group) }
    }

    pub(crate) fn api_version(&self) -> String {
        if self.group.is_empty() { self.version.clone() } else { format!("{}/{}", self.group, self.version) }
    }

    /// The path of its objects in a namespace, or in all if that is empty.
    #[must_use]
    pub fn collection(&self, namespace: &str) -> String {
        collection(&self.api_version(), &self.plural, namespace)
    }

    pub(crate) fn path(&self, namespace: &str, name: &str) -> String {
        format!("{}/{name}", self.collection(namespace))
    }
}

/// The path of a resource's objects in a namespace, or in all if that is empty.
#[must_use]
pub fn collection(api_version: &str, plural: &str, namespace: &str) -> String {
    let root = if api_version.contains('/') { "apis" } else { "api" };
    match namespace {
        "" => format!("/{root}/{api_version}/{plural}"),
        _ => format!("/{root}/{api_version}/namespaces/{namespace}/{plural}"),
    }
}
