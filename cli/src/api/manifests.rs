//! The input files of `hanse api publish`: reads their CRDs, APIConversions and aggregated ClusterRoles, rejects unknown
//! fields, and lists everything else as skipped.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use hanse_schema::decode::FieldValidation;
use hanse_schema::decode::object::decode;
use hanse_schema::kinds::by_kind;
use hanse_schema::value::{items, text};
use serde_json::{Value, json};
use serde_saphyr::DuplicateKeyPolicy;

use super::roles;
use crate::client::ClientError;
use crate::grant::RBAC;
use crate::kube::download;
use crate::yaml;

/// Group, version and kind.
type Kind = (&'static str, &'static str, &'static str);
const DEFINITION: Kind = ("apiextensions.k8s.io", "v1", "CustomResourceDefinition");
const CONVERSION: Kind = ("apis.kcp.io", "v1alpha1", "APIConversion");
const ROLE: Kind = (RBAC, "v1", "ClusterRole");

#[derive(Default)]
pub(super) struct Manifests {
    pub(super) definitions: Vec<Value>,
    conversions: Vec<Value>,
    /// The ClusterRoles that aggregate to `view`, `edit` or `admin`.
    pub(super) roles: Vec<Value>,
    /// Objects and files that are not published.
    pub(super) skipped: Vec<String>,
}

impl Manifests {
    /// Reads files, directories, URLs, and `-` for the standard input.
    pub(super) fn read(sources: &[String]) -> Result<Self, ClientError> {
        let mut all = Self::default();
        // Accepts comma-separated names, as kubectl does.
        let names = sources
            .iter()
            .flat_map(|source| if Path::new(source).exists() { vec![&**source] } else { source.split(',').collect() });
        for name in names {
            match name {
                "-" => all.add_text("the standard input", yaml::read_text(io::stdin()))?,
                url if url.starts_with("https://") || url.starts_with("http://") => {
                    all.add_text(url, yaml::read_text(&*download(url)?))?
                }
                path if Path::new(path).is_dir() => all.add_directory(Path::new(path))?,
                path => all.add_text(path, File::open(path).and_then(yaml::read_text))?,
            }
        }
        let is_used =
            |conversion: &&Value| all.definitions.iter().any(|definition| name_of(definition) == name_of(conversion));
        let unused = all.conversions.iter().filter(|conversion| !is_used(conversion));
        let unused: Vec<_> = unused
            .map(|conversion| format!("APIConversion {}, whose name no definition has", name_of(conversion)))
            .collect();
        all.skipped.extend(unused);
        Ok(all)
    }

    pub(super) fn conversion_of(&self, definition: &Value) -> Option<&Value> {
        self.conversions.iter().find(|conversion| name_of(conversion) == name_of(definition))
    }

    fn add_directory(&mut self, directory: &Path) -> Result<(), ClientError> {
        let paths = fs::read_dir(directory).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
        let mut paths: Vec<PathBuf> =
            paths.map_err(|source| ClientError::File { path: directory.to_owned(), source })?;
        paths.sort();
        for path in paths {
            let name = path.display().to_string();
            if path.is_dir() {
                self.skipped.push(format!("the directory {name}"));
            } else if [".yaml", ".yml", ".json"].iter().any(|ending| name.ends_with(ending)) {
                self.add_text(&name, File::open(path).and_then(yaml::read_text))?;
            } else {
                self.skipped.push(format!("the file {name}, which is not named .yaml, .yml or .json"));
            }
        }
        Ok(())
    }

    fn add_text(&mut self, source: &str, content: io::Result<String>) -> Result<(), ClientError> {
        let content = content.map_err(|error| ClientError::File { path: source.into(), source: error })?;
        let added = yaml::documents(&content, DuplicateKeyPolicy::Error).and_then(|documents| {
            documents.into_iter().try_for_each(|mut document| {
                canonicalize(&mut document);
                self.add(document)
            })
        });
        added.map_err(|why| ClientError::Refused(format!("{source}: {why}; nothing was published")))
    }

    fn add(&mut self, object: Value) -> Result<(), String> {
        let (kind, list) = match text(&object["kind"]) {
            "" => return Err("a document has no kind".to_owned()),
            kind if kind.ends_with("List") && object["items"].is_array() => {
                return items(&object["items"]).iter().try_for_each(|item| self.add(item.clone()));
            }
            kind if kind == DEFINITION.2 => (DEFINITION, &mut self.definitions),
            kind if kind == CONVERSION.2 => (CONVERSION, &mut self.conversions),
            kind if kind == ROLE.2 && roles::aggregated_to(&object).is_some() => (ROLE, &mut self.roles),
            kind => {
                self.skipped.push(format!("{kind} {}", name_of(&object)));
                return Ok(());
            }
        };
        let wrong = |why: String| format!("{} {}: {why}", kind.2, name_of(&object));
        check(kind, &object).map_err(wrong)?;
        if list.iter().any(|other| name_of(other) == name_of(&object)) {
            return Err(wrong("it is given twice".to_owned()));
        }
        list.push(object);
        Ok(())
    }
}

fn name_of(object: &Value) -> &str {
    text(&object["metadata"]["name"])
}

/// Sorts keys, and writes whole numbers without a fraction. A schema's name is a hash of its content, and must not
/// depend on the tool that wrote the file.
fn canonicalize(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.sort_keys();
            fields.values_mut().for_each(canonicalize);
        }
        Value::Array(items) => items.iter_mut().for_each(canonicalize),
        Value::Number(number) if number.is_f64() => {
            if let Some(whole) = number.as_f64().and_then(|number| number.to_string().parse::<i64>().ok()) {
                *value = whole.into();
            }
        }
        _ => {}
    }
}

