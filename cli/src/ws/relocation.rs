//! `hanse ws move`: moves a workspace to another region, to another place in the tree, or both.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use clap::Args;
use hanse_schema::value::text;
use serde_json::{Value, json};
use tokio::signal::unix::{SignalKind, signal};

use super::Survives;
use super::progress::Progress;
use crate::client::ClientError;
use crate::kube::{Kube, unless};
use crate::output::{self, lines};
use crate::workspace_path::{WORKSPACES, resolve, split};

/// The most workspaces that one command moves at a time.
const MOVES_MAX: usize = 8;
/// The pause between two looks at a move. It grows by a tenth each time.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_millis(500);
/// The command stops waiting for a move of which it has heard nothing for this long.
const SILENCE_MAX: Duration = Duration::from_secs(60);
/// The field that the command adds to the first report of a move: the `location` that it has removed, and the `region`.
const PIN: &str = "pin";
/// The most attempts to put a location back. A write of the Workspace can conflict.
const WRITES_MAX: usize = 5;

#[derive(Debug, Default, Args)]
#[command(after_help = "Examples:
  hanse ws move shop --region us
  hanse ws move :root:acme --survives region --recursive
  hanse ws move shop --to :root:globex:store
  hanse ws move shop --cancel")]
pub(super) struct Relocation {
    /// The workspace
    path: String,
    /// Move it to this region
    #[arg(long, conflicts_with = "survives", required_unless_present_any = ["survives", "to", "cancel"])]
    region: Option<String>,
    /// Move it to a region that survives this
    #[arg(long, value_name = "WHAT")]
    survives: Option<Survives>,
    /// Give it this path: another name, another parent, or both
    #[arg(long, value_name = "PATH")]
    to: Option<String>,
    /// Cancel its move to another region
    #[arg(long, conflicts_with_all = ["region", "survives", "to"])]
    cancel: bool,
    /// Also the workspaces below it
    #[arg(long)]
    recursive: bool,
    /// Remove its spec.location, if that forbids the region
    #[arg(long)]
    unpin: bool,
    /// Only check whether it can be moved
    #[arg(long)]
    dry_run: bool,
}

/// A workspace to move.
struct Workspace {
    path: String,
    id: String,
}

/// The state that the moves of one command share.
struct Batch<'a> {
    asked: &'a Relocation,
    kube: &'a Kube,
    progress: &'a Progress,
    is_interrupted: &'a AtomicBool,
}

/// The move of one workspace to a region, for other commands.
pub(crate) struct Order<'a> {
    pub(crate) kube: &'a Kube,
    pub(crate) id: &'a str,
    pub(crate) to: &'a str,
    pub(crate) unpin: bool,
}

impl Order<'_> {
    /// Begins the move, and returns the server's report.
    pub(crate) fn begin(&self) -> Result<Value, ClientError> {
        self.asked().begin(self.kube, &self.url(), false)
    }

    /// Follows the move to its end, and returns the last report with the warnings of the first.
    pub(crate) fn wait(
        &self,
        progress: &Progress,
        is_interrupted: &AtomicBool,
        begun: &Value,
    ) -> Result<Value, ClientError> {
        if begun["to"].is_null() {
            return Ok(begun.clone());
        }
        let mut report =
            Batch { asked: &self.asked(), kube: self.kube, progress, is_interrupted }.wait(&self.url(), begun)?;
        report["warnings"] = begun["warnings"].clone();
        Ok(report)
    }

    fn url(&self) -> String {
        format!("/clusters/{}/move", self.id)
    }

    fn asked(&self) -> Relocation {
        Relocation { region: Some(self.to.to_owned()), unpin: self.unpin, ..Relocation::default() }
    }
}

impl Relocation {
    /// The move that gives a workspace another name in its parent.
    pub(super) fn renaming(kube: &Kube, typed: &str, name: &str) -> Result<Self, ClientError> {
        let path = resolve(kube, typed)?;
        let refused = |why: String| Err(ClientError::Refused(why));
        match split(&path) {
            _ if name.contains([':', '.']) => {
                refused(format!("{name:?} is no name: give a path to `hanse ws move --to`"))
            }
            None => refused(format!(
                "{path} names no parent: give the path that `hanse ws tree` shows; root keeps its name"
            )),
            Some((parent, _)) => {
                Ok(Self { path: format!(":{path}"), to: Some(format!(":{parent}:{name}")), ..Self::default() })
            }
        }
    }

