//! The admin protocol's client: finds a daemon that responds, and sends it one request.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use hanse_backup::reader::BackupError;
use hanse_usage::{INSTALLED, STATE_DIRECTORY};
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::remote::Remote;

/// Sends requests to daemons over their admin sockets, or through the API.
#[derive(Debug, Clone)]
pub(crate) struct Client {
    socket: Option<PathBuf>,
    data_dir: PathBuf,
    /// Sockets to be tried before all others.
    first: Vec<PathBuf>,
    /// Replaces the sockets.
    remote: Option<Remote>,
    /// The reason why no socket may be used.
    conflict: Option<String>,
}

/// The error of a command. The messages say what to type next.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ClientError {
    /// The directory holds no admin socket.
    #[error("there is no daemon in {}: {}", path.display(), advice(path))]
    NoSocket {
        /// The directory.
        path: PathBuf,
    },
    /// Only root and the daemon's user may use the socket.
    #[error("permission denied for {}: use sudo", .0.display())]
    Denied(PathBuf),
    /// No daemon responds on any socket.
    #[error("no daemon answers at {path}: {source}: start it with `systemctl start hansed`, `hansed up` or `hansed run --config FILE`, or ask another one with --socket PATH", path = path.display())]
    NoAnswer {
        /// The last socket that was tried.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
    /// Outcome unknown: a daemon received a mutating request, and did not respond.
    #[error("the daemon at {path} was asked, and has not answered: {source}: the change may have been made, or not: look (`hanse members`, `hanse token list`, `hanse region`) before you type the command again", path = path.display())]
    Unknown {
        /// The daemon's socket.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
    /// The Kubernetes API has not responded, and the request has changed nothing.
    #[error("no response from {server}: {why}: check that it runs, and that the kubeconfig is its own")]
    NoResponse {
        /// The server's URL.
        server: String,
        /// The connection's error.
        why: String,
    },
    /// Outcome unknown: a write may have reached the Kubernetes API, which has not responded.
    #[error(
        "no response from {server}: {why}: the change may have been made, or not: look before you type the command again"
    )]
    WriteUnknown {
        /// The server's URL.
        server: String,
        /// The connection's error.
        why: String,
    },
    /// The Kubernetes API does not accept the credentials.
    #[error("You must be logged in to the server (Unauthorized): renew the credentials of the kubeconfig")]
    Unauthorized,
    /// The Kubernetes API refuses the request.
    #[error("{message}")]
    Status {
        /// `NotFound`, for instance.
        reason: String,
        /// The server's message.
        message: String,
    },
    /// The daemon refuses the request.
    #[error("{0}")]
    Refused(String),
    /// `hanse agent` cannot start.
    #[error(transparent)]
    Agent(#[from] hanse_agent::error::AgentError),
    /// The only daemons that respond have been removed from the federation.
    #[error("{why}")]
    Gone {
        /// Their names.
        daemons: Vec<String>,
        /// The error from the last of them.
        why: String,
    },
    /// A file cannot be read or written.
    #[error("{path}: {source}", path = path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
    /// A file is not a complete backup.
    #[error("{path}: {source}", path = path.display())]
    Backup {
        /// The file.
        path: PathBuf,
        /// The defect of the file.
        source: BackupError,
    },
    /// The response arrived, but writing the output failed.
    #[error("the answer cannot be written: {0}: write it elsewhere; what the command changes is changed already")]
    Output(io::Error),
    /// The daemon disconnected during a transfer.
    #[error("the daemon broke off: {0}: look at its log, and type the command again")]
    Broken(io::Error),
    /// No daemon of the requested region responds.
    #[error("no daemon of region {region} answers in {path}: say where one is with --data-dir DIR or --socket PATH", path = path.display())]
    NoRegion {
        /// The region.
        region: String,
        /// The directory.
        path: PathBuf,
    },
    /// Daemons of several regions respond, and the command must act on exactly one region.
    #[error("{} have daemons in {path}: say which one is meant with --region NAME", listed(regions), path = path.display())]
    Regions {
        /// The regions, sorted.
        regions: Vec<String>,
        /// The directory.
        path: PathBuf,
    },
    /// This version of the program cannot parse the response.
    #[error("the daemon's answer cannot be read: {0}: compare the versions with `hanse version`")]
    Unreadable(#[from] serde_json::Error),
}

impl ClientError {
    /// Whether the named daemon reported that it was removed from the federation, and no other daemon responded.
    pub(crate) fn is_gone(&self, name: &str) -> bool {
        matches!(self, Self::Gone { daemons, .. } if daemons.iter().any(|daemon| daemon == name))
    }
}

impl Client {
    /// Creates a client for one socket, or else for the first daemon in the directory that responds.
    pub(crate) fn new(socket: Option<PathBuf>, data_dir: PathBuf) -> Self {
        Self { socket, data_dir, first: Vec::new(), remote: None, conflict: None }
    }

    /// Returns a client that uses the API instead, if there is a `remote`.
    pub(crate) fn or_remote(&self, remote: Option<Remote>) -> Self {
        Self { remote, ..self.clone() }
    }

    /// Returns a client that uses no socket, and refuses with this message instead, if there is one.
    pub(crate) fn unless(self, conflict: Option<String>) -> Self {
        Self { conflict, ..self }
    }

    /// Whether requests go through the API.
    pub(crate) fn is_remote(&self) -> bool {
        self.remote.is_some()
    }

    /// Returns a client that tries these daemons first, if their sockets are in the directory. An explicitly given
    /// socket still takes precedence.
    pub(crate) fn of_daemons(&self, names: &[&str]) -> Self {
        let first = names.iter().map(|name| self.data_dir.join(name).join(SOCKET)).filter(|path| path.exists());
        Self { first: first.collect(), ..self.clone() }
    }

    /// Sends a request and returns the response.
    ///
    /// A mutating request goes to only one daemon, and only to one that has just responded. Without a response its
    /// outcome is unknown, and a second daemon could execute it again.
    ///
    /// # Errors
    /// A [`ClientError`]: no daemon responds, the daemon refuses, the outcome is unknown, or the response cannot be
    /// parsed.
    pub(crate) fn ask(&self, request: &Value) -> Result<Value, ClientError> {
        if let Some(remote) = &self.remote {
            return remote.ask(request, is_question(request));
        }
        let mut failure = ClientError::NoSocket { path: self.data_dir.clone() };
        let mut left = Vec::new();
        for path in self.sockets()? {
            match put(&path, request) {
                Ok(line) => {
                    let answer: Value = serde_json::from_str(&line)?;
                    match (answer.get("error").and_then(Value::as_str), answer.get("gone")) {
                        // This daemon was removed: try the next.
                        (Some(why), Some(name)) => {
                            left.extend(name.as_str().map(str::to_owned));
                            failure = ClientError::Gone { daemons: left.clone(), why: why.to_owned() };
                        }
                        // This daemon is still starting: try the next.
                        (Some(why), None) if answer["starting"] == true => {
                            failure = ClientError::Refused(why.to_owned());
                        }
                        (Some(error), None) => return Err(ClientError::Refused(error.to_owned())),
                        (None, _) => return Ok(answer),
                    }
                }
                Err(unknown @ ClientError::Unknown { .. }) => return Err(unknown),
                // Prefers an error with a daemon's explanation to a connection error.
                Err(_) if matches!(failure, ClientError::Gone { .. } | ClientError::Refused(_)) => {}
                Err(silent) => failure = silent,
            }
        }
        Err(failure)
    }

    /// Sends a streaming request. Returns the first response and the stream that follows it.
    ///
    /// # Errors
    /// A [`ClientError`]: no daemon responds, the daemon refuses, or the response cannot be parsed.
    pub(crate) fn open(&self, request: &Value) -> Result<(Value, BufReader<UnixStream>), ClientError> {
        let (line, stream) = if let Some(remote) = &self.remote {
            first_line(remote.open(request)?).map_err(ClientError::Broken)?
        } else {
            // No fallback to another daemon: the next one may belong to another region.
            let path = self.answering()?;
            exchange(&path, request).map_err(|source| ClientError::NoAnswer { path, source })?
        };
        let answer = judged(&line)?;
        for set in [UnixStream::set_read_timeout, UnixStream::set_write_timeout] {
            set(stream.get_ref(), Some(FILE_PATIENCE)).map_err(ClientError::Broken)?;
        }
        Ok((answer, stream))
    }

    /// Returns the given socket, or else that of the first daemon in the directory that responds and still belongs to
    /// the federation.
    fn answering(&self) -> Result<PathBuf, ClientError> {
        if let Some(socket) = &self.socket {
            return Ok(socket.clone());
        }
        let mut failure = ClientError::NoSocket { path: self.data_dir.clone() };
        for path in self.sockets()? {
            match exchange(&path, &version()) {
                Ok((line, _)) => match judged(&line) {
                    Ok(answer) => match gone(&answer) {
                        Some(name) => {
                            let why =
                                format!("{name} belongs to the federation no more: ask another with --socket PATH");
                            failure = ClientError::Gone { daemons: vec![name.to_owned()], why };
                        }
                        None => return Ok(path),
                    },
                    // The daemon is still starting.
                    Err(why) => failure = why,
                },
                Err(_) if matches!(failure, ClientError::Gone { .. } | ClientError::Refused(_)) => {}
                Err(source) => failure = ClientError::NoAnswer { path, source },
            }
        }
        Err(failure)
    }

    /// Returns a client for the first responding daemon of a region.
    ///
    /// # Errors
    /// No responding daemon belongs to the region.
    pub(crate) fn in_region(&self, region: &str) -> Result<Self, ClientError> {
        if let Some(remote) = &self.remote {
            return Ok(self.or_remote(Some(remote.of_region(Some(region))?)));
        }
        self.all_in_region(region)?.next().ok_or_else(|| self.no_region(region))
    }

    /// A client for each responding daemon of a region.
    ///
    /// # Errors
    /// The only socket may not be used.
    pub(crate) fn all_in_region(&self, region: &str) -> Result<impl Iterator<Item = Self>, ClientError> {
        let is_of_region = move |path: &PathBuf| {
            let answer = exchange(path, &version()).ok().and_then(|(line, _)| judged(&line).ok());
            answer.is_some_and(|answer| answer["region"] == region && gone(&answer).is_none())
        };
        let (remote, sockets) =
            if self.is_remote() { (self.in_region(region).ok(), Vec::new()) } else { (None, self.sockets()?) };
        let local = sockets.into_iter().filter(is_of_region).map(|path| Self { socket: Some(path), ..self.clone() });
        Ok(local.chain(remote))
    }

    /// The error for a region of which no daemon responds.
    pub(crate) fn no_region(&self, region: &str) -> ClientError {
        let path = self.socket.clone().unwrap_or_else(|| self.data_dir.clone());
        ClientError::NoRegion { region: region.to_owned(), path }
    }

    /// Returns a client for the region that a command targets: the named one, that of the given socket, or the only one
    /// with daemons in the directory. The order of the daemons in the directory must not decide which region is
    /// changed.
    ///
    /// # Errors
    /// No responding daemon belongs to the named region, or none is named and there are several.
    pub(crate) fn of_region(&self, region: Option<&str>) -> Result<Self, ClientError> {
        if let Some(region) = region {
            return self.in_region(region);
        }
        if let Some(remote) = &self.remote {
            return Ok(self.or_remote(Some(remote.of_region(None)?)));
        }
        if self.socket.is_some() {
            return Ok(self.clone());
        }
        let version = |path: &PathBuf| exchange(path, &version()).ok().and_then(|(line, _)| judged(&line).ok());
        let answers =
            self.sockets()?.iter().filter_map(version).filter(|answer| gone(answer).is_none()).collect::<Vec<_>>();
        let mut regions: BTreeSet<String> =
            answers.iter().filter_map(|answer| Some(answer["region"].as_str()?.to_owned())).collect();
        if regions.len() == 1 {
            regions.extend(self.stopped_regions());
        }
        if regions.len() < 2 {
            return Ok(self.clone());
        }
        Err(ClientError::Regions { regions: regions.into_iter().collect(), path: self.data_dir.clone() })
    }

    /// The regions that have daemons in the directory, running or not, according to the status of a running daemon.
    fn stopped_regions(&self) -> Vec<String> {
        let status = self.ask(&serde_json::json!({"request": "status"})).unwrap_or_default();
        let is_here = |daemon: &Value| daemon["name"].as_str().is_some_and(|name| self.data_dir.join(name).is_dir());
        let regions = status["regions"].as_array().into_iter().flatten();
        let here = regions.filter(|region| region["daemons"].as_array().into_iter().flatten().any(is_here));
        here.filter_map(|region| Some(region["region"].as_str()?.to_owned())).collect()
    }

    /// The sockets to try, in order.
    fn sockets(&self) -> Result<Vec<PathBuf>, ClientError> {
        if let Some(why) = &self.conflict {
            return Err(ClientError::Refused(why.clone()));
        }
        let sockets: Vec<_> = match &self.socket {
            Some(socket) => vec![socket.clone()],
            None => {
                let others = sockets_in(&self.data_dir).into_iter().filter(|path| !self.first.contains(path));
                self.first.iter().cloned().chain(others).collect()
            }
        };
        let first = sockets.first().cloned().unwrap_or_else(|| self.data_dir.join(SOCKET));
        match rustix::fs::access(&first, rustix::fs::Access::WRITE_OK) {
            Err(rustix::io::Errno::ACCESS) if sockets.len() < 2 => Err(ClientError::Denied(first)),
            _ => Ok(sockets),
        }
    }
}

/// The next step for a user who has found no daemon in a directory.
fn advice(directory: &Path) -> &'static str {
    if directory != Path::new(STATE_DIRECTORY) {
        "say where one is with --data-dir DIR or --socket PATH, or start a federation with `hansed up`; on a machine \
         without a daemon, `status`, `tree`, `explain`, `members`, `backup` and `restore` take an administrator's \
         --kubeconfig FILE"
    } else if Path::new(INSTALLED).exists() {
        "start it with `systemctl start hansed`, and see `journalctl -u hansed`"
    } else {
        "set one up with `hansed init` or `hansed join`, or type this command on a daemon's machine"
    }
}

