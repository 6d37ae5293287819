//! `hanse backup`: writes a daemon's backup to a file, and shows the contents of a backup file.
//!
//! The backup goes to a temporary file in the target's directory. It gets its final name only after it is complete,
//! synced, read back and verified. So a file of that name is either a valid backup or absent.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, BufReader, IsTerminal, Read, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::Subcommand;
use hanse_backup::head::{Head, Subject, Whole};
use hanse_backup::reader::verify;
use serde_json::{Value, json};

use crate::client::{Client, ClientError};
use crate::output::{Form, one_line, printable};
use crate::table::{bytes, moment};
use crate::tree::Tree;

/// What to take a backup of.
#[derive(Debug, Subcommand)]
pub(crate) enum BackupCommand {
    /// Back up a region: all that its group holds, at one moment, while it is in use
    ///
    /// Everything that was acknowledged before the command was typed is in the backup. The file is readable by its owner
    /// only: it holds all secrets of all tenants. Keep the federation's keys and the daemons' configurations elsewhere, too.
    #[command(
        after_help = "Examples:\n  hanse backup region --region eu --to eu-$(date +%F).backup\n  hanse --data-dir /var/lib/hanse backup region --to /backups/eu.backup\n\nRestore it, when all daemons of the region are lost, with `hansed restore`."
    )]
    Region {
        /// The file to write; it must not be there yet
        #[arg(long, value_name = "FILE")]
        to: PathBuf,
        /// The region [default: the only one in the data directory, or that of the context]
        #[arg(long)]
        region: Option<String>,
    },
    /// Back up one workspace, or `root`
    #[command(
        after_help = "Examples:\n  hanse backup workspace root:org --to org.backup\n  hanse backup workspace root:org --recursive --to org.backup\n\nRestore it, beside the old one or instead of it, with `hanse restore workspace`."
    )]
    Workspace {
        /// Path or id of the workspace
        path: String,
        /// The file to write; it must not be there yet
        #[arg(long, value_name = "FILE")]
        to: PathBuf,
        /// With the workspaces below it that are at home in the same region, as far as no other region lies between
        #[arg(long)]
        recursive: bool,
        /// The region that the workspace is at home in [default: as the tree says]
        #[arg(long)]
        region: Option<String>,
    },
    /// Save, drop or send a parcel: the objects that a region has kept of a workspace that has moved away
    ///
    /// `hanse status` names such parcels. The file is the backup of a workspace.
    #[command(after_help = "Examples:\n  hanse backup parcel 1ok09nmtzmkru06x --region eu --to shop.backup --drop")]
    Parcel {
        /// The id of the workspace
        id: String,
        /// The file to write; it must not be there yet
        #[arg(long, value_name = "FILE", required_unless_present_any = ["drop", "send"])]
        to: Option<PathBuf>,
        /// Delete the parcel, after the file is written
        #[arg(long)]
        drop: bool,
        /// Finish its move, if the workspace never arrived in the other region
        #[arg(long, conflicts_with_all = ["to", "drop"])]
        send: bool,
        /// The region that keeps it, where daemons of several answer in the data directory
        #[arg(long)]
        region: Option<String>,
    },
    /// Show what is in a backup, after reading all of it and finding it whole. Asks no daemon
    #[command(
        after_help = "Examples:\n  hanse backup show eu.backup\n  hanse backup show -o json eu.backup | jq .revision"
    )]
    Show {
        /// A file that `hanse backup` has written
        file: PathBuf,
    },
}

