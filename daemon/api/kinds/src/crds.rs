//! The custom kinds of a logical cluster: those of its CustomResourceDefinitions and of its APIBindings.
//!
//! A CRD is an ordinary stored object; there is no registry beside the state. Its compiled schemas are looked up by the
//! object's key and revision. They are shared by content, so a thousand logical clusters with the same CRD hold one
//! copy. Only a request for its kinds or names compiles a CRD: catalogues are made of [outlines](crate::outline).

use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use hanse_base::id::{ClusterId, Revision};
use hanse_schema::crd::compile::Crd;
use hanse_schema::crd::status;
use hanse_schema::export::{BINDINGS, BOUND_CRDS};
use hanse_schema::kind::Kind;
use hanse_schema::metadata;
use hanse_schema::value::text;
use hanse_store::format::{WITH_CORE_CRDS, WITH_WAITING_CRDS};
use hanse_store::home::Home;
use hanse_store::key::{Key, Scope};
use hanse_store::object::Object;
use hanse_store::state::State;
use hanse_store::txn::{Operation, Precondition};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::binding::{Binding, Bindings, crd_key, crds_scope};
use crate::catalogue::Catalogue;
use crate::cluster_lock::{ClusterLock, ClusterLocks};
use crate::lookup::Lookups;
use crate::openapi::CustomKind;
use crate::outline::{ContentDigest, Outline, Schemas, StoredCrd};
use crate::stored_object::parsed;
use hanse_api_http::cache::Cache;
use hanse_api_http::limits::{CATALOGUES_CACHED, CRDS_CACHED};
use hanse_api_http::memory::{self, Part, tree_bytes};
use hanse_api_http::status::{ApiError, Subject, qualified};

/// The storage resource name of CustomResourceDefinitions.
pub const CRDS: &str = "customresourcedefinitions.apiextensions.k8s.io";

/// A kind that a logical cluster serves, and since when.
#[derive(Clone)]
pub struct ServedKind {
    /// The kind's names, schema and rules.
    pub kind: Arc<Kind>,
    /// The revision of its CRD; 0 for built-in kinds.
    pub since: Revision,
    /// The key of its CRD.
    pub crd: Option<Key>,
    /// Its CRD at `since`. After a later write it lives as long as the event of that write.
    pub(crate) stored: Weak<Object>,
    /// The digest of its CRD's content; zeros for built-in kinds.
    pub(crate) digest: ContentDigest,
}

impl ServedKind {
    /// Wraps a built-in kind, which has no CRD and is served from revision 0.
    pub fn built_in(kind: &Arc<Kind>) -> Self {
        Self { kind: Arc::clone(kind), since: Revision::default(), crd: None, stored: Weak::new(), digest: [0; 32] }
    }

    /// Whether the state has a newer revision of its CRD.
    pub fn is_outdated(&self, state: &State) -> bool {
        self.crd.as_ref().and_then(|key| state.get(key)).is_some_and(|object| object.revision() > self.since)
    }
}

/// The cached data of one CRD.
#[derive(Clone)]
struct CrdEntry {
    /// Its group and accepted names, as a partial CRD.
    holder: Arc<Value>,
    /// Its compiled kinds; `None` if it is not established.
    compiled: Option<Arc<CompiledCrd>>,
}

/// The compiled kinds of a CRD, shared by content.
struct CompiledCrd {
    digest: ContentDigest,
    kinds: Vec<Arc<Kind>>,
    /// As [`CrdEntry::holder`]. It can be shared because group and names are part of the content.
    holder: Arc<Value>,
}

/// Outlines, each with the key of its CRD.
type Outlines = Vec<(Key, Arc<Outline>)>;

/// The memory of one custom kind in a catalogue, with its discovery documents.
const CATALOGUE_KIND_BYTES: usize = 1_024;

/// The caches of CRDs, bindings and catalogues for all logical clusters.
pub struct CrdCache {
    /// By the CRD's key and revision.
    known: Cache<(Key, Revision), CrdEntry>,
    by_content: Mutex<HashMap<ContentDigest, Weak<CompiledCrd>>>,
    /// By the CRD's key and revision; `None` if it is not established.
    outlines: Cache<(Key, Revision), Option<Arc<Outline>>>,
    outlines_by_content: Cache<ContentDigest, Arc<Outline>>,
    catalogues: Cache<ContentDigest, Arc<Catalogue>>,
    /// The catalogue of a logical cluster, and the revision of the last CRD or binding change that it reflects.
    latest: Cache<ClusterId, (Revision, Arc<Catalogue>)>,
    built_in: Arc<Catalogue>,
    pub(crate) lookups: Lookups,
    /// The estimated bytes of the CRDs and catalogues that were built since the caches were last emptied.
    built_bytes: AtomicUsize,
    /// Serializes the writers of CRDs, exports and bindings in each logical cluster.
    pub writers: ClusterLocks,
}

