//! The admin socket. The client sends one line of JSON, the daemon responds with one line and closes the connection. A
//! file transfer continues with frames after the response: see `frames`.
//!
//! The socket has mode 0600 from the moment it has its name: it is created under another name and renamed, which also
//! replaces the socket of a killed process. Any client that can open it may use the whole protocol.
//!
//! The daemon cancels a request when its client disconnects, so that a request that the client considers failed changes
//! nothing later.

use std::borrow::Borrow;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use hanse_api_server::api::people::Entry;
use hanse_base::id::{ClusterId, GroupId, RegionName};
use hanse_base::net::BoxFuture;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::unix::WriteHalf;
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::admin::backup::BackupOptions;
use crate::admin::files::Files;
use crate::admin::frames::in_time;
use crate::admin::restore_workspace::RestoreOptions;
use crate::members::order::{Force, Role};

/// An administrator's request.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(tag = "request", rename_all = "lowercase", deny_unknown_fields)]
pub(crate) enum Request {
    /// Regions and daemons.
    Status {},
    /// A part of the workspace tree.
    Tree {
        /// Path or id of the subtree's root.
        path: String,
        /// Path of the last workspace of the previous page.
        #[serde(default)]
        after: Option<String>,
    },
    /// Where a workspace lives, what it survives, and what it depends on.
    Explain {
        /// Its path or id.
        path: String,
    },
    /// The internal state of the daemon's components.
    Debug {},
    /// The daemon's version.
    Version {},
    /// The desired and the actual role of every daemon.
    Members {},
    /// Makes a member of the local region a voter.
    Promote {
        /// The member.
        name: String,
    },
    /// Makes a voter a learner.
    Demote {
        /// The member.
        name: String,
    },
    /// Removes a member permanently.
    Remove {
        /// The member.
        name: String,
    },
    /// Drains a member temporarily, or ends its drain.
    Drain {
        /// The member.
        name: String,
        /// Ends the drain.
        #[serde(default)]
        undo: bool,
    },
    /// Transfers leadership to another voter.
    Transfer {
        /// The new leader; by default the most suitable voter.
        #[serde(default)]
        name: Option<String>,
    },
    /// Sets the site whose voters lead the local region.
    Prefer {
        /// The site; without one, any voter leads.
        #[serde(default)]
        site: Option<String>,
    },
    /// Creates a join token.
    Grant {
        /// The role of the daemon that joins with it.
        role: Role,
        /// Its lifetime.
        ttl_ms: u64,
        /// The region that the joining daemon founds.
        #[serde(default)]
        new_region: Option<RegionName>,
    },
    /// All tokens.
    Tokens {},
    /// Revokes a token.
    Revoke {
        /// Its id.
        id: String,
    },
    /// All regions.
    Regions {},
    /// Ends a region's membership in the federation.
    #[serde(rename = "remove-region")]
    RemoveRegion {
        /// The region.
        name: String,
        /// The safety checks to skip.
        #[serde(default)]
        force: Force,
    },
    /// Ends the validity of a region's keys for the workspaces that have left it.
    Distrust {
        /// The region.
        name: String,
    },
    /// The federation's users or issuers.
    People {
        /// Which of them.
        entry: Entry,
    },
    /// Adds a user or an issuer, or names the region that can.
    #[serde(rename = "add-person")]
    AddPerson {
        /// Which of them.
        entry: Entry,
        /// The object, as JSON text.
        object: String,
    },
    /// Removes a user or an issuer.
    #[serde(rename = "remove-person")]
    RemovePerson {
        /// Which of them.
        entry: Entry,
        /// Its name.
        name: String,
    },
    /// Replaces a user's token, or names the region that can.
    #[serde(rename = "rotate-user")]
    RotateUser {
        /// The user.
        name: String,
        /// The SHA-256 of the new token.
        token_hash: String,
        /// When that ends.
        #[serde(default)]
        expires: Option<String>,
    },
    /// Takes back the users and issuers that `root` has lost, or names the region that can.
    #[serde(rename = "restore-people")]
    RestorePeople {
        /// Which of them; all by default.
        #[serde(default)]
        names: Vec<String>,
        /// Only lists them.
        #[serde(default)]
        dry_run: bool,
    },
    /// Ends all grants of a user or a group, in every region.
    #[serde(rename = "revoke-all")]
    RevokeAll {
        /// A user's name, or `group:NAME`.
        subject: String,
    },
    /// What the region's lineage has found in the other regions' copies of it.
    Review {},
    /// Returns that review, and ends it.
    #[serde(rename = "confirm-review")]
    ConfirmReview {},
    /// Plans to make this daemon its region's only member, from the data that it has.
    Takeover {
        /// Its region.
        region: String,
        /// Carries the plan out. The daemon restarts for that, and may not respond.
        #[serde(default)]
        confirm: bool,
    },
    /// The lineage of this daemon's data.
    Lineage {},
    /// A backup, as a file.
    Backup {
        /// Path or id of a workspace; without it, the region.
        #[serde(default)]
        workspace: Option<String>,
        /// Includes the workspace's descendants.
        #[serde(default)]
        recursive: bool,
        /// The id of a kept parcel, in place of a workspace.
        #[serde(default)]
        parcel: Option<String>,
    },
    /// Uploads the backup of a workspace and restores it.
    Restore {
        /// The workspace's path.
        to: String,
        /// What becomes of the ids.
        #[serde(default)]
        options: RestoreOptions,
    },
    /// Lets another region restore deleted or lost workspaces under their own ids.
    Release {
        /// The workspaces.
        ids: Vec<ClusterId>,
        /// The region.
        to: GroupId,
    },
    /// Accepts that `root` has lost its objects, and removes its mark.
    #[serde(rename = "keep-empty-root")]
    KeepEmptyRoot {},
    /// Sends a kept parcel to the region that it was meant for.
    #[serde(rename = "send-parcel")]
    SendParcel {
        /// Its logical cluster.
        id: String,
    },
    /// Deletes a kept parcel.
    #[serde(rename = "drop-parcel")]
    DropParcel {
        /// Its logical cluster.
        id: String,
    },
}

