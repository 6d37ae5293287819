//! Keeps an old manifest of a ClusterAgent from reviving its invitation or its key.
//!
//! The server notes in an annotation the invitation that it has stored. So a write that brings an invitation together
//! with its note is a copy of an earlier object. Only a joining agent sets the status, and not by this path.

use hanse_schema::cause::Cause;
use hanse_schema::metadata;
use hanse_schema::value::text;
use hanse_store::published::AGENTS;
use serde_json::Value;

use hanse_api_context::Context;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::stored_object::set_annotation;

const STORED_INVITATION: &str = "mounts.hanse.dev/stored-invitation";

/// Checks a write of any kind. `old` is null for a creation.
///
/// # Errors
/// 422.
pub(crate) fn check(context: &Context<'_>, object: &Value, old: &Value) -> Result<(), ApiError> {
    let Some(cause) = is_agent(context).then(|| revival(object, old)).flatten() else { return Ok(()) };
    Err(ApiError::invalid(&context.kind.group, &context.kind.kind, metadata::name(object), vec![cause]))
}

fn is_agent(context: &Context<'_>) -> bool {
    AGENTS.split_once('.') == Some((&context.kind.plural, &context.kind.group))
}

/// Why the write is refused.
fn revival(agent: &Value, old: &Value) -> Option<Cause> {
    let has_changed = |part: &str, field: &str| text(&agent[part][field]) != text(&old[part][field]);
    let is_noted = metadata::annotation(agent, STORED_INVITATION) == Some(text(&agent["spec"]["tokenHash"]));
    if has_changed("spec", "tokenHash") && is_noted {
        let why =
            "this invitation was ended, and never counts again: leave the hash out, and type `hanse agent invite`";
        return Some(Cause::forbidden("spec.tokenHash", why));
    }

    let has_other_key = has_changed("status", "keyHash") && !text(&agent["status"]["keyHash"]).is_empty();
    let why = "only an agent that joins sets it: type `hanse agent invite`";
    (has_other_key || has_changed("status", "tokenHash")).then(|| Cause::forbidden("status", why))
}

/// Notes in a ClusterAgent the invitation that is about to be stored.
pub(crate) fn complete(context: &Context<'_>, object: &mut Value) {
    let hash = is_agent(context).then(|| text(&object["spec"]["tokenHash"]).to_owned());
    if let Some(hash) = hash.filter(|hash| !hash.is_empty()) {
        set_annotation(object, STORED_INVITATION, &hash);
    }
}