/// `regions ap, eu and us`.
fn listed(regions: &[String]) -> String {
    match regions {
        [first @ .., last] if !first.is_empty() => format!("regions {} and {last}", first.join(", ")),
        _ => format!("region {}", regions.join(", ")),
    }
}

fn version() -> Value {
    serde_json::json!({"request": "version"})
}

/// The daemon's name, if its version response says that it was removed from the federation.
fn gone(version: &Value) -> Option<&str> {
    version.get("gone").and_then(Value::as_str)
}

fn is_question(request: &Value) -> bool {
    request["request"].as_str().is_some_and(|name| QUESTIONS.contains(&name))
}

/// Sends a request to one daemon and returns the response line. [`ClientError::NoAnswer`] guarantees that nothing has
/// changed.
fn put(path: &Path, request: &Value) -> Result<String, ClientError> {
    let silent = |source| ClientError::NoAnswer { path: path.to_owned(), source };
    if is_question(request) {
        return exchange(path, request).map(|(line, _)| line).map_err(silent);
    }
    exchange(path, &version()).map_err(silent)?;
    let answer = exchange(path, request).map(|(line, _)| line);
    answer.map_err(|source| ClientError::Unknown { path: path.to_owned(), source })
}

/// Reads the final line of a streamed response.
///
/// # Errors
/// The daemon has disconnected, or reports a failure.
pub(crate) fn answer(stream: &mut BufReader<UnixStream>) -> Result<Value, ClientError> {
    judged(&line_of(stream).map_err(ClientError::Broken)?)
}