/// Handles admin requests.
pub(crate) trait Administration: Send + Sync + 'static {
    /// Returns the response, or one line that says what is wrong and what to do.
    fn respond(&self, request: Request) -> BoxFuture<'_, Result<Value, String>>;

    /// The reason why some region may not understand a change of home, if there is one.
    fn unready(&self) -> BoxFuture<'_, Option<String>> {
        Box::pin(std::future::ready(Some("the regions cannot be asked".to_owned())))
    }
}

/// Creates the socket.
///
/// # Errors
/// The directory cannot be written, or the path is too long for a socket.
pub(crate) fn listen(path: &Path) -> io::Result<UnixListener> {
    let beside = path.with_extension("new");
    match fs::remove_file(&beside) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let listener = UnixListener::bind(&beside)?;
    fs::set_permissions(&beside, Permissions::from_mode(0o600))?;
    fs::rename(&beside, path)?;
    Ok(listener)
}

/// The handler of a daemon that is still starting.
struct Starting(&'static str);

impl Administration for Starting {
    fn respond(&self, _: Request) -> BoxFuture<'_, Result<Value, String>> {
        let why = format!("the daemon is starting, and {}: try again later", self.0);
        // A client that knows several daemons then tries the next.
        Box::pin(async move { Ok(json!({"error": why, "starting": true})) })
    }
}

/// Awaits one step of the daemon's start. Meanwhile responds to every request with what the daemon is waiting for.
pub(crate) async fn while_starting<T>(listener: &UnixListener, what: &'static str, part: impl Future<Output = T>) -> T {
    let (_goes_on, stop) = watch::channel(false);
    tokio::select! {
        done = part => done,
        never = async {
            serve(listener, (Arc::new(Starting(what)), None), stop).await;
            std::future::pending().await
        } => never,
    }
}

/// Serves connections until `stop` is set.
pub(crate) async fn serve(
    listener: impl Borrow<UnixListener>,
    (administration, files): (Arc<dyn Administration>, Option<Arc<Files>>),
    mut stop: watch::Receiver<bool>,
) {
    let places = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    let mut connections = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            _ = stop.wait_for(|stop| *stop) => break,
            Some(_) = connections.join_next() => continue,
            accepted = accept(listener.borrow(), &places) => accepted,
        };
        match accepted {
            Ok((stream, place)) => {
                let (administration, files) = (Arc::clone(&administration), files.clone());
                connections.spawn(async move {
                    let _place = place;
                    // A client that disconnects early needs no response.
                    drop(converse(stream, administration.as_ref(), files.as_deref()).await);
                });
            }
            Err(error) => {
                tracing::warn!(%error, "the admin socket cannot accept");
                sleep(ACCEPT_PAUSE).await;
            }
        }
    }
    connections.shutdown().await;
}

