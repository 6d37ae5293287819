//! The location of a region's `flowcontrol.apiserver.k8s.io` objects, which all of its workspaces serve.

use hanse_base::id::ClusterId;

pub const GROUP: &str = "flowcontrol.apiserver.k8s.io";
pub const SCHEMAS: &str = "flowschemas";
pub const LEVELS: &str = "prioritylevelconfigurations";

pub fn cluster() -> ClusterId {
    ClusterId::new("system:flowcontrol").expect("a constant that follows the grammar")
}
