//! Kinds: descriptions of the resources that the API serves. A kind comes from the built-in table or from a
//! CustomResourceDefinition, and request handlers treat both alike.

use std::borrow::Cow;
use std::sync::Arc;

use serde_json::Value;

use crate::cause::Cause;
use crate::field::TypeDescriptor;
use crate::structural::jsonpath::JsonPath;
use crate::structural::schema::Schema;

/// A static string, or an owned one from a CRD.
pub type Text = Cow<'static, str>;

/// A kind that the API serves in one group and version.
#[derive(Clone, Debug)]
pub struct Kind {
    /// API group, empty for the core group.
    pub group: Text,
    /// Version, `v1`.
    pub version: Text,
    /// Name of the kind, `ConfigMap`.
    pub kind: Text,
    /// Name of a list of the kind, `ConfigMapList`.
    pub list_kind: Text,
    /// Resource in URLs, `configmaps`.
    pub plural: Text,
    /// Singular resource, `configmap`.
    pub singular: Text,
    /// Short names for kubectl.
    pub short_names: Vec<Text>,
    /// Groups of resources for kubectl, `all` for instance.
    pub categories: Vec<Text>,
    /// Whether objects live in namespaces.
    pub namespaced: bool,
    /// The subresources.
    pub subresources: Vec<Subresource>,
    /// The supported verbs, in the order of discovery.
    pub verbs: &'static [Verb],
    /// The fields.
    pub shape: Shape,
    /// The rule for object names.
    pub name_rule: NameRule,
    /// Columns of tables.
    pub columns: Vec<Column>,
    /// The fields that field selectors can use.
    pub selectable: Selectable,
    /// Group and plural under which objects are stored. Two kinds with the same storage are two versions of one
    /// resource. The kind whose own group this is defines the storage version.
    pub storage: (Text, Text),
    /// For the resource and each subresource, the top-level fields that a write to it preserves. `metadata` means all
    /// metadata except `resourceVersion` and `managedFields`.
    pub keeps: &'static [(Subresource, &'static [&'static str])],
    /// Whether finalizers without a domain must be Kubernetes' own.
    pub standard_finalizers: bool,
    /// Whether `metadata.generation` counts changes of the desired state.
    pub generation: bool,
    /// Whether strategic merge patch is served; not for kinds that kcp defines by CustomResourceDefinition.
    pub strategic_patch: bool,
    /// Whether an update may create the object.
    pub create_on_update: bool,
    /// Whether an update may come without `resourceVersion`.
    pub unconditional_update: bool,
    /// The field paths of the `scale` subresource.
    pub scale: Option<Scale>,
    /// The `Warning` header for clients of a deprecated version.
    pub deprecation: Option<Text>,
    /// Kind-specific defaulting and validation functions.
    pub rules: &'static Rules,
}

/// The source of a kind's field descriptions.
#[derive(Clone, Debug)]
pub enum Shape {
    /// A built-in type's descriptor.
    Typed(&'static TypeDescriptor),
    /// A CRD's structural schema.
    Structural(Arc<Custom>),
}

/// The schema and conversion settings of one version of a CustomResourceDefinition.
#[derive(Debug)]
pub struct Custom {
    /// The compiled schema.
    pub schema: Arc<Schema>,
    /// The schema as written in the CRD, for OpenAPI documents.
    pub document: SchemaText,
    /// The CRD's storage version, as `group/version`.
    pub storage_version: Text,
    /// All versions of the CRD. Stored objects and their field managers may use one that is not served.
    pub versions: Arc<[CustomVersion]>,
    /// The webhook that converts between versions.
    pub conversion: Option<Arc<ConversionWebhook>>,
    /// The rules of an APIConversion, which convert where there is no webhook.
    pub rules: Arc<crate::export::conversion::Rules>,
    /// For an exported kind, its [`storage_name`](crate::export::storage_name).
    pub bound_as: Option<String>,
    /// For a cluster's own kind, its [listed](crate::patch::strategic::listed) strategies. Otherwise null.
    pub patch_strategies: Arc<Value>,
}

impl Custom {
    /// The version with this name, `group/version`.
    #[must_use]
    pub fn version(&self, api_version: &str) -> Option<&CustomVersion> {
        self.versions.iter().find(|version| version.api_version == api_version)
    }
}

/// The data about a CRD version that is needed even if the version is not served.
#[derive(Debug)]
pub struct CustomVersion {
    /// `group/version`
    pub api_version: Text,
    /// The compiled schema.
    pub schema: Arc<Schema>,
    /// The field paths of the `scale` subresource.
    pub scale: Option<Scale>,
}

/// A schema as written in its CRD. It is kept as JSON text, which takes a tenth of the memory of a `Value`, and is
/// parsed only to build an OpenAPI document.
#[derive(Debug)]
pub struct SchemaText(Box<str>);

impl SchemaText {
    /// The text of a schema.
    #[must_use]
    pub fn of(schema: &Value) -> Self {
        Self(schema.to_string().into())
    }

