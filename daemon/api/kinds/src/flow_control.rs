//! Where a region keeps the objects of `flowcontrol.apiserver.k8s.io`, which all of its workspaces show.

use hanse_base::id::ClusterId;

pub const GROUP: &str = "flowcontrol.apiserver.k8s.io";
pub const SCHEMAS: &str = "flowschemas";
pub const LEVELS: &str = "prioritylevelconfigurations";

pub fn cluster() -> ClusterId {
    ClusterId::new("system:flowcontrol").expect("a constant that follows the grammar")
}
