//! The types of discovery, of `/version` and of a watch's events. Only OpenAPI uses them.

use crate::field::{Field, FieldKind, JsonType, List, Presence, TypeDescriptor, field};

const fn meta(name: &'static str, doc: &'static str, fields: &'static [Field]) -> TypeDescriptor {
    let package = "io.k8s.apimachinery.pkg.apis.meta.v1";
    TypeDescriptor { name, package, go_package: "v1", doc, atomic: false, fields }
}

const fn required(name: &'static str, kind: FieldKind, doc: &'static str) -> Field {
    field(name, kind, Presence::Always, doc).required()
}

const fn optional(name: &'static str, kind: FieldKind, doc: &'static str) -> Field {
    field(name, kind, Presence::OmitEmpty, doc)
}

const fn list(of: &'static FieldKind) -> FieldKind {
    FieldKind::List(List::of(of).atomic())
}

const TEXT: FieldKind = FieldKind::String;
const KIND: Field = optional("kind", TEXT, "kind of this object");
const API_VERSION: Field = optional("apiVersion", TEXT, "group and version of this object");

static RESOURCE: TypeDescriptor = meta(
    "APIResource",
    "a resource that is served",
    &[
        required("name", TEXT, "its plural"),
        required("singularName", TEXT, "its singular"),
        required("namespaced", FieldKind::Bool, "whether its objects have a namespace"),
        optional("group", TEXT, "group of its kind, if that is another"),
        optional("version", TEXT, "version of its kind, if that is another"),
        required("kind", TEXT, "kind of its objects"),
        required("verbs", FieldKind::List(List::of(&TEXT)), "verbs that it serves"),
        optional("shortNames", list(&TEXT), "abbreviations of its name"),
        optional("categories", list(&TEXT), "categories that include it"),
        optional("storageVersionHash", TEXT, "changes when its storage version changes"),
    ],
);

/// The response of `/apis/<group>/<version>`.
pub(crate) static RESOURCE_LIST: TypeDescriptor = meta(
    "APIResourceList",
    "the resources of a group version",
    &[
        KIND,
        API_VERSION,
        required("groupVersion", TEXT, "the group and version"),
        required("resources", list(&FieldKind::Object(&RESOURCE)), "its resources and subresources"),
    ],
);

static GROUP_VERSION: TypeDescriptor = meta(
    "GroupVersionForDiscovery",
    "a version of a group",
    &[required("groupVersion", TEXT, "the group and version"), required("version", TEXT, "the version alone")],
);

static ADDRESS: TypeDescriptor = meta(
    "ServerAddressByClientCIDR",
    "the address of the server for some clients",
    &[required("clientCIDR", TEXT, "network of the clients"), required("serverAddress", TEXT, "address for them")],
);

/// The response of `/apis/<group>`.
pub(crate) static GROUP: TypeDescriptor = meta(
    "APIGroup",
    "the versions of a group",
    &[
        KIND,
        API_VERSION,
        required("name", TEXT, "name of the group"),
        required("versions", list(&FieldKind::Object(&GROUP_VERSION)), "versions that are served"),
        optional("preferredVersion", FieldKind::Object(&GROUP_VERSION), "version that clients should use"),
        optional("serverAddressByClientCIDRs", list(&FieldKind::Object(&ADDRESS)), "addresses of the server"),
    ],
);

/// The response of `/apis`.
pub(crate) static GROUP_LIST: TypeDescriptor = meta(
    "APIGroupList",
    "the groups that are served",
    &[KIND, API_VERSION, required("groups", list(&FieldKind::Object(&GROUP)), "all but the core group")],
);

/// The response of `/api`.
pub(crate) static VERSIONS: TypeDescriptor = meta(
    "APIVersions",
    "the versions of the core group",
    &[
        KIND,
        API_VERSION,
        required("versions", list(&TEXT), "versions that are served"),
        required("serverAddressByClientCIDRs", list(&FieldKind::Object(&ADDRESS)), "addresses of the server"),
    ],
);

/// One line of a watch.
pub(crate) static WATCH_EVENT: TypeDescriptor = meta(
    "WatchEvent",
    "one event of a watch",
    &[
        required("type", TEXT, "ADDED, MODIFIED, DELETED, BOOKMARK or ERROR"),
        required("object", FieldKind::Json(JsonType::Extension), "the object, or a Status"),
    ],
);

/// The response of `/version`.
pub(crate) static VERSION_INFO: TypeDescriptor = TypeDescriptor {
    name: "Info",
    package: "io.k8s.apimachinery.pkg.version",
    go_package: "version",
    doc: "the version of the server",
    atomic: false,
    fields: &[
        required("major", TEXT, "major version of Kubernetes"),
        required("minor", TEXT, "minor version of Kubernetes"),
        optional("emulationMajor", TEXT, "major version whose behaviour the server has"),
        optional("emulationMinor", TEXT, "minor version whose behaviour the server has"),
        optional("minCompatibilityMajor", TEXT, "oldest major version that the server is compatible with"),
        optional("minCompatibilityMinor", TEXT, "oldest minor version that the server is compatible with"),
        required("gitVersion", TEXT, "the whole version"),
        required("gitCommit", TEXT, "commit of the build"),
        required("gitTreeState", TEXT, "whether the checkout was clean"),
        required("buildDate", TEXT, "time of the build"),
        required("goVersion", TEXT, "version of the language"),
        required("compiler", TEXT, "name of the compiler"),
        required("platform", TEXT, "operating system and processor"),
    ],
};
