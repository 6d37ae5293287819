//! `[workspaces]` of `hansed.toml`.

use std::ops::Range;
use std::time::Duration;

use hanse_api::limits::WorkspaceLimits;
use serde::Deserialize;
use toml::Spanned;

/// The section as it is written.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct FileWorkspaces {
    copy_age_s_max: Option<Spanned<u64>>,
}

impl FileWorkspaces {
    /// The limits, or what is wrong and where.
    pub(super) fn check(self) -> Result<WorkspaceLimits, (Option<Range<usize>>, String)> {
        let at_least = |key: &str, number: Option<Spanned<u64>>, least: u64| match number {
            Some(number) if *number.as_ref() < least => {
                Err((Some(number.span()), format!("{key}: write {least} or more")))
            }
            number => Ok(number.map(Spanned::into_inner)),
        };
        let default = WorkspaceLimits::default();
        Ok(WorkspaceLimits {
            copy_age_max: at_least("copy_age_s_max", self.copy_age_s_max, 4)?
                .map_or(default.copy_age_max, Duration::from_secs),
        })
    }
}
