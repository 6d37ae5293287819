//! Sites, survival and standbys, as `hanse status`, `hanse members` and `hanse explain` show them.

use serde::Deserialize;

use crate::table::age;

/// A daemon that can take over when its region's main site is lost.
#[derive(Debug, Deserialize)]
pub(crate) struct Standby {
    name: String,
    site: String,
    up: bool,
    lag: Option<u64>,
    lag_ms: Option<u64>,
    heard_ms: Option<u64>,
}

impl Standby {
    /// One line that says how far it is behind.
    pub(crate) fn show(&self) -> String {
        let down = if self.up { "" } else { "down, " };
        let lag = self.lag.map_or_else(|| "lag unknown".to_owned(), |lag| format!("{lag} entries behind"));
        let oldest = self.lag_ms.filter(|ms| *ms >= 1000).map(|ms| format!(", the oldest {} old", age(ms)));
        let lag = lag + &oldest.unwrap_or_default();
        let heard = self.heard_ms.map(|ms| format!(", last heard {} ago", age(ms))).unwrap_or_default();
        format!("standby {} at site {}: {down}{lag}{heard}", self.name, self.site)
    }
}

/// What the loss of a site means for a region with this value of `survives`.
pub(crate) fn meaning(survives: Option<&str>) -> &'static str {
    match survives {
        Some("region") => "survives the loss of any one site: writing goes on",
        Some("standby") => "survives the loss of its main site by a takeover at a standby",
        Some("zone") => "has one site: after its loss, only a backup brings it back",
        _ => "has not said what it survives",
    }
}

/// Whether a site is worth showing: by default a daemon's site has the name of its region.
pub(crate) fn is_named(site: Option<&str>, region: &str) -> bool {
    site.is_some_and(|site| site != region)
}
