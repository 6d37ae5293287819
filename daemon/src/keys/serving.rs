//! Reloads the API's serving certificate without a restart when an operator or an ACME client replaces it. Established
//! connections keep the certificate that they started with.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use rustls::ServerConfig;
use rustls::server::danger::ClientCertVerifier;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use crate::config::Config;
use crate::keys::api_certificate;
use crate::keys::key_files::{self, KeyError};
use crate::keys::pki::read_file;
use crate::keys::renewal::{LOOK_EVERY, Stamp, stamp};
use crate::status::CertificateStatus;

/// The status of the certificate being served, for `hanse status`; its file may hold another by now. Clones share the
/// state.
#[derive(Debug, Clone, Default)]
pub(crate) struct ServingState(Arc<Mutex<Option<CertificateStatus>>>);

impl ServingState {
    /// The certificate, once there is one.
    pub(crate) fn status(&self) -> Option<CertificateStatus> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn show(&self, shown: CertificateStatus) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(shown);
    }

    fn fail(&self, why: &str) {
        self.note(Some(why.to_owned()));
    }

    fn settle(&self) {
        self.note(None);
    }

    fn note(&self, error: Option<String>) {
        if let Some(shown) = self.0.lock().unwrap_or_else(PoisonError::into_inner).as_mut() {
            shown.error = error;
        }
    }
}

/// The loaded files: the listener's TLS configuration and the certificate's status.
type LoadedCertificate = (Arc<ServerConfig>, CertificateStatus);

/// The task that polls the files.
pub(crate) struct Serving {
    config: Arc<Config>,
    state: ServingState,
    clients: Arc<dyn ClientCertVerifier>,
    seen: [Stamp; 2],
    tls: watch::Sender<Arc<ServerConfig>>,
}

impl Serving {
    /// Reads the files, for a listener that is about to start.
    ///
    /// # Errors
    /// They cannot be used.
    pub(crate) fn start(
        config: Arc<Config>,
        clients: Arc<dyn ClientCertVerifier>,
        state: ServingState,
    ) -> Result<(Self, watch::Receiver<Arc<ServerConfig>>), KeyError> {
        renew(&config);
        // Stamp the files before reading them, so that a concurrent change is read again.
        let seen = stamps(&config);
        let (read, shown) = read(&config, Arc::clone(&clients))?;
        state.show(shown);
        let (tls, newest) = watch::channel(read);
        Ok((Self { config, state, clients, seen, tls }, newest))
    }

    /// Reloads changed files until `stop` is set. Retries a certificate and key that do not match, since they may be
    /// written one after the other, and meanwhile serves the last good pair.
    pub(crate) async fn run(mut self, mut stop: watch::Receiver<bool>) {
        let (mut told, mut renewed) = (None, Instant::now());
        while timeout(LOOK_EVERY, stop.wait_for(|stop| *stop)).await.is_err() {
            if renewed.elapsed() > RENEW_EVERY {
                let config = Arc::clone(&self.config);
                // A disk that hangs must not block the runtime.
                drop(tokio::task::spawn_blocking(move || renew(&config)).await);
                renewed = Instant::now();
            }
            let found = stamps(&self.config);
            if found == self.seen {
                // The files are unchanged, or have been reverted to those being served.
                if told.take().is_some() {
                    self.state.settle();
                }
                continue;
            }
            match self.read().await {
                Ok((tls, shown)) => {
                    self.state.show(shown);
                    tracing::info!(certificate = %self.config.api.certificate.display(), "the API shows another certificate");
                    self.tls.send_replace(tls);
                    self.seen = found;
                }
                Err(why) if told != Some(found) => {
                    self.state.fail(&why);
                    tracing::warn!(why, "the API's new certificate cannot be used, and the last one is shown");
                    told = Some(found);
                }
                Err(_) => {}
            }
        }
    }

    async fn read(&self) -> Result<LoadedCertificate, String> {
        let (config, clients) = (Arc::clone(&self.config), Arc::clone(&self.clients));
        // A disk that hangs must not block the runtime.
        let read = tokio::task::spawn_blocking(move || read(&config, clients));
        read.await.map_err(|error| error.to_string())?.map_err(|error| error.to_string())
    }
}

fn read(config: &Config, clients: Arc<dyn ClientCertVerifier>) -> Result<LoadedCertificate, KeyError> {
    let tls = key_files::api_tls(config, clients)?;
    let (not_before_ms, not_after_ms) = key_files::validity(&config.api.certificate).unwrap_or_default();
    let kept = read_file(&config.api.certificate).unwrap_or_default();
    let unnamed = api_certificate::unnamed_address(config, &kept);
    Ok((tls, CertificateStatus { purpose: "api".to_owned(), not_before_ms, not_after_ms, error: None, unnamed }))
}

/// Renews a certificate that Hanse issued, if it is due. On failure the current one stays in use, and its expiry is
/// reported in good time.
fn renew(config: &Config) {
    match api_certificate::renew(config) {
        Ok(true) => tracing::info!("signed the API a new certificate"),
        Ok(false) => {}
        Err(error) => tracing::warn!(%error, "the API's certificate cannot be renewed"),
    }
}

/// Interval of the check whether renewal is due, which it is months before expiry.
const RENEW_EVERY: Duration = Duration::from_secs(3600);

fn stamps(config: &Config) -> [Stamp; 2] {
    [&config.api.certificate, &config.api.key].map(|path| stamp(path))
}
