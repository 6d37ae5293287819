//! The budget of long heads, and the frames that are replaced.

use std::io::ErrorKind;
use std::sync::Arc;

use futures_util::FutureExt;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio::sync::Semaphore;

use super::frames::url_too_long;
use super::{Heads, PREFACE};

fn frame(kind: u8, flags: u8, stream: u8, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
    [&length[1..], &[kind, flags, 0, 0, 0, stream], payload].concat()
}

fn connection(budget: &Arc<Semaphore>) -> (Heads<DuplexStream>, DuplexStream) {
    let (near, far) = duplex(4 << 20);
    (Heads::new(near, Arc::default(), Arc::clone(budget)), far)
}

/// Lets the connection read what the client sends, and then wait.
async fn arrives((near, far): &mut (Heads<DuplexStream>, DuplexStream), bytes: &[u8]) -> Result<(), ErrorKind> {
    far.write_all(bytes).await.unwrap();
    near.read_exact(&mut vec![0; bytes.len()]).await.map_err(|error| error.kind())?;
    near.read_u8().now_or_never().transpose().map(drop).map_err(|error| error.kind())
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

#[tokio::test]
async fn only_the_protocol_error_of_a_long_head_becomes_414() {
    let reset = |stream, code| frame(3, 0, stream, &[0, 0, 0, code]);
    let long = |stream| frame(1, 4, stream, &[0; 50_000]);
    let heads = [PREFACE, &long(1), &frame(1, 4, 3, &[0; 9]), &long(5)].concat();
    let others = [frame(0, 0, 7, &reset(1, 1)), frame(4, 1, 0, &[]), reset(3, 1), reset(5, 8)].concat();
    let expected = [&others[..], &url_too_long(1), &reset(1, 1)].concat();
    for pipe_bytes in [1, 5, 13, 1_000] {
        let (near, mut far) = duplex(pipe_bytes);
        let mut near = Heads::new(near, Arc::default(), Arc::new(Semaphore::new(0)));
        heads.chunks(pipe_bytes).for_each(|piece| near.note(piece).unwrap());
        let (sent, mut got) = ([&others[..], &reset(1, 1), &reset(1, 1)].concat(), Vec::new());
        let write = async move { near.write_all(&sent).await };
        tokio::try_join!(write, far.read_to_end(&mut got)).unwrap();
        assert_eq!(got, expected, "{pipe_bytes}");
    }
}
