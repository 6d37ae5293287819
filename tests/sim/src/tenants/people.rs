//! Users of the federation: the actor adds them, removes them through any region, rotates and tries their tokens, and
//! applies their old manifests.

use std::collections::BTreeSet;

use hanse_schema::people::{digits, token};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::client::objects::json_of;
use crate::invariants::admitted;
use crate::tenants::actor::{Actor, Outcome};
use crate::tenants::model::{Person, Removal};
use crate::world::region_name;

const USERS: &str = "apis/authentication.hanse.dev/v1alpha1/federationusers";
const LIVING_MAX: usize = 4;

impl Actor {
    /// Performs one random action, or none.
    pub(super) async fn act_on_people(&mut self) -> Option<()> {
        let verb = match self.people_dice.below(100) {
            0..4 => self.add_person().await,
            4..7 => self.remove_person().await,
            7..30 => self.try_token().await,
            30..32 => self.rotate_token().await,
            32..35 => self.apply_old_manifest().await,
            35..37 => self.take_people_back().await,
            _ => None,
        };
        self.count(verb?);
        Some(())
    }

    /// Takes the name of a removed user, unless a late request could still remove that name.
    async fn add_person(&mut self) -> Option<&'static str> {
        let people = &self.model.people;
        (people.iter().filter(|one| one.is_welcome()).count() < LIVING_MAX).then_some(())?;
        let is_free =
            |name: &String| people.iter().all(|one| one.name != *name || one.removal.is_some() && !one.is_unsure);
        let reused = people.iter().map(|one| one.name.clone()).rfind(is_free);
        let name = reused.clone().unwrap_or_else(|| self.new_name("user"));
        let token = token(&name, &Sha256::digest(self.new_name("secret")).into());
        let object = json!({"metadata": {"name": name}, "spec": {"tokenHash": digits(&Sha256::digest(&token))}});
        let uid = self.done("POST", ("root", USERS), object).await?["metadata"]["uid"].as_str()?.to_owned();
        self.model.people.push(Person {
            name,
            token,
            uid,
            added: self.now(),
            is_unsure: false,
            lost: None,
            removal: None,
        });
        Some(if reused.is_some() { "add a user under a reused name" } else { "add a user" })
    }

    /// Removes a user as `hanse` or as kubectl does. A region with an old copy removes the name's former holder.
    async fn remove_person(&mut self) -> Option<&'static str> {
        let name = self.pick_person(|one| one.removal.is_none())?.name;
        let (uid, holders) = match self.send_removal(&name).await {
            Outcome::Done(done) if done["kind"] == "Status" => (done["details"]["uid"].clone(), BTreeSet::from([0])),
            Outcome::Done(done) => {
                let has = |region: &usize| {
                    let confirmed = json!({"region": region_name(*region).as_str(), "error": null});
                    done["regions"].as_array().is_some_and(|all| all.contains(&confirmed))
                };
                (done["uid"].clone(), self.living_regions().into_iter().filter(has).collect())
            }
            Outcome::Unknown => {
                self.model.people.iter_mut().filter(|one| one.name == name).for_each(|one| one.is_unsure = true);
                return None;
            }
            Outcome::NotDone => return None,
        };
        let verb = if holders.contains(&0) { "remove a user" } else { "remove a user without the home" };
        let at = self.now();
        self.model.people.iter_mut().find(|one| uid == one.uid)?.removal.get_or_insert(Removal { at, holders });
        Some(verb)
    }

    /// The old token ends like that of a removed user.
    async fn rotate_token(&mut self) -> Option<&'static str> {
        let old = self.pick_person(Person::is_welcome)?;
        let token = token(&old.name, &Sha256::digest(self.new_name("secret")).into());
        let target = format!("/admin/rotate-user?name={}&token_hash={}", old.name, digits(&Sha256::digest(&token)));
        let response = self.concurrency[0].ask("POST", target, &Value::Null).await;

        let (at, stored) = (self.now(), self.model.people.iter_mut().find(|one| one.uid == old.uid)?);
        let Ok((200, body)) = response else {
            stored.is_unsure = true;
            return None;
        };
        stored.removal = Some(Removal { at, holders: BTreeSet::from([0]) });
        let uid = json_of(&body)["rotated"]["uid"].as_str()?.to_owned();
        self.model.people.push(Person { token, uid, added: at, ..old });
        Some("rotate a token")
    }

    /// As a pipeline does that still has a removed user. Whatever the response is, the token must stay void.
    async fn apply_old_manifest(&mut self) -> Option<&'static str> {
        let person = self.pick_person(|one| one.removal.is_some())?;
        let spec = json!({"tokenHash": digits(&Sha256::digest(&person.token))});
        self.send("POST", ("root", USERS), json!({"metadata": {"name": person.name}, "spec": spec})).await;
        Some("apply the manifest of a removed user")
    }

    async fn send_removal(&mut self, name: &str) -> Outcome {
        if self.people_dice.happens(250_000) {
            return self.send("DELETE", ("root", &format!("{USERS}/{name}")), Value::Null).await;
        }
        let (region, target) = (self.region(), format!("/admin/remove-person?entry=user&name={name}"));
        match self.concurrency[region].ask("POST", target, &Value::Null).await {
            Ok((200, body)) => Outcome::Done(json_of(&body)),
            Ok((400, body)) if json_of(&body)["message"].as_str().is_some_and(|why| why.starts_with("there is no")) => {
                Outcome::NotDone
            }
            _ => Outcome::Unknown,
        }
    }

    /// The request needs a linearizable read, as most do.
    async fn try_token(&mut self) -> Option<&'static str> {
        let (mut person, region, at) = (self.pick_person(|_| true)?, self.region(), self.now());
        let is_forged = self.people_dice.happens(100_000);
        if is_forged {
            person.token = token(&person.name, &[0; 32]);
        }
        let target = "/access/workspaces?limit=1".to_owned();
        let (status, _) = self.concurrency[region].ask_as(&person.token, "GET", target, &Value::Null).await.ok()?;
        let moment = self.moment(at);
        match status {
            200 => self.check(admitted::accepted(&person, is_forged, region, moment)),
            401 if !is_forged => self.check(admitted::rejected(&person, region, moment)),
            _ => return None,
        }
        Some(if status == 200 { "a user gets in" } else { "a user is refused" })
    }

    /// Prefers recent users: most earlier ones are long gone.
    fn pick_person(&mut self, fits: impl Fn(&Person) -> bool) -> Option<Person> {
        let recent: Vec<_> = self.model.people.iter().rev().filter(|one| fits(one)).take(3 * LIVING_MAX).collect();
        (!recent.is_empty()).then(|| *self.people_dice.pick(&recent)).cloned()
    }

    /// Records that a region's state is lost, or is about to be replaced by that of a backup.
    pub(super) fn forget_people_of(&mut self, region: usize, saved: &[Person]) {
        let (moment, living) = (self.moment(self.now()), self.living_regions());
        let is_settled = self.model.unsettled_since.is_none();
        let has_witnesses = is_settled && self.model.has_witnesses_of_root();
        for person in &mut self.model.people {
            // The next review lacks the lost users of the last one.
            person.is_unsure |= person.lost.is_some() && (region == 0 || !is_settled);
            let is_saved = saved.iter().any(|before| before.uid == person.uid && before.lost.is_none());
            if region == 0 && !is_saved {
                person.is_unsure |= !has_witnesses || person.added >= self.model.shared_until;
                person.lost = Some(moment.at);
            }
            let Some(removal) = &mut person.removal else { continue };
            if !removal.holders.is_empty() && moment.is_calm_since(removal.at) {
                removal.holders.extend(&living);
            }
            removal.holders.remove(&region);
        }
    }
}
