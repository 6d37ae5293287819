//! The users and issuers that the home of `root` has lost, and that other regions' copies have.
//!
//! A copy gives nobody access, so a comparison only notes them. An administrator takes them back.

use std::collections::{BTreeMap, BTreeSet};

use hanse_base::id::GroupId;
use hanse_schema::decode::FieldValidation;
use hanse_schema::decode::object::redecode;
use hanse_schema::kinds::by_storage;
use hanse_schema::people::GROUP;
use hanse_schema::value::{text, texts};
use hanse_schema::{metadata, validate};
use hanse_store::key::{Key, Scope};
use hanse_store::published::{ISSUERS, PEOPLE};
use hanse_store::record;
use hanse_store::state::State;
use hanse_store::txn::{Operation, Precondition};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::error::{RevocationError, commit};
use crate::narrowing::{Change, narrow};
use hanse_api_context::services::Services;
use hanse_api_http::federation::locate::root;
use hanse_api_kinds::binding::hashed;
use hanse_api_kinds::stored_object::{self, annotate_cluster};
use hanse_api_publication::removal;

/// The kind of the records.
const KIND: &str = "lost-people";
/// Beyond this many records, a comparison notes no further ones. A federation has about half as many users.
const RECORDS_MAX: u64 = 21_000;
/// A larger object is no user and no issuer that a daemon has published.
const OBJECT_BYTES_MAX: usize = 128 << 10;
/// The most objects in one transaction.
const BATCH_MAX: usize = 64;

/// The record of one object, by its uid.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Noted {
    resource: String,
    /// The published fields, narrowed to what all copies give.
    object: Value,
    regions: BTreeSet<GroupId>,
}

/// A user or an issuer that an administrator can take back.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct LostPerson {
    /// `user` or `issuer`.
    pub kind: &'static str,
    /// Its name.
    pub name: String,
    /// The groups of a user.
    pub groups: Vec<String>,
    /// The URL of an issuer.
    pub url: Option<String>,
    /// The regions whose copies had it.
    pub regions: BTreeSet<GroupId>,
}

impl Noted {
    fn key(&self) -> Option<Key> {
        Key::new(&self.resource, &root(), "", metadata::name(&self.object)).ok()
    }

    /// The object that has its name now.
    fn holder(&self, state: &State) -> Option<Value> {
        let holder = stored_object::parsed(&state.get(&self.key()?)?.bytes()).ok()?;
        (!removal::has_ended(state, &holder)).then_some(holder)
    }

    /// What can come back: `None` if somebody has removed it, or has taken its name. A user without a token, as a
    /// manifest creates one, takes no name, and only narrows it.
    fn if_missing(mut self, state: &State) -> Option<Self> {
        (!removal::has_ended(state, &self.object)).then_some(())?;
        let Some(mut holder) = self.holder(state) else { return Some(self) };
        (has_token(&self.object) && !has_token(&holder) && self.resource != ISSUERS).then_some(())?;

        holder["metadata"]["uid"] = metadata::uid(&self.object).into();
        let narrowing = narrow(&self.key()?, Some(&self.object), Some(&holder));
        if let Some(Change::Replace(narrowed)) = narrowing.map(|found| found.change) {
            self.object = narrowed;
        }
        Some(self)
    }

    fn shown(&self) -> LostPerson {
        let spec = &self.object["spec"];
        LostPerson {
            kind: if self.resource == ISSUERS { "issuer" } else { "user" },
            name: metadata::name(&self.object).to_owned(),
            groups: texts(&spec["groups"]),
            url: spec["issuer"]["url"].as_str().map(str::to_owned),
            regions: self.regions.clone(),
        }
    }

    /// The object to store, if it is valid. It keeps its uid, which a removal in an absent region may name.
    fn restored(&self, services: &Services) -> Result<Value, String> {
        let plural = self.resource.split('.').next().unwrap_or_default();
        let kind = by_storage(GROUP, plural).ok_or("its kind is unknown")?;
        let identity = ["name", "uid", "creationTimestamp"].map(|field| (field, metadata::text(&self.object, field)));
        let object = json!({
            "apiVersion": kind.api_version(), "kind": kind.kind, "metadata": Value::from_iter(identity),
            "spec": self.object["spec"],
        });

        let mut object = redecode(kind, &object, FieldValidation::Ignore).map_err(|error| error.to_string())?.value;
        if let Some(cause) = validate::create(kind, &object).first() {
            return Err(cause.to_string());
        }
        if self.resource == ISSUERS {
            services.people.check(&object)?;
        }
        annotate_cluster(&mut object, &root());
        Ok(object)
    }
}

pub(crate) fn scope() -> Scope {
    record::scope(KIND)
}