    /// The schema as JSON.
    #[must_use]
    pub fn text(&self) -> &str {
        &self.0
    }

    /// The schema.
    #[must_use]
    pub fn value(&self) -> Value {
        serde_json::from_str(&self.0).unwrap_or_default()
    }
}

/// `spec.conversion.webhook` of a CustomResourceDefinition.
#[derive(Debug)]
pub struct ConversionWebhook {
    /// `clientConfig` as written in the CRD.
    pub client_config: Value,
    /// `conversionReviewVersions`
    pub review_versions: Vec<String>,
}

/// The field paths of the `scale` subresource, each a list of field names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scale {
    /// The desired number of replicas.
    pub spec_replicas: Vec<Text>,
    /// The observed number of replicas.
    pub status_replicas: Vec<Text>,
    /// The label selector of the replicas, as text; empty when there is none.
    pub label_selector: Vec<Text>,
}

impl Kind {
    /// Whether kube-apiserver has the kind built in. kcp's kinds are custom resources there.
    #[must_use]
    pub fn is_of_kubernetes(&self) -> bool {
        self.custom().is_none() && (self.group.is_empty() || self.group.ends_with(".k8s.io"))
    }

    /// `v1`, or `group/version`.
    #[must_use]
    pub fn api_version(&self) -> String {
        if self.group.is_empty() { self.version.to_string() } else { format!("{}/{}", self.group, self.version) }
    }

    /// `configmaps`, or `leases.coordination.k8s.io`: how messages name the resource.
    #[must_use]
    pub fn qualified_resource(&self) -> String {
        qualified(&self.plural, &self.group)
    }

    /// The resource that its objects are stored under.
    #[must_use]
    pub fn storage_name(&self) -> String {
        self.bound_as().map_or_else(|| qualified(&self.storage.1, &self.storage.0), str::to_owned)
    }

    /// As [`Kind::storage_name`], for an exported kind only.
    #[must_use]
    pub fn bound_as(&self) -> Option<&str> {
        self.custom()?.bound_as.as_deref()
    }

    /// The kind with only the verbs that read, and without subresources.
    #[must_use]
    pub fn read_only(&self) -> Self {
        Self { verbs: READ_VERBS, subresources: Vec::new(), ..self.clone() }
    }

    /// Whether this is an exported kind whose objects come from a cached resource, and are not the consumer's own.
    #[must_use]
    pub fn is_cached(&self) -> bool {
        self.verbs == READ_VERBS && self.bound_as().is_some()
    }

    /// Whether this is an exported kind in one of Kubernetes' own groups of workloads, such as Deployment.
    #[must_use]
    pub fn is_workload(&self) -> bool {
        self.bound_as().is_some() && (crate::patch::strategic::by_name::covers(self) || self.group == "metrics.k8s.io")
    }

    /// Whether this is a review kind, whose objects are evaluated immediately and never stored.
    #[must_use]
    pub fn is_review(&self) -> bool {
        self.verbs == [Verb::Create]
    }

    /// The type descriptor, or `None` for a kind from a CRD.
    #[must_use]
    pub fn descriptor(&self) -> Option<&'static TypeDescriptor> {
        match &self.shape {
            Shape::Typed(descriptor) => Some(descriptor),
            Shape::Structural(_) => None,
        }
    }

    /// Whether a delete returns the deleted object instead of a `Status`, as upstream does for these kinds.
    #[must_use]
    pub fn shows_deleted(&self) -> bool {
        self.group.is_empty() && ["resourcequotas", "serviceaccounts"].contains(&&*self.plural)
    }

    /// The data from the kind's CRD; `None` for a built-in kind.
    #[must_use]
    pub fn custom(&self) -> Option<&Custom> {
        match &self.shape {
            Shape::Typed(_) => None,
            Shape::Structural(custom) => Some(custom),
        }
    }

    /// Maximum depth of an object of this kind. Built-in kinds stay within serde_json's limit of 128.
    #[must_use]
    pub fn depth_limit(&self) -> usize {
        if self.custom().is_some() { 240 } else { 110 }
    }

    /// The schema of a kind from a CRD.
    #[must_use]
    pub fn schema(&self) -> Option<&Schema> {
        self.custom().map(|custom| &*custom.schema)
    }
}

const READ_VERBS: &[Verb] = &[Verb::Get, Verb::List, Verb::Watch];

fn qualified(name: &str, group: &str) -> String {
    if group.is_empty() { name.to_owned() } else { format!("{name}.{group}") }
}

