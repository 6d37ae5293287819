//! Completes the names of daemons, regions and workspaces. Shells call `hanse complete LINE`.

use clap_complete::Shell;
use serde_json::{Value, json};

use crate::client::{Client, ClientError};
use crate::kube::Kube;
use crate::tree::Tree;
use crate::ws;

/// The completions of a command line's last word, one on each line.
pub(crate) fn names(mut client: Client, line: &str) -> Result<String, ClientError> {
    let (before, word) = line.rsplit_once([' ', '=']).unwrap_or_default();
    let (mut typed, mut words) = (before.split([' ', '=']).filter(|word| !word.is_empty()).skip(1), Vec::new());
    while let Some(next) = typed.next() {
        match next {
            "--socket" | "--data-dir" | "--output" | "-o" => match (next, typed.next()) {
                (_, None) => return Ok(String::new()),
                ("--socket", Some(path)) => client = Client::new(Some(path.into()), path.into()),
                ("--data-dir", Some(path)) => client = Client::new(None, path.into()),
                _ => {}
            },
            _ => words.push(next),
        }
    }
    let ask = |what: &str| client.ask(&json!({"request": what})).map(|answer| answer[what].clone());
    let (list, field): (Value, _) = match words[..] {
        _ if word.starts_with('-') => return Ok(String::new()),
        ["ws", .., "--via"] => (json!(Kube::default().context()?.regions()), "name"),
        [.., "--region" | "--regions"] | ["region", "remove" | "drain"] | ["region", "drain", _, "--to"] => {
            (ask("regions")?, "region")
        }
        ["members", "promote" | "demote" | "remove" | "transfer-leader"] | ["drain"] | ["drain", "--undo"] => {
            (ask("members")?, "name")
        }
        ["tree" | "explain"] | ["backup", "workspace"] => {
            let Some((parent, _)) = word.rsplit_once(':') else { return Ok("root\n".to_owned()) };
            (Tree::fetch(&client, parent)?.json()["nodes"].take(), "path")
        }
        ["ws"]
        | ["ws", "use" | "tree" | "ls" | "create" | "delete" | "rename" | "move" | "budget"]
        | ["ws", "move", .., "--to"]
        | [.., "-w" | "--under"]
        | ["top"]
        | ["grant" | "revoke", _, _] => {
            return ws::complete(&Kube::default(), word);
        }
        _ => return Ok(String::new()),
    };
    let names = list.as_array().into_iter().flatten().filter_map(|item| item[field].as_str());
    Ok(names
        .filter(|name| name.strip_prefix(word).is_some_and(|rest| !rest.contains(':')))
        .map(|name| format!("{name}\n"))
        .collect())
}

/// The shell code that adds dynamic completion to clap's static completions.
pub(crate) fn script(shell: Shell) -> &'static str {
    match shell {
        Shell::Bash => include_str!("completion/names.bash"),
        Shell::Zsh => include_str!("completion/names.zsh"),
        Shell::Fish => "complete -c hanse -a '(hanse complete -- (commandline -cp) 2>/dev/null)'\n",
        _ => "",
    }
}
