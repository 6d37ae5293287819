//! What the daemon asks of the server about revocations: the comparison of a new lineage, its review, and the end of all
//! that a name holds.

use std::sync::Arc;
use std::time::Duration;

use hanse_base::id::{ClusterId, GroupId};
use hanse_base::net::BoxFuture;
use hanse_store::yielding::Owners;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::api::Api;
use crate::health::Check;
use hanse_api_http::status::ApiError;
use hanse_api_publication::revoked_name::Subject;
use hanse_api_revocation::everywhere::{self, Holdings, RevokedNameKeeper};
use hanse_api_revocation::journal::JournalKeeper;
use hanse_api_revocation::review::{self, Finding, Review};
use hanse_api_revocation::{RevocationError, comparison, witness};

/// The longest wait of a request from a region that this one has not been compared with, and its polling interval. The
/// end of a comparison is no event.
const COMPARISON_WAIT: Duration = Duration::from_secs(3);
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// The readiness check that fails while the requests are held.
pub(super) fn is_compared(is_held: &watch::Sender<bool>) -> Check {
    let is_held = is_held.subscribe();
    let reason = "the region has begun anew, and compares itself with the other regions";
    Check::new("compared", move || if *is_held.borrow() { Err(reason.to_owned()) } else { Ok(()) })
}

impl Api {
    /// Lets all requests but health probes wait, or ends that. The caller bounds the time.
    pub fn hold(&self, is_held: bool) {
        self.is_held.send_replace(is_held);
    }

    /// Waits while the requests are held. A request that another region forwards also waits until this one has been
    /// compared with that region's copy, which may know that its user is shut out.
    pub(super) async fn await_comparison(&self, from: Option<&GroupId>) -> Result<(), ApiError> {
        if *self.is_held.borrow() {
            drop(self.is_held.subscribe().wait_for(|is_held| !is_held).await);
        }

        let Some(from) = from else { return Ok(()) };
        let (home, mut end) = (self.services.federation.local(), None);
        while from != home.group() && home.read_local().must_learn_from(from) {
            if *end.get_or_insert_with(|| Instant::now() + COMPARISON_WAIT) <= Instant::now() {
                return Err(ApiError::Unavailable(format!(
                    "region {} has begun anew, and first compares itself with region {from}: please try again",
                    home.group()
                )));
            }
            sleep(LOOK_EVERY).await;
        }
        Ok(())
    }

    /// Compares a new lineage with another region's copy of it: see [`comparison::compare`].
    pub fn compare_with<'a>(&'a self, witness: &'a GroupId) -> BoxFuture<'a, Result<bool, RevocationError>> {
        Box::pin(comparison::compare(&self.services, witness))
    }

    /// The owners of some workspaces in another region's tree.
    pub fn owners_at<'a>(
        &'a self,
        witness: &'a GroupId,
        ids: &'a [ClusterId],
    ) -> BoxFuture<'a, Result<Owners, RevocationError>> {
        Box::pin(witness::owners(&self.services, witness, ids))
    }

    /// Adds findings to the review of this lineage.
    pub fn add_findings(&self, findings: Vec<Finding>) -> BoxFuture<'_, Result<(), RevocationError>> {
        Box::pin(review::add(&self.services, findings))
    }

    /// The review of this lineage, as the local replica has it.
    #[must_use]
    pub fn review_now(&self) -> Review {
        Review::of(&self.services.federation.local().read_local(), &review::others(&self.services))
    }

    /// The review of this lineage. With `confirm` it also ends.
    pub fn review(&self, confirm: bool) -> BoxFuture<'_, Result<Review, RevocationError>> {
        Box::pin(review::show(&self.services, confirm))
    }

    /// Ends all that a user or a `group:NAME` holds, in every region.
    pub fn revoke_all(&self, subject: &str) -> BoxFuture<'_, Result<Holdings, RevocationError>> {
        let subject = match subject.strip_prefix("group:") {
            Some(group) => Subject::Group(group.to_owned()),
            None => Subject::User(subject.to_owned()),
        };
        Box::pin(everywhere::end(&self.services, subject, true))
    }

    /// The reconciler of the journal of revocations, for the group's leader to run.
    #[must_use]
    pub fn journal_keeper(&self) -> JournalKeeper {
        JournalKeeper::new(Arc::clone(&self.services))
    }

    /// The reconciler that takes over the revocations of names, for the group's leader to run.
    #[must_use]
    pub fn revoked_name_keeper(&self) -> RevokedNameKeeper {
        RevokedNameKeeper(Arc::clone(&self.services))
    }
}
