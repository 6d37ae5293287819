//! The findings about a region that continues from an older state, until somebody has confirmed its review.

use crate::status::{Excerpt, Finding, RegionStatus, Severity};

/// The findings of the daemon with the newest state.
pub(super) fn findings(region: &RegionStatus) -> Vec<Finding> {
    let Some(review) = region.newest().and_then(|daemon| daemon.review.as_ref()) else { return Vec::new() };
    let name = &region.region;
    let confirm = format!("read `hanse review --region {name}`, and then end it with --confirm");

    let mut all = Vec::new();
    if review.undecided.count > 0 {
        let what = format!("it continues from an older state, and cannot decide: {}", listed(&review.undecided, "; "));
        all.push((what, confirm.clone()));
    }
    if review.repeated.count > 0 {
        let what = format!(
            "it continues from an older state, and has repeated later changes: {}",
            listed(&review.repeated, "; ")
        );
        all.push((what, confirm.clone()));
    }
    if review.people.count > 0 {
        let what = format!("`root` has lost users or issuers that other regions had: {}", listed(&review.people, ", "));
        all.push((
            what,
            "`hanse user restore` takes them back with their tokens; --dry-run lists them first".to_owned(),
        ));
    }
    if !review.waiting.is_empty() {
        let regions = review.waiting.join(", ");
        let what = format!("it continues from an older state, and may lack names and revocations that {regions} knows");
        all.push((what, format!("it compares itself as soon as it reaches {regions}; if that is gone, {confirm}")));
    }

    let finding =
        |(what, remedy)| Finding { severity: Severity::Warning, about: format!("region {name}"), what, remedy };
    all.into_iter().map(finding).collect()
}

fn listed(excerpt: &Excerpt, separator: &str) -> String {
    match excerpt.count.saturating_sub(excerpt.first.len()) {
        0 => excerpt.first.join(separator),
        more => format!("{}{separator}and {more} more", excerpt.first.join(separator)),
    }
}
