//! The actions of administrators and tenants through the API, performed one at a time.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use hanse_store::format;
use hanse_store::state::State;
use serde_json::{Value, json};

use crate::client::Seat;
use crate::client::objects::json_of;
use crate::dice::Dice;
use crate::invariants::refused::Moment;
use crate::invariants::{Broken, drill, kept};
use crate::observer::Observer;
use crate::tenants::credentials::Tracked;
use crate::tenants::model::{Grant, Id, Model, Workspace};
use crate::tenants::standby::Standby;
use crate::tenants::{Shared, USERS};
use crate::wire::Lost;
use crate::world::region_name;

pub(super) const WORKSPACES: &str = "apis/tenancy.kcp.io/v1alpha1/workspaces";
const GRANTS: &str = "apis/rbac.authorization.k8s.io/v1/clusterrolebindings";
const BINDINGS: &str = "apis/apis.kcp.io/v1alpha2/apibindings";
const EXPORTS: &str = "apis/apis.kcp.io/v1alpha2/apiexports";
const SCHEMAS: &str = "apis/apis.kcp.io/v1alpha1/apiresourceschemas";
const DESCRIPTION: &str = "apis/core.kcp.io/v1alpha1/logicalclusters/cluster";
/// Few, so that a name passes from one workspace to another.
pub(super) const NAMES: [&str; 4] = ["a", "b", "c", "d"];
const WHOLE_MAX: usize = 12;

/// The one client of a run.
pub struct Actor {
    /// One client for each region.
    pub(super) concurrency: Vec<Seat>,
    pub(super) dice: Dice,
    pub(super) shared: Shared,
    pub(super) model: Model,
    /// The last backup of each region.
    pub(super) backups: Vec<Option<Backup<Model>>>,
    /// The format that each region writes at least.
    pub(super) formats: Vec<u8>,
    /// Users who lost access to a workspace, with the time. Each tries again as soon as the denial must be in effect.
    pub(super) shut_out: VecDeque<(Duration, &'static str, Id)>,
    pub(super) observer: Observer,
    /// Decides about moves between regions and restores under the own id, in a run that has them.
    pub(super) moves: Option<Dice>,
    /// Decides about the federation's users.
    pub(super) people_dice: Dice,
    /// Decides about the credentials within workspaces.
    pub(super) credential_dice: Dice,
    pub(super) credentials: Vec<Tracked>,
    /// Decides about the disasters that need a certain history.
    pub(super) disaster_dice: Dice,
    /// The last backup of each workspace in a run with moves.
    pub(super) archives: BTreeMap<Id, Backup<Workspace>>,
    /// The time of the last request that may have changed each workspace's place.
    pub(super) touched: BTreeMap<Id, Duration>,
    /// The first region's standby, in a run that has one.
    pub(super) standby: Option<Standby>,
    /// The daemons' setting of this name.
    pub(super) users_outlast_copy: bool,
    /// The last backup of the first region before its empty start.
    pub(super) root_backup: Option<Backup<Model>>,
    /// The types in `root`, each with the provider that its path named.
    types: Vec<(String, Id)>,
    /// Paths that a move of unknown outcome named. That move could still hit a workspace that takes such a path.
    unsure_places: BTreeSet<(Id, String)>,
    /// The workspaces that hold large schemas.
    bulky: Vec<Id>,
    serial: u64,
}

/// A state, with the model of that moment.
#[derive(Clone)]
pub(super) struct Backup<M> {
    pub(super) state: State,
    pub(super) then: M,
    pub(super) taken: Duration,
}

/// The outcome of a write.
pub(super) enum Outcome {
    Done(Value),
    NotDone,
    Unknown,
}

impl Actor {
    /// Creates an actor with a client in each region.
    #[must_use]
    pub fn new(concurrency: Vec<Seat>, mut dice: Dice, shared: Shared, observer: Observer) -> Self {
        let (backups, formats) = (vec![None; concurrency.len()], vec![format::FIRST; concurrency.len()]);
        let (model, shut_out, types, unsure_places, bulky, serial) = Default::default();
        Self {
            concurrency,
            people_dice: dice.fork("people"),
            credential_dice: dice.fork("credentials"),
            credentials: Vec::new(),
            disaster_dice: dice.fork("disasters"),
            dice,
            shared,
            model,
            backups,
            formats,
            shut_out,
            observer,
            moves: None,
            archives: BTreeMap::new(),
            touched: BTreeMap::new(),
            standby: None,
            users_outlast_copy: false,
            root_backup: None,
            types,
            unsure_places,
            bulky,
            serial,
        }
    }

