//! The signer `kubernetes.io/kube-apiserver-client`: an approved request gets its certificate, or the condition `Failed`.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hanse_schema::kind::Subresource;
use hanse_schema::people::BACKDATE_S;
use hanse_store::key::Key;
use hanse_store::state::State;
use serde_json::{Value, json};

use crate::managed::{CONTROLLER_MANAGER, Write};
use crate::object::{draft, fields_of, parse, written_time};
use crate::settings::{Settings, Signer};
use crate::task::{Now, Step, Task};

/// The next step for one signing request.
pub(crate) fn step(state: &State, key: &Key, settings: &Settings, task: &Task, now: Now) -> Step {
    let (Some(signer), Some(object)) = (&settings.signer, state.get(key)) else { return Step::Gone };
    let live = parse(&object.bytes());
    let mut conditions = live["status"]["conditions"].as_array().cloned().unwrap_or_default();
    let is = |kind: &str| conditions.iter().any(|condition| condition["type"] == kind && condition["status"] == "True");
    let is_issued = live["status"]["certificate"].as_str().is_some_and(|text| !text.is_empty());
    if live["spec"]["signerName"] != SIGNER || !is("Approved") || is("Denied") || is("Failed") || is_issued {
        return Step::Gone;
    }
    let (field, content) = match sign(&**signer, key, &live["spec"], now.wall_ms / 1_000) {
        Ok(certificate) => ("certificate", STANDARD.encode(certificate).into()),
        Err(message) => {
            let time = written_time(now.wall_ms);
            conditions.push(json!({
                "type": "Failed", "status": "True", "reason": "SignerValidationFailure", "message": message,
                "lastUpdateTime": time, "lastTransitionTime": time,
            }));
            ("conditions", conditions.into())
        }
    };
    let mut value = live.clone();
    fields_of(&mut value, "status").insert(field.to_owned(), content);
    let resource = ("certificates.k8s.io", "certificatesigningrequests");
    Write { resource, part: Subresource::Status, manager: CONTROLLER_MANAGER, wall_ms: now.wall_ms }
        .update(Some(&live), &mut value);
    let mut batch = task.batch();
    batch.replace(key, object, draft(&value));
    Step::Submit(batch.into_txn(now.wall_ms))
}

fn sign(signer: &dyn Signer, key: &Key, spec: &Value, now_s: u64) -> Result<String, String> {
    let usages: Vec<&str> = spec["usages"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    if !usages.contains(&"client auth") || !usages.iter().all(|usage| USAGES.contains(usage)) {
        return Err(format!("spec.usages must have \"client auth\", and nothing but {USAGES:?}"));
    }
    let request = STANDARD.decode(spec["request"].as_str().unwrap_or_default()).unwrap_or_default();
    if request.len() > REQUEST_BYTES_MAX {
        return Err(format!("spec.request must have at most {REQUEST_BYTES_MAX} bytes"));
    }
    let life_s = spec["expirationSeconds"].as_u64().map_or(LIFE_S_MAX, |desired| desired.min(LIFE_S_MAX));
    signer.sign(&key.cluster(), &request, now_s.saturating_sub(BACKDATE_S)..now_s + life_s)
}

const SIGNER: &str = "kubernetes.io/kube-apiserver-client";
const USAGES: [&str; 3] = ["client auth", "digital signature", "key encipherment"];
/// The certificate must fit into a TLS handshake, and into the header of a forwarded request.
const REQUEST_BYTES_MAX: usize = 16 * 1024;
/// Maximum lifetime of a certificate, and the default when the request names none.
const LIFE_S_MAX: u64 = 365 * 24 * 3_600;
