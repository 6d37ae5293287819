//! Tests that the CLI shows or rejects any response from the admin socket without crashing.

use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;

use clap::Parser;
use proptest::prelude::{Just, any, prop_oneof};
use proptest::test_runner::{Config, TestRunner};

use crate::{Arguments, run};

/// A socket at which every question gets the same bytes. Ends with the first connection that asks nothing.
struct Daemon {
    path: PathBuf,
    answer: Arc<Mutex<Vec<u8>>>,
    serving: Option<JoinHandle<()>>,
}

impl Daemon {
    fn start(directory: &Path) -> Self {
        let path = directory.join("admin.sock");
        let listener = UnixListener::bind(&path).unwrap();
        let answer = Arc::new(Mutex::new(Vec::new()));
        let said = answer.clone();
        let serve = move || {
            for stream in listener.incoming() {
                let mut stream = BufReader::new(stream.unwrap());
                let mut question = String::new();
                if stream.read_line(&mut question).unwrap() == 0 {
                    return;
                }
                let answer = said.lock().unwrap().clone();
                // The client may have read enough, and gone.
                drop(stream.get_mut().write_all(&answer));
            }
        };
        Self { path, answer, serving: Some(std::thread::spawn(serve)) }
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        drop(std::os::unix::net::UnixStream::connect(&self.path));
        if let Some(serving) = self.serving.take() {
            drop(serving.join());
        }
    }
}

/// Command lines, each with a valid response. Verbs that wait for something are left out: they parse the same
/// responses.
const ANSWERS: &[(&str, &str)] = &[
    (
        "status",
        r#"{"federation":"f","asked":"eu-1","warning":null,"regions":[{"region":"eu","group":"eu","founder":true,"reachable":true,"daemons":[{"name":"eu-1","daemon":1,"reachable":true,"role":"leader","leader":1,"term":2,"last_log":120,"committed":120,"applied":119,"snapshot":null,"revision":57,"uptime_ms":130000,"rss_bytes":32505856,"workspaces":4,"tree":{"digest":"0123456789abcdef","workspaces":9,"lag":[{"group":"us","behind":0,"last_contact_ms":10}]},"links":[{"daemon":2,"state":"connected"}]}]}],"findings":[{"severity":"error","about":"eu","what":"w","remedy":"r"}]}"#,
    ),
    (
        "tree root",
        r#"{"nodes":[{"path":"root","id":"r","home":"eu","name":"root","phase":"Ready","depth":0},{"path":"root:a","id":"a","home":"us","name":"a","conflict":true,"depth":1}],"next":null}"#,
    ),
    (
        "members",
        r#"{"asked":"eu-1","now_ms":1000,"region":"eu","leader":"eu-1","waits":"w","members":[{"name":"eu-1","region":"eu","role":"voter","raft":"voter","reachable":true,"state":"leader","lag":0,"heard_ms":7,"address":"127.0.0.1:1","certificate_end_ms":86400000}],"leaving":[{"name":"eu-2"}]}"#,
    ),
    (
        "region",
        r#"{"asked":"eu-1","regions":[{"region":"eu","founder":true,"reachable":true,"daemons":3,"up":2,"voters":3,"leader":"eu-1"}],"removed":["ap"]}"#,
    ),
    (
        "token list",
        r#"{"now_ms":1000,"tokens":[{"id":"t","state":"open","role":"voter","new_region":"ap","expires_ms":901000,"daemon":7,"daemon_name":"ap-1"}]}"#,
    ),
    (
        "explain root:a",
        r#"{"path":"root:a","id":"a","type":"root:universal","home":{"region":"us","state":"ok","leader":"us-1","survives":"standby","sites":["eu","us"],"daemons":[{"name":"us-1","site":"us","role":"voter","reachable":true}],"standbys":[{"name":"us-2","site":"eu","up":true,"lag":0,"heard_ms":7}]},"dependencies":[{"kind":"parent","name":"root","region":"eu","state":"ok","survives":"zone","when_lost":"w","after_copy_age":"a"}],"providers_incomplete":null,"copy_age_ms_max":86400000,"advice":[{"goal":"g","commands":["c"]}]}"#,
    ),
    ("debug", r#"{"raft":{"term":2},"links":[]}"#),
    ("version", r#"{"version":"0.1.0","name":"eu-1"}"#),
];

#[test]
fn any_answer_is_shown_or_refused() {
    let directory = tempfile::tempdir().unwrap();
    let daemon = Daemon::start(directory.path());
    let attempt = |typed: &str, form: &str, answer: Vec<u8>| {
        *daemon.answer.lock().unwrap() = answer;
        let socket = daemon.path.to_str().unwrap();
        let words = ["hanse", "--socket", socket, "-o", form].into_iter().chain(typed.split(' '));
        run(&Arguments::try_parse_from(words).unwrap())
    };
    for (typed, answer) in ANSWERS {
        for form in ["table", "json"] {
            assert!(attempt(typed, form, format!("{answer}\n").into_bytes()).is_ok(), "{typed}");
        }
    }
    // Bytes that are others, numbers that are none or too large, ends that come early.
    let piece = prop_oneof![
        any::<Vec<u8>>(),
        Just(b"18446744073709551615".to_vec()),
        Just(b"-1".to_vec()),
        Just(b"null".to_vec()),
        Just(b"\"\\u001b[2J\"".to_vec()),
        Just(b"[]".to_vec()),
    ];
    let changes = proptest::collection::vec((any::<proptest::sample::Index>(), 0..9_usize, piece), 0..4);
    let inputs = (0..ANSWERS.len(), any::<bool>(), changes);
    let mut runner = TestRunner::new(Config { cases: 600, failure_persistence: None, ..Config::default() });
    let tried = runner.run(&inputs, |(number, as_json, changes)| {
        let (typed, answer) = ANSWERS[number];
        let mut answer = answer.as_bytes().to_vec();
        for (at, length, piece) in changes {
            let at = at.index(answer.len() + 1);
            let end = (at + length).min(answer.len());
            answer.splice(at..end, piece);
        }
        answer.push(b'\n');
        drop(attempt(typed, if as_json { "json" } else { "table" }, answer));
        Ok(())
    });
    tried.unwrap();
}

#[test]
fn pages_that_do_not_go_on_are_refused() {
    let directory = tempfile::tempdir().unwrap();
    let daemon = Daemon::start(directory.path());
    let node = r#"{"path":"root","id":"r","home":"eu","name":"root"}"#;
    for nodes in ["", node] {
        *daemon.answer.lock().unwrap() = format!("{{\"nodes\":[{nodes}],\"next\":\"root\"}}\n").into_bytes();
        let words = ["hanse", "--socket", daemon.path.to_str().unwrap(), "tree"];
        assert!(run(&Arguments::try_parse_from(words).unwrap()).is_err());
    }
}