impl Default for CrdCache {
    fn default() -> Self {
        Self {
            known: Cache::new(CRDS_CACHED),
            by_content: Mutex::new(HashMap::new()),
            outlines: Cache::new(CRDS_CACHED),
            outlines_by_content: Cache::new(CRDS_CACHED),
            catalogues: Cache::new(CATALOGUES_CACHED),
            latest: Cache::new(CATALOGUES_CACHED),
            built_in: Catalogue::built_in(),
            lookups: Lookups::default(),
            built_bytes: AtomicUsize::new(0),
            writers: ClusterLocks::default(),
        }
    }
}

impl CrdCache {
    /// The kind of a custom resource in a logical cluster.
    pub fn find(
        &self,
        state: &State,
        cluster: &ClusterId,
        (group, version, plural): (&str, &str, &str),
    ) -> Option<ServedKind> {
        self.at(state, &self.key(state, cluster, (group, plural))?, version)
    }

    /// The kind that the CRD at a key serves in a version.
    pub fn at(&self, state: &State, key: &Key, version: &str) -> Option<ServedKind> {
        self.served(key, state.get(key)?, version)
    }

    /// The kind with its schemas, for one that was [stripped](crate::view::View::stripped) of them. `None` if that
    /// revision of its CRD has left both the state and the history.
    pub fn again(&self, found: &ServedKind) -> Option<ServedKind> {
        self.served(found.crd.as_ref()?, &found.stored.upgrade()?, &found.kind.version)
    }

    fn served(&self, key: &Key, object: &Arc<Object>, version: &str) -> Option<ServedKind> {
        let compiled = self.known(key, object).compiled?;
        let kind = compiled.kinds.iter().find(|kind| kind.version == version)?;
        // The plural comes from the status, which a client can write. It must not open another resource's objects.
        if key.resource() == CRDS && key.name().split('.').next() != Some(&*kind.plural) {
            return None;
        }
        // Nor may it open a built-in resource in another version, which would bypass that kind's validation.
        if key.resource() == CRDS && hanse_schema::kinds::by_storage(&kind.group, &kind.plural).is_some() {
            return None;
        }
        Some(ServedKind {
            kind: Arc::clone(kind),
            since: object.revision(),
            crd: Some(key.clone()),
            stored: Arc::downgrade(object),
            digest: compiled.digest,
        })
    }

    /// The key of a resource's CRD, bound or local. A local CRD beside a bound one is not established.
    pub fn key(&self, state: &State, cluster: &ClusterId, (group, plural): (&str, &str)) -> Option<Key> {
        let (resource, bindings) = (qualified(group, plural), self.bindings(state, cluster));
        match bindings.serving(&resource) {
            Some(binding) => crd_key(binding.storage(&resource)?, &binding.export),
            None => crd_of(cluster, group, plural).filter(|key| state.get(key).is_some()),
        }
    }

    /// Finds a served kind, built-in or custom, by group, version and kind name.
    pub fn by_kind(
        &self,
        state: &State,
        cluster: &ClusterId,
        group: &str,
        version: &str,
        name: &str,
    ) -> Option<ServedKind> {
        if let Some(kind) = hanse_schema::kinds::by_kind(group, version, name) {
            return Some(ServedKind::built_in(kind));
        }
        self.holders(state, cluster, group, name)
            .into_iter()
            .filter_map(|holder| self.at(state, &holder.crd?, version))
            .find(|found| found.kind.group == group && found.kind.kind == name)
    }

    /// The served versions of a custom resource in a logical cluster.
    pub fn versions(&self, state: &State, cluster: &ClusterId, group: &str, plural: &str) -> Vec<Arc<Kind>> {
        let Some(key) = self.key(state, cluster, (group, plural)) else { return Vec::new() };
        let compiled = state.get(&key).and_then(|object| self.known(&key, object).compiled);
        compiled.map(|compiled| compiled.kinds.clone()).unwrap_or_default()
    }

