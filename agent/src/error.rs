//! The agent's errors.

/// An error of the agent. The messages tell the operator what to do.
#[derive(Debug, thiserror::Error)]
pub enum AgentError {
    /// The operator gave a malformed token.
    #[error("this is no token of an agent: copy all that `hanse agent invite` has printed")]
    Token,
    /// The operator's kubeconfig is missing or unusable.
    #[error("{0}")]
    Kubeconfig(String),
    /// The file or Secret that stores the identity is unusable.
    #[error("the identity in {0} cannot be used: {1}")]
    Identity(String, String),
    /// The agent's key or a certificate is unusable.
    #[error("the agent's key or certificate cannot be used: {0}: let it join again with `hanse agent invite`")]
    Key(String),
    /// Hanse rejected the agent's credentials.
    #[error(
        "Hanse does not know this agent: its token has expired or was used, or it was removed; `hanse agent invite` lets it join again"
    )]
    Unknown,
    /// A request to a server failed. The caller may retry.
    #[error("{0}: {1}")]
    Server(String, String),
}

/// Formats an error with its sources, which libraries leave out of their messages.
pub fn explained(error: impl std::error::Error) -> String {
    let causes = std::iter::successors(error.source(), |error| error.source()).map(ToString::to_string);
    causes.fold(error.to_string(), |text, cause| if text.contains(&cause) { text } else { format!("{text}: {cause}") })
}
