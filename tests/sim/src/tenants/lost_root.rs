//! The region of `root` is lost without a backup of its own, and begins empty. An administrator restores `root` or accepts
//! the loss, and takes the lost users back.

use std::time::Duration;

use hanse_api_workspace::restore::{Renewal, Target, derived_id};
use hanse_base::id::ClusterId;
use hanse_store::handover::revival::Revival;
use hanse_store::state::{ROOT, State};
use hanse_store::txn::Operation;
use serde_json::Value;

use crate::client::objects::json_of;
use crate::invariants::owner::Owners;
use crate::invariants::{admitted, broken};
use crate::tenants::Disaster;
use crate::tenants::actor::{Actor, Backup};
use crate::tenants::model::{Model, Root};
use crate::tenants::operator::{restoration, target};
use crate::wire::Lost;

/// Longer than a copy counts.
const OUTAGE: Duration = Duration::from_secs(18);
/// The words by which a region says that its copy lacks objects.
const NO_ROOM: &str = "had no room";

impl Actor {
    /// Once in a run. A workspace that has moved must stay somewhere, so a run with moves has no empty start.
    pub(super) async fn lose_root(&mut self) -> Option<&'static str> {
        let has_moved = self.moves.is_some() || self.observer.owners(Owners::has_moved);
        let is_possible = !has_moved && self.standby.is_none() && self.model.root == Root::Intact;
        // The model is certain of more if the regions have compared themselves since the last disaster.
        let chance = if self.model.unsettled_since.is_none() { 800_000 } else { 100_000 };
        (is_possible && self.dice.happens(chance)).then_some(())?;
        self.forget_people_of(0, &[]);
        if self.dice.happens(500_000) {
            self.go_on_without_root().await;
        }

        // The copies follow the empty state, so they would not repeat the revocations since that backup.
        self.root_backup = self.backups[0].take();
        self.strike(Disaster::EmptyStart(0)).await;
        self.concurrency[0].daemons.truncate(1);
        let now = self.now();
        self.model.restore(0, &Model { root: Root::Lost, ..Model::default() }, now);
        Some("begin the region of root empty")
    }

    /// Stops the first region, and tries a token that all regions know until their copies are too old.
    async fn go_on_without_root(&mut self) -> Option<()> {
        let token = self.model.people.iter().find(|person| person.is_lost())?.token.clone();
        let region = self.living_regions().pop()?;
        self.shared.notes().disaster = Some(Disaster::Loss(0));
        let since = self.now();
        while self.now() < since + OUTAGE {
            tokio::time::sleep(Duration::from_millis(500)).await;
            let (at, target) = (self.now(), "/access/workspaces?limit=1".to_owned());
            let Ok((status, body)) = self.concurrency[region].ask_as(&token, "GET", target, &Value::Null).await else {
                continue;
            };
            if String::from_utf8_lossy(&body).contains(NO_ROOM) {
                continue;
            }
            let moment = self.moment(at);
            self.check(admitted::without_root(status, since, self.users_outlast_copy, moment));
            if moment.outlives_copy(since) {
                self.count(if status == 200 { "a user outlasts the copy" } else { "a user ends with the copy" });
            }
        }
        Some(())
    }

    /// Restores a lost `root` from the backup, if there is one.
    pub(super) async fn restore_root(&mut self) -> Option<&'static str> {
        matches!(self.model.root, Root::Lost | Root::Unsure).then_some(())?;
        let (root, state) = (ClusterId::new(ROOT).ok()?, self.state(0).await?);
        state.vacancy(&root)?;
        self.model.root = Root::Unsure;
        let Some(backup) = self.root_backup.clone() else {
            let response = self.concurrency[0].ask("POST", "/admin/keep-empty-root".to_owned(), &Value::Null).await;
            matches!(response, Ok((200, _))).then(|| self.model.root = Root::Restored(self.now()))?;
            return Some("accept the loss of root");
        };

        let operations = self.restoration_of_root(&root, &backup, &state)?;
        let (is_sure, now) = (self.submit(0, operations).await.is_some(), self.now());
        for person in &mut self.model.people {
            let is_saved = backup.then.people.iter().any(|saved| saved.uid == person.uid && saved.lost.is_none());
            if is_saved && person.lost.is_some() {
                (person.lost, person.added) = (None, now);
                person.is_unsure |= !is_sure;
            }
        }
        is_sure.then(|| self.model.root = Root::Restored(now))?;
        Some("restore root")
    }

    fn restoration_of_root(&mut self, root: &ClusterId, backup: &Backup<Model>, now: &State) -> Option<Vec<Operation>> {
        let target = Target { parent_path: String::new(), ..target(root, ROOT, ROOT)? };
        let renewal = Renewal { kept: [root.clone()].into(), ..Renewal::default() };
        let mut filter = self.filter(now, &backup.state, backup.taken);
        filter.keep_people(now);
        let (mut staging, workspaces) = restoration(&backup.state, root, target, renewal, filter)?;
        let stage = derived_id(&[self.new_name("stage").as_bytes()]);
        if let Operation::Stage(objects) = &mut staging {
            objects.id = stage.clone();
        }
        let kept = vec![(root.clone(), now.epoch(root))];
        Some(vec![staging, Operation::Revival(Revival::Restore { stage, workspaces, kept, signer: None })])
    }

    /// `hanse user restore`, also after a restore or a takeover of the first region.
    pub(super) async fn take_people_back(&mut self) -> Option<&'static str> {
        self.model.people.iter().find(|person| person.is_lost())?;
        let response = self.concurrency[0].ask("POST", "/admin/restore-people".to_owned(), &Value::Null).await;
        let restored = match response {
            Ok((200, body)) => json_of(&body)["restored"].as_array().cloned(),
            Ok((503, _)) | Err(Lost::Unreachable(_)) => return None,
            _ => None,
        };

        let (now, is_compared, mut verb) = (self.now(), self.model.unsettled_since.is_none(), None);
        for person in self.model.people.iter_mut().filter(|person| person.is_lost()) {
            match &restored {
                None => person.is_unsure = true,
                Some(restored) if restored.iter().any(|one| one["name"] == person.name) => {
                    (person.lost, person.added, verb) = (None, now, Some("take lost users back"));
                }
                Some(_) => {}
            }
        }
        if let Some(name) = self.model.people.iter().find(|person| person.is_lost()).map(|person| person.name.clone())
            && is_compared
        {
            if self.had_room_for_root().await == Some(true) {
                self.check(broken("admitted", format!("the lost user {name} is not taken back at {now:?}")));
            }
            self.model.people.iter_mut().for_each(|person| person.is_unsure |= person.is_lost());
        }
        verb
    }

    /// Whether the first region's review names no region whose copy of `root` was incomplete.
    async fn had_room_for_root(&mut self) -> Option<bool> {
        let (_, body) = self.concurrency[0].ask("GET", "/admin/review".to_owned(), &Value::Null).await.ok()?;
        let is_full = |item: &Value| item["workspace"] == ROOT && item["text"].to_string().contains(NO_ROOM);
        Some(!json_of(&body)["review"]["undecided"].as_array()?.iter().any(is_full))
    }
}