async fn accept(
    listener: &UnixListener,
    places: &Arc<Semaphore>,
) -> io::Result<(UnixStream, tokio::sync::OwnedSemaphorePermit)> {
    let place = Arc::clone(places).acquire_owned().await.map_err(io::Error::other)?;
    let (stream, _) = listener.accept().await?;
    Ok((stream, place))
}

async fn converse(
    mut stream: UnixStream,
    administration: &dyn Administration,
    files: Option<&Files>,
) -> io::Result<()> {
    let mut line = String::new();
    let (reader, mut writer) = stream.split();
    let mut reader = BufReader::new(reader);
    timeout(TIMEOUT, (&mut reader).take(REQUEST_BYTES_MAX).read_line(&mut line)).await??;
    match (parse(&line), files) {
        (Ok(request @ (Request::Backup { .. } | Request::Restore { .. })), Some(files)) => {
            transfer(request, administration, files, &mut reader, &mut writer).await.map(drop)
        }
        (parsed, _) => {
            let response = async {
                let response = match parsed {
                    Ok(request) => tokio::select! {
                        biased;
                        () = departure(&writer) => return Ok(()),
                        response = administration.respond(request) => response.unwrap_or_else(|why| json!({"error": why})),
                    },
                    Err(why) => json!({"error": why}),
                };
                writer.write_all(format!("{response}\n").as_bytes()).await?;
                writer.shutdown().await
            };
            timeout(TIMEOUT, response).await?
        }
    }
}

/// Sends a backup, or receives and restores one. Returns the last line that the client was sent.
///
/// # Errors
/// The client has disconnected or stalled, or the request has no file.
pub(crate) async fn transfer(
    request: Request,
    administration: &dyn Administration,
    files: &Files,
    input: &mut (impl AsyncRead + Unpin),
    output: &mut (impl AsyncWrite + Unpin),
) -> io::Result<Value> {
    let last = match request {
        Request::Backup { workspace, recursive, parcel } => {
            let options = workspace.map_or(BackupOptions::Region, |path| BackupOptions::Workspace { path, recursive });
            files.give(parcel.map_or(options, BackupOptions::Parcel), output).await?
        }
        Request::Restore { to, options } => {
            Box::pin(files.take((to.as_str(), &options), administration.unready(), input, output)).await?
        }
        _ => return Err(io::ErrorKind::InvalidInput.into()),
    };
    in_time(output.shutdown()).await?;
    Ok(last)
}

/// Resolves when the client has closed the connection. A client that has only shut down its sending half still waits
/// for the response.
async fn departure(writer: &WriteHalf<'_>) {
    let is_there = |error: io::Error| error.kind() == io::ErrorKind::WouldBlock;
    // An empty write queries the kernel directly. The runtime considers a new connection open until it gets an event.
    while writer.try_write(&[]).map_or_else(is_there, |_| true) {
        sleep(DEPARTURE_EVERY).await;
    }
}

pub(crate) fn parse(line: &str) -> Result<Request, String> {
    serde_json::from_str(line).map_err(|error| {
        format!("the request is not understood: {error}: send one line such as {{\"request\":\"status\"}}")
    })
}

