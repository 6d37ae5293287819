//! The type `WorkspaceType` of `tenancy.kcp.io/v1alpha1`.

use crate::field::{FieldKind, List, Presence, TypeDescriptor, field};
use crate::types::kcp::{CONDITION, WORKSPACE_TYPE_REFERENCE};
use crate::types::meta::OBJECT_META;
use crate::types::rbac::POLICY_RULE;

/// The settings that all workspaces of one type share.
pub static WORKSPACE_TYPE: TypeDescriptor = TypeDescriptor {
    name: "WorkspaceType",
    package: "io.kcp.tenancy.v1alpha1",
    go_package: "v1alpha1",
    doc: "what workspaces of one kind have in common",
    atomic: false,
    fields: &[
        field("apiVersion", FieldKind::String, Presence::Optional, "group and version of this object"),
        field("kind", FieldKind::String, Presence::Optional, "kind of this object"),
        field("metadata", FieldKind::Object(&OBJECT_META), Presence::Optional, "standard metadata"),
        field("spec", FieldKind::Object(&WORKSPACE_TYPE_SPEC), Presence::Optional, "wanted state"),
        field("status", FieldKind::Object(&WORKSPACE_TYPE_STATUS), Presence::Optional, "observed state"),
    ],
};

pub(crate) static WORKSPACE_TYPE_SPEC: TypeDescriptor = TypeDescriptor {
    name: "WorkspaceTypeSpec",
    package: "io.kcp.tenancy.v1alpha1",
    go_package: "v1alpha1",
    doc: "what holds for workspaces of a type",
    atomic: false,
    fields: &[
        field(
            "initializer",
            FieldKind::Bool,
            Presence::Optional,
            "whether a new workspace waits for a controller before it is ready",
        ),
        field(
            "terminator",
            FieldKind::Bool,
            Presence::Optional,
            "whether a deleted workspace waits for a controller before it is emptied",
        ),
        field(
            "extend",
            FieldKind::Object(&WORKSPACE_TYPE_EXTENSION),
            Presence::Optional,
            "types that this one counts as",
        ),
        field(
            "additionalWorkspaceLabels",
            FieldKind::Map(&FieldKind::String),
            Presence::Optional,
            "labels of new workspaces that do not have them",
        ),
        field(
            "defaultChildWorkspaceType",
            FieldKind::Object(&WORKSPACE_TYPE_REFERENCE),
            Presence::Optional,
            "type of children that name none",
        ),
        field(
            "limitAllowedChildren",
            FieldKind::Object(&WORKSPACE_TYPE_SELECTOR),
            Presence::Optional,
            "types that children may have",
        ),
        field(
            "limitAllowedParents",
            FieldKind::Object(&WORKSPACE_TYPE_SELECTOR),
            Presence::Optional,
            "types that the parent may have",
        ),
        field(
            "defaultAPIBindings",
            FieldKind::List(List::of(&FieldKind::Object(&API_EXPORT_REFERENCE))),
            Presence::Optional,
            "exports that new workspaces bind",
        ),
        field("defaultAPIBindingLifecycle", FieldKind::String, Presence::Optional, "InitializeOnly or Maintain"),
        field(
            "authenticationConfigurations",
            FieldKind::List(List::of(&FieldKind::Object(&AUTHENTICATION_CONFIGURATION_REFERENCE))),
            Presence::Optional,
            "further ways to log in to workspaces of this type",
        ),
        field(
            "initializerPermissions",
            FieldKind::List(List::of(&FieldKind::Object(&POLICY_RULE))),
            Presence::Optional,
            "what the initializer may do inside; without them it acts as the creator",
        ),
        field(
            "terminatorPermissions",
            FieldKind::List(List::of(&FieldKind::Object(&POLICY_RULE))),
            Presence::Optional,
            "what the terminator may do inside; without them it acts as the creator",
        ),
    ],
};

static WORKSPACE_TYPE_EXTENSION: TypeDescriptor = TypeDescriptor {
    name: "WorkspaceTypeExtension",
    package: "io.kcp.tenancy.v1alpha1",
    go_package: "v1alpha1",
    doc: "types that a type counts as",
    atomic: false,
    fields: &[field(
        "with",
        FieldKind::List(List::of(&FieldKind::Object(&WORKSPACE_TYPE_REFERENCE))),
        Presence::Optional,
        "their initializers, terminators and limits hold, too",
    )],
};

static WORKSPACE_TYPE_SELECTOR: TypeDescriptor = TypeDescriptor {
    name: "WorkspaceTypeSelector",
    package: "io.kcp.tenancy.v1alpha1",
    go_package: "v1alpha1",
    doc: "a set of types",
    atomic: false,
    fields: &[
        field("none", FieldKind::Bool, Presence::Optional, "the empty set"),
        field(
            "types",
            FieldKind::List(List::of(&FieldKind::Object(&WORKSPACE_TYPE_REFERENCE))),
            Presence::Optional,
            "these types, and all that extend them",
        ),
    ],
};

static API_EXPORT_REFERENCE: TypeDescriptor = TypeDescriptor {
    name: "APIExportReference",
    package: "io.kcp.tenancy.v1alpha1",
    go_package: "v1alpha1",
    doc: "names an export",
    atomic: false,
    fields: &[
        field(
            "path",
            FieldKind::String,
            Presence::Optional,
            "path of the workspace that holds it; that of the type by default",
        ),
        field("export", FieldKind::String, Presence::Optional, "name of the export").required(),
    ],
};

static AUTHENTICATION_CONFIGURATION_REFERENCE: TypeDescriptor = TypeDescriptor {
    name: "AuthenticationConfigurationReference",
    package: "io.kcp.tenancy.v1alpha1",
    go_package: "v1alpha1",
    doc: "names a WorkspaceAuthenticationConfiguration beside the type",
    atomic: false,
    fields: &[field("name", FieldKind::String, Presence::Optional, "its name").required()],
};

static WORKSPACE_TYPE_STATUS: TypeDescriptor = TypeDescriptor {
    name: "WorkspaceTypeStatus",
    package: "io.kcp.tenancy.v1alpha1",
    go_package: "v1alpha1",
    doc: "observed state of a type",
    atomic: false,
    fields: &[
        field(
            "conditions",
            FieldKind::List(List::of(&FieldKind::Object(&CONDITION))),
            Presence::Optional,
            "latest observations",
        ),
        field(
            "virtualWorkspaces",
            FieldKind::List(List::of(&FieldKind::Object(&VIRTUAL_WORKSPACE))),
            Presence::Optional,
            "where initializers and terminators find their workspaces, for each region",
        ),
    ],
};

static VIRTUAL_WORKSPACE: TypeDescriptor = TypeDescriptor {
    name: "VirtualWorkspace",
    package: "io.kcp.tenancy.v1alpha1",
    go_package: "v1alpha1",
    doc: "where a controller finds the workspaces of one region",
    atomic: false,
    fields: &[
        field("url", FieldKind::String, Presence::Optional, "address; /clusters/* below it lists them").required(),
        field("type", FieldKind::String, Presence::Optional, "initializing or terminating"),
    ],
};
