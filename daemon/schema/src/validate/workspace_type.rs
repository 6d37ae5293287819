//! Validation rules of WorkspaceType and WorkspaceAuthenticationConfiguration.

use serde_json::Value;

use super::workspace::type_reference;
use super::{at, items, text};
use crate::cause::{Cause, CauseReason};
use crate::metadata;

/// Maximum length of each list of references in a type. Each item costs a lookup when a workspace is created.
const REFERENCES_MAX: usize = 256;

/// The name, and what the spec refers to.
pub(crate) fn workspace_type(object: &Value, causes: &mut Vec<Cause>) {
    let (name, spec) = (metadata::name(object), &object["spec"]);
    if matches!(name, "any" | "system") || name.starts_with(|first: char| first.is_ascii_digit()) {
        causes.push(Cause::invalid("metadata.name", name, "must begin with a letter, and must not be any or system"));
    }
    type_reference(&spec["defaultChildWorkspaceType"], "spec.defaultChildWorkspaceType", causes);
    for path in [["extend", "with"], ["limitAllowedChildren", "types"], ["limitAllowedParents", "types"]] {
        each(spec, &path, causes, type_reference);
    }
    for limit in ["limitAllowedChildren", "limitAllowedParents"] {
        if at(spec, &[limit]).is_some() && (spec[limit]["none"] == true) != items(spec, &[limit, "types"]).is_empty() {
            causes.push(Cause::required(format!("spec.{limit}"), "either none: true, or at least one item in types"));
        }
    }
    for (list, required) in [("defaultAPIBindings", "export"), ("authenticationConfigurations", "name")] {
        each(spec, &[list], causes, |item, field, causes| {
            causes
                .extend(text(item, &[required]).is_empty().then(|| Cause::required(format!("{field}.{required}"), "")));
        });
    }
    let (lifecycle, known) = (text(spec, &["defaultAPIBindingLifecycle"]), ["InitializeOnly", "Maintain"]);
    if !lifecycle.is_empty() && !known.contains(&lifecycle) {
        causes.push(Cause::not_supported("spec.defaultAPIBindingLifecycle", lifecycle, &known));
    }
}

/// Validates the structure of the issuers. As in kcp, a well-formed issuer can be stored even if it authenticates no
/// user.
pub(crate) fn authentication(object: &Value, causes: &mut Vec<Cause>) {
    causes.extend(at(object, &["spec", "jwt"]).is_none().then(|| Cause::required("spec.jwt", "")));
    each(&object["spec"], &["jwt"], causes, |jwt, field, causes| {
        causes.extend(
            text(jwt, &["issuer", "url"]).is_empty().then(|| Cause::required(format!("{field}.issuer.url"), "")),
        );
        for part in ["username", "groups", "uid"] {
            let source = &jwt["claimMappings"][part];
            if part == "username" || source.as_object().is_some_and(|fields| !fields.is_empty()) {
                claim_or_expression(source, &format!("{field}.claimMappings.{part}"), causes);
            }
        }
        for (index, rule) in items(jwt, &["claimValidationRules"]).iter().enumerate() {
            claim_or_expression(rule, &format!("{field}.claimValidationRules[{index}]"), causes);
        }
    });
}

/// The rules of kcp's CRD for a mapping or a validation rule, with their messages. Unlike kcp, it takes an expression
/// without a message, and a claim without a required value, because both work.
fn claim_or_expression(source: &Value, field: &str, causes: &mut Vec<Cause>) {
    let has = |name: &str| !text(source, &[name]).is_empty();
    let rules = [
        (!has("claim") && !has("expression"), "either claim or expression must be specified"),
        (has("claim") && has("expression"), "claim and expression cannot both be specified"),
        (!has("claim") && source["prefix"].is_string(), "prefix can only be specified when claim is specified"),
        (!has("claim") && has("requiredValue"), "requiredValue can only be specified when claim is specified"),
        (!has("expression") && has("message"), "message can only be specified when expression is specified"),
    ];
    for (_, rule) in rules.into_iter().filter(|(is_broken, _)| *is_broken) {
        let message = format!("Invalid value: {rule}");
        causes.push(Cause { reason: CauseReason::Invalid, field: field.to_owned(), message });
    }
}

fn each(spec: &Value, path: &[&str], causes: &mut Vec<Cause>, check: impl Fn(&Value, &str, &mut Vec<Cause>)) {
    let (list, field) = (items(spec, path), format!("spec.{}", path.join(".")));
    if list.len() > REFERENCES_MAX {
        return causes.push(Cause::too_many(field, list.len(), REFERENCES_MAX));
    }
    list.iter().enumerate().for_each(|(index, item)| check(item, &format!("{field}[{index}]"), causes));
}
