//! The administrator's view of the workspace tree: a depth-first walk in bounded pages, and a digest for comparing two
//! replicas' trees.

use std::collections::BTreeMap;

use hanse_base::id::{ClusterId, GroupId, RegionName};
use hanse_schema::workspace_mark;
use hanse_store::state::{ROOT, State};
use serde::Serialize;
use serde_json::Value;
use sha2::{Digest, Sha256};

use crate::status::Head;

/// A part of the tree in depth-first order.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Page {
    /// The workspaces.
    pub(crate) nodes: Vec<Node>,
    /// Path of the last of them, when more may follow.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) next: Option<String>,
    /// On the last page of a walk from `root`: the paths of workspaces that are unreachable from `root`. Each can start
    /// another walk.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) orphans: Vec<String>,
}

impl Page {
    /// Marks the workspaces whose home this daemon does not reach. Asks once for each region.
    pub(crate) fn with_absences(mut self, reaches: impl Fn(&RegionName) -> bool) -> Self {
        let mut away = BTreeMap::new();
        for node in self.nodes.iter_mut().filter(|node| !node.is_mount) {
            let is_away = || RegionName::new(&node.home).is_ok_and(|region| !reaches(&region));
            node.away = *away.entry(node.home.clone()).or_insert_with(is_away);
        }
        self
    }
}

/// One workspace.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Node {
    /// The path by which it was reached. A path that would exceed [`PATH_BYTES_MAX`] restarts from an id.
    pub(crate) path: String,
    /// Its logical cluster.
    pub(crate) id: ClusterId,
    /// Its home group.
    pub(crate) home: String,
    /// Its name in its parent.
    pub(crate) name: String,
    /// Whether another workspace has the name that this one was given.
    pub(crate) conflict: bool,
    /// `Ready`, `Deleting`, ...
    pub(crate) phase: String,
    /// Levels below the first segment of the requested path.
    pub(crate) depth: usize,
    /// Whether it is unavailable because this daemon does not reach its home.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) away: bool,
    /// `mount`, or `user:NAME` for a home.
    #[serde(skip_serializing_if = "Option::is_none")]
    mark: Option<String>,
    /// Every region serves a mounted cluster, also while its home is away.
    #[serde(skip)]
    is_mount: bool,
}

/// Walks the workspace at the path and its descendants, resuming after `after`.
///
/// # Errors
/// There is no such workspace. The message says what to do.
pub(crate) fn walk(state: &State, path: &str, after: Option<&str>, nodes_max: usize) -> Result<Page, String> {
    let mut page = descend(state, path, after, nodes_max)?;
    if path == ROOT && page.next.is_none() {
        page.orphans = orphans(state);
    }
    Ok(page)
}

/// The live workspaces whose parent is deleted, has not arrived yet, or would have closed a cycle.
fn orphans(state: &State) -> Vec<String> {
    let live = state.tree().iter().filter(|(id, node)| !node.row.deleted && id.as_str() != ROOT);
    let orphans = live.filter(|(id, node)| node.parent.is_none() || state.tree().is_orphan(id));
    orphans.map(|(id, _)| state.tree().address(id)).collect()
}

fn descend(state: &State, path: &str, after: Option<&str>, nodes_max: usize) -> Result<Page, String> {
    let unknown = |path: &str| format!("there is no workspace {path} here: look at `hanse tree` for those that are");
    let start = state.resolve(path).ok_or_else(|| unknown(path))?;
    let depth = path.matches(':').count();
    let Some(after) = after else {
        let first = node(state, &start, path.to_owned(), path.rsplit(':').next().unwrap_or_default(), depth);
        return Ok(fill(state, vec![Level::new(state, &start, path.to_owned(), depth, None)], vec![first], nodes_max));
    };
    let names = names_below(state, &start, path, after).ok_or_else(|| unknown(after))?;
    let (mut levels, mut id, mut at) = (Vec::new(), &start, path.to_owned());
    for name in names {
        levels.push(Level::new(state, id, at.clone(), depth + levels.len(), Some(name)));
        // Skip a workspace that was renamed or deleted since the previous page, with its descendants.
        let Some(child) = state.tree().child(id, name) else { return Ok(fill(state, levels, Vec::new(), nodes_max)) };
        (id, at) = (child, path_of(&at, name, child));
    }
    levels.push(Level::new(state, id, at, depth + levels.len(), None));
    Ok(fill(state, levels, Vec::new(), nodes_max))
}

