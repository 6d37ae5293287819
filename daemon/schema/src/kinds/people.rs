//! The kinds of the federation's users and OIDC issuers.

use serde_json::{Map, Value};

use super::kcp::plain_kind;
use super::{NO_RULES, column, date, name};
use crate::cause::Cause;
use crate::kind::{Cell, Kind, NameRule, Rules, Subresource};
use crate::metadata;
use crate::people::{GROUP, NAME_RULE, is_digits, is_user_name};
use crate::types::people::{FEDERATION_ISSUER, FEDERATION_USER};
use crate::value::{items, text, texts};

const GROUPS_MAX: usize = 256;
const GROUP_BYTES_MAX: usize = 253;

pub(super) fn all() -> [Kind; 2] {
    let groups = Cell::Made(|user, _| texts(&user["spec"]["groups"]).join(",").into());
    [
        Kind {
            categories: Vec::new(),
            columns: vec![
                name(),
                column("URL", "Of the issuer.", Cell::OptionalText(&["spec", "issuer", "url"])),
                column("Client", "For `hanse login`.", Cell::OptionalText(&["spec", "login", "clientID"])),
                date(),
            ],
            ..plain_kind(GROUP, &FEDERATION_ISSUER)
        },
        Kind {
            categories: Vec::new(),
            name_rule: NameRule::PathSegment,
            columns: vec![
                name(),
                column("Groups", "Of the user.", groups),
                column("Expires", "When the token ends.", Cell::OptionalText(&["spec", "expires"])),
                date(),
            ],
            rules: &Rules { update: keep_token, validate: user, validate_update: user_update, ..NO_RULES },
            ..plain_kind(GROUP, &FEDERATION_USER)
        },
    ]
}

fn user(object: &Value, causes: &mut Vec<Cause>) {
    let (name, groups) = (metadata::name(object), items(&object["spec"]["groups"]));
    if !is_user_name(name) {
        causes.push(Cause::invalid("metadata.name", name, NAME_RULE));
    }
    // The value may be a token, so the error does not repeat it.
    let hash = text(&object["spec"]["tokenHash"]);
    if !hash.is_empty() && !is_digits(hash) {
        causes.push(Cause::required("spec.tokenHash", "the SHA-256 of the token, as 64 hex digits in lower case"));
    }
    if groups.len() > GROUPS_MAX {
        return causes.push(Cause::too_many("spec.groups", groups.len(), GROUPS_MAX));
    }
    for (index, group) in groups.iter().map(text).enumerate() {
        if group.is_empty()
            || group.len() > GROUP_BYTES_MAX
            || group.trim() != group
            || group.contains(char::is_control)
        {
            let why = format!("write 1 to {GROUP_BYTES_MAX} bytes of text, without spaces around it");
            causes.push(Cause::invalid(format!("spec.groups[{index}]"), group, why));
        }
    }
}

/// A manifest needs no credential, so an update without a hash keeps the stored one.
fn keep_token(object: &mut Value, old: &Value, _: Subresource) {
    if text(&object["spec"]["tokenHash"]).is_empty() && old["spec"]["tokenHash"].is_string() {
        let mut spec = Map::from_iter([("tokenHash".to_owned(), old["spec"]["tokenHash"].clone())]);
        let others = object["spec"].as_object().into_iter().flatten().filter(|(field, _)| *field != "tokenHash");
        spec.extend(others.map(|(field, value)| (field.clone(), value.clone())));
        object["spec"] = spec.into();
    }
}

/// A removal names the uid, so a token must keep its uid for life. Otherwise a restore would revive a replaced token.
fn user_update(object: &Value, old: &Value, _: Subresource, causes: &mut Vec<Cause>) {
    if text(&object["spec"]["tokenHash"]) != text(&old["spec"]["tokenHash"]) {
        let why = "field is immutable: leave it out of the manifest; `hanse user rotate` replaces the token";
        causes.push(Cause::forbidden("spec.tokenHash", why));
    }
}
