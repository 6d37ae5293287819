//! Decodes a workload that a typed client sends in protobuf. OpenAPI lacks the numbers of the fields, so the cluster
//! decodes the body in a dry run. The daemon reads the metadata itself.

use hanse_base::id::ClusterId;
use hanse_delivery::errand::Purpose;
use hanse_schema::kind::Kind;
use hanse_schema::{metadata, protobuf};
use serde_json::Value;

use super::{Delivery, dry_run};
use hanse_api_context::services::Services;
use hanse_api_http::request::{ResourcePath, Verb};
use hanse_api_http::status::ApiError;

/// The object in a request's body, with the cluster's defaults.
///
/// # Errors
/// 400 for a malformed body; 422 with the cluster's refusal; 503 while the cluster is away.
pub async fn decode(
    services: &Services,
    (consumer, delivery): (&ClusterId, &Delivery),
    kind: &Kind,
    path: &ResourcePath,
    body: &[u8],
) -> Result<Value, ApiError> {
    let (mut object, rest) = protobuf::split_metadata(kind, body)?;
    let purpose = Purpose::Decode {
        resource: kind.qualified_resource(),
        namespace: path.namespace.clone().unwrap_or_default(),
        replaced: path.name.clone().filter(|_| path.verb == Verb::Update),
    };
    let verdict = dry_run::ask(services, consumer, delivery, purpose, rest.into()).await;
    let verdict = verdict
        .map_err(|why| ApiError::OutOfReach(format!("{why}. Only JSON can be stored meanwhile, not protobuf")))?;
    dry_run::expect_accepted(&verdict, kind, metadata::name(&object))?;
    dry_run::take_content(&mut object, verdict.content.unwrap_or_default());
    Ok(object)
}
