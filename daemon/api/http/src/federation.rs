//! The port through which the API reaches other regions: it lists them, forwards requests to them, and reserves
//! workspace names there. The daemon implements it on QUIC; tests fake it.

pub mod envelope;
pub(crate) mod forwarded;
pub mod locate;
pub mod moving;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use hanse_base::id::{ClusterId, DaemonId, GroupId, RegionName};
use hanse_base::net::BoxFuture;
use hanse_store::home::Home;
use http_body_util::{BodyExt, Limited};
use serde::de::DeserializeOwned;

use crate::body::Body;
use crate::status::ApiError;

/// A string that never appears in logs or `Debug` output.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(Box<str>);

impl Secret {
    /// Wraps a string.
    #[must_use]
    pub fn new(text: &str) -> Self {
        Self(Box::from(text))
    }

    /// The string itself. Use it only to verify or forward the secret.
    #[must_use]
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(..)")
    }
}

/// A client's credentials. A forwarded request includes them, and the home verifies them again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClientCredentials {
    /// A bearer token.
    Token(Secret),
    /// The client's certificate chain (DER, leaf first), as accepted by the TLS handshake of the forwarding daemon.
    Certificate(Vec<Vec<u8>>),
    /// No credentials.
    Anonymous,
}

/// The operation that the home performs for a forwarded request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Purpose {
    /// Serve the request as it is.
    Plain,
    /// Create a workspace that was placed in this region, with this id.
    CreateWorkspace {
        /// The logical cluster's id, chosen by the daemon that received the client's request.
        id: ClusterId,
    },
    /// Change a workspace whose row is owned here.
    WriteWorkspace {
        /// The id that the name resolved to on the forwarding daemon. At the home, the name may belong to another
        /// workspace by now. `None` from a daemon of an earlier version.
        id: Option<ClusterId>,
        /// The row version that corresponds to the client's `resourceVersion`, if the client gave one.
        version: Option<u64>,
    },
}

/// A request that is forwarded to another daemon.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ForwardedRequest {
    /// HTTP method.
    pub method: String,
    /// Path and query, with the logical cluster's id in place of its path.
    pub target: String,
    /// The forwarded headers, with names in lower case: accept, content-type, user-agent, audit-id, if-none-match, and
    /// those for impersonation, deep reviews and further hops. For a mounted cluster: all.
    pub headers: Vec<(String, String)>,
    /// The client's whole body. Sent in a separate frame.
    pub body: Bytes,
    /// The client's credentials.
    pub credentials: ClientCredentials,
    /// The operation to perform.
    pub purpose: Purpose,
}

impl ForwardedRequest {
    /// A GET that a daemon sends on its own behalf, without a user.
    pub fn internal(target: &str, body: impl Into<Bytes>) -> Self {
        Self {
            method: "GET".to_owned(),
            target: target.to_owned(),
            headers: Vec::new(),
            body: body.into(),
            credentials: ClientCredentials::Anonymous,
            purpose: Purpose::Plain,
        }
    }

    /// Whether the request asks for a protocol upgrade, so that the client may send more after a 101 response.
    #[must_use]
    pub fn upgrades(&self) -> bool {
        self.headers.iter().any(|(name, _)| name == "upgrade")
    }
}

/// The response to a forwarded request. Dropping its body cancels the remote side.
#[derive(Debug)]
pub struct ForwardedResponse {
    /// HTTP status code.
    pub status: u16,
    /// Headers, names in lower case.
    pub headers: Vec<(String, String)>,
    /// The body, which is a stream for a watch.
    pub body: Body,
}

impl ForwardedResponse {
    /// Parses the JSON body of a 200 response. `None` for any other status, and for a body that is malformed or exceeds
    /// `bytes_max`.
    pub async fn json<T: DeserializeOwned>(self, bytes_max: usize) -> Option<T> {
        let body = (self.status == 200).then_some(self.body)?;
        serde_json::from_slice(&Limited::new(body, bytes_max).collect().await.ok()?.to_bytes()).ok()
    }
}

