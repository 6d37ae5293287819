//! Restores a workspace from a backup: under its own id if this region holds that ([`Vacancies`]), and otherwise as a
//! copy. Its objects are staged in the group's state by bounded transactions, and one commit creates the workspace with
//! all of them. Repeating the command after a crash resumes the restore, because the id of the stage is derived from the
//! file, the path, the region and the ids that are kept.

mod contents;
mod drill;
mod extract;
mod root;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use hanse_api_http::federation::{Federation, NameReservation};
use hanse_api_revocation::backup_filter::BackupFilter;
use hanse_api_server::api::Api;
use hanse_api_workspace::is_strict;
use hanse_api_workspace::restore::grants::Grants;
use hanse_api_workspace::restore::{Plan, Rank, Renewal, Target, derived_id};
use hanse_backup::head::Head;
use hanse_base::clock::Clock;
use hanse_base::id::{ClusterId, GroupId, is_segment};
use hanse_base::net::BoxFuture;
use hanse_store::backup::SavedCluster;
use hanse_store::format;
use hanse_store::handover::revival::Revival;
use hanse_store::home::HomeError;
use hanse_store::key::Key;
use hanse_store::object::Draft;
use hanse_store::staged::Stage;
use hanse_store::state::{ROOT, State};
use hanse_store::txn::{NewWorkspace, Operation, Outcome, Precondition, Refusal, Txn};
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::time::sleep;

use self::contents::{Contents, Source, contents, objects};
use crate::admin::custody::Vacancies;

/// The client's wishes about the ids of a backup.
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct RestoreOptions {
    /// Keeps no id.
    copy: bool,
    /// If other regions hold vacant ids, restores nothing and responds with `held`: the ids by region.
    ask: bool,
    /// The regions that have just released theirs. The restore waits until this region holds them.
    released: Vec<GroupId>,
    /// Makes a copy that no provider and no cluster sees.
    drill: bool,
    /// If a copy would start something, restores nothing and responds with `starts`: one line for each effect.
    announce: bool,
    /// The path or id of the workspace in the backup of a region.
    source: Option<String>,
}

/// The decision about the ids of a backup.
#[derive(Default)]
struct Verdict {
    vacancies: Vacancies,
    /// The region of the backup, if it is another one and its keys can count.
    signer: Option<GroupId>,
    /// Lines for the operator.
    notes: Vec<String>,
}

/// Restores workspaces into the local group.
pub(crate) struct Restorer {
    /// The local group, and the client for parents whose home is another region.
    pub(crate) federation: Arc<dyn Federation>,
    /// Runs the parent's admission policies and webhooks.
    pub(crate) api: Arc<Api>,
    /// The federation's id. The ids in another federation's backup mean nothing here.
    pub(crate) federation_id: String,
    /// The region's API URL for clients.
    pub(crate) url: String,
    /// Supplies the timestamps of transactions.
    pub(crate) clock: Arc<dyn Clock>,
}

impl Restorer {
    /// Restores the file's workspace to the path `to`. The result describes the workspace, and says whether it had been
    /// restored already.
    ///
    /// # Errors
    /// One line that says what is wrong and what to do. The workspace then does not exist, unless the line says that
    /// the outcome is unknown.
    pub(crate) async fn restore(
        &self,
        file: PathBuf,
        to: &str,
        options: &RestoreOptions,
        unready: BoxFuture<'_, Option<String>>,
    ) -> Result<Value, String> {
        if self.api.is_closed() {
            return Err("this daemon serves no more: ask another one".to_owned());
        }
        let home = self.federation.local();
        let (state, request) = (home.read_local(), extract::Request::new(&**home, to, options));
        let others = Vec::from_iter(self.federation.regions().into_iter().map(|region| region.group));
        let read = move || request.extract(&file).and_then(|()| contents(&file, &state, &others));
        let reading = tokio::task::spawn_blocking(read).await;
        let contents = reading.map_err(|error| error.to_string())??;
        if to == ROOT {
            return Box::pin(self.restore_root(contents, options)).await;
        }
        Box::pin(self.restore_below(contents, to, options, unready)).await
    }