/// The names that lead from the start of a walk to a path that the walk has returned.
fn names_below<'a>(state: &'a State, start: &ClusterId, start_path: &str, path: &'a str) -> Option<Vec<&'a str>> {
    if let Some(rest) = path.strip_prefix(start_path).filter(|rest| rest.is_empty() || rest.starts_with(':')) {
        return Some(rest.split(':').skip(1).collect());
    }
    let mut segments = path.split(':');
    let first = ClusterId::new(segments.next()?).ok()?;
    let mut names = Vec::new();
    for id in [&first].into_iter().chain(state.tree().ancestors(&first)) {
        if id == start {
            return Some(names.into_iter().rev().chain(segments).collect());
        }
        names.push(&*state.tree().get(id)?.name);
    }
    None
}

fn path_of(parent: &str, name: &str, id: &ClusterId) -> String {
    if parent.len() + name.len() < PATH_BYTES_MAX { format!("{parent}:{name}") } else { id.to_string() }
}

/// The children of one workspace that have not been visited.
struct Level<'a> {
    path: String,
    depth: usize,
    children: std::vec::IntoIter<(&'a str, &'a ClusterId)>,
}

impl<'a> Level<'a> {
    fn new(state: &'a State, parent: &ClusterId, path: String, depth: usize, behind: Option<&str>) -> Self {
        let children = state.tree().children(parent).filter(|(name, _)| behind.is_none_or(|behind| *name > behind));
        Self { path, depth, children: children.collect::<Vec<_>>().into_iter() }
    }
}

fn fill<'a>(state: &'a State, mut levels: Vec<Level<'a>>, mut nodes: Vec<Node>, nodes_max: usize) -> Page {
    let mut bytes = 0;
    while let Some(level) = levels.last_mut() {
        if nodes.len() >= nodes_max || bytes >= PAGE_PATH_BYTES_MAX {
            let next = nodes.last().map(|node| node.path.clone());
            return Page { nodes, next, orphans: Vec::new() };
        }
        let Some((name, id)) = level.children.next() else {
            levels.pop();
            continue;
        };
        let (path, depth) = (path_of(&level.path, name, id), level.depth + 1);
        bytes += path.len();
        nodes.push(node(state, id, path.clone(), name, depth));
        levels.push(Level::new(state, id, path, depth, None));
    }
    Page { nodes, next: None, orphans: Vec::new() }
}

fn node(state: &State, id: &ClusterId, path: String, name: &str, depth: usize) -> Node {
    let known = state.tree().get(id);
    let content: Value =
        known.and_then(|node| serde_json::from_slice(&node.row.content.unpack()).ok()).unwrap_or_default();
    // The row of `root` has a phase only once its objects were lost.
    let unnamed = if known.is_some() && id.as_str() != ROOT { "" } else { "Ready" };
    let phase = content["status"]["phase"].as_str().unwrap_or(unnamed);
    Node {
        id: id.clone(),
        home: state.home_of(id).map(GroupId::to_string).unwrap_or_default(),
        name: name.to_owned(),
        conflict: known.is_some_and(|node| node.conflict),
        phase: phase.to_owned(),
        depth,
        away: false,
        mark: workspace_mark::of(&content),
        is_mount: !content["spec"]["mount"].is_null(),
        path,
    }
}

/// How many rows of each group claim the id of another group's workspace.
pub(crate) fn ignored_rows(state: &State) -> BTreeMap<String, u64> {
    let mut counts = BTreeMap::new();
    state.ignored_rows().for_each(|(group, _)| *counts.entry(group.to_string()).or_default() += 1);
    counts
}

/// The position of this replica in each group's documents, including its own group's, sorted by group.
pub(crate) fn heads(state: &State) -> Vec<Head> {
    let mut groups: Vec<&GroupId> = state.others().chain([state.group()]).collect();
    groups.sort();
    groups
        .into_iter()
        .map(|group| {
            let cursor = state.cursor(group);
            let mut head = Head { group: group.to_string(), ..Head::default() };
            for (_, generation, next) in cursor.positions() {
                head.documents += 1;
                head.generation_total += u64::from(generation);
                head.next_sequence_total = head.next_sequence_total.saturating_add(next);
            }
            head
        })
        .collect()
}

/// Returns the number of live workspaces, and a SHA-256 over all fields of all tree nodes.
pub(crate) fn digest(state: &State) -> (u64, String) {
    let mut live = 0;
    let mut hash = Sha256::new();
    for (id, node) in state.tree().iter() {
        live += u64::from(!node.row.deleted);
        let row = node.row.encode().unwrap_or_default();
        let parent = node.parent.as_ref().map_or("", ClusterId::as_str);
        for part in
            [id.as_str().as_bytes(), &row, node.owner.as_str().as_bytes(), parent.as_bytes(), node.name.as_bytes()]
        {
            hash.update(u64::try_from(part.len()).unwrap_or(u64::MAX).to_be_bytes());
            hash.update(part);
        }
        hash.update([u8::from(node.conflict)]);
    }
    let hash: String = hash.finalize().iter().map(|byte| format!("{byte:02x}")).collect();
    (live, hash)
}

