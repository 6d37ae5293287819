//! The first region's standby stops, misses what the tenants do, and later takes over. For the model that is a restore
//! from the time at which it stopped.

use std::time::Duration;

use crate::tenants::Disaster;
use crate::tenants::actor::Actor;
use crate::tenants::model::Model;
use crate::wire::End;

/// Without faults, a standby has every acknowledged write on its disk after this time.
const CATCH_UP: Duration = Duration::from_millis(1_500);

/// The standby's part in the run so far.
pub(super) enum Standby {
    Follows(End),
    /// With the model of the time at which it stopped.
    Lags(End, Box<Model>),
    HasTakenOver,
}

impl Actor {
    /// Sometimes takes the standby one step further.
    pub(super) async fn act_on_standby(&mut self) {
        let verb = match self.standby {
            Some(Standby::Follows(end)) if self.people_dice.happens(60_000) => self.stop_standby(end).await,
            Some(Standby::Lags(..)) if self.people_dice.happens(15_000) => self.take_over().await,
            _ => None,
        };
        verb.into_iter().for_each(|verb| self.count(verb));
    }

    async fn stop_standby(&mut self, end: End) -> Option<&'static str> {
        let at = self.now();
        (self.model.whole().count() > 1 && self.moment(at).is_calm_since(Duration::ZERO)).then_some(())?;
        tokio::time::sleep(CATCH_UP).await;
        self.moment(at).is_calm_since(Duration::ZERO).then_some(())?;

        self.shared.notes().disaster = Some(Disaster::Lag(end));
        tokio::time::sleep(Duration::from_millis(5)).await;
        self.shared.notes().standby_disk.as_ref()?;
        self.standby = Some(Standby::Lags(end, Box::new(self.model.without_witnesses())));
        Some("let the standby lag")
    }

    async fn take_over(&mut self) -> Option<&'static str> {
        let Some(Standby::Lags(end, then)) = self.standby.replace(Standby::HasTakenOver) else { return None };
        self.forget_people_of(0, &then.people);
        self.strike(Disaster::Takeover(end)).await;
        self.concurrency[0].daemons = vec![end];
        let now = self.now();
        self.model.restore(0, &then, now);
        Some("take over by a standby that lags")
    }
}
