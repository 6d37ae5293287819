//! What a source must know of other regions before a move. Each region writes it on its Shard, so the others have it
//! while that region is away.

use hanse_api_http::limits::WorkspaceLimits;
use hanse_api_kinds::shard::{self, FORMAT, SETTINGS};
use hanse_api_kinds::stored_object::set_annotation;
use hanse_base::id::GroupId;
use hanse_schema::metadata;
use hanse_store::budget::{Limits, Measure};
use hanse_store::key::Scope;
use hanse_store::record;
use hanse_store::state::State;
use hanse_store::txn::Operation;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

const RAISED: &str = "formats";

/// The parts of a leader's configuration that do not move with a workspace.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Settings {
    /// Whether it encrypts its data at rest.
    pub encrypts: bool,
    /// Whether it writes an audit log.
    pub audits: bool,
    /// Whether it has OIDC issuers.
    pub has_oidc: bool,
    /// A digest of its rules for outgoing calls.
    pub egress: String,
    /// Its limit of objects in a workspace; 0 is none.
    pub objects_max: u64,
    /// Its limit of bytes in a workspace; 0 is none.
    pub bytes_max: u64,
    /// Its default budgets; `None` for a version without budgets.
    pub budgets: Option<Limits>,
    /// Its limit of memory in bytes, if it knows one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory_limit: Option<u64>,
}

impl Settings {
    /// The settings with these limits and rules for outgoing calls, and nothing switched on.
    #[must_use]
    pub fn new(limits: &WorkspaceLimits, egress: &str) -> Self {
        let egress = Sha256::digest(egress).iter().take(8).fold(0_u64, |number, byte| number << 8 | u64::from(*byte));
        let (objects_max, bytes_max) = (limits.objects_max, limits.bytes_max);
        Self {
            egress: format!("{egress:016x}"),
            objects_max,
            bytes_max,
            budgets: Some(limits.budgets),
            ..Self::default()
        }
    }

    /// The settings on a region's Shard.
    #[must_use]
    pub fn of(state: &State, group: &GroupId) -> Option<Self> {
        serde_json::from_str(metadata::annotation(&shard::get(state, group.as_str())?, SETTINGS)?).ok()
    }

    /// What a workspace loses, or may lose, on its way from these settings to those of the region `to`.
    pub(super) fn losses(&self, there: &Self, to: &GroupId) -> Vec<String> {
        let is_tighter = self
            .budgets
            .zip(there.budgets)
            .is_some_and(|(own, other)| Measure::ALL.into_iter().any(|measure| other.of(measure) < own.of(measure)));
        let all = [
            (is_tighter, "has lower default budgets: compare [workspaces.budget] with `hanse ws budget`"),
            (self.encrypts && !there.encrypts, "does not encrypt its data at rest"),
            (self.audits && !there.audits, "writes no audit log"),
            (self.has_oidc && !there.has_oidc, "has no OIDC issuers: users who log in by them lose their access"),
            (self.egress != there.egress, "has other [egress] rules: check that it reaches the workspace's webhooks"),
        ];
        all.into_iter().filter(|(is_lost, _)| *is_lost).map(|(_, what)| format!("region {to} {what}")).collect()
    }
}

/// The operation to commit with a new format. Raising the format is no event, and this one wakes the Shard's writer.
#[must_use]
pub fn raised(format: u8) -> Operation {
    record::put(&record::key(RAISED, "newest"), &format)
}

/// The scope of the events of [`raised`].
pub(crate) fn raisings() -> Scope {
    record::scope(RAISED)
}

/// Writes the format and the settings of the group's own region into its Shard.
pub(crate) fn describe_own(own: &mut Value, state: &State, settings: Option<&Settings>) {
    set_annotation(own, FORMAT, &state.format().to_string());
    if let Some(settings) = settings {
        set_annotation(own, SETTINGS, &json!(settings).to_string());
    }
}

/// Writes the format and the settings of `original` into a copy of it.
pub(crate) fn describe_copy(copy: &mut Value, original: &Value) {
    for key in [FORMAT, SETTINGS] {
        if let Some(text) = metadata::annotation(original, key) {
            set_annotation(copy, key, text);
        }
    }
}

#[cfg(test)]
mod tests {
    use hanse_api_http::limits::WorkspaceLimits;
    use hanse_base::id::GroupId;

    use super::Settings;

    #[test]
    fn only_what_a_workspace_may_lose_is_a_warning() {
        let (us, limits) = (GroupId::new("us").unwrap(), WorkspaceLimits::default());
        let plain = Settings::new(&limits, "a");
        let safe = Settings { encrypts: true, ..Settings::new(&limits, "a") };
        assert_eq!(safe.losses(&plain, &us), ["region us does not encrypt its data at rest"]);
        assert!(plain.losses(&safe, &us).is_empty());
        assert!(plain.losses(&Settings::new(&limits, "b"), &us)[0].contains("[egress]"));
        let generous = Settings { budgets: Some(super::Limits::NONE), ..Settings::new(&limits, "a") };
        assert!(generous.losses(&plain, &us)[0].contains("lower default budgets"));
        assert!(plain.losses(&generous, &us).is_empty());
    }
}
