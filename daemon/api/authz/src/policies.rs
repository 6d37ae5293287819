//! Loads and caches the policy of a logical cluster. The source is the local replica, the home in another region, or
//! the local copy of that home's publications.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use hanse_base::clock::Clock;
use hanse_base::id::{ClusterId, GroupId, Revision};
use hanse_base::mutant::Mutant;
use hanse_store::key::Key;
use hanse_store::object::Object;
use hanse_store::state::State;
use hanse_store::transit::PARCEL_PREFIX;
use serde_json::Value;

use crate::decision::Rights;
use crate::policy::{Entry, Policy, ROLE_BINDINGS, ROLES};
use hanse_api_authn::user::User;
use hanse_api_http::cache::Cache;
use hanse_api_http::federation::Federation;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::logical_cluster::{self, LOGICAL_CLUSTERS};
use hanse_api_publication::copy;
use hanse_api_publication::excerpt::{DECIDING, excerpt, published, scope};
use hanse_api_publication::lag::Lags;
use hanse_api_publication::message::{PublicationError, PublicationRequest, ask};
use hanse_api_publication::stay::{self, Stay};

/// Capacity of the caches of parsed policies, in logical clusters. An evicted policy is parsed again on its next use.
const POLICIES_CACHED: usize = 8_192;
/// Timeout for fetching from the home when the local copy is usable.
const HOME_TIMEOUT: Duration = Duration::from_millis(1_500);
/// The most groups that one fetch asks, each the heir of the one before.
const HOMES_ASKED_MAX: usize = 4;

/// The required freshness of a policy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Freshness {
    /// Read from the local replica, which may lag slightly, like the caches of kube-apiserver.
    Local,
    /// Includes every write that the home has acknowledged, if the home is reachable.
    Newest,
}

/// The policies of all logical clusters. One for each daemon.
pub struct RbacCache {
    pub(crate) federation: Arc<dyn Federation>,
    clock: Arc<dyn Clock>,
    copy_age_max: Duration,
    /// Tracks how far the local copies of other groups' publications are behind.
    pub lags: Arc<Lags>,
    held: Cache<ClusterId, Arc<LocalPolicy>>,
    /// Policies fetched from other homes, each with that home and its revision there.
    fetched: Cache<ClusterId, (GroupId, Revision, Arc<Policy>)>,
}

/// A policy built from the local replica's objects.
struct LocalPolicy {
    policy: Arc<Policy>,
    /// The group whose copy it was built from.
    copy: Option<GroupId>,
    /// The revision of the last change to its source resources.
    changed: Revision,
    /// A state revision at which it is known to be current.
    checked: AtomicU64,
    /// Its parsed objects by revision. No two objects share a revision.
    entries: HashMap<Revision, Entry>,
}

impl RbacCache {
    /// Creates an empty cache. `copy_age_max` limits the age of the copies that it uses for other regions' policies.
    pub fn new(federation: Arc<dyn Federation>, clock: Arc<dyn Clock>, copy_age_max: Duration) -> Self {
        Self {
            federation,
            clock,
            copy_age_max,
            lags: Arc::default(),
            held: Cache::new(POLICIES_CACHED),
            fetched: Cache::new(POLICIES_CACHED),
        }
    }