    /// Restores to a path below `root`.
    async fn restore_below(
        &self,
        contents: Contents,
        to: &str,
        options: &RestoreOptions,
        unready: BoxFuture<'_, Option<String>>,
    ) -> Result<Value, String> {
        let Contents { head, digest, memory_bytes, mut clusters, uids, identities, grants, effects, mut source } =
            contents;
        let original = clusters.first().ok_or("the backup holds no workspace")?.id.clone();
        let view = self.view(&clusters, &options.released).await?;
        let (parent, parent_path, name) = place(&view, to)?;
        let is_drill = self.is_drill(&original, &parent, options).await?;
        let (copy, is_there) = choose(&view, &digest, (&parent, &name), is_drill);
        let mark = derived_id(&[b"revival", &digest]).to_string();
        let told = |id: &ClusterId, already: bool, revision: u64, notes: &[String]| {
            json!({"path": to, "cluster": id.as_str(), "workspaces": head.workspaces, "objects": head.objects,
                "already": already, "revision": revision, "kept": *id == original, "drill": is_drill, "notes": notes})
        };
        let present = view.tree().child(&parent, &name);
        if let Some(id) = present.filter(|id| is_there || (!is_drill && **id == original && is_back(&view, id, &mark)))
        {
            return Ok(told(id, true, view.revision().0, &[]));
        }
        let is_ours = head.federation == self.federation_id;
        let mut verdict = if is_ours && !options.copy && !is_drill {
            judge(&view, &head, &clusters, unready).await
        } else {
            Verdict::default()
        };
        let Vacancies { kept, held } = &verdict.vacancies;
        let kept: BTreeSet<ClusterId> = kept.keys().cloned().collect();
        if options.ask && !held.is_empty() && present.is_none_or(|id| *id == original) {
            let held: BTreeMap<&str, _> = held.iter().map(|(group, ids)| (group.as_str(), ids)).collect();
            return Ok(json!({ "held": held }));
        }
        if present.is_some_and(|id| *id != original || kept.is_empty()) {
            let why = format!("{to} is there already: give another name, or delete that workspace first");
            return Err([vec![why], verdict.notes].concat().join("; "));
        }
        source.filter.keep(&kept);
        let id = stage_id(copy, &verdict.vacancies, &source.filter);
        verdict.notes.extend(avoid_names(&view, &mut clusters, &kept, &id));
        let summary = if kept.len() == clusters.len() { Grants::summary_with_journals } else { Grants::summary };
        verdict.notes.push(summary(&grants, head.time_ms));
        verdict.notes.extend(if is_ours { grants.revoked(&view) } else { Vec::new() });
        let uids = uids.into_iter().filter(|(id, _)| !kept.contains(id)).flat_map(|(_, uids)| uids).collect();
        let identities =
            if is_ours && original.as_str() != ROOT { identities.renewed(&id, &kept) } else { BTreeMap::new() };
        let top = if kept.is_empty() { id.clone() } else { original.clone() };
        let renewal = Renewal { kept, mark, identities, signer: self.api.restore_signer() };
        let target = Target { id: id.clone(), parent, parent_path, name, url: self.url.clone() };
        let plan = Plan::with(target, clusters, uids, renewal).map_err(|error| error.to_string())?;
        verdict.notes.extend(source.filter.notes(|id| plan.path_of(id)));
        self.expect_room(&view, &id, memory_bytes)?;
        let starts = effects.lines(|id| plan.path_of_live_copy(id));
        if options.announce && !starts.is_empty() {
            return Ok(json!({ "starts": starts }));
        }
        let filled = Box::pin(self.fill((&plan, &verdict), &id, &source, &view)).await;
        Ok(told(&top, false, self.unstage_after(filled, id).await?, &verdict.notes))
    }

    /// Refuses a restore that this daemon lacks the memory for. One that has begun goes on within its tenant's share.
    fn expect_room(&self, view: &State, stage: &ClusterId, needed: u64) -> Result<(), String> {
        let memory = self.federation.local().memory();
        if memory.limit.is_none() || needed <= memory.room || view.staged(stage) > 0 {
            return Ok(());
        }
        Err(format!(
            "region {} is short of memory for it: the backup needs {} MiB, and this daemon can give {} MiB; make room, raise \
             the limit, or restore in another region",
            view.group(),
            needed.div_ceil(1 << 20),
            memory.room >> 20
        ))
    }

    /// Drops the staged objects of a restore that has failed. They also expire on their own.
    async fn unstage_after(&self, result: Result<u64, String>, id: ClusterId) -> Result<u64, String> {
        if result.is_err() {
            drop(self.federation.local().submit(self.txn(vec![Operation::Unstage { id }])).await);
        }
        result
    }

    /// Reads a state in which none of these regions holds an id of the backup.
    async fn view(&self, clusters: &[SavedCluster], released: &[GroupId]) -> Result<Arc<State>, String> {
        for _ in 0..RELEASE_PAUSES {
            let view = self.federation.local().read_linearizable().await.map_err(|error| unread(&error))?;
            if Vacancies::of(&view, clusters).held.keys().all(|holder| !released.contains(holder)) {
                return Ok(view);
            }
            sleep(PAUSE).await;
        }
        Err(format!("the released ids have not arrived in this region yet: {REPEAT}"))
    }

