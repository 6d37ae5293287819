//! Shapes: the schema information, beyond the checker's types, that converts JSON to values.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::escape::unescape;
use crate::ty::Type;

/// The schema by which one JSON value is converted. JSON that does not match it is an evaluation error.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum Shape {
    /// Converted by its JSON type: whole numbers are `int`, other numbers `double`. Also for
    /// `x-kubernetes-int-or-string` and unknown fields.
    #[default]
    Dyn,
    /// A token's claim, as Kubernetes reads it: converted by its JSON type, but every number is a `double`, and keys
    /// are unescaped before lookup.
    Claim,
    /// `bool`
    Bool,
    /// `int`
    Int,
    /// `uint`
    Uint,
    /// `double`, even where the number is whole.
    Double,
    /// `string`
    String,
    /// A string of the format `byte`: base64, read as bytes.
    Bytes,
    /// A string of the format `date`: a day, read as the timestamp of its midnight in UTC.
    Date,
    /// A string of the format `date-time`.
    Timestamp,
    /// A string of the format `duration`.
    Duration,
    /// An array.
    List(Arc<ListShape>),
    /// An object whose keys are data, with the shape of its values.
    Map(Arc<Self>),
    /// An object with declared fields.
    Object(Arc<ObjectShape>),
}

/// The shape of an array.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ListShape {
    /// Its elements.
    pub element: Shape,
    /// The list type, which defines the identity of its elements.
    pub flavour: ListFlavour,
}

/// The list type (`x-kubernetes-list-type`), which determines the semantics of `==` and `+`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum ListFlavour {
    /// A sequence.
    #[default]
    Atomic,
    /// A set of scalars: order does not matter to `==`, and `+` is the union.
    Set,
    /// A map: order does not matter to `==`, and `+` replaces elements of the left operand by those of the right with
    /// the same values in these key fields (named as in the JSON).
    Map(Box<[Box<str>]>),
}

/// The shape of an object with declared fields.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ObjectShape {
    /// Fields by the name that expressions use.
    pub fields: BTreeMap<Box<str>, FieldShape>,
}

/// The shape of a declared field.
#[derive(Clone, Debug, PartialEq)]
pub struct FieldShape {
    /// Its key in the JSON.
    pub key: Box<str>,
    /// Its value.
    pub shape: Shape,
}

impl Shape {
    /// Derives a shape from a type alone: all lists are atomic, and a field's JSON key is its unescaped name.
    pub fn of(ty: &Type) -> Self {
        match ty {
            Type::Bool => Self::Bool,
            Type::Int => Self::Int,
            Type::Uint => Self::Uint,
            Type::Double => Self::Double,
            Type::String => Self::String,
            Type::Bytes => Self::Bytes,
            Type::Timestamp => Self::Timestamp,
            Type::Duration => Self::Duration,
            Type::List(element) => Self::list(Self::of(element), ListFlavour::Atomic),
            Type::Map(_, value) => Self::Map(Arc::new(Self::of(value))),
            Type::Optional(inner) => Self::of(inner),
            Type::Object(object) => Self::Object(Arc::new(ObjectShape {
                fields: object
                    .fields
                    .iter()
                    .map(|(name, field)| {
                        let key = unescape(name).map_or_else(|| name.clone(), String::into_boxed_str);
                        (name.clone(), FieldShape { key, shape: Self::of(&field.ty) })
                    })
                    .collect(),
            })),
            _ => Self::Dyn,
        }
    }

    /// A list.
    pub fn list(element: Self, flavour: ListFlavour) -> Self {
        Self::List(Arc::new(ListShape { element, flavour }))
    }

    /// An object, from its fields: the name in expressions, the key in the JSON, and the shape.
    pub fn object(fields: impl IntoIterator<Item = (Box<str>, Box<str>, Self)>) -> Self {
        let fields = fields.into_iter().map(|(name, key, shape)| (name, FieldShape { key, shape })).collect();
        Self::Object(Arc::new(ObjectShape { fields }))
    }
}

/// Elements of data without a schema.
pub(crate) static DYN_LIST: ListShape = ListShape { element: Shape::Dyn, flavour: ListFlavour::Atomic };
/// Values of objects without a schema.
pub(crate) static DYN: Shape = Shape::Dyn;
/// Arrays in claims.
pub(crate) static CLAIM_LIST: ListShape = ListShape { element: Shape::Claim, flavour: ListFlavour::Atomic };
