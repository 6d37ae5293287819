//! `hanse tree`: the workspaces, as the queried daemon's replica holds them.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::client::{Client, ClientError, read};
use crate::output::Form;
use crate::table::fitted;

/// A part of the tree in depth-first order.
#[derive(Debug)]
pub(crate) struct Tree {
    nodes: Vec<Node>,
}

#[derive(Debug, Deserialize)]
struct Page {
    nodes: Vec<Node>,
    /// The start of the next page; absent on the last.
    next: Option<Value>,
    /// Paths of the workspaces that the walk cannot reach.
    #[serde(default)]
    orphans: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Node {
    path: String,
    id: String,
    home: String,
    name: String,
    #[serde(default)]
    conflict: bool,
    #[serde(default)]
    phase: String,
    #[serde(default)]
    depth: usize,
    /// Whether the workspace is an orphan: it has no parent in the tree.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    orphan: bool,
    /// Whether it is unavailable because the daemon does not reach its home. `phase` is the last that the home wrote.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    away: bool,
    /// `mount`, or `user:NAME` for a home.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    mark: Option<String>,
}

/// A workspace of one region.
#[derive(Debug)]
pub(crate) struct Resident {
    pub(crate) path: String,
    pub(crate) id: String,
    pub(crate) is_ready: bool,
}

impl Tree {
    /// Fetches the workspace at the path and its descendants, page by page. The pages are not one snapshot: each shows
    /// the tree at the time of its request. For `root`, the orphans follow at the end.
    ///
    /// # Errors
    /// A [`ClientError`]: no daemon responds, the daemon refuses, a page cannot be parsed, or pagination makes no
    /// progress.
    pub(crate) fn fetch(client: &Client, path: &str) -> Result<Self, ClientError> {
        let (mut tree, orphans) = Self::walk(client, path.strip_prefix(':').unwrap_or(path))?;
        for path in orphans {
            tree.append_orphan(Self::walk(client, &path)?.0);
        }
        Ok(tree)
    }

    /// Appends an orphan and its descendants, at the depth of the children of `root`.
    fn append_orphan(&mut self, orphan: Self) {
        let top = orphan.nodes.first().map_or(0, |node| node.depth);
        let placed = |node: Node| Node { orphan: node.depth == top, depth: node.depth.saturating_sub(top) + 1, ..node };
        self.nodes.extend(orphan.nodes.into_iter().map(placed));
    }

    fn walk(client: &Client, path: &str) -> Result<(Self, Vec<String>), ClientError> {
        let mut nodes = Vec::new();
        let mut request = json!({"request": "tree", "path": path});
        loop {
            let page: Page = read(&client.ask(&request)?)?;
            let is_empty = page.nodes.is_empty();
            nodes.extend(page.nodes);
            match page.next {
                // An empty page or a repeated cursor would loop for ever.
                Some(next) if !next.is_null() && (is_empty || next == request["after"]) => {
                    return Err(ClientError::Refused(
                        "the daemon's pages do not go on: type the command again".to_owned(),
                    ));
                }
                Some(next) if !next.is_null() => request["after"] = next,
                _ => return Ok((Self { nodes }, page.orphans)),
            }
        }
    }

    /// The topmost workspaces whose home is not the given region.
    pub(crate) fn elsewhere(&self, region: &str) -> Vec<&str> {
        // The depth of the last match, while the walk is inside its subtree.
        let mut found: Option<usize> = None;
        let is_topmost = |node: &&Node| {
            let is_below = found.is_some_and(|depth| node.depth > depth);
            if !is_below {
                found = (node.home != region).then_some(node.depth);
            }
            !is_below && found.is_some()
        };
        self.nodes.iter().filter(is_topmost).map(|node| &*node.path).collect()
    }

    /// The workspaces whose home is the given region, parents first.
    pub(crate) fn residents(self, region: &str) -> Vec<Resident> {
        let resident = |node: Node| Resident { is_ready: node.phase == "Ready", path: node.path, id: node.id };
        self.nodes.into_iter().filter(|node| node.home == region).map(resident).collect()
    }

    /// Returns all pages as one JSON value.
    pub(crate) fn json(&self) -> Value {
        json!({"nodes": self.nodes})
    }

    /// Formats the tree as a human-readable table.
    pub(crate) fn table(&self, form: Form) -> String {
        let drawn = self.drawing();
        let rows: Vec<Vec<String>> = self
            .nodes
            .iter()
            .zip(drawn)
            .map(|(node, branch)| {
                let conflict = if node.conflict { "NameConflict" } else { "" };
                let name = if node.orphan { &format!("{} (orphan)", node.path) } else { &node.name };
                vec![
                    format!("{branch}{}", marked(name, node.mark.as_deref())),
                    node.home.clone(),
                    if node.away { "Unavailable".to_owned() } else { node.phase.clone() },
                    node.id.clone(),
                    conflict.to_owned(),
                ]
            })
            .collect();
        fitted(form, &["WORKSPACE", "HOME", "PHASE", "CLUSTER", "CONFLICT"], &["CLUSTER"], &rows)
    }