    /// Stages the objects, then creates the workspace.
    async fn fill(
        &self,
        (plan, verdict): (&Plan, &Verdict),
        id: &ClusterId,
        source: &Source,
        view: &State,
    ) -> Result<u64, String> {
        let mut workspaces = plan.workspaces(self.clock.wall_ms());
        let first = workspaces.first_mut().ok_or("the backup holds no workspace")?;
        first.content = self.api.admit_restored(first).await.map_err(|failure| {
            let why = failure.message();
            format!(
                "the parent does not admit the workspace: {why}: restore to another path, or change the parent's policy"
            )
        })?;
        let position = self.stage_all(plan, id, source).await?;
        first.reserved = self.reserve(view, first).await?;
        let first = &first.clone();
        let here = view.home_of(&first.parent) == Some(self.federation.local().group());
        // The staged objects may have been dropped meanwhile, for example by another attempt that failed.
        let mut preconditions = vec![Precondition::Staged(id.clone(), position)];
        preconditions.extend(here.then(|| Precondition::ClusterLive(first.parent.clone())));
        let kept: Vec<_> = verdict.vacancies.kept.clone().into_iter().collect();
        let operations = vec![if kept.is_empty() {
            Operation::CreateStaged(workspaces)
        } else {
            Operation::Revival(Revival::Restore { stage: id.clone(), workspaces, kept, signer: verdict.signer.clone() })
        }];
        self.make(Txn { preconditions, ..self.txn(operations) }, first).await
    }

    /// Stages all objects of the file. Returns their number.
    async fn stage_all(&self, plan: &Plan, id: &ClusterId, source: &Source) -> Result<u64, String> {
        // The plan is pure: a blocking thread reads the objects, and this task rewrites and submits them.
        let mut position = 0;
        for rank in Rank::ALL {
            let (sender, mut read) = mpsc::channel(OBJECTS_WAITING_MAX);
            let path = source.file.clone();
            let reading = tokio::task::spawn_blocking(move || objects(&path, rank, &sender));
            let mut batch = Batch::default();
            let implied = source.filter.implied().filter(|(key, _)| Rank::of(key) == rank);
            let mut implied = Vec::from_iter(implied.map(|(key, bytes)| (key.clone(), bytes.to_vec().into())));
            while let Some((key, bytes)) = read.recv().await.or_else(|| implied.pop()) {
                let Some(bytes) = source.filter.apply(&key, &bytes) else { continue };
                let (key, draft) = plan.object(&key, &bytes).map_err(|error| error.to_string())?;
                if batch.push(key, draft) {
                    position = self.stage(id, position, &mut batch).await?;
                }
            }
            reading.await.map_err(|error| error.to_string())??;
            position = self.stage(id, position, &mut batch).await?;
        }
        Ok(position)
    }

    /// Reserves the name at the parent's home, and returns whether it is reserved. Like a creation, the restore proceeds
    /// without a reservation while that home is unreachable, unless the parent requires strict naming.
    async fn reserve(&self, view: &State, new: &NewWorkspace) -> Result<bool, String> {
        let Some(home) = view.home_of(&new.parent).filter(|home| *home != self.federation.local().group()) else {
            return Ok(true);
        };
        match self.federation.reserve_name(home, &new.parent, &new.name, &new.id).await {
            Ok(NameReservation::Granted) => Ok(true),
            Ok(NameReservation::Taken { .. }) => Err(format!("the name {} is taken: give another one", new.name)),
            Ok(NameReservation::ParentMissing) => Err("the parent is gone: restore to another path".to_owned()),
            Ok(NameReservation::ParentDeleting) => {
                Err("the parent is being deleted: restore to another path".to_owned())
            }
            Err(error) if is_strict(view, &new.parent) => Err(format!(
                "the parent asks for strict naming and its home cannot reserve the name: {error}: try again when it is back, or \
                 restore to another path"
            )),
            Err(error) => {
                tracing::info!(parent = %new.parent, name = %new.name, %error, "a workspace is restored without a reserved name");
                Ok(false)
            }
        }
    }

    /// Stages a batch of objects. Returns the position of the next batch.
    async fn stage(&self, id: &ClusterId, position: u64, batch: &mut Batch) -> Result<u64, String> {
        let objects = std::mem::take(batch).objects;
        if objects.is_empty() {
            return Ok(position);
        }
        let next = position + objects.len() as u64;
        let stage = Stage { id: id.clone(), position, objects };
        self.submit(self.txn(vec![Operation::Stage(stage)])).await?;
        Ok(next)
    }

    /// Commits the creation of the workspace and returns its revision. Retries when the proposal was not accepted or
    /// its outcome is unknown; the transaction cannot succeed twice.
    async fn make(&self, txn: Txn, new: &NewWorkspace) -> Result<u64, String> {
        let home = self.federation.local();
        let mut attempts = 0;
        loop {
            let why = match home.submit(txn.clone()).await {
                Ok(Outcome::Done { last, .. }) => return Ok(last.0),
                Ok(Outcome::Refused(refusal)) => {
                    // An earlier attempt may have created it.
                    let view = home.read_linearizable().await.map_err(|error| unread(&error))?;
                    let made = attempts > 0 && view.cluster(&new.id).is_some() && !view.is_content_lost(&new.id);
                    let why = match refusal {
                        Refusal::Missing { what } => format!("{what} is missing"),
                        other => other.to_string(),
                    };
                    let refused = || format!("the workspace cannot be made: {why}: {REPEAT}");
                    return if made { Ok(view.revision().0) } else { Err(refused()) };
                }
                Err(error @ HomeError::Unknown { .. }) => format!("it is not known whether it was made: {error}"),
                Err(error) => format!("the workspace cannot be made: {error}"),
            };
            if attempts == ATTEMPTS_MAX {
                return Err(format!("{why}: {REPEAT}"));
            }
            attempts += 1;
            sleep(PAUSE).await;
        }
    }

