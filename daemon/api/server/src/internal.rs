//! Internal requests between daemons. They have no user, and the listener serves none of them.

use hanse_base::id::GroupId;

use hanse_api_context::services::Services;
use hanse_api_export::breakage;
use hanse_api_http::federation::{Carried, CarriedAnswer};
use hanse_api_mount::presence;
use hanse_api_publication::{message, source};
use hanse_api_workspace::merge;

/// Serves an internal request from a daemon of `from`. Returns `None` for a forwarded client request.
pub(super) async fn answer(services: &Services, from: &GroupId, carried: &Carried) -> Option<CarriedAnswer> {
    let (home, body) = (&**services.federation.local(), &carried.body);
    Some(match carried.target.as_str() {
        message::TARGET => {
            Box::pin(source::answer(home, &services.definitions, body, services.closing.subscribe())).await
        }
        merge::TARGET => Box::pin(merge::answer(home)).await,
        presence::TARGET => presence::answer(&services.tunnels, body),
        breakage::TARGET => Box::pin(breakage::answer(services, from, body)).await,
        _ => return None,
    })
}
