//! The kinds that a CRD adds: one for each served version.

use std::sync::Arc;

use super::compile::{Conversion, Crd, ScalePaths, Version};
use crate::kind::{
    Cell, Column, ConversionWebhook, Custom, CustomVersion, Kind, Scale, SchemaText, Selectable, SelectableField,
    Shape, Subresource, Text,
};
use crate::kinds::{ALL_VERBS, NO_RULES, workload};

impl Crd {
    /// Returns the kinds of the served versions, in the CRD's order. They have no short names or categories: only
    /// discovery needs those, and a copy for each version can be far larger than the CRD.
    #[must_use]
    pub fn kinds(&self) -> Vec<Arc<Kind>> {
        let storage = self.storage().map_or("", |version| &version.name);
        let storage_version = self.api_version(storage);
        let conversion = match &self.conversion {
            Conversion::None => None,
            Conversion::Webhook { client, review_versions } => Some(Arc::new(ConversionWebhook {
                client_config: client.clone(),
                review_versions: review_versions.clone(),
            })),
        };
        let versions: Arc<[CustomVersion]> = self.versions.iter().map(|version| self.known(version)).collect();
        let served = self.versions.iter().filter(|version| version.served);
        let kind = |version: &Version| {
            let custom = Custom {
                schema: Arc::clone(&version.schema),
                document: SchemaText::of(&version.document),
                storage_version: storage_version.clone().into(),
                versions: Arc::clone(&versions),
                conversion: conversion.clone(),
                rules: Arc::clone(&self.rules),
                bound_as: self.bound_as.clone(),
                patch_strategies: Arc::clone(&self.patch_strategies),
            };
            let mut kind = self.kind(version, Shape::Structural(Arc::new(custom)));
            // A single column is the default one.
            if let Some(columns) =
                workload::columns(&kind.group, &kind.kind).filter(|_| kind.is_workload() && version.columns.len() <= 1)
            {
                (kind.columns, kind.unconditional_update) = (columns, true);
            }
            Arc::new(if self.is_cached { kind.read_only() } else { kind })
        };
        served.map(kind).collect()
    }

    fn api_version(&self, version: &str) -> String {
        if self.group.is_empty() { version.to_owned() } else { format!("{}/{version}", self.group) }
    }

    fn known(&self, version: &Version) -> CustomVersion {
        CustomVersion {
            api_version: self.api_version(&version.name).into(),
            schema: Arc::clone(&version.schema),
            scale: version.scale.as_ref().map(scale),
        }
    }

    fn kind(&self, version: &Version, shape: Shape) -> Kind {
        let names = &self.names;
        let mut subresources = Vec::new();
        if version.has_status {
            subresources.push(Subresource::Status);
        }
        if version.scale.is_some() {
            subresources.push(Subresource::Scale);
        }
        Kind {
            group: self.group.clone().into(),
            version: version.name.clone().into(),
            kind: names.kind.clone().into(),
            list_kind: names.list_kind.clone().into(),
            plural: names.plural.clone().into(),
            singular: names.singular.clone().into(),
            short_names: Vec::new(),
            categories: Vec::new(),
            namespaced: self.namespaced,
            subresources,
            verbs: ALL_VERBS,
            shape,
            name_rule: self.name_rule,
            columns: columns(version),
            selectable: Selectable::Listed(selectable(self, version)),
            storage: (self.group.clone().into(), names.plural.clone().into()),
            keeps: if version.has_status { STATUS_APART } else { &[] },
            standard_finalizers: false,
            generation: true,
            strategic_patch: false,
            create_on_update: false,
            unconditional_update: false,
            scale: version.scale.as_ref().map(scale),
            deprecation: version.deprecation.clone().map(Text::Owned),
            rules: &NO_RULES,
        }
    }
}

/// A write of the object leaves the status as it was, and a write of the status everything else.
const STATUS_APART: &[(Subresource, &[&str])] =
    &[(Subresource::Object, &["status"]), (Subresource::Status, &["metadata", "spec"])];

fn columns(version: &Version) -> Vec<Column> {
    let name = Column {
        name: "Name".into(),
        cell_type: "string".into(),
        format: "name".into(),
        description: "Name of the object.".into(),
        priority: 0,
        cell: Cell::Text(&["metadata", "name"]),
    };
    let given = version.columns.iter().map(|column| Column {
        name: column.name.clone().into(),
        cell_type: column.cell_type.clone().into(),
        format: column.format.clone().into(),
        description: column.description.clone().into(),
        priority: column.priority,
        cell: Cell::Path(column.path.clone()),
    });
    std::iter::once(name).chain(given).collect()
}

fn selectable(crd: &Crd, version: &Version) -> Vec<SelectableField> {
    let field =
        |label: &str, path: Vec<Text>| SelectableField { label: label.to_owned().into(), path, otherwise: Vec::new() };
    let mut fields = vec![field("metadata.name", vec!["metadata".into(), "name".into()])];
    if crd.namespaced {
        fields.push(field("metadata.namespace", vec!["metadata".into(), "namespace".into()]));
    }
    let given = version.selectable.iter();
    fields.extend(given.map(|given| field(&given.label, given.path.iter().cloned().map(Text::Owned).collect())));
    fields
}

fn scale(paths: &ScalePaths) -> Scale {
    let texts = |texts: &[String]| texts.iter().cloned().map(Text::Owned).collect();
    Scale {
        spec_replicas: texts(&paths.spec_replicas),
        status_replicas: texts(&paths.status_replicas),
        label_selector: texts(&paths.label_selector),
    }
}
