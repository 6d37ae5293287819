//! What the daemon asks of the server about users and issuers: administrators' commands, and the facts for its status.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use hanse_metrics::exposition::Exposition;
use hanse_metrics::metric::Metric;
use hanse_store::published::{ISSUERS, PEOPLE};
use serde_json::Value;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::api::Api;
pub use crate::route::people::commands::Entry;
use crate::route::people::commands::{add, list, remove, restore, rotate};
use hanse_api_publication::{copy, excerpt};

/// The interval for looking for keys that are due, while there are issuers.
const LOOK_EVERY: Duration = Duration::from_secs(2);

const FAILING: Metric = Metric::gauge(
    "hanse_authenticators_failing",
    &["kind"],
    "The operator's OIDC issuers whose keys could not be fetched at the last try; 1 if the last review by the token webhook failed",
);
/// The metrics of authentication, for the reference page.
pub const METRICS: [&Metric; 1] = [&FAILING];

/// A command of `hanse user` or `hanse issuer`.
#[derive(Debug)]
pub enum Command {
    /// Lists the objects.
    List,
    /// Creates this object.
    Add(Value),
    /// Removes the object of this name.
    Remove(String),
    /// Replaces a user's token.
    Rotate {
        /// The user.
        name: String,
        /// The SHA-256 of the new token.
        token_hash: String,
        /// When it ends. By default the user's expiry stays.
        expires: Option<String>,
    },
    /// Takes back the users and issuers that `root` has lost and other regions have.
    Restore {
        /// Which of them; all if it is empty.
        names: Vec<String>,
        /// Only lists them.
        is_dry_run: bool,
    },
}

impl Api {
    /// Runs an administrator's command.
    ///
    /// # Errors
    /// One line that says what is wrong, and what to do.
    pub async fn people(&self, entry: Entry, command: Command) -> Result<Value, String> {
        match command {
            Command::List => Ok(list(&self.services, entry).await),
            Command::Add(object) => Box::pin(add(&self.services, &self.admission, entry, object)).await,
            Command::Remove(name) => Box::pin(remove(&self.services, entry, &name)).await,
            Command::Rotate { name, token_hash, expires } => {
                Box::pin(rotate(&self.services, &name, &token_hash, expires.as_deref())).await
            }
            Command::Restore { names, is_dry_run } => Box::pin(restore(&self.services, &names, is_dry_run)).await,
        }
    }

    /// Whether the federation has users or issuers, as far as this region knows.
    #[must_use]
    pub fn has_people(&self) -> bool {
        let policy = self.services.people.held();
        PEOPLE.iter().any(|resource| policy.objects(resource).next().is_some())
    }

    /// Fetches the keys of the issuers, those of the file and those of the federation, until `stop` is set. So
    /// `hanse status` knows of an issuer that is down before a user does.
    pub async fn check_issuers(self: Arc<Self>, mut stop: watch::Receiver<bool>) {
        let rounds = async {
            loop {
                self.services.key_sets().iter().for_each(|keys| keys.check(self.services.clock.wall_ms()));
                sleep(LOOK_EVERY).await;
                self.until_there_are_issuers().await;
            }
        };
        tokio::select! {
            _ = stop.wait_for(|stop| *stop) => {}
            () = rounds => {}
        }
    }

    /// Waits while neither the file nor the state has an issuer. The state has them in `root`, or in a copy.
    async fn until_there_are_issuers(&self) {
        let (home, authenticator) = (self.services.federation.local(), &self.services.authenticator);
        let scopes = [ISSUERS.to_owned(), copy::stored_as(ISSUERS)].map(|resource| excerpt::scope(&resource, None));
        loop {
            let state = home.read_local();
            if !authenticator.key_sets().is_empty()
                || scopes.iter().any(|scope| state.list(scope, None).next().is_some())
            {
                return;
            }
            let [mut own, mut copies] = scopes.clone().map(|scope| home.hub().subscribe(scope, state.revision()));
            drop(state);
            tokio::select! {
                () = authenticator.reconfigured() => {}
                _ = own.next() => {}
                _ = copies.next() => {}
            }
        }
    }

    /// The error of each issuer's last fetch, by its URL.
    #[must_use]
    pub fn issuer_errors(&self) -> BTreeMap<String, String> {
        self.services.key_sets().iter().filter_map(|keys| keys.failure()).collect()
    }

    pub(super) fn write_failing(&self, out: &mut Exposition) {
        out.sample(&FAILING, &["issuer"], self.issuer_errors().len() as u64);
        out.sample(&FAILING, &["token-webhook"], self.services.authenticator.is_webhook_failing().into());
    }
}
