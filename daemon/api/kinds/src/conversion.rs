//! Converts custom resources between the versions of their CRD: by a webhook (`ConversionReview`), by the rules of an
//! APIConversion, or by changing only `apiVersion`.
//!
//! The limits on a webhook's changes and the error messages are upstream's
//! (k8s.io/apiextensions-apiserver/pkg/apiserver/conversion/webhook_converter.go).

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hanse_base::id::ClusterId;
use hanse_base::random::Random;
use hanse_schema::kind::{ConversionWebhook, Custom};
use hanse_schema::metadata;
use serde_json::{Map, Value, json};

use crate::stored_object;
use hanse_api_egress::endpoint::Endpoint;
use hanse_api_egress::{Egress, Post};
use hanse_api_http::memory::{reserve_call, tree_bytes};
use hanse_api_http::status::ApiError;

/// Calls the webhooks for one request.
#[derive(Clone)]
pub struct Converter {
    egress: Arc<dyn Egress>,
    random: Arc<dyn Random>,
    /// The logical cluster that has the CRD. `None` for requests that involve no custom resource.
    pub(crate) cluster: Option<ClusterId>,
}

impl Converter {
    /// Calls webhooks on behalf of a logical cluster.
    pub fn new(egress: &Arc<dyn Egress>, random: &Arc<dyn Random>, cluster: Option<&ClusterId>) -> Self {
        Self { egress: Arc::clone(egress), random: Arc::clone(random), cluster: cluster.cloned() }
    }

    /// Converts objects to a version. Objects already in that version are unchanged.
    ///
    /// # Errors
    /// 500 if a conversion rule fails, the webhook call fails, or its response is not a conversion of these objects.
    /// Those of [`reserve_call`], for what the objects grow by: the caller counts them as they were.
    pub async fn convert(
        &self,
        custom: &Custom,
        api_version: &str,
        mut objects: Vec<Value>,
    ) -> Result<Vec<Value>, ApiError> {
        let others: Vec<usize> =
            (0..objects.len()).filter(|index| objects[*index]["apiVersion"] != api_version).collect();
        if others.is_empty() {
            return Ok(objects);
        }
        let Some(webhook) = &custom.conversion else {
            let size =
                |object: &Value| if custom.rules.is_empty() { 0 } else { tree_bytes(object.to_string().as_bytes()) };
            for index in others {
                let before = size(&objects[index]);
                let converted = custom.rules.convert(&mut objects[index], api_version);
                converted.map_err(|why| {
                    ApiError::Unknown(format!(
                        "conversion of {} to {api_version} failed: {why}",
                        objects[index]["metadata"]["name"]
                    ))
                })?;
                reserve_call(size(&objects[index]).saturating_sub(before))?;
            }
            return Ok(objects);
        };
        let calls = parts(&others, |index| objects[index].to_string().len());
        for part in calls {
            let given: Vec<Value> = part.iter().map(|index| objects[*index].take()).collect();
            let converted = self.call(webhook, api_version, &given).await?;
            for ((index, given), converted) in part.iter().zip(given).zip(converted) {
                objects[*index] = checked(&given, converted, api_version)?;
            }
        }
        Ok(objects)
    }

    async fn call(
        &self,
        webhook: &ConversionWebhook,
        api_version: &str,
        objects: &[Value],
    ) -> Result<Vec<Value>, ApiError> {
        let failed = |why: String| {
            let (version, kind) = (&objects[0]["apiVersion"], &objects[0]["kind"]);
            let (version, kind) = (version.as_str().unwrap_or_default(), kind.as_str().unwrap_or_default());
            ApiError::Unknown(format!("conversion webhook for {version}, Kind={kind} failed: {why}"))
        };
        let cluster = self.cluster.clone().ok_or_else(|| failed("there is no logical cluster".to_owned()))?;
        if hanse_store::drill::is_drill(cluster.as_str()) {
            return Err(failed(
                "the workspace is a drill, which calls no webhook: ask for the stored version".to_owned(),
            ));
        }
        let version = webhook.review_versions.iter().find(|version| matches!(version.as_str(), "v1" | "v1beta1"));
        let version = version.ok_or_else(|| failed("no supported conversion review versions".to_owned()))?;
        let endpoint = Endpoint::of(&webhook.client_config).map_err(|error| failed(error.to_string()))?;
        let uid = stored_object::uuid(&*self.random);
        let review = json!({
            "kind": "ConversionReview",
            "apiVersion": format!("apiextensions.k8s.io/{version}"),
            "request": {"uid": uid, "desiredAPIVersion": api_version, "objects": objects},
        });
        let (endpoint, body) = (Arc::new(endpoint), Bytes::from(review.to_string()));
        let given = tree_bytes(&body);
        let post = Post { endpoint, cluster, body, timeout: TIMEOUT, reports_timeout: false };
        let response = self.egress.post(post).await;
        // Also after a failure, so that a response for which memory was lacking is a refusal.
        reserve_call(response.as_deref().map_or(0, tree_bytes).saturating_sub(given))?;
        let response = response.map_err(|error| failed(error.to_string()))?;
        let converted =
            if version == "v1" { read(&response, &uid, objects.len()) } else { read_v1beta1(&response, objects.len()) };
        converted.map_err(failed)
    }
}

