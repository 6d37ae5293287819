//! Credentials and grants whose end the journals must keep: across the restore of their region, and across the deletion,
//! the move and the restore of their workspace.
//!
//! The model forgets one as soon as `docs/operate/review.md` promises nothing for it.

use std::time::Duration;

use hanse_api_publication::copy;
use hanse_store::format::WITH_REVOCATIONS;
use hanse_store::state::State;
use serde_json::{Value, json};

use crate::invariants::ended::{Credential, CredentialKind, INVITATION, LABEL, TIER};
use crate::invariants::refused::SPREAD;
use crate::tenants::actor::Actor;
use crate::tenants::model::Id;
use crate::world::{group_of, region_name};

const NAMESPACES: &str = "api/v1/namespaces";
const ACCOUNTS: &str = "api/v1/namespaces/default/serviceaccounts";
const CLUSTER_ROLES: &str = "apis/rbac.authorization.k8s.io/v1/clusterroles";
const IN_FORCE_MAX: usize = 8;

/// A credential, and what has become of it.
pub(super) struct Tracked {
    credential: Credential,
    /// The home of its workspace until its end, which that region's journal records.
    region: usize,
    /// Whether another region has issued it.
    has_moved: bool,
    stage: Stage,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    InForce,
    /// Its end was acknowledged at this time.
    Ended(Duration),
    /// The journal has had the time to record the end, and to reach all regions.
    Recorded,
}

impl Actor {
    /// Performs one random action, or none.
    pub(super) async fn act_on_credentials(&mut self) {
        self.follow_credentials();
        match self.credential_dice.below(100) {
            0..8 => drop(self.issue_credentials().await),
            8..13 => drop(self.end_credentials().await),
            _ => {}
        }
    }

    /// The credentials that no state may have in force.
    pub(super) fn ended_credentials(&self) -> impl Iterator<Item = &Credential> {
        let is_compared = self.model.unsettled_since.is_none();
        self.credentials.iter().filter(move |one| is_compared && one.stage != Stage::InForce).map(|one| &one.credential)
    }

    /// Whether a credential of the workspace has only just ended.
    pub(super) fn awaits_journal(&self, id: &str) -> bool {
        self.credentials.iter().any(|one| one.credential.workspace == id && matches!(one.stage, Stage::Ended(_)))
    }

    /// Call this before a region loses its state. Its journal then exists only in the other regions' copies.
    pub(super) async fn lose_journal(&mut self, region: usize) {
        let is_recorded_there = |one: &Tracked| one.region == region && one.stage == Stage::Recorded;
        let witness = self.living_regions().into_iter().find(|other| *other != region);
        let has_witness = match witness.filter(|_| self.credentials.iter().any(is_recorded_there)) {
            Some(witness) => self.state(witness).await.is_some_and(|state| has_journal(&state, region)),
            None => false,
        };
        let is_settled = self.model.unsettled_since.is_none() && self.all_write_journals();
        self.credentials.retain(|one| match one.stage {
            Stage::InForce => true,
            Stage::Ended(_) => false,
            Stage::Recorded => is_settled && (one.region != region || has_witness),
        });
        if self.credentials.iter().any(is_recorded_there) {
            self.count("lose a region that has ended credentials");
        }
    }

    /// Call this before a region with this state restores a workspace under its own id.
    pub(super) fn revive_credentials(&mut self, id: &str, state: &State) {
        let has_ended = |one: &Tracked| one.credential.workspace == id && one.stage != Stage::InForce;
        self.credentials.retain(|one| !has_ended(one) || has_journal(state, one.region));
        if self.credentials.iter().any(has_ended) {
            self.count("restore a workspace that has ended credentials");
        }
    }

    fn all_write_journals(&self) -> bool {
        self.formats.iter().all(|format| *format >= WITH_REVOCATIONS)
    }

    /// Follows the credentials to new homes. Forgets those that can no longer be ended, and the ends that a fault has followed.
    fn follow_credentials(&mut self) {
        let (now, workspaces) = (self.now(), &self.model.workspaces);
        let (calm_from, clocks_differ) = (self.moment(now).calm_from, self.shared.notes().clocks_differ);
        self.credentials.retain_mut(|one| match one.stage {
            Stage::InForce => {
                let Some(now) = workspaces.get(&one.credential.workspace).filter(|it| !it.is_ordered) else {
                    return false;
                };
                one.has_moved |= std::mem::replace(&mut one.region, now.region) != now.region;
                // Clocks order a backup and the journal of another region.
                !(one.has_moved && clocks_differ)
            }
            Stage::Ended(at) => {
                if now >= at + SPREAD {
                    one.stage = Stage::Recorded;
                }
                calm_from.is_some_and(|calm| calm <= at)
            }
            Stage::Recorded => true,
        });
    }

