//! The type `WorkspaceAuthenticationConfiguration` of `tenancy.kcp.io/v1alpha1`.

use crate::field::{FieldKind, List, Presence, TypeDescriptor, field};
use crate::types::meta::OBJECT_META;

/// Token issuers that are trusted in workspaces whose type refers to this object.
pub static WORKSPACE_AUTHENTICATION_CONFIGURATION: TypeDescriptor = TypeDescriptor {
    name: "WorkspaceAuthenticationConfiguration",
    package: "io.kcp.tenancy.v1alpha1",
    go_package: "v1alpha1",
    doc: "issuers whose tokens count in the workspaces of the types that name this object",
    atomic: false,
    fields: &[
        field("apiVersion", FieldKind::String, Presence::Optional, "group and version of this object"),
        field("kind", FieldKind::String, Presence::Optional, "kind of this object"),
        field("metadata", FieldKind::Object(&OBJECT_META), Presence::Optional, "standard metadata"),
        field(
            "spec",
            FieldKind::Object(&WORKSPACE_AUTHENTICATION_CONFIGURATION_SPEC),
            Presence::Optional,
            "the issuers",
        )
        .required(),
    ],
};

static WORKSPACE_AUTHENTICATION_CONFIGURATION_SPEC: TypeDescriptor = TypeDescriptor {
    name: "WorkspaceAuthenticationConfigurationSpec",
    package: "io.kcp.tenancy.v1alpha1",
    go_package: "v1alpha1",
    doc: "the issuers",
    atomic: false,
    fields: &[field(
        "jwt",
        FieldKind::List(List::of(&FieldKind::Object(&JWT_AUTHENTICATOR))),
        Presence::Optional,
        "one item for each issuer",
    )
    .required()],
};

static JWT_AUTHENTICATOR: TypeDescriptor = TypeDescriptor {
    name: "JWTAuthenticator",
    package: "io.kcp.tenancy.v1alpha1",
    go_package: "v1alpha1",
    doc: "one issuer, and how its tokens become users",
    atomic: false,
    fields: &[
        field("issuer", FieldKind::Object(&ISSUER), Presence::Optional, "who signs the tokens, and for whom")
            .required(),
        field(
            "claimValidationRules",
            FieldKind::List(List::of(&FieldKind::Object(&CLAIM_VALIDATION_RULE))),
            Presence::Optional,
            "what the claims must satisfy",
        ),
        field(
            "claimMappings",
            FieldKind::Object(&CLAIM_MAPPINGS),
            Presence::Optional,
            "where the parts of a user come from",
        )
        .required(),
        field(
            "userValidationRules",
            FieldKind::List(List::of(&FieldKind::Object(&USER_VALIDATION_RULE))),
            Presence::Optional,
            "what the user must satisfy",
        ),
    ],
};

pub(super) static ISSUER: TypeDescriptor = TypeDescriptor {
    name: "Issuer",
    package: "io.kcp.tenancy.v1alpha1",
    go_package: "v1alpha1",
    doc: "who signs tokens, and for whom",
    atomic: false,
    fields: &[
        field("url", FieldKind::String, Presence::Optional, "the claim iss, an https URL").required(),
        field("discoveryURL", FieldKind::String, Presence::Optional, "where its configuration is, if not below url"),
        field("certificateAuthority", FieldKind::String, Presence::Optional, "what its server is verified with, PEM"),
        field(
            "audiences",
            FieldKind::List(List::of(&FieldKind::String)),
            Presence::Optional,
            "the claim aud must hold one of them",
        ),
        field(
            "audienceMatchPolicy",
            FieldKind::String,
            Presence::Optional,
            "MatchAny, where there are several audiences",
        ),
    ],
};

pub(super) static CLAIM_VALIDATION_RULE: TypeDescriptor = TypeDescriptor {
    name: "ClaimValidationRule",
    package: "io.kcp.tenancy.v1alpha1",
    go_package: "v1alpha1",
    doc: "a claim with its required value, or an expression",
    atomic: false,
    fields: &[
        field("claim", FieldKind::String, Presence::Optional, "name of the claim"),
        field("requiredValue", FieldKind::String, Presence::Optional, "what it must be"),
        field("expression", FieldKind::String, Presence::Optional, "CEL over claims that must be true"),
        field("message", FieldKind::String, Presence::Optional, "why a token fails it"),
    ],
};

pub(super) static CLAIM_MAPPINGS: TypeDescriptor = TypeDescriptor {
    name: "ClaimMappings",
    package: "io.kcp.tenancy.v1alpha1",
    go_package: "v1alpha1",
    doc: "where the parts of a user come from",
    atomic: false,
    fields: &[
        field("username", FieldKind::Object(&PREFIXED_CLAIM_OR_EXPRESSION), Presence::Optional, "his name"),
        field("groups", FieldKind::Object(&PREFIXED_CLAIM_OR_EXPRESSION), Presence::Optional, "his groups"),
        field("uid", FieldKind::Object(&CLAIM_OR_EXPRESSION), Presence::Optional, "his id"),
        field(
            "extra",
            FieldKind::List(List::of(&FieldKind::Object(&EXTRA_MAPPING))),
            Presence::Optional,
            "further attributes",
        ),
    ],
};

static PREFIXED_CLAIM_OR_EXPRESSION: TypeDescriptor = TypeDescriptor {
    name: "PrefixedClaimOrExpression",
    package: "io.kcp.tenancy.v1alpha1",
    go_package: "v1alpha1",
    doc: "a claim with a prefix, or an expression",
    atomic: false,
    fields: &[
        field("claim", FieldKind::String, Presence::Optional, "name of the claim"),
        field("prefix", FieldKind::String, Presence::Optional, "put before its value; may be empty"),
        field("expression", FieldKind::String, Presence::Optional, "CEL over claims"),
    ],
};

static CLAIM_OR_EXPRESSION: TypeDescriptor = TypeDescriptor {
    name: "ClaimOrExpression",
    package: "io.kcp.tenancy.v1alpha1",
    go_package: "v1alpha1",
    doc: "a claim, or an expression",
    atomic: false,
    fields: &[
        field("claim", FieldKind::String, Presence::Optional, "name of the claim"),
        field("expression", FieldKind::String, Presence::Optional, "CEL over claims"),
    ],
};

static EXTRA_MAPPING: TypeDescriptor = TypeDescriptor {
    name: "ExtraMapping",
    package: "io.kcp.tenancy.v1alpha1",
    go_package: "v1alpha1",
    doc: "one further attribute of a user",
    atomic: false,
    fields: &[
        field("key", FieldKind::String, Presence::Optional, "its name, with a domain").required(),
        field("valueExpression", FieldKind::String, Presence::Optional, "CEL over claims").required(),
    ],
};

pub(super) static USER_VALIDATION_RULE: TypeDescriptor = TypeDescriptor {
    name: "UserValidationRule",
    package: "io.kcp.tenancy.v1alpha1",
    go_package: "v1alpha1",
    doc: "what a user must satisfy",
    atomic: false,
    fields: &[
        field("expression", FieldKind::String, Presence::Optional, "CEL over user that must be true").required(),
        field("message", FieldKind::String, Presence::Optional, "why a user fails it"),
    ],
};
