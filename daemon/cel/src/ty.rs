//! Types of expressions.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use crate::value::escape::reserved;

/// A type. Cheap to clone.
#[derive(Clone, Debug, PartialEq)]
pub enum Type {
    /// The type of an erroneous expression. It unifies with every type, so that one mistake is reported once. Never
    /// occurs in a compiled program.
    Error,
    /// A type variable that the checker has yet to infer. Never occurs in a compiled program.
    Variable(u32),
    /// `dyn`: the type is known only at run time.
    Dyn,
    /// `null_type`
    Null,
    /// `bool`
    Bool,
    /// `int`, 64 bits with sign.
    Int,
    /// `uint`, 64 bits.
    Uint,
    /// `double`
    Double,
    /// `string`
    String,
    /// `bytes`
    Bytes,
    /// `google.protobuf.Timestamp`
    Timestamp,
    /// `google.protobuf.Duration`
    Duration,
    /// `list(T)`
    List(Arc<Self>),
    /// `map(K, V)`
    Map(Arc<Self>, Arc<Self>),
    /// `optional_type(T)`
    Optional(Arc<Self>),
    /// An object with declared fields.
    Object(Arc<ObjectType>),
    /// The type of a type, `type(T)`.
    Type(Arc<Self>),
    /// A type of a library: `kubernetes.URL`, `kubernetes.Quantity`, `net.IP`, `net.CIDR`, `kubernetes.Semver`, ...
    Opaque(&'static str),
    /// A type parameter of a function's declaration.
    Parameter(&'static str),
}

/// An object type whose fields are known.
#[derive(Debug)]
pub struct ObjectType {
    /// Name in messages and literals: `Object`, `Object.spec`, `kubernetes.NamespaceMetadata`.
    pub name: Box<str>,
    /// Fields by the name that expressions use (escaped where CEL needs it).
    pub fields: BTreeMap<Box<str>, FieldType>,
    /// Whether undeclared fields are allowed, with the type `dyn`. True for apply configurations, whose fields are
    /// validated when the result is applied.
    pub open: bool,
}

impl ObjectType {
    /// Looks up a field. A field named by a reserved word is also found without escaping: `self.namespace`.
    pub(crate) fn field(&self, name: &str) -> Option<&FieldType> {
        self.fields.get(name).or_else(|| self.fields.get(&*reserved(name)?))
    }
}

/// Object types are the same if they have the same name, as in cel-go.
impl PartialEq for ObjectType {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

/// A field of an object type.
#[derive(Clone, Debug, PartialEq)]
pub struct FieldType {
    /// Its type.
    pub ty: Type,
    /// The size bounds of the field's values, for the cost estimator.
    pub size: Size,
}

impl FieldType {
    /// A field or variable without size bounds.
    #[must_use]
    pub const fn unbounded(ty: Type) -> Self {
        Self { ty, size: Size { max: None, inside: None } }
    }
}

/// The size bounds of a field or variable at each level of nesting, from its schema.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Size {
    /// The maximum number of characters, bytes, elements or entries; `None` if unknown. Kubernetes uses 0 for values
    /// without a length (numbers, booleans, objects).
    pub max: Option<u64>,
    /// The sizes of the content of a list or map. The fields of an object have their own sizes.
    pub inside: Option<Arc<Inside>>,
}

/// The size bounds of the contents of a list or map.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Inside {
    /// Bounds of the keys of a map.
    pub key: Size,
    /// Bounds of the elements of a list or the values of a map.
    pub value: Size,
}

impl Size {
    /// The bounds of a scalar with a length of at most `max`.
    #[must_use]
    pub const fn of(max: u64) -> Self {
        Self { max: Some(max), inside: None }
    }

    /// The bounds of a list with at most `max` elements.
    #[must_use]
    pub fn list(max: u64, value: Self) -> Self {
        Self { max: Some(max), inside: Some(Arc::new(Inside { key: Self::default(), value })) }
    }

    /// The bounds of a map with at most `max` entries.
    #[must_use]
    pub fn map(max: u64, key: Self, value: Self) -> Self {
        Self { max: Some(max), inside: Some(Arc::new(Inside { key, value })) }
    }
}

/// Formats a type as cel-go does in messages.
impl fmt::Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Error => f.write_str("!error!"),
            Self::Variable(number) => write!(f, "_var{number}"),
            Self::Dyn => f.write_str("dyn"),
            Self::Null => f.write_str("null"),
            Self::Bool => f.write_str("bool"),
            Self::Int => f.write_str("int"),
            Self::Uint => f.write_str("uint"),
            Self::Double => f.write_str("double"),
            Self::String => f.write_str("string"),
            Self::Bytes => f.write_str("bytes"),
            Self::Timestamp => f.write_str("timestamp"),
            Self::Duration => f.write_str("duration"),
            Self::List(element) => write!(f, "list({element})"),
            Self::Map(key, value) => write!(f, "map({key}, {value})"),
            Self::Optional(inner) => write!(f, "optional_type({inner})"),
            Self::Object(object) => f.write_str(&object.name),
            Self::Type(inner) => write!(f, "type({inner})"),
            Self::Opaque(name) | Self::Parameter(name) => f.write_str(name),
        }
    }
}
