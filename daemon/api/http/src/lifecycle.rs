//! The virtual workspaces of initializers and terminators, as URLs name them (kcp contract §1 and §8).

/// The part of a workspace's life that a controller takes part in.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stage {
    /// What the controller is called: in the spec of a type, in labels and in groups.
    pub actor: &'static str,
    /// The field that lists those who are not done yet.
    pub list: &'static str,
    /// The verb that the controller needs on the type.
    pub verb: &'static str,
    /// The phase of a logical cluster that waits for it.
    pub phase: &'static str,
    /// How the URLs of its virtual workspaces begin.
    pub prefix: &'static str,
}

pub const INITIALIZING: Stage = Stage {
    actor: "initializer",
    list: "initializers",
    verb: "initialize",
    phase: "Initializing",
    prefix: "/services/initializingworkspaces/",
};
pub const TERMINATING: Stage = Stage {
    actor: "terminator",
    list: "terminators",
    verb: "terminate",
    phase: "Terminating",
    prefix: "/services/terminatingworkspaces/",
};
pub const STAGES: [Stage; 2] = [INITIALIZING, TERMINATING];

/// The virtual workspace that a request stands below.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lifecycle {
    pub stage: &'static Stage,
    /// The logical cluster of the type, by id or path, and behind a last `:` its name.
    pub of_type: String,
}
