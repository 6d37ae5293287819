//! `[workspaces]` of `hansed.toml`, and the domain of workspaces' host names.

use std::ops::Range;
use std::time::Duration;

use hanse_api_http::limits::WorkspaceLimits;
use hanse_base::id::is_segment;
use serde::Deserialize;
use toml::Spanned;

/// The section's schema, before validation.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct FileWorkspaces {
    copy_age_s_max: Option<Spanned<u64>>,
    objects_max: Option<u64>,
    size_mb_max: Option<u32>,
}

impl FileWorkspaces {
    /// Returns the limits, or an error with its span.
    pub(super) fn check(self) -> Result<WorkspaceLimits, (Option<Range<usize>>, String)> {
        if let Some(age) = self.copy_age_s_max.as_ref().filter(|age| *age.as_ref() < COPY_AGE_S_MIN) {
            return Err((Some(age.span()), format!("copy_age_s_max: write {COPY_AGE_S_MIN} seconds or more")));
        }
        let default = WorkspaceLimits::default();
        Ok(WorkspaceLimits {
            copy_age_max: self.copy_age_s_max.map_or(default.copy_age_max, |age| Duration::from_secs(age.into_inner())),
            objects_max: self.objects_max.unwrap_or(default.objects_max),
            bytes_max: self.size_mb_max.map_or(default.bytes_max, |size| u64::from(size) << 20),
            ..default
        })
    }
}

/// Validates the domain of workspaces' host names. A wildcard certificate needs a domain of at least two labels, and
/// the region's own host name must not look like a workspace's.
pub(super) fn check_domain(domain: Spanned<String>, url: &str) -> Result<String, (Option<Range<usize>>, String)> {
    let (span, domain) = (domain.span(), domain.into_inner());
    let host = url.trim_start_matches("https://").split([':', '/']).next().unwrap_or_default();
    let why = if !domain.contains('.') || !domain.split('.').all(is_segment) {
        "write a DNS name in lower case, such as ws.eu.example.net"
    } else if host.split_once('.').is_some_and(|(_, above)| above == domain) {
        "the host of url would name a workspace: take a domain that holds nothing else"
    } else {
        return Ok(domain);
    };
    Err((Some(span), format!("domain {domain:?}: {why}")))
}

/// A commit confirms a copy four times within its age limit.
const COPY_AGE_S_MIN: u64 = 4;