/// Splits positions into batches, one for each webhook call. Limits count and size, so that the response stays within
/// the size limit. An oversized object gets its own batch.
fn parts(positions: &[usize], bytes: impl Fn(usize) -> usize) -> Vec<&[usize]> {
    let (mut parts, mut rest) = (Vec::new(), positions);
    while !rest.is_empty() {
        let mut sum = 0;
        let fitting = rest.iter().take(OBJECTS_PER_CALL).take_while(|position| {
            sum += bytes(**position);
            sum <= BYTES_PER_CALL
        });
        let (part, others) = rest.split_at(fitting.count().max(1));
        parts.push(part);
        rest = others;
    }
    parts
}

/// Extracts the converted objects from a `v1` response.
pub fn read(response: &[u8], uid: &str, desired: usize) -> Result<Vec<Value>, String> {
    let review = parsed(response)?;
    if review["kind"] != "ConversionReview" || review["apiVersion"] != "apiextensions.k8s.io/v1" {
        return Err("expected webhook response of apiextensions.k8s.io/v1, Kind=ConversionReview".to_owned());
    }
    let got = &review["response"]["uid"];
    if got != uid {
        return Err(format!("expected response.uid={uid:?}, got {:?}", got.as_str().unwrap_or_default()));
    }
    converted(review, desired)
}

/// Extracts the converted objects from a `v1beta1` response. As upstream, the response need not have a kind or echo the
/// uid, because webhooks that know only this version may omit them.
fn read_v1beta1(response: &[u8], desired: usize) -> Result<Vec<Value>, String> {
    converted(parsed(response)?, desired)
}

fn parsed(response: &[u8]) -> Result<Value, String> {
    hanse_schema::json::parse(response).map_err(|error| format!("invalid response: {error}"))
}

fn converted(mut review: Value, desired: usize) -> Result<Vec<Value>, String> {
    let mut response = review.get_mut("response").map(Value::take).unwrap_or_default();
    let status = response["result"]["status"].as_str().unwrap_or_default();
    if status != "Success" {
        let message = response["result"]["message"].as_str().filter(|message| !message.is_empty());
        return Err(match message {
            Some(message) => message.to_owned(),
            None => format!("response.result.status was '{status}', not 'Success'"),
        });
    }
    let Some(Value::Array(converted)) = response.get_mut("convertedObjects").map(Value::take) else {
        return Err(format!("returned 0 objects, expected {desired}"));
    };
    if converted.len() != desired {
        return Err(format!("returned {} objects, expected {desired}", converted.len()));
    }
    Ok(converted)
}

/// Checks that the webhook has preserved the object's kind and identity. Restores the metadata, of which a webhook may
/// change only labels and annotations.
fn checked(given: &Value, mut converted: Value, api_version: &str) -> Result<Value, ApiError> {
    let wrong = |why: &str| Err(ApiError::Unknown(format!("invalid converted object: {why}")));
    if converted["apiVersion"] != api_version {
        return wrong(&format!("invalid groupVersion, expected {api_version}"));
    }
    if converted["kind"] != given["kind"] {
        return wrong("invalid kind");
    }
    for field in ["name", "namespace", "uid"] {
        if metadata::text(&converted, field) != metadata::text(given, field) {
            return wrong(&format!("must not change metadata.{field}"));
        }
    }
    let mut kept = metadata::of(given).cloned().unwrap_or_default();
    for field in ["labels", "annotations"] {
        match converted["metadata"].get(field).filter(|map| map.as_object().is_some_and(|map| !map.is_empty())) {
            Some(map) if map.as_object().is_some_and(|map| map.values().all(Value::is_string)) => {
                metadata::set_field(&mut kept, field, sorted(map));
            }
            Some(_) => return wrong(&format!("metadata.{field} must hold texts")),
            None => {
                kept.shift_remove(field);
            }
        }
    }
    converted["metadata"] = Value::Object(kept);
    Ok(converted)
}

