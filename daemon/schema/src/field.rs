//! Descriptors: static tables of the fields of built-in types.
//!
//! All code that depends on the shape of an object (decoding, canonical form, strategic merge patch, OpenAPI) reads
//! these tables, so adding a kind means writing data. Names, types, list types and merge keys are those of the
//! published OpenAPI of Kubernetes v1.36, and a test compares them. The descriptions are Hanse's own.

/// A named object type: a schema in OpenAPI, a struct in Go.
#[derive(Debug)]
pub struct TypeDescriptor {
    /// Name without package, `ConfigMap`.
    pub name: &'static str,
    /// Package under which OpenAPI publishes the type, `io.k8s.api.core.v1`.
    pub package: &'static str,
    /// Package name in messages of decoders, `v1` in `v1.ObjectMeta`.
    pub go_package: &'static str,
    /// One-line description.
    pub doc: &'static str,
    /// Whether server-side apply treats a value of the type as atomic (`x-kubernetes-map-type: atomic`).
    pub atomic: bool,
    /// The fields, in the order in which they are written.
    pub fields: &'static [Field],
}

impl TypeDescriptor {
    /// The field with this exact name; names are case sensitive, as they are for Kubernetes.
    #[must_use]
    pub fn field(&self, name: &str) -> Option<&'static Field> {
        self.fields.iter().find(|field| field.name == name)
    }

    /// The number of fields that are written even if they are not set.
    pub(crate) fn fields_always(&self) -> usize {
        let written = |field: &&Field| matches!(field.presence, Presence::Always | Presence::Nullable);
        self.fields.iter().filter(written).count()
    }

    /// The name of the schema in OpenAPI documents, `io.k8s.api.core.v1.ConfigMap`.
    #[must_use]
    pub fn schema_name(&self) -> String {
        format!("{}.{}", self.package, self.name)
    }
}

/// One field of a [`TypeDescriptor`].
#[derive(Clone, Copy, Debug)]
pub struct Field {
    /// Name in JSON.
    pub name: &'static str,
    /// The type of its values.
    pub kind: FieldKind,
    /// Whether OpenAPI lists it as required. Validation enforces that, with its own messages; decoding does not.
    pub required: bool,
    /// The encoding of a zero value.
    pub presence: Presence,
    /// One-line description.
    pub doc: &'static str,
    /// The type's name in decoder messages where it is not the usual one of `kind`, `types.UID`.
    pub go_type: Option<&'static str>,
    /// The protobuf field number, from `generated.proto`. Several numbers form a path: an embedded Go struct is inlined
    /// in JSON but is a nested message in protobuf. Empty if protobuf has no such field.
    pub wire: &'static [u32],
}

impl Field {
    /// Marks the field as required in OpenAPI.
    #[must_use]
    pub const fn required(mut self) -> Self {
        self.required = true;
        self
    }

    /// Sets the protobuf field number.
    #[must_use]
    pub const fn wire(mut self, path: &'static [u32]) -> Self {
        self.wire = path;
        self
    }

    /// Sets the Go type name for decoder messages.
    #[must_use]
    pub const fn go(mut self, name: &'static str) -> Self {
        self.go_type = Some(name);
        self
    }
}

/// A field that OpenAPI does not require and whose type has its usual name.
#[must_use]
pub const fn field(name: &'static str, kind: FieldKind, presence: Presence, doc: &'static str) -> Field {
    Field { name, kind, required: false, presence, doc, go_type: None, wire: &[] }
}

/// The treatment of a zero value (empty text, 0, false, empty list) in stored objects and responses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    /// A given value is kept, zero or not; only null and absence are left out (a pointer in Go).
    Optional,
    /// Zero values are left out (`omitempty`).
    OmitEmpty,
    /// Written even when zero: `""`, `0`, `{}`, and null for times and lists.
    Always,
    /// A given value is kept, zero or not; absence is written as null (a pointer in Go without `omitempty`).
    Nullable,
}

/// The type of a field's values.
#[derive(Clone, Copy, Debug)]
pub enum FieldKind {
    /// A string.
    String,
    /// A signed 32-bit integer.
    Int32,
    /// A signed 64-bit integer.
    Int64,
    /// true or false.
    Bool,
    /// Bytes, in base64.
    Bytes,
    /// A time in seconds, RFC 3339.
    Time,
    /// A time in microseconds, RFC 3339 with exactly six digits.
    MicroTime,
    /// Keys that the user chooses, all values of one kind.
    Map(&'static Self),
    /// A list.
    List(List),
    /// An object of a known type.
    Object(&'static TypeDescriptor),
    /// A set of fields in JSON (`FieldsV1`), kept as it is.
    Any,
    /// A number that may have a fraction.
    Double,
    /// A resource quantity such as `500m`, normalized by [`crate::quantity::canonical`]. A JSON number is accepted too.
    Quantity,
    /// Any JSON value. Keys are sorted, and whole numbers have no fraction.
    Json(JsonType),
    /// An object of a known type, or the given alternative.
    ObjectOr(&'static TypeDescriptor, Alternative),
}

/// The types of upstream that hold any JSON value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JsonType {
    /// `apiextensions/v1.JSON`: a value in a JSON schema.
    Schema,
    /// `runtime.RawExtension`: an object of any kind.
    Extension,
}

impl JsonType {
    /// The name of the schema in OpenAPI documents.
    #[must_use]
    pub const fn schema_name(self) -> &'static str {
        match self {
            Self::Schema => "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.JSON",
            Self::Extension => "io.k8s.apimachinery.pkg.runtime.RawExtension",
        }
    }
}

/// A type that is accepted in place of an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Alternative {
    /// true or false.
    Bool,
    /// A list of such objects.
    List,
    /// A list of strings.
    TextList,
}

