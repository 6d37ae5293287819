//! The token with which an agent joins: where Hanse is, how to verify it, and a secret.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::error::AgentError;

const PREFIX: &str = "hanse-agent1.";

/// What a token holds.
#[derive(Clone, Serialize, Deserialize)]
pub struct Invitation {
    /// Of the ClusterAgent.
    pub name: String,
    /// The path of its workspace, for people.
    pub under: String,
    /// The id of that workspace.
    pub cluster: String,
    /// The URLs of its regions.
    pub servers: Vec<String>,
    /// Verifies them: PEM in base64, as in a kubeconfig. Without it the system's roots do.
    pub authority: Option<String>,
    /// Made by [`secret`].
    pub secret: String,
}

impl Invitation {
    /// Reads a token, also one that a mail has broken into lines.
    ///
    /// # Errors
    /// It is none.
    pub fn parse(token: &str) -> Result<Self, AgentError> {
        let token = token.replace(|c: char| c.is_whitespace() || c == '\u{feff}', "");
        let bytes = token.strip_prefix(PREFIX).and_then(|rest| URL_SAFE_NO_PAD.decode(rest).ok());
        bytes.and_then(|bytes| serde_json::from_slice(&bytes).ok()).ok_or(AgentError::Token)
    }

    /// One word.
    #[must_use]
    pub fn token(&self) -> String {
        format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(serde_json::json!(self).to_string()))
    }

    /// What Hanse stores of it.
    #[must_use]
    pub fn hash(&self) -> String {
        format!("{:x}", Sha256::digest(&self.secret))
    }
}

/// 256 random bits.
///
/// # Panics
/// The system has no randomness.
#[must_use]
pub fn secret() -> String {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).expect("the system has randomness");
    URL_SAFE_NO_PAD.encode(bytes)
}