/// The operation that notes the copy of an object that `root` lacks. An older copy may have one that was removed since.
pub(crate) fn note(
    state: &State,
    key: &Key,
    copy: Option<&Value>,
    witness: &GroupId,
    is_copy_newer: bool,
) -> Option<Operation> {
    let copy = copy.filter(|copy| is_copy_newer && metadata::name(copy) == key.name())?;
    let record_key =
        record::key(KIND, &hashed(&format!("{} {}", metadata::uid(copy), text(&copy["spec"]["tokenHash"]))));
    let mut noted = match state.get(&record_key).and_then(|object| record::decode::<Noted>(object)) {
        Some(noted) => noted,
        None if state.count(&scope()) >= RECORDS_MAX || copy.to_string().len() > OBJECT_BYTES_MAX => return None,
        None => Noted { resource: key.resource().to_owned(), object: copy.clone(), regions: BTreeSet::new() },
    };

    if let Some(Change::Replace(narrowed)) = narrow(key, Some(&noted.object), Some(copy)).map(|found| found.change) {
        noted.object = narrowed;
    }
    noted.regions.insert(witness.clone());
    let stored_uid = state.get(key).and_then(|object| object.uid());
    (stored_uid.as_deref() != Some(metadata::uid(copy))).then(|| record::put(&record_key, &noted))
}

fn missing(state: &State) -> Vec<(Key, Noted)> {
    let scope = scope();
    let all = state.list(&scope, None).filter_map(|(key, object)| Some((key, record::decode::<Noted>(object)?)));
    let people = all.filter(|(_, noted)| PEOPLE.contains(&&*noted.resource));
    people.filter_map(|(key, noted)| Some((key.clone(), noted.if_missing(state)?))).collect()
}

fn has_token(user: &Value) -> bool {
    !text(&user["spec"]["tokenHash"]).is_empty()
}

/// The lost user or issuer of this name, so that an administrator can remove it.
#[must_use]
pub fn find(state: &State, resource: &str, name: &str) -> Option<Value> {
    let mut all = missing(state).into_iter().map(|(_, noted)| noted);
    all.find(|noted| noted.resource == resource && metadata::name(&noted.object) == name).map(|noted| noted.object)
}

/// The noted users and issuers, by their uids. Some may be back, or have been removed.
pub(crate) fn noted_by_uid(state: &State) -> BTreeMap<String, Value> {
    let records = scope();
    let noted = state.list(&records, None).filter_map(|(_, object)| record::decode::<Noted>(object));
    noted.map(|noted| (metadata::uid(&noted.object).to_owned(), noted.object)).collect()
}

/// All that an administrator can take back.
pub(crate) fn all(state: &State) -> Vec<LostPerson> {
    let mut all: Vec<LostPerson> = missing(state).iter().map(|(_, noted)| noted.shown()).collect();
    all.sort();
    all
}

/// The result of [`take_back`].
#[derive(Debug, Default, Serialize)]
pub struct TakenBack {
    /// Those that count again.
    pub restored: Vec<LostPerson>,
    /// The names that were left out, each with the reason.
    pub skipped: Vec<(String, String)>,
}

/// Stores the noted objects of these names in `root`, or all of them.
///
/// # Errors
/// The group is unavailable, or a name was not noted.
pub async fn take_back(services: &Services, names: &[String], is_dry_run: bool) -> Result<TakenBack, RevocationError> {
    let state = services.federation.local().read_linearizable().await?;
    let mut missing = missing(&state);
    let is_noted = |name: &&String| missing.iter().any(|(_, noted)| metadata::name(&noted.object) == *name);
    if let Some(name) = names.iter().find(|name| !is_noted(name)) {
        let advice = "`hanse user restore --dry-run` lists those that it had";
        return Err(RevocationError::Invalid(format!("no other region had a lost user or issuer {name:?}: {advice}")));
    }
    missing.retain(|(_, noted)| names.is_empty() || names.iter().any(|name| name == metadata::name(&noted.object)));
    missing.sort_by_cached_key(|(_, noted)| noted.shown());

    let mut result = TakenBack::default();
    let mut writes = Vec::new();
    for same_name in missing.chunk_by(|(_, one), (_, other)| one.key() == other.key()) {
        let [(record_key, noted), others @ ..] = same_name else { continue };
        let object = match others {
            [] => noted.restored(services),
            _ => Err("the regions had different ones of this name: add it anew".to_owned()),
        };
        let draft = object.and_then(|object| stored_object::draft(&object).map_err(|failure| failure.message()));
        match (draft, noted.key()) {
            (Ok(draft), Some(key)) => {
                let unchanged = record::unchanged(&state, &key);
                writes.push((unchanged, [Operation::Put(key, draft), Operation::Delete(record_key.clone())]));
                result.restored.push(noted.shown());
            }
            (draft, _) => result.skipped.push((noted.shown().name, draft.err().unwrap_or_default())),
        }
    }

    for batch in writes.chunks(BATCH_MAX).filter(|_| !is_dry_run) {
        let (mut preconditions, operations): (Vec<_>, Vec<_>) = batch.iter().cloned().unzip();
        preconditions.push(Precondition::ClusterHome(root()));
        commit(services, preconditions, operations.concat()).await?;
    }
    Ok(result)
}
