//! Rules of Secret.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use super::config::{VALUES_BYTES_MAX, check_immutable, check_key, map};
use super::{immutable, text};
use crate::cause::Cause;
use crate::decode::{decoded_len, parse};
use crate::default::account_token::{ACCOUNT, TYPE};
use crate::kind::Subresource;
use crate::metadata;

/// Validates the keys, the size, and the requirements of the Secret's type.
pub(crate) fn secret(object: &Value, causes: &mut Vec<Cause>) {
    let mut bytes = 0;
    for (key, value) in map(object, "data").into_iter().flatten() {
        check_key("data", key, causes);
        bytes += decoded_len(value.as_str().unwrap_or_default());
    }
    if bytes > VALUES_BYTES_MAX {
        causes.push(Cause::too_long("data", VALUES_BYTES_MAX));
    }
    match text(object, &["type"]) {
        TYPE if metadata::annotation(object, ACCOUNT).unwrap_or_default().is_empty() => {
            causes.push(Cause::required(format!("metadata.annotations[{ACCOUNT}]"), ""));
        }
        "kubernetes.io/dockercfg" => docker(object, ".dockercfg", causes),
        "kubernetes.io/dockerconfigjson" => docker(object, ".dockerconfigjson", causes),
        "kubernetes.io/basic-auth" if ["username", "password"].iter().all(|key| value(object, key).is_none()) => {
            causes.push(Cause::required("data[username]", ""));
            causes.push(Cause::required("data[password]", ""));
        }
        "kubernetes.io/ssh-auth" if value(object, "ssh-privatekey").unwrap_or_default().is_empty() => {
            causes.push(Cause::required("data[ssh-privatekey]", ""));
        }
        "kubernetes.io/tls" => {
            for key in ["tls.crt", "tls.key"] {
                if value(object, key).is_none() {
                    causes.push(Cause::required(format!("data[{key}]"), ""));
                }
            }
        }
        _ => {}
    }
}

/// The type cannot change, nor can the data of an immutable Secret.
pub(crate) fn secret_update(object: &Value, old: &Value, _: Subresource, causes: &mut Vec<Cause>) {
    immutable(object, old, "type", &["type"], causes);
    check_immutable(object, old, &["data"], causes);
}

/// Warns if the certificate or key of a TLS Secret is not PEM, with the message of Go's `tls.X509KeyPair`.
pub(crate) fn warnings(object: &Value, _: Option<&Value>) -> Vec<String> {
    let lacks =
        |key| super::pem::first(&STANDARD.decode(value(object, key).unwrap_or_default()).unwrap_or_default()).is_none();
    let wrong = [("tls.crt", "certificate"), ("tls.key", "key")]
        .into_iter()
        .find(|(key, _)| object["type"] == "kubernetes.io/tls" && lacks(key));
    wrong.map(|(_, what)| format!("tls: failed to find any PEM data in {what} input")).into_iter().collect()
}

fn value<'a>(object: &'a Value, key: &str) -> Option<&'a str> {
    map(object, "data")?.get(key)?.as_str()
}

/// The key must be there and hold a JSON object.
fn docker(object: &Value, key: &str, causes: &mut Vec<Cause>) {
    let field = format!("data[{key}]");
    let Some(encoded) = value(object, key) else {
        causes.push(Cause::required(field, ""));
        return;
    };
    let bytes = STANDARD.decode(encoded).unwrap_or_default();
    let found = match parse(&bytes) {
        Ok((Value::Object(_) | Value::Null, _)) => return,
        Ok((Value::Array(_), _)) => "array",
        Ok((Value::String(_), _)) => "string",
        Ok((Value::Bool(_), _)) => "bool",
        Ok((Value::Number(_), _)) => "number",
        Err(message) => {
            causes.push(Cause::invalid(field, REDACTED, message));
            return;
        }
    };
    let detail = format!("json: cannot unmarshal {found} into Go value of type map[string]interface {{}}");
    causes.push(Cause::invalid(field, REDACTED, detail));
}

const REDACTED: &str = "<secret contents redacted>";
