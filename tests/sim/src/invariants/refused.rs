//! No request is allowed that the model denies. A copy may be stale only up to its maximum age, while its home is
//! unreachable.

use std::time::Duration;

use super::{Broken, broken, drill};
use crate::plan::COPY_AGE_MAX;
use crate::tenants::model::Model;

/// Without faults, a change takes effect in every region within this time.
pub const SPREAD: Duration = Duration::from_millis(2_500);
/// A margin for clock drift and queued requests.
const SLACK: Duration = Duration::from_secs(4);

/// The time at which a request was sent.
#[derive(Debug, Clone, Copy)]
pub struct Moment {
    /// The time.
    pub at: Duration,
    /// The start of the fault-free period, if that lasted until the response.
    pub calm_from: Option<Duration>,
    /// How much longer a copy can count, because daemons tell its age by their wall clocks.
    pub clock_error: Duration,
}

impl Moment {
    /// Whether a change that a live region acknowledged at that time must be in effect by now.
    #[must_use]
    pub fn is_after(self, change: Duration) -> bool {
        self.is_calm_since(change) || self.outlives_copy(change)
    }

    /// Whether a change of that time has had enough time without faults to reach every region.
    #[must_use]
    pub fn is_calm_since(self, change: Duration) -> bool {
        self.calm_from.is_some_and(|calm| self.at >= change.max(calm) + SPREAD)
    }

    /// Whether a copy that was last confirmed at that time is too old by now.
    #[must_use]
    pub fn outlives_copy(self, since: Duration) -> bool {
        self.at >= since + COPY_AGE_MAX + SLACK + self.clock_error
    }
}

/// Checks a user's successful read in a workspace, or as the provider of its export.
///
/// # Errors
/// The model denies the read.
pub fn entered(model: &Model, user: &str, id: &str, moment: Moment) -> Result<(), Broken> {
    reached(model, user, id, moment, false)
}

/// Checks a workspace that a user's tree has shown. It may be inactive.
///
/// # Errors
/// As for [`entered`].
pub fn listed(model: &Model, user: &str, id: &str, moment: Moment) -> Result<(), Broken> {
    reached(model, user, id, moment, true)
}

fn reached(model: &Model, user: &str, id: &str, moment: Moment, may_be_inactive: bool) -> Result<(), Broken> {
    let Some(one) = model.workspaces.get(id) else { return Ok(()) };
    let away = model.lost_regions.get(&one.region);
    let holds = |change| if away.is_some() { moment.outlives_copy(change) } else { moment.is_after(change) };
    let mut grants = one.grants.values().filter(|grant| grant.user == user);
    let why = if grants.all(|grant| grant.is_sure && !grant.awaits_revocation && grant.revoked.is_some_and(holds)) {
        "has no grant"
    } else if !may_be_inactive && one.surely_inactive_since().is_some_and(holds) {
        "meets an inactive workspace"
    } else if away.is_some_and(|since| moment.outlives_copy(*since)) {
        "has a grant in a copy that is too old"
    } else {
        return Ok(());
    };
    broken("refused", format!("{user} {why}, and gets into {id} ({}) at {:?}", one.name, moment.at))
}

/// Checks a consumer's Secret or binding that a provider could read through its export.
///
/// # Errors
/// The consumer never chose that provider, is inactive, or is a drill.
pub fn shown(model: &Model, provider: &str, consumer: &str) -> Result<(), Broken> {
    drill::hidden(model, consumer)?;
    match model.workspaces.get(consumer) {
        Some(one) if !one.chosen.contains(provider) => {
            broken("refused", format!("{provider} reads objects of {consumer}, for which nobody has chosen it"))
        }
        // Its deletion waits for the provider's finalizers.
        Some(one) if one.surely_inactive_since().is_some() && !one.is_ordered => {
            broken("refused", format!("{provider} reads objects of {consumer}, which is inactive"))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{Moment, entered};
    use crate::tenants::model::{Grant, Model, Workspace};

    #[test]
    fn a_revoked_user_is_found_soon_in_a_calm_and_at_the_age_of_the_copy_in_a_storm() {
        let seconds = Duration::from_secs;
        let grant = Grant { revoked: Some(seconds(10)), ..Grant::new("ann", true) };
        let one = Workspace { grants: [("g".to_owned(), grant)].into(), ..Workspace::default() };
        let model = Model { workspaces: [("w".to_owned(), one)].into(), ..Model::default() };
        let table = [
            ("ann", 11, Some(0), true),
            ("ann", 13, Some(0), false),
            ("ann", 25, None, true),
            ("ann", 26, None, false),
            ("ben", 1, None, false),
        ];
        for (user, at, calm, holds) in table {
            let moment = Moment { at: seconds(at), calm_from: calm.map(seconds), clock_error: Duration::ZERO };
            assert_eq!(entered(&model, user, "w", moment).is_ok(), holds, "{user} at {at}");
        }
    }
}