    pub(super) fn run(&self, kube: &Kube, as_json: bool) -> Result<String, ClientError> {
        let found = kube.get(&format!("/clusters/{}/move", resolve(kube, &self.path)?))?;
        let mut top = Workspace { path: text(&found["path"]).to_owned(), id: text(&found["id"]).to_owned() };
        let (mut reports, mut said, mut failures) = (Vec::new(), Vec::new(), Vec::new());
        if let Some(to) = &self.to {
            if !self.dry_run && (self.region.is_some() || self.survives.is_some()) {
                // A move that is refused must not leave the new path behind.
                self.begin(kube, &format!("/clusters/{}/move", top.id), true)?;
            }
            let path = self.rename(kube, &found, to)?;
            said.push(format!("{} {} {path}", top.path, if self.dry_run { "can become" } else { "is now" }));
            if !self.dry_run {
                top.path = path;
            }
        }
        if self.region.is_some() || self.survives.is_some() || self.cancel {
            let all = if self.recursive { subtree(kube, top, &mut failures) } else { vec![top] };
            let is_interrupted = catch_interrupts()
                .map_err(|error| ClientError::Refused(format!("Ctrl-C cannot be caught: {error}")))?;
            let progress = Progress::new(all.len());
            let batch = Batch { asked: self, kube, progress: &progress, is_interrupted: &is_interrupted };
            for (workspace, ended) in all.iter().zip(batch.run(&all)) {
                match ended {
                    Ok(mut report) => {
                        report["path"] = json!(workspace.path);
                        said.push(self.sentence(&report));
                        reports.push(report);
                    }
                    Err(error) => failures.push(format!("{}: {error}", workspace.path)),
                }
            }
        } else {
            reports.push(found);
            reports[0]["path"] = json!(top.path);
        }
        let data = json!({"items": reports, "failures": failures});
        let shown = if as_json { format!("{data:#}\n") } else { lines(&said) };
        if failures.is_empty() {
            return Ok(shown);
        }
        output::show(&shown)?;
        if self.recursive {
            failures.push("type the command again to go on with these".to_owned());
        }
        Err(ClientError::Refused(failures.join("\nhanse: ")))
    }

    /// Gives the workspace another path, and returns that.
    fn rename(&self, kube: &Kube, found: &Value, to: &str) -> Result<String, ClientError> {
        let path = resolve(kube, to)?;
        let Some((parent, name)) = path.rsplit_once(':') else {
            return Err(ClientError::Refused(format!("give the whole new path, such as :{path}:NAME")));
        };
        if found["path"] != path {
            let url = format!("{}/move{}", workspace_url(found)?, query(self.dry_run));
            kube.post(&url, &json!({"parent": parent, "name": name}))?;
        }
        Ok(path)
    }

    /// The server checks the selector last, so a workspace is not unpinned for a move that fails for another reason.
    fn begin(&self, kube: &Kube, url: &str, dry_run: bool) -> Result<Value, ClientError> {
        let survives = self.survives.map(|survives| match survives {
            Survives::Zone => "zone",
            Survives::Standby => "standby",
            Survives::Region => "region",
        });
        let wish = json!({"region": self.region, "survives": survives});
        let post = || kube.post(&format!("{url}{}", query(dry_run)), &wish);
        match post() {
            Err(ClientError::Status { reason, .. }) if reason == "Pinned" && self.unpin => {}
            begun => return begun,
        }
        let mut found = kube.get(url)?;
        let path = workspace_url(&found)?;
        let mut object = kube.get(&path)?;
        let location = object["spec"].as_object_mut().and_then(|spec| spec.remove("location"));
        kube.put(&format!("{path}{}", query(dry_run)), &object)?;
        if dry_run {
            found["to"] = json!(self.region.as_deref().unwrap_or("(chosen when it is unpinned)"));
            return Ok(found);
        }
        let pin = json!({"region": found["region"], "location": location});
        let mut begun = post().map_err(|error| repinned(kube, url, &pin, error))?;
        if !begun["to"].is_null() {
            begun[PIN] = pin;
        }
        Ok(begun)
    }

