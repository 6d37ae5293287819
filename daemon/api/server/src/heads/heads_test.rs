//! The budget of long heads, and the heads that are rewritten.

use std::io::ErrorKind;
use std::sync::Arc;

use futures_util::FutureExt;
use proptest::prelude::{any, prop, prop_assert_eq, proptest};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio::sync::Semaphore;

use super::hpack::{literal, with_path_as_header};
use super::{Heads, LongHeads, PREFACE};

fn frame(kind: u8, flags: u8, stream: u8, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
    [&length[1..], &[kind, flags, 0, 0, 0, stream], payload].concat()
}

fn shared(budget: &Arc<Semaphore>) -> Arc<LongHeads> {
    Arc::new(LongHeads { budget: Arc::clone(budget), name: "secret".to_owned() })
}

fn connection(budget: &Arc<Semaphore>) -> (Heads<DuplexStream>, DuplexStream) {
    let (near, far) = duplex(4 << 20);
    (Heads::new(near, Arc::default(), shared(budget)), far)
}

/// Lets the connection read what the client sends, and then wait.
async fn arrives((near, far): &mut (Heads<DuplexStream>, DuplexStream), bytes: &[u8]) -> Result<(), ErrorKind> {
    far.write_all(bytes).await.unwrap();
    let (mut read, mut sink) = (Ok(()), Vec::new());
    for _ in 0..bytes.len() / super::TURN_BYTES + 1 {
        let result = tokio::task::unconstrained(near.read_to_end(&mut sink)).now_or_never();
        read = read.and(result.transpose().map(drop).map_err(|error| error.kind()));
    }
    read
}

/// The bytes that hyper gets if the client's arrive in parts of this length.
fn filtered(sent: &[u8], part_bytes: usize) -> Vec<u8> {
    let mut heads = Heads::new((), Arc::default(), shared(&Arc::new(Semaphore::new(1 << 28))));
    sent.chunks(part_bytes).flat_map(|part| heads.filter(part).unwrap().unwrap_or_else(|| part.to_vec())).collect()
}

/// The frames of a header block on stream 1, which it ends.
fn frames(block: &[u8]) -> Vec<u8> {
    let last = (block.len() - 1) >> 14;
    let payloads = block.chunks(1 << 14).enumerate();
    let flags = |at| u8::from(at == 0) | if at == last { 4 } else { 0 };
    payloads.flat_map(|(at, payload)| frame(if at == 0 { 1 } else { 9 }, flags(at), 1, payload)).collect()
}

#[tokio::test]
async fn long_heads_of_http1_share_a_budget_and_bodies_and_short_heads_do_not() {
    let (budget, long) = (Arc::new(Semaphore::new(2 << 20)), vec![b'x'; 1 << 20]);
    let [mut first, mut second, mut short, mut third] = [(); 4].map(|()| connection(&budget));
    assert_eq!(arrives(&mut first, &long).await, Ok(()));
    assert_eq!(arrives(&mut second, &long).await, Err(ErrorKind::OutOfMemory));
    for _ in 0..9 {
        assert_eq!(arrives(&mut short, &long[..100 << 10]).await, Ok(()));
        let _request = short.0.activity.begin();
        assert_eq!(arrives(&mut short, &long).await, Ok(()));
    }
    drop(first);
    assert_eq!(arrives(&mut third, &long).await, Ok(()));
}

#[tokio::test]
async fn a_header_block_holds_the_budget_only_while_it_is_unfinished() {
    let budget = Arc::new(Semaphore::new(2 << 20));
    let [mut first, mut second, mut third] = [(); 3].map(|()| connection(&budget));
    let begun = [PREFACE, &frame(1, 0, 1, &[0xbe; 16 << 10])].concat();
    assert_eq!(arrives(&mut first, &begun).await, Ok(()));
    assert_eq!(arrives(&mut second, &begun).await, Ok(()));
    assert_eq!(arrives(&mut third, &begun).await, Err(ErrorKind::OutOfMemory));
    assert_eq!(arrives(&mut first, &frame(9, 4, 1, &[0xbe])).await, Ok(()));
    assert_eq!(budget.available_permits(), 1 << 20);
}