/// The reason why a forwarded request got no response.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ForwardError {
    /// No daemon of the region is reachable, and nothing was sent. Reported within 2 seconds.
    #[error("region {region} is out of reach: {why}")]
    Unreachable {
        /// The region.
        region: RegionName,
        /// The cause, as far as it is known.
        why: String,
    },
    /// The request may have arrived, and its outcome is unknown.
    #[error("region {region} gave no answer: {why}")]
    Unknown {
        /// The region.
        region: RegionName,
        /// The cause, as far as it is known.
        why: String,
    },
}

impl From<ForwardError> for ApiError {
    fn from(error: ForwardError) -> Self {
        match error {
            ForwardError::Unreachable { region, why } => {
                Self::OutOfReach(format!("region {region:?} is out of reach: {why}"))
            }
            ForwardError::Unknown { region, why } => Self::Timeout(format!(
                "region {region:?} gave no answer: {why}: the change may have happened or may still happen; read before trying again"
            )),
        }
    }
}

/// The response of the parent's home to a name reservation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NameReservation {
    /// The name is reserved for the id.
    Granted,
    /// Another workspace has the name or has reserved it.
    Taken {
        /// The other workspace's logical cluster.
        by: ClusterId,
    },
    /// The parent does not exist (any more).
    ParentMissing,
    /// The parent is being deleted.
    ParentDeleting,
}

/// A group of the federation, as a placement target for workspaces.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegionView {
    /// The region's name.
    pub region: RegionName,
    /// Its group.
    pub group: GroupId,
    /// The labels that `spec.location.selector` is matched against: `name`, `region`, `survives`, `standby`.
    pub labels: BTreeMap<String, String>,
    /// Whether a daemon of it can be reached now.
    pub reachable: bool,
    /// Whether it is this daemon's own.
    pub local: bool,
}

/// What a daemon can give to a workspace that moves to its region. A figure is `None` if the daemon does not know it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DaemonRoom {
    /// The daemon's name.
    pub name: String,
    /// Bytes of memory.
    pub memory_bytes: Option<u64>,
    /// Bytes of its disk above the reserve.
    pub disk_bytes: Option<u64>,
}

/// The federation, as the API needs it.
pub trait Federation: Send + Sync + 'static {
    /// This daemon's regional group.
    fn local(&self) -> &Arc<dyn Home>;

    /// This daemon.
    fn daemon(&self) -> DaemonId;

    /// All groups of the federation, this daemon's included.
    fn regions(&self) -> Vec<RegionView>;

    /// Forwards a request to a daemon of the group, and returns the response as soon as its headers arrive. The body of
    /// a watch streams; dropping it cancels the remote side.
    ///
    /// # Errors
    /// [`ForwardError`]: the group is unreachable, which is reported within 2 seconds, or the outcome is unknown.
    fn forward(
        &self,
        to: &GroupId,
        request: ForwardedRequest,
    ) -> BoxFuture<'_, Result<ForwardedResponse, ForwardError>>;

    /// The other daemons of these regions that this one has a link to, nearest first.
    fn daemons(&self, regions: &[RegionName]) -> Vec<(RegionName, DaemonId)>;

    /// Like [`Federation::forward`], but to one of [`Federation::daemons`].
    ///
    /// # Errors
    /// [`ForwardError`]: the daemon is unreachable, or the outcome is unknown.
    fn forward_to(
        &self,
        to: (RegionName, DaemonId),
        request: ForwardedRequest,
    ) -> BoxFuture<'_, Result<ForwardedResponse, ForwardError>>;

    /// The room of each daemon of a group that responds.
    fn rooms(&self, _group: &GroupId) -> BoxFuture<'_, Vec<DaemonRoom>> {
        Box::pin(std::future::ready(Vec::new()))
    }

    /// Asks the parent's home to reserve a child's name for a logical cluster that is about to be created elsewhere.
    ///
    /// # Errors
    /// [`ForwardError`]: the group is unreachable, or the outcome is unknown.
    fn reserve_name(
        &self,
        at: &GroupId,
        parent: &ClusterId,
        name: &str,
        id: &ClusterId,
    ) -> BoxFuture<'_, Result<NameReservation, ForwardError>>;
}