    fn sentence(&self, report: &Value) -> String {
        let [path, region, to] = ["path", "region", "to"].map(|field| text(&report[field]));
        match (self.cancel, text(&report["phase"])) {
            (true, "Withdrawn") => format!("{path} stays in region {region}"),
            (true, "Copying") => format!("{path} can stay in region {region}"),
            (false, _) if self.dry_run && !to.is_empty() => {
                format!("{path} can move from region {region} to region {to}")
            }
            _ => format!("{path} is in region {region}"),
        }
    }
}

impl Batch<'_> {
    /// Moves the workspaces. Returns the last report of each, in their order.
    fn run(&self, all: &[Workspace]) -> Vec<Result<Value, ClientError>> {
        let (next, ended) = (AtomicUsize::new(0), Mutex::new(Vec::new()));
        let work = || {
            loop {
                let index = next.fetch_add(1, Ordering::Relaxed);
                let Some(workspace) = all.get(index) else { return };
                let report = self.one(workspace);
                self.progress.end(&workspace.id);
                ended.lock().unwrap_or_else(PoisonError::into_inner).push((index, report));
            }
        };
        std::thread::scope(|scope| {
            for _ in 0..all.len().min(MOVES_MAX) {
                scope.spawn(work);
            }
        });
        self.progress.clear();
        let mut ended = ended.into_inner().unwrap_or_else(PoisonError::into_inner);
        ended.sort_by_key(|(index, _)| *index);
        ended.into_iter().map(|(_, report)| report).collect()
    }

    fn one(&self, workspace: &Workspace) -> Result<Value, ClientError> {
        if self.is_interrupted.load(Ordering::Relaxed) {
            return Err(ClientError::Refused("it was left as it is".to_owned()));
        }
        let url = format!("/clusters/{}/move", workspace.id);
        if self.asked.cancel {
            return self.kube.delete(&format!("{url}{}", query(self.asked.dry_run)));
        }
        let begun = self.asked.begin(self.kube, &url, self.asked.dry_run)?;
        for warning in begun["warnings"].as_array().into_iter().flatten() {
            self.progress.say(&format!("Warning: {}: {}", workspace.path, text(warning)));
        }
        if self.asked.dry_run || begun["to"].is_null() {
            return Ok(begun);
        }
        let mut report = self.wait(&url, &begun)?;
        report["warnings"] = begun["warnings"].clone();
        Ok(report)
    }

    /// Follows a move to its end. If it fails, pins the workspace again.
    fn wait(&self, url: &str, begun: &Value) -> Result<Value, ClientError> {
        self.follow(url, begun).map_err(|error| repinned(self.kube, url, &begun[PIN], error))
    }

    /// Cancels the move after Ctrl-C, if that is still possible.
    fn follow(&self, url: &str, begun: &Value) -> Result<Value, ClientError> {
        let (mut pause, mut heard, mut is_too_late) = (PAUSE_MIN, Instant::now(), false);
        loop {
            std::thread::sleep(pause);
            pause = (pause + pause / 10).min(PAUSE_MAX);
            let cancels = !is_too_late && self.is_interrupted.load(Ordering::Relaxed);
            match if cancels { self.kube.delete(url) } else { self.kube.get(url) } {
                Ok(report) => {
                    if has_arrived(&report, text(&begun["to"]))? {
                        return Ok(report);
                    }
                    self.progress.show(&report);
                    heard = Instant::now();
                }
                Err(ClientError::Status { reason, .. }) if cancels && reason == "Conflict" => {
                    self.progress.say(&format!("it is too late to cancel the move of {}", text(&begun["path"])));
                    is_too_late = true;
                }
                Err(error) if is_passing(&error) && heard.elapsed() < SILENCE_MAX => {}
                Err(error) => {
                    let why = format!("{error}: the move may go on: type the command again to wait for it");
                    return Err(ClientError::Refused(why));
                }
            }
        }
    }
}

/// Puts back the location that was removed for a failed move, if any. Returns the move's error, which shows the location
/// if it stays removed.
fn repinned(kube: &Kube, url: &str, pin: &Value, error: ClientError) -> ClientError {
    let location = &pin["location"];
    if location.is_null() {
        return error;
    }
    match repin(kube, url, pin) {
        Ok(()) => error,
        Err(why) => ClientError::Refused(format!(
            "{error}; it is still unpinned ({why}): to pin it again, set spec.location of its Workspace to {location}"
        )),
    }
}

