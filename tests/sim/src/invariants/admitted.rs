//! A token of the federation's users counts from its addition to its removal, in every region.
//!
//! A region that is cut off may know of neither, so both bounds hold once the faults have ended. A removal holds while
//! some region has its record, also through a restore of the home of `root`. A user whom that home has lost counts
//! again when an administrator takes it back, and not before.

use std::time::Duration;

use super::refused::Moment;
use super::{Broken, broken};
use crate::tenants::model::Person;

/// Checks a request that a region has served for a user.
///
/// # Errors
/// The token was forged, or its removal or loss must be in effect.
pub fn accepted(person: &Person, is_forged: bool, region: usize, moment: Moment) -> Result<(), Broken> {
    let is_removed = person.removal.as_ref().is_some_and(|it| !it.holders.is_empty() && moment.is_calm_since(it.at));
    let why = match (is_forged, is_removed) {
        (true, _) => "a forged",
        (_, true) => "the removed",
        _ if person.is_lost() && person.lost.is_some_and(|since| moment.is_calm_since(since)) => "the lost",
        _ => return Ok(()),
    };
    broken("admitted", format!("region {region} accepts {why} token of {} at {:?}", person.name, moment.at))
}

/// Checks a response of 401 to a user's own token.
///
/// # Errors
/// The user must be known by now, and nobody has asked for a removal.
pub fn rejected(person: &Person, region: usize, moment: Moment) -> Result<(), Broken> {
    if person.is_welcome() && moment.is_calm_since(person.added) {
        return broken("admitted", format!("region {region} rejects the token of {} at {:?}", person.name, moment.at));
    }
    Ok(())
}

/// Checks the status that a region gives to a known user, while the home of `root` is away since that time.
///
/// # Errors
/// The token does not outlast the copy although it must, or does although it must not.
pub fn without_root(status: u16, since: Duration, outlasts_copy: bool, moment: Moment) -> Result<(), Broken> {
    let is_wrong = if outlasts_copy {
        status != 200 && moment.is_calm_since(since)
    } else {
        status == 200 && moment.outlives_copy(since)
    };
    if is_wrong {
        let what = format!("a user gets {status} at {:?}, without the home of root since {since:?}", moment.at);
        return broken("admitted", what);
    }
    Ok(())
}
