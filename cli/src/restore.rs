//! `hanse restore`: restores a workspace from a backup.

use std::fs::File;
use std::io::{BufReader, Read, Write};
use std::os::unix::fs::FileTypeExt;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};

use clap::Subcommand;
use hanse_backup::head::Subject;
use serde_json::{Value, json};

use crate::backup::{Progress, check};
use crate::client::{Client, ClientError};
use crate::output::one_line;

/// What to restore.
#[derive(Debug, Subcommand)]
pub(crate) enum RestoreCommand {
    /// Bring a workspace back from its backup
    ///
    /// If the original was deleted or has lost its objects, the workspace keeps its id, so that its consumers, grants and
    /// tokens find it. Otherwise it is a copy with a new id, new uids and new tokens. It appears when all of it is there.
    /// The same command typed again after it was interrupted goes on; typed again after it is done, it changes nothing.
    #[command(
        after_help = "Examples:\n  hanse restore workspace --from org.backup --to root:org --region us\n  hanse restore workspace --from org.backup --to root:org-copy --copy\n\nThe parent must be there. The name must be free, or be that of the original that has lost its objects."
    )]
    Workspace {
        /// A file that `hanse backup workspace` has written
        #[arg(long, value_name = "FILE")]
        from: PathBuf,
        /// Path of the new workspace
        #[arg(long, value_name = "PATH")]
        to: String,
        /// The region that it is to live in [default: the only one in the data directory, or that of the context]
        #[arg(long)]
        region: Option<String>,
        /// Make a copy even if the original is gone
        #[arg(long)]
        copy: bool,
    },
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

impl RestoreCommand {
    /// Runs the command and returns its output.
    ///
    /// # Errors
    /// A [`ClientError`]: the file is unreadable or not a complete workspace backup, no daemon of the region responds,
    /// or the daemon refuses or disconnects.
    pub(crate) fn run(&self, client: &Client, as_json: bool) -> Result<String, ClientError> {
        let (answer, text) = match self {
            Self::Workspace { from, to, region, copy } => {
                let answer = restore(client, (from.as_path(), to.as_str()), region.as_deref(), *copy)?;
                let text = told(&answer);
                (answer, text)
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

/// Restores a workspace. First fetches its ids from those of their holders that answer in the data directory.
fn restore(all: &Client, (from, to): (&Path, &str), region: Option<&str>, copy: bool) -> Result<Value, ClientError> {
    expect_file(from)?;
    let (head, _) = check(from)?;
    if !matches!(head.subject, Subject::Workspace { .. }) {
        return Err(ClientError::Refused(format!(
            "{} is the backup of a region, and no single workspace can be restored from it: give a file of `hanse backup workspace`; \
             `hansed restore` takes the whole region back to what it was, and is for one whose daemons are all lost",
            from.display()
        )));
    }
    let (client, what) = (all.of_region(region)?, format!("{} objects for {to}", head.objects));
    let open = |options: Value| client.open(&json!({"request": "restore", "to": to, "options": options}));
    let (_ready, stream) = match open(json!({"copy": copy, "ask": true})) {
        // An older daemon knows no options, and always makes a copy.
        Err(ClientError::Refused(why)) if why.contains("unknown field") => {
            client.open(&json!({"request": "restore", "to": to}))?
        }
        opened => opened?,
    };
    let answer = upload(stream, from, &what)?;
    let Some(held) = answer["held"].as_object() else { return Ok(answer) };
    let version = client.ask(&json!({"request": "version"}))?;
    let mut released: Vec<&str> = Vec::new();
    for (holder, ids) in held {
        let ids: Vec<String> = crate::client::read(ids)?;
        let mut outcome: Option<Result<(), ClientError>> = None;
        // In a region with a standby, only the leader can confirm a release.
        for daemon in all.all_in_region(holder)? {
            if !matches!(outcome, Some(Ok(()))) {
                outcome = Some(release(&daemon, &ids, version["region"].as_str().unwrap_or_default()));
            }
        }
        released.extend(outcome.transpose()?.map(|()| holder.as_str()));
    }
    upload(open(json!({ "released": released }))?.1, from, &what)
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
