//! The default objects of every namespace, created in the same transaction as the namespace.

use hanse_base::id::ClusterId;
use hanse_base::random::Random;
use hanse_store::key::Key;
use hanse_store::object::Draft;

use hanse_api_http::status::ApiError;
use hanse_api_kinds::stored_object;

/// Name of the ConfigMap in every namespace that holds the certificates with which clients verify this API.
const ROOT_CA: &str = "kube-root-ca.crt";

/// The inputs for building a namespace's default objects.
pub struct NamespaceTemplate<'a> {
    /// The logical cluster of the namespaces.
    pub cluster: &'a ClusterId,
    /// The CA certificates in PEM. If empty, no ConfigMap is created.
    pub root_ca: &'a str,
    /// The creation timestamp.
    pub now: &'a str,
}

/// An object that the server creates in every workspace. It is written directly as text: a workspace has seven, and
/// building JSON values for them would be a tenth of its creation's cost.
#[derive(Default)]
pub struct Plain<'a> {
    /// Storage name of its resource.
    pub resource: &'a str,
    /// The value of the object's `kind`.
    pub kind: &'a str,
    /// The value of the object's `apiVersion`.
    pub api_version: &'a str,
    /// Empty for none.
    pub namespace: &'a str,
    /// The value of `metadata.name`.
    pub name: &'a str,
    /// The key and value of its only label, if it has one.
    pub label: Option<(&'a str, &'a str)>,
    /// An annotation in addition to that of its logical cluster.
    pub annotation: Option<(&'a str, &'a str)>,
    /// The `fieldsV1` that upstream's controller owns, as JSON; empty for no manager.
    pub managed: &'a str,
    /// The fields after `metadata`, as JSON; empty for none.
    pub fields: &'a str,
}

impl NamespaceTemplate<'_> {
    /// The service account `default`, and the ConfigMap with the API's CA certificates.
    ///
    /// # Errors
    /// An object exceeds a size limit.
    pub fn objects(&self, namespace: &str, random: &dyn Random) -> Result<Vec<(Key, Draft)>, ApiError> {
        let core = || Plain { api_version: "v1", namespace, ..Plain::default() };
        let account = Plain { resource: "serviceaccounts", kind: "ServiceAccount", name: "default", ..core() };
        let mut objects = vec![self.object(&account, random)?];
        if !self.root_ca.is_empty() {
            let map = Plain {
                resource: "configmaps",
                kind: "ConfigMap",
                name: ROOT_CA,
                annotation: Some(("kubernetes.io/description", ABOUT)),
                managed: r#"{"f:data":{".":{},"f:ca.crt":{}},"f:metadata":{"f:annotations":{".":{},"f:kubernetes.io/description":{}}}}"#,
                fields: &format!(r#""data":{{"ca.crt":{}}}"#, quoted(self.root_ca)),
                ..core()
            };
            objects.push(self.object(&map, random)?);
        }
        Ok(objects)
    }

    /// Key and draft, with the bytes that [`Draft::of`] would write.
    ///
    /// # Errors
    /// Only when the object breaks a limit.
    pub fn object(&self, plain: &Plain<'_>, random: &dyn Random) -> Result<(Key, Draft), ApiError> {
        let Plain { resource, kind, api_version, namespace, name, label, annotation, managed, fields } = *plain;
        let key = Key::new(resource, self.cluster, namespace, name);
        let key = key.map_err(|error| ApiError::Internal(error.to_string()))?;
        let mut text = String::with_capacity(512 + fields.len());
        text.extend([
            r#"{"kind":""#,
            kind,
            r#"","apiVersion":""#,
            api_version,
            r#"","metadata":{"name":"#,
            &quoted(name),
        ]);
        if !namespace.is_empty() {
            text.extend([r#","namespace":"#, &quoted(namespace)]);
        }
        text.extend([r#","uid":""#, &stored_object::uuid(random), r#"","resourceVersion":""#]);
        let revision_at = u32::try_from(text.len()).map_err(|error| ApiError::Internal(error.to_string()))?;
        text.extend([r#"","creationTimestamp":"#, &quoted(self.now)]);
        if let Some((key, value)) = label {
            text.extend([r#","labels":{"#, &quoted(key), ":", &quoted(value), "}"]);
        }
        text.extend([r#","annotations":{""#, stored_object::CLUSTER_ANNOTATION, r#"":""#, self.cluster.as_str(), "\""]);
        if let Some((key, value)) = annotation {
            text.extend([",", &quoted(key), ":", &quoted(value)]);
        }
        text.push('}');
        if !managed.is_empty() {
            let manager =
                r#","managedFields":[{"manager":"kube-controller-manager","operation":"Update","apiVersion":""#;
            text.extend([manager, api_version, r#"","time":"#, &quoted(self.now)]);
            text.extend([r#","fieldsType":"FieldsV1","fieldsV1":"#, managed, "}]"]);
        }
        text.extend(["}", if fields.is_empty() { "" } else { "," }, fields, "}"]);
        let labels = label.map(|(key, value)| (key.into(), value.into())).into_iter().collect();
        let draft = Draft { bytes: text.into(), revision_at, labels, ..Draft::default() };
        Ok((key, stored_object::within_limit(draft)?))
    }
}

/// Encodes a text as a JSON string.
///
/// # Panics
/// Never: serializing a string to memory cannot fail.
pub fn quoted(text: &str) -> String {
    serde_json::to_string(text).expect("writing text to memory cannot fail")
}

/// The value of `kubernetes.io/description`. Tools look for the annotation; the wording is our own.
const ABOUT: &str = "Certificates with which clients inside the platform verify the API server.";
