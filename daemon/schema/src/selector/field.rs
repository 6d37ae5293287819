//! Field selectors: `a=b,c!=d`, as apimachinery's `fields` reads them.

use serde_json::Value;

use crate::cause::quote;
use crate::kind::{Kind, Selectable, SelectableField, Text};
use crate::structural::schema::Schema;
use crate::validate::at;
use std::borrow::Cow;
use std::sync::LazyLock;

/// A field selector for objects of one kind. All its terms must hold; without terms it selects everything.
#[derive(Clone, Debug, Default)]
pub struct Selector {
    terms: Vec<Term>,
}

#[derive(Clone, Debug)]
struct Term {
    field: SelectableField,
    equal: bool,
    value: String,
    /// For a custom resource, one for each field along the path. An object that predates a default is served with that
    /// default, so selectors must see it too. The schema is not kept, because a watch would hold it.
    steps: Vec<Step>,
}

#[derive(Clone, Debug)]
struct Step {
    nullable: bool,
    /// Whether an object that lacks this field gets the term's value by defaulting.
    defaults_to_value: bool,
}

impl Selector {
    /// Reads a selector.
    ///
    /// # Errors
    /// Upstream's message, `field label not supported: x` for instance.
    pub fn parse(kind: &Kind, text: &str) -> Result<Self, String> {
        let mut parts = split(text);
        parts.sort_unstable();
        let mut terms = Vec::with_capacity(parts.len());
        for part in parts.into_iter().filter(|part| !part.is_empty()) {
            let Some((label, equal, value)) = split_term(part) else {
                return Err(format!("invalid selector: '{text}'; can't understand '{part}'"));
            };
            let value = unescape(value)?;
            terms.push((label, equal, value));
        }
        let find = |(label, equal, value): (&str, bool, String)| {
            field(kind, label).map(|field| Term {
                steps: steps(kind, &field.path, &value),
                field: field.clone(),
                equal,
                value,
            })
        };
        let terms = terms.into_iter().map(find).collect::<Result<_, _>>()?;
        Ok(Self { terms })
    }

    /// Whether it selects everything.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.terms.is_empty()
    }

    /// Whether an object, in the storage version, matches.
    #[must_use]
    pub fn matches(&self, object: &Value) -> bool {
        self.terms.iter().all(|term| term.has_value(object) == term.equal)
    }

    /// The exact name that the selector requires, if any, so that a list can skip other objects.
    #[must_use]
    pub fn name(&self) -> Option<&str> {
        self.exact("metadata.name")
    }

    /// The exact namespace that the selector requires, if any.
    #[must_use]
    pub fn namespace(&self) -> Option<&str> {
        self.exact("metadata.namespace")
    }

    fn exact(&self, label: &str) -> Option<&str> {
        self.terms.iter().find(|term| term.equal && term.field.label == label).map(|term| term.value.as_str())
    }
}

impl Term {
    fn has_value(&self, object: &Value) -> bool {
        let text = |path: &[Text]| at(object, path).map(written);
        let given = text(&self.field.path);
        if given.is_none()
            && let Some(step) = self.first_lacking(object)
        {
            return step.defaults_to_value;
        }
        let mut value = given.unwrap_or_default();
        if value.is_empty() && !self.field.otherwise.is_empty() {
            value = text(&self.field.otherwise).unwrap_or_default();
        }
        value == self.value
    }

    fn first_lacking(&self, mut value: &Value) -> Option<&Step> {
        for (name, step) in self.field.path.iter().zip(&self.steps) {
            match value.get(&**name).filter(|given| step.nullable || !given.is_null()) {
                Some(given) => value = given,
                None => return Some(step),
            }
        }
        None
    }
}

/// The steps along a path, as far as the kind's schema has its fields.
fn steps(kind: &Kind, path: &[Text], value: &str) -> Vec<Step> {
    let (mut steps, mut parent) = (Vec::new(), kind.schema());
    for (depth, name) in path.iter().enumerate() {
        let Some(schema) = parent.and_then(|parent| parent.field(name)) else { break };
        let default = schema.default.as_ref().and_then(|default| default_at(default, schema, &path[depth + 1..]));
        let defaults_to_value = default.map(written).unwrap_or_default() == value;
        steps.push(Step { nullable: schema.nullable, defaults_to_value });
        parent = Some(schema);
    }
    steps
}

/// The value that defaulting would put at a path that the object lacks.
fn default_at<'a>(object: &'a Value, schema: &'a Schema, path: &[Text]) -> Option<&'a Value> {
    let mut place = (object, schema);
    for name in path {
        let (value, schema) = place;
        let schema = schema.field(name)?;
        let given = value.get(&**name).filter(|given| schema.nullable || !given.is_null());
        place = (given.or(schema.default.as_ref())?, schema);
    }
    Some(place.0)
}

/// A scalar as a selector writes it: booleans and numbers of custom resources can be selected, too.
fn written(value: &Value) -> Cow<'_, str> {
    match value {
        Value::String(text) => Cow::Borrowed(text),
        Value::Bool(_) | Value::Number(_) => Cow::Owned(value.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => Cow::Borrowed(""),
    }
}

fn field<'a>(kind: &'a Kind, label: &str) -> Result<&'a SelectableField, String> {
    let fields = match &kind.selectable {
        Selectable::Metadata => &METADATA[..],
        Selectable::Listed(fields) => fields,
    };
    fields.iter().find(|field| field.label == label).ok_or_else(|| match &kind.selectable {
        Selectable::Metadata => {
            format!("{} is not a known field selector: only \"metadata.name\", \"metadata.namespace\"", quote(label))
        }
        Selectable::Listed(_) => format!("field label not supported: {label}"),
    })
}