/// Parses a response line. An `error` field becomes `ClientError::Refused`.
fn judged(line: &str) -> Result<Value, ClientError> {
    let answer: Value = serde_json::from_str(line)?;
    match answer.get("error").and_then(Value::as_str) {
        Some(error) => Err(ClientError::Refused(error.to_owned())),
        None => Ok(answer),
    }
}

/// Deserializes a response.
///
/// # Errors
/// [`ClientError::Unreadable`].
pub(crate) fn read<T: DeserializeOwned>(answer: &Value) -> Result<T, ClientError> {
    Ok(T::deserialize(answer)?)
}

/// The directory's own socket, then those one level below, sorted. A drill beside other daemons is left out.
fn sockets_in(directory: &Path) -> Vec<PathBuf> {
    let mut sockets: Vec<PathBuf> = fs::read_dir(directory)
        .into_iter()
        .flatten()
        .filter_map(|entry| Some(entry.ok()?.path().join(SOCKET)))
        .chain([directory.join(SOCKET)])
        .filter(|path| path.exists())
        .collect();
    sockets.sort_by_key(|path| (path.components().count(), path.clone()));
    let is_living = |socket: &PathBuf| !socket.with_file_name(DRILL_MARK).exists();
    if sockets.iter().any(is_living) {
        sockets.retain(is_living);
    }
    sockets
}