impl BackupCommand {
    /// Runs the command and returns its output. With `form` `None` it is quiet.
    ///
    /// # Errors
    /// A [`ClientError`]: no daemon of the region responds, the daemon refuses or disconnects, or the file cannot be
    /// written, read or verified.
    pub(crate) fn run(&self, client: &Client, form: Option<Form>) -> Result<String, ClientError> {
        let told = |file: &Path, (head, whole): (Head, Whole), first: &str| match form {
            None => String::new(),
            Some(form) if form.is_data() => pretty(&described(file, &head, &whole)),
            Some(_) => format!("{first}{}", shown(&head, &whole)),
        };
        let (file, region, request) = match self {
            Self::Region { to, region } => (to, region, json!({"request": "backup"})),
            Self::Workspace { path, to, recursive, region } => {
                (to, region, json!({"request": "backup", "workspace": path, "recursive": recursive}))
            }
            Self::Parcel { id, send: true, region, .. } => {
                let answer = client.of_region(region.as_deref())?.ask(&json!({"request": "send-parcel", "id": id}))?;
                return Ok(match form {
                    None => String::new(),
                    Some(form) if form.is_data() => pretty(&answer),
                    Some(_) => format!("{id} is on its way to region {}\n", answer["to"].as_str().unwrap_or_default()),
                });
            }
            Self::Parcel { id, to, drop: drops, region, .. } => {
                let (client, mut output) = (client.of_region(region.as_deref())?, None);
                if let Some(file) = to {
                    let (checked, _) = fetch(&client, &json!({"request": "backup", "parcel": id}), file, form)?;
                    output = Some(told(file, checked, &format!("wrote {}\n\n", file.display())));
                }
                if *drops {
                    let answer = client.ask(&json!({"request": "drop-parcel", "id": id}))?;
                    output = match form {
                        None => None,
                        Some(form) if form.is_data() => output.or_else(|| Some(pretty(&answer))),
                        Some(_) => Some(format!("{}the parcel of {id} is dropped\n", output.unwrap_or_default())),
                    };
                }
                return Ok(output.unwrap_or_default());
            }
            Self::Show { file } => return Ok(told(file, check(file)?, "")),
        };
        let client = &match self {
            // Any region knows the home, so the context's own need not respond.
            Self::Workspace { path, region: None, .. } if client.is_remote() => {
                client.in_region(&home(client, path)?)?
            }
            _ => match (client.of_region(region.as_deref()), self) {
                (Err(ClientError::Regions { .. }), Self::Workspace { path, .. }) => {
                    client.in_region(&home(client, path)?)?
                }
                (chosen, _) => chosen?,
            },
        };
        let ((head, whole), answer) = fetch(client, &request, file, form)?;
        if let Self::Workspace { path, recursive: true, .. } = self {
            // The tree may have changed since the backup. Only an older daemon does not tell what it has left out.
            let told = match answer["left_out"].as_array() {
                Some(paths) => left_out(&paths.iter().filter_map(Value::as_str).collect::<Vec<_>>()),
                None => Tree::fetch(client, path).map_or_else(
                    |why| format!("workspaces of other regions are not in the backup, and cannot be listed: {why}\n"),
                    |tree| left_out(&tree.elsewhere(&head.region)),
                ),
            };
            // A failed write to stderr cannot be reported.
            drop(io::stderr().write_all(printable(&told).as_bytes()));
        }
        Ok(told(file, (head, whole), &format!("wrote {}\n\n", file.display())))
    }
}

/// Looks up the home region of a workspace.
pub(crate) fn home(client: &Client, path: &str) -> Result<String, ClientError> {
    let page = client.ask(&json!({"request": "tree", "path": path}))?;
    let home = page.pointer("/nodes/0/home").and_then(Value::as_str);
    home.map(str::to_owned)
        .ok_or_else(|| ClientError::Refused(format!("the tree does not tell where {path} is at home")))
}

/// The message about workspaces that a backup omits because their home is in another region.
fn left_out(paths: &[&str]) -> String {
    if paths.is_empty() {
        return String::new();
    }
    let (named, more) = paths.split_at(paths.len().min(LEFT_OUT_NAMED));
    let more = if more.is_empty() { String::new() } else { format!(" and {} more", more.len()) };
    format!(
        "not in the backup, with all below them, because they are at home in other regions: {}{more}: back them up there\n",
        named.join(", ")
    )
}

/// Reads a whole backup file and verifies its checksum.
///
/// # Errors
/// The file cannot be read, or is not a complete backup.
pub(crate) fn check(path: &Path) -> Result<(Head, Whole), ClientError> {
    let file = File::open(path).map_err(|source| ClientError::File { path: path.to_owned(), source })?;
    verify(BufReader::with_capacity(BUFFER_BYTES, file))
        .map_err(|source| ClientError::Backup { path: path.to_owned(), source })
}