    /// The discovery and OpenAPI documents of a logical cluster.
    ///
    /// # Errors
    /// As [`memory::reserve`], for the outlines that are not cached.
    pub fn catalogue(&self, state: &State, cluster: Option<&ClusterId>) -> Result<Arc<Catalogue>, ApiError> {
        let Some(cluster) = cluster else { return Ok(Arc::clone(&self.built_in)) };
        let bound = crds_scope().cluster.map(|all| state.last_change(&all, BOUND_CRDS)).unwrap_or_default();
        let changed = state.last_change(cluster, CRDS).max(state.last_change(cluster, BINDINGS)).max(bound);
        if let Some((at, catalogue)) = self.latest.get(cluster)
            && at == changed
        {
            return Ok(catalogue);
        }
        let keys = self.all(state, cluster);
        let catalogue = if keys.is_empty() {
            Arc::clone(&self.built_in)
        } else {
            self.catalogue_of(state, &keys, Some(&self.bindings(state, cluster)), None)?.0
        };
        self.latest.put(cluster.clone(), (changed, Arc::clone(&catalogue)));
        Ok(catalogue)
    }

    /// The schemas for the OpenAPI documents of a logical cluster's catalogue in the same state.
    ///
    /// # Errors
    /// As [`CrdCache::catalogue`].
    pub fn schemas(&self, state: &State, cluster: &ClusterId) -> Result<Schemas, ApiError> {
        Ok(self.outlines(state, &self.all(state, cluster))?.1)
    }

    /// The catalogue of these CRDs, with all built-in kinds or `only` some, and its schemas. `bindings` are those of the
    /// logical cluster: the kinds of a binding that is being deleted lose the verb `create`.
    ///
    /// # Errors
    /// As [`CrdCache::catalogue`].
    pub fn catalogue_of(
        &self,
        state: &State,
        keys: &[Key],
        bindings: Option<&Bindings>,
        only: Option<&[Arc<Kind>]>,
    ) -> Result<(Arc<Catalogue>, Schemas), ApiError> {
        let is_closed = |key: &Key| {
            let binding = bindings.and_then(|bindings| bindings.holding(key.namespace()));
            binding.is_some_and(|binding| binding.deletes && binding.export == key.name())
        };
        let (all, schemas) = self.outlines(state, keys)?;
        let names: Vec<String> = match only {
            Some(only) => only.iter().map(|kind| kind.qualified_resource()).collect(),
            None => vec!["*".to_owned()],
        };
        let digest: ContentDigest = all
            .iter()
            .fold(Sha256::new_with_prefix(names.join(" ")), |hash, (key, outline)| {
                hash.chain_update(outline.digest).chain_update([u8::from(is_closed(key))])
            })
            .finalize()
            .into();
        if let Some(catalogue) = self.catalogues.get(&digest) {
            return Ok((catalogue, schemas));
        }
        let mut kinds: Vec<CustomKind> = Vec::new();
        for (key, outline) in &all {
            if is_closed(key) {
                kinds.extend(outline.closed());
            } else {
                kinds.extend_from_slice(&outline.kinds);
            }
        }
        let catalogue = Arc::new(only.map_or_else(|| Catalogue::new(&kinds), |only| Catalogue::of_some(only, &kinds)));
        self.make_room(kinds.len() * CATALOGUE_KIND_BYTES);
        self.catalogues.put(digest, Arc::clone(&catalogue));
        Ok((catalogue, schemas))
    }

    /// The outlines and the schemas of those CRDs that are established.
    fn outlines(&self, state: &State, keys: &[Key]) -> Result<(Outlines, Schemas), ApiError> {
        let (mut all, mut stored) = (Vec::new(), HashMap::new());
        for key in keys {
            let Some(object) = state.get(key) else { continue };
            let place = (key.clone(), object.revision());
            let outline = if let Some(known) = self.outlines.get(&place) {
                known
            } else {
                let outline = self.outline(&object.text())?;
                self.outlines.put(place, outline.clone());
                outline
            };
            if let Some(outline) = outline {
                stored.insert(outline.digest, Arc::clone(object));
                all.push((key.clone(), outline));
            }
        }
        Ok((all, Schemas(Arc::new(stored))))
    }