fn exchange(path: &Path, request: &Value) -> io::Result<(String, BufReader<UnixStream>)> {
    let mut stream = UnixStream::connect(path)?;
    stream.set_write_timeout(Some(PATIENCE))?;
    writeln!(stream, "{request}")?;
    first_line(stream)
}

fn first_line(stream: UnixStream) -> io::Result<(String, BufReader<UnixStream>)> {
    stream.set_read_timeout(Some(PATIENCE))?;
    let mut stream = BufReader::new(stream);
    let line = line_of(&mut stream).map_err(|error| match error.kind() {
        io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => {
            let why = format!("no answer within {} s, it may be stuck or stopped", PATIENCE.as_secs());
            io::Error::new(io::ErrorKind::TimedOut, why)
        }
        _ => error,
    })?;
    Ok((line, stream))
}

fn line_of(stream: &mut BufReader<UnixStream>) -> io::Result<String> {
    let mut line = String::new();
    stream.take(ANSWER_BYTES_MAX).read_line(&mut line)?;
    if !line.ends_with('\n') {
        return Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the answer has no end"));
    }
    Ok(line)
}

const SOCKET: &str = "admin.sock";
/// The file that marks the data of a drill, from the directory of its socket.
const DRILL_MARK: &str = "data/drill";
/// The read-only requests, which may be retried on one daemon after another.
const QUESTIONS: [&str; 11] =
    ["status", "lineage", "tree", "explain", "debug", "version", "members", "tokens", "regions", "people", "review"];
