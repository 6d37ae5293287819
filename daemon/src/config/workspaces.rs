//! `[workspaces]` of `hansed.toml`, and the domain of workspaces' host names.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use hanse_api_http::limits::WorkspaceLimits;
use hanse_base::id::is_segment;
use hanse_store::budget::{Limits, Measure, parse_amount};
use serde::Deserialize;
use toml::{Spanned, Value};

/// The section's schema, before validation.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct FileWorkspaces {
    copy_age_s_max: Option<Spanned<u64>>,
    objects_max: Option<u64>,
    size_mb_max: Option<u32>,
    #[serde(default)]
    budget: BTreeMap<String, Spanned<Value>>,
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
            budgets: budgets(&self.budget)?,
            ..default
        })
    }
}

/// The default budgets: those of `[workspaces.budget]`, and the built-in ones for the other measures.
fn budgets(table: &BTreeMap<String, Spanned<Value>>) -> Result<Limits, (Option<Range<usize>>, String)> {
    let mut limits = Limits::default();
    for (name, value) in table {
        let wrong = |why: &str| (Some(value.span()), format!("budget.{name}: {why}"));
        let measure = Measure::ALL.into_iter().find(|measure| measure.name() == name.as_str()).ok_or_else(|| {
            wrong(&format!("there is no such budget: write one of {}", Measure::ALL.map(Measure::name).join(", ")))
        })?;
        let amount = match value.get_ref() {
            Value::String(text) => parse_amount(text),
            Value::Integer(number) => u64::try_from(*number).ok(),
            _ => None,
        };
        let amount =
            amount.ok_or_else(|| wrong(r#"write an amount such as 5000, "100k" or "1.5Gi", or "unlimited""#))?;
        limits = limits.with(measure, amount);
    }
    Ok(limits)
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

#[cfg(test)]
mod tests {
    use hanse_store::budget::{Limits, Measure, UNLIMITED};

    use super::FileWorkspaces;

    fn budgets(text: &str) -> Result<Limits, String> {
        let file: FileWorkspaces = toml::from_str(&format!("[budget]\n{text}")).unwrap();
        file.check().map(|limits| limits.budgets).map_err(|(_, why)| why)
    }

    #[test]
    fn a_default_budget_is_written_like_an_annotation() {
        let set = Limits::default().with(Measure::Depth, 8).with(Measure::Published, UNLIMITED);
        assert_eq!(budgets("depth = 8\npublished-bytes = 'unlimited'"), Ok(set));
        assert!(budgets("byte = '1Gi'").unwrap_err().contains("write one of depth, workspaces"));
        for wrong in ["bytes = '1GB'", "bytes = -1", "bytes = 1.5"] {
            assert!(budgets(wrong).unwrap_err().starts_with("budget.bytes: write an amount"), "{wrong}");
        }
    }
}