/// Requests a backup from a daemon, and writes it to the file. Also returns the daemon's first response.
fn fetch(
    client: &Client,
    request: &Value,
    to: &Path,
    form: Option<Form>,
) -> Result<((Head, Whole), Value), ClientError> {
    let wrong = |source| ClientError::File { path: to.to_owned(), source };
    if to == Path::new("-") {
        return Err(ClientError::Refused(
            "a backup is read back and verified, so it needs a file: give --to FILE".to_owned(),
        ));
    }
    if to.exists() {
        return Err(wrong(io::Error::new(io::ErrorKind::AlreadyExists, "it is there already, give another name")));
    }
    let (answer, mut stream) = client.open(request)?;
    let objects = answer.pointer("/head/objects").and_then(Value::as_u64).unwrap_or_default();
    let part = Part::new(to).map_err(wrong)?;
    let mut progress = form.map(|_| Progress::new(&format!("a backup of {objects} objects")));
    let mut piece = Vec::new();
    loop {
        let length = length(&mut stream)?;
        if length == 0 {
            break;
        }
        piece.resize(length, 0);
        stream.read_exact(&mut piece).map_err(ClientError::Broken)?;
        (&part.file).write_all(&piece).map_err(wrong)?;
        progress.iter_mut().for_each(|progress| progress.add(length));
    }
    progress.iter().for_each(Progress::end);
    crate::client::answer(&mut stream)?;
    part.file.sync_all().map_err(wrong)?;
    let checked = check(&part.path)?;
    part.keep(to).map_err(wrong)?;
    Ok((checked, answer))
}

/// Reads the length of the next chunk.
fn length(stream: &mut impl Read) -> Result<usize, ClientError> {
    let mut length = [0; 4];
    stream.read_exact(&mut length).map_err(ClientError::Broken)?;
    let length = u32::from_le_bytes(length) as usize;
    if length > PIECE_BYTES_MAX {
        let why = io::Error::new(io::ErrorKind::InvalidData, "a piece is too long");
        return Err(ClientError::Broken(why));
    }
    Ok(length)
}

/// A temporary file, removed on drop unless it has got its final name.
struct Part {
    file: File,
    path: PathBuf,
    kept: bool,
}

impl Part {
    fn new(to: &Path) -> io::Result<Self> {
        let mut name = to.file_name().ok_or_else(|| io::Error::other("it has no name"))?.to_owned();
        name.push(".part");
        let path = to.with_file_name(name);
        // Removes the leftover of a killed command. A running one holds the lock.
        match File::open(&path) {
            Ok(old) => Self::lock(&old, &path).and_then(|()| fs::remove_file(&path))?,
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            Err(_) => {}
        }
        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path)?;
        Self::lock(&file, &path)?;
        Ok(Self { file, path, kept: false })
    }

    /// Locks an open file, and checks that it still has its name. A file system without locks passes.
    fn lock(file: &File, path: &Path) -> io::Result<()> {
        let is_taken = matches!(file.try_lock(), Err(TryLockError::WouldBlock));
        if is_taken || fs::metadata(path).map(|named| named.ino()).ok() != Some(file.metadata()?.ino()) {
            return Err(io::Error::other("another backup is being written to it"));
        }
        Ok(())
    }

    /// Gives the file its final name.
    fn keep(mut self, to: &Path) -> io::Result<()> {
        // Unlike a rename, a hard link does not overwrite a file that has appeared in the meantime.
        fs::hard_link(&self.path, to).or_else(|error| match error.kind() {
            io::ErrorKind::AlreadyExists => Err(error),
            // Not every file system has hard links.
            _ => fs::rename(&self.path, to),
        })?;
        self.kept = true;
        // After a rename the temporary name is already gone.
        fs::remove_file(&self.path).unwrap_or_default();
        let directory = to.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
        File::open(directory)?.sync_all()
    }
}

impl Drop for Part {
    fn drop(&mut self) {
        if !self.kept {
            fs::remove_file(&self.path).unwrap_or_default();
        }
    }
}

/// Reports a transfer's progress on standard error: in place on a terminal, otherwise as periodic lines.
pub(crate) struct Progress {
    what: String,
    done: u64,
    begun: Instant,
    told: Instant,
    is_terminal: bool,
}

