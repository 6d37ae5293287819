//! What the tables keep of an object: enough to see whether a pass must read it.

use std::collections::{BTreeMap, BTreeSet};

use hanse_delivery::annotation;
use hanse_delivery::order::{self, DELIVER, DELIVERED, FINALIZER, INPUTS, MIRROR, MOUNTED};
use hanse_delivery::record::{self, Leaving, Record};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::object::{digest, field, finalizers, generation, is_deleting, label, labels_below, owners};
use super::references::{Reference, named};
use super::workload::Facts;
use super::{fields, status};
use crate::consent::{CONSUMER, Consent, RBAC, Resource, USED_BY};
use crate::kubeconfig::{items, text};

/// Annotation of a copy: its [`Stamp`].
pub(super) const STAMP: &str = "compute.hanse.dev/order";
/// Annotation of a mirror or a carried input: the version of its original.
pub(super) const ORIGIN: &str = "compute.hanse.dev/origin";
/// Annotation of a namespace in the cluster: its name in the workspace.
pub(super) const SOURCE: &str = "compute.hanse.dev/namespace";
/// Annotation of a namespace in the cluster: the path of its workspace, for people.
pub(super) const WORKSPACE: &str = "compute.hanse.dev/workspace";

/// Annotation of a namespace in the cluster: the level of Pod Security that its namespace in the workspace asks for.
pub(super) const LEVEL: &str = "compute.hanse.dev/pod-security";

pub(super) fn is_mirror(object: &Value) -> bool {
    label(object, MIRROR).is_some()
}

/// An operator's kind may have the name or the fields of a workload, and means something else.
fn facts(object: &Value, resource: &Resource) -> Facts {
    if resource.group.contains('.') { Facts::of(&Value::Null, "") } else { Facts::of(object, &resource.kind) }
}

/// An order in a workspace.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct OrderSummary {
    pub(super) uid: String,
    pub(super) is_deleting: bool,
    pub(super) has_finalizer: bool,
    /// A deletion goes on when this changes.
    finalizers: usize,
    /// A hash of all that goes to the copy.
    pub(super) content: u64,
    pub(super) status: u64,
    /// The message of the condition `Delivered`, if that is true for the present generation.
    pub(super) arrival: Option<String>,
    /// Whether the workspace of the cluster that it has yielded could not be created.
    pub(super) awaits_workspace: bool,
    pub(super) named: BTreeSet<Reference>,
    /// As [`INPUTS`].
    pub(super) inputs: BTreeSet<Reference>,
    pub(super) facts: Facts,
}

impl OrderSummary {
    pub(super) fn of(object: &Value, resource: &Resource, consent: &Consent) -> Self {
        let marks = ["labels", "annotations"].map(|field| order::carried(object, field));
        let delivered = order::condition(object, DELIVERED);
        let has_arrived = delivered["status"] == "True" && delivered["observedGeneration"] == generation(object);
        let mut named = named(object);
        named.extend(super::mount::secret_of(consent, resource, field(object, "name")));
        Self {
            uid: field(object, "uid").to_owned(),
            is_deleting: is_deleting(object),
            has_finalizer: finalizers(object).any(|own| own == FINALIZER),
            finalizers: finalizers(object).count(),
            content: digest(&json!([fields::written(object, &resource.defaults, &Value::Null), marks])),
            status: status::fingerprint(object),
            arrival: has_arrived.then(|| text(&delivered["message"]).to_owned()),
            awaits_workspace: matches!(
                text(&order::condition(object, MOUNTED)["reason"]),
                "NameTaken" | "WorkspaceRefused"
            ),
            named,
            facts: facts(object, resource),
            inputs: annotation(object, INPUTS).unwrap_or_default().split(',').filter_map(Reference::parse).collect(),
        }
    }
}

/// Says from which order, and from which state of it, a copy was made.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Stamp {
    /// `<kind>/<name>`. An operator may copy the annotation to what it makes.
    pub(super) of: String,
    pub(super) uid: String,
    pub(super) content: u64,
    /// The Secrets and ConfigMaps that the order names, with the `resourceVersion` of each that is an input.
    pub(super) named: BTreeMap<String, String>,
}

impl Stamp {
    /// `None` unless the object is a copy.
    pub(super) fn of(object: &Value, resource: &Resource) -> Option<Self> {
        let stamp: Self = serde_json::from_str(annotation(object, STAMP)?).ok()?;
        (stamp.of == format!("{}/{}", resource.kind, field(object, "name"))).then_some(stamp)
    }

    pub(super) fn names(&self, reference: &Reference) -> bool {
        self.named.contains_key(&reference.to_string())
    }
}

/// A copy in the cluster.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct CopySummary {
    pub(super) uid: String,
    pub(super) stamp: Stamp,
    pub(super) is_deleting: bool,
    pub(super) status: u64,
    /// A hash of the fields that the agent owns. It changes when another manager changes one of them.
    pub(super) owned: u64,
    pub(super) has_rival: bool,
    /// Whether it is a Service or an Ingress with an outside address.
    pub(super) has_address: bool,
    pub(super) facts: Facts,
}

impl CopySummary {
    pub(super) fn of(object: &Value, resource: &Resource) -> Option<Self> {
        Some(Self {
            uid: field(object, "uid").to_owned(),
            stamp: Stamp::of(object, resource)?,
            is_deleting: is_deleting(object),
            status: status::fingerprint(object),
            owned: digest(&json!([fields::owned(object), fields::updated(object)])),
            has_rival: fields::has_rival(object),
            has_address: order::has_address(object),
            facts: facts(object, resource),
        })
    }
}

