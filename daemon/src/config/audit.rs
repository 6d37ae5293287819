//! `[audit]`: the audit policy and the destinations of audit events.

use std::num::{NonZeroU8, NonZeroU32};
use std::path::{Path, PathBuf};

use hanse_api_server::audit::Overflow;
use serde::Deserialize;
use toml::Spanned;

use super::ConfigProblem;
use super::path::NonEmptyPath;

/// The audit log. It has a file, a webhook, or both.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Audit {
    pub(crate) policy: PathBuf,
    pub(crate) file: Option<AuditFile>,
    /// A kubeconfig.
    pub(crate) webhook: Option<PathBuf>,
    pub(crate) overflow: Overflow,
}

/// The file of the audit log, and its rotation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct AuditFile {
    pub(crate) path: PathBuf,
    pub(crate) bytes_max: u64,
    /// Rotated files that are kept.
    pub(crate) kept: u8,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct FileAudit {
    policy: NonEmptyPath,
    file: Option<NonEmptyPath>,
    file_mb_max: Option<NonZeroU32>,
    files_kept: Option<NonZeroU8>,
    webhook: Option<NonEmptyPath>,
    #[serde(default)]
    overflow: Overflow,
}

pub(super) fn check(given: Spanned<FileAudit>, directory: &Path) -> Result<Audit, ConfigProblem> {
    let (span, given) = (given.span(), given.into_inner());
    if given.file.is_none() && given.webhook.is_none() {
        return Err((Some(span), "[audit] names no place for its events: write file, webhook or both".to_owned()));
    }
    let bytes_max = u64::from(given.file_mb_max.map_or(100, NonZeroU32::get)) << 20;
    let kept = given.files_kept.map_or(10, NonZeroU8::get);
    Ok(Audit {
        policy: directory.join(given.policy),
        file: given.file.map(|file| AuditFile { path: directory.join(file), bytes_max, kept }),
        webhook: given.webhook.map(|file| directory.join(file)),
        overflow: given.overflow,
    })
}
