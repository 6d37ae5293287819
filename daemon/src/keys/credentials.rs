//! Loads the files that authenticate API clients, and reloads each when it changes. An unusable file prevents the
//! start. In a running daemon its last good content stays in force, and the log, `hanse status` and a metric report the
//! error.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use hanse_api_authn::authenticate::Authenticator;
use hanse_api_authn::config_file::{FileError, kubeconfig};
use hanse_api_authn::oidc::AuthenticationConfiguration;
use hanse_api_authn::token_file::{self, TokenTable};
use hanse_api_authn::token_webhook::TokenWebhook;
use hanse_api_egress::Caller;
use hanse_api_server::api::Api;
use sha2::{Digest, Sha256};
use tokio::sync::watch;
use tokio::time::timeout;

use crate::config::Config;
use crate::keys::pki::{PkiError, read_file};

/// The credential files of one daemon.
pub(crate) struct Credentials {
    files: Vec<File>,
    state: CredentialsState,
}

/// One error message for each file that fails to reload. Clones share the list.
pub(crate) type CredentialsState = Arc<ArcSwap<Vec<String>>>;

type Load = Box<dyn Fn(&Authenticator, &str) -> Result<(), FileError> + Send + Sync>;

struct File {
    path: PathBuf,
    load: Load,
    /// The hash of the content in force.
    loaded: Option<[u8; 32]>,
}

impl Credentials {
    /// Loads all files into the authenticator.
    ///
    /// # Errors
    /// A file cannot be read or used.
    pub(crate) fn load(
        config: &Config,
        authenticator: &Authenticator,
        state: CredentialsState,
    ) -> Result<Self, PkiError> {
        let mut files = Vec::new();
        let mut follow = |path: &PathBuf, load: Load| files.push(File { path: path.clone(), load, loaded: None });
        let tokens = config.api.tokens.clone();
        follow(&config.api.tokens, Box::new(move |to, text| load_tokens(to, &tokens, text)));
        if let (Some(path), Some(issuer)) = (&config.api.service_account_key, authenticator.issuer().cloned()) {
            follow(path, Box::new(move |_, text| issuer.set_keys(text)));
        }
        if let Some(path) = &config.api.authentication_config {
            let (own, caller) = (config.api.service_account_issuer.clone(), Caller::of_operator());
            let parse = move |text: &str| AuthenticationConfiguration::parse(text, &own, &caller);
            follow(path, Box::new(move |to, text| parse(text).map(|parsed| to.set_configuration(parsed))));
        }
        if let Some(path) = &config.api.token_webhook {
            let (file, caller) = (path.clone(), Caller::of_operator());
            let parse = move |text: &str| Ok(TokenWebhook::new(kubeconfig::endpoint(text, &file)?, caller.clone()));
            follow(path, Box::new(move |to, text| parse(text).map(|webhook| to.set_webhook(webhook))));
        }
        for file in &mut files {
            file.load(authenticator, &read_file(&file.path)?)?;
        }
        Ok(Self { files, state })
    }

    /// Reloads changed files until `stop` is set.
    pub(crate) async fn run(mut self, api: Arc<Api>, mut stop: watch::Receiver<bool>) {
        while timeout(LOOK_EVERY, stop.wait_for(|stop| *stop)).await.is_err() {
            let api = Arc::clone(&api);
            // A disk that hangs must not block the runtime.
            let looked = tokio::task::spawn_blocking(move || {
                self.reload(api.authenticator());
                self
            });
            let Ok(looked) = looked.await else { return };
            self = looked;
        }
    }

    fn reload(&mut self, authenticator: &Authenticator) {
        let errors = self.files.iter_mut().filter_map(|file| file.reload(authenticator).err());
        let errors: Vec<String> = errors.map(|error| error.to_string()).collect();
        for error in errors.iter().filter(|error| !self.state.load().contains(error)) {
            tracing::warn!(%error, "a file of credentials is not reloaded; its last good content stays in force");
        }
        self.state.store(Arc::new(errors));
    }
}

/// Only warns of mistakes: the other users of the file must still get in.
fn load_tokens(authenticator: &Authenticator, path: &Path, text: &str) -> Result<(), FileError> {
    authenticator.set_tokens(TokenTable::parse(text)?);
    for doubt in token_file::doubts(text.as_bytes()) {
        tracing::warn!(file = %path.display(), doubt, "the token file may not do what you mean");
    }
    Ok(())
}

impl File {
    fn load(&mut self, authenticator: &Authenticator, text: &str) -> Result<(), PkiError> {
        (self.load)(authenticator, text).map_err(|source| PkiError::Unusable { path: self.path.clone(), source })?;
        self.loaded = Some(Sha256::digest(text).into());
        Ok(())
    }

    fn reload(&mut self, authenticator: &Authenticator) -> Result<(), PkiError> {
        let text = read_file(&self.path)?;
        if self.loaded == Some(Sha256::digest(&text).into()) {
            return Ok(());
        }
        std::thread::sleep(SETTLE);
        if read_file(&self.path)? == text {
            self.load(authenticator, &text)?;
            tracing::info!(file = %self.path.display(), "reloaded a file of credentials");
        }
        Ok(())
    }
}

const LOOK_EVERY: Duration = Duration::from_secs(1);
/// How long new content must stay unchanged. An editor that writes in place leaves the file empty for a moment.
const SETTLE: Duration = Duration::from_millis(100);
