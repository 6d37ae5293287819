//! Queues in virtual time.

use futures_util::future::join_all;
use hanse_base::id::ClusterId;

use super::class::Level;
use super::*;
use hanse_api_authn::user::User;
use hanse_api_http::body::Body;

fn fairness(shares: &str) -> Fairness {
    Fairness::new(serde_json::from_str(shares).unwrap())
}

/// `who` is `workspace/user`, and then `/watch`, `/lease` or `/forwarded`.
async fn send(fairness: &Fairness, who: &str, work_s: u64) -> Result<Response, ApiError> {
    let parts: Vec<&str> = who.split('/').chain([""]).collect();
    let (cluster, sender) = (ClusterId::new(parts[0]).unwrap(), &User { name: parts[1].to_owned(), ..User::default() });
    let level = match parts[2] {
        "lease" => Level::Lease,
        "forwarded" => Level::Forwarded,
        _ => Level::Ordinary,
    };
    let class = Class {
        level,
        cluster: Some(cluster),
        sender,
        is_lease: level == Level::Lease,
        is_watch: parts[2] == "watch",
        is_http1: false,
        head_bytes: 0,
    };
    let work = async {
        if work_s > 0 {
            tokio::time::sleep(Duration::from_secs(work_s)).await;
        }
        Ok(Response::new(Body::stream(futures_util::stream::pending())))
    };
    fairness.run(&class, std::pin::pin!(work)).await
}

/// Sends concurrent requests that each take one second. Returns the second in which each completed or was rejected.
async fn seconds(fairness: &Fairness, senders: &[&str]) -> Vec<Result<u64, u64>> {
    let began = Instant::now();
    let one = async |who: &&str| {
        let response =
            send(fairness, who, 1).await.inspect_err(|why| assert_eq!((why.code(), why.retry_after()), (429, Some(1))));
        response.map(|_| began.elapsed().as_secs()).or(Err(began.elapsed().as_secs()))
    };
    tokio::task::unconstrained(join_all(senders.iter().map(one))).await
}

#[tokio::test(start_paused = true)]
async fn users_take_turns_and_others_do_not_wait() {
    let senders = ["a/x", "a/x", "a/x", "a/x", "a/y", "b/x", "a/x/lease", "a/x/forwarded", "a/y/forwarded"];
    assert_eq!(
        seconds(&fairness(r#"{"workspace_requests_max": 1}"#), &senders).await,
        [1, 2, 4, 5, 3, 1, 1, 1, 1].map(Ok)
    );
    assert_eq!(seconds(&fairness(r#"{"user_requests_max": 2}"#), &senders).await, [1, 1, 2, 2, 1, 1, 1, 1, 1].map(Ok));
}

#[tokio::test(start_paused = true)]
async fn workspaces_take_turns_in_a_full_daemon() {
    let fairness = Fairness { levels: [1; 4].map(Semaphore::new), queue: Semaphore::new(2), ..fairness("{}") };
    let senders = ["a/v", "a/w", "a/x", "a/y", "a/z", "b/x", "a/x/lease"];
    assert_eq!(seconds(&fairness, &senders).await, [Ok(1), Ok(2), Ok(4), Ok(5), Err(0), Ok(3), Ok(1)]);
}

#[tokio::test(start_paused = true)]
async fn a_queue_is_bounded_in_length_and_in_time() {
    let fairness = fairness(r#"{"user_requests_max": 1}"#);
    let ends = seconds(&fairness, &["a/x"; flow::USER_QUEUED_MAX + 2]).await;
    assert_eq!(ends[flow::USER_QUEUED_MAX..], [Err(15), Err(0)]);
    assert!(send(&fairness, "a/x", 9).now_or_never().is_none());
    assert_eq!(seconds(&fairness, &["a/x"]).await, [Ok(1)], "refused and cancelled requests hold nothing");
}

#[tokio::test(start_paused = true)]
async fn a_watch_counts_until_its_stream_is_dropped() {
    let fairness = fairness(r#"{"user_watches_max": 1, "workspace_watches_max": 2, "user_requests_max": 1}"#);
    let open = send(&fairness, "a/x/watch", 0).await.unwrap();
    for number in 0..2_000 {
        send(&fairness, &format!("idle{number}/x"), 1).await.unwrap();
    }
    let senders = ["a/x/watch", "a/y/watch", "a/z/watch", "b/x/watch", "a/x"];
    assert_eq!(seconds(&fairness, &senders).await, [Err(0), Ok(1), Err(0), Ok(1), Ok(1)]);
    drop(open);
    assert_eq!(seconds(&fairness, &senders[..1]).await, [Ok(1)]);
}

#[tokio::test(start_paused = true)]
async fn a_flood_is_paced_only_beside_another_workspace() {
    // At 1 % a request costs 10 ms, and the first second is free.
    for (neighbour, expected_s) in [("a/y/lease", 0), ("b/x", 4)] {
        let (fairness, began) = (fairness(r#"{"workspace_cpu_percent": 1}"#), Instant::now());
        for _ in 0..55 {
            let before = Instant::now();
            send(&fairness, neighbour, 0).await.unwrap();
            assert_eq!(before.elapsed(), Duration::ZERO);
            for _ in 0..10 {
                send(&fairness, "a/x", 0).await.unwrap();
            }
        }
        assert_eq!(began.elapsed().as_secs(), expected_s);
    }
}

#[tokio::test]
async fn requests_to_a_mount_count_for_their_bodies_and_while_they_are_open() {
    let (fairness, sender) = (fairness("{}").within(Some(64 << 20)), &User::default());
    let cluster = Some(ClusterId::new("a").unwrap());
    let class = Class {
        level: Level::Ordinary,
        cluster,
        sender,
        is_lease: false,
        is_watch: false,
        is_http1: false,
        head_bytes: 0,
    };
    let open = |body_bytes: usize| {
        let work = async move {
            memory::reserve(body_bytes).map(|()| Response::new(Body::stream(futures_util::stream::pending())))
        };
        fairness.run_mounted(&class, work).now_or_never().unwrap()
    };
    assert_eq!(open(7 << 20).unwrap_err().code(), 413);
    let held: Vec<Response> = std::iter::from_fn(|| open(0).ok()).take(100).collect();
    assert!((40..46).contains(&held.len()), "{}", held.len());
    drop(held);
    open(0).unwrap();
}