impl Progress {
    /// Starts counting.
    pub(crate) fn new(what: &str) -> Self {
        let now = Instant::now();
        let is_terminal = io::stderr().is_terminal();
        Self { what: what.to_owned(), done: 0, begun: now, told: now, is_terminal }
    }

    /// Counts more transferred bytes.
    pub(crate) fn add(&mut self, bytes: usize) {
        self.done += bytes as u64;
        let pause = if self.is_terminal { TELL_TERMINAL } else { TELL_LOG };
        if self.told.elapsed() >= pause {
            self.told = Instant::now();
            self.tell(if self.is_terminal { "\r" } else { "" }, if self.is_terminal { "" } else { "\n" });
        }
    }

    /// Prints the final line.
    pub(crate) fn end(&self) {
        self.tell(if self.is_terminal { "\r" } else { "" }, "\n");
    }

    fn tell(&self, before: &str, after: &str) {
        let seconds = self.begun.elapsed().as_secs_f64();
        let line = format!("{before}{}: {}, {seconds:.1} s{after}", self.what, bytes(self.done));
        // A failed write to stderr cannot be reported.
        drop(io::stderr().write_all(line.as_bytes()));
    }
}

/// Describes a backup as JSON.
pub(crate) fn described(file: &Path, head: &Head, whole: &Whole) -> Value {
    let mut value = serde_json::to_value(head).unwrap_or_default();
    value["file"] = file.display().to_string().into();
    value["body_bytes"] = whole.body_bytes.into();
    value["sha256"] = whole.digest().into();
    value
}

/// Describes a backup as human-readable text.
fn shown(head: &Head, whole: &Whole) -> String {
    let mut lines = match &head.subject {
        Subject::Region => vec![("backup of", format!("region {}", head.region))],
        Subject::Workspace { path, cluster, recursive } => {
            let below = if *recursive { ", with those below it" } else { "" };
            vec![
                ("backup of", format!("workspace {path}{below}")),
                ("cluster", cluster.clone()),
                ("region", head.region.clone()),
            ]
        }
    };
    lines.extend([
        ("federation", head.federation.clone()),
        ("taken", moment(head.time_ms)),
        ("revision", head.revision.to_string()),
        ("workspaces", head.workspaces.to_string()),
        ("objects", head.objects.to_string()),
        ("size", bytes(whole.body_bytes)),
        ("written by", format!("hansed {}", head.daemon_version)),
        ("sha256", format!("{} (whole)", whole.digest())),
    ]);
    lines.into_iter().map(|(name, value)| format!("{name:<12}{}\n", one_line(&value))).collect()
}

fn pretty(value: &Value) -> String {
    format!("{value:#}\n")
}

