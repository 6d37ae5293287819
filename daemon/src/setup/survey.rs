//! Asks the other regions about a region before it is restored.
//!
//! A restore signs a notice that stops whatever is left of the region. A backup may not know the region's present
//! daemons or its latest lineage. The other regions do.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use bytes::Bytes;
use futures_util::future::join_all;
use hanse_base::id::RegionName;
use hanse_sync::join::{self, JoinError, Target};
use sha2::{Digest, Sha256};
use tokio::time::{sleep, timeout};

use crate::config::Member;
use crate::replica::notice::{Exchange, Exchanged, Notice, Trust};

/// The timeout of one daemon's response.
const RESPONSE_MAX: Duration = Duration::from_secs(2);
/// A refusal stands after this long. The links to a daemon that has just died stay up for 1.5 s.
const SETTLE_MAX: Duration = Duration::from_secs(4);
const LOOK_EVERY: Duration = Duration::from_millis(300);

/// The question, and whom to ask.
pub(super) struct Survey<'a> {
    pub(super) federation: &'a str,
    pub(super) region: &'a RegionName,
    /// The federation's roots, DER; the first one signs.
    pub(super) roots: Vec<Vec<u8>>,
    /// Daemons of the other regions.
    pub(super) others: &'a [Member],
    pub(super) consent: Consent,
}

/// What the operator lets a restore ignore.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Consent {
    /// Nothing.
    Nothing,
    /// That no other region responds.
    Silence,
    /// Whatever they say.
    Anything,
}

/// The result of a [`Survey`].
#[derive(Debug, Default)]
pub(super) struct Findings {
    /// Whether any daemon has responded.
    pub(super) has_response: bool,
    /// The error of a daemon that has another root.
    pub(super) distrust: Option<JoinError>,
    /// The region's newest notice.
    pub(super) notice: Option<Notice>,
}

impl Survey<'_> {
    /// Asks all daemons concurrently.
    ///
    /// # Errors
    /// The region is alive or none of the federation's, or nobody tells. The message says what to do.
    pub(super) async fn run(&self) -> Result<Findings> {
        let begun = Instant::now();
        let (responses, distrust) = loop {
            let (responses, distrust) = self.ask().await;
            let is_silent = responses.is_empty() && !self.others.is_empty();
            if is_silent && self.consent == Consent::Nothing {
                if distrust.is_none() && begun.elapsed() < SETTLE_MAX {
                    sleep(LOOK_EVERY).await;
                    continue;
                }
                bail!(self.silence(distrust.as_ref()));
            }
            match objection(self.region, &responses).filter(|_| self.consent != Consent::Anything) {
                None => break (responses, distrust),
                Some(why) if begun.elapsed() >= SETTLE_MAX || responses.iter().all(|(_, it)| !it.reaches) => bail!(why),
                Some(_) => sleep(LOOK_EVERY).await,
            }
        };
        let (has_response, trust) = (!responses.is_empty(), Trust::Roots(self.roots.clone()));
        let notices = responses.into_iter().filter_map(|(_, it)| Notice::verify(it.notice?, &trust, self.federation));
        let notice = notices
            .filter(|notice| notice.statement.region == *self.region)
            .reduce(|newest, notice| if notice.is_newer_than(&newest) { notice } else { newest });
        Ok(Findings { has_response, distrust, notice })
    }

    /// The reason not to restore while no other region responds.
    fn silence(&self, distrust: Option<&JoinError>) -> String {
        let (federation, region) = (self.federation, self.region);
        if let Some(error) = distrust {
            return format!(
                "this machine holds another root than that of federation {federation} ({error}): give the right \
                 --root-dir or --config"
            );
        }

        let regions: BTreeSet<&str> = self.others.iter().map(|member| member.region.as_str()).collect();
        format!(
            "no other region responds ({}), so region {region} may be alive, and this restore would replace it at the \
             first contact: to test a backup, give --drill; if the others have moved, give --like; if {region} is lost \
             for certain, give --alone",
            Vec::from_iter(regions).join(", ")
        )
    }

    async fn ask(&self) -> (Vec<(&str, Exchanged)>, Option<JoinError>) {
        let root_sha256 = Sha256::digest(self.roots.first().map_or(&[][..], Vec::as_slice)).into();
        let target = Target { federation: self.federation.to_owned(), region: None, root_sha256 };
        let request = Exchange::Notice { region: self.region.clone(), notice: None, follower: None };
        let request = Bytes::from(serde_json::json!(request).to_string());
        let ask =
            async |member: &Member| timeout(RESPONSE_MAX, join::call(&[member.peers], &target, request.clone())).await;
        let (mut responses, mut distrust) = (Vec::new(), None);
        for (member, response) in self.others.iter().zip(join_all(self.others.iter().map(ask)).await) {
            match response {
                // A version that does not know the request has no objection.
                Ok(Ok(bytes)) => {
                    responses.push((member.name.as_str(), serde_json::from_slice(&bytes).unwrap_or_default()))
                }
                Ok(Err(error @ JoinError::NotTrusted { .. })) => distrust = Some(error),
                Ok(Err(_)) | Err(_) => {}
            }
        }
        (responses, distrust)
    }
}

/// The reason not to restore the region, given the responses of daemons by name.
fn objection(region: &RegionName, responses: &[(&str, Exchanged)]) -> Option<String> {
    if let Some((name, _)) = responses.iter().find(|(_, response)| response.reaches) {
        return Some(format!(
            "{name} still reaches a daemon of region {region}, and a restore would stop that daemon: look at `hanse status` \
             there, and prefer a takeover or `hansed recover`; to go ahead and lose its writes, stop it, or give --force"
        ));
    }
    let (name, _) = responses.first().filter(|_| responses.iter().all(|(_, response)| response.is_unknown))?;
    Some(format!(
        "{name} knows no region {region}: correct the name (`hanse region` there lists them); a region that was removed \
         cannot come back; if {name} was restored from a backup that is older than {region}, give --force"
    ))
}

#[cfg(test)]
mod tests {
    use hanse_base::id::RegionName;

    use super::objection;
    use crate::replica::notice::Exchanged;

    #[test]
    fn one_daemon_that_reaches_the_region_objects_and_so_do_all_that_do_not_know_it() {
        let said = |responses: &[(bool, bool)]| {
            let response = |&(reaches, is_unknown)| ("us-1", Exchanged { reaches, is_unknown, ..Exchanged::default() });
            objection(&RegionName::new("eu").unwrap(), &responses.iter().map(response).collect::<Vec<_>>())
        };
        assert!(said(&[(false, false), (true, false)]).unwrap().contains("us-1 still reaches"));
        assert!(said(&[(false, true), (false, true)]).unwrap().contains("knows no region eu"));
        assert_eq!([said(&[]), said(&[(false, false)]), said(&[(false, true), (false, false)])], [None, None, None]);
    }
}
