//! A request that a daemon sends through an agent's tunnel for a consumer of an export.
//!
//! It lacks the header that names the user of a mount. An agent of an earlier release therefore refuses it, and does
//! not mistake it for a request to the provider's cluster.

use http::{HeaderMap, HeaderName, HeaderValue};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The header that holds an [`Errand`] as JSON. Clients cannot send it: tunnels drop all headers with its prefix.
pub const ERRAND: HeaderName = HeaderName::from_static("hanse-errand");

/// The agent trusts the consumer's id, and checks everything else against the cluster and its owner's consent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Errand {
    /// `<logical cluster>:<name>`.
    pub export: String,
    /// The consumer's logical cluster.
    pub consumer: String,
    /// What the agent does with the request.
    pub purpose: Purpose,
}

/// The kinds of [`Errand`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Purpose {
    /// Tries the order in the body as a dry run. The response is a [`Verdict`].
    DryRun {
        /// `<plural>.<group>`.
        resource: String,
    },
    /// Has the cluster decode the protobuf in the body, which has no metadata but a name. The response is a [`Verdict`].
    /// Only daemons of 0.3.0 ask for it.
    Decode {
        /// `<plural>.<group>`.
        resource: String,
        /// As the workspace names it.
        namespace: String,
        /// The name of the object that it is to replace.
        replaced: Option<String>,
    },
    /// Lists what exists only in the consumer's namespaces in the cluster. The response is a list of names for the user.
    Leftovers,
    /// Serves a request for pods or the like from the consumer's namespaces in the cluster.
    Ask,
    /// Passes the request to the cluster, in the consumer's namespace there.
    Action,
    /// Passes the request to the cluster that an order has yielded.
    Enter {
        /// The order's namespace in the workspace.
        namespace: String,
        /// The order's name.
        name: String,
        /// The user, as a mounted cluster sees him.
        user: String,
        /// His highest role in the mounted workspace.
        role: Option<String>,
    },
}

impl Errand {
    /// Reads the header.
    #[must_use]
    pub fn of(headers: &HeaderMap) -> Option<Self> {
        serde_json::from_slice(headers.get(ERRAND)?.as_bytes()).ok()
    }

    /// The header's value. `None` if a name holds a character that no header may have.
    #[must_use]
    pub fn header(&self) -> Option<HeaderValue> {
        HeaderValue::from_bytes(&serde_json::to_vec(self).ok()?).ok()
    }
}

/// The result of a dry run that the cluster has judged.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Verdict {
    /// Why the order is refused; `None` if it is accepted.
    pub refusal: Option<String>,
    /// Whether the cluster has refused a workload with 403, as a quota does.
    pub is_forbidden: bool,
    /// The `details.causes` of the cluster's `Status`.
    pub causes: Vec<Value>,
    /// Texts for `Warning` headers.
    pub warnings: Vec<String>,
    /// For a workload: its fields with the cluster's defaults, without metadata and status.
    pub content: Option<Value>,
}
