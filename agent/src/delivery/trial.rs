//! Tries a workload in the cluster as a client would write it, by POST or PUT. Unlike an apply, that marks the defaults
//! as the writer's, which tells them from what the cluster assigns. For daemons of 0.3.0, the cluster also decodes
//! protobuf.

use bytes::Bytes;
use hanse_delivery::errand::Verdict;
use http::Method;
use serde_json::{Value, json};

use super::api::JSON;
use super::assigned::{content_of, drop_made_up, unassigned};
use super::copy::{Draft, own_stamp};
use super::object::field;
use super::pass::Stop;
use super::syncer::Syncer;
use crate::consent::Resource;
use crate::kubeconfig::items;

const MANAGER: &str = "hanse-trial";
const PROTOBUF: &str = "application/vnd.kubernetes.protobuf";

impl Syncer {
    /// Replaces `held` or, without one, creates an object, as a dry run.
    async fn try_write(
        &self,
        resource: &Resource,
        namespace: &str,
        held: Option<&Value>,
        body: (&str, Bytes),
    ) -> Result<Verdict, Stop> {
        let (method, path) = match held {
            Some(held) => (Method::PUT, resource.path(namespace, field(held, "name"))),
            None => (Method::POST, resource.collection(namespace)),
        };
        let path = format!("{path}?dryRun=All&fieldManager={MANAGER}");
        let (result, warnings) = self.cluster.write(method, &path, body.0, body.1).await.map_err(Stop::of_cluster)?;
        let owned = items(&result["metadata"]["managedFields"]).iter().find(|entry| entry["manager"] == MANAGER);
        let mut content = content_of(&result);
        drop_made_up(
            &mut content,
            owned.map_or(&Value::Null, |entry| &entry["fieldsV1"]),
            held.unwrap_or(&Value::Null),
        );
        Ok(Verdict { warnings, content: Some(content), ..Verdict::default() })
    }

    /// As `Purpose::Decode`.
    pub(super) async fn decode(
        &self,
        consumer: &str,
        resource: &Resource,
        (namespace, replaced): (&str, Option<&str>),
        body: Bytes,
    ) -> Result<Verdict, Stop> {
        let mut refusal = None;
        if let Some((name, (target, _))) = replaced.zip(self.own_namespace(consumer, namespace)) {
            let copy = self.cluster.get(&resource.path(&target, name)).await?;
            if let Some(copy) = copy.filter(|copy| own_stamp(copy, resource, consumer).is_some()) {
                match self.try_write(resource, &target, Some(&copy), (PROTOBUF, body.clone())).await {
                    // The body lacks the `resourceVersion`, which some kinds demand.
                    Err(stop @ Stop::Refused { .. }) => refusal = Some(stop),
                    tried => return tried,
                }
            }
        }
        let tried = self.try_write(resource, &self.consent.dry_run_namespace(), None, (PROTOBUF, body)).await;
        tried.map_err(|stop| refusal.unwrap_or(stop))
    }
}

impl Draft<'_> {
    /// `desired` is the body of the apply.
    pub(super) async fn try_workload(&self, desired: &Value) -> Result<Verdict, Stop> {
        let mut body = if self.copy.is_some() { content_of(self.order) } else { unassigned(self.order) };
        body["metadata"] = desired["metadata"].clone();
        body["metadata"]["resourceVersion"] = json!(self.copy.map(|copy| field(copy, "resourceVersion")));
        self.syncer.try_write(self.resource, self.target, self.copy, (JSON, body.to_string().into())).await
    }
}
