//! Which queues an authorized request waits in.

use hanse_base::id::ClusterId;

use crate::route::authorization::Place;
use crate::route::inquiry::Inquiry;
use hanse_api_authn::user::{SCOPES, User};
use hanse_api_http::federation::Purpose;
use hanse_api_http::request::{RequestKind, Verb};

/// What fairness knows of a request.
pub(crate) struct Class<'a> {
    pub(super) level: Level,
    pub(super) cluster: Option<ClusterId>,
    /// The authenticated user: impersonation gives no further seats.
    pub(super) sender: &'a User,
    /// A request for one lease. It waits behind no other request, also where it is forwarded.
    pub(super) is_lease: bool,
    pub(super) is_watch: bool,
}

/// Levels share no seats. A request holds its seat while another region answers it, so shared seats could deadlock.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Level {
    Ordinary,
    Lease,
    /// On its way to its home, or outside all workspaces. No workspace has authorized it, so it takes no workspace's seats.
    Forwarded,
    /// Another region's part in a write of a Workspace.
    Nested,
}

/// Requests at work in each [`Level`].
pub(super) const SEATS: [usize; 4] = [1_024, 256, 512, 256];

impl<'a> Class<'a> {
    /// Whether the request never waits.
    pub(crate) fn is_exempt(inquiry: &Inquiry<'_>) -> bool {
        matches!(inquiry.request.kind, RequestKind::Health(..))
            || inquiry.user.is_administrator()
            || inquiry.request.is_tunneled()
    }

    pub(crate) fn of(inquiry: &Inquiry<'_>, sender: &'a User, place: &Place) -> Self {
        let path = if let RequestKind::Resource(path) = &inquiry.request.kind { Some(path) } else { None };
        let verb_on = |group: &str, resource: &str| {
            path.filter(|path| path.group == group && path.resource == resource).map(|path| path.verb)
        };
        let is_lease = matches!(
            verb_on("coordination.k8s.io", "leases"),
            Some(Verb::Get | Verb::Create | Verb::Update | Verb::Patch)
        );
        let is_nested =
            inquiry.carried && (inquiry.purpose != Purpose::Plain || verb_on("tenancy.kcp.io", "workspaces").is_some());
        let (level, cluster) = match place {
            Place::Here(located) if is_nested => (Level::Nested, Some(located.cluster.clone())),
            Place::Here(located) if is_lease => (Level::Lease, Some(located.cluster.clone())),
            Place::Here(located) => (Level::Ordinary, Some(located.cluster.clone())),
            Place::Elsewhere(located) => (Level::Forwarded, Some(located.cluster.clone())),
            Place::Host | Place::Wildcard => (Level::Forwarded, None),
        };
        Self { level, cluster, sender, is_lease, is_watch: inquiry.request.is_watch() }
    }

    /// Tenants choose the names of their service accounts and certificates, so a name alone does not tell users apart.
    pub(super) fn identity(&self) -> (&str, &str, &[String]) {
        (&self.sender.name, &self.sender.uid, self.sender.extra(SCOPES))
    }
}