/// A Secret, a ConfigMap or a product in a workspace.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct RelatedSummary {
    pub(super) uid: String,
    pub(super) version: String,
    /// For a mirror: its [`ORIGIN`].
    pub(super) origin: Option<String>,
    /// The uid of its first owner.
    pub(super) owner: Option<String>,
    /// Whether it has the label [`DELIVER`].
    pub(super) is_labelled: bool,
}

impl RelatedSummary {
    pub(super) fn of(object: &Value) -> Self {
        Self {
            uid: field(object, "uid").to_owned(),
            version: field(object, "resourceVersion").to_owned(),
            origin: label(object, MIRROR).map(|_| annotation(object, ORIGIN).unwrap_or_default().to_owned()),
            owner: owners(object).next().map(str::to_owned),
            is_labelled: label(object, DELIVER) == Some("true"),
        }
    }
}

/// A namespace in the cluster.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct NamespaceSummary {
    pub(super) uid: String,
    /// The consumer, and its name for the namespace. `None` for a namespace that Hanse has not made.
    pub(super) owner: Option<(String, String)>,
    /// As [`WORKSPACE`].
    pub(super) path: String,
    /// As the label of [`USED_BY`].
    pub(super) binding: Option<String>,
    /// The same for all exports, by their keys.
    pub(super) bindings: BTreeMap<String, String>,
    /// As the annotation of [`USED_BY`].
    pub(super) template: Option<String>,
    /// As [`LEVEL`].
    pub(super) level: Option<String>,
    pub(super) is_deleting: bool,
}

impl NamespaceSummary {
    pub(super) fn of(object: &Value, export: &str) -> Self {
        let (owner, used_by) = (label(object, CONSUMER).zip(annotation(object, SOURCE)), format!("{USED_BY}{export}"));
        let binding_of = |key: &str| Some((key.to_owned(), label(object, &format!("{USED_BY}{key}"))?.to_owned()));
        Self {
            uid: field(object, "uid").to_owned(),
            owner: owner.map(|(consumer, name)| (consumer.to_owned(), name.to_owned())),
            path: annotation(object, WORKSPACE).unwrap_or_default().to_owned(),
            binding: label(object, &used_by).map(str::to_owned),
            bindings: labels_below(object, USED_BY).filter_map(binding_of).collect(),
            template: annotation(object, &used_by).map(str::to_owned),
            level: annotation(object, LEVEL).map(str::to_owned),
            is_deleting: is_deleting(object),
        }
    }

    pub(super) fn is_of(&self, consumer: &str, namespace: &str) -> bool {
        self.owner.as_ref().is_some_and(|(own, name)| own == consumer && name == namespace)
    }
}

/// A binding of the export.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct BindingSummary {
    pub(super) uid: String,
    pub(super) cluster: Option<String>,
    pub(super) prefix: Option<String>,
    pub(super) record: Option<Record>,
    pub(super) leaving: Option<Leaving>,
    pub(super) is_deleting: bool,
    pub(super) keeps: bool,
    /// Whether its move may delete what exists only in the old cluster.
    pub(super) discards: bool,
    /// The resources that it serves. One that is being deleted serves each until its objects are gone.
    pub(super) resources: BTreeSet<String>,
    /// The resources of the accepted claims, each with whether its claim covers all objects.
    pub(super) claims: BTreeMap<String, bool>,
    /// The workspace's path.
    pub(super) path: String,
}

impl BindingSummary {
    /// Whether it is, or has succeeded, the binding with this uid.
    pub(super) fn stands_for(&self, uid: &str) -> bool {
        self.uid == uid || self.record.as_ref().is_some_and(|record| record.predecessors.contains(uid))
    }

    /// `None` for the binding of a restored copy that still has the record and the path of its original.
    pub(super) fn if_current(object: &Value) -> Option<Self> {
        Some(Self::of(object)).filter(|own| own.record.is_some() || annotation(object, record::RECORD).is_none())
    }

    pub(super) fn of(object: &Value) -> Self {
        let own = |key: &str| annotation(object, key).map(str::to_owned);
        let name_of = |bound: &Value| {
            Resource { group: text(&bound["group"]).to_owned(), ..Resource::core(text(&bound["resource"]), "") }.name()
        };
        let claims = items(&object["status"]["appliedPermissionClaims"]).iter();
        let claims = claims.filter(|claim| ["", RBAC].contains(&text(&claim["group"])));
        let leaving = Leaving::any(object);
        Self {
            uid: field(object, "uid").to_owned(),
            cluster: own(record::CLUSTER),
            prefix: own(record::PREFIX),
            record: Record::of(object, annotation(object, "kcp.io/cluster").unwrap_or_default()),
            is_deleting: is_deleting(object),
            discards: leaving.as_ref().is_some_and(|leaving| record::discards(object, &leaving.cluster)),
            leaving,
            keeps: record::keeps(object),
            resources: items(&object["status"]["boundResources"]).iter().map(name_of).collect(),
            claims: claims
                .map(|claim| (text(&claim["resource"]).to_owned(), claim["selector"]["matchAll"] == true))
                .collect(),
            path: own("kcp.io/path").unwrap_or_default(),
        }
    }
}
