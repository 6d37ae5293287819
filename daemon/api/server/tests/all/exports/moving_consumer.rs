//! A provider's requests while a consumer moves.

use super::*;
use crate::moving_requests::{Move, allow_moves};

/// The paused time in which a watch that goes on shows nothing.
const QUIET: std::time::Duration = std::time::Duration::from_secs(3);

#[tokio::test(start_paused = true)]
async fn a_request_for_a_consumer_follows_it_and_a_wildcard_watch_goes_on() {
    let all = bound(&Value::Null).await;
    allow_moves(&all);
    let (eu, us) = (&all[0], &all[1]);
    let (every, one) = us.virtual_workspace("boats").await;
    let mut bindings = us.open_as(&format!("GET {every}{V1}/apibindings?watch=1"), "alice").await;
    assert_eq!(bindings.shown(1).await, ["ADDED boats"]);
    let mut own = us.open_as(&format!("GET {one}{BOATS}?watch=1"), "alice").await;
    assert_eq!(own.shown(1).await, ["ADDED cog"]);
    let moving = Move::begin(us, eu, GLOBEX).await;
    // This replica still has the binding when the request begins.
    us.freeze();
    us.gate.catches_up.store(true, std::sync::atomic::Ordering::Relaxed);
    moving.leave();
    let cog = format!("{one}{BOATS}/cog");
    assert_eq!(moving.opened_during(us.get_by("alice", &cog)).await.expect(200)["spec"]["port"], "Riga");
    assert_eq!(own.next().await, None);
    assert_eq!(bindings.shown(1).await, ["DELETED boats"]);
    moving.discard(&all);
    us.get_by("alice", &cog).await.expect(200);
    assert_eq!(us.get_by("alice", &format!("{every}{ALL_BOATS}")).await.expect(200)["items"], json!([]));
    assert!(tokio::time::timeout(QUIET, bindings.next()).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn an_object_leaves_the_source_only_after_the_target_has_shown_it() {
    let all = bound(&Value::Null).await;
    allow_moves(&all);
    let (eu, us) = (&all[0], &all[1]);
    let (every, one) = us.virtual_workspace("boats").await;
    let line = format!("GET {every}{ALL_BOATS}?watch=1");
    let (mut source, mut target) = (us.open_as(&line, "alice").await, eu.open_as(&line, "alice").await);
    let moving = Move::begin(us, eu, GLOBEX).await;
    us.by("bob", &format!("POST {GLOBEX}{BOATS}"), &boat("hulk")).await.expect(201);
    moving.leave();
    moving.open();
    for watch in [&mut source, &mut target] {
        assert_eq!(watch.shown(2).await, ["ADDED cog", "ADDED hulk"]);
    }
    assert!(tokio::time::timeout(QUIET, source.next()).await.is_err());
    moving.discard(&all);
    assert_eq!(source.shown(2).await, ["DELETED cog", "DELETED hulk"]);
    us.get_by("alice", &format!("{one}{BOATS}/hulk")).await.expect(200);
    assert_eq!(field(&eu.get_by("alice", &format!("{every}{ALL_BOATS}")).await.expect(200), "name"), ["cog", "hulk"]);
    for watch in [&mut source, &mut target] {
        assert!(tokio::time::timeout(QUIET, watch.next()).await.is_err());
    }
}

#[tokio::test(start_paused = true)]
async fn a_providers_cache_loses_an_inactive_consumer_when_it_arrives() {
    let all = bound(&Value::Null).await;
    allow_moves(&all);
    let (eu, us) = (&all[0], &all[1]);
    let boats = format!("{}{ALL_BOATS}", us.virtual_workspace("boats").await.0);
    us.annotate(GLOBEX, "core.kcp.io/inactive", Some("true")).await;
    let mut watch = eu.open_as(&format!("GET {boats}?watch=1"), "alice").await;
    Move::begin(us, eu, GLOBEX).await.finish(&all);
    assert_eq!(watch.next().await.unwrap()["object"]["code"], 410);
    assert_eq!(eu.get_by("alice", &boats).await.expect(200)["items"], json!([]));
}