    /// Submits an idempotent transaction, with retries.
    async fn submit(&self, txn: Txn) -> Result<(), String> {
        let mut attempts = 0;
        loop {
            match self.federation.local().submit(txn.clone()).await {
                Ok(Outcome::Done { .. }) => return Ok(()),
                Ok(Outcome::Refused(Refusal::Missing { .. })) => {
                    return Err(format!("what was brought has been dropped in the meantime: {REPEAT}"));
                }
                Ok(Outcome::Refused(refusal)) => return Err(refusal.to_string()),
                Err(error @ (HomeError::TooLarge { .. } | HomeError::StorageFull { .. })) => {
                    return Err(error.to_string());
                }
                Err(error) if attempts == ATTEMPTS_MAX => return Err(format!("{error}: {REPEAT}")),
                Err(_) => {
                    attempts += 1;
                    sleep(PAUSE).await;
                }
            }
        }
    }

    fn txn(&self, operations: Vec<Operation>) -> Txn {
        Txn { time_ms: self.clock.wall_ms(), preconditions: Vec::new(), operations }
    }
}

/// Decides which ids are kept. Asks for the other regions' formats only if a row would record a change of home.
async fn judge(
    view: &State,
    head: &Head,
    clusters: &[SavedCluster],
    unready: BoxFuture<'_, Option<String>>,
) -> Verdict {
    let (mut vacancies, own) = (Vacancies::of(view, clusters), view.group());
    if vacancies.kept.is_empty() && vacancies.held.is_empty() {
        return Verdict::default();
    }
    if view.format() < format::WITH_MOVES {
        let note = format!("no id is kept, because the upgrade of region {own} is not finalized");
        return Verdict { notes: vec![note], ..Verdict::default() };
    }
    let mut signer = GroupId::new(&head.group).ok().filter(|group| group != own);
    let mut notes = vacancies.advice(own);
    if (signer.is_some() || !vacancies.held.is_empty())
        && let Some(why) = unready.await
    {
        let held = std::mem::take(&mut vacancies.held).into_keys();
        notes =
            held.map(|holder| format!("the ids that region {holder} holds can be kept only there: {why}")).collect();
        let void = signer.take().filter(|_| !vacancies.kept.is_empty());
        notes.extend(void.map(|region| format!("tokens that region {region} has signed may be void: {why}")));
    }
    notes.extend(trusted(view, &vacancies, signer.as_ref()));
    Verdict { vacancies, signer, notes }
}

/// One line for each other region whose keys will count for a kept id. It may have been distrusted meanwhile.
fn trusted(view: &State, vacancies: &Vacancies, signer: Option<&GroupId>) -> Vec<String> {
    let mut groups: BTreeSet<&GroupId> = BTreeSet::new();
    for node in vacancies.kept.keys().filter_map(|id| view.tree().get(id)) {
        groups.extend(signer.into_iter().chain([&node.owner]));
        groups.extend(node.row.custody.iter().flat_map(|custody| &custody.former));
    }
    groups.remove(view.group());
    let line = |group: &GroupId| {
        format!(
            "the keys of region {group} count for it: if you had ended them, repeat `hanse region distrust {group}`"
        )
    };
    groups.into_iter().map(line).collect()
}

/// Whether a workspace has been restored under its own id, from the backup with this mark.
fn is_back(view: &State, id: &ClusterId, mark: &str) -> bool {
    let has_mark =
        view.tree().get(id).is_some_and(|node| String::from_utf8_lossy(&node.row.content.unpack()).contains(mark));
    has_mark && !view.is_content_lost(id)
}

/// The id of the stage. A restore that keeps other ids, or keeps them once more, has other objects and other copies. A
/// stage counts its objects, so an attempt that leaves out other ones needs another stage, too.
fn stage_id(seed: ClusterId, vacancies: &Vacancies, filter: &BackupFilter) -> ClusterId {
    let seed = vacancies.kept.iter().fold(seed, |seed, (id, epoch)| {
        derived_id(&[seed.as_str().as_bytes(), id.as_str().as_bytes(), &epoch.0.to_le_bytes()])
    });
    filter
        .left_out()
        .chain(filter.implied().map(|(key, _)| key))
        .fold(seed, |seed, key| derived_id(&[seed.as_str().as_bytes(), key.as_bytes()]))
}

/// Renames the descendants whose names are taken below a parent that keeps its id. Returns a line for each.
fn avoid_names(
    view: &State,
    clusters: &mut [SavedCluster],
    kept: &BTreeSet<ClusterId>,
    seed: &ClusterId,
) -> Vec<String> {
    let mut notes = Vec::new();
    for SavedCluster { id, parent, name, .. } in clusters.iter_mut().skip(1).filter(|it| kept.contains(&it.parent)) {
        if view.tree().child(parent, name).is_some_and(|holder| *holder != *id || !kept.contains(holder)) {
            let other = format!("{name:.57}-{:.5}", seed.as_str());
            notes.push(format!("{parent}:{name} is there already: the backup's is restored beside it, as {other}"));
            *name = other;
        }
    }
    notes
}