/// The target of a write: the object, or one of its subresources.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subresource {
    /// The object itself.
    Object,
    /// `…/status`
    Status,
    /// `…/finalize`: a namespace's `spec.finalizers`.
    Finalize,
    /// `…/scale`: the desired and observed replica counts, as an `autoscaling/v1` Scale.
    Scale,
    /// `…/approval`: the decisions about a CertificateSigningRequest.
    Approval,
    /// `…/token`: a service account's tokens, as `authentication.k8s.io/v1` TokenRequest.
    Token,
}

impl Subresource {
    /// The last segment of the URL, or `None` for the object itself.
    #[must_use]
    pub const fn segment(self) -> Option<&'static str> {
        match self {
            Self::Object => None,
            Self::Status => Some("status"),
            Self::Finalize => Some("finalize"),
            Self::Scale => Some("scale"),
            Self::Approval => Some("approval"),
            Self::Token => Some("token"),
        }
    }
}

/// An API verb that a kind supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verb {
    /// POST to the collection.
    Create,
    /// DELETE of one.
    Delete,
    /// DELETE of the collection.
    DeleteCollection,
    /// GET of one.
    Get,
    /// GET of the collection.
    List,
    /// PATCH of one.
    Patch,
    /// PUT of one.
    Update,
    /// A stream of changes.
    Watch,
}

impl Verb {
    /// The verb's name in discovery and in RBAC rules.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::Delete => "delete",
            Self::DeleteCollection => "deletecollection",
            Self::Get => "get",
            Self::List => "list",
            Self::Patch => "patch",
            Self::Update => "update",
            Self::Watch => "watch",
        }
    }
}

/// The rule for the names of a kind's objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NameRule {
    /// RFC 1123 subdomain: letters, digits, `-` and `.`, up to 253.
    DnsSubdomain,
    /// RFC 1123 label: letters, digits and `-`, up to 63.
    DnsLabel,
    /// Any valid segment of a URL path.
    PathSegment,
    /// A segment of a workspace path.
    Workspace,
    /// Only `cluster`.
    LogicalCluster,
}

/// A column of a table.
#[derive(Clone, Debug)]
pub struct Column {
    /// Heading.
    pub name: Text,
    /// OpenAPI type of the cells: `string`, `integer`, `date`.
    pub cell_type: Text,
    /// OpenAPI format of the cells; `name` for the column that identifies the object.
    pub format: Text,
    /// One-line description.
    pub description: Text,
    /// 0 for a column that is always shown, 1 for one that is shown with `-o wide`.
    pub priority: i32,
    /// The source of its cells.
    pub cell: Cell,
}

/// The source of a column's cells.
#[derive(Clone, Debug)]
pub enum Cell {
    /// The text at this path, empty when there is none.
    Text(&'static [&'static str]),
    /// The text at this path, null when there is none.
    OptionalText(&'static [&'static str]),
    /// How many entries the objects at these paths have together.
    Count(&'static [&'static [&'static str]]),
    /// How long ago the time at this path was.
    Age(&'static [&'static str]),
    /// The value at the JSONPath of a CustomResourceDefinition's column.
    Path(JsonPath),
    /// Computed by a function of the object and the current time, in milliseconds since the Unix epoch.
    Made(fn(&Value, i64) -> Value),
}

/// The fields that field selectors can use.
#[derive(Clone, Debug)]
pub enum Selectable {
    /// `metadata.name` and `metadata.namespace`.
    Metadata,
    /// These and no others.
    Listed(Vec<SelectableField>),
}

/// A field that field selectors can use.
#[derive(Clone, Debug)]
pub struct SelectableField {
    /// Name in selectors.
    pub label: Text,
    /// Path in the storage version. If its value is absent or empty, `otherwise` is used.
    pub path: Vec<Text>,
    /// The fallback path; empty if there is none.
    pub otherwise: Vec<Text>,
}

/// The kind-specific functions, like an upstream strategy. Each receives objects in canonical form.
#[derive(Debug)]
pub struct Rules {
    /// Applies defaults. Runs on every object that a client sends, including patched ones.
    pub default: fn(&mut Value),
    /// Sets the server-managed fields on create.
    pub create: fn(&mut Value),
    /// Sets the server-managed fields on update. Takes the new object, then the stored one.
    pub update: fn(&mut Value, &Value, Subresource),
    /// Validates an object, except for its metadata.
    pub validate: fn(&Value, &mut Vec<Cause>),
    /// Validates an update, except for metadata. Takes the new object, then the stored one.
    pub validate_update: fn(&Value, &Value, Subresource, &mut Vec<Cause>),
    /// Returns warnings for valid but discouraged values. The arguments are the new object and the stored one.
    pub warn: fn(&Value, Option<&Value>) -> Vec<String>,
}
