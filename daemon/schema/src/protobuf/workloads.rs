//! The protobuf encoding of Kubernetes' workload kinds. A workspace gets their structure from a cluster's OpenAPI, which
//! lacks the numbers of the fields. Those never change, so a table has them.
//!
//! `go run ./protobuf table` in `tests/go` prints the table. A line has a type and its fields, as `NUMBER:NAME:TYPE`, and
//! follows the types that it uses. `*` marks a field that tells a zero from an absence, `[]` a list and `{}` a map.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde_json::Value;

use crate::field::{Field, FieldKind, List, Presence, TypeDescriptor, field};
use crate::types::meta::OBJECT_META;

const TABLE: &str = include_str!("workloads.txt");

/// A port or a share. JSON has only the number or the text.
pub(super) static INT_OR_STRING: TypeDescriptor = described(
    "IntOrString",
    &[
        field("type", FieldKind::Int64, Presence::Always, "").wire(&[1]),
        field("intVal", FieldKind::Int32, Presence::Always, "").wire(&[2]),
        field("strVal", FieldKind::String, Presence::Always, "").wire(&[3]),
    ],
);

/// The types by their names. They are built at the first use, and stay for the life of the process.
static TYPES: LazyLock<BTreeMap<&str, FieldKind>> = LazyLock::new(|| {
    let mut types = BTreeMap::from([
        ("string", FieldKind::String),
        ("bool", FieldKind::Bool),
        ("int32", FieldKind::Int32),
        ("int64", FieldKind::Int64),
        ("Time", FieldKind::Time),
        ("Quantity", FieldKind::Quantity),
        ("IntOrString", FieldKind::Object(&INT_OR_STRING)),
        ("ObjectMeta", FieldKind::Object(&OBJECT_META)),
    ]);
    for line in TABLE.lines() {
        let (name, fields) = line.split_once(' ').unwrap_or((line, ""));
        let fields = fields.split_whitespace().map(|text| parse_field(text, &types).expect("a test reads the table"));
        let descriptor = described(name, Vec::from_iter(fields).leak());
        types.insert(name, FieldKind::Object(Box::leak(Box::new(descriptor))));
    }
    types
});

/// The type of a kind's objects.
pub(super) fn descriptor(kind: &str) -> Option<&'static TypeDescriptor> {
    match TYPES.get(kind)? {
        FieldKind::Object(descriptor) => Some(descriptor),
        _ => None,
    }
}

/// The JSON form of a decoded [`INT_OR_STRING`].
pub(super) fn int_or_string(mut message: Value) -> Value {
    let field = if message["type"] == 0 { "intVal" } else { "strVal" };
    message[field].take()
}

const fn described(name: &'static str, fields: &'static [Field]) -> TypeDescriptor {
    TypeDescriptor { name, package: "", go_package: "v1", doc: "", atomic: false, fields }
}

/// Protobuf has a zero for every field that is no pointer in Go. The user has not written those, so they are left out.
fn parse_field(text: &'static str, types: &BTreeMap<&str, FieldKind>) -> Option<Field> {
    let (numbers, rest) = text.split_once(':')?;
    let (name, of) = rest.split_once(':')?;
    let numbers: Vec<u32> = numbers.split('.').map(|number| number.parse().ok()).collect::<Option<_>>()?;

    let item = *types.get(of.trim_start_matches(['*', '[', ']', '{', '}']))?;
    let (kind, presence) = match of.as_bytes().first()? {
        b'*' => (item, Presence::Optional),
        b'[' => (FieldKind::List(List::of(Box::leak(Box::new(item)))), Presence::OmitEmpty),
        b'{' => (FieldKind::Map(Box::leak(Box::new(item))), Presence::OmitEmpty),
        _ => (item, Presence::OmitEmpty),
    };
    Some(field(name, kind, presence, "").wire(numbers.leak()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::protobuf::decode_workload;

    /// client-go's encoding of the Service below.
    const SERVICE: &[u8] = include_bytes!("service.pb");

    #[test]
    fn a_service_has_the_fields_that_were_written_and_no_zeros() {
        let ports = json!([{"port": 80}, {"port": 81, "targetPort": "web"}, {"port": 82, "targetPort": 8080}]);
        let spec = json!({"ports": ports, "selector": {"a": "b"}, "allocateLoadBalancerNodePorts": false});
        let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"}, "spec": spec});
        assert_eq!(decode_workload(("v1", "Service"), SERVICE).unwrap(), Some(service));
    }

    #[test]
    fn a_body_of_another_kind_and_a_cut_one_are_refused() {
        assert!(decode_workload(("v1", "Pod"), SERVICE).is_err());
        assert!(decode_workload(("v1", "Service"), &SERVICE[..SERVICE.len() / 2]).is_err());
        assert_eq!(decode_workload(("v1", "Endpoints"), SERVICE).unwrap(), None);
    }
}
