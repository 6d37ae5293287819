//! Finds what an order names, by the conventions of Kubernetes' field names: Secrets, ConfigMaps and namespaces.

use std::collections::BTreeSet;
use std::fmt;

use hanse_delivery::order::content;
use serde_json::Value;

/// The most Secrets and ConfigMaps that one order names.
pub(super) const NAMED_MAX: usize = 100;
const NAME_BYTES_MAX: usize = 253;

/// A Secret or a ConfigMap in the order's namespace.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Reference {
    /// [`SECRETS`] or [`CONFIG_MAPS`].
    pub(super) kind: usize,
    pub(super) name: String,
}

/// The places of the two kinds among a syncer's related resources.
pub(super) const SECRETS: usize = 0;
pub(super) const CONFIG_MAPS: usize = 1;
const PLURALS: [&str; 2] = ["secrets", "configmaps"];

impl Reference {
    /// `None` for a text that is no name of such an object, and for the ConfigMap that every namespace has by itself.
    pub(super) fn new(kind: usize, name: &str) -> Option<Self> {
        let is_label = |label: &str| {
            !label.is_empty() && label.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'))
        };
        let is_name = name.len() <= NAME_BYTES_MAX && name.split('.').all(is_label);
        (is_name && (kind, name) != (CONFIG_MAPS, "kube-root-ca.crt")).then(|| Self { kind, name: name.to_owned() })
    }

    /// Reads what [`fmt::Display`] writes.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (plural, name) = text.split_once('/')?;
        Self::new(PLURALS.iter().position(|own| *own == plural)?, name)
    }
}

impl fmt::Display for Reference {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}/{}", PLURALS[self.kind], self.name)
    }
}

/// The Secrets and ConfigMaps that an order names.
pub(super) fn named(order: &Value) -> BTreeSet<Reference> {
    let mut found = BTreeSet::new();
    content(order).for_each(|(field, value)| collect(field, value, &mut found));
    found
}

fn collect(field: &str, value: &Value, found: &mut BTreeSet<Reference>) {
    match value {
        Value::Array(list) => list.iter().for_each(|item| collect(field, item, found)),
        Value::String(name) => found.extend(kind_of(field).and_then(|kind| Reference::new(kind, name))),
        Value::Object(fields) => {
            let kind = match value["kind"].as_str() {
                Some("Secret") => Some(SECRETS),
                Some("ConfigMap") => Some(CONFIG_MAPS),
                Some(_) => None,
                None => kind_of(field),
            };
            found.extend(kind.zip(value["name"].as_str()).and_then(|(kind, name)| Reference::new(kind, name)));
            fields.iter().for_each(|(field, value)| collect(field, value, found));
        }
        _ => {}
    }
}

/// The kind that a field such as `secretName`, `imagePullSecrets` or `configMapKeyRef` names.
fn kind_of(field: &str) -> Option<usize> {
    const ENDINGS: [&str; 9] = ["", "name", "ref", "reference", "keyref", "keyselector", "toref", "source", "selector"];
    let field = field.to_ascii_lowercase();
    let field = field.strip_suffix('s').unwrap_or(&field);
    ["secret", "configmap"]
        .iter()
        .position(|word| field.rsplit_once(word).is_some_and(|(_, end)| ENDINGS.contains(&end)))
}

/// Translates each field that names a namespace. An operator acts there with its own rights, so an order must not
/// name the namespace of another consumer.
///
/// # Errors
/// The path and the value of the first field for which `translate` has no namespace.
pub(super) fn translate_namespaces(
    field: &str,
    value: &mut Value,
    translate: &impl Fn(&str) -> Option<String>,
) -> Result<(), (String, String)> {
    let below = |(path, name): (String, String)| (format!("{field}.{path}"), name);
    match value {
        Value::Array(list) => list.iter_mut().try_for_each(|item| translate_namespaces(field, item, translate)),
        Value::Object(fields) => fields
            .iter_mut()
            .try_for_each(|(field, value)| translate_namespaces(field, value, translate))
            .map_err(below),
        Value::String(name) if !name.is_empty() && names_namespace(field) => {
            *name = translate(name).ok_or_else(|| (field.to_owned(), name.clone()))?;
            Ok(())
        }
        _ => Ok(()),
    }
}

/// Gives each field that names one namespace another.
pub(super) fn rename_namespace(value: &mut Value, from: &str, to: &str) {
    drop(translate_namespaces("", value, &|name| Some(if name == from { to } else { name }.to_owned())));
}

fn names_namespace(field: &str) -> bool {
    let field = field.strip_suffix('s').unwrap_or(field);
    let field = field.strip_suffix("Name").unwrap_or(field);
    // A key with a slash is that of a label.
    !field.contains('/') && (field == "namespace" || field.ends_with("Namespace"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_fields_of_real_operators_name_their_secrets_and_config_maps() {
        let order = json!({"metadata": {"annotations": {"secretName": "no"}}, "status": {"secretName": "no"}, "spec": {
            "secretName": "a", "secretTemplate": {"name": "no"}, "keystores": {"jks": {"passwordSecretRef": {"name": "b", "key": "no"}}},
            "volumes": [{"name": "no", "secret": {"secretName": "c"}}, {"configMap": {"name": "d"}}, {"configMap": {"name": "kube-root-ca.crt"}}],
            "imagePullSecrets": [{"name": "e"}], "env": [{"name": "no", "valueFrom": {"configMapKeyRef": {"name": "f"}}}],
            "writeConnectionSecretToRef": {"name": "g"}, "valuesFrom": [{"kind": "ConfigMap", "name": "h"}],
            "secretRef": {"kind": "Vault", "name": "no"}, "existingSecret": "../other/x", "secretKey": "no", "secretStoreRef": {"name": "no"},
        }});
        let found: Vec<String> = named(&order).iter().map(|one| one.to_string().replace("configmaps", "cm")).collect();
        assert_eq!(found.join(" "), "secrets/a secrets/b secrets/c secrets/e secrets/g cm/d cm/f cm/h");
        assert!(named(&order).iter().all(|one| Reference::parse(&one.to_string()).as_ref() == Some(one)));
    }

    #[test]
    fn each_namespace_is_translated_or_refused() {
        let translate = |name: &str| (name == "default").then(|| "shop-default".to_owned());
        let mut spec =
            json!({"a": [{"namespace": "default"}], "namespaces": ["default"], "namespace": "", "x/namespace": "lab"});
        assert_eq!(translate_namespaces("spec", &mut spec, &translate), Ok(()));
        assert_eq!(spec.to_string().matches("shop-default").count(), 2);
        for field in ["namespace", "targetNamespace", "namespaceName", "sourceNamespaces"] {
            let refused = translate_namespaces("spec", &mut json!({"pvc": [{field: "lab"}]}), &translate);
            assert_eq!(refused, Err((format!("spec.pvc.{field}"), "lab".to_owned())));
        }
    }
}
