//! Exposes this crate's private decoders to `tests/fuzz`, and to nothing else. Each target returns whether the input
//! decoded.
#![allow(clippy::missing_panics_doc, reason = "to panic where a promise is broken is what these are for")]

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use hanse_api_http::federation::NameReservation;
use hanse_base::id::{ClusterId, DaemonId, GroupId, RegionName};
use hanse_store::home::Home;
use hanse_store::memory::MemoryHome;
use hanse_store::roster::{Member, MemberRole, MembershipChange};
use hanse_store::txn::{Operation, Region, Txn};
use hanse_sync::message::Notice;
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;

use crate::admin::diagnosis::findings;
use crate::admin::{frames, socket};
use crate::config::{Config, DAEMON_ID_MAX, MEMBERS_MAX, group_of};
use crate::keys::authority::is_sealed;
use crate::members::join::{self, JoinDetails, JoinResponse, key_of};
use crate::members::join_token::Invitation;
use crate::peers::name_messages::{self, ReserveRequest};
use crate::peers::roster_exchange;
use crate::replica::notice::{self, Exchange, Exchanged, Statement, Trust};
use crate::setup::probe;
use crate::status::Question as StatusQuestion;
use crate::status::{CertificateStatus, DaemonStatus, Follower, Lag, LinkStatus, RegionStatus, TreeStatus};

fn cluster(id: &str) -> ClusterId {
    ClusterId::new(id).expect("it is an id")
}

fn region(name: &str) -> RegionName {
    RegionName::new(name).expect("it is a name")
}

fn address() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], 6454))
}

/// A group of the federation that `us` has founded.
fn home(name: &str) -> Arc<MemoryHome> {
    let group = |name| GroupId::new(name).expect("it is a name");
    let home = MemoryHome::new(group(name));
    let own = Region { name: region(name), url: format!("https://{name}"), founder: group("us") };
    apply(&home, Operation::Describe(own));
    home
}

fn apply(home: &MemoryHome, operation: Operation) {
    home.apply(&[Txn { time_ms: 1_000, preconditions: Vec::new(), operations: vec![operation] }]);
}

/// Parses a configuration file: an accepted one satisfies the invariants that callers rely on, and an error is one
/// line.
pub fn config(text: &str) -> bool {
    match Config::parse(text, Path::new("/etc/hanse/hansed.toml")) {
        Ok(config) => {
            assert_eq!(config.own().daemon, config.daemon);
            assert!(config.members.len() <= MEMBERS_MAX && config.daemon.0 <= DAEMON_ID_MAX);
            config.regions().iter().for_each(|region| drop(group_of(region)));
            true
        }
        Err(error) => {
            assert!(!error.to_string().contains('\n'), "{error}");
            false
        }
    }
}

/// Parses a line of the admin socket: an error is one line.
pub fn admin(line: &str) -> bool {
    match socket::parse(line) {
        Ok(_) => true,
        Err(why) => {
            assert!(!why.contains('\n'), "{why}");
            false
        }
    }
}

/// Receives a file from the admin socket: the output comes from the input's chunks and stays within the limit.
pub fn file(bytes: &[u8]) -> bool {
    const BYTES_MAX: usize = 1 << 10;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().expect("a runtime is made");
    let (mut input, mut file) = (bytes, Vec::new());
    let taken = runtime.block_on(frames::take_in(&mut input, &mut file, BYTES_MAX as u64));
    assert!(file.len() <= BYTES_MAX && file.len() <= bytes.len());
    if taken.is_err() {
        return false;
    }
    let (chunks, sender) = bytes.split_at(bytes.len() - input.len());
    assert!(chunks.ends_with(&[0; 4]) && sender.len() + file.len() < bytes.len());
    true
}

/// Decodes name reservation messages: each decoded message survives a round trip.
pub fn names(frame: &[u8]) -> bool {
    if let Ok(response) = name_messages::decode_response(frame) {
        assert_eq!(name_messages::decode_response(&name_messages::encode_response(response.clone())), Ok(response));
    }
    let Ok(question) = ReserveRequest::decode(frame) else { return false };
    assert_eq!(ReserveRequest::decode(&question.encode()), Ok(question));
    true
}