    /// Outlines a CRD; `None` if it is not established.
    fn outline(&self, stored: &[u8]) -> Result<Option<Arc<Outline>>, ApiError> {
        let Some(crd) = StoredCrd::established(stored) else { return Ok(None) };
        let digest = crd.digest();
        if let Some(outline) = self.outlines_by_content.get(&digest) {
            return Ok(Some(outline));
        }
        let Some(skimmed) = crd.skimmed() else { return Ok(None) };
        memory::reserve(skimmed.bytes).map_err(|refusal| match refusal {
            ApiError::TooLarge(_) => ApiError::TooLarge(
                "the CRDs of this workspace have more versions and names than this server has memory to describe: \
                 delete some, or ask the operator for more memory"
                    .to_owned(),
            ),
            other => other,
        })?;
        self.make_room(skimmed.bytes);
        let outline = Arc::new(skimmed.outline(digest));
        self.outlines_by_content.put(digest, Arc::clone(&outline));
        Ok(Some(outline))
    }

    /// The keys of a logical cluster's own and bound CRDs.
    fn all(&self, state: &State, cluster: &ClusterId) -> Vec<Key> {
        let (scope, bindings) = (crds_of(cluster), self.bindings(state, cluster));
        state.list(&scope, None).map(|(key, _)| key.clone()).chain(bindings.iter().flat_map(Binding::crds)).collect()
    }

    /// The group and accepted names of the CRD at a key.
    pub fn holder(&self, state: &State, key: &Key) -> Option<Arc<Value>> {
        Some(self.known(key, state.get(key)?).holder)
    }

    /// Counts a new CRD, outline or catalogue, and empties the caches when together they exceed their part of the memory.
    fn make_room(&self, bytes: usize) {
        if self.built_bytes.fetch_add(bytes, Ordering::Relaxed) > Part::Definitions.bytes() {
            self.built_bytes.store(bytes, Ordering::Relaxed);
            self.known.clear();
            self.outlines.clear();
            self.outlines_by_content.clear();
            self.catalogues.clear();
            self.latest.clear();
        }
    }

    fn known(&self, key: &Key, object: &Object) -> CrdEntry {
        let place = (key.clone(), object.revision());
        if let Some(known) = self.known.get(&place) {
            return known;
        }
        let bytes = object.bytes();
        let compiled = self.compile(key, &bytes);
        let unserved = || {
            let crd = parsed(&bytes).unwrap_or_default();
            holder_of(&crd["spec"]["group"], &crd["status"]["acceptedNames"])
        };
        let holder = compiled.as_ref().map_or_else(unserved, |compiled| Arc::clone(&compiled.holder));
        let known = CrdEntry { holder, compiled };
        self.known.put(place, known.clone());
        known
    }

    /// Compiles a CRD; `None` if it is not established. Skips parsing the schemas if the same content is already
    /// compiled.
    fn compile(&self, key: &Key, stored: &[u8]) -> Option<Arc<CompiledCrd>> {
        let stored = StoredCrd::established(stored)?;
        let (spec, names, digest) = (stored.spec, stored.names(), stored.digest());
        let mut by_content = self.by_content.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(compiled) = by_content.get(&digest).and_then(Weak::upgrade) {
            return Some(compiled);
        }
        drop(by_content);
        self.make_room(tree_bytes(spec.get().as_bytes()));
        let mut spec = parsed(spec.get().as_bytes()).ok().filter(Value::is_object)?;
        if names.is_object() {
            spec["names"] = names.clone();
        }
        let kinds = match Crd::compile(&spec) {
            Ok(crd) => crd.kinds(),
            Err(error) => {
                tracing::error!(crd = key.name(), %error, "a stored definition cannot be compiled");
                return None;
            }
        };
        let compiled = Arc::new(CompiledCrd { digest, kinds, holder: holder_of(&spec["group"], names) });
        by_content = self.by_content.lock().unwrap_or_else(PoisonError::into_inner);
        if by_content.len() >= 2 * CRDS_CACHED {
            by_content.retain(|_, compiled| compiled.strong_count() > 0);
        }
        by_content.insert(digest, Arc::downgrade(&compiled));
        Some(compiled)
    }

