//! The table of built-in kinds, and the lookups in it.

mod admission;
mod certificate;
mod core;
mod crd;
mod event;
mod export;
mod flow_control;
mod kcp;
mod lease;
mod migration;
mod mount;
mod people;
mod rbac;
mod review;
pub mod workload;

use std::sync::{Arc, LazyLock};

use crate::field::TypeDescriptor;
use crate::kind::{Cell, Column, Kind, NameRule, Rules, Selectable, SelectableField, Shape, Text, Verb};
use crate::types::autoscaling;

/// Every kind that the API serves, in the order of discovery.
pub static KINDS: LazyLock<Vec<Arc<Kind>>> = LazyLock::new(|| {
    let kinds = [
        core::config_map(),
        event::core_event(),
        core::limit_range(),
        core::namespace(),
        core::resource_quota(),
        core::secret(),
        core::service_account(),
        event::events_event(),
        review::self_subject_review(),
        review::token_review(),
        review::local_subject_access_review(),
        review::self_subject_access_review(),
        review::self_subject_rules_review(),
        review::subject_access_review(),
        certificate::signing_request(),
        rbac::cluster_role_binding(),
        rbac::cluster_role(),
        rbac::role_binding(),
        rbac::role(),
        admission::mutating_policy(),
        admission::mutating_policy_binding(),
        admission::mutating_webhooks(),
        admission::validating_policy(),
        admission::validating_policy_binding(),
        admission::validating_webhooks(),
        crd::custom_resource_definition(),
        lease::lease(),
        flow_control::flow_schema(),
        flow_control::priority_level(),
        kcp::logical_cluster(),
        kcp::shard(),
        kcp::workspace_authentication(),
        kcp::workspace(),
        kcp::workspace_type(),
    ];
    let kinds = kinds.into_iter().chain(export::all()).chain(mount::all()).chain(people::all());
    kinds.chain([migration::logical_cluster_migration()]).map(Arc::new).collect()
});

/// The kind of a ServiceAccount's `token` subresource. It is not a resource of its own.
pub static TOKEN_REQUEST: LazyLock<Kind> = LazyLock::new(review::token_request);

/// The kind of a custom resource's `scale` subresource. It is not a resource of its own.
pub static SCALE: LazyLock<Kind> = LazyLock::new(|| Kind {
    group: "autoscaling".into(),
    plural: "scales".into(),
    singular: "scale".into(),
    ..core_kind("Scale", &autoscaling::SCALE)
});

/// The built-in kind with this group, version and resource.
#[must_use]
pub fn by_plural(group: &str, version: &str, plural: &str) -> Option<&'static Arc<Kind>> {
    KINDS.iter().find(|kind| kind.plural == plural && kind.group == group && kind.version == version)
}

/// The built-in kind with this name.
#[must_use]
pub fn by_kind(group: &str, version: &str, name: &str) -> Option<&'static Arc<Kind>> {
    KINDS.iter().find(|kind| kind.kind == name && kind.group == group && kind.version == version)
}

/// The built-in kind that is stored under this group and plural.
#[must_use]
pub fn by_storage(group: &str, plural: &str) -> Option<&'static Arc<Kind>> {
    KINDS.iter().find(|kind| kind.group == group && kind.plural == plural)
}

/// The kind of the storage version: `kind` itself, except for built-in kinds that share storage.
#[must_use]
pub fn storage_kind(kind: &Kind) -> &Kind {
    if (&kind.group, &kind.plural) == (&kind.storage.0, &kind.storage.1) && kind.group != crate::export::GROUP {
        return kind;
    }
    by_storage(&kind.storage.0, &kind.storage.1).map_or(kind, |stored| stored)
}

/// A read-only kind for objects of any schema, of which only the metadata may be shown. `storage` is its whole
/// [storage name](Kind::storage_name).
#[must_use]
pub fn metadata_only(group: &str, version: &str, plural: &str, storage: String) -> Kind {
    Kind {
        group: group.to_owned().into(),
        version: version.to_owned().into(),
        plural: plural.to_owned().into(),
        storage: ("".into(), storage.into()),
        ..core_kind("PartialObjectMetadata", &crate::types::meta::partial::PARTIAL_OBJECT_METADATA).read_only()
    }
}

/// The settings that most Kubernetes kinds share. The caller sets names and storage.
fn core_kind(kind: &'static str, object: &'static TypeDescriptor) -> Kind {
    Kind {
        group: "".into(),
        version: "v1".into(),
        kind: kind.into(),
        list_kind: format!("{kind}List").into(),
        plural: "".into(),
        singular: "".into(),
        short_names: Vec::new(),
        categories: Vec::new(),
        namespaced: true,
        subresources: Vec::new(),
        verbs: ALL_VERBS,
        shape: Shape::Typed(object),
        name_rule: NameRule::DnsSubdomain,
        columns: Vec::new(),
        selectable: Selectable::Metadata,
        storage: ("".into(), "".into()),
        keeps: &[],
        standard_finalizers: true,
        generation: false,
        strategic_patch: true,
        create_on_update: false,
        unconditional_update: true,
        scale: None,
        deprecation: None,
        rules: &NO_RULES,
    }
}

fn column(name: &'static str, description: &'static str, cell: Cell) -> Column {
    Column {
        name: name.into(),
        cell_type: "string".into(),
        format: "".into(),
        description: description.into(),
        priority: 0,
        cell,
    }
}

fn wide(name: &'static str, description: &'static str, cell: Cell) -> Column {
    Column { priority: 1, ..column(name, description, cell) }
}

fn selectable(label: &'static str, path: &'static [&'static str]) -> SelectableField {
    SelectableField { label: label.into(), path: names(path), otherwise: Vec::new() }
}

fn names(names: &'static [&'static str]) -> Vec<Text> {
    names.iter().map(|name| Text::Borrowed(name)).collect()
}

const fn no_warnings(_: &serde_json::Value, _: Option<&serde_json::Value>) -> Vec<String> {
    Vec::new()
}

pub(crate) const NO_RULES: Rules = Rules {
    default: |_| {},
    create: |_| {},
    update: |_, _, _| {},
    validate: |_, _| {},
    validate_update: |_, _, _, _| {},
    warn: no_warnings,
};

pub(crate) const ALL_VERBS: &[Verb] = &[
    Verb::Create,
    Verb::Delete,
    Verb::DeleteCollection,
    Verb::Get,
    Verb::List,
    Verb::Patch,
    Verb::Update,
    Verb::Watch,
];

fn object_name() -> SelectableField {
    selectable("metadata.name", &["metadata", "name"])
}

fn object_namespace() -> SelectableField {
    selectable("metadata.namespace", &["metadata", "namespace"])
}

fn name() -> Column {
    Column { format: "name".into(), ..column("Name", "Name of the object.", Cell::Text(&["metadata", "name"])) }
}

fn age() -> Column {
    column("Age", "How long the object has been there.", Cell::Age(&["metadata", "creationTimestamp"]))
}

/// The creation time column, for kinds that have no columns of their own upstream.
fn created() -> Column {
    Column {
        cell_type: "date".into(),
        ..column("Created At", "When the object was made.", Cell::OptionalText(&["metadata", "creationTimestamp"]))
    }
}

fn date() -> Column {
    Column { cell_type: "date".into(), ..age() }
}
