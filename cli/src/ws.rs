//! `hanse ws`: enters, shows and changes workspaces.

mod budget;
mod create;
mod delete;
mod enter;
mod list;
pub(crate) mod progress;
pub(crate) mod relocation;

use std::collections::BTreeSet;

use clap::{Args, Subcommand, ValueEnum};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::client::{ClientError, read};
use crate::kube::{Kube, pages};
use crate::table;
use crate::tree::marked;
use crate::workspace_path::{join, resolve};
use enter::Enter;

/// The number of workspaces that one request asks for.
const PAGE_ITEMS: usize = 2_000;

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  hanse ws :root:acme      by its whole path
  hanse ws shop            a child
  hanse ws ..              the parent
  hanse ws -               the one before
  hanse ws '~'             your home workspace
  hanse ws :admin          the regions, for administrators
  hanse ws --via us        the same workspace, through another region
  eval \"$(hanse ws --shell shop)\"
  hanse ws create shop --region us --enter
  hanse ws create root:acme:bank --survives region
  hanse ws ls
  hanse ws delete shop
  hanse ws move shop --region ap --unpin")]
pub(crate) struct Ws {
    /// The workspace to enter; without one, the current one is shown
    path: Option<String>,
    #[command(flatten)]
    enter: Enter,
    #[command(subcommand)]
    verb: Option<Verb>,
    #[command(flatten)]
    kube: Kube,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Enter a workspace, also one that is called like a command
    Use {
        /// The workspace
        path: String,
    },
    /// Show the workspaces that you may enter
    Tree {
        /// Only this one, and those below it
        path: Option<String>,
    },
    /// Show the workspaces directly below one
    Ls {
        /// The parent [default: the current workspace]
        path: Option<String>,
    },
    /// Create a workspace
    Create(create::Create),
    /// Delete a workspace with all that is in it
    Delete(delete::Delete),
    /// Give a workspace another name in its parent
    Rename {
        /// The workspace
        path: String,
        /// Its new name
        name: String,
    },
    /// Move a workspace to another region while it is used, or to another path
    Move(relocation::Relocation),
    /// Show or set what a workspace may use together with its descendants
    Budget(budget::Budget),
    /// The paths that a word can become, for shells
    #[command(hide = true)]
    Complete { word: Option<String> },
}

/// What a workspace is to survive.
#[derive(Debug, Clone, Copy, ValueEnum)]
enum Survives {
    /// The region depends on one site
    Zone,
    /// A daemon at another site can take over
    Standby,
    /// Writing goes on, and nothing is lost
    Region,
}

impl Survives {
    /// The label of the Shards that offer it.
    fn label(self) -> (&'static str, &'static str) {
        match self {
            Self::Zone => ("survives", "zone"),
            Self::Standby => ("standby", "true"),
            Self::Region => ("survives", "region"),
        }
    }
}

/// The response of `/access/workspaces`.
#[derive(Default, Deserialize, Serialize)]
pub(crate) struct Mine {
    pub(crate) items: Vec<Entry>,
    pub(crate) incomplete: Vec<String>,
}

#[derive(Deserialize, Serialize)]
pub(crate) struct Entry {
    pub(crate) path: String,
    pub(crate) cluster: String,
    region: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    mark: Option<String>,
}

impl Ws {
    pub(crate) fn run(&self, as_json: bool) -> Result<String, ClientError> {
        let kube = &self.kube;
        match &self.verb {
            None => self.enter.run(kube, self.path.as_deref().unwrap_or("."), as_json),
            Some(_) if self.path.is_some() => {
                Err(ClientError::Refused("write the workspace after the command, as in `hanse ws ls PATH`".to_owned()))
            }
            Some(Verb::Use { path }) => self.enter.run(kube, path, as_json),
            Some(_) if self.enter != Enter::default() => {
                Err(ClientError::Refused("these flags are for entering a workspace: type two commands".to_owned()))
            }
            Some(Verb::Tree { path }) => tree(kube, path.as_deref(), as_json),
            Some(Verb::Move(relocation)) => relocation.run(kube, as_json),
            Some(Verb::Budget(budget)) => budget.run(kube, as_json),
            Some(Verb::Complete { word }) => complete(kube, word.as_deref().unwrap_or_default()),
            Some(Verb::Ls { path }) => list::run(kube, path.as_deref().unwrap_or("."), as_json),
            Some(Verb::Create(create)) => create.run(kube, as_json),
            Some(Verb::Delete(delete)) => delete.run(kube, as_json),
            Some(Verb::Rename { path, name }) => relocation::Relocation::renaming(kube, path, name)?.run(kube, as_json),
        }
    }
}

