//! The reads that are compared with the model.

use std::time::Duration;

use hanse_base::id::ClusterId;
use hanse_store::state::State;
use serde_json::Value;

use crate::client::objects::json_of;
use crate::invariants::owner::Owners;
use crate::invariants::{drill, named, refused};
use crate::message::Forest;
use crate::tenants::USERS;
use crate::tenants::actor::{Actor, NAMES, WORKSPACES};
use crate::tenants::model::{Id, Workspace};

/// The longest wait for a restored region to serve.
const FIRST_RESPONSE_MAX: Duration = Duration::from_secs(3);

impl Actor {
    pub(super) async fn read_in_workspace(&mut self) -> Option<&'static str> {
        let (user, id) = self.user_and_workspace()?;
        let region = self.region();
        let list = self.read(region, user, &id, format!("/clusters/{id}/api/v1/secrets")).await?;
        Some(if list.is_null() { "read refused" } else { "read" })
    }

    pub(super) async fn read_as_provider(&mut self) -> Option<&'static str> {
        let (user, id) = self.user_and_workspace()?;
        let region = self.region();
        let list = self.read(region, user, &id, consumers_secrets(&id)).await?;
        let Some(secrets) = list["items"].as_array() else { return Some("read as provider refused") };
        self.check(drill::hidden(&self.model, &id));
        for consumer in secrets.iter().filter_map(|secret| secret["metadata"]["annotations"]["kcp.io/cluster"].as_str())
        {
            self.check(refused::shown(&self.model, &id, consumer));
        }
        Some(if secrets.is_empty() { "read as provider" } else { "read consumers' Secrets" })
    }

    /// Asks what the console asks: for a user's tree, and for the consumers of an export.
    pub(super) async fn look_at_console(&mut self) -> Option<&'static str> {
        let (user, id) = self.user_and_workspace()?;
        let (region, at, target) = (self.region(), self.now(), "/access/tree?limit=500".to_owned());
        let (_, body) = self.concurrency[region].ask_as(user, "GET", target, &Value::Null).await.ok()?;
        for shown in clusters_of(&json_of(&body)).filter(|shown| user != "admin" && *shown != "root") {
            self.check(refused::listed(&self.model, user, shown, self.moment(at)));
        }
        let page = self.read(region, user, &id, format!("/access/consumers?export={id}:boats")).await?;
        clusters_of(&page).for_each(|consumer| self.check(refused::shown(&self.model, &id, consumer)));
        clusters_of(&page).next().map(|_| "see consumers in the console")
    }

    /// The user who lost access first tries every region, once the denial must be in effect in a calm period.
    pub(super) async fn try_again(&mut self) {
        let now = self.now();
        let is_due = self.shut_out.front().is_some_and(|(since, ..)| now >= *since + refused::SPREAD);
        let Some((_, user, id)) = is_due.then(|| self.shut_out.pop_front()).flatten() else { return };
        for region in self.living_regions() {
            self.read(region, user, &id, consumers_secrets(&id)).await;
        }
    }

    /// Compares a region's state and tree with the model.
    pub(super) async fn audit(&mut self) -> Option<()> {
        let region = self.region();
        self.audit_places(region).await?;
        self.state(region).await.map(drop)
    }

    /// Checks that the workspaces hold their places in a region's tree, and notes the places that have become certain.
    async fn audit_places(&mut self, region: usize) -> Option<()> {
        self.note_calm();
        let at = self.now();
        let forest = self.forest(region).await?;
        let is_settled = self.model.unsettled_since.is_none() && self.moment(at).is_calm_since(Duration::ZERO);
        if !is_settled {
            return Some(());
        }

        self.check(named::held(&self.model, region, &forest));
        self.check(named::stays_deleted(&self.model, region, &forest));
        for (id, parent, name, is_deleted) in forest.nodes {
            let is_shared = self.touched.get(&id).is_none_or(|at| *at < self.model.shared_until);
            let Some((one, parent)) = self.model.workspaces.get_mut(&id).zip(parent) else { continue };
            let is_away = self.model.lost_regions.contains_key(&one.region);
            if is_shared && !is_deleted && !is_away && !one.holds_place && NAMES.contains(&&*name) {
                (one.parent, one.name, one.holds_place) = (parent, name, true);
            }
        }
        self.count("check who holds each path");
        Some(())
    }

    /// Checks the names in a region that was restored in a calm period, as soon as it serves.
    pub(super) async fn audit_first_response(&mut self, region: usize) -> Option<()> {
        let begun = self.now();
        while self.done_in(region, "GET", ("root", WORKSPACES), Value::Null).await.is_none() {
            (self.now() < begun + FIRST_RESPONSE_MAX).then_some(())?;
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        let state = self.state(region).await?;
        self.moment(begun).calm_from.filter(|_| self.living_regions().len() > 1)?;
        self.check(named::held(&self.model, region, &Forest::of(&state)));
        self.count("check the paths when a restored region begins to serve");
        Some(())
    }

    /// Notes the tombstones in a state of their home that includes all acknowledged writes, and those that have gone.
    pub(super) fn note_tombstones(&mut self, region: usize, state: &State) {
        let mut forgotten = 0;
        for (id, one) in self.model.workspaces.iter_mut().filter(|(_, one)| one.region == region && one.is_ordered) {
            match ClusterId::new(id).ok().and_then(|id| state.tree().get(&id)) {
                Some(node) => one.was_buried = node.row.deleted && node.owner == *state.group(),
                None if one.was_buried && !one.is_forgotten => {
                    one.is_forgotten = true;
                    forgotten += 1;
                }
                None => {}
            }
        }
        (0..forgotten).for_each(|_| self.count("forget a tombstone"));
    }

    /// Tells the model how far all regions know its changes.
    pub(super) fn note_calm(&mut self) {
        let now = self.now();
        if self.moment(now).is_calm_since(Duration::ZERO) {
            self.model.share(now - refused::SPREAD);
        }
    }

    /// Whether all deletions have ended, and all regions have one tree. A region that is lost for good can prevent both.
    pub(super) async fn is_at_rest(&mut self) -> bool {
        let mut states = Vec::new();
        for region in self.living_regions() {
            let Some(state) = self.state(region).await else { return false };
            states.push(state);
        }
        let digest = states[0].tree_digest();
        !self.model.lost_regions.is_empty()
            || (self.observer.owners(Owners::at_rest).is_ok()
                && states.iter().all(|state| {
                    state.ending_clusters().chain(state.doomed()).next().is_none() && state.tree_digest() == digest
                }))
    }

    /// Picks a user and a workspace, usually one in which the user has or had a grant.
    fn user_and_workspace(&mut self) -> Option<(&'static str, Id)> {
        let user = if self.dice.happens(250_000) { "admin" } else { *self.dice.pick(&USERS) };
        let is_alive = |one: &Workspace| !one.is_ordered && one.provides;
        let known = self.pick(|one| is_alive(one) && one.grants.values().any(|grant| grant.user == user));
        Some((user, known.filter(|_| self.dice.happens(900_000)).or_else(|| self.pick(is_alive))?.0))
    }

    /// Lists as a user. Returns the list, or null after a 403.
    async fn read(&mut self, region: usize, user: &'static str, id: &str, target: String) -> Option<Value> {
        let at = self.now();
        match self.concurrency[region].ask_as(user, "GET", target, &Value::Null).await.ok()? {
            (200, body) => {
                if user != "admin" {
                    self.check(refused::entered(&self.model, user, id, self.moment(at)));
                }
                Some(json_of(&body))
            }
            (status, _) => (status == 403).then_some(Value::Null),
        }
    }
}

fn consumers_secrets(provider: &str) -> String {
    format!("/services/apiexport/{provider}/boats/clusters/*/api/v1/secrets")
}

fn clusters_of(page: &Value) -> impl Iterator<Item = &str> {
    page["items"].as_array().into_iter().flatten().filter_map(|item| item["cluster"].as_str())
}
