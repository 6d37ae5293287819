//! The connection state of an agent, collected from the daemons of its regions.

use std::time::Duration;

use futures_util::future::join_all;
use hanse_tunnel::message::Report;
use serde::{Deserialize, Serialize};

use super::object::{Agent, AgentId};
use super::tunnels::Tunnels;
use hanse_api_http::body::Body;
use hanse_api_http::federation::{Federation, ForwardedRequest, ForwardedResponse};

/// The target of the presence query between daemons. Clients cannot send it.
pub const TARGET: &str = "/presence/v1";
const TIMEOUT: Duration = Duration::from_secs(1);
const RESPONSE_BYTES_MAX: usize = 4 << 20;

/// The connection state of one agent, as daemons report it to each other.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Presence {
    /// Set while the agent is connected.
    pub(super) report: Option<Report>,
    /// The time at which the agent last disconnected.
    pub lost_ms: Option<u64>,
}

impl Presence {
    /// Collects an agent's presence. Queries other daemons only if this one holds no tunnel.
    pub async fn of(tunnels: &Tunnels, federation: &dyn Federation, agent: &Agent) -> Self {
        let own = Self::here(tunnels, &agent.id);
        if own.report.is_some() {
            return own;
        }
        let ask = |daemon| async {
            let question = ForwardedRequest::internal(TARGET, serde_json::to_vec(&agent.id).ok()?);
            federation.forward_to(daemon, question).await.ok()?.json(RESPONSE_BYTES_MAX).await
        };
        let asked =
            federation.daemons(&agent.regions).into_iter().map(|daemon| tokio::time::timeout(TIMEOUT, ask(daemon)));
        let others = join_all(asked).await.into_iter().flatten().flatten();
        others.fold(own, |sum, one: Self| Self {
            report: sum.report.or(one.report),
            lost_ms: sum.lost_ms.max(one.lost_ms),
        })
    }

    fn here(tunnels: &Tunnels, agent: &AgentId) -> Self {
        let report = tunnels.up(agent).last().and_then(|tunnel| tunnel.report());
        Self { report: report.as_deref().cloned(), lost_ms: tunnels.lost_ms.get(agent) }
    }
}

/// Handles another daemon's presence query.
pub fn respond(tunnels: &Tunnels, question: &[u8]) -> ForwardedResponse {
    let response =
        serde_json::from_slice(question).and_then(|agent| serde_json::to_vec(&Presence::here(tunnels, &agent)));
    let (status, body) = response.map_or((400, Body::empty()), |bytes| (200, Body::whole(bytes.into())));
    ForwardedResponse { status, headers: Vec::new(), body }
}
