//! What goes on when the copy of an unreachable region is past its age limit, or has never arrived.
//!
//! The limit bounds how long a revoked grant can stay in force, so the grants in the copy end. Three things do not, or
//! the loss of the founding region would stop all others:
//!
//! - Definitions, such as types and exports. They grant nothing.
//! - The permission to use the types and to bind the exports that are built in. It opens no data of the lost region, and
//!   serves only a user who has a current grant in a live workspace. The last copy decides, so a restriction stays.
//! - The default bindings at the host, such as that of `system:monitoring`. They are defined in code, not copied.
//!
//! Without any copy, the policy of `root` consists of its defaults.

use std::sync::Arc;

use hanse_base::id::ClusterId;
use hanse_schema::metadata;
use hanse_store::state::ROOT;

use crate::decision::Rights;
use crate::policies::{Freshness, RbacCache};
use crate::policy::Policy;
use crate::rule::{Action, TENANCY};
use hanse_api_authn::user::User;
use hanse_api_http::federation::locate::root;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::workspace_type::{BUILT_IN, SYSTEM_EXPORTS};
use hanse_api_publication::{copy, stay};

/// The newest policy of a logical cluster that this region can get, whose grants may have expired.
#[derive(Debug, Clone)]
pub struct LastKnown {
    policy: Arc<Policy>,
    /// The response to a request that needs an expired grant.
    expired: Option<ApiError>,
}

impl LastKnown {
    /// The policy at any age, to read its types and exports. It must not decide a request.
    pub fn definitions(self) -> Arc<Policy> {
        self.policy
    }

    /// The policy, if its grants hold.
    ///
    /// # Errors
    /// 503: they have expired.
    pub fn current(self) -> Result<Arc<Policy>, ApiError> {
        match self.expired {
            Some(why) => Err(why),
            None => Ok(self.policy),
        }
    }

    /// The policy, if it may decide this action.
    ///
    /// # Errors
    /// 503: the action needs a grant that has expired.
    pub fn deciding(self, action: &Action<'_>) -> Result<Arc<Policy>, ApiError> {
        if is_built_in(&self.policy.cluster, action) { Ok(self.policy) } else { self.current() }
    }
}

impl RbacCache {
    /// Like [`RbacCache::of`], but an old or missing copy is no error.
    ///
    /// # Errors
    /// The other errors of [`RbacCache::of`]. An incomplete copy stays one, because it may lack a restriction.
    pub async fn last_known(
        &self,
        cluster: &ClusterId,
        user: &User,
        freshness: Freshness,
    ) -> Result<LastKnown, ApiError> {
        let why = match self.of(cluster, user, freshness).await {
            Ok(policy) => return Ok(LastKnown { policy, expired: None }),
            Err(why @ ApiError::OutOfReach(_)) => why,
            Err(other) => return Err(other),
        };
        let view = self.federation.local().read_local();
        match stay::authority(&view, cluster) {
            Some(_) if copy::is_whole(&view, cluster) => {
                Ok(LastKnown { policy: self.held(&view, cluster), expired: Some(why) })
            }
            _ => Err(why),
        }
    }

    /// Like [`RbacCache::decide`] for one action, which a copy of any age decides if it concerns a built-in type or
    /// export.
    ///
    /// # Errors
    /// Those of [`RbacCache::decide`].
    pub async fn decide_on<T>(
        &self,
        cluster: &ClusterId,
        user: &User,
        action: &Action<'_>,
        decide: impl Fn(&Rights<'_>) -> Result<T, ApiError>,
    ) -> Result<T, ApiError> {
        if !is_built_in(cluster, action) {
            return self.decide(cluster, user, decide).await;
        }
        let known = Box::pin(self.last_known(cluster, user, Freshness::Newest)).await?;
        decide(&Rights::of(user, &known.policy))
    }

    /// Decides a request outside any logical cluster with the policy of `root`. While that is unavailable, a request
    /// passes if the defaults allow it, and the last copy has not narrowed them.
    ///
    /// # Errors
    /// Those of [`RbacCache::decide`].
    pub async fn decide_at_host(
        &self,
        user: &User,
        decide: impl Fn(&Rights<'_>) -> Result<(), ApiError>,
    ) -> Result<(), ApiError> {
        let cluster = root();
        let why = match self.decide(&cluster, user, &decide).await {
            Err(why) if why.code() == 503 => why,
            decided => return decided,
        };
        let view = self.federation.local().read_local();
        // An incomplete copy may lack a restriction.
        if !copy::is_whole(&view, &cluster) {
            return Err(why);
        }
        let last = self.held(&view, &cluster);
        let defaults = Policy::new(cluster);
        let allows = |policy: &Policy| decide(&Rights::of(user, policy)).is_ok();
        if allows(&defaults) && allows(&last) { Ok(()) } else { Err(why) }
    }
}

/// Whether the action uses a built-in type, or binds a built-in export.
fn is_built_in(cluster: &ClusterId, action: &Action<'_>) -> bool {
    let uses = |name: &str| *action == Action::new("use", TENANCY, "workspacetypes", name);
    cluster.as_str() == ROOT
        && (BUILT_IN.iter().any(|object| uses(metadata::name(object)))
            || SYSTEM_EXPORTS.into_iter().any(|name| *action == Action::bind(name)))
}
