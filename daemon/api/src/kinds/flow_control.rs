//! Where a region keeps the objects of `flowcontrol.apiserver.k8s.io`, which all of its workspaces show.

use hanse_base::id::ClusterId;

pub(crate) const GROUP: &str = "flowcontrol.apiserver.k8s.io";
pub(crate) const SCHEMAS: &str = "flowschemas";
pub(crate) const LEVELS: &str = "prioritylevelconfigurations";

pub(crate) fn cluster() -> ClusterId {
    ClusterId::new("system:flowcontrol").expect("a constant that follows the grammar")
}