/// Timeout of a request. The daemon's own timeout for its peers is no longer than this.
const PATIENCE: Duration = Duration::from_secs(8);
/// Timeout for one chunk of a file, or for the result of a transfer.
const FILE_PATIENCE: Duration = Duration::from_secs(300);
const ANSWER_BYTES_MAX: u64 = 64 << 20;

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Write};
    use std::os::unix::net::UnixListener;
    use std::path::Path;
    use std::thread;

    use serde_json::{Value, json};

    use super::{Client, ClientError};

    /// Answers the given number of requests on a socket.
    fn daemon(path: &Path, answers: Vec<&'static str>) -> thread::JoinHandle<Vec<String>> {
        let listener = UnixListener::bind(path).unwrap();
        thread::spawn(move || {
            let answer = |answer: &str| {
                let (stream, _) = listener.accept().unwrap();
                let mut line = String::new();
                BufReader::new(&stream).read_line(&mut line).unwrap();
                (&stream).write_all(answer.as_bytes()).unwrap();
                line
            };
            answers.into_iter().map(answer).collect()
        })
    }

    #[test]
    fn the_first_daemon_that_answers_is_asked() {
        let directory = tempfile::tempdir().unwrap();
        for name in ["eu-1", "us-1"] {
            std::fs::create_dir(directory.path().join(name)).unwrap();
        }
        // A daemon that was killed leaves its socket behind.
        drop(UnixListener::bind(directory.path().join("eu-1/admin.sock")).unwrap());
        let served = daemon(&directory.path().join("us-1/admin.sock"), vec!["{\"version\":\"1\"}\n"]);
        let client = Client::new(None, directory.path().to_owned());
        assert_eq!(client.ask(&json!({"request": "version"})).unwrap(), json!({"version": "1"}));
        let requests = served.join().unwrap();
        assert_eq!(serde_json::from_str::<Value>(&requests[0]).unwrap(), json!({"request": "version"}));
    }

    #[test]
    fn a_change_is_asked_of_one_daemon_that_answers() {
        let directory = tempfile::tempdir().unwrap();
        let socket = |name: &str| directory.path().join(name).join("admin.sock");
        for name in ["eu-1", "eu-2", "eu-3"] {
            std::fs::create_dir(directory.path().join(name)).unwrap();
        }
        // One says nothing at all, the next one nothing to the change, and the last one is not to be asked then.
        let silent = daemon(&socket("eu-1"), vec![""]);
        let stuck = daemon(&socket("eu-2"), vec!["{\"version\":\"1\"}\n", ""]);
        drop(UnixListener::bind(socket("eu-3")).unwrap());
        let client = Client::new(None, directory.path().to_owned());
        let failure = client.ask(&json!({"request": "remove", "name": "eu-4"})).unwrap_err();
        assert!(matches!(&failure, ClientError::Unknown { path, .. } if *path == socket("eu-2")), "{failure}");
        assert!(!silent.join().unwrap()[0].contains("remove"));
        assert!(stuck.join().unwrap()[1].contains("remove"));
        assert_eq!(client.of_daemons(&["eu-2"]).sockets().unwrap(), ["eu-2", "eu-1", "eu-3"].map(socket));
    }

    #[test]
    fn which_region_is_meant_is_not_left_to_the_alphabet() {
        let directory = tempfile::tempdir().unwrap();
        let socket = |name: &str| directory.path().join(name).join("admin.sock");
        for name in ["ap-1", "eu-1", "eu-2"] {
            std::fs::create_dir(directory.path().join(name)).unwrap();
        }
        let (ap, eu) = ("{\"region\":\"ap\"}\n", "{\"region\":\"eu\"}\n");
        let client = Client::new(None, directory.path().to_owned());
        let alone = "{\"regions\":[{\"region\":\"eu\",\"daemons\":[{\"name\":\"eu-1\"}]}]}\n";
        let stopped = "{\"regions\":[{\"region\":\"ap\",\"daemons\":[{\"name\":\"ap-1\"}]}]}\n";
        let served = [("eu-1", vec![eu, alone, eu, stopped, eu, eu, eu]), ("eu-2", vec![eu; 3])]
            .map(|(name, answers)| daemon(&socket(name), answers));
        assert!(client.of_region(None).unwrap().socket.is_none(), "two daemons of one region");
        let several = client.of_region(None).unwrap_err().to_string();
        assert!(several.starts_with("regions ap and eu have daemons in"), "ap's does not run: {several}");
        let first = daemon(&socket("ap-1"), vec![ap; 2]);
        let several = client.of_region(None).unwrap_err().to_string();
        assert!(several.starts_with("regions ap and eu have daemons in") && several.contains("--region"), "{several}");
        assert_eq!(client.of_region(Some("eu")).unwrap().socket, Some(socket("eu-1")));
        let given = Client::new(Some(socket("eu-1")), directory.path().to_owned());
        assert_eq!(given.of_region(None).unwrap().socket, Some(socket("eu-1")));
        assert!(given.ask(&json!({"request": "version"})).is_ok());
        served.into_iter().chain([first]).for_each(|served| drop(served.join().unwrap()));
    }

    #[test]
    fn a_removed_daemon_is_passed_over_when_a_file_is_wanted() {
        let directory = tempfile::tempdir().unwrap();
        let socket = |name: &str| directory.path().join(name).join("admin.sock");
        for name in ["eu-1", "eu-2"] {
            std::fs::create_dir(directory.path().join(name)).unwrap();
        }
        let removed = "{\"region\":\"eu\",\"gone\":\"eu-1\"}\n";
        let served = daemon(&socket("eu-1"), vec![removed; 3]);
        let client = Client::new(None, directory.path().to_owned());
        assert!(matches!(client.answering(), Err(ClientError::Gone { .. })));
        let member = "{\"region\":\"eu\",\"gone\":null}\n";
        let others = daemon(&socket("eu-2"), vec![member; 2]);
        assert_eq!(client.answering().unwrap(), socket("eu-2"));
        assert_eq!(client.in_region("eu").unwrap().socket, Some(socket("eu-2")));
        served.join().unwrap();
        others.join().unwrap();
    }

    #[test]
    fn a_daemon_that_starts_is_passed_over_and_says_why_when_it_is_the_only_one() {
        let directory = tempfile::tempdir().unwrap();
        let socket = |name: &str| directory.path().join(name).join("admin.sock");
        for name in ["eu-1", "eu-2"] {
            std::fs::create_dir(directory.path().join(name)).unwrap();
        }
        let starting = daemon(&socket("eu-1"), vec!["{\"error\":\"it reads its log\",\"starting\":true}\n"; 4]);
        let client = Client::new(None, directory.path().to_owned());
        let status = json!({"request": "status"});
        assert_eq!(client.ask(&status).unwrap_err().to_string(), "it reads its log");
        assert_eq!(client.answering().unwrap_err().to_string(), "it reads its log");
        let other = daemon(&socket("eu-2"), vec!["{\"asked\":\"eu-2\"}\n"; 2]);
        assert_eq!(client.ask(&status).unwrap()["asked"], "eu-2");
        assert_eq!(client.answering().unwrap(), socket("eu-2"));
        starting.join().unwrap();
        other.join().unwrap();
    }

    #[test]
    fn an_error_says_what_to_type_next() {
        let directory = tempfile::tempdir().unwrap();
        let client = Client::new(None, directory.path().to_owned());
        let request = json!({"request": "status"});
        assert!(client.ask(&request).unwrap_err().to_string().contains("hansed up"));
        let socket = directory.path().join("admin.sock");
        let client = Client::new(Some(socket.clone()), directory.path().to_owned());
        assert!(matches!(client.ask(&request), Err(ClientError::NoAnswer { .. })));
        let served = daemon(&socket, vec!["{\"error\":\"no such path\"}\n", "junk\n", "{\"cut"]);
        assert_eq!(client.ask(&request).unwrap_err().to_string(), "no such path");
        assert!(matches!(client.ask(&request), Err(ClientError::Unreadable(_))));
        assert!(matches!(client.ask(&request), Err(ClientError::NoAnswer { .. })));
        served.join().unwrap();
    }
}
