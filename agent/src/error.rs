//! Why an agent cannot go on.

/// Each says what to do.
#[derive(Debug, thiserror::Error)]
pub enum AgentError {
    /// The operator's input.
    #[error("this is no token of an agent: copy all that `hanse agent invite` has printed")]
    Token,
    /// The operator's input.
    #[error("{0}")]
    Kubeconfig(String),
    /// The file or the Secret.
    #[error("the identity in {0} cannot be used: {1}")]
    Identity(String, String),
    /// The key, or a certificate.
    #[error("the agent's key or certificate cannot be used: {0}: let it join again with `hanse agent invite`")]
    Key(String),
    /// Hanse's decision.
    #[error(
        "Hanse does not know this agent: its token has expired or was used, or it was removed; `hanse agent invite` lets it join again"
    )]
    Unknown,
    /// Worth another try.
    #[error("{0}: {1}")]
    Server(String, String),
}

/// An error with its causes, which libraries keep out of their messages.
pub fn explained(error: impl std::error::Error) -> String {
    let causes = std::iter::successors(error.source(), |error| error.source()).map(ToString::to_string);
    causes.fold(error.to_string(), |text, cause| if text.contains(&cause) { text } else { format!("{text}: {cause}") })
}