fn sorted(map: &Value) -> Value {
    let mut map: Map<String, Value> = map.as_object().cloned().unwrap_or_default();
    map.sort_keys();
    Value::Object(map)
}

/// Maximum number of objects in one webhook call.
const OBJECTS_PER_CALL: usize = 500;
/// Approximate maximum bytes in one webhook call, unless a single object is larger. Leaves headroom, because converted
/// objects may grow and a response is limited to [`hanse_api_egress::EGRESS_RESPONSE_BYTES_MAX`].
const BYTES_PER_CALL: usize = 1 << 20;
/// The timeout of a conversion call, as upstream.
const TIMEOUT: Duration = Duration::from_secs(30);

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{BYTES_PER_CALL, OBJECTS_PER_CALL, checked, parts, read, read_v1beta1};

    #[test]
    fn a_webhook_is_given_no_more_than_it_can_answer_and_one_object_at_least() {
        let lengths = |sizes: &[usize]| -> Vec<usize> {
            let positions: Vec<usize> = (0..sizes.len()).collect();
            parts(&positions, |position| sizes[position]).into_iter().map(<[usize]>::len).collect()
        };
        let half = BYTES_PER_CALL / 2;
        assert_eq!(lengths(&[half, half, 1, BYTES_PER_CALL + 1, 1]), [2, 1, 1, 1]);
        assert_eq!(lengths(&[1; OBJECTS_PER_CALL + 1]), [OBJECTS_PER_CALL, 1]);
        assert!(lengths(&[]).is_empty());
    }

    #[test]
    fn an_answer_of_the_first_version_need_not_say_what_it_is() {
        let good = json!({"response": {"result": {"status": "Success"}, "convertedObjects": [{"a": 1}]}});
        assert_eq!(read_v1beta1(good.to_string().as_bytes(), 1).unwrap(), [json!({"a": 1})]);
        assert!(read(good.to_string().as_bytes(), "u", 1).is_err());
        for junk in ["[]", "7", "{}", r#"{"response":7}"#, r#"{"response":{"result":{"status":"Success"}}}"#] {
            assert!(read_v1beta1(junk.as_bytes(), 1).is_err(), "{junk}");
        }
    }

    #[test]
    fn an_answer_that_is_no_conversion_of_the_objects_is_refused() {
        let respond = |response: serde_json::Value| {
            let review =
                json!({"kind": "ConversionReview", "apiVersion": "apiextensions.k8s.io/v1", "response": response});
            read(review.to_string().as_bytes(), "u", 1)
        };
        let good = json!({"uid": "u", "result": {"status": "Success"}, "convertedObjects": [{"a": 1}]});
        assert_eq!(respond(good).unwrap(), [json!({"a": 1})]);
        let table = [
            (
                json!({"uid": "v", "result": {"status": "Success"}, "convertedObjects": [{}]}),
                r#"expected response.uid="u", got "v""#,
            ),
            (json!({"uid": "u", "result": {"status": "Failure", "message": "no"}}), "no"),
            (json!({"uid": "u", "result": {}}), "response.result.status was '', not 'Success'"),
            (json!({"uid": "u", "result": {"status": "Success"}}), "returned 0 objects, expected 1"),
            (
                json!({"uid": "u", "result": {"status": "Success"}, "convertedObjects": []}),
                "returned 0 objects, expected 1",
            ),
        ];
        for (response, why) in table {
            assert_eq!(respond(response).unwrap_err(), why);
        }
        assert!(read(b"{", "u", 1).is_err() && read(b"{}", "u", 1).is_err());
    }

    #[test]
    fn a_webhook_changes_labels_and_annotations_and_nothing_else_of_the_metadata() {
        let given = json!({"apiVersion": "g/v1", "kind": "K", "metadata": {"name": "a", "uid": "u", "generation": 3, "labels": {"l": "1"}}, "spec": 1});
        let converted = json!({"apiVersion": "g/v2", "kind": "K", "metadata": {"name": "a", "uid": "u", "generation": 9, "annotations": {"b": "2", "a": "1"}}, "spec": 2});
        let made = checked(&given, converted.clone(), "g/v2").unwrap();
        assert_eq!(
            made.to_string(),
            r#"{"apiVersion":"g/v2","kind":"K","metadata":{"name":"a","uid":"u","generation":3,"annotations":{"a":"1","b":"2"}},"spec":2}"#
        );
        for (field, value) in [("name", json!("b")), ("uid", json!("v")), ("labels", json!({"a": 1}))] {
            let mut other = converted.clone();
            other["metadata"][field] = value;
            assert!(checked(&given, other, "g/v2").is_err(), "{field}");
        }
        assert!(checked(&given, converted, "g/v3").is_err());
    }
}
