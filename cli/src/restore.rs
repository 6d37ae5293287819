//! `hanse restore`: restores a workspace from a backup.

use std::fs::File;
use std::io::{self, BufReader, Read, Write};
use std::os::unix::fs::FileTypeExt;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use hanse_backup::head::Subject;
use serde_json::{Map, Value, json};

use crate::backup::{Progress, check, home};
use crate::client::{Client, ClientError};
use crate::output::{self, one_line, say};

/// What to restore.
#[derive(Debug, Subcommand)]
pub(crate) enum RestoreCommand {
    /// Bring a workspace back from its backup, or from that of its region
    ///
    /// If the original was deleted or has lost its objects, the workspace keeps its id, so that its consumers, grants and
    /// tokens find it. Otherwise it is a copy with a new id, new uids and new tokens. Providers and clusters act on a copy as
    /// on the original, and the command first says which; they never see a drill. It appears when all of it is there.
    /// The same command typed again after it was interrupted goes on; typed again after it is done, it changes nothing.
    #[command(after_help = "Examples:
  hanse restore workspace --from org.backup --to root:org --region us
  hanse restore workspace --from org.backup --to root:org-drill --drill
  hanse restore workspace --from eu.backup --workspace root:org --to root:org-copy --copy
  hanse restore workspace --from eu.backup --to root

The parent must be there. The name must be free, or be that of the original that has lost its objects.")]
    Workspace(WorkspaceArgs),
    /// Let another region restore deleted or lost workspaces under their own ids
    ///
    /// Type it in the region that holds the ids. `hanse restore workspace` names both, and does this by itself if a daemon
    /// of that region answers.
    #[command(after_help = "Examples:\n  hanse restore release 1ok09nmtzmkru06x --to us")]
    Release {
        /// The ids of the workspaces
        #[arg(required = true, value_name = "ID")]
        ids: Vec<String>,
        /// The region in which they will be restored
        #[arg(long, value_name = "REGION")]
        to: String,
        /// The region that holds them, where daemons of several answer in the data directory
        #[arg(long)]
        region: Option<String>,
    },
}

/// Flags of `hanse restore workspace`.
#[derive(Debug, Args)]
pub(crate) struct WorkspaceArgs {
    /// A file that `hanse backup` has written
    #[arg(long, value_name = "FILE", required_unless_present = "empty")]
    from: Option<PathBuf>,
    /// Path of the new workspace
    #[arg(long, value_name = "PATH")]
    to: String,
    /// The region that it is to live in [default: the only one in the data directory, or that of the context; for root, its home]
    #[arg(long)]
    region: Option<String>,
    /// Make a copy even if the original is gone
    #[arg(long)]
    copy: bool,
    /// Make a copy that no provider, no cluster and no webhook sees, to test the backup or to read from it
    #[arg(long)]
    drill: bool,
    /// The path or id that the workspace has in the backup of a region [default: that of --to]
    #[arg(long, value_name = "PATH")]
    workspace: Option<String>,
    /// For a root that has lost its objects and has no backup: accept the loss
    #[arg(long, conflicts_with_all = ["from", "copy", "drill", "workspace"])]
    empty: bool,
}

impl RestoreCommand {
    /// Runs the command and returns its output.
    ///
    /// # Errors
    /// A [`ClientError`]: the file is unreadable or not a complete backup, no daemon of the region responds,
    /// or the daemon refuses or disconnects.
    pub(crate) fn run(&self, client: &Client, as_json: bool) -> Result<String, ClientError> {
        let (answer, text) = match self {
            Self::Workspace(args @ WorkspaceArgs { from: Some(from), .. }) => {
                let answer = args.restore(client, from, as_json)?;
                let text = told(&answer);
                (answer, text)
            }
            Self::Workspace(args) => {
                let answer = args.keep_empty(client)?;
                let has_changed = answer["changed"] == true;
                let text =
                    if has_changed { "root goes on without its lost objects" } else { "root is not marked as lost" };
                (answer, format!("{text}\n"))
            }
            Self::Release { ids, to, region } => {
                release(&client.of_region(region.as_deref())?, ids, to)?;
                let text = format!("released to region {to}: type `hanse restore workspace` there\n");
                (json!({"released": ids, "to": to}), text)
            }
        };
        Ok(if as_json { format!("{answer:#}\n") } else { text })
    }
}

