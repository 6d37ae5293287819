//! What may be written of kcp's own kinds, and what the server adds to them.

use hanse_schema::cause::Cause;
use hanse_schema::kind::Part;
use hanse_schema::metadata;
use serde_json::Value;

use crate::context::Context;
use crate::http::status::Failure;
use crate::kinds::shard::{self, CORDON};

/// Checks a write. `old` is null for a creation.
///
/// # Errors
/// 403 or 422, with the rule.
pub(crate) fn check(context: &Context<'_>, object: &Value, old: &Value) -> Result<(), Failure> {
    match (&*context.kind.group, &*context.kind.plural) {
        ("core.kcp.io", "shards") => of_shard(context, object, old),
        _ => Ok(()),
    }
}

/// Writes what follows from the rest of the object.
pub(crate) fn settle(context: &Context<'_>, object: &mut Value) {
    match (&*context.kind.group, &*context.kind.plural) {
        ("core.kcp.io", "shards") if metadata::name(object) == context.home.group().as_str() => {
            shard::set_status(object, shard::used(&context.home.view()), &context.now_text());
        }
        _ => {}
    }
}

fn forbidden(context: &Context<'_>, object: &Value, why: impl Into<String>) -> Failure {
    Failure::forbidden(context.subject(metadata::name(object)), why)
}

fn invalid(context: &Context<'_>, object: &Value, cause: Cause) -> Failure {
    Failure::invalid(&context.kind.group, &context.kind.kind, metadata::name(object), vec![cause])
}

fn of_shard(context: &Context<'_>, object: &Value, old: &Value) -> Result<(), Failure> {
    let fixed = [
        "/spec/baseURL",
        "/spec/externalURL",
        "/spec/virtualWorkspaceURL",
        "/metadata/labels",
        "/metadata/ownerReferences",
    ];
    if context.part != Part::Object || fixed.iter().any(|field| object.pointer(field) != old.pointer(field)) {
        return Err(forbidden(
            context,
            object,
            format!("only the annotation {CORDON} and spec.resourceLimits can be changed"),
        ));
    }
    for limit in ["soft", "hard"] {
        let mut amounts = object["spec"]["resourceLimits"][limit].as_object().into_iter().flatten();
        if let Some((key, amount)) =
            amounts.find(|(key, amount)| *key != "workspaces" || shard::number(amount).is_none())
        {
            let field = format!("spec.resourceLimits.{limit}.{key}");
            return Err(invalid(
                context,
                object,
                Cause::invalid_value(field, Some(amount), "must be a number of workspaces, 0 or more"),
            ));
        }
    }
    Ok(())
}