/// Seed inputs: a name reservation request and a response.
#[must_use]
pub fn name_messages() -> Vec<Bytes> {
    let group = GroupId::new("eu").expect("it is a name");
    let question = ReserveRequest { group, parent: cluster("root"), name: "org".to_owned(), id: cluster("w1") };
    vec![question.encode(), name_messages::encode_response(Ok(NameReservation::Taken { by: cluster("w1") }))]
}

/// Decodes a join token: a decoded token survives a round trip.
pub fn invitation(text: &str) -> bool {
    let Ok(invitation) = Invitation::decode(text) else { return false };
    assert!(Invitation::decode(&invitation.encode()) == Ok(invitation));
    true
}

/// Seed input: a join token.
#[must_use]
pub fn an_invitation() -> String {
    let invitation = Invitation {
        federation: "f".to_owned(),
        id: "t".to_owned(),
        secret: [7; 32],
        root_sha256: [8; 32],
        region: "eu".to_owned(),
        new_region: Some("ap".to_owned()),
        addresses: vec![address()],
    };
    invitation.encode()
}

/// Decodes join requests and responses: each decoded message survives a round trip.
pub fn join(bytes: &[u8]) -> bool {
    let response = join::decode_response(bytes);
    if let Ok(response) = &response {
        assert!(join::decode_response(&join::encode_response(response, u8::MAX)).as_ref() == Ok(response));
    }
    let ask = JoinDetails::decode(bytes);
    if let Ok((ask, _format)) = &ask {
        assert!(JoinDetails::decode(&ask.encode()).is_ok_and(|(read, _format)| read == *ask));
        drop(key_of(&ask.request));
    }
    ask.is_ok() || response.is_ok()
}

/// Seed inputs: join requests with a signing request, and a rejection.
#[must_use]
pub fn join_messages(signing_request: &[u8]) -> Vec<Bytes> {
    let ask = JoinDetails {
        token: "t".to_owned(),
        secret: [7; 32],
        request: signing_request.to_vec(),
        name: "eu-2".to_owned(),
        peers: address(),
        api: "https://127.0.0.1:6453".to_owned(),
    };
    vec![ask.encode_first(), ask.encode(), join::encode(&JoinResponse::Err("no".to_owned()))]
}

/// Extracts the public key of a certificate signing request.
pub fn signing_request(der: &[u8]) -> bool {
    key_of(der).is_ok()
}

/// Decodes another region's roster notice and applies the resulting changes.
pub fn rosters(bytes: &[u8]) -> bool {
    let home = home("eu");
    let (own, from) = (region("eu"), GroupId::new("us").expect("it is a name"));
    let notice = Notice { version: 1, bytes: Bytes::copy_from_slice(bytes) };
    let Ok(changes) = roster_exchange::news(home.read_local().membership(), (&own, &region("us")), &from, &notice)
    else {
        return false;
    };
    for change in changes {
        apply(&home, Operation::Membership(change));
    }
    home.read_local().check();
    true
}

/// Seed input: a roster notice.
#[must_use]
pub fn a_notice() -> Vec<u8> {
    let member = |number: u64, name: &str| Member {
        daemon: DaemonId(number),
        name: name.to_owned(),
        role: MemberRole::Voter,
        drained: false,
        peers: address(),
        api: "https://127.0.0.1:6453".to_owned(),
    };
    let home = home("us");
    let neighbours = vec![(region("ap"), vec![member(3, "ap-1")]), (region("sa"), vec![member(4, "sa-1")])];
    let changes = [
        MembershipChange::Seed { members: vec![member(2, "us-1")], neighbours },
        MembershipChange::RemoveRegion { region: region("sa") },
    ];
    for change in changes {
        apply(&home, Operation::Membership(change));
    }
    let notice = roster_exchange::notice(home.read_local().membership(), 0).expect("there is something to say");
    notice.bytes.to_vec()
}