/// The terms; a comma after a backslash belongs to a value.
fn split(text: &str) -> Vec<&str> {
    let (mut parts, mut start, mut escaped) = (Vec::new(), 0, false);
    for (at, byte) in text.bytes().enumerate() {
        match byte {
            _ if escaped => escaped = false,
            b'\\' => escaped = true,
            b',' => {
                parts.extend(text.get(start..at));
                start = at + 1;
            }
            _ => {}
        }
    }
    parts.extend(text.get(start..));
    parts
}

/// Label, whether it must be equal, and the value with its escapes.
fn split_term(term: &str) -> Option<(&str, bool, &str)> {
    let at =
        term.bytes().zip(term.bytes().skip(1).chain([0])).position(|pair| pair.0 == b'=' || pair == (b'!', b'='))?;
    let (label, rest) = term.split_at(at);
    for (operator, equal) in [("!=", false), ("==", true), ("=", true)] {
        if let Some(value) = rest.strip_prefix(operator) {
            return Some((label, equal, value));
        }
    }
    None
}

fn unescape(value: &str) -> Result<String, String> {
    let mut out = String::with_capacity(value.len());
    let mut chars = value.chars();
    while let Some(c) = chars.next() {
        match c {
            '\\' => match chars.next() {
                Some(c @ ('\\' | ',' | '=')) => out.push(c),
                other => {
                    let other = other.map(String::from).unwrap_or_default();
                    return Err(format!("invalid field selector: invalid escape sequence: \\{other}"));
                }
            },
            // Upstream shows the number of the character.
            ',' | '=' => {
                return Err(format!("invalid field selector: unescaped character in value: {}", u32::from(c)));
            }
            c => out.push(c),
        }
    }
    Ok(out)
}

static METADATA: LazyLock<[SelectableField; 2]> = LazyLock::new(|| {
    [("metadata.name", "name"), ("metadata.namespace", "namespace")].map(|(label, field)| SelectableField {
        label: label.into(),
        path: vec!["metadata".into(), field.into()],
        otherwise: Vec::new(),
    })
});

#[cfg(test)]
mod tests {
    use super::{Selector, default_at};
    use crate::kinds::by_kind;
    use crate::structural::build::build;
    use proptest::prelude::{ProptestConfig, proptest};
    use serde_json::{Value, json};

    #[test]
    fn objects_are_selected_by_their_fields() {
        let event = json!({
            "metadata": {"name": "e", "namespace": "n"}, "involvedObject": {"kind": "Workspace", "name": "a,b"},
            "reportingComponent": "c", "type": "Normal",
        });
        for (group, text, want) in [
            ("", "", true),
            ("", "metadata.name=e", true),
            ("", "metadata.name==e,metadata.namespace=n", true),
            ("", "metadata.name!=e", false),
            ("", "involvedObject.name=a\\,b", true),
            ("", "source=c,type!=Warning", true),
            ("", "reason=", true),
            ("events.k8s.io", "regarding.kind=Workspace", true),
            ("events.k8s.io", "reportingController=d", false),
        ] {
            let kind = by_kind(group, "v1", "Event").unwrap();
            assert_eq!(Selector::parse(kind, text).unwrap().matches(&event), want, "{text}");
        }
        let kind = by_kind("", "v1", "Event").unwrap();
        assert_eq!(Selector::parse(kind, "type=x,metadata.name=e").unwrap().name(), Some("e"));
        assert_eq!(Selector::parse(kind, "metadata.name!=e").unwrap().name(), None);
    }

    #[test]
    fn what_an_object_leaves_out_counts_as_its_default() {
        let fields = json!({
            "color": {"type": "string", "default": "blue"},
            "none": {"type": "string", "default": "blue", "nullable": true},
            "size": {"type": "string"},
        });
        let spec = json!({"type": "object", "default": {}, "properties": fields});
        let schema = build(&json!({"type": "object", "properties": {"spec": spec}})).unwrap();
        let found = |object: &Value, name: &str| {
            default_at(object, &schema, &["spec".into(), name.to_owned().into()]).cloned().unwrap_or_default()
        };
        for object in [json!({}), json!({"spec": {}}), json!({"spec": {"color": null}})] {
            assert_eq!((found(&object, "color"), found(&object, "size")), (json!("blue"), json!(null)), "{object}");
        }
        let given = json!({"spec": {"color": "red", "none": null}});
        assert_eq!((found(&given, "color"), found(&given, "none")), (json!("red"), json!(null)));
        assert_eq!(found(&given, "other"), json!(null));
    }

    #[test]
    fn bad_selectors_are_refused_in_upstreams_words() {
        for (kind, text, want) in [
            ("Secret", "x=y", "field label not supported: x"),
            ("Namespace", "metadata.namespace=y", "field label not supported: metadata.namespace"),
            ("ConfigMap", "x=y", "\"x\" is not a known field selector: only \"metadata.name\", \"metadata.namespace\""),
            ("Secret", "type", "invalid selector: 'type'; can't understand 'type'"),
            ("Secret", "type=a=b", "invalid field selector: unescaped character in value: 61"),
            ("Secret", "type=a\\x", "invalid field selector: invalid escape sequence: \\x"),
            ("Secret", "type=a\\", "invalid field selector: invalid escape sequence: \\"),
        ] {
            let kind = by_kind("", "v1", kind).unwrap();
            assert_eq!(Selector::parse(kind, text).unwrap_err(), want, "{text}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(2000))]
        #[test]
        fn any_text_is_read_or_refused_without_panic(text in "[a-z.=!,\\\\ é]{0,30}|\\PC{0,30}") {
            drop(Selector::parse(by_kind("", "v1", "Secret").unwrap(), &text));
        }
    }
}