    /// Runs until the stop signal, and then until the regions agree.
    pub async fn run(mut self) {
        while !self.concurrency[0].is_over() {
            tokio::time::sleep(Duration::from_millis(self.dice.between(1, 30))).await;
            self.note_calm();
            self.act().await;
            self.act_on_standby().await;
            if self.draws_move(60_000) {
                self.move_to_region().await;
            }
            if self.draws_move(200_000) {
                self.archive();
            }
            if self.draws_move(80_000) {
                self.revive().await;
            }
            self.restore_former_home().await;
            self.act_on_lost_region().await;
            self.act_on_people().await;
            self.act_on_credentials().await;
            self.try_again().await;
        }
        while !self.is_at_rest().await {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        self.shared.notes().is_done = true;
    }

    /// Performs one random action. Returns `None` if it was not possible now.
    async fn act(&mut self) -> Option<()> {
        let verb = match self.dice.below(if self.model.whole().count() < 4 { 24 } else { 200 }) {
            0..20 => self.create().await.map(|()| "create"),
            20..28 => self.audit().await.map(|()| "audit"),
            28..42 => self.relocate().await.map(|()| "move"),
            42..50 => self.delete().await.map(|()| "delete"),
            50..64 => self.grant().await.map(|()| "grant"),
            64..74 => self.revoke().await.map(|()| "revoke"),
            74..82 => self.bind().await.map(|()| "bind"),
            82..87 => self.define_type().await.map(|()| "define a type"),
            87..93 => self.toggle_activity().await.map(|()| "make inactive or active"),
            93..95 => self.fill_copies().await.map(|()| "fill the copies"),
            95 => self.empty_copies().await.map(|()| "empty the copies"),
            96..101 => self.back_up().await.map(|()| "back up"),
            101..103 => {
                let region = self.region();
                self.restore_region(region).await.map(|()| "restore a region")
            }
            103..106 => self.restore_workspace(false).await,
            106 => self.lose_region().await.map(|()| "lose a region"),
            107..109 => self.forge_row().await.map(|()| "forge a row"),
            109..121 => self.read_in_workspace().await,
            121..125 => self.look_at_console().await,
            125..127 => self.revoke_everywhere().await,
            127 => self.lose_root().await,
            128..131 => self.restore_root().await,
            131..134 => self.restore_workspace(true).await,
            134 => self.drill_region().await,
            _ => self.read_as_provider().await,
        };
        self.model.extend_open_orders();
        self.count(verb?);
        Some(())
    }

    pub(super) fn count(&self, verb: &'static str) {
        *self.shared.notes().counts.entry(verb).or_default() += 1;
    }

    async fn create(&mut self) -> Option<()> {
        (self.model.whole().count() < WHOLE_MAX).then_some(())?;
        let ((parent, name), region) = (self.free_place(usize::MAX)?, self.region());
        let of_type =
            (!self.types.is_empty() && self.dice.happens(400_000)).then(|| self.dice.pick(&self.types).clone());
        let mut spec = json!({
            "location": {"selector": {"matchLabels": {"region": region_name(region).to_string()}}},
            "type": {"path": "root", "name": of_type.as_ref().map_or("universal", |(name, _)| name)},
        });
        let may_move = self.draws_move(600_000);
        if may_move {
            spec = json!({"type": spec["type"]});
        }
        let made = self.done("POST", (&parent, WORKSPACES), json!({"metadata": {"name": name}, "spec": spec})).await?;
        let id = made["spec"]["cluster"].as_str()?.to_owned();
        let chosen = of_type.into_iter().map(|(_, provider)| provider).collect();
        let region = if may_move { self.region_of(&id).await? } else { region };
        let is_drill = self.model.is_drill(&parent);
        self.add(&id, Workspace { region, parent, name, chosen, may_move, is_drill, ..Workspace::default() });
        self.done("POST", (&id, "api/v1/namespaces/default/secrets"), json!({"metadata": {"name": "s"}})).await?;
        self.workspace(&id)?.secrets.insert("s".to_owned());
        if self.dice.happens(600_000) {
            let spec = json!({"permissionClaims": [{"resource": "secrets", "verbs": ["get", "list"]}]});
            let export = json!({"metadata": {"name": "boats"}, "spec": spec});
            self.done("POST", (&id, "apis/apis.kcp.io/v1alpha2/apiexports"), export).await?;
            self.workspace(&id)?.provides = true;
        }
        Some(())
    }

    /// Renames or moves a workspace, an orphan too.
    async fn relocate(&mut self) -> Option<()> {
        let (id, one) = self.pick(|one| !one.is_ordered)?;
        let (parent, name) = self.free_place(one.rank)?;
        let rest = format!("{WORKSPACES}/{}", one.name);
        self.done("GET", (&one.parent, &rest), Value::Null).await.filter(|found| found["spec"]["cluster"] == id)?;
        self.workspace(&id)?.holds_place = false;
        let outcome =
            self.send("POST", (&one.parent, &format!("{rest}/move")), json!({"parent": parent, "name": name})).await;
        self.touched.insert(id.clone(), self.now());
        let moved = match &outcome {
            Outcome::Done(moved) => moved["spec"]["cluster"].as_str()?,
            Outcome::Unknown => &id,
            Outcome::NotDone => return None,
        };
        if matches!(outcome, Outcome::Done(_)) {
            self.check(drill::closed(&self.model, moved, &parent));
        }
        let moved = self.model.workspaces.get_mut(moved)?;
        moved.former_parents.insert(parent.clone());
        moved.holds_place = false;
        if matches!(outcome, Outcome::Unknown) {
            moved.unsure_parents.insert(parent);
            self.unsure_places.insert((one.parent, one.name));
            return None;
        }
        (moved.parent, moved.name) = (parent, name);
        Some(())
    }

    async fn delete(&mut self) -> Option<()> {
        let lost = self.pick(|one| one.is_lost && !one.is_ordered).filter(|_| self.dice.happens(500_000));
        let (id, one) = lost.or_else(|| self.left_parent()).or_else(|| self.pick(|one| !one.is_ordered))?;
        let region = self.region();
        let uid = self.uid_of(region, &id, &one).await?;
        self.delete_through(region, (&id, &uid), &one).await
    }

    /// The uid of a Workspace, if a region shows it at its place.
    pub(super) async fn uid_of(&mut self, region: usize, id: &str, one: &Workspace) -> Option<Value> {
        let place = (&*one.parent, &*format!("{WORKSPACES}/{}", one.name));
        let mut found = self.done_in(region, "GET", place, Value::Null).await?;
        (found["spec"]["cluster"] == id).then(|| found["metadata"]["uid"].take())
    }

    pub(super) async fn delete_through(
        &mut self,
        region: usize,
        (id, uid): (&str, &Value),
        one: &Workspace,
    ) -> Option<()> {
        let (rest, begun) = (format!("{WORKSPACES}/{}", one.name), self.now());
        let options = json!({"preconditions": {"uid": uid}});
        let is_sure = match self.send_in(region, "DELETE", (&one.parent, &rest), options).await {
            Outcome::Done(_) => true,
            Outcome::Unknown => false,
            Outcome::NotDone => return None,
        };
        if is_sure
            && self.moment(begun).calm_from.is_some_and(|calm| calm <= begun)
            && self.model.lost_regions.is_empty()
        {
            self.check(kept::deleted_knowingly(&self.model, id));
        }
        self.model.order(id, !is_sure || self.formats.iter().any(|format| *format < format::WITH_ORDERS));
        is_sure.then_some(())
    }

    /// Picks a former parent of some workspace. A restore can put the child back under it.
    fn left_parent(&mut self) -> Option<(Id, Workspace)> {
        let (_, child) = self.pick(|one| !one.is_ordered && one.former_parents.len() > 1)?;
        let left = child.former_parents.iter().filter(|id| **id != child.parent);
        let mut left = left.filter_map(|id| Some((id.clone(), self.model.workspaces.get(id)?.clone())));
        left.find(|(_, one)| !one.is_ordered)
    }

    async fn grant(&mut self) -> Option<()> {
        let (id, one) = self.pick(|one| one.provides && !one.is_ordered)?;
        // The model does not know whether the region of `root` has adopted such a workspace.
        (!self.model.lost_regions.contains_key(&one.region)).then_some(())?;
        let (user, name) = (*self.dice.pick(&USERS), self.new_name("grant"));
        let role = json!({"kind": "ClusterRole", "name": "cluster-admin"});
        let grant = json!({"metadata": {"name": name}, "roleRef": role, "subjects": [{"kind": "User", "name": user}]});
        let sent = self.now();
        let outcome = self.send("POST", (&id, GRANTS), grant).await;
        let is_sure = matches!(outcome, Outcome::Done(_));
        if !matches!(outcome, Outcome::NotDone) {
            let may_be_gone = !is_sure || !self.outlasts_revocations(user, sent);
            self.workspace(&id)?.grants.insert(name, Grant { may_be_gone, ..Grant::new(user, is_sure) });
        }
        is_sure.then_some(())
    }

    /// Revokes all grants of a user, by deleting them or by a patch that makes the object larger.
    async fn revoke(&mut self) -> Option<()> {
        let user = *self.dice.pick(&USERS);
        let holds = move |grant: &Grant| grant.user == user && grant.revoked.is_none();
        let (id, one) = self.pick(|one| !one.is_ordered && one.grants.values().any(holds))?;
        for (name, _) in one.grants.iter().filter(|(_, grant)| holds(grant)) {
            let (method, body) = match self.dice.happens(600_000) {
                true => ("DELETE", Value::Null),
                false => ("PATCH", json!({"subjects": [{"kind": "User", "name": "somebody-with-a-longer-name"}]})),
            };
            self.workspace(&id)?.grants.get_mut(name)?.may_be_gone = true;
            self.done(method, (&id, &format!("{GRANTS}/{name}")), body).await?;
            let now = self.now();
            self.workspace(&id)?.grants.get_mut(name)?.revoked = Some(now);
        }
        self.shut_out.push_back((self.now(), user, id));
        Some(())
    }

    async fn bind(&mut self) -> Option<()> {
        let ((provider, _), (id, _)) =
            (self.pick(|one| one.provides && !one.is_ordered)?, self.pick(|one| !one.is_ordered)?);
        let claim = json!({"resource": "secrets", "verbs": ["get", "list"], "state": "Accepted", "selector": {"matchAll": true}});
        let spec = json!({"reference": {"export": {"path": provider, "name": "boats"}}, "permissionClaims": [claim]});
        let binding = json!({"metadata": {"name": format!("of-{provider}")}, "spec": spec});
        self.workspace(&id)?.chosen.insert(provider);
        self.done("POST", (&id, BINDINGS), binding).await.map(drop)
    }

    /// Creates a WorkspaceType that binds an export by its path. Uses it only if every region resolves that path alike.
    async fn define_type(&mut self) -> Option<()> {
        let (provider, _) = self.pick(|one| one.provides && one.parent == "root")?;
        let (path, name, begun) = (self.model.path(&provider)?, self.new_name("type"), self.now());
        let found = self.done_in(0, "GET", (&path, DESCRIPTION), Value::Null).await?;
        (found["metadata"]["annotations"]["kcp.io/cluster"] == provider).then_some(())?;
        let spec = json!({
            "extend": {"with": [{"path": "root", "name": "universal"}]},
            "defaultAPIBindings": [{"path": path, "export": "boats"}], "defaultAPIBindingLifecycle": "Maintain",
        });
        let types = ("root", "apis/tenancy.kcp.io/v1alpha1/workspacetypes");
        self.done_in(0, "POST", types, json!({"metadata": {"name": name}, "spec": spec})).await?;
        let found = self.done_in(0, "GET", (&path, DESCRIPTION), Value::Null).await?;
        let has_stayed = found["metadata"]["annotations"]["kcp.io/cluster"] == provider;
        (has_stayed && self.moment(begun).calm_from.is_some()).then(|| self.types.push((name, provider)))
    }

    async fn toggle_activity(&mut self) -> Option<()> {
        let inactive =
            self.pick(|one| one.inactive_since.is_some() && !one.is_ordered).filter(|_| self.dice.happens(400_000));
        let shared = inactive.or_else(|| self.pick(|one| !one.is_ordered && !one.grants.is_empty()));
        let (id, one) = shared.filter(|_| self.dice.happens(700_000)).or_else(|| self.pick(|one| !one.is_ordered))?;
        let value = one.inactive_since.is_none().then_some("true");
        let patch = json!({"metadata": {"annotations": {"core.kcp.io/inactive": value}}});
        let (outcome, now) = (self.send("PATCH", (&id, DESCRIPTION), patch).await, self.now());
        let users: BTreeSet<_> = one.grants.values().map(|grant| grant.user).filter(|_| value.is_some()).collect();
        self.shut_out.extend(users.into_iter().map(|user| (now, user, id.clone())));
        let one = self.workspace(&id)?;
        one.activity_is_unsure |= matches!(outcome, Outcome::Unknown);
        one.awaits_deactivation &= !matches!(outcome, Outcome::Done(_));
        matches!(outcome, Outcome::Done(_)).then(|| one.inactive_since = value.map(|_| now))
    }

    /// Makes one tenant publish more than the other regions' copies can hold.
    async fn fill_copies(&mut self) -> Option<()> {
        let (id, _) = self.pick(|one| !one.is_ordered).filter(|_| self.bulky.len() < 2)?;
        self.bulky.push(id.clone());
        let schema = json!({"type": "object", "description": "x".repeat(6 << 10)});
        let mut resources = Vec::new();
        for number in 0..10 {
            let plural = format!("loads{number}");
            let name = format!("{}.{plural}.example.org", self.new_name("s"));
            let spec = json!({
                "group": "example.org", "scope": "Cluster", "names": {"plural": plural, "kind": format!("Load{number}")},
                "versions": [{"name": "v1", "served": true, "storage": true, "schema": schema}],
            });
            self.done("POST", (&id, SCHEMAS), json!({"metadata": {"name": name}, "spec": spec})).await?;
            resources.push(json!({"group": "example.org", "name": plural, "schema": name, "storage": {"crd": {}}}));
        }
        // Only exported schemas are copied.
        let export = json!({"metadata": {"name": "loads"}, "spec": {"resources": resources}});
        self.done("POST", (&id, EXPORTS), export).await.map(drop)
    }

    async fn empty_copies(&mut self) -> Option<()> {
        let id = self.bulky.pop()?;
        self.done("DELETE", (&id, SCHEMAS), Value::Null).await?;
        self.done("DELETE", (&id, &format!("{EXPORTS}/loads")), Value::Null).await.map(drop)
    }

    /// Picks a free name under `root` or under an older workspace, which may be terminating or lost.
    pub(super) fn free_place(&mut self, rank: usize) -> Option<(Id, String)> {
        let young = self.model.workspaces.len().saturating_sub(WHOLE_MAX);
        let below = self.pick(|one| one.rank < rank && (!one.is_ordered || one.rank >= young));
        let parent = below.filter(|_| self.dice.happens(600_000)).map_or_else(|| "root".to_owned(), |(id, _)| id);
        let place = (parent, (*self.dice.pick(&NAMES)).to_owned());
        let is_taken = self.model.whole().any(|(_, one)| (&one.parent, &one.name) == (&place.0, &place.1));
        (!is_taken && !self.unsure_places.contains(&place)).then_some(())?;

        // The new claim may win against that of a lost workspace.
        for (id, one) in
            self.model.workspaces.iter_mut().filter(|(_, one)| (&one.parent, &one.name) == (&place.0, &place.1))
        {
            one.holds_place = false;
            self.touched.insert(id.clone(), self.concurrency[0].wire.now());
        }
        Some(place)
    }

    pub(super) fn add(&mut self, id: &str, new: Workspace) {
        let (rank, former_parents) = (self.model.workspaces.len(), [new.parent.clone()].into());
        self.model.workspaces.insert(id.to_owned(), Workspace { rank, former_parents, ..new });
        self.touched.insert(id.to_owned(), self.now());
        self.model.extend_open_orders();
    }

    pub(super) fn pick(&mut self, fits: impl Fn(&Workspace) -> bool) -> Option<(Id, Workspace)> {
        let all: Vec<_> = self.model.workspaces.iter().filter(|(_, one)| fits(one)).collect();
        let (id, one) = (!all.is_empty()).then(|| *self.dice.pick(&all))?;
        Some((id.clone(), one.clone()))
    }

    fn workspace(&mut self, id: &str) -> Option<&mut Workspace> {
        self.model.workspaces.get_mut(id)
    }

    /// A region that is not lost for good.
    pub(super) fn region(&mut self) -> usize {
        let living = self.living_regions();
        *self.dice.pick(&living)
    }

    pub(super) fn living_regions(&self) -> Vec<usize> {
        (0..self.concurrency.len()).filter(|region| !self.model.lost_regions.contains_key(region)).collect()
    }

    pub(super) fn new_name(&mut self, kind: &str) -> String {
        self.serial += 1;
        format!("{kind}{}", self.serial)
    }

    pub(super) fn now(&self) -> Duration {
        self.concurrency[0].wire.now()
    }

    /// Call this after the response to a request that was sent at `at`.
    pub(super) fn moment(&self, at: Duration) -> Moment {
        let notes = self.shared.notes();
        Moment { at, calm_from: notes.calm_from, clock_error: notes.clock_error }
    }

    pub(super) fn check(&self, promise: Result<(), Broken>) {
        if let Err(broken) = promise {
            self.observer.report(broken);
        }
    }

    /// Sends an administrator's request through any region, and returns the response if it succeeded.
    pub(super) async fn done(&mut self, method: &'static str, place: (&str, &str), body: Value) -> Option<Value> {
        let region = self.region();
        self.done_in(region, method, place, body).await
    }

    pub(super) async fn done_in(
        &mut self,
        region: usize,
        method: &'static str,
        place: (&str, &str),
        body: Value,
    ) -> Option<Value> {
        if let Outcome::Done(object) = self.send_in(region, method, place, body).await { Some(object) } else { None }
    }

    pub(super) async fn send(&mut self, method: &'static str, place: (&str, &str), body: Value) -> Outcome {
        let region = self.region();
        self.send_in(region, method, place, body).await
    }

    async fn send_in(
        &mut self,
        region: usize,
        method: &'static str,
        (cluster, rest): (&str, &str),
        body: Value,
    ) -> Outcome {
        match self.concurrency[region].ask(method, format!("/clusters/{cluster}/{rest}"), &body).await {
            Ok((200..300, body)) => Outcome::Done(json_of(&body)),
            Ok((400..500 | 503 | 507, _)) | Err(Lost::Unreachable(_)) => Outcome::NotDone,
            Ok(_) | Err(Lost::NoResponse(_)) => Outcome::Unknown,
        }
    }
}