#[test]
fn a_long_target_of_http1_becomes_a_header_and_a_body_stays() {
    let long = format!("/{}", "x".repeat(70_000));
    let body = format!("\r\nhost: a\r\n\r\nGET {long} HTTP/1.1\r\n");
    for part_bytes in [1, 5, 8_192, 1 << 20] {
        let got = filtered(format!("POST {long} HTTP/1.1{body}").as_bytes(), part_bytes);
        assert!(got == format!("POST /secret HTTP/1.1\r\nsecret: {long}{body}").as_bytes(), "{part_bytes}");
        let short = format!("POST /a HTTP/1.1{body}");
        assert!(filtered(short.as_bytes(), part_bytes) == short.as_bytes(), "{part_bytes}");
    }
}

#[test]
fn a_long_path_of_http2_becomes_the_last_header() {
    let (long, data) = (literal(&"/".repeat(70_000)), frame(0, 0, 1, &frame(1, 0, 3, &[0; 99])));
    let emptying = format!("/secret{}", "?".repeat(4_096));
    let names: [(&[u8], &str); 5] = [
        (b"\x04", "/secret"),
        (b"\x15", "/secret"),
        (b"\x44", &emptying),
        (b"\x00\x05:path", "/secret"),
        (b"\x00\x84\xb9\x58\xd3\x3f", "/secret"),
    ];
    for ((name, path), part_bytes) in names.into_iter().zip([1, 5, 13, 16_393, 1 << 20]) {
        let (before, after): (&[u8], &[u8]) = (b"\x3f\xe1\x1f\x82\x41\x01a", b"\x87\x7a\x01b");
        let sent = frames(&[before, name, &long, after].concat());
        let expected = frames(&[before, name, &literal(path), after, b"\x00\x06secret", &long].concat());
        let got = filtered(&[PREFACE, &data, &sent, &data].concat(), part_bytes);
        assert!(got == [PREFACE, &data, &expected, &data].concat(), "{name:?}");
    }
}

#[test]
fn padding_and_priority_are_no_part_of_a_block() {
    let block = [b"\x04", &*literal(&"/".repeat(40_000))].concat();
    let first = frame(1, 1 | 8 | 32, 1, &[&[2, 0, 0, 0, 0, 9], &block[..16_000], &[0, 0]].concat());
    let sent = [PREFACE, &first, &frame(9, 0, 1, &block[16_000..32_000]), &frame(9, 4, 1, &block[32_000..])].concat();
    assert!(filtered(&sent, 999) == [PREFACE, &frames(&with_path_as_header(&block, "secret").unwrap())].concat());
}

#[test]
fn a_block_that_never_ends_is_not_held_back() {
    let sent = [PREFACE, &frame(1, 0, 1, &[0x82]), &frame(9, 0, 1, &[]).repeat(100)].concat();
    assert_eq!(filtered(&sent, 7), sent);
}

#[test]
fn only_the_secret_name_gives_a_request_another_target() {
    let heads = shared(&Arc::new(Semaphore::new(0)));
    let restored = |path: &str, name: &str, target: &str| {
        let mut request = http::Request::get(path).header(name, target).body(()).unwrap();
        heads.restore(&mut request).ok()?;
        Some((
            super::RequestTarget::of(request.uri(), request.extensions()).as_str().to_owned(),
            request.headers().len(),
        ))
    };
    assert_eq!(restored("/secret", "secret", "/a?b"), Some(("/a?b".to_owned(), 0)));
    assert_eq!(restored("/hanse-target", "hanse-target", "/a"), Some(("/hanse-target".to_owned(), 1)));
    assert_eq!(restored("/secret", "secret", "/a b"), None);
}

proptest! {
    #[test]
    fn frames_without_a_long_path_pass_unchanged(
        sent in prop::collection::vec((prop::sample::select(&[0, 1, 9][..]), any::<u8>(), 1..3_u8, any::<Vec<u8>>()), 0..20),
        part_bytes in 1..300_usize,
    ) {
        let sent = sent.iter().flat_map(|(kind, flags, stream, payload)| frame(*kind, *flags, *stream, payload));
        let sent = [PREFACE, &sent.collect::<Vec<_>>(), &frame(6, 0, 0, &[0; 8])].concat();
        prop_assert_eq!(filtered(&sent, part_bytes), sent);
    }
}
