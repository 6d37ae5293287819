//! Validates the CEL expressions of a policy or of a webhook's conditions on write.
//!
//! `hanse_schema::validate` checks the other fields of these kinds, without CEL.

use hanse_schema::cause::Cause;
use hanse_schema::kind::{Kind, Subresource};
use serde_json::Value;

use crate::condition::Conditions;
use crate::expression::Expression;
use crate::policy::mutating::PatchKind;
use crate::policy::{Policy, VARIABLES_MAX};

/// Returns the validation errors of a new or changed object. `old` is the stored object, or null for a creation. An
/// unchanged `spec` or `webhooks` is not checked again.
#[must_use]
pub fn causes(kind: &Kind, subresource: Subresource, object: &Value, old: &Value) -> Vec<Cause> {
    let mut causes = Vec::new();
    if kind.group != "admissionregistration.k8s.io" || subresource != Subresource::Object {
        return causes;
    }
    match &*kind.kind {
        "ValidatingAdmissionPolicy" | "MutatingAdmissionPolicy" if object.get("spec") != old.get("spec") => {
            policy(&object["spec"], &mut causes);
        }
        "ValidatingWebhookConfiguration" | "MutatingWebhookConfiguration"
            if object.get("webhooks") != old.get("webhooks") =>
        {
            webhooks(object, &mut causes);
        }
        _ => {}
    }
    causes
}

fn webhooks(object: &Value, causes: &mut Vec<Cause>) {
    for (index, webhook) in object["webhooks"].as_array().into_iter().flatten().enumerate() {
        let conditions = Conditions::compile(webhook.get("matchConditions"), false, false);
        conditions.causes(&format!("webhooks[{index}].matchConditions"), causes);
    }
}

fn policy(spec: &Value, causes: &mut Vec<Cause>) {
    let variables = spec["variables"].as_array().map_or(0, Vec::len);
    if variables > VARIABLES_MAX {
        let why = format!("must not have more than {VARIABLES_MAX} variables");
        causes.push(Cause::invalid("spec.variables", &variables.to_string(), why));
        return;
    }
    let policy = Policy::compile("", spec);
    policy.conditions.causes("spec.matchConditions", causes);
    let mut look = |field: String, expression: &Expression| causes.extend(expression.cause(field));
    for (index, variable) in policy.variables.iter().enumerate() {
        look(format!("spec.variables[{index}].expression"), &variable.expression);
    }
    for (index, validation) in policy.validations.iter().enumerate() {
        look(format!("spec.validations[{index}].expression"), validation.expression());
        if let Some(expression) = validation.message_expression() {
            look(format!("spec.validations[{index}].messageExpression"), expression);
        }
    }
    for (index, annotation) in policy.annotations.iter().enumerate() {
        look(format!("spec.auditAnnotations[{index}].valueExpression"), annotation.expression());
    }
    for (index, mutation) in policy.mutations.iter().enumerate() {
        let form = match mutation.form() {
            PatchKind::ApplyConfiguration => "applyConfiguration",
            PatchKind::JsonPatch => "jsonPatch",
        };
        look(format!("spec.mutations[{index}].{form}.expression"), mutation.expression());
    }
}