impl WorkspaceArgs {
    /// The client of the region in which the workspace is restored.
    fn destination(&self, all: &Client) -> Result<Client, ClientError> {
        match &self.region {
            None if self.to == ROOT => all.in_region(&home(all, ROOT)?),
            region => all.of_region(region.as_deref()),
        }
    }

    fn keep_empty(&self, all: &Client) -> Result<Value, ClientError> {
        if self.to != ROOT {
            let why = "only root goes on without its objects: delete any other workspace, and create it again";
            return Err(ClientError::Refused(why.to_owned()));
        }
        self.destination(all)?.ask(&json!({"request": "keep-empty-root"}))
    }

    /// Restores the workspace. First fetches its ids from those of their holders that answer in the data directory, and
    /// says what a copy will start.
    fn restore(&self, all: &Client, from: &Path, as_json: bool) -> Result<Value, ClientError> {
        expect_file(from)?;
        let (head, _) = check(from)?;
        if self.workspace.is_some() && head.subject != Subject::Region {
            let why = format!("{} is not the backup of a region: leave --workspace out", from.display());
            return Err(ClientError::Refused(why));
        }

        let client = self.destination(all)?;
        let what = match head.subject {
            Subject::Region => format!("the backup of region {} for {}", head.region, self.to),
            Subject::Workspace { .. } => format!("{} objects for {}", head.objects, self.to),
        };
        let send = |options: &Value| upload(self.open(&client, options)?, from, &what);

        let mut options = json!({"copy": self.copy, "ask": true, "announce": true});
        if self.drill {
            options["drill"] = true.into();
        }
        if let Some(source) = &self.workspace {
            options["source"] = source.as_str().into();
        }

        let mut answer = send(&options)?;
        options["ask"] = false.into();
        if let Some(held) = answer["held"].as_object() {
            options["released"] = release_all(all, &client, held)?.into();
            answer = send(&options)?;
        }
        if let Some(starts) = answer["starts"].as_array() {
            announce(starts, as_json)?;
            options["announce"] = false.into();
            answer = send(&options)?;
        }
        Ok(answer)
    }

    /// Begins an upload. An older daemon gets only the options that it knows, and never a drill as a plain copy.
    fn open(&self, client: &Client, options: &Value) -> Result<BufReader<UnixStream>, ClientError> {
        let open = |request: Value| match client.open(&request) {
            Ok((_ready, stream)) => Ok(Some(stream)),
            Err(error) if error.to_string().contains("unknown field") => Ok(None),
            Err(error) => Err(error),
        };
        let mut request = json!({"request": "restore", "to": self.to, "options": options});
        if let Some(stream) = open(request.clone())? {
            return Ok(stream);
        }
        if self.drill || self.workspace.is_some() {
            let why = "the daemon is too old for --drill and --workspace, and nothing was restored: upgrade it first";
            return Err(ClientError::Refused(why.to_owned()));
        }

        say(
            "Warning: the daemon is too old to tell what a copy starts: every provider and cluster that it binds acts on it",
        );
        if let Some(options) = request["options"].as_object_mut() {
            options.remove("announce");
        }
        match open(request)? {
            Some(stream) => Ok(stream),
            // This one knows no options, and always makes a copy.
            None => Ok(client.open(&json!({"request": "restore", "to": self.to}))?.1),
        }
    }
}

/// Has the ids released to the region of `client` by those of their holders that answer. Returns those holders.
fn release_all(all: &Client, client: &Client, held: &Map<String, Value>) -> Result<Vec<String>, ClientError> {
    let version = client.ask(&json!({"request": "version"}))?;
    let mut released = Vec::new();
    for (holder, ids) in held {
        let ids: Vec<String> = crate::client::read(ids)?;
        let mut outcome: Option<Result<(), ClientError>> = None;
        // In a region with a standby, only the leader can confirm a release.
        for daemon in all.all_in_region(holder)? {
            if !matches!(outcome, Some(Ok(()))) {
                outcome = Some(release(&daemon, &ids, version["region"].as_str().unwrap_or_default()));
            }
        }
        released.extend(outcome.transpose()?.map(|()| holder.clone()));
    }
    Ok(released)
}

