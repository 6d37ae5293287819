//! The CustomResourceDefinition kind.

use super::{core_kind, created, name, names};
use crate::crd::{default, status, validate};
use crate::kind::{Kind, Rules, Subresource};
use crate::types::crd::resource;

pub(super) fn custom_resource_definition() -> Kind {
    Kind {
        group: GROUP.into(),
        plural: "customresourcedefinitions".into(),
        singular: "customresourcedefinition".into(),
        short_names: names(&["crd", "crds"]),
        categories: names(&["api-extensions"]),
        namespaced: false,
        subresources: vec![Subresource::Status],
        columns: vec![name(), created()],
        storage: (GROUP.into(), "customresourcedefinitions".into()),
        keeps: &[(Subresource::Object, &["status"]), (Subresource::Status, &["spec"])],
        standard_finalizers: false,
        generation: true,
        unconditional_update: false,
        rules: &Rules {
            default: default::apply,
            create: status::begin,
            update: |crd, _, part| {
                if part == Subresource::Object {
                    default::stored_versions(crd);
                }
            },
            validate: validate::create,
            validate_update: |new, old, part, causes| validate::update(new, old, part, causes),
            warn: validate::warnings,
        },
        ..core_kind("CustomResourceDefinition", &resource::CUSTOM_RESOURCE_DEFINITION)
    }
}

const GROUP: &str = "apiextensions.k8s.io";