fn repin(kube: &Kube, url: &str, pin: &Value) -> Result<(), ClientError> {
    let found = kube.get(url)?;
    if found["region"] != pin["region"] || matches!(text(&found["phase"]), "Copying" | "Switching") {
        return Err(ClientError::Refused("it has moved, or is moving".to_owned()));
    }
    let path = workspace_url(&found)?;
    for _ in 0..WRITES_MAX {
        let mut object = kube.get(&path)?;
        // Somebody else may have pinned it meanwhile.
        if !object["spec"]["location"].is_null() {
            return Ok(());
        }
        object["spec"]["location"] = pin["location"].clone();
        if unless("Conflict", kube.put(&path, &object))?.is_some() {
            return Ok(());
        }
    }
    Err(ClientError::Refused("its Workspace keeps changing".to_owned()))
}

fn query(dry_run: bool) -> &'static str {
    if dry_run { "?dryRun=All" } else { "" }
}

/// Whether a move has ended in its target. An error if it has ended elsewhere.
fn has_arrived(report: &Value, to: &str) -> Result<bool, ClientError> {
    let (region, why) = (text(&report["region"]), text(&report["message"]));
    match text(&report["phase"]) {
        "Settled" if region == to => Ok(true),
        "Settled" => Err(ClientError::Refused(format!("the move has ended, and it is in region {region}"))),
        "Withdrawn" => Err(ClientError::Refused(format!("it stays in region {region}: {why}"))),
        _ => Ok(false),
    }
}

fn is_passing(error: &ClientError) -> bool {
    match error {
        ClientError::Status { reason, .. } => {
            matches!(reason.as_str(), "ServiceUnavailable" | "Timeout" | "TooManyRequests" | "InternalError")
        }
        _ => true,
    }
}

/// The URL of a workspace's Workspace.
fn workspace_url(report: &Value) -> Result<String, ClientError> {
    let parent = report["parent"].as_str().ok_or_else(|| ClientError::Refused("root keeps its path".to_owned()))?;
    Ok(format!("/clusters/{parent}{WORKSPACES}/{}", text(&report["name"])))
}

/// A workspace and those below it, parents first.
fn subtree(kube: &Kube, top: Workspace, failures: &mut Vec<String>) -> Vec<Workspace> {
    let (mut all, mut next) = (vec![top], 0);
    while let Some(parent) = all.get(next) {
        let list = kube.get(&format!("/clusters/{}{WORKSPACES}", parent.id)).unwrap_or_else(|error| {
            failures.push(format!("the workspaces below {}: {error}", parent.path));
            Value::Null
        });
        let child = |object: &Value| Workspace {
            path: format!("{}:{}", parent.path, text(&object["metadata"]["name"])),
            id: text(&object["spec"]["cluster"]).to_owned(),
        };
        let children: Vec<Workspace> = list["items"].as_array().into_iter().flatten().map(child).collect();
        all.extend(children);
        next += 1;
    }
    all
}

