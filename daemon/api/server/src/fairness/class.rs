//! Classifies an authorized request into its fairness queues.

use hanse_base::id::ClusterId;

use crate::route::authenticated_request::AuthenticatedRequest;
use crate::route::authorization::RouteTarget;
use hanse_api_authn::user::{SCOPES, User};
use hanse_api_http::federation::Purpose;
use hanse_api_http::request::{RequestKind, Verb};

/// The attributes that select a request's queues.
pub(crate) struct Class<'a> {
    pub(super) level: Level,
    pub(super) cluster: Option<ClusterId>,
    /// The authenticated user, so that impersonation gains no further permits.
    pub(super) sender: &'a User,
    /// A request for a single Lease. It never queues behind other kinds of request, even when forwarded.
    pub(super) is_lease: bool,
    pub(super) is_watch: bool,
    /// Whether it has a connection to itself.
    pub(super) is_http1: bool,
    /// The memory of its URL and headers beyond the usual.
    pub(super) head_bytes: usize,
}

/// A priority level. Levels share no permits: a request holds its permit while it waits for another region, so sharing
/// could deadlock.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Level {
    Ordinary,
    Lease,
    /// A request being forwarded to its home, or outside all workspaces. No workspace has authorized it, so it takes no
    /// workspace's permits.
    Forwarded,
    /// A request that another region sends as part of a Workspace write.
    Nested,
}

/// The concurrency limit of each [`Level`].
pub(super) const SEATS: [usize; 4] = [1_024, 256, 512, 256];

/// What every request's memory includes for its URL and headers.
const USUAL_HEAD_BYTES: usize = 16 << 10;
/// What a header line costs beside its text.
const LINE_BYTES: usize = 32;
/// A head is read, parsed, and perhaps forwarded.
const HEAD_COPIES: usize = 3;

impl<'a> Class<'a> {
    /// Whether the request never waits.
    pub(crate) fn is_exempt(authenticated: &AuthenticatedRequest<'_>) -> bool {
        matches!(authenticated.request.kind, RequestKind::Health(..))
            || authenticated.user.is_administrator()
            || authenticated.request.is_tunneled()
    }

    pub(crate) fn of(
        authenticated: &AuthenticatedRequest<'_>,
        sender: &'a User,
        place: &RouteTarget,
        is_http1: bool,
    ) -> Self {
        let path = if let RequestKind::Resource(path) = &authenticated.request.kind { Some(path) } else { None };
        let verb_on = |group: &str, resource: &str| {
            path.filter(|path| path.group == group && path.resource == resource).map(|path| path.verb)
        };
        let is_lease = matches!(
            verb_on("coordination.k8s.io", "leases"),
            Some(Verb::Get | Verb::Create | Verb::Update | Verb::Patch)
        );
        let is_nested = authenticated.forwarded
            && (authenticated.purpose != Purpose::Plain || verb_on("tenancy.kcp.io", "workspaces").is_some());
        let (level, cluster) = match place {
            RouteTarget::Here(located) if is_nested => (Level::Nested, Some(located.cluster.clone())),
            RouteTarget::Here(located) if is_lease => (Level::Lease, Some(located.cluster.clone())),
            RouteTarget::Here(located) => (Level::Ordinary, Some(located.cluster.clone())),
            RouteTarget::Elsewhere(located) => (Level::Forwarded, Some(located.cluster.clone())),
            RouteTarget::Host | RouteTarget::Wildcard => (Level::Forwarded, None),
        };
        let AuthenticatedRequest { request, headers, .. } = authenticated;
        let lines = headers.iter().map(|(name, value)| LINE_BYTES + name.as_str().len() + value.len()).sum::<usize>();
        let head_bytes =
            (request.rest.len() + request.raw_query.len() + lines).saturating_sub(USUAL_HEAD_BYTES) * HEAD_COPIES;
        Self { level, cluster, sender, is_lease, is_watch: request.is_watch(), is_http1, head_bytes }
    }

    /// The key of the user's flow. Tenants choose the names of their service accounts and certificates, so a name alone
    /// does not identify a user.
    pub(super) fn identity(&self) -> (&str, &str, &[String]) {
        (&self.sender.name, &self.sender.uid, self.sender.extra(SCOPES))
    }
}