    /// Computes the status of a CRD that is about to be stored, so that the commit that creates it also establishes it.
    /// Does nothing for other kinds.
    ///
    /// # Errors
    /// 503: the linearizable read of the other CRDs failed. 403, in an older format: an APIBinding binds the resource,
    /// or it is in the core group.
    pub async fn compute_status(
        &self,
        home: &dyn Home,
        now: &str,
        cluster: Option<&ClusterId>,
        kind: &Kind,
        crd: &mut Value,
    ) -> Result<StatusCommit, ApiError> {
        let Some(cluster) = cluster.filter(|_| is_crd(kind)) else { return Ok(StatusCommit::default()) };
        let lock = self.writers.take(cluster).await;
        let state = home.read_linearizable().await?;
        let own = metadata::name(crd).to_owned();
        let group = crd["spec"]["group"].as_str().unwrap_or_default().to_owned();
        if group.is_empty() && state.format() < WITH_CORE_CRDS {
            let why = "a CRD in the core group needs the upgrade of this region to be finalized";
            return Err(ApiError::forbidden(Subject::new(&kind.group, &kind.plural, &own), why));
        }
        // A binding holds its plural also while the group lacks its bound CRD.
        let plural = &crd["spec"]["names"]["plural"];
        let is_bound = self.bindings(&state, cluster).serving(&qualified(&group, text(plural))).is_some();
        if is_bound && state.format() < WITH_WAITING_CRDS {
            let why = "cannot create because resource is bound by an APIBinding";
            return Err(ApiError::forbidden(Subject::new(&kind.group, &kind.plural, &own), why));
        }
        let bound = is_bound.then(|| holder_of(&crd["spec"]["group"], &json!({"plural": plural})));
        let is_other = |key: &Key| key.resource() != CRDS || key.name() != own;
        let holders: Vec<_> = status::names_in(&crd["spec"]["names"])
            .flat_map(|name| self.holders(&state, cluster, &group, name))
            .filter(|holder| holder.crd.as_ref().is_none_or(is_other))
            .collect();
        status::update(crd, holders.iter().map(|holder| &*holder.names).chain(bound.as_deref()), now);
        Ok(StatusCommit {
            conditions: names_unchanged(&state, cluster).into(),
            operations: Vec::new(),
            lock: Some(lock),
        })
    }
}

/// Preconditions that hold while no CRD or binding of the logical cluster changes, so that no resource name is taken or
/// released.
pub fn names_unchanged(state: &State, cluster: &ClusterId) -> [Precondition; 2] {
    [CRDS, BINDINGS].map(|resource| Precondition::ResourceUnchanged {
        cluster: cluster.clone(),
        resource: resource.to_owned(),
        since: state.revision(),
    })
}

/// A CRD's group and accepted names, as a partial CRD.
fn holder_of(group: &Value, names: &Value) -> Arc<Value> {
    Arc::new(json!({"spec": {"group": group}, "status": {"acceptedNames": names}}))
}

/// The key of a custom resource's CRD. `None` for names that no CRD can have.
pub fn crd_of(cluster: &ClusterId, group: &str, plural: &str) -> Option<Key> {
    Key::new(CRDS, cluster, "", &hanse_schema::crd::name::of(group, plural)?).ok()
}

/// The storage scope of a logical cluster's CRDs.
pub(crate) fn crds_of(cluster: &ClusterId) -> Scope {
    Scope { resource: CRDS.to_owned(), cluster: Some(cluster.clone()), namespace: None }
}

/// Whether the kind is CustomResourceDefinition.
pub fn is_crd(kind: &Kind) -> bool {
    kind.group == "apiextensions.k8s.io" && kind.plural == "customresourcedefinitions"
}

/// The additions to a transaction that stores an object with its computed status.
#[derive(Default)]
pub struct StatusCommit {
    /// Preconditions that no concurrent write has taken names.
    pub conditions: Vec<Precondition>,
    /// Additional writes in the same commit.
    pub operations: Vec<Operation>,
    /// Must be held until the CRD is stored, so that the next CRD writer on this daemon sees it.
    pub lock: Option<ClusterLock>,
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use hanse_api_egress::address::AddressRules;
    use hanse_api_egress::{Egress, HttpsEgress};
    use hanse_api_http::memory::{self, Account, Pool};
    use hanse_base::id::{ClusterId, GroupId};
    use hanse_base::random::{Random, SystemRandom};
    use hanse_schema::crd::status;
    use hanse_schema::selector::field::Selector;
    use hanse_store::home::Home;
    use hanse_store::memory::MemoryHome;
    use hanse_store::object::Draft;
    use hanse_store::txn::{Operation, Outcome, Txn};
    use serde_json::{Value, json};

    use super::{CrdCache, crd_of};
    use crate::conversion::Converter;
    use crate::view::View;

    const GROUP: &str = "example.com";
    const NOW: &str = "2026-01-01T00:00:00Z";

