//! `hansed check`: reads the configuration and the files that it names as a start would, and changes nothing. The
//! daemon may be running meanwhile.

use std::sync::Arc;

use hanse_api_authn::token_file;

use super::{RunError, audit_log};
use crate::config::Config;
use crate::config::audit::Audit;
use crate::keys::authority::RegionAuthority;
use crate::keys::credentials::{Credentials, CredentialsState};
use crate::keys::pki::read_file;
use crate::keys::{api_certificate, key_files};
use crate::process::memory::limit::Limit;
use crate::replica::encrypted_disk::EncryptedDisk;

/// Validates the files that the configuration names. Returns the text to print, with any warnings.
///
/// # Errors
/// The error of the first unusable file.
pub(crate) fn check(config: &Config) -> Result<String, RunError> {
    let clients = key_files::client_verifier(config)?;
    key_files::root_ca(config)?;
    Credentials::load(config, &key_files::authenticator(config, Arc::clone(&clients))?, CredentialsState::default())?;
    key_files::api_tls(config, clients)?;
    key_files::peer_identity(config)?;
    if let Some(files) = &config.peers.authority {
        RegionAuthority::load(&files.certificate, &files.key, &config.federation, &config.region)?;
    }
    // Opening the audit log would create it, owned by the user who runs this command.
    config.audit.clone().map(|audit| audit_log::open(&Audit { file: None, ..audit })).transpose()?;
    EncryptedDisk::of(config)?;
    let warning = api_certificate::unnamed_address(config, &read_file(&config.api.certificate)?).map(|host| {
        format!(
            "warning: {} does not name {host}: replace it, unless Hanse has signed it\n",
            config.api.certificate.display()
        )
    });
    let rows = token_file::rows(read_file(&config.api.tokens)?.as_bytes()).unwrap_or_default();
    let doubts = token_file::doubts(&rows)
        .into_iter()
        .map(|doubt| format!("warning: {}: {doubt}\n", config.api.tokens.display()));
    let warnings: String = warning.into_iter().chain(doubts).collect();
    let (path, name) = (config.path.display(), &config.own().name);
    let (region, url, limit) = (&config.region, &config.api.url, Limit::find(config.memory_bytes));
    Ok(format!("{warnings}{path} is valid: {name} of region {region} at {url}, with a memory limit of {limit}"))
}