/// Splits a path into the parent's id, the parent's path and the last segment.
fn place(view: &State, to: &str) -> Result<(ClusterId, String, String), String> {
    let split = to.rsplit_once(':').filter(|(_, name)| is_segment(name));
    let (above, name) =
        split.ok_or_else(|| format!("{to} is not a path of a new workspace: give one such as root:org:name"))?;
    let parent = view.resolve(above);
    let parent = parent.ok_or_else(|| format!("there is no workspace {above}: make it, or restore to another path"))?;
    let path = view.tree().path(&parent).unwrap_or_else(|| above.to_owned());
    Ok((parent, path, name.to_owned()))
}

/// Returns the id of the new logical cluster, and whether it already exists at the path. Skips an id whose workspace
/// was deleted or moved. The id depends on the group, so that two regions never derive the same one.
fn choose(view: &State, digest: &[u8; 32], (parent, name): (&ClusterId, &str), is_drill: bool) -> (ClusterId, bool) {
    let mut round = 0_u64;
    loop {
        let parts = [b"restore".as_slice(), digest, parent.as_str().as_bytes(), name.as_bytes(), &round.to_le_bytes()];
        let id_in = |group: &GroupId| {
            let id = derived_id(&[&parts[..], &[group.as_str().as_bytes()]].concat());
            if is_drill { hanse_store::drill::marked(id) } else { id }
        };
        // Older versions leave the group out.
        let is_restored = |id: &&ClusterId| {
            (!is_drill && **id == derived_id(&parts)) || view.home_of(id).is_some_and(|group| **id == id_in(group))
        };
        if let Some(id) = view.tree().child(parent, name).filter(is_restored) {
            return (id.clone(), true);
        }
        let id = id_in(view.group());
        if view.tree().get(&id).is_none() && view.cluster(&id).is_none() {
            return (id, false);
        }
        round += 1;
    }
}

/// Objects of one transaction.
#[derive(Default)]
struct Batch {
    objects: Vec<(Key, Draft)>,
    bytes: usize,
}

impl Batch {
    /// Adds an object. Returns whether the batch is full.
    fn push(&mut self, key: Key, draft: Draft) -> bool {
        self.bytes += draft.bytes.len();
        self.objects.push((key, draft));
        self.bytes >= BATCH_BYTES || self.objects.len() >= BATCH_OBJECTS
    }
}

fn unread(error: &HomeError) -> String {
    format!("the region cannot be read: {error}: try again when `hanse status` shows a leader")
}

