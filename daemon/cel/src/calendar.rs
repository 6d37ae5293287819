//! Conversions between Unix time and the proleptic Gregorian calendar, which `jiff` calculates.
//!
//! Go's calendar goes on where that of `jiff` ends: `jiff::Timestamp` lacks the last day of the year 9999, and an offset from
//! UTC can lead beyond that year. The calendar repeats every 400 years, weekdays included. So `jiff` converts the same moment
//! of the cycle that begins in 1970, and the cycles are added to the year.

use jiff::Timestamp;
use jiff::civil::{Date, DateTime};
use jiff::tz::Offset;

const EPOCH: Date = Date::constant(1970, 1, 1);
const CYCLE_YEARS: i64 = 400;
const CYCLE_SECONDS: i64 = 146_097 * 86_400;

/// The civil date and time of a timestamp in one time zone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Civil {
    /// Year.
    pub year: i64,
    /// Month, 1 to 12.
    pub month: i64,
    /// Day of the month, 1 to 31.
    pub day: i64,
    /// Day of the year, from 1.
    pub day_of_year: i64,
    /// Day of the week, Sunday is 0.
    pub weekday: i64,
    /// 0 to 23.
    pub hour: i64,
    /// 0 to 59.
    pub minute: i64,
    /// 0 to 59.
    pub second: i64,
}

impl Civil {
    /// The date and time in UTC, for any number of seconds since 1970.
    pub fn from_unix(seconds: i64) -> Self {
        let time = within_cycle(seconds);
        Self {
            year: i64::from(time.year()) + seconds.div_euclid(CYCLE_SECONDS) * CYCLE_YEARS,
            month: time.month().into(),
            day: time.day().into(),
            day_of_year: time.day_of_year().into(),
            weekday: time.weekday().to_sunday_zero_offset().into(),
            hour: time.hour().into(),
            minute: time.minute().into(),
            second: time.second().into(),
        }
    }
}

/// Seconds since 1970 at the beginning of a day in UTC; none if the years -9999 to 9999 have no such day.
pub fn midnight(year: i64, month: i64, day: i64) -> Option<i64> {
    let date = Date::new(year.try_into().ok()?, month.try_into().ok()?, day.try_into().ok()?).ok()?;
    Some(date.duration_since(EPOCH).as_secs())
}

fn within_cycle(seconds: i64) -> DateTime {
    let timestamp = Timestamp::from_second(seconds.rem_euclid(CYCLE_SECONDS));
    Offset::UTC.to_datetime(timestamp.expect("jiff covers the years 1970 to 2369"))
}

#[cfg(test)]
mod tests {
    use super::{Civil, midnight};

    #[test]
    fn days_are_counted_both_ways() {
        for days in (-800_000_i64..=2_932_896).rev().step_by(97) {
            let civil = Civil::from_unix(days * 86_400);
            assert_eq!(midnight(civil.year, civil.month, civil.day), Some(days * 86_400));
            assert_eq!(civil.weekday, (days + 4).rem_euclid(7));
        }
    }

    #[test]
    fn the_calendar_goes_on_beyond_years_of_four_digits() {
        for (seconds, want) in [
            (253_402_300_799, (9999, 12, 31, 365, 23)),
            (253_402_300_800, (10_000, 1, 1, 1, 0)),
            (-62_135_596_801, (0, 12, 31, 366, 23)),
            (-62_167_219_201, (-1, 12, 31, 365, 23)),
        ] {
            let Civil { year, month, day, day_of_year, hour, .. } = Civil::from_unix(seconds);
            assert_eq!((year, month, day, day_of_year, hour), want, "{seconds}");
        }
        assert!(Civil::from_unix(i64::MIN).year < 0);
        assert!(Civil::from_unix(i64::MAX).year > 10_000);
    }

    #[test]
    fn days_that_do_not_exist_have_no_midnight() {
        for (year, month, day) in [(1900, 2, 29), (2024, 4, 31), (2024, 13, 1), (2024, 1, 0), (2024, 257, 1)] {
            assert_eq!(midnight(year, month, day), None, "{year}-{month}-{day}");
        }
    }
}
