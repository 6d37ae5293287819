//! The drill of a region. It must have what its backup had. The actor then deletes and revokes in it, and the model of the
//! living federation does not change.

use std::time::Duration;

use hanse_store::history::HistoryLimits;
use hanse_store::snapshot;
use hanse_store::state::State;
use serde_json::Value;

use crate::client::Seat;
use crate::invariants::{broken, kept};
use crate::message::{Answer, Call};
use crate::tenants::actor::{Actor, Backup, WORKSPACES};
use crate::tenants::{Disaster, USERS};
use crate::world::group_of;

/// A drill serves after so many pauses at the latest.
const PAUSES_MAX: usize = 50;
const PAUSE: Duration = Duration::from_millis(100);

impl Actor {
    pub(super) async fn drill_region(&mut self) -> Option<&'static str> {
        let region = self.region();
        // The backup must name the region's first daemon, which a takeover removes.
        let is_possible = (region > 0 || self.standby.is_none()) && self.dice.happens(500_000);
        let Backup { state, then, .. } = self.backups[region].clone().filter(|_| is_possible)?;
        self.shared.notes().disaster = Some(Disaster::Drill(region, Box::new(state)));
        tokio::time::sleep(Duration::from_millis(5)).await;

        let (wire, living) = (self.shared.notes().drill_wire.take()?, &self.concurrency[region]);
        let (daemons, dice, stop) = (vec![living.daemons[0]], self.dice.fork("drill"), living.stop.clone());
        let mut client = Seat { daemons, shunned: None, wire, dice, stop, ..*living };
        let Some(state) = first_state(&mut client, region).await.filter(State::is_drill) else {
            self.check(broken("drill", format!("the drill of region {region} does not serve as one")));
            return None;
        };
        self.check(kept::at_home(&then, region, &state));

        let mut requests = Vec::from(USERS.map(|user| ("POST", format!("/admin/revoke-all?subject={user}"))));
        let own = then.whole().filter(|(_, one)| one.region == region).take(2);
        requests.extend(own.map(|(_, one)| ("DELETE", format!("/clusters/{}/{WORKSPACES}/{}", one.parent, one.name))));
        for (method, target) in requests {
            if let Ok((200, _)) = client.ask(method, target, &Value::Null).await {
                self.count("revoke or delete in the drill of a region");
            }
        }
        Some("restore a region as a drill")
    }
}

/// Waits until the drill has elected itself, and reads its state.
async fn first_state(client: &mut Seat, region: usize) -> Option<State> {
    for _ in 0..PAUSES_MAX {
        if let Ok(Answer::Backup(Ok(bytes))) = client.call(Call::Backup).await {
            return snapshot::restore(&mut &bytes[..], &group_of(region), HistoryLimits::default()).ok();
        }
        tokio::time::sleep(PAUSE).await;
    }
    None
}