const REPEAT: &str = "type the same command again, which goes on where this one has stopped";
/// Capacity of the queue between the reading thread and the submitting task.
const OBJECTS_WAITING_MAX: usize = 256;
/// A batch is submitted when it reaches either limit.
const BATCH_BYTES: usize = 1 << 20;
const BATCH_OBJECTS: usize = 1_000;
/// Limits on the workspaces of one backup and on the bytes of their rows, because one transaction creates them all.
const WORKSPACES_MAX: usize = 4_096;
const CONTENT_BYTES_MAX: usize = 4 << 20;
/// Retries of a transaction and the pause between them. A leader change takes about a second.
const ATTEMPTS_MAX: u32 = 20;
/// The pauses for which a restore waits for ids that other regions have released.
const RELEASE_PAUSES: u32 = 60;
const PAUSE: Duration = Duration::from_millis(500);

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::path::{Path, PathBuf};
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::sync::{Arc, Mutex};
    use std::time::Duration;

    use bytes::Bytes;
    use hanse_api_authn::authenticate::Authenticator;
    use hanse_api_authn::token_file::TokenTable;
    use hanse_api_egress::HttpsEgress;
    use hanse_api_egress::address::AddressRules;
    use hanse_api_http::federation::{
        Federation, ForwardError, ForwardedRequest, ForwardedResponse, NameReservation, RegionView,
    };
    use hanse_api_server::api::Api;
    use hanse_api_server::config::ApiConfig;
    use hanse_backup::head::{Head, Subject};
    use hanse_backup::writer::Writer;
    use hanse_base::clock::{Clock, SystemClock};
    use hanse_base::id::{ClusterId, GroupId, RegionName, Revision};
    use hanse_base::net::BoxFuture;
    use hanse_base::random::SystemRandom;
    use hanse_store::home::{Home, HomeError};
    use hanse_store::key::{Key, Scope};
    use hanse_store::memory::MemoryHome;
    use hanse_store::object::Draft;
    use hanse_store::state::State;
    use hanse_store::txn::{Operation, Outcome, Txn};
    use hanse_store::watch_hub::WatchHub;
    use serde_json::json;
    use tokio::time::timeout;

    use super::{RestoreOptions, Restorer};
    use crate::testing::{cluster, create, group, txn};

    impl Restorer {
        async fn plainly(&self, file: PathBuf, to: &str) -> Result<serde_json::Value, String> {
            Box::pin(self.restore(file, to, &RestoreOptions::default(), Box::pin(std::future::ready(None)))).await
        }
    }

    #[tokio::test]
    async fn a_deleted_workspace_comes_back_as_itself_once_unless_a_copy_is_asked_for() {
        let directory = tempfile::tempdir().unwrap();
        let (file, home, old) = (backup(directory.path(), 3), group("eu"), cluster("old"));
        create(&home, "root", "old", "old");
        let content = Bytes::from_static(b"{}");
        let deletion = Operation::UpdateWorkspace { id: old.clone(), version: 1, content, deleting: true };
        let raising = Operation::RaiseFormat { to: hanse_store::format::NEWEST, roster: 0 };
        home.apply(&[raising, deletion, Operation::FinishWorkspace { id: old.clone() }].map(txn));
        let restorer = restorer(Arc::<MemoryHome>::clone(&home));
        let copy = RestoreOptions { copy: true, ..RestoreOptions::default() };
        let copying = restorer.restore(file.clone(), "root:copy", &copy, Box::pin(std::future::ready(None)));
        assert_eq!(Box::pin(copying).await.unwrap()["kept"], false);
        for already in [false, true] {
            let told = restorer.plainly(file.clone(), "root:old").await.unwrap();
            assert!(told["cluster"] == "old" && told["already"] == already, "{told}");
        }
        let state = home.read_local();
        let first = state.get(&Key::new("configmaps", &old, "default", "m0").unwrap()).unwrap();
        assert_eq!((first.uid().as_deref(), state.epoch(&old).0), (Some("uid-0"), 2));
        state.check();
        assert_eq!(restorer.plainly(file, "root:beside").await.unwrap()["kept"], false);
    }

    #[tokio::test]
    async fn a_restore_names_the_other_region_whose_keys_count_again() {
        let directory = tempfile::tempdir().unwrap();
        let file = backup(directory.path(), 1);
        for (region, is_named) in [("eu", false), ("us", true)] {
            let (home, old) = (group(region), cluster("old"));
            create(&home, "root", "old", "old");
            let content = Bytes::from_static(b"{}");
            let deletion = Operation::UpdateWorkspace { id: old.clone(), version: 1, content, deleting: true };
            let raising = Operation::RaiseFormat { to: hanse_store::format::NEWEST, roster: 0 };
            home.apply(&[raising, deletion, Operation::FinishWorkspace { id: old }].map(txn));
            let told = restorer(Arc::<MemoryHome>::clone(&home)).plainly(file.clone(), "root:old").await.unwrap();
            assert_eq!(told["notes"].to_string().contains("hanse region distrust eu"), is_named, "{told}");
        }
    }

    #[test]
    fn a_grant_that_the_original_has_lost_is_named() {
        let home = group("eu");
        create(&home, "root", "old", "old");
        let resource = "clusterrolebindings.rbac.authorization.k8s.io";
        let mut grants = hanse_api_workspace::restore::grants::Grants::default();
        let users = |names: &[&str]| Vec::from_iter(names.iter().map(|name| json!({"kind": "User", "name": name})));
        for (name, now) in [("narrowed", users(&["a"])), ("widened", users(&["a", "b", "c"]))] {
            let key = Key::new(resource, &cluster("old"), "", name).unwrap();
            grants.note(&key, json!({"subjects": users(&["a", "b"])}).to_string().as_bytes());
            home.apply(&[txn(Operation::Put(key, Draft::of(&json!({"metadata": {}, "subjects": now})).unwrap()))]);
        }
        assert!(grants.summary(0).contains("1970-01-01T00:00:00Z (2 ClusterRoleBindings)"));
        let told = grants.revoked(&home.read_local());
        assert_eq!(told, ["revoked in root:old since, and back in its copy: ClusterRoleBinding narrowed"]);
    }

    #[tokio::test]
    async fn what_was_done_without_an_answer_is_not_done_twice_and_told_as_done() {
        let directory = tempfile::tempdir().unwrap();
        let file = backup(directory.path(), 1_500);
        let home = group("eu");
        let told = restorer(mumbling(&home)).plainly(file, "root:new").await.unwrap();
        let id = home.read_local().resolve("root:new").unwrap();
        assert_eq!((told["already"].as_bool(), told["cluster"].as_str()), (Some(false), Some(id.as_str())));
        assert_eq!(home.read_local().count(&maps(&id)), 1_500);
        home.read_local().check();
    }

    #[tokio::test]
    async fn a_restore_below_a_parent_that_is_out_of_reach_goes_ahead_without_a_reserved_name() {
        let directory = tempfile::tempdir().unwrap();
        let file = backup(directory.path(), 3);
        let home = group("us");
        restorer(Arc::<MemoryHome>::clone(&home)).plainly(file, "root:new").await.unwrap();
        let state = home.read_local();
        let id = state.resolve("root:new").unwrap();
        assert_eq!(state.count(&maps(&id)), 3);
        assert!(!state.tree().get(&id).unwrap().row.placements[0].reserved, "a reserved name wins a conflict");
    }

    type Submitted = BoxFuture<'static, Result<Outcome, HomeError>>;

    /// A group between which and its callers something goes wrong.
    struct Between<F> {
        home: Arc<MemoryHome>,
        submit: F,
    }

    impl<F: Fn(Arc<MemoryHome>, Txn) -> Submitted + Send + Sync + 'static> Home for Between<F> {
        fn group(&self) -> &GroupId {
            self.home.group()
        }

        fn read_local(&self) -> Arc<State> {
            self.home.read_local()
        }

        fn read_linearizable(&self) -> BoxFuture<'_, Result<Arc<State>, HomeError>> {
            self.home.read_linearizable()
        }

        fn read_from(&self, revision: Revision, timeout: Duration) -> BoxFuture<'_, Result<Arc<State>, HomeError>> {
            self.home.read_from(revision, timeout)
        }

        fn submit(&self, txn: Txn) -> BoxFuture<'_, Result<Outcome, HomeError>> {
            (self.submit)(Arc::clone(&self.home), txn)
        }

        fn hub(&self) -> &Arc<WatchHub> {
            self.home.hub()
        }
    }

    /// A home that accepts `left` transactions and then never responds again.
    fn mortal(home: &Arc<MemoryHome>, left: usize) -> Arc<dyn Home> {
        let left = AtomicUsize::new(left);
        let submit = move |home: Arc<MemoryHome>, txn| -> Submitted {
            let lives = |left: usize| left.checked_sub(1);
            match left.fetch_update(Ordering::SeqCst, Ordering::SeqCst, lives) {
                Ok(_) => Box::pin(async move { home.submit(txn).await }),
                Err(_) => Box::pin(std::future::pending()),
            }
        };
        Arc::new(Between { home: Arc::clone(home), submit })
    }

    /// A home that loses its first response to each transaction.
    fn mumbling(home: &Arc<MemoryHome>) -> Arc<dyn Home> {
        let heard = Mutex::new(Vec::new());
        let submit = move |home: Arc<MemoryHome>, txn: Txn| -> Submitted {
            let bytes = txn.encode();
            let mut heard = heard.lock().unwrap();
            let again = heard.contains(&bytes);
            heard.push(bytes);
            Box::pin(async move {
                let outcome = home.submit(txn).await?;
                let lost = || HomeError::Unknown { group: home.group().clone(), why: "it is lost".to_owned() };
                if again { Ok(outcome) } else { Err(lost()) }
            })
        };
        Arc::new(Between { home: Arc::clone(home), submit })
    }

    /// One region, which is alone.
    struct Alone(Arc<dyn Home>);

    impl Federation for Alone {
        fn daemons(&self, _: &[RegionName]) -> Vec<(RegionName, hanse_base::id::DaemonId)> {
            Vec::new()
        }

        fn forward_to(
            &self,
            (region, _): (RegionName, hanse_base::id::DaemonId),
            _: ForwardedRequest,
        ) -> BoxFuture<'_, Result<ForwardedResponse, ForwardError>> {
            Box::pin(async { Err(ForwardError::Unreachable { region, why: "it has no daemons".to_owned() }) })
        }

        fn local(&self) -> &Arc<dyn Home> {
            &self.0
        }

        fn daemon(&self) -> hanse_base::id::DaemonId {
            hanse_base::id::DaemonId(1)
        }

        fn regions(&self) -> Vec<RegionView> {
            Vec::new()
        }

        fn forward(&self, _: &GroupId, _: ForwardedRequest) -> BoxFuture<'_, Result<ForwardedResponse, ForwardError>> {
            Box::pin(async { Err(far()) })
        }

        fn reserve_name(
            &self,
            _: &GroupId,
            _: &ClusterId,
            _: &str,
            _: &ClusterId,
        ) -> BoxFuture<'_, Result<NameReservation, ForwardError>> {
            Box::pin(async { Err(far()) })
        }
    }

    fn far() -> ForwardError {
        ForwardError::Unreachable { region: RegionName::new("us").unwrap(), why: "it is far".to_owned() }
    }

    fn restorer(home: Arc<dyn Home>) -> Restorer {
        let url = "https://eu".to_owned();
        let (federation, clock): (Arc<dyn Federation>, Arc<dyn Clock>) =
            (Arc::new(Alone(home)), Arc::new(SystemClock::default()));
        let config = ApiConfig {
            commit: ("", ""),
            url: url.clone(),
            domain: None,
            workspaces: hanse_api_http::limits::WorkspaceLimits::default(),
            root_ca: String::new(),
            egress: Arc::new(HttpsEgress::new(AddressRules::default())),
            authenticator: Authenticator::new(TokenTable::default(), None),
            fairness: Default::default(),
            checks: Vec::new(),
        };
        let api = Api::new(config, Arc::clone(&federation), Arc::clone(&clock), Arc::new(SystemRandom));
        Restorer { federation, api, federation_id: "f".to_owned(), url, clock }
    }

    fn maps(cluster: &ClusterId) -> Scope {
        Scope { resource: "configmaps".to_owned(), cluster: Some(cluster.clone()), namespace: None }
    }

    /// The backup of a workspace with many objects.
    fn backup(directory: &Path, objects: usize) -> PathBuf {
        let home = group("eu");
        create(&home, "root", "old", "old");
        for number in 0..objects {
            let key = Key::new("configmaps", &cluster("old"), "default", &format!("m{number}")).unwrap();
            let object = json!({"metadata": {"name": key.name(), "uid": format!("uid-{number}")}});
            home.apply(&[txn(Operation::Put(key, Draft::of(&object).unwrap()))]);
        }
        let state = home.read_local();
        let (path, recursive) = ("root:old".to_owned(), false);
        let head = Head {
            subject: Subject::Workspace { path, cluster: "old".to_owned(), recursive },
            federation: "f".to_owned(),
            region: "eu".to_owned(),
            group: "eu".to_owned(),
            revision: 1,
            time_ms: 1,
            daemon_version: "0".to_owned(),
            term: 1,
            index: 1,
            workspaces: 1,
            objects: objects as u64,
        };
        let mut writer = Writer::new(Vec::new(), &head).unwrap();
        state.write_clusters(&[cluster("old")], &mut writer).unwrap();
        let path = directory.join("old.backup");
        std::fs::File::create(&path).unwrap().write_all(&writer.finish().unwrap().0).unwrap();
        path
    }

    #[tokio::test]
    async fn whoever_dies_at_any_step_leaves_nothing_and_a_repeat_finishes_it() {
        let directory = tempfile::tempdir().unwrap();
        let file = backup(directory.path(), 2_500);
        // Three batches of objects, and the commit.
        for steps in 0..5 {
            let home = group("eu");
            let dying = restorer(mortal(&home, steps));
            let broken = timeout(Duration::from_secs(2), dying.plainly(file.clone(), "root:new")).await;
            if let Ok(told) = broken {
                assert!(steps == 4 && told.unwrap()["already"] == false, "{steps} steps are all");
            } else {
                assert!(home.read_local().resolve("root:new").is_none(), "{steps}: there is nothing to be seen");
            }
            let whole = restorer(Arc::<MemoryHome>::clone(&home));
            let told = whole.plainly(file.clone(), "root:new").await.unwrap();
            assert_eq!(told["already"], steps == 4);
            let id = home.read_local().resolve("root:new").unwrap();
            assert_eq!(told["cluster"], id.as_str());
            assert_eq!((home.read_local().count(&maps(&id)), home.read_local().staged(&id)), (2_500, 0), "{steps}");
            home.read_local().check();
        }
    }

    #[tokio::test]
    async fn a_workspace_whose_objects_have_gone_before_the_commit_is_not_made_empty() {
        let directory = tempfile::tempdir().unwrap();
        let file = backup(directory.path(), 3);
        let home = group("eu");
        // Another attempt fails just then, and lets go what waits.
        let submit = |home: Arc<MemoryHome>, txn: Txn| -> Submitted {
            if let [Operation::CreateStaged(new)] = txn.operations.as_slice() {
                home.apply(&[self::txn(Operation::Unstage { id: new[0].id.clone() })]);
            }
            Box::pin(async move { home.submit(txn).await })
        };
        let disturbed = restorer(Arc::new(Between { home: Arc::clone(&home), submit }));
        let says = disturbed.plainly(file.clone(), "root:new").await.unwrap_err();
        assert!(says.contains("(0 of 3 objects wait) is missing: type the same command again"), "{says}");
        assert!(home.read_local().resolve("root:new").is_none());
        restorer(Arc::<MemoryHome>::clone(&home)).plainly(file, "root:new").await.unwrap();
        assert_eq!(home.read_local().count(&maps(&home.read_local().resolve("root:new").unwrap())), 3);
    }

    #[tokio::test]
    async fn what_cannot_be_restored_says_what_to_do_and_leaves_nothing() {
        let directory = tempfile::tempdir().unwrap();
        let file = backup(directory.path(), 3);
        let home = group("eu");
        create(&home, "root", "taken", "taken");
        let restorer = restorer(Arc::<MemoryHome>::clone(&home));
        for (to, why) in [
            ("root:taken", "there already"),
            ("root", "no backup of root"),
            ("root:A", "not a path"),
            ("root:nobody:new", "no workspace root:nobody"),
        ] {
            let says = restorer.plainly(file.clone(), to).await.unwrap_err();
            assert!(says.contains(why), "{to}: {says}");
        }
        let mut bytes = std::fs::read(&file).unwrap();
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        std::fs::write(&file, &bytes).unwrap();
        assert!(restorer.plainly(file.clone(), "root:new").await.unwrap_err().contains("damaged"));
        std::fs::write(&file, Bytes::from_static(b"junk")).unwrap();
        assert!(restorer.plainly(file, "root:new").await.unwrap_err().contains("not a backup"));
        assert_eq!(home.read_local().clusters().count(), 2);
    }
}
