//! Validation rules of WorkspaceType and WorkspaceAuthenticationConfiguration.

use serde_json::Value;

use super::workspace::type_reference;
use super::{at, items, text};
use crate::cause::Cause;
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
    let claim_or_expression = |source: &Value, field: String| {
        let is_wrong = text(source, &["claim"]).is_empty() == text(source, &["expression"]).is_empty();
        is_wrong.then(|| Cause::required(field, "either claim or expression"))
    };
    each(&object["spec"], &["jwt"], causes, |jwt, field, causes| {
        causes.extend(
            text(jwt, &["issuer", "url"]).is_empty().then(|| Cause::required(format!("{field}.issuer.url"), "")),
        );
        for part in ["username", "groups", "uid"] {
            let source = &jwt["claimMappings"][part];
            if part == "username" || source.as_object().is_some_and(|fields| !fields.is_empty()) {
                causes.extend(claim_or_expression(source, format!("{field}.claimMappings.{part}")));
            }
        }
        let rules = items(jwt, &["claimValidationRules"]).iter().enumerate();
        causes.extend(
            rules.filter_map(|(index, rule)| {
                claim_or_expression(rule, format!("{field}.claimValidationRules[{index}]"))
            }),
        );
    });
}

fn each(spec: &Value, path: &[&str], causes: &mut Vec<Cause>, check: impl Fn(&Value, &str, &mut Vec<Cause>)) {
    let (list, field) = (items(spec, path), format!("spec.{}", path.join(".")));
    if list.len() > REFERENCES_MAX {
        return causes.push(Cause::too_many(field, list.len(), REFERENCES_MAX));
    }
    list.iter().enumerate().for_each(|(index, item)| check(item, &format!("{field}[{index}]"), causes));
}