/// Decodes an exchange of lineage notices and its response, and checks the notice in it. Each decoded message survives
/// a round trip. `root`, PEM, vouches for no other statement than `sealed`. Returns whether it vouches for the notice.
pub fn lineage_notice(bytes: &[u8], root: &str, sealed: &str) -> bool {
    let asked = round_trip::<Exchange>(bytes).and_then(|Exchange::Notice { notice, .. }| notice);
    let responded = round_trip::<Exchanged>(bytes).and_then(|response| response.notice);
    let Some(signed) = asked.or(responded) else { return false };
    // The authority of a region can seal any statement.
    if let Some(unchecked) = notice::Notice::verify(signed.clone(), &Trust::Simulated, "f") {
        assert!(!unchecked.replaces(&unchecked.statement.lineage));
        drop(notice::Notice::key(&unchecked.statement.region));
    }
    let Some(checked) = notice::Notice::verify(signed, &Trust::Roots(roots(root)), "f") else { return false };
    assert_eq!(Some(checked.statement), serde_json::from_str::<Statement>(sealed).ok());
    true
}

/// Parses a seal of region `eu` in the federation `f`: it holds for one text, one region and one federation only.
pub fn seal(seal: &str, root: &str, sealed: &str) -> bool {
    let roots = roots(root);
    let holds = |text: &str, federation: &str, name: &str| is_sealed(text, seal, &roots, federation, &region(name));
    assert!(!holds("other", "f", "eu") && !holds(sealed, "other", "eu") && !holds(sealed, "f", "us"));
    holds(sealed, "f", "eu")
}

fn roots(pem: &str) -> Vec<Vec<u8>> {
    vec![CertificateDer::from_pem_slice(pem.as_bytes()).expect("it is a certificate").to_vec()]
}

fn round_trip<T: Serialize + DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    let message: T = serde_json::from_slice(bytes).ok()?;
    let again: T = serde_json::from_str(&json!(message).to_string()).expect("what was written is read");
    assert_eq!(json!(again), json!(message));
    Some(message)
}

/// Decodes status requests between the daemons of a region, and the response to an API probe.
pub fn status(bytes: &[u8]) -> bool {
    let answered = probe::parse(bytes).is_some();
    let Ok(question) = serde_json::from_slice::<StatusQuestion>(bytes) else { return answered };
    let written = serde_json::to_vec(&question).expect("texts can be written to memory");
    assert_eq!(serde_json::from_slice::<StatusQuestion>(&written).ok(), Some(question));
    true
}

/// Decodes the status of a daemon of any region: the diagnosis must not panic on it.
pub fn daemon_status(bytes: &[u8]) -> bool {
    let Ok(status) = serde_json::from_slice::<DaemonStatus>(bytes) else { return false };
    let others = [DaemonStatus { daemon: 2, ..status.clone() }, DaemonStatus { reachable: false, ..status.clone() }];
    let region = |name: &str, daemons: Vec<DaemonStatus>| RegionStatus {
        region: name.to_owned(),
        group: name.to_owned(),
        reachable: true,
        daemons,
        ..RegionStatus::default()
    };
    let regions = [region("eu", [status.clone()].into_iter().chain(others).collect()), region("us", vec![status])];
    for now_ms in [0, 1_800_000_000_000, u64::MAX] {
        findings(&regions, now_ms);
    }
    true
}

/// Seed input: a daemon status with its nested fields filled in.
#[must_use]
pub fn a_daemon_status() -> Vec<u8> {
    let status = DaemonStatus {
        name: "eu-1".to_owned(),
        daemon: 1,
        reachable: true,
        role: Some("leader".to_owned()),
        leader: Some(1),
        term: Some(3),
        applied: Some(10),
        tree: Some(TreeStatus {
            copies: Vec::new(),
            partings: Vec::new(),
            digest: "d".to_owned(),
            lag: vec![Lag { group: "us".to_owned(), behind: Some(5), last_contact_ms: Some(9) }],
            ..TreeStatus::default()
        }),
        voters: vec![1, 2],
        followers: vec![Follower { daemon: 2, lag: 20_000, lag_ms: None, heard_ms: Some(1), is_live: true }],
        links: vec![LinkStatus {
            daemon: 2,
            region: Some("eu".to_owned()),
            state: "down".to_owned(),
            rtt_us: Some(7),
            why: Some("timed out".to_owned()),
            not_a_member: false,
        }],
        skew_ms: Some(-3),
        disk: Some("working".to_owned()),
        certificates: vec![CertificateStatus {
            purpose: "api".to_owned(),
            not_before_ms: 1,
            not_after_ms: 2,
            error: Some("no".to_owned()),
            unnamed: None,
        }],
        ..DaemonStatus::default()
    };
    serde_json::to_vec(&status).expect("texts can be written to memory")
}