const BUFFER_BYTES: usize = 1 << 20;
/// Limit of omitted workspaces that are listed by name.
const LEFT_OUT_NAMED: usize = 10;
const PIECE_BYTES_MAX: usize = 1 << 20;
const TELL_TERMINAL: Duration = Duration::from_millis(200);
const TELL_LOG: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use std::fs;
    use std::io::{BufRead, BufReader, Write};
    use std::os::unix::fs::PermissionsExt;
    use std::os::unix::net::UnixListener;
    use std::path::Path;
    use std::thread;

    use hanse_backup::head::{Head, Subject};
    use hanse_backup::writer::Writer;
    use serde_json::Value;

    use super::{BackupCommand, left_out};
    use crate::client::Client;

    fn file() -> Vec<u8> {
        let head = Head {
            subject: Subject::Region,
            federation: "f".to_owned(),
            region: "eu".to_owned(),
            group: "eu".to_owned(),
            revision: 42,
            time_ms: 1_700_000_000_000,
            daemon_version: "0.1.0".to_owned(),
            term: 3,
            index: 99,
            workspaces: 2,
            objects: 7,
        };
        let mut writer = Writer::new(Vec::new(), &head).unwrap();
        writer.write_all(&[5; 2000]).unwrap();
        writer.finish().unwrap().0
    }

    /// Serves one connection: a line, pieces, a last line.
    fn daemon(path: &Path, pieces: Vec<Vec<u8>>, last: &'static str) -> thread::JoinHandle<String> {
        let listener = UnixListener::bind(path).unwrap();
        thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let mut line = String::new();
            BufReader::new(&stream).read_line(&mut line).unwrap();
            stream.write_all(b"{\"head\":{\"objects\":7}}\n").unwrap();
            for piece in pieces {
                stream.write_all(&u32::try_from(piece.len()).unwrap().to_le_bytes()).unwrap();
                stream.write_all(&piece).unwrap();
            }
            // One who breaks off says nothing.
            if !last.is_empty() {
                stream.write_all(&[0; 4]).unwrap();
                stream.write_all(last.as_bytes()).unwrap();
            }
            line
        })
    }

    #[test]
    fn a_second_backup_leaves_a_running_one_alone_and_replaces_a_killed_one() {
        let directory = tempfile::tempdir().unwrap();
        let to = directory.path().join("eu.backup");
        fs::write(directory.path().join("eu.backup.part"), "of a killed command").unwrap();
        let mut first = super::Part::new(&to).unwrap();
        let refusal = super::Part::new(&to).err().unwrap();
        assert_eq!(refusal.to_string(), "another backup is being written to it");
        first.file.write_all(b"whole").unwrap();
        first.keep(&to).unwrap();
        assert_eq!(fs::read(&to).unwrap(), b"whole");
    }

    #[test]
    fn a_backup_gets_its_name_when_it_is_whole() {
        let directory = tempfile::tempdir().unwrap();
        let (socket, to) = (directory.path().join("admin.sock"), directory.path().join("eu.backup"));
        let pieces: Vec<Vec<u8>> = file().chunks(700).map(<[u8]>::to_vec).collect();
        let served = daemon(&socket, pieces, "{\"done\":true}\n");
        let client = Client::new(Some(socket), directory.path().to_owned());
        let shown =
            BackupCommand::Region { to: to.clone(), region: None }.run(&client, Some(super::Form::Table)).unwrap();
        assert_eq!(served.join().unwrap(), "{\"request\":\"backup\"}\n");
        assert!(shown.contains("region eu") && shown.contains("2023-11-14T22:13:20Z"), "{shown}");
        assert_eq!(fs::read(&to).unwrap(), file());
        assert_eq!(fs::metadata(&to).unwrap().permissions().mode() & 0o777, 0o600);
        assert!(!directory.path().join("eu.backup.part").exists());
        let json = BackupCommand::Show { file: to.clone() }.run(&client, Some(super::Form::Json)).unwrap();
        let json: Value = serde_json::from_str(&json).unwrap();
        assert_eq!((&json["kind"], &json["revision"]), (&Value::from("region"), &Value::from(42)));
        // What is there is not replaced.
        assert!(
            BackupCommand::Region { to, region: None }
                .run(&client, Some(super::Form::Table))
                .unwrap_err()
                .to_string()
                .contains("already")
        );
    }

    #[test]
    fn what_is_left_out_is_told() {
        assert_eq!(left_out(&[]), "");
        let paths: Vec<String> = (0..12).map(|number| format!("root:{number}")).collect();
        let paths: Vec<&str> = paths.iter().map(|path| &**path).collect();
        assert!(left_out(&paths[..1]).contains("other regions: root:0: back"));
        assert!(left_out(&paths).contains("root:8, root:9 and 2 more: back"));
    }

    #[test]
    fn a_backup_that_breaks_off_or_is_damaged_leaves_nothing() {
        let mut damaged = file();
        damaged[300] ^= 1;
        let (half, whole) = (file()[..100].to_vec(), file());
        for (pieces, last, why) in [
            (vec![half], "", "broke off"),
            (vec![damaged], "{\"done\":true}\n", "checksum"),
            (vec![whole], "{\"error\":\"the disk is on fire\"}\n", "on fire"),
        ] {
            let directory = tempfile::tempdir().unwrap();
            let socket = directory.path().join("admin.sock");
            let served = daemon(&socket, pieces, last);
            let client = Client::new(Some(socket), directory.path().to_owned());
            let error = {
                let to = directory.path().join("f");
                BackupCommand::Region { to, region: None }.run(&client, Some(super::Form::Table)).unwrap_err()
            };
            assert!(error.to_string().contains(why), "{error}");
            served.join().unwrap();
            let left: Vec<_> =
                fs::read_dir(directory.path()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
            assert_eq!(left, ["admin.sock"]);
        }
    }
}
