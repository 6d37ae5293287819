//! A workspace as an issuer of its own, for services that tell tokens apart by `iss` and `sub`.
//!
//! The name is `<base>/clusters/<id>`. The workspace chooses the base, and the server appends the id. So no two
//! workspaces can have the same name, and a rename or a move changes nothing. A workspace that takes an old path, and
//! a restored copy, have another id.
//!
//! The API itself trusts the signature and the id in a token, and ignores the base: a change of it ends no token.

use hanse_base::id::{ClusterId, is_segment};
use hanse_schema::metadata;
use serde_json::Value;

use hanse_api_egress::endpoint::Endpoint;

/// Annotation of a LogicalCluster: the base of its issuer's URL.
pub const ISSUER_BASE: &str = "hanse.dev/issuer-base";

/// The issuer of the logical cluster with this LogicalCluster; `None` if it has the default one.
pub fn url(logical_cluster: &Value, cluster: &ClusterId) -> Option<String> {
    let base = metadata::annotation(logical_cluster, ISSUER_BASE).filter(|base| check_base(base).is_ok())?;
    Some(format!("{}{BEFORE_ID}{cluster}", base.trim_end_matches('/')))
}

/// Checks a value of [`ISSUER_BASE`].
///
/// # Errors
/// The rule that it breaks.
pub fn check_base(base: &str) -> Result<(), &'static str> {
    if base.len() > BASE_BYTES_MAX || !base.starts_with("https://") || Endpoint::new(base, None).is_err() {
        return Err("must be a URL of at most 256 bytes without a query, such as https://hanse.example.com:6443");
    }
    if base.contains(BEFORE_ID) {
        Err("must end before /clusters/: the server appends that, and the id")
    } else {
        Ok(())
    }
}

/// The id at the end of a workspace's issuer; `None` for a URL of another form.
pub(super) fn cluster_of(url: &str) -> Option<&str> {
    url.rsplit_once(BEFORE_ID).map(|(_, id)| id).filter(|id| is_segment(id))
}

const BEFORE_ID: &str = "/clusters/";
const BASE_BYTES_MAX: usize = 256;