/// Nodes on one page.
pub(crate) const PAGE_NODES_MAX: usize = 5_000;
/// Limit on the bytes of all paths on one page, because `hanse` reads a response of limited size.
const PAGE_PATH_BYTES_MAX: usize = 8 << 20;
/// Enough for 256 levels with the longest names. A path comes back in a request, whose size is also limited.
const PATH_BYTES_MAX: usize = 17 << 10;
const _: () = assert!(ROOT.len() == 4, "paths begin with `root` or an id");

#[cfg(test)]
mod tests {
    use hanse_store::home::Home;

    use super::{digest, heads, walk};
    use crate::testing::{create, group};

    #[test]
    fn pages_of_any_size_hold_every_workspace_once_in_depth_first_order() {
        let home = group("eu");
        for (parent, name, id) in [
            ("root", "b", "b1"),
            ("root", "a", "a1"),
            ("a1", "y", "y1"),
            ("a1", "x", "x1"),
            ("x1", "z", "z1"),
            ("b1", "c", "c1"),
        ] {
            create(&home, parent, name, id);
        }
        let expected = ["root", "root:a", "root:a:x", "root:a:x:z", "root:a:y", "root:b", "root:b:c"];
        for size in 1..=8 {
            let (mut found, mut after) = (Vec::new(), None);
            loop {
                let page = walk(&home.read_local(), "root", after.as_deref(), size).unwrap();
                assert!(page.nodes.len() <= size);
                found.extend(page.nodes.iter().map(|node| node.path.clone()));
                after = page.next;
                if after.is_none() {
                    break;
                }
            }
            assert_eq!(found, expected, "pages of {size}");
        }
        let page = walk(&home.read_local(), "a1", None, 10).unwrap();
        let shown: Vec<_> =
            page.nodes.iter().map(|node| (node.path.as_str(), node.depth, node.phase.as_str())).collect();
        assert_eq!(shown, [("a1", 0, "Ready"), ("a1:x", 1, "Ready"), ("a1:x:z", 2, "Ready"), ("a1:y", 1, "Ready")]);
    }

    #[test]
    fn workspaces_of_any_depth_are_listed_by_paths_that_lead_to_them() {
        let (home, name) = (group("eu"), "n".repeat(63));
        create(&home, "root", &name, "d0");
        for level in 1..300 {
            create(&home, &format!("d{}", level - 1), &name, &format!("d{level}"));
        }
        create(&home, "root", "z", "z1");
        let (state, mut found, mut after) = (home.read_local(), Vec::new(), None);
        while found.is_empty() || after.is_some() {
            let page = walk(&state, "root", after.as_deref(), 7).unwrap();
            found.extend(page.nodes);
            after = page.next;
        }
        assert_eq!(found.iter().map(|node| node.depth).collect::<Vec<_>>(), (0..=300).chain([1]).collect::<Vec<_>>());
        assert!(
            found.iter().all(|node| state.resolve(&node.path).as_ref() == Some(&node.id) && node.path.len() < 18_000)
        );
    }

    #[test]
    fn a_page_goes_on_behind_a_workspace_that_is_gone() {
        let home = group("eu");
        create(&home, "root", "a", "a1");
        create(&home, "root", "c", "c1");
        let page = walk(&home.read_local(), "root", Some("root:b:x"), 10).unwrap();
        assert_eq!(page.nodes.iter().map(|node| node.path.as_str()).collect::<Vec<_>>(), ["root:c"]);
        assert!(walk(&home.read_local(), "root:x", None, 10).unwrap_err().contains("there is no workspace root:x"));
        assert!(walk(&home.read_local(), "root:a", Some("elsewhere"), 10).is_err());
    }

    #[test]
    fn a_digest_changes_with_the_tree_and_heads_tell_how_far_documents_are() {
        let home = group("eu");
        let (live, before) = digest(&home.read_local());
        create(&home, "root", "a", "a1");
        let (more, after) = digest(&home.read_local());
        assert!(before != after && after.len() == 64 && more == live + 1);
        assert_eq!(digest(&home.read_local()).1, after);
        assert_eq!(heads(&home.read_local()).iter().map(|head| head.group.as_str()).collect::<Vec<_>>(), ["eu"]);
    }
}