const CONNECTIONS_MAX: usize = 64;
const REQUEST_BYTES_MAX: u64 = 64 * 1024;
/// Timeout for reading a request, and again for handling it and writing the response.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Interval of the check whether the client is still connected.
const DEPARTURE_EVERY: Duration = Duration::from_millis(50);
/// Pause after a failed accept, so that the loop does not spin.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;
    use std::path::Path;
    use std::sync::{Arc, Mutex};
    use std::time::Duration;

    use hanse_base::net::BoxFuture;
    use serde_json::{Value, json};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::UnixStream;
    use tokio::sync::watch;
    use tokio::task::JoinSet;
    use tokio::time::sleep;

    use super::{Administration, Force, Request, listen, parse, serve, while_starting};

    struct Echo;

    impl Administration for Echo {
        fn respond(&self, request: Request) -> BoxFuture<'_, Result<Value, String>> {
            Box::pin(async move {
                match request {
                    Request::Tree { path, .. } => Err(format!("no workspace {path}")),
                    other => Ok(json!({"echo": format!("{other:?}")})),
                }
            })
        }
    }

    async fn ask(path: &Path, line: &str) -> Value {
        let mut stream = UnixStream::connect(path).await.unwrap();
        stream.write_all(line.as_bytes()).await.unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).await.unwrap();
        assert!(response.ends_with('\n'), "{response}");
        serde_json::from_str(&response).unwrap()
    }

    #[tokio::test]
    async fn each_connection_is_one_question_and_one_answer() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("admin.sock");
        std::fs::write(&path, "left by a process that was killed").unwrap();
        let listener = listen(&path).unwrap();
        assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        let (stop, stopped) = watch::channel(false);
        let mut served = JoinSet::new();
        served.spawn(serve(listener, (Arc::new(Echo), None), stopped));
        assert_eq!(ask(&path, "{\"request\":\"status\"}\n").await, json!({"echo": "Status"}));
        assert_eq!(ask(&path, "{\"request\":\"tree\",\"path\":\"x\"}\n").await, json!({"error": "no workspace x"}));
        let error = ask(&path, "junk\n").await["error"].as_str().unwrap().to_owned();
        assert!(error.contains("{\"request\":\"status\"}"), "{error}");
        stop.send_replace(true);
        served.join_next().await.unwrap().unwrap();
    }

    #[tokio::test]
    async fn who_asks_a_daemon_that_starts_is_told_what_it_waits_for() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("admin.sock");
        let listener = listen(&path).unwrap();
        let asked = ask(&path, "{\"request\":\"status\"}\n");
        let response = while_starting(&listener, "waits for room on its disk", asked).await;
        assert!(response["error"].as_str().unwrap().contains("waits for room on its disk"), "{response}");
    }

    /// Carries out what it is asked, after a while.
    #[derive(Default)]
    struct Slow {
        done: Mutex<Vec<Request>>,
    }

    impl Administration for Slow {
        fn respond(&self, request: Request) -> BoxFuture<'_, Result<Value, String>> {
            Box::pin(async move {
                if request != (Request::Tokens {}) {
                    sleep(Duration::from_millis(300)).await;
                }
                self.done.lock().unwrap().push(request);
                Ok(json!({}))
            })
        }
    }

    #[tokio::test]
    async fn nothing_is_done_for_an_asker_who_has_gone() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("admin.sock");
        let listener = listen(&path).unwrap();
        let send = async |line: &[u8]| {
            let mut stream = UnixStream::connect(&path).await.unwrap();
            stream.write_all(line).await.unwrap();
            stream
        };
        // One goes before the daemon looks at what it has sent, as when the daemon was stopped for a while.
        drop(send(b"{\"request\":\"tokens\"}\n").await);
        let (_stop, stopped) = watch::channel(false);
        let (slow, mut served) = (Arc::new(Slow::default()), JoinSet::new());
        served.spawn(serve(listener, (slow.clone(), None), stopped));
        // One goes while the daemon is at work, and one only has nothing more to say.
        let gone = send(b"{\"request\":\"remove\",\"name\":\"eu-1\"}\n").await;
        let mut waiting = send(b"{\"request\":\"status\"}\n").await;
        waiting.shutdown().await.unwrap();
        sleep(Duration::from_millis(50)).await;
        drop(gone);
        let mut response = String::new();
        waiting.read_to_string(&mut response).await.unwrap();
        assert_eq!(response, "{}\n");
        sleep(Duration::from_millis(100)).await;
        assert_eq!(*slow.done.lock().unwrap(), [Request::Status {}]);
    }

    #[test]
    fn requests_are_told_apart() {
        assert_eq!(parse(r#"{"request":"version"}"#).unwrap(), Request::Version {});
        let tree = Request::Tree { path: "root".into(), after: Some("root:a".into()) };
        assert_eq!(parse(r#"{"request":"tree","path":"root","after":"root:a"}"#).unwrap(), tree);
        for wrong in ["", "{}", r#"{"request":"stop"}"#, r#"{"request":"tree"}"#, r#"{"request":"status","x":1}"#] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn to_force_a_region_out_is_not_to_forget_it_alone() {
        let removal = |force: &str| parse(&format!(r#"{{"request":"remove-region","name":"ap"{force}}}"#));
        let forces = [
            ("", Force::Nothing),
            (r#","force":false"#, Force::Nothing),
            (r#","force":true"#, Force::Workspaces),
            (r#","force":"only-here""#, Force::OnlyHere),
        ];
        for (text, force) in forces {
            assert_eq!(removal(text), Ok(Request::RemoveRegion { name: "ap".into(), force }), "{text}");
        }
        for wrong in [r#","force":1"#, r#","force":"here""#, r#","force":null"#] {
            assert!(removal(wrong).unwrap_err().contains("only-here"), "{wrong}");
        }
    }
}