/// A flag that the first Ctrl-C raises. The second one ends the program.
pub(crate) fn catch_interrupts() -> std::io::Result<Arc<AtomicBool>> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let mut interrupts = {
        let _inside = runtime.enter();
        signal(SignalKind::interrupt())?
    };
    let flag = Arc::new(AtomicBool::new(false));
    let raised = Arc::clone(&flag);
    std::thread::spawn(move || {
        while runtime.block_on(interrupts.recv()).is_some() {
            if raised.swap(true, Ordering::Relaxed) {
                std::process::exit(130);
            }
        }
    });
    Ok(flag)
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Read, Write};
    use std::net::TcpListener;
    use std::sync::{Arc, Mutex};

    use clap::Parser;
    use serde_json::{Value, json};

    use super::{Relocation, has_arrived};
    use crate::kube::Kube;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        kube: Kube,
        #[command(flatten)]
        asked: Relocation,
    }

    /// Runs a command that fails against a server with these responses. Returns the error, and each request's method,
    /// path and body.
    fn failing(flags: &str, responses: Vec<Value>) -> (String, Vec<(String, Value)>) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let config = json!({
            "current-context": "c", "contexts": [{"name": "c", "context": {"cluster": "c"}}],
            "clusters": [{"name": "c", "cluster": {"server": format!("http://{}", listener.local_addr().unwrap())}}],
        });
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), config.to_string()).unwrap();
        let requests = Arc::new(Mutex::new(Vec::new()));
        let log = Arc::clone(&requests);
        std::thread::spawn(move || {
            for response in responses {
                let mut stream = BufReader::new(listener.accept().unwrap().0);
                let lines = stream.by_ref().lines().map(Result::unwrap);
                let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
                let length = head.iter().find_map(|line| line.strip_prefix("content-length: "));
                let mut body = vec![0; length.map_or(0, |length| length.parse().unwrap())];
                stream.read_exact(&mut body).unwrap();
                let body: Value = serde_json::from_slice(&body).unwrap_or_default();
                log.lock().unwrap().push((head[0].replace(" HTTP/1.1", ""), body));
                let (code, text) = (response["code"].as_u64().unwrap_or(200), response.to_string());
                let whole =
                    format!("HTTP/1.1 {code} X\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{text}", text.len());
                stream.get_mut().write_all(whole.as_bytes()).unwrap();
            }
        });
        let words = ["move", ":root:shop", "--kubeconfig", file.path().to_str().unwrap()];
        let line = Line::parse_from(words.into_iter().chain(flags.split(' ')));
        let error = line.asked.run(&line.kube, false).unwrap_err().to_string();
        let seen = requests.lock().unwrap().clone();
        (error, seen)
    }

    fn report(phase: &str) -> Value {
        json!({
            "id": "abc", "path": "root:shop", "parent": "root", "name": "shop", "region": "eu", "to": "us",
            "phase": phase, "message": "no room",
        })
    }

    fn refusal(reason: &str) -> Value {
        json!({"kind": "Status", "code": 409, "reason": reason, "message": reason})
    }

    #[test]
    fn a_workspace_whose_move_is_refused_keeps_its_path() {
        let (error, seen) = failing("--to :root:store --region us", vec![report("Settled"), refusal("Pinned")]);
        assert_eq!(error, "Pinned");
        assert_eq!(seen[1].0, "POST /clusters/abc/move?dryRun=All");
    }

    const SHOP: &str = "/clusters/root/apis/tenancy.kcp.io/v1alpha1/workspaces/shop";

    fn pinned() -> Value {
        json!({"spec": {"location": {"selector": {"matchLabels": {"region": "eu"}}}}})
    }

    #[test]
    fn a_move_that_is_refused_or_withdrawn_puts_the_selector_back() {
        let free = json!({"spec": {}});
        for (ending, why) in [
            (vec![refusal("Forbidden"), report("Settled")], "root:shop: Forbidden"),
            (
                vec![report("Copying"), report("Withdrawn"), report("Withdrawn")],
                "root:shop: it stays in region eu: no room",
            ),
        ] {
            let unpinning = vec![report("Settled"), refusal("Pinned"), report("Settled"), pinned(), free.clone()];
            let pinning = vec![free.clone(), refusal("Conflict"), free.clone(), pinned()];
            let (error, seen) = failing("--region us --unpin", [unpinning, ending, pinning].concat());
            assert_eq!(error, why);
            assert_eq!(seen[4].1, free);
            assert_eq!(seen.last(), Some(&(format!("PUT {SHOP}"), pinned())));
        }
    }

    #[test]
    fn a_dry_run_checks_the_right_to_unpin() {
        let responses = vec![report("Settled"), refusal("Pinned"), report("Settled"), pinned(), refusal("Forbidden")];
        let (error, seen) = failing("--region us --unpin --dry-run", responses);
        assert_eq!(error, "root:shop: Forbidden");
        assert_eq!(seen[4].0, format!("PUT {SHOP}?dryRun=All"));
    }

    #[test]
    fn only_a_workspace_that_is_settled_in_the_target_has_arrived() {
        let look = |phase: &str, region: &str| {
            has_arrived(&json!({"phase": phase, "region": region, "message": "no room"}), "us")
        };
        assert!(look("Settled", "us").unwrap());
        assert!(!look("Copying", "eu").unwrap() && !look("Switching", "eu").unwrap());
        assert!(look("Settled", "eu").is_err());
        assert_eq!(look("Withdrawn", "eu").unwrap_err().to_string(), "it stays in region eu: no room");
    }
}