    /// Decides with the policy of the logical cluster's home. If the home is local, only a denial costs a linearizable
    /// read, which makes a grant effective as soon as it is acknowledged.
    ///
    /// # Errors
    /// The error of `decide`, or those of [`RbacCache::of`].
    pub async fn decide<T>(
        &self,
        cluster: &ClusterId,
        user: &User,
        decide: impl Fn(&Rights<'_>) -> Result<T, ApiError>,
    ) -> Result<T, ApiError> {
        let view = self.federation.local().read_local();
        if view.home_of(cluster) == Some(view.group())
            && stay::authority(&view, cluster).is_none()
            && let Ok(decided) = decide(&Rights::of(user, &self.held(&view, cluster)))
        {
            return Ok(decided);
        }
        let policy = Box::pin(self.of(cluster, user, Freshness::Newest)).await?;
        decide(&Rights::of(user, &policy))
    }

    /// Like [`RbacCache::decide`], but a copy that is not behind may allow, so requests for an export do not wait for
    /// the provider's region.
    pub async fn decide_nearby<T>(
        &self,
        cluster: &ClusterId,
        user: &User,
        decide: impl Fn(&Rights<'_>) -> Result<T, ApiError>,
    ) -> Result<T, ApiError> {
        if let Ok(decided) = decide(&Rights::of(user, &*self.of(cluster, user, Freshness::Local).await?)) {
            return Ok(decided);
        }
        decide(&Rights::of(user, &*self.of(cluster, user, Freshness::Newest).await?))
    }

    /// Returns the policy of a logical cluster for a request of this user.
    ///
    /// # Errors
    /// 503: the home is unreachable, and the copy is too old or incomplete. Administrators need no grants, so any copy
    /// suffices for them.
    pub async fn of(&self, cluster: &ClusterId, user: &User, freshness: Freshness) -> Result<Arc<Policy>, ApiError> {
        let home = self.federation.local();
        let view = home.read_local();
        let Some(group) = stay::authority(&view, cluster) else {
            let state = if freshness == Freshness::Local { view } else { home.read_linearizable().await? };
            return Ok(self.held(&state, cluster));
        };
        if !user.is_administrator() {
            if let Err(why) = self.expect_usable(&view, group, cluster) {
                return self.fetch(group, cluster).await.or(Err(why));
            }
            if self.must_ask_about(&view, group, cluster) {
                return match self.fetch(group, cluster).await {
                    Err(PublicationError::Refused(why)) => Err(ApiError::Unavailable(format!(
                        "the copy of the access rules is behind, and region {group:?} does not send them: {why}; please try again"
                    ))),
                    Err(_) => self.expect_young(&view, group).map(|()| self.held(&home.read_local(), cluster)),
                    Ok(policy) => Ok(policy),
                };
            }
        }
        if freshness == Freshness::Newest
            && self.reaches(group)
            && let Ok(Ok(policy)) = tokio::time::timeout(HOME_TIMEOUT, self.fetch(group, cluster)).await
        {
            return Ok(policy);
        }
        Ok(self.held(&view, cluster))
    }

    /// Whether a daemon of the group can be reached.
    pub fn reaches(&self, group: &GroupId) -> bool {
        self.federation.regions().iter().any(|region| region.group == *group && region.reachable)
    }

    /// Whether the copy of a group's publications is behind and that group is reachable.
    pub fn must_ask_home(&self, state: &State, group: &GroupId) -> bool {
        !Mutant::StaleCopyDecides.lives() && self.lags.is_behind(state, group) && self.reaches(group)
    }

    /// Like [`RbacCache::must_ask_home`] for one logical cluster, of which this region may have only an earlier stay.
    pub fn must_ask_about(&self, state: &State, group: &GroupId, cluster: &ClusterId) -> bool {
        self.must_ask_home(state, group) || !Stay::of(state, cluster).is_current && self.reaches(group)
    }

    /// Checks that the copy of a logical cluster may be used for decisions while its home is unreachable.
    ///
    /// # Errors
    /// 503: the copy is too old or incomplete.
    pub fn expect_usable(&self, state: &State, group: &GroupId, cluster: &ClusterId) -> Result<(), ApiError> {
        self.expect_young(state, group)?;
        if copy::is_whole(state, cluster) {
            return Ok(());
        }
        Err(ApiError::OutOfReach(format!(
            "region {group:?} is out of reach, and this region had no room for the access rules of the workspace, or no time to copy them: try again when it is back"
        )))
    }

    /// Checks that the copy of another group's publications is recent enough for decisions.
    ///
    /// # Errors
    /// 503, with the age of the copy.
    pub fn expect_young(&self, state: &State, group: &GroupId) -> Result<(), ApiError> {
        let copy = match copy::age(state, group, self.clock.wall_ms()) {
            Some(age) if age <= self.copy_age_max => return Ok(()),
            Some(age) => format!(
                "the copy of its access rules is {} s old, the limit is {} s",
                age.as_secs(),
                self.copy_age_max.as_secs()
            ),
            None => "this region has no copy of its access rules yet".to_owned(),
        };
        Err(ApiError::OutOfReach(format!("region {group:?} is out of reach, and {copy}: try again when it is back")))
    }

    /// Returns the policy according to a state of the local group: from the logical cluster's own objects, or from
    /// their copies, however old.
    pub fn held(&self, state: &State, cluster: &ClusterId) -> Arc<Policy> {
        let (before, now) = (self.held.get(cluster), state.revision().0);
        let Stay { copy: elsewhere, is_current, .. } = Stay::of(state, cluster);
        let before = before.filter(|held| held.copy.as_ref() == elsewhere);
        if let Some(held) = before.as_ref().filter(|held| held.checked.load(Ordering::Relaxed) == now) {
            return Arc::clone(&held.policy);
        }
        let resources = DECIDING.into_iter().chain([ROLES, ROLE_BINDINGS]);
        let changed = match elsewhere {
            Some(group) => copy::last_change(state, group),
            None => resources.clone().map(|resource| state.last_change(cluster, resource)).max().unwrap_or_default(),
        };
        if let Some(held) = before.as_ref().filter(|held| held.changed == changed) {
            held.checked.store(now, Ordering::Relaxed);
            return Arc::clone(&held.policy);
        }
        let mut entries = Vec::new();
        for resource in resources {
            let scope = match elsewhere {
                Some(group) => copy::scope(group, resource, Some(cluster)),
                None if !is_current && resource == LOGICAL_CLUSTERS => {
                    scope(&format!("{PARCEL_PREFIX}{resource}"), Some(cluster))
                }
                None => scope(resource, Some(cluster)),
            };
            for (key, object) in state.list(&scope, None) {
                let known = before.as_ref().and_then(|held| held.entries.get(&object.revision())).cloned();
                let namespace = if elsewhere.is_some() { "" } else { key.namespace() };
                entries.extend(
                    known
                        .or_else(|| parse(state, key, resource, namespace, object))
                        .map(|entry| (object.revision(), entry)),
                );
            }
        }
        let policy = Arc::new(Policy::new(cluster.clone(), entries.iter().map(|(_, entry)| entry.clone())));
        let held = LocalPolicy {
            policy: Arc::clone(&policy),
            copy: elsewhere.cloned(),
            changed,
            checked: now.into(),
            entries: entries.into_iter().collect(),
        };
        self.held.put(cluster.clone(), Arc::new(held));
        policy
    }

    /// Fetches the policy from the home, which sends the objects only if they have changed since the last fetch. A
    /// former home names its heir instead.
    async fn fetch(&self, group: &GroupId, cluster: &ClusterId) -> Result<Arc<Policy>, PublicationError> {
        let (home, mut group) = (self.federation.local(), group.clone());
        for _ in 0..HOMES_ASKED_MAX {
            if group == *home.group() {
                match stay::opened(&**home, cluster).await {
                    Ok(state) if state.cluster(cluster).is_some() => return Ok(self.held(&state, cluster)),
                    _ => break,
                }
            }
            let before = self.fetched.get(cluster).filter(|(from, ..)| *from == group);
            let known = before.as_ref().map(|(_, revision, _)| *revision);
            let question = PublicationRequest::Cluster { cluster: cluster.clone(), known };
            let mut page = ask(&*self.federation, &group, &question).await?;
            if let Some(heir) = page.heir.take() {
                group = heir;
                continue;
            }
            if let Some((.., policy)) = before.filter(|_| known == Some(page.revision)) {
                return Ok(policy);
            }
            let entries =
                page.items.into_iter().filter_map(|item| Some(Entry::of(published(&item.resource)?, "", item.object?)));
            let policy = Arc::new(Policy::new(cluster.clone(), entries));
            self.fetched.put(cluster.clone(), (group, page.revision, Arc::clone(&policy)));
            return Ok(policy);
        }
        Err(PublicationError::Unavailable("the workspace is between two regions".to_owned()))
    }
}

fn parse(state: &State, key: &Key, resource: &'static str, namespace: &str, object: &Object) -> Option<Entry> {
    let object: Value = match key.resource().trim_start_matches(PARCEL_PREFIX) {
        LOGICAL_CLUSTERS => excerpt(state, &logical_cluster::key(&key.cluster())?, object)?,
        _ => serde_json::from_slice(&object.bytes()).ok()?,
    };
    Some(Entry::of(resource, namespace, object))
}
