//! The admin requests about who has access: users, issuers, revocations, and the review of a new lineage.

use std::time::Duration;

use hanse_api_revocation::review::{Item, Review};
use hanse_api_server::api::people::{Command, Entry};
use serde_json::{Value, json};

use crate::admin::overview::Overview;
use crate::admin::socket::Request;
use crate::status::{Excerpt, ReviewSummary};

/// The lines of each list that a status has, and the names of people.
const LINES_MAX: usize = 3;
const PEOPLE_MAX: usize = 20;

impl Overview {
    pub(super) async fn about_access(&self, request: Request) -> Result<Value, String> {
        // A daemon that has left its region has an old state, and can record nothing.
        if let Some(why) = self.removed() {
            return Ok(self.gone(&why));
        }
        let api = self.api()?;
        let (entry, command) = match request {
            Request::People { entry } => (entry, Command::List),
            Request::AddPerson { entry, object } => {
                let object =
                    serde_json::from_str(&object).map_err(|error| format!("the object is no JSON: {error}"))?;
                (entry, Command::Add(object))
            }
            Request::RemovePerson { entry, name } => (entry, Command::Remove(name)),
            Request::RotateUser { name, token_hash, expires } => {
                (Entry::User, Command::Rotate { name, token_hash, expires })
            }
            Request::RestorePeople { names, dry_run } => (Entry::User, Command::Restore { names, is_dry_run: dry_run }),
            Request::RevokeAll { subject } => {
                return Ok(json!(api.revoke_all(&subject).await.map_err(|error| error.to_string())?));
            }
            Request::Review {} | Request::ConfirmReview {} => {
                let review = api.review(request == Request::ConfirmReview {}).await;
                return Ok(json!({"region": self.config.region, "review": review.map_err(|error| error.to_string())?}));
            }
            _ => return Err("that is asked elsewhere".to_owned()),
        };
        Box::pin(api.people(entry, command)).await
    }

    /// How long the federation's users and issuers count here without the home of `root`. `None` if there are none, or
    /// if they outlast the copy.
    pub(super) fn users_last(&self) -> Option<Duration> {
        let limits = &self.config.workspaces;
        (!limits.users_outlast_copy && self.api().is_ok_and(|api| api.has_people())).then_some(limits.copy_age_max)
    }
}

/// The part of a review that a status has.
pub(super) fn summary(review: &Review) -> Option<ReviewSummary> {
    let line = |item: &Item| match &item.workspace {
        Some(workspace) => format!("in {workspace}, {}", item.text),
        None => item.text.clone(),
    };
    let excerpt =
        |items: &[Item]| Excerpt { count: items.len(), first: items.iter().take(LINES_MAX).map(line).collect() };
    let names = review.people.iter().take(PEOPLE_MAX).map(|person| person.name.clone());
    (!review.is_empty()).then(|| ReviewSummary {
        repeated: excerpt(&review.repeated),
        undecided: excerpt(&review.undecided),
        people: Excerpt { count: review.people.len(), first: names.collect() },
        waiting: review.waiting.iter().map(ToString::to_string).collect(),
    })
}