    /// Returns the branch lines to draw before each name. Walks backwards, so that it knows whether a node has a later
    /// sibling.
    fn drawing(&self) -> Vec<String> {
        let base = self.nodes.first().map_or(0, |node| node.depth);
        let mut later: Vec<bool> = Vec::new();
        let mut drawn: Vec<String> = self
            .nodes
            .iter()
            .rev()
            .map(|node| {
                let depth = node.depth.saturating_sub(base).min(DRAWN_DEPTH_MAX);
                later.resize(depth + 1, false);
                let branches: String = (1..=depth)
                    .map(|level| match (level == depth, later[level]) {
                        (true, true) => "├─ ",
                        (true, false) => "└─ ",
                        (false, true) => "│  ",
                        (false, false) => "   ",
                    })
                    .collect();
                later[depth] = true;
                branches
            })
            .collect();
        drawn.reverse();
        drawn
    }
}

/// A workspace's name in a table, with the mark of a mount or a home.
pub(crate) fn marked(name: &str, mark: Option<&str>) -> String {
    mark.map_or_else(|| name.to_owned(), |mark| format!("{name} ({mark})"))
}

/// Deeper levels are drawn at this one: no terminal is wider.
const DRAWN_DEPTH_MAX: usize = 64;

#[cfg(test)]
mod tests {
    use super::{Node, Tree};

    fn node(path: &str, home: &str, conflict: bool) -> Node {
        let parts: Vec<&str> = path.split(':').collect();
        Node {
            path: path.to_owned(),
            id: format!("id-{}", parts.len()),
            home: home.to_owned(),
            name: parts[parts.len() - 1].to_owned(),
            conflict,
            phase: "Ready".to_owned(),
            depth: parts.len() - 1,
            orphan: false,
            away: false,
            mark: None,
        }
    }

    #[test]
    fn a_tree_is_drawn_with_its_branches() {
        let tree = Tree {
            nodes: vec![
                node("root", "eu", false),
                node("root:a", "eu", false),
                node("root:a:x", "us", false),
                node("root:a:y", "us", true),
                node("root:a:y:z", "ap", false),
                node("root:b", "ap", false),
            ],
        };
        assert_eq!(tree.table(super::Form::Wide), EXPECTED);
        assert_eq!(tree.elsewhere("eu"), ["root:a:x", "root:a:y", "root:b"]);
        let part = Tree { nodes: vec![node("root:a", "eu", false), node("root:a:x", "us", false)] };
        assert_eq!(part.drawing(), ["", "└─ "]);
        assert!(Tree { nodes: Vec::new() }.table(super::Form::Wide).starts_with("WORKSPACE"));
    }

    #[test]
    fn orphans_are_shown_by_their_paths_and_count_as_below_root() {
        let mut tree = Tree { nodes: vec![node("root", "eu", false)] };
        tree.append_orphan(Tree { nodes: vec![node("gone:a", "us", false), node("gone:a:x", "us", false)] });
        tree.append_orphan(Tree { nodes: vec![node("loose", "eu", false)] });
        let marks: Vec<_> = tree.nodes.iter().map(|node| (node.depth, node.orphan)).collect();
        assert_eq!(marks, [(0, false), (1, true), (2, false), (1, true)]);
        assert!(tree.table(super::Form::Wide).contains("├─ gone:a (orphan) "));
        assert_eq!(tree.json()["nodes"][0].get("orphan"), None);
    }

    #[test]
    fn a_workspace_whose_home_is_away_is_unavailable_and_keeps_its_phase_in_json() {
        let tree = Tree { nodes: vec![node("root", "eu", false), Node { away: true, ..node("root:a", "us", false) }] };
        let table = tree.table(super::Form::Wide);
        let marks: Vec<bool> = table.lines().map(|line| line.contains("Unavailable")).collect();
        assert_eq!(marks, [false, false, true]);
        let nodes = &tree.json()["nodes"];
        assert!(nodes[0].get("away").is_none() && nodes[1]["away"] == true && nodes[1]["phase"] == "Ready", "{nodes}");
    }

    const EXPECTED: &str = "\
WORKSPACE    HOME   PHASE   CLUSTER   CONFLICT
root         eu     Ready   id-1
├─ a         eu     Ready   id-2
│  ├─ x      us     Ready   id-3
│  └─ y      us     Ready   id-3      NameConflict
│     └─ z   ap     Ready   id-4
└─ b         ap     Ready   id-2
";
}