impl Alternative {
    /// The suffix that upstream appends to the object's type name, such as `OrBool`.
    #[must_use]
    pub const fn suffix(self) -> &'static str {
        match self {
            Self::Bool => "OrBool",
            Self::List => "OrArray",
            Self::TextList => "OrStringArray",
        }
    }
}

impl FieldKind {
    /// The name of the Go type that upstream uses, for messages of decoders.
    #[must_use]
    pub fn go_name(&self) -> String {
        match self {
            Self::String => "string".to_owned(),
            Self::Int32 => "int32".to_owned(),
            Self::Int64 => "int64".to_owned(),
            Self::Bool => "bool".to_owned(),
            Self::Bytes => "[]uint8".to_owned(),
            Self::Time => "v1.Time".to_owned(),
            Self::MicroTime => "v1.MicroTime".to_owned(),
            Self::Map(of) => format!("map[string]{}", of.go_name()),
            Self::List(list) => format!("[]{}", list.of.go_name()),
            Self::Object(descriptor) => format!("{}.{}", descriptor.go_package, descriptor.name),
            Self::Any => "v1.FieldsV1".to_owned(),
            Self::Double => "float64".to_owned(),
            Self::Quantity => "resource.Quantity".to_owned(),
            Self::Json(JsonType::Schema) => "v1.JSON".to_owned(),
            Self::Json(JsonType::Extension) => "runtime.RawExtension".to_owned(),
            Self::ObjectOr(descriptor, alternative) => {
                format!("{}.{}{}", descriptor.go_package, descriptor.name, alternative.suffix())
            }
        }
    }
}

/// A list type and its merge strategies.
#[derive(Clone, Copy, Debug)]
pub struct List {
    /// Kind of the items.
    pub of: &'static FieldKind,
    /// The list type for server-side apply (`x-kubernetes-list-type`). Some older fields publish none.
    pub list_type: Option<ListType>,
    /// The strategy for strategic merge patch.
    pub patch: PatchStrategy<'static>,
}

impl List {
    /// A list that patches replace as a whole.
    #[must_use]
    pub const fn of(of: &'static FieldKind) -> Self {
        Self { of, list_type: None, patch: PatchStrategy::Replace }
    }

    /// Server-side apply treats the list as atomic.
    #[must_use]
    pub const fn atomic(mut self) -> Self {
        self.list_type = Some(ListType::Atomic);
        self
    }

    /// Server-side apply treats the list as a set of scalars.
    #[must_use]
    pub const fn set(mut self) -> Self {
        self.list_type = Some(ListType::Set);
        self
    }

    /// Server-side apply identifies the items by these key fields.
    #[must_use]
    pub const fn map(mut self, keys: &'static [&'static str]) -> Self {
        self.list_type = Some(ListType::Map(keys));
        self
    }

    /// Strategic merge patch merges it as scalars.
    #[must_use]
    pub const fn merge(mut self) -> Self {
        self.patch = PatchStrategy::MergeScalars;
        self
    }

    /// Strategic merge patch merges items with the same value of this field.
    #[must_use]
    pub const fn merge_by(mut self, key: &'static str) -> Self {
        self.patch = PatchStrategy::MergeBy(key);
        self
    }
}

/// `x-kubernetes-list-type`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListType {
    /// Owned and replaced as a whole.
    Atomic,
    /// Unique scalars.
    Set,
    /// Items identified by the values of these fields (`x-kubernetes-list-map-keys`).
    Map(&'static [&'static str]),
}

/// `x-kubernetes-patch-strategy` and `x-kubernetes-patch-merge-key` of a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PatchStrategy<'a> {
    /// The patch's list replaces the stored one.
    Replace,
    /// The union of the scalars of both lists.
    MergeScalars,
    /// Items of both, merged when they have the same value of this field.
    MergeBy(&'a str),
}

/// Returns a type and all types reachable from it, each once.
#[cfg(test)]
pub(crate) fn used_types(descriptor: &'static TypeDescriptor) -> Vec<&'static TypeDescriptor> {
    let (mut all, mut next) = (vec![descriptor], 0);
    while let Some(descriptor) = all.get(next).copied() {
        next += 1;
        for field in descriptor.fields {
            if let Some(inner) = inside(&field.kind)
                && !all.iter().any(|known| std::ptr::eq(*known, inner))
            {
                all.push(inner);
            }
        }
    }
    all
}

/// The type of the objects inside a value of this kind.
#[cfg(test)]
fn inside(kind: &'static FieldKind) -> Option<&'static TypeDescriptor> {
    match kind {
        FieldKind::Object(descriptor) | FieldKind::ObjectOr(descriptor, _) => Some(descriptor),
        FieldKind::List(list) => inside(list.of),
        FieldKind::Map(of) => inside(of),
        _ => None,
    }
}
