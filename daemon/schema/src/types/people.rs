//! `authentication.hanse.dev/v1alpha1`.

use crate::field::{FieldKind, List, Presence, TypeDescriptor, field};
use crate::types::meta::OBJECT_META;
use crate::types::workspace_authentication::{CLAIM_MAPPINGS, CLAIM_VALIDATION_RULE, ISSUER, USER_VALIDATION_RULE};

const PACKAGE: &str = "dev.hanse.authentication.v1alpha1";

/// A user with a token that counts in every region.
pub static FEDERATION_USER: TypeDescriptor = TypeDescriptor {
    name: "FederationUser",
    package: PACKAGE,
    go_package: "v1alpha1",
    doc: "a user whose token counts in every region; only in the workspace root",
    atomic: false,
    fields: &[
        field("apiVersion", FieldKind::String, Presence::Optional, "group and version of this object"),
        field("kind", FieldKind::String, Presence::Optional, "kind of this object"),
        field("metadata", FieldKind::Object(&OBJECT_META), Presence::Optional, "standard metadata"),
        field("spec", FieldKind::Object(&USER_SPEC), Presence::Optional, "the token and the groups").required(),
    ],
};

static USER_SPEC: TypeDescriptor = TypeDescriptor {
    name: "FederationUserSpec",
    package: PACKAGE,
    go_package: "v1alpha1",
    doc: "the token and the groups of a user",
    atomic: false,
    fields: &[
        field(
            "tokenHash",
            FieldKind::String,
            Presence::Optional,
            "SHA-256 of the token, in hex. The token is hanse_NAME_SECRET, with 64 random hex digits as the secret. \
             Leave it out in a manifest: `hanse user rotate` sets it, and an update keeps it",
        ),
        field("groups", FieldKind::List(List::of(&FieldKind::String)), Presence::Optional, "the user's groups"),
        field("expires", FieldKind::Time, Presence::Optional, "when the token ends; never by default"),
    ],
};

/// An OIDC issuer whose tokens count in every region.
pub static FEDERATION_ISSUER: TypeDescriptor = TypeDescriptor {
    name: "FederationIssuer",
    package: PACKAGE,
    go_package: "v1alpha1",
    doc: "an OIDC issuer whose tokens count in every region; only in the workspace root",
    atomic: false,
    fields: &[
        field("apiVersion", FieldKind::String, Presence::Optional, "group and version of this object"),
        field("kind", FieldKind::String, Presence::Optional, "kind of this object"),
        field("metadata", FieldKind::Object(&OBJECT_META), Presence::Optional, "standard metadata"),
        field("spec", FieldKind::Object(&ISSUER_SPEC), Presence::Optional, "the issuer, and its users").required(),
    ],
};

static ISSUER_SPEC: TypeDescriptor = TypeDescriptor {
    name: "FederationIssuerSpec",
    package: PACKAGE,
    go_package: "v1alpha1",
    doc: "an item of `jwt` in an AuthenticationConfiguration",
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
        field("login", FieldKind::Object(&LOGIN), Presence::Optional, "offers the issuer to `hanse login`"),
    ],
};

static LOGIN: TypeDescriptor = TypeDescriptor {
    name: "Login",
    package: PACKAGE,
    go_package: "v1alpha1",
    doc: "the public client with which users log in",
    atomic: false,
    fields: &[
        field("clientID", FieldKind::String, Presence::Optional, "one of the issuer's audiences").required(),
        field(
            "scopes",
            FieldKind::List(List::of(&FieldKind::String)),
            Presence::Optional,
            "the scopes to ask for; email, profile and offline_access by default",
        ),
    ],
};
