//! The location of a region's `flowcontrol.apiserver.k8s.io` objects, which all of its workspaces serve.

use hanse_base::id::ClusterId;

/// The API group of API Priority and Fairness.
pub const GROUP: &str = "flowcontrol.apiserver.k8s.io";
/// The plural name of FlowSchemas.
pub const SCHEMAS: &str = "flowschemas";
/// The plural name of PriorityLevelConfigurations.
pub const LEVELS: &str = "prioritylevelconfigurations";

/// The logical cluster that stores the flow control objects.
///
/// # Panics
/// Never: the id is a constant that follows the grammar.
pub fn cluster() -> ClusterId {
    ClusterId::new("system:flowcontrol").expect("a constant that follows the grammar")
}