    fn crd(plural: &str, kind: &str) -> Value {
        let schema = json!({"openAPIV3Schema": {"type": "object"}});
        json!({
            "metadata": {"name": format!("{plural}.{GROUP}")},
            "spec": {
                "group": GROUP, "scope": "Namespaced", "conversion": {"strategy": "None"},
                "names": {"plural": plural, "singular": plural, "kind": kind, "listKind": format!("{kind}List")},
                "versions": [{"name": "v1", "served": true, "storage": true, "schema": schema}],
            },
        })
    }

    #[tokio::test]
    async fn discovery_compiles_no_crd_and_a_write_or_request_only_those_that_it_names() {
        let (home, cluster) = (MemoryHome::new(GroupId::new("eu").unwrap()), ClusterId::new("system:test").unwrap());
        for number in 0..100 {
            let plural = format!("kind{number}s");
            let mut stored = crd(&plural, &format!("Kind{number}"));
            status::update(&mut stored, std::iter::empty(), NOW);
            let put = Operation::Put(crd_of(&cluster, GROUP, &plural).unwrap(), Draft::of(&stored).unwrap());
            let outcomes = home.apply(&[Txn { time_ms: 0, preconditions: Vec::new(), operations: vec![put] }]);
            assert!(matches!(outcomes[0], Outcome::Done { .. }), "{outcomes:?}");
        }
        let crds = CrdCache::default();
        let compiled = || crds.by_content.lock().unwrap().len();
        let within = |pool_bytes: usize| {
            let charge = Pool::new(pool_bytes, "requests").charge(&Account::default(), &Account::default());
            let catalogue = memory::sync_scope(Some(charge), || crds.catalogue(&home.read_local(), Some(&cluster)));
            catalogue.err().map(|refusal| refusal.code())
        };
        assert_eq!([within(64 << 10), within(2 << 20), within(64 << 10)], [Some(413), None, None]);
        assert_eq!(compiled(), 0);
        let of_crds = hanse_schema::kinds::by_kind("apiextensions.k8s.io", "v1", "CustomResourceDefinition").unwrap();
        for (kind, is_free, count) in [("Other", true, 0), ("Kind7", false, 1)] {
            let mut new = crd("others", kind);
            crds.compute_status(&*home, NOW, Some(&cluster), of_crds, &mut new).await.unwrap();
            assert_eq!((status::is_true(&new, status::ESTABLISHED), compiled()), (is_free, count));
        }
        let state = home.read_local();
        assert!(crds.find(&state, &cluster, (GROUP, "v1", "kind50s")).is_some());
        assert!(crds.by_kind(&state, &cluster, GROUP, "v1", "Kind60").is_some());
        assert_eq!(compiled(), 3);
    }

    #[tokio::test]
    async fn what_a_watch_keeps_holds_no_schema_and_outlives_the_cache_and_the_crd() {
        let (home, cluster) = (MemoryHome::new(GroupId::new("eu").unwrap()), ClusterId::new("system:test").unwrap());
        let apply = |operation| {
            let outcomes = home.apply(&[Txn { time_ms: 0, preconditions: Vec::new(), operations: vec![operation] }]);
            assert!(matches!(outcomes[0], Outcome::Done { .. }), "{outcomes:?}");
        };
        let (key, mut stored) = (crd_of(&cluster, GROUP, "cats").unwrap(), crd("cats", "Cat"));
        status::update(&mut stored, std::iter::empty(), NOW);
        apply(Operation::Put(key.clone(), Draft::of(&stored).unwrap()));
        let crds = CrdCache::default();
        let found = crds.at(&home.read_local(), &key, "v1").unwrap();
        let schema = Arc::downgrade(&found.kind.custom().unwrap().schema);
        let egress: Arc<dyn Egress> = Arc::new(HttpsEgress::new(AddressRules::default()));
        let random: Arc<dyn Random> = Arc::new(SystemRandom);
        let _selector = Selector::parse(&found.kind, "metadata.name=a").unwrap();
        let mut view = View::new(found, Converter::new(&egress, &random, None)).stripped();
        crds.known.clear();
        assert_eq!(schema.strong_count(), 0);
        assert!(view.renew(&crds.at(&home.read_local(), &key, "v1").unwrap()));
        apply(Operation::Delete(key));
        crds.known.clear();
        assert_eq!((view.kind().columns.len(), view.whole(&crds).unwrap().kind().columns.len()), (0, 2));
    }
}
