//! Renews this daemon's peer certificate while it runs.
//!
//! A daemon that has the region's authority (`[peers] authority_certificate` and `authority_key`) signs itself a new
//! certificate after two thirds of the current one's lifetime. A jitter of a tenth of that keeps daemons that started
//! together from renewing together. The key stays; only the certificate file is replaced, atomically. With or without
//! an authority, the daemon polls the files every few seconds and loads what an operator has put there.
//!
//! A certificate that is not valid yet was signed while this daemon's clock was ahead, which is common at boot. Peers
//! reject it, so the daemon replaces it as soon as its clock is right.
//!
//! A failed renewal is reported and retried; links keep the old certificate until it expires. No certificate outlives
//! the authority that signs it, so the authority's expiry is reported well in advance.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use hanse_base::random::Random;
use hanse_sync::error::MeshError;
use hanse_sync::mesh::Mesh;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::config::{AuthorityFiles, Config};
use crate::keys::authority::{RegionAuthority, begins_later, time_left};
use crate::keys::key_files::{self, KeyError};
use crate::keys::pki::{PUBLIC, PkiError, read_file, write_file};

/// The reason why a certificate was not renewed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RenewalError {
    /// The authority cannot be read, or the certificate cannot be written.
    #[error(transparent)]
    Pki(#[from] PkiError),
    /// The files are unusable.
    #[error(transparent)]
    Keys(#[from] KeyError),
    /// The daemon is being stopped.
    #[error("the renewal was interrupted")]
    Interrupted,
    /// The mesh rejects the identity in the files.
    #[error(transparent)]
    Mesh(#[from] MeshError),
}

/// The result of the last renewal, and the expiry of the authority. Clones share the state.
#[derive(Debug, Clone, Default)]
pub(crate) struct RenewalState(Arc<Mutex<RenewalStatus>>);

#[derive(Debug, Default)]
struct RenewalStatus {
    /// The error of the last attempt.
    failure: Option<String>,
    /// Expiry of the region's authority, in milliseconds since 1970; `None` if this daemon does not have it.
    authority_end_ms: Option<u64>,
    /// Start of the validity of this daemon's certificate.
    begin_ms: u64,
}

impl RenewalState {
    /// The error of the last renewal, or a warning that the authority expires soon.
    pub(crate) fn error(&self) -> Option<String> {
        let known = self.known();
        let ending = || authority_ending(known.authority_end_ms?, now_ms());
        known.failure.clone().or_else(ending)
    }

    /// Expiry of the region's authority, in milliseconds since 1970; `None` if this daemon does not have it.
    pub(crate) fn authority_end_ms(&self) -> Option<u64> {
        self.known().authority_end_ms
    }

    fn has_failed(&self) -> bool {
        self.known().failure.is_some()
    }

    fn set(&self, failure: Option<String>) {
        self.known().failure = failure;
    }

    fn known(&self) -> MutexGuard<'_, RenewalStatus> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn now_ms() -> u64 {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    u64::try_from(now.as_millis()).unwrap_or(u64::MAX)
}

/// Returns a warning if the authority expires soon.
fn authority_ending(end_ms: u64, now_ms: u64) -> Option<String> {
    let days = end_ms.saturating_sub(now_ms) / DAY_MS;
    (days < AUTHORITY_DAYS_MIN).then(|| format!("the region's authority, which signs it, ends in {days} days"))
}

/// The renewal task.
pub(crate) struct Renewal {
    /// Names the files.
    pub(crate) config: Arc<Config>,
    /// Receives each new certificate.
    pub(crate) mesh: Mesh,
    /// For jitter.
    pub(crate) random: Arc<dyn Random>,
    /// The state that `hanse status` shows.
    pub(crate) state: RenewalState,
}

/// Signs a new certificate if this daemon has the authority and the current certificate has less than a third of its
/// lifetime left, is not valid yet or is unusable. Runs at the start, because a daemon may have been down for longer
/// than its certificate lasts.
///
/// # Errors
/// The authority cannot be read, or the certificate cannot be written.
pub(crate) fn renew_at_start(config: &Config) -> Result<(), PkiError> {
    let Some(files) = &config.peers.authority else { return Ok(()) };
    let kept = read_file(&config.peers.certificate).unwrap_or_default();
    if time_left(&kept) > config.peers.certificate_life / 3 && !begins_later(&kept) {
        return Ok(());
    }
    sign(config, files)
}

fn sign(config: &Config, files: &AuthorityFiles) -> Result<(), PkiError> {
    let authority = RegionAuthority::load(&files.certificate, &files.key, &config.federation, &config.region)?;
    let key = read_file(&config.peers.key)?;
    let chain = authority.sign_key(&key, config.daemon, config.peers.certificate_life)?;
    write_file(&config.peers.certificate, chain.as_bytes(), PUBLIC)
}

impl Renewal {
    /// Renews until `stop` is set.
    pub(crate) async fn run(self, mut stop: watch::Receiver<bool>) {
        let life = self.config.peers.certificate_life;
        let retry = RETRY_MAX.min(life / 30).max(PAUSE_MIN);
        let mut seen = self.look();
        self.look_at_validity().await;
        let mut rest = rest_of(life, self.random.number());
        // Delays the next attempt after a failure, or when the authority's own expiry shortens the new certificate.
        let mut earliest = Instant::now();
        let mut told = 0;
        loop {
            let pause = LOOK_EVERY.min(life / 20).min(self.wait(rest, earliest));
            if timeout(pause.max(PAUSE_MIN), stop.wait_for(|stop| *stop)).await.is_ok() {
                return;
            }
            let renews = self.wait(rest, earliest).is_zero();
            let files = self.look();
            if !renews && files == seen {
                self.warn(&mut told);
                continue;
            }
            let renewed = self.renew(renews).await;
            self.look_at_validity().await;
            earliest = Instant::now() + retry;
            match renewed {
                Ok(()) => {
                    let seconds = self.left().as_secs();
                    tracing::info!(seconds, renewed = renews, "a new certificate is in use");
                    self.state.set(None);
                    told = 0;
                    rest = rest_of(life, self.random.number());
                }
                Err(error) => {
                    tracing::warn!(%error, seconds_left = self.left().as_secs(), "the certificate cannot be renewed");
                    self.state.set(Some(error.to_string()));
                    // Files that are replaced one after the other do not match for a moment.
                    sleep(PAUSE_MIN).await;
                }
            }
            seen = if renews || !self.state.has_failed() { self.look() } else { seen };
        }
    }

    async fn renew(&self, signs: bool) -> Result<(), RenewalError> {
        let config = Arc::clone(&self.config);
        // A disk that hangs must not block the runtime.
        let read = tokio::task::spawn_blocking(move || {
            if let Some(files) = config.peers.authority.as_ref().filter(|_| signs) {
                sign(&config, files)?;
            }
            Ok::<_, RenewalError>(key_files::peer_identity(&config)?)
        });
        let identity = read.await.unwrap_or(Err(RenewalError::Interrupted))?;
        self.mesh.set_identity(&identity)?;
        Ok(())
    }

    /// Records the expiry of the region's authority and the start of this daemon's certificate.
    async fn look_at_validity(&self) {
        let Some(files) = self.config.peers.authority.clone() else { return };
        let own = self.config.peers.certificate.clone();
        // A disk that hangs must not block the runtime.
        let read =
            tokio::task::spawn_blocking(move || (key_files::validity(&files.certificate), key_files::validity(&own)))
                .await;
        let Ok((authority, own)) = read else { return };
        let mut known = self.state.known();
        known.authority_end_ms = authority.map(|(_, end_ms)| end_ms).or(known.authority_end_ms);
        known.begin_ms = own.map_or(0, |(begin_ms, _)| begin_ms);
    }

    /// The current estimate of the time until the next renewal. It uses the wall clock, as peers do, and that clock may
    /// be stepped, or may advance while the machine is suspended and timers stand still.
    fn wait(&self, rest: Duration, earliest: Instant) -> Duration {
        if self.config.peers.authority.is_none() {
            return Duration::MAX;
        }
        let left = if self.state.known().begin_ms > now_ms() { Duration::ZERO } else { self.left() };
        left.saturating_sub(rest).max(earliest.saturating_duration_since(Instant::now()))
    }

    fn left(&self) -> Duration {
        self.mesh.certificate_end().duration_since(SystemTime::now()).unwrap_or_default()
    }

    /// Logs a warning about a certificate that is not being renewed, once for each threshold in `ALARMS` that it
    /// passes.
    fn warn(&self, told: &mut usize) {
        let left = self.left();
        let passed =
            ALARMS.iter().filter(|percent| left < self.config.peers.certificate_life / 100 * **percent).count();
        if passed > *told {
            tracing::warn!(seconds_left = left.as_secs(), "the certificate ends soon and was not renewed");
        }
        *told = passed;
    }

    /// The stamps of the files, to detect changes.
    fn look(&self) -> [Stamp; 4] {
        let peers = &self.config.peers;
        let authority = peers.authority.as_ref().map_or(&peers.ca, |files| &files.certificate);
        [&peers.certificate, &peers.key, &peers.ca, authority].map(|path| stamp(path))
    }
}

/// A file's inode, modification time and length, to detect that it has changed.
pub(crate) type Stamp = Option<(u64, i64, i64, u64)>;

/// The stamp of a file; none when there is no file.
pub(crate) fn stamp(path: &Path) -> Stamp {
    let found = fs::metadata(path).ok()?;
    Some((found.ino(), found.mtime(), found.mtime_nsec(), found.len()))
}

/// The remaining lifetime at which to renew: after two thirds of `life`, with a jitter of a tenth of that.
fn rest_of(life: Duration, chance: u64) -> Duration {
    let part = u32::try_from(chance % 1001).unwrap_or(0);
    // Renews after 0.9 to 1.1 times two thirds of the lifetime, when 0.267 to 0.4 of it is left.
    life * 4 / 15 + life * 2 / 15 * part / 1000
}

/// Polling interval for the files.
pub(crate) const LOOK_EVERY: Duration = Duration::from_secs(10);
const RETRY_MAX: Duration = Duration::from_secs(60);
const PAUSE_MIN: Duration = Duration::from_millis(50);
/// Percentages of remaining lifetime at which a certificate that is not being renewed is logged.
const ALARMS: [u32; 2] = [25, 10];
/// An authority that expires sooner is reported, because an operator must issue the next one by hand with the
/// federation's root.
const AUTHORITY_DAYS_MIN: u64 = 60;
const DAY_MS: u64 = 24 * 3600 * 1000;

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::Arc;
    use std::time::{Duration, Instant, SystemTime};

    use hanse_base::random::SystemRandom;
    use hanse_sync::identity::Identity;
    use hanse_sync::limit::Limits;
    use hanse_sync::mesh::{Mesh, MeshConfig};
    use hanse_sync::peer::Peer;
    use proptest::prelude::proptest;
    use rcgen::KeyPair;
    use tokio::sync::watch;
    use tokio::time::sleep;

    use super::{DAY_MS, Renewal, RenewalState, authority_ending, renew_at_start, rest_of};
    use crate::config::{AuthorityFiles, Config};
    use crate::keys::authority::{RegionAuthority, Root, begins_later};
    use crate::keys::key_files::peer_identity;
    use crate::testing::config;

    proptest! {
        #[test]
        fn certificates_are_renewed_at_two_thirds_of_their_life_give_or_take_a_tenth(chance: u64, seconds in 1_u32..40_000_000) {
            let life = Duration::from_secs(u64::from(seconds));
            let at = life - rest_of(life, chance);
            assert!(at >= life * 59 / 100 && at <= life * 74 / 100, "{at:?} of {life:?}");
        }
    }

    #[test]
    fn the_end_of_the_authority_is_told_two_months_before() {
        let end_ms = 1_900_000_000_000;
        assert_eq!(authority_ending(end_ms, end_ms - 60 * DAY_MS), None);
        for (before_ms, days) in [(60 * DAY_MS - 1, "59 days"), (DAY_MS, "1 days"), (0, "0 days")] {
            let said = authority_ending(end_ms, end_ms - before_ms).unwrap();
            assert!(said.contains(days), "{said}");
        }
        assert!(authority_ending(end_ms, end_ms + DAY_MS).is_some());
    }

    /// The configuration of a daemon whose files are in the directory, and the authority that signs it.
    fn signed_region(directory: &Path) -> (Config, RegionAuthority) {
        let (at, mut config) = (|name: &str| directory.join(name), config());
        let root = Root::load_or_make(directory).unwrap();
        let authority = RegionAuthority::load_or_make(&root, directory, &config.federation, &config.region).unwrap();
        let (certificate, key) = RegionAuthority::paths(directory, &config.region);
        let peers = &mut config.peers;
        (peers.certificate, peers.key, peers.ca) = (at("peer.crt"), at("peer.key"), at("root.crt"));
        (peers.authority, peers.certificate_life) = (Some(AuthorityFiles { certificate, key }), LIFE);
        (config, authority)
    }

    async fn mesh(config: &Config, identity: Identity) -> Mesh {
        let address = "127.0.0.1:0".parse().unwrap();
        let me = Peer { daemon: config.daemon, region: config.region.clone(), address };
        let (federation, limits) = (config.federation.clone(), Limits::default());
        let mesh = MeshConfig { federation, me, peers: Vec::new(), identity, listen: address, limits };
        Mesh::start(mesh).await.unwrap().0
    }

    #[tokio::test]
    async fn a_certificate_that_ends_sooner_than_it_seemed_is_renewed_in_time() {
        let directory = tempfile::tempdir().unwrap();
        let (config, authority) = signed_region(directory.path());
        let identity = |life: Duration| {
            authority.provide(&config.peers.certificate, &config.peers.key, config.daemon, life).unwrap();
            peer_identity(&config).unwrap()
        };
        // The wall clock goes on by most of a life at once, as the daemon sees it.
        let short = identity(LIFE / 5);
        std::fs::remove_file(&config.peers.certificate).unwrap();
        let identity = identity(LIFE);
        let mesh = mesh(&config, identity).await;
        let (stop, stopped) = watch::channel(false);
        let (random, state) = (Arc::new(SystemRandom), RenewalState::default());
        let renewal = Renewal { config: Arc::new(config), mesh: mesh.clone(), random, state };
        let jump = async {
            sleep(Duration::from_millis(100)).await;
            mesh.set_identity(&short).unwrap();
            let since = Instant::now();
            while mesh.certificate_end() < SystemTime::now() + LIFE / 2 {
                assert!(since.elapsed() < LIFE / 3, "it is not renewed");
                sleep(Duration::from_millis(50)).await;
            }
            stop.send_replace(true);
        };
        tokio::join!(renewal.run(stopped), jump);
    }

    #[tokio::test]
    async fn a_certificate_that_a_clock_which_was_ahead_has_signed_is_replaced_at_a_start_and_while_the_daemon_runs() {
        let directory = tempfile::tempdir().unwrap();
        let (config, authority) = signed_region(directory.path());
        let certificate = config.peers.certificate.clone();
        let sign_ahead = || {
            let (key, ahead) = (KeyPair::generate().unwrap().serialize_pem(), SystemTime::now() + 20 * LIFE * 60);
            let chain = authority.sign_key_at(&key, config.daemon, LIFE, ahead).unwrap();
            std::fs::write(&config.peers.key, key).unwrap();
            std::fs::write(&certificate, &chain).unwrap();
            assert!(begins_later(&chain));
        };
        let is_valid = || !begins_later(&std::fs::read_to_string(&certificate).unwrap());
        sign_ahead();
        renew_at_start(&config).unwrap();
        assert!(is_valid());
        sign_ahead();
        let (mesh, state) = (mesh(&config, peer_identity(&config).unwrap()).await, RenewalState::default());
        let (stop, stopped) = watch::channel(false);
        let renewal = Renewal { config: Arc::new(config.clone()), mesh, random: Arc::new(SystemRandom), state };
        let correct = async {
            let since = Instant::now();
            while !is_valid() {
                assert!(since.elapsed() < LIFE / 3, "it is not replaced");
                sleep(Duration::from_millis(50)).await;
            }
            stop.send_replace(true);
        };
        tokio::join!(renewal.run(stopped), correct);
    }

    const LIFE: Duration = Duration::from_secs(20);
}
