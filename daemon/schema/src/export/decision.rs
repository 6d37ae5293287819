//! Reads a binding's decisions about the permission claims of its export.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::value::{items, text};

/// `<plural>.<group>` of a claim, or of an offered or bound resource.
#[must_use]
pub fn resource_name(entry: &Value) -> String {
    let plural = text(entry.get("resource").unwrap_or(&entry["name"]));
    format!("{plural}.{}", text(&entry["group"])).trim_end_matches('.').to_owned()
}

/// Whether two claims or decisions are about the same resource.
#[must_use]
pub fn is_same(one: &Value, other: &Value) -> bool {
    ["group", "resource"].iter().all(|field| text(&one[field]) == text(&other[field]))
}

/// Finds the list entry for the same resource as a claim.
#[must_use]
pub fn about<'a>(list: &'a [Value], claim: &Value) -> Option<&'a Value> {
    list.iter().find(|other| is_same(other, claim))
}

/// The names of an export's claims, by a binding's decision.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct ClaimStates {
    /// The provider has access.
    pub accepted: Vec<String>,
    /// The consumer has refused it.
    pub rejected: Vec<String>,
    /// The binding has no decision.
    pub undecided: Vec<String>,
}

impl ClaimStates {
    /// Sorts the claims of a binding's export.
    #[must_use]
    pub fn of(binding: &Value) -> Self {
        let mut states = Self::default();
        for claim in items(&binding["status"]["exportPermissionClaims"]) {
            let list = match decision(binding, claim) {
                Decision::Accepted(_) => &mut states.accepted,
                Decision::Rejected => &mut states.rejected,
                Decision::None => &mut states.undecided,
            };
            list.push(resource_name(claim));
        }
        states
    }
}

/// A binding's decision about one claim.
pub enum Decision<'a> {
    /// With the item of `status.appliedPermissionClaims`.
    Accepted(&'a Value),
    /// The consumer has refused it.
    Rejected,
    /// The binding has none.
    None,
}

/// A decision that names another identity than the claim does not count, as on the server.
#[must_use]
pub fn decision<'a>(binding: &'a Value, claim: &Value) -> Decision<'a> {
    let decides =
        |own: &Value| is_same(own, claim) && ["", text(&claim["identityHash"])].contains(&text(&own["identityHash"]));
    match about(items(&binding["status"]["appliedPermissionClaims"]), claim) {
        Some(applied) => Decision::Accepted(applied),
        None if items(&binding["spec"]["permissionClaims"]).iter().any(decides) => Decision::Rejected,
        None => Decision::None,
    }
}