    /// Gives one workspace two credentials. The end of the first keeps the journal's writer busy.
    async fn issue_credentials(&mut self) -> Option<()> {
        let in_force = self.credentials.iter().filter(|one| one.stage == Stage::InForce).count();
        (in_force < IN_FORCE_MAX && self.all_write_journals()).then_some(())?;
        let (id, one) = self.pick(|one| !one.is_ordered && !one.is_lost)?;
        for _ in 0..2 {
            let (kind, name) = (*self.credential_dice.pick(&CredentialKind::ALL), self.new_name("credential"));
            let uid = self.issue(one.region, &id, kind, &name).await?;
            let credential = Credential { workspace: id.clone(), kind, name, uid };
            self.credentials.push(Tracked { credential, region: one.region, has_moved: false, stage: Stage::InForce });
        }
        Some(())
    }

    /// Returns the uid of the credential's object.
    async fn issue(&mut self, region: usize, id: &str, kind: CredentialKind, name: &str) -> Option<String> {
        let mut object = match kind {
            CredentialKind::Account | CredentialKind::Namespace | CredentialKind::BoundToken => json!({}),
            CredentialKind::RoleBinding | CredentialKind::ClusterRoleBinding => {
                json!({"roleRef": {"kind": "ClusterRole", "name": "view"}, "subjects": [{"kind": "User", "name": name}]})
            }
            CredentialKind::Invitation => json!({"spec": {
                "tokenHash": INVITATION, "tokenExpires": "2099-01-01T00:00:00Z", "owner": "kcp-admin",
                "regions": [region_name(region).as_str()],
            }}),
            CredentialKind::AggregatedRules => {
                self.create_sum(region, id, name).await?;
                member(name)
            }
            CredentialKind::AggregationSelector => {
                self.create_member(region, id, name).await?;
                selecting(&[name, "kept"])
            }
            CredentialKind::RelabelledMember => {
                self.create_member(region, id, name).await?;
                selecting(&[name])
            }
            CredentialKind::ExcludingRule => {
                self.create_member(region, id, name).await?;
                self.create_sum(region, id, name).await?;
                let excluded = json!([{"key": LABEL, "operator": "DoesNotExist"}]);
                aggregating(&[json!({"matchLabels": {TIER: name}, "matchExpressions": excluded})])
            }
        };
        object["metadata"]["name"] = name.into();
        let mut stored = self.done_in(region, "POST", (id, collection(kind)), object).await?;

        if kind == CredentialKind::Namespace {
            let account = format!("{NAMESPACES}/{name}/serviceaccounts/default");
            stored = self.done_in(region, "GET", (id, &account), Value::Null).await?;
        }
        if kind == CredentialKind::BoundToken {
            let request = json!({"spec": {"boundObjectRef": {"apiVersion": "v1", "kind": "Secret", "name": name}}});
            self.done_in(region, "POST", (id, &format!("{ACCOUNTS}/default/token")), request).await?;
        }
        stored["metadata"]["uid"].as_str().map(str::to_owned)
    }

    /// Creates the ClusterRole that aggregates the members with this value of the [`LABEL`].
    async fn create_sum(&mut self, region: usize, id: &str, name: &str) -> Option<()> {
        let mut sum = selecting(&[name]);
        sum["metadata"]["name"] = format!("sum-of-{name}").into();
        self.done_in(region, "POST", (id, CLUSTER_ROLES), sum).await.map(drop)
    }

    async fn create_member(&mut self, region: usize, id: &str, name: &str) -> Option<()> {
        let mut member = member(name);
        member["metadata"]["name"] = Credential::member_name(name).into();
        self.done_in(region, "POST", (id, CLUSTER_ROLES), member).await.map(drop)
    }