/// The id of a workspace that the user may enter.
pub(crate) fn entered_cluster(kube: &Kube, path: &str) -> Result<Option<String>, ClientError> {
    Ok(Mine::of(kube)?.items.into_iter().find(|entry| entry.path == path).map(|entry| entry.cluster))
}

impl Mine {
    /// Reads all pages. An older daemon ignores the limit, and sends one.
    pub(crate) fn of(kube: &Kube) -> Result<Self, ClientError> {
        let mut all = Self::default();
        for page in pages(format!("/access/workspaces?limit={PAGE_ITEMS}"), |path| kube.get(path)) {
            let mut mine: Self = read(&page?)?;
            all.items.append(&mut mine.items);
            all.incomplete.append(&mut mine.incomplete);
        }
        all.incomplete.sort();
        all.incomplete.dedup();
        Ok(all)
    }

    /// Replaces a leading logical cluster id or `user:NAME` in a path by that workspace's absolute path.
    fn canonical(&self, path: &str) -> String {
        let in_home = |entry: &Entry| {
            let rest = path.strip_prefix(entry.mark.as_ref().filter(|mark| mark.starts_with("user:"))?)?;
            (rest.is_empty() || rest.starts_with(':')).then(|| format!("{}{rest}", entry.path))
        };
        if let Some(path) = self.items.iter().find_map(in_home) {
            return path;
        }
        let (first, rest) = path.split_at(path.find(':').unwrap_or(path.len()));
        format!("{}{rest}", self.items.iter().find(|entry| entry.cluster == first).map_or(first, |entry| &entry.path))
    }
}

fn tree(kube: &Kube, top: Option<&str>, as_json: bool) -> Result<String, ClientError> {
    let top = resolve(kube, top.unwrap_or(":"))?;
    let mut mine = Mine::of(kube)?;
    let top = mine.canonical(&top);
    // A workspace that is too deep for a path is named by its id.
    mine.items.retain(|entry| top == "root" || entry.path == top || below(&entry.path, &top).is_some());
    let is_id = |entry: &Entry| !entry.path.starts_with("root:") && entry.path != "root";
    mine.items.sort_by(|a, b| is_id(a).cmp(&is_id(b)).then_with(|| a.path.split(':').cmp(b.path.split(':'))));
    if as_json {
        return Ok(format!("{:#}\n", json!(mine)));
    }
    let (mut above, mut rows) = (Vec::<&str>::new(), Vec::new());
    for Entry { path, cluster, region, mark } in &mine.items {
        above.retain(|parent| below(path, parent).is_some());
        let name = above.last().and_then(|parent| below(path, parent)).unwrap_or(path);
        let name = marked(name, mark.as_deref());
        rows.push(vec![format!("{}{name}", "  ".repeat(above.len())), region.clone(), cluster.clone()]);
        above.push(path);
    }
    let missing = mine
        .incomplete
        .iter()
        .map(|region| format!("the workspaces of region {region} are missing: it is out of reach\n"));
    Ok([table::render(&["WORKSPACE", "REGION", "CLUSTER"], &rows)].into_iter().chain(missing).collect())
}

/// The rest of a path below a parent.
fn below<'a>(path: &'a str, parent: &str) -> Option<&'a str> {
    path.strip_prefix(parent)?.strip_prefix(':')
}

/// Returns every completion of the word's last segment, one per line.
pub(crate) fn complete(kube: &Kube, word: &str) -> Result<String, ClientError> {
    let (done, begun) = word.split_at(word.rfind(':').map_or(0, |colon| colon + 1));
    if done == ":" {
        return Ok(if "root".starts_with(begun) { ":root\n".to_owned() } else { String::new() });
    }
    let mine = Mine::of(kube)?;
    let parent = mine.canonical(&join(kube.context()?.server().1, &format!("{done}.")).map_err(ClientError::Refused)?);
    let names: BTreeSet<&str> =
        mine.items.iter().filter_map(|entry| below(&entry.path, &parent)?.split(':').next()).collect();
    Ok(names.iter().filter(|name| name.starts_with(begun)).map(|name| format!("{done}{name}\n")).collect())
}
