//! Internal requests between daemons. They have no user, and the listener serves none of them.

use hanse_base::id::GroupId;

use crate::route::people::commands;
use crate::top;
use hanse_api_context::services::Services;
use hanse_api_export::breakage;
use hanse_api_http::federation::{ForwardedRequest, ForwardedResponse};
use hanse_api_mount::{presence, relay};
use hanse_api_publication::{message, source};
use hanse_api_revocation::{everywhere, witness};
use hanse_api_workspace::{adoption, distrust, handover, merge, whereabouts};

/// Serves an internal request from a daemon of `from`. Returns `None` for a forwarded client request.
pub(super) async fn respond(
    services: &Services,
    from: &GroupId,
    forwarded: &ForwardedRequest,
) -> Option<ForwardedResponse> {
    let (home, body) = (&**services.federation.local(), &forwarded.body);
    Some(match forwarded.target.as_str() {
        message::TARGET => {
            let closing = services.closing.subscribe();
            Box::pin(source::respond(home, from, &services.crds, &services.source_index, body, closing)).await
        }
        merge::TARGET => Box::pin(merge::respond(home)).await,
        adoption::TARGET => Box::pin(adoption::respond(home, &*services.clock, from, body)).await,
        handover::TARGET => Box::pin(handover::respond(services, from, body)).await,
        handover::migration::TARGET => Box::pin(handover::migration::respond(services, from, body)).await,
        whereabouts::TARGET => Box::pin(whereabouts::respond(home, body)).await,
        distrust::TARGET => Box::pin(distrust::respond(services, from, body)).await,
        commands::TARGET => Box::pin(commands::respond(services, body)).await,
        witness::TARGET => Box::pin(witness::respond(services, from, body)).await,
        everywhere::TARGET => Box::pin(everywhere::respond(services, body)).await,
        top::report::TARGET => Box::pin(top::report::respond(services, body)).await,
        presence::TARGET => presence::respond(&services.tunnels, body),
        relay::TARGET => Box::pin(relay::respond(&services.tunnels, &*services.federation, from, forwarded)).await,
        breakage::TARGET => Box::pin(breakage::respond(services, from, body)).await,
        handover::needs::TARGET => Box::pin(handover::needs::respond(services, from, body)).await,
        _ => return None,
    })
}
