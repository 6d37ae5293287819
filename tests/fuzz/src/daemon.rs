//! Fuzz targets for the daemon's own inputs: its configuration, the admin socket, joins, names, and messages from other
//! regions.

use std::sync::LazyLock;

use hansed::fuzzing;
use rcgen::{CertificateParams, KeyPair};
use serde_json::json;

use crate::target::Target;

pub(crate) const TARGETS: &[Target] = &[
    Target { name: "config", run: |bytes| fuzzing::config(&String::from_utf8_lossy(bytes)), seeds: configs },
    Target { name: "admin", run: |bytes| fuzzing::admin(&String::from_utf8_lossy(bytes)), seeds: admin_lines },
    Target {
        name: "admin-file",
        run: fuzzing::file,
        seeds: || vec![b"\x02\0\0\0ab\x01\0\0\0c\0\0\0\0".to_vec(), b"\0\0\0\0".to_vec()],
    },
    Target { name: "names", run: fuzzing::names, seeds: names },
    Target {
        name: "join-token",
        run: |bytes| fuzzing::invitation(&String::from_utf8_lossy(bytes)),
        seeds: join_tokens,
    },
    Target { name: "join", run: fuzzing::join, seeds: joins },
    Target { name: "signing-request", run: fuzzing::signing_request, seeds: || vec![SIGNING_REQUEST.clone()] },
    // The samples of format 1 have this name.
    Target { name: "tidings", run: fuzzing::rosters, seeds: || vec![fuzzing::a_notice()] },
    Target {
        name: "lineage-notice",
        run: |bytes| fuzzing::lineage_notice(bytes, ROOT, STATEMENT.trim_end()),
        seeds: lineage_notices,
    },
    Target {
        name: "seal",
        run: |bytes| fuzzing::seal(&String::from_utf8_lossy(bytes), ROOT, STATEMENT.trim_end()),
        seeds: || vec![SEAL.as_bytes().to_vec()],
    },
    Target { name: "status", run: fuzzing::status, seeds: statuses },
    Target { name: "daemon-status", run: fuzzing::daemon_status, seeds: || vec![fuzzing::a_daemon_status()] },
];

fn configs() -> Vec<Vec<u8>> {
    vec![include_bytes!("../../../systemd/hansed.toml").to_vec()]
}

fn admin_lines() -> Vec<Vec<u8>> {
    let lines = [
        r#"{"request":"status"}"#,
        r#"{"request":"tree","path":"root","after":"root:a"}"#,
        r#"{"request":"grant","role":"voter","ttl_ms":60000,"new_region":"ap"}"#,
        r#"{"request":"remove-region","name":"ap","force":true}"#,
        r#"{"request":"backup","workspace":"root:org","recursive":true}"#,
        r#"{"request":"drain","name":"eu-1","undo":true}"#,
    ];
    lines.iter().map(|line| line.as_bytes().to_vec()).collect()
}

fn names() -> Vec<Vec<u8>> {
    fuzzing::name_messages().iter().map(|message| message.to_vec()).collect()
}

fn join_tokens() -> Vec<Vec<u8>> {
    vec![fuzzing::an_invitation().into_bytes()]
}

static SIGNING_REQUEST: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let key = KeyPair::generate().expect("a key is made");
    let params = CertificateParams::new(vec!["eu-2".to_owned()]).expect("it is a name");
    params.serialize_request(&key).expect("it is signed").der().to_vec()
});

fn joins() -> Vec<Vec<u8>> {
    fuzzing::join_messages(&SIGNING_REQUEST).iter().map(|message| message.to_vec()).collect()
}

// A notice with fixed certificates, so that an input of one process holds in the next. They are valid until 2200, and
// their keys were discarded.
const ROOT: &str = include_str!("notice/root.pem");
const STATEMENT: &str = include_str!("notice/statement.json");
const SEAL: &str = include_str!("notice/seal.pem");

fn lineage_notices() -> Vec<Vec<u8>> {
    let notice = json!({"statement": STATEMENT.trim_end(), "seal": SEAL});
    let follower = json!({
        "daemon": 3, "name": "eu-3", "role": "Learner", "drained": false, "peers": "[::1]:6464", "api": "https://eu-3",
    });
    let messages = [
        json!({"request": "notice", "region": "eu", "notice": notice, "follower": follower}),
        json!({"notice": notice, "retry": "no leader"}),
        json!({"notice": {"statement": STATEMENT, "seal": ""}}),
        json!({"error": "unknown request"}),
    ];
    messages.iter().map(|message| message.to_string().into_bytes()).collect()
}

fn statuses() -> Vec<Vec<u8>> {
    let texts = [
        r#"{"request":"founding","group":"eu"}"#,
        r#"{"request":"transfer","to":7}"#,
        "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok",
    ];
    texts.iter().map(|text| text.as_bytes().to_vec()).collect()
}