/// Rejects fields that would be dropped silently: an APIResourceSchema accepts any field in its schemas.
fn check(kind: Kind, object: &Value) -> Result<(), String> {
    let (group, version, _) = kind;
    if object["apiVersion"] != format!("{group}/{version}") {
        return Err(format!("its apiVersion must be {group}/{version}"));
    }
    if object["spec"]["preserveUnknownFields"] == true {
        return Err(
            "spec.preserveUnknownFields has no effect: write x-kubernetes-preserve-unknown-fields in the schema"
                .to_owned(),
        );
    }
    decode_strictly(kind, object)?;
    for (index, version) in items(&object["spec"]["versions"]).iter().enumerate() {
        check_inner_schemas(
            &version["schema"]["openAPIV3Schema"],
            &format!("spec.versions[{index}].schema.openAPIV3Schema"),
        )?;
    }
    Ok(())
}

fn decode_strictly((group, version, kind): Kind, object: &Value) -> Result<(), String> {
    let kind = by_kind(group, version, kind).ok_or("its kind is not known")?;
    decode(kind, object.to_string().as_bytes(), FieldValidation::Strict)
        .map(drop)
        .map_err(|error| error.why().to_string())
}

/// Decodes each `items` and `additionalProperties` as a schema of its own, because Kubernetes does not report unknown
/// fields below them.
fn check_inner_schemas(schema: &Value, path: &str) -> Result<(), String> {
    for field in ["items", "additionalProperties"].into_iter().filter(|field| schema[field].is_object()) {
        let alone = json!({"spec": {"versions": [{"schema": {"openAPIV3Schema": schema[field]}}]}});
        let moved = |why: String| why.replace("spec.versions[0].schema.openAPIV3Schema", &format!("{path}.{field}"));
        decode_strictly(DEFINITION, &alone).map_err(moved)?;
    }
    let single = ["items", "additionalProperties", "not"]
        .into_iter()
        .filter_map(|field| Some((field.to_owned(), schema.get(field)?)));
    let listed = ["allOf", "anyOf", "oneOf"].into_iter().flat_map(|field| {
        items(&schema[field]).iter().enumerate().map(move |(index, inner)| (format!("{field}[{index}]"), inner))
    });
    let named = schema["properties"]
        .as_object()
        .into_iter()
        .flatten()
        .map(|(name, inner)| (format!("properties.{name}"), inner));
    single
        .chain(listed)
        .chain(named)
        .try_for_each(|(place, inner)| check_inner_schemas(inner, &format!("{path}.{place}")))
}

#[cfg(test)]
mod tests {
    use super::Manifests;

    const FILE: &str = "
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: boats.example.com}
spec:
  scope: Namespaced
  versions:
  - name: v1
    subresources: {status: {}}
    schema:
      openAPIV3Schema:
        x-kubernetes-validations: [{rule: 'true', message: m}]
        properties:
          crew: {items: {properties: {age: {minimum: 1.0}}}}
          cargo: {additionalProperties: {items: {maxLength: 3}}, default: {any: [thing]}}
---
{apiVersion: v1, kind: List, items: [{apiVersion: v1, kind: Namespace, metadata: {name: harbour}}]}
";

    fn read(text: &str) -> Result<Manifests, String> {
        let mut all = Manifests::default();
        all.add_text("f", Ok(text.to_owned())).map(|()| all).map_err(|error| error.to_string())
    }

    #[test]
    fn a_field_that_would_be_dropped_is_refused_at_any_depth() {
        let all = read(FILE).unwrap();
        assert_eq!(all.skipped, ["Namespace harbour"]);
        assert!(all.definitions[0].to_string().contains(r#"{"minimum":1}"#));
        for (right, wrong, named) in [
            ("x-kubernetes-validations", "x-kubernetes-validation", "openAPIV3Schema.x-kubernetes-validation"),
            ("message", "mesage", "mesage"),
            ("minimum", "minimun", "properties.crew.items.properties.age.minimun"),
            ("maxLength", "maxlength", "cargo.additionalProperties.items.maxlength"),
            ("subresources", "subresource", "versions[0].subresource"),
            ("scope", "scop", "spec.scop"),
            ("{minimum: 1.0}", "{minimum: 1, minimum: 2}", "minimum"),
            ("k8s.io/v1", "k8s.io/v1beta1", "apiVersion"),
        ] {
            let error = read(&FILE.replacen(right, wrong, 1)).err().unwrap_or_default();
            assert!(error.contains(named), "{wrong}: {error}");
        }
    }
}
