//! `hanse revoke NAME --all`. The regions that respond end the name's grants at once. The others follow by the time in
//! its record, and so does the restore of a workspace: the model relies on that only while all clocks are right.

use std::time::Duration;

use serde_json::Value;

use crate::client::objects::json_of;
use crate::tenants::USERS;
use crate::tenants::actor::Actor;
use crate::tenants::model::{RevokedName, Workspace};
use crate::world::region_name;

/// Only one user is revoked, so that the model stays certain about the grants of the others.
const USER: &str = USERS[2];
/// Objects show their time in whole seconds.
const TIME_STEP: Duration = Duration::from_millis(1_100);

impl Actor {
    pub(super) async fn revoke_everywhere(&mut self) -> Option<&'static str> {
        self.pick(|one| !one.is_ordered && holds(one))?;
        let (region, begun, target) = (self.region(), self.now(), format!("/admin/revoke-all?subject={USER}"));
        let response = self.concurrency[region].ask("POST", target, &Value::Null).await;
        let incomplete = match response {
            Ok((200, body)) => json_of(&body)["incomplete"].as_array().cloned(),
            _ => None,
        };

        let ended = self.now();
        let is_recorded = incomplete.is_some() && !self.shared.notes().clocks_differ;
        let is_complete = is_recorded && incomplete.as_ref().is_some_and(Vec::is_empty);
        self.model.revoked_names.push(RevokedName { user: USER, begun, ended, is_complete, is_recorded });
        let grants = self.model.workspaces.values_mut().flat_map(|one| one.grants.values_mut());
        grants.filter(|grant| grant.user == USER).for_each(|grant| grant.may_be_gone = true);

        let incomplete = incomplete?;
        for (id, one) in self.model.workspaces.iter_mut().filter(|(_, one)| !one.is_ordered && holds(one)) {
            let away = incomplete.iter().find(|part| part["region"] == region_name(one.region).as_str());
            if away.is_some_and(|part| part["follows"] != true || !is_recorded) {
                continue;
            }
            for grant in one.grants.values_mut().filter(|grant| grant.user == USER && grant.revoked.is_none()) {
                (grant.revoked, grant.awaits_revocation) = (Some(ended), away.is_some());
            }
            self.shut_out.push_back((ended, USER, id.clone()));
        }
        if incomplete.is_empty() {
            return Some("revoke a name everywhere");
        }
        self.model.unsettled_since = Some(ended);
        Some("revoke a name while a region is away")
    }

    /// Whether no earlier revocation of the name can end a grant that was sent at this time.
    pub(super) fn outlasts_revocations(&self, user: &str, sent: Duration) -> bool {
        let clocks_differ = self.shared.notes().clocks_differ;
        let mut earlier = self.model.revoked_names.iter().filter(|revoked| revoked.user == user);
        earlier.all(|revoked| revoked.is_complete && !clocks_differ && sent > revoked.ended + TIME_STEP)
    }

    /// Whether a workspace's backup has a grant of a name that was revoked since.
    pub(super) fn has_revoked_name(&self, saved: &Workspace, taken: Duration) -> bool {
        holds(saved) && self.model.revoked_names.iter().any(|revoked| revoked.begun > taken)
    }

    /// Revokes in the model of a workspace's backup the grants of the names that a restore leaves out.
    pub(super) fn revoke_names_in(&self, saved: &mut Workspace, taken: Duration) {
        let is_known = |revoked: &RevokedName| {
            revoked.is_recorded && revoked.ended < self.model.shared_until && self.model.unsettled_since.is_none()
        };
        for revoked in &self.model.revoked_names {
            for grant in saved.grants.values_mut().filter(|grant| grant.user == revoked.user) {
                grant.may_be_gone = true;
                if is_known(revoked) && revoked.begun > taken + TIME_STEP && grant.revoked.is_none() {
                    grant.revoked = Some(self.now());
                    self.count("restore a grant of a revoked name");
                }
            }
        }
    }
}

/// Whether the user has a grant that nobody has revoked.
fn holds(workspace: &Workspace) -> bool {
    workspace.grants.values().any(|grant| grant.user == USER && grant.revoked.is_none())
}