/// Prints what a copy is about to start. With `-o json` the standard output holds one value.
fn announce(starts: &[Value], as_json: bool) -> Result<(), ClientError> {
    let lines: String =
        starts.iter().filter_map(Value::as_str).map(|line| format!("  - {}\n", one_line(line))).collect();
    let text =
        format!("the copy will start what the original has started; with --drill it would start nothing:\n{lines}");
    if as_json { output::write(&mut io::stderr(), &text) } else { output::show(&text) }
}

/// Refuses a pipe: the command reads the backup once to check it, and again to send it.
fn expect_file(from: &Path) -> Result<(), ClientError> {
    if std::fs::metadata(from).is_ok_and(|found| found.file_type().is_fifo() || found.file_type().is_char_device()) {
        return Err(ClientError::Refused(format!("{} can be read only once: give a file, not a pipe", from.display())));
    }
    Ok(())
}

fn release(client: &Client, ids: &[String], to: &str) -> Result<(), ClientError> {
    let ask = |ids: &[String]| client.ask(&json!({"request": "release", "ids": ids, "to": to})).map(drop);
    ids.chunks(RELEASED_AT_ONCE).try_for_each(ask)
}

/// Sends the file, and returns the daemon's response.
fn upload(mut stream: BufReader<UnixStream>, from: &Path, what: &str) -> Result<Value, ClientError> {
    let wrong = |source| ClientError::File { path: from.to_owned(), source };
    let mut file = File::open(from).map_err(wrong)?;
    let mut progress = Progress::new(what);
    let mut piece = vec![0; PIECE_BYTES];
    loop {
        let count = file.read(&mut piece).map_err(wrong)?;
        let length = u32::try_from(count).unwrap_or_default();
        let socket = stream.get_mut();
        let sent = socket.write_all(&length.to_le_bytes()).and_then(|()| socket.write_all(&piece[..count]));
        if let Err(error) = sent {
            // A daemon that rejects the backup midway sends its reason before it closes.
            return Err(match crate::client::answer(&mut stream) {
                Err(why @ ClientError::Refused(_)) => why,
                _ => ClientError::Broken(error),
            });
        }
        if count == 0 {
            break;
        }
        progress.add(count);
    }
    progress.end();
    crate::client::answer(&mut stream)
}

fn told(answer: &Value) -> String {
    let text = |field: &str| answer.get(field).and_then(Value::as_str).unwrap_or("?");
    let number = |field: &str| answer.get(field).and_then(Value::as_u64).unwrap_or_default();
    let already = answer.get("already").and_then(Value::as_bool).unwrap_or_default();
    let verb = if already { "was restored before" } else { "is restored" };
    let kind = match answer["kept"].as_bool().filter(|_| !already) {
        Some(true) => Some("it has kept its id: its consumers, grants and tokens find it"),
        Some(false) if answer["drill"] == true => Some(
            "it is a drill with a new id: no provider, no cluster and no webhook sees it; delete it when you are done",
        ),
        Some(false) => Some("it is a copy with a new id: the original's consumers, grants and tokens do not find it"),
        None => None,
    };
    let notes = answer["notes"].as_array().into_iter().flatten().filter_map(Value::as_str);
    let notes: String = kind.into_iter().chain(notes).map(|note| format!("{}\n", one_line(note))).collect();
    format!(
        "{} {verb}: {} workspaces, {} objects, logical cluster {}\n{notes}",
        text("path"),
        number("workspaces"),
        number("objects"),
        text("cluster")
    )
}

const ROOT: &str = "root";
const PIECE_BYTES: usize = 256 * 1024;
/// The ids of one request. Each may need a commit of its own, and is one of the 100 parameters that the API allows.
const RELEASED_AT_ONCE: usize = 64;

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::told;

    #[test]
    fn a_pipe_is_refused_as_that() {
        let (reader, _writer) = std::io::pipe().unwrap();
        let path = format!("/dev/fd/{}", std::os::fd::AsRawFd::as_raw_fd(&reader));
        assert!(super::expect_file(path.as_ref()).unwrap_err().to_string().contains("give a file, not a pipe"));
    }

    #[test]
    fn what_was_restored_is_told() {
        let answer = json!({"path": "root:a", "cluster": "abc", "workspaces": 2, "objects": 30, "already": false});
        assert_eq!(told(&answer), "root:a is restored: 2 workspaces, 30 objects, logical cluster abc\n");
    }
}
