//! Resolves the path segment after `/clusters/` to a logical cluster and its home.

use hanse_base::id::{ClusterId, GroupId, is_segment};
use hanse_store::home::Home;
use hanse_store::state::{ROOT, State};
use sha2::{Digest, Sha224};

use crate::request::ClusterText;
use crate::status::ApiError;

/// The most parts of a user's name in a path. Each costs a hash.
const NAME_PARTS_MAX: usize = 4;
/// The label of a home's Workspace after `hanse revoke --all`. The next user of that name gets another home.
pub const CLOSED_LABEL: &str = "hanse.dev/closed";

/// A logical cluster and its home group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterLocation {
    /// The id of the logical cluster.
    pub cluster: ClusterId,
    /// The group that stores its objects.
    pub group: GroupId,
}

/// Tries the local replica first, which nearly always suffices. An unknown name is looked up again with a linearizable
/// read, so a client finds a workspace that it has just created in this region.
///
/// # Errors
/// 503: the linearizable read needs a quorum of the region.
pub async fn locate(home: &dyn Home, text: &ClusterText) -> Result<Option<ClusterLocation>, ApiError> {
    if let Some(located) = look(&home.read_local(), text) {
        return Ok(Some(located));
    }
    Ok(look(&*home.read_linearizable().await?, text))
}

/// Like [`locate`], in the given state only.
pub fn look(state: &State, text: &ClusterText) -> Option<ClusterLocation> {
    let cluster = match text.id() {
        Some(id) => id,
        None => match text.as_str().strip_prefix("user:") {
            Some(rest) => in_home(state, rest)?,
            None => state.resolve(text.as_str())?,
        },
    };
    let group = state.home_of(&cluster)?.clone();
    Some(ClusterLocation { cluster, group })
}

/// Resolves `NAME[:BELOW]`. A name can have colons, as `oidc:carol` has: the shortest one that has a home counts.
fn in_home(state: &State, text: &str) -> Option<ClusterId> {
    let ends = text.match_indices(':').map(|(at, _)| at).chain([text.len()]).take(NAME_PARTS_MAX);
    let splits = ends.map(|end| text.split_at(end)).filter(|(_, below)| below.split(':').skip(1).all(is_segment));
    let mut homes = splits.map(|(user, below)| (home_id(state, user), below));
    let (home, below) = homes.find(|(home, _)| state.home_of(home).is_some())?;
    state.resolve(&format!("{home}{below}"))
}

/// The logical cluster at the top of the tree.
///
/// # Panics
/// Never: `root` is a valid id.
pub fn root() -> ClusterId {
    ClusterId::new(ROOT).expect("root is the id of a logical cluster")
}

/// The id of a user's home workspace, as in kcp: the first eight bytes of the name's SHA-224 in base 36, with one
/// leading `0` for each leading zero byte.
pub fn home_name(user: &str) -> String {
    let number = Sha224::digest(user).iter().take(8).fold(0_u64, |number, byte| number << 8 | u64::from(*byte));
    let rests = std::iter::successors(Some(number), |rest| Some(rest / 36)).take_while(|rest| *rest > 0);
    let digits: Vec<char> = rests.filter_map(|rest| char::from_digit(u32::try_from(rest % 36).ok()?, 36)).collect();
    std::iter::repeat_n('0', number.leading_zeros() as usize / 8).chain(digits.into_iter().rev()).collect()
}

/// The id of a user's present home, or of the next one: the first that is neither deleted nor closed.
pub fn home_id(state: &State, user: &str) -> ClusterId {
    let is_closed = |id: &ClusterId| {
        let workspace = state.workspace_key(id).and_then(|key| state.get(key));
        workspace.is_some_and(|workspace| workspace.label(CLOSED_LABEL).is_some())
    };
    first_id(&home_name(user), |id| !is_buried(state, id) && !is_closed(id))
}

/// The first of `name`, `name-2`, `name-3` … that is not the id of a deleted workspace. Only a restore uses such an id again.
///
/// # Panics
/// `name` is not a valid id, or the suffix makes it too long. Callers pass a short segment.
pub fn unburied(state: &State, name: &str) -> ClusterId {
    first_id(name, |id| !is_buried(state, id))
}

fn is_buried(state: &State, id: &ClusterId) -> bool {
    state.tree().get(id).is_some_and(|node| node.row.deleted)
}

fn first_id(name: &str, fits: impl Fn(&ClusterId) -> bool) -> ClusterId {
    let names = [name.to_owned()].into_iter().chain((2_u64..).map(|round| format!("{name}-{round}")));
    let mut ids = names.map_while(|name| ClusterId::new(&name).ok());
    ids.find(fits).expect("the name is a short segment, and the tree is finite")
}

#[cfg(test)]
mod tests {
    #[test]
    fn home_names_are_kcps() {
        let users = ["alice", "bob", "user-with-dash", "user:with:colons", "user172"];
        assert_eq!(
            users.map(super::home_name),
            ["v1u4alow0iv9", "2okdry95y5lkv", "1e25681jymk1l", "2bqfj6xlthg3t", "0f9mt7goyif7"]
        );
    }
}
