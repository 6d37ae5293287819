//! Loads and caches the policy of a logical cluster. The source is the local replica, the home in another region, or
//! the local copy of that home's publications.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use hanse_base::clock::Clock;
use hanse_base::id::{ClusterId, GroupId, Revision};
use hanse_base::mutant::Mutant;
use hanse_store::state::State;

use crate::cache::SizedCache;
use crate::decision::Rights;
use crate::local::{LocalPolicy, Source};
use crate::policy::{Policy, SHARED};
use crate::rule::RBAC;
use crate::subjects::SubjectIndex;
use hanse_api_authn::user::User;
use hanse_api_http::federation::Federation;
use hanse_api_http::status::ApiError;
use hanse_api_publication::copy;
use hanse_api_publication::excerpt::published;
use hanse_api_publication::lag::Lags;
use hanse_api_publication::message::{PublicationError, PublicationRequest, ask};
use hanse_api_publication::stay::{self, Stay};

/// The local replica's parsed policies may take this part of the daemon's memory, and fetched ones a quarter as much.
/// An evicted policy is parsed again on its next use.
const MEMORY_DIVISOR: u64 = 32;
/// The memory that is assumed for a daemon without a known limit.
const MEMORY_ASSUMED: u64 = 8 << 30;
/// Timeout for fetching from the home when the local copy is usable.
pub(crate) const HOME_TIMEOUT: Duration = Duration::from_millis(1_500);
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
    held: SizedCache<Arc<LocalPolicy>>,
    /// Policies fetched from other homes, each with that home and its revision there.
    fetched: SizedCache<(GroupId, Revision, Arc<Policy>)>,
    pub(crate) subjects: tokio::sync::Mutex<SubjectIndex>,
}

impl RbacCache {
    /// Creates an empty cache. `copy_age_max` limits the age of the copies that it uses for other regions' policies.
    pub fn new(federation: Arc<dyn Federation>, clock: Arc<dyn Clock>, copy_age_max: Duration) -> Self {
        let memory = federation.local().memory().limit.unwrap_or(MEMORY_ASSUMED);
        let bytes_max = usize::try_from(memory / MEMORY_DIVISOR).unwrap_or(usize::MAX);
        Self {
            federation,
            clock,
            copy_age_max,
            lags: Arc::default(),
            held: SizedCache::new(bytes_max),
            fetched: SizedCache::new(bytes_max / 4),
            subjects: tokio::sync::Mutex::default(),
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
        self.with_shared(state, self.own(state, cluster))
    }

    /// Like [`RbacCache::held`], for a caller that gives access by it without asking the home. `None` if the copy has
    /// left out a change: it then keeps the old version of a binding that may be revoked.
    pub fn held_whole(&self, state: &State, cluster: &ClusterId) -> Option<Arc<Policy>> {
        let lacks_changes = |group| copy::left_out_of(state, group, cluster) > 0 && !copy::is_whole(state, cluster);
        (!state.home_of(cluster).is_some_and(lacks_changes)).then(|| self.held(state, cluster))
    }

    /// The policy of this region's `system:admin`, if that has roles or bindings.
    pub(crate) fn shared(&self, state: &State) -> Option<Arc<Policy>> {
        static ID: LazyLock<Option<ClusterId>> = LazyLock::new(|| ClusterId::new(SHARED).ok());
        let has_rbac = |id: &&ClusterId| state.cluster_resources(id).any(|resource| resource.ends_with(RBAC));
        ID.as_ref().filter(has_rbac).map(|id| self.own(state, id))
    }

    fn with_shared(&self, state: &State, policy: Arc<Policy>) -> Arc<Policy> {
        match self.shared(state).filter(|shared| shared.cluster != policy.cluster) {
            Some(shared) => Arc::new(policy.with_shared(shared)),
            None => policy,
        }
    }

    /// Like [`RbacCache::held`], without the roles and bindings of `system:admin`.
    fn own(&self, state: &State, cluster: &ClusterId) -> Arc<Policy> {
        let source = Source::of(state, cluster);
        let before = self.held.get(cluster).filter(|held| held.source == source);
        if let Some(held) = before.as_ref().filter(|held| held.holds_in(state)) {
            return Arc::clone(&held.policy);
        }
        let updated = before.as_ref().and_then(|held| held.updated(state, &self.federation.local().read_local()));
        let held = updated.unwrap_or_else(|| LocalPolicy::build(state, cluster, source));
        let policy = Arc::clone(&held.policy);
        if before.is_none_or(|before| before.checked() <= state.revision()) {
            self.held.put(cluster, Arc::new(held), policy.bytes());
        }
        policy
    }

    /// Fetches the policy from the home, which sends the objects that have changed since the last fetch, or else all.
    /// A former home names its heir instead.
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
            let question = PublicationRequest::Cluster { cluster: cluster.clone(), known, partial: true };
            let mut page = ask(&*self.federation, &group, &question).await?;
            if let Some(heir) = page.heir.take() {
                group = heir;
                continue;
            }
            let mut policy = match before {
                Some((.., policy)) if known == Some(page.revision) => {
                    return Ok(self.with_shared(&home.read_local(), policy));
                }
                Some((.., policy)) if page.partial => Policy::clone(&policy),
                _ => Policy::new(cluster.clone()),
            };
            for item in page.items.into_iter().filter(|item| published(&item.resource).is_some()) {
                policy.set(&item.resource, "", &item.name, item.object);
            }
            let policy = Arc::new(policy);
            self.fetched.put(cluster, (group, page.revision, Arc::clone(&policy)), policy.bytes());
            return Ok(self.with_shared(&home.read_local(), policy));
        }
        Err(PublicationError::Unavailable("the workspace is between two regions".to_owned()))
    }
}
