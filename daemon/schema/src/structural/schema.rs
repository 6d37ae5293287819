//! The compiled structural schema of one version of a CustomResourceDefinition.
//!
//! Source: the API conventions of CustomResourceDefinitions ("Specifying a structural schema") and KEP-1693. It omits
//! descriptions, because OpenAPI documents are built from the CRD itself.

use serde_json::Value;

use super::json_type::JsonType;

/// One node of a structural schema. The schemas inside `allOf`, `anyOf`, `oneOf` and `not` are nodes too, which have nothing
/// of their own but value validations, properties and items.
#[derive(Debug, Default)]
pub struct Schema {
    /// `type`. `None` for int-or-string, and for untyped nodes that preserve unknown fields.
    pub kind: Option<JsonType>,
    /// Whether null is allowed (`nullable`).
    pub nullable: bool,
    /// `default`, with unknown fields pruned. It does not include the defaults of child nodes, because defaulting
    /// descends into the values that it sets.
    pub default: Option<Value>,
    /// `properties`
    pub properties: Properties,
    /// `additionalProperties`
    pub additional: Additional,
    /// `items`
    pub items: Option<Box<Self>>,
    /// `x-kubernetes-preserve-unknown-fields`
    pub preserve_unknown_fields: bool,
    /// `x-kubernetes-embedded-resource`
    pub embedded_resource: bool,
    /// `x-kubernetes-int-or-string`
    pub int_or_string: bool,
    /// `x-kubernetes-list-type`; atomic where nothing is given.
    pub list_type: ListType,
    /// `x-kubernetes-map-type: atomic`
    pub atomic_map: bool,
    /// `format`, `maximum`, `allOf` and so on.
    pub validation: Option<Box<super::validation::Validation>>,
    /// `x-kubernetes-validations`, compiled.
    pub rules: Vec<super::rule::compiled::Rule>,
    /// Whether this node or one below it has rules.
    pub rules_inside: bool,
}

impl Schema {
    /// The schema of a field or of a key of a map.
    #[must_use]
    pub fn field(&self, name: &str) -> Option<&Self> {
        self.properties.get(name).or_else(|| self.additional.schema())
    }
}

/// The schemas of an object's fields, sorted by name. A `BTreeMap` would take 2 KiB for an object of one field.
#[derive(Debug, Default)]
pub struct Properties(Box<[(Box<str>, Schema)]>);

impl Properties {
    /// The schema of a field.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&Schema> {
        Some(&self.0[self.0.binary_search_by(|(own, _)| (**own).cmp(name)).ok()?].1)
    }

    /// Whether there is no field.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Names and schemas, in order.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Schema)> {
        self.0.iter().map(|(name, schema)| (&**name, schema))
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (&str, &mut Schema)> {
        self.0.iter_mut().map(|(name, schema)| (&**name, schema))
    }
}

/// The field names must be unique, as the keys of a JSON object are.
impl FromIterator<(Box<str>, Schema)> for Properties {
    fn from_iter<I: IntoIterator<Item = (Box<str>, Schema)>>(fields: I) -> Self {
        let mut fields: Box<[_]> = fields.into_iter().collect();
        fields.sort_unstable_by(|(left, _), (right, _)| left.cmp(right));
        Self(fields)
    }
}

/// `additionalProperties`
#[derive(Debug, Default)]
pub enum Additional {
    /// Not given: keys that no property names are unknown.
    #[default]
    Absent,
    /// `false`: no key is permitted beside the properties.
    Nothing,
    /// `true`: any key is permitted. The values have no schema, so the fields of object values are pruned.
    Anything,
    /// A schema for the values under all keys.
    Schema(Box<Schema>),
}

impl Additional {
    /// The schema for the values under all keys.
    #[must_use]
    pub fn schema(&self) -> Option<&Schema> {
        match self {
            Self::Schema(schema) => Some(schema),
            _ => None,
        }
    }

    /// Whether `additionalProperties` is set.
    #[must_use]
    pub const fn is_given(&self) -> bool {
        !matches!(self, Self::Absent)
    }
}

/// `x-kubernetes-list-type`, with `x-kubernetes-list-map-keys`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum ListType {
    /// Owned and replaced as a whole.
    #[default]
    Atomic,
    /// Scalars (or atomic objects), each once.
    Set,
    /// Objects identified by these key fields.
    Map(Vec<Box<str>>),
}
