//! The URLs of kcp's virtual workspaces for initializers and terminators.

/// A stage of a workspace's lifecycle in which controllers take part.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stage {
    /// The controller's role name, used in the spec of a WorkspaceType, in labels and in groups.
    pub actor: &'static str,
    /// The field that lists the pending controllers.
    pub list: &'static str,
    /// The verb that the controller needs on the type.
    pub verb: &'static str,
    /// The phase of a logical cluster that waits for the controller.
    pub phase: &'static str,
    /// The URL prefix of the stage's virtual workspaces.
    pub prefix: &'static str,
}

/// The stage in which initializers prepare a new workspace.
pub const INITIALIZING: Stage = Stage {
    actor: "initializer",
    list: "initializers",
    verb: "initialize",
    phase: "Initializing",
    prefix: "/services/initializingworkspaces/",
};
/// The stage in which terminators clean up a deleted workspace.
pub const TERMINATING: Stage = Stage {
    actor: "terminator",
    list: "terminators",
    verb: "terminate",
    phase: "Terminating",
    prefix: "/services/terminatingworkspaces/",
};
/// Both stages, in the order in which a workspace passes them.
pub const STAGES: [Stage; 2] = [INITIALIZING, TERMINATING];

/// The virtual workspace that a request addresses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lifecycle {
    /// The stage whose workspaces it serves.
    pub stage: &'static Stage,
    /// The WorkspaceType: the id or path of its logical cluster, then `:` and its name.
    pub of_type: String,
}
