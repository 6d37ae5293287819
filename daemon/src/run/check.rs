//! `hansed check`: reads the configuration and the files that it names as a start would, with the rights of the daemon's
//! user, and changes nothing. The daemon may be running meanwhile.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result, anyhow, ensure};
use hanse_api_authn::token_file;
use hanse_raft::directories::{log_directory, snapshot_directory};
use hanse_usage::STATE_DIRECTORY;
use rustix::fs::{Access, access};

use super::audit_log;
use crate::config::Config;
use crate::config::audit::Audit;
use crate::keys::authority::RegionAuthority;
use crate::keys::credentials::{Credentials, CredentialsState};
use crate::keys::pki::read_file;
use crate::keys::{api_certificate, key_files};
use crate::process::account::Account;
use crate::process::memory::limit::Limit;
use crate::replica::encrypted_disk::EncryptedDisk;

/// Validates a configuration and the files that it names. Returns the text to print, with any warnings.
///
/// # Errors
/// The error of the first unusable file.
pub(crate) fn check(file: &Path, user: Option<&str>) -> Result<String> {
    let config = Config::load(file)?;
    let account = match user {
        Some(user) => Some(Account::named(user).with_context(|| format!("/etc/passwd has no user {user}"))?),
        None => Account::owning(&config.data).filter(|_| rustix::process::geteuid().is_root()),
    };
    let (warnings, whose) = match account {
        None => (check_files(&config)?, String::new()),
        Some(account) => {
            let checked = account.run(|| check_files(&Config::load(file)?));
            let checked = checked.map_err(|error| anyhow!("cannot become the user {account}: {error}: use sudo"))?;
            (checked.map_err(|error| anyhow!("as the user {account}: {error}"))?, format!(", for the user {account}"))
        }
    };
    let warnings: String = warnings.iter().map(|warning| format!("warning: {warning}\n")).collect();
    let (path, name) = (config.path.display(), &config.own().name);
    let (region, url, limit) = (&config.region, &config.api.url, Limit::find(config.memory_bytes));
    Ok(format!("{warnings}{path} is valid: {name} of region {region} at {url}, with a memory limit of {limit}{whose}"))
}

/// Returns the warnings.
fn check_files(config: &Config) -> Result<Vec<String>> {
    let clients = key_files::client_verifier(config)?;
    key_files::root_ca(config)?;
    Credentials::load(config, &key_files::authenticator(config, Arc::clone(&clients))?, CredentialsState::default())?;
    let mut warnings = Vec::new();
    if let Some(files) = &config.peers.authority {
        RegionAuthority::load(&files.certificate, &files.key, &config.federation, &config.region)?;
    }
    if is_missing(&config.api.certificate) && api_certificate::can_sign(config)? {
        warnings.push(signed_at_start(&config.api.certificate, &config.api.key)?);
    } else {
        key_files::api_tls(config, clients)?;
        let path = &config.api.certificate;
        warnings
            .extend(api_certificate::unnamed_address(config, &read_file(path)?).map(|host| {
                format!("{} does not name {host}: replace it, unless Hanse has signed it", path.display())
            }));
    }
    if is_missing(&config.peers.certificate) && config.peers.authority.is_some() {
        key_files::roots(config)?;
        warnings.push(signed_at_start(&config.peers.certificate, &config.peers.key)?);
    } else {
        key_files::peer_identity(config)?;
    }
    let disk = EncryptedDisk::of(config)?;
    check_directories(config)?;
    disk.outdated(&config.data)?;
    if let Some(audit) = &config.audit {
        warnings.extend(check_audit(config, audit)?);
    }
    // A start only warns of these mistakes, so that an upgrade stops no daemon.
    let (path, tokens) = (config.api.tokens.display(), read_file(&config.api.tokens)?);
    let mistakes = token_file::mistakes(tokens.as_bytes());
    ensure!(mistakes.is_empty(), "{path}: {}", mistakes.join("; "));
    warnings.extend(token_file::doubts(tokens.as_bytes()).iter().map(|doubt| format!("{path}: {doubt}")));
    Ok(warnings)
}

/// Checks that a start can sign a missing certificate. Returns the warning.
fn signed_at_start(certificate: &Path, key: &Path) -> Result<String> {
    key_files::key(key)?;
    expect_writable(directory_of(certificate))?;
    Ok(format!("{} is missing: the daemon signs a new one at its start", certificate.display()))
}

/// A directory that is missing may be made by the daemon, or by its service manager.
fn check_directories(config: &Config) -> Result<()> {
    let data = if is_missing(&config.data) { directory_of(&config.data) } else { &config.data };
    let others = [&config.admin_socket, &config.pid_file].map(|file| directory_of(file).to_owned());
    let all: [PathBuf; 3] = [data.to_owned(), log_directory(&config.data), snapshot_directory(&config.data)];
    all.iter()
        .chain(&others)
        .filter(|directory| !is_missing(directory))
        .try_for_each(|directory| expect_writable(directory))
}

/// Returns the warnings.
fn check_audit(config: &Config, audit: &Audit) -> Result<Vec<String>> {
    // Opening the audit log would create it.
    audit_log::open(&Audit { file: None, ..audit.clone() })?;
    let doubts = audit_log::policy(audit)?.doubts();
    let mut warnings = Vec::from_iter(doubts.iter().map(|doubt| format!("{}: {doubt}", audit.policy.display())));
    let Some(log) = audit.file.as_ref().map(|file| &file.path) else { return Ok(warnings) };
    ensure!(!log.is_dir(), "{} is a directory: write the path of a file in [audit]", log.display());
    expect_writable(if is_missing(log) { directory_of(log) } else { log })?;
    let state = directory_of(&config.pid_file);
    let is_outside = state.to_string_lossy().starts_with(STATE_DIRECTORY) && !log.starts_with(state);
    let outside = format!("{} is outside {}: the unit needs ReadWritePaths= for it", log.display(), state.display());
    warnings.extend(is_outside.then_some(outside));
    Ok(warnings)
}

fn expect_writable(path: &Path) -> Result<()> {
    access(path, Access::WRITE_OK).map_err(|error| {
        let (path, error) = (path.display(), io::Error::from(error));
        anyhow!("{path} cannot be written: {error}: correct the path in the configuration, or the owner")
    })
}

fn is_missing(path: &Path) -> bool {
    path.try_exists().is_ok_and(|exists| !exists)
}

fn directory_of(path: &Path) -> &Path {
    path.parent().unwrap_or(path)
}