    /// Ends all credentials of one workspace, and sometimes deletes the workspace at once.
    async fn end_credentials(&mut self) -> Option<()> {
        let is_calm = self.moment(self.now()).calm_from.is_some_and(|calm| calm <= self.now());
        (is_calm && self.model.unsettled_since.is_none() && self.all_write_journals()).then_some(())?;
        let oldest = self.credentials.iter().find(|one| one.stage == Stage::InForce)?;
        let (id, region): (Id, usize) = (oldest.credential.workspace.clone(), oldest.region);
        let one = self.model.workspaces.get(&id)?.clone();
        let uid = if self.credential_dice.happens(500_000) { self.uid_of(region, &id, &one).await } else { None };

        let is_due = |one: &mut Tracked| one.credential.workspace == id && one.stage == Stage::InForce;
        for Tracked { credential, has_moved, .. } in Vec::from_iter(self.credentials.extract_if(.., is_due)) {
            let sent = self.now();
            if let Some(verb) = self.end(region, &credential).await {
                let is_bound_abroad = has_moved && credential.kind == CredentialKind::BoundToken;
                self.credentials.push(Tracked { credential, region, has_moved, stage: Stage::Ended(sent) });
                self.count(if is_bound_abroad { "end a bound token after a move" } else { verb });
            }
        }

        self.delete_through(region, (&id, &uid?), &one).await?;
        self.count("delete a workspace right after a revocation");
        Some(())
    }

    /// Ends a credential. Returns the verb that counts it.
    async fn end(&mut self, region: usize, credential: &Credential) -> Option<&'static str> {
        let (requests, verb) = ending(credential);
        for (method, name, body) in requests {
            let rest = format!("{}/{name}", collection(credential.kind));
            self.done_in(region, method, (&credential.workspace, &rest), body).await?;
        }
        Some(verb)
    }
}

/// Whether a state has the whole journal of a region.
fn has_journal(state: &State, region: usize) -> bool {
    let group = group_of(region);
    *state.group() == group || (copy::exists(state, &group) && copy::has_whole_journal(state, &group))
}

/// A ClusterRole with this value of the [`LABEL`] and of the [`TIER`].
fn member(value: &str) -> Value {
    let rules = json!([{"verbs": ["list"], "apiGroups": [""], "resources": ["secrets"]}]);
    json!({"metadata": {"labels": {LABEL: value, TIER: value}}, "rules": rules})
}

/// A ClusterRole that aggregates the members with these values.
fn selecting(values: &[&str]) -> Value {
    aggregating(&Vec::from_iter(values.iter().map(|value| json!({"matchLabels": {LABEL: value}}))))
}

fn aggregating(selectors: &[Value]) -> Value {
    json!({"aggregationRule": {"clusterRoleSelectors": selectors}})
}

fn collection(kind: CredentialKind) -> &'static str {
    match kind {
        CredentialKind::Account => ACCOUNTS,
        CredentialKind::Namespace => NAMESPACES,
        CredentialKind::BoundToken => "api/v1/namespaces/default/secrets",
        CredentialKind::RoleBinding => "apis/rbac.authorization.k8s.io/v1/namespaces/default/rolebindings",
        CredentialKind::ClusterRoleBinding => "apis/rbac.authorization.k8s.io/v1/clusterrolebindings",
        CredentialKind::Invitation => "apis/mounts.hanse.dev/v1alpha1/clusteragents",
        CredentialKind::AggregatedRules
        | CredentialKind::AggregationSelector
        | CredentialKind::RelabelledMember
        | CredentialKind::ExcludingRule => CLUSTER_ROLES,
    }
}

/// The requests that end a credential, each with method, object name and body, and the verb that counts them.
fn ending(Credential { kind, name, .. }: &Credential) -> (Vec<(&'static str, String, Value)>, &'static str) {
    let delete = || vec![("DELETE", name.clone(), Value::Null)];
    let patch = |body: Value| ("PATCH", name.clone(), body);
    let without = |label: &str| json!({"metadata": {"labels": {label: null}}});
    let take_from_member = |label: &str| ("PATCH", Credential::member_name(name), without(label));

    match kind {
        CredentialKind::Account => (delete(), "delete a service account"),
        CredentialKind::Namespace => (delete(), "delete a namespace"),
        CredentialKind::BoundToken => (delete(), "end a bound token"),
        CredentialKind::RoleBinding | CredentialKind::ClusterRoleBinding => (delete(), "delete a binding"),
        CredentialKind::Invitation => {
            (vec![patch(json!({"spec": {"tokenHash": "b".repeat(64)}}))], "invite an agent again")
        }
        CredentialKind::AggregatedRules => (vec![patch(without(LABEL))], "take a role out of an aggregation"),
        CredentialKind::AggregationSelector => (vec![patch(selecting(&["kept"]))], "narrow an aggregation rule"),
        CredentialKind::RelabelledMember => {
            let stricter = aggregating(&[json!({"matchLabels": {LABEL: name, TIER: name}})]);
            (vec![take_from_member(TIER), patch(stricter)], "demand a label that a member has lost")
        }
        CredentialKind::ExcludingRule => {
            (vec![patch(selecting(&["kept"])), take_from_member(LABEL)], "replace a rule that excludes a label")
        }
    }
}
