//! Ends a mounted cluster's watch cleanly when any connection on its path breaks. The client gets only whole events,
//! and resumes after the last one.

use bytes::{Bytes, BytesMut};
use futures_util::{StreamExt, TryStreamExt};
use http::header::{CONTENT_ENCODING, CONTENT_TYPE};
use http_body_util::BodyExt;

use hanse_api_http::body::{Body, BodyError, Response};
use hanse_api_http::memory::{self, Charge, Held};

/// The limit of client-go's decoder (k8s.io/apimachinery/pkg/runtime/serializer/streaming). A longer event ends the
/// watch.
const EVENT_BYTES_MAX: usize = 16 << 20;

/// The framing of events (k8s.io/apimachinery/pkg/util/framer).
#[derive(Debug, Clone, Copy)]
enum Framing {
    Lines,
    /// Each event has a four-byte big-endian length prefix.
    Lengths,
    Unknown,
}

/// Wraps the 200 response to a watch so that it emits only whole events.
pub fn whole_events(response: Response) -> Response {
    let headers = response.headers();
    let framing = match headers.get(CONTENT_TYPE).filter(|_| !headers.contains_key(CONTENT_ENCODING)) {
        Some(media) if media.as_bytes().starts_with(b"application/json") => Framing::Lines,
        Some(media) if media.as_bytes().starts_with(b"application/vnd.kubernetes.protobuf") => Framing::Lengths,
        _ => Framing::Unknown,
    };
    let partial = PartialEvent { bytes: BytesMut::new(), charge: memory::charge(), reserved: Held::default() };
    response.map(|body| {
        let events = body.into_data_stream().scan(partial, move |partial, chunk| {
            std::future::ready(chunk.ok().and_then(|chunk| partial.extend(framing, &chunk)).map(Ok::<_, BodyError>))
        });
        Body::stream(events.try_filter(|events| std::future::ready(!events.is_empty())))
    })
}

/// The start of an event, which counts for the memory of its request.
struct PartialEvent {
    bytes: BytesMut,
    charge: Option<Charge>,
    reserved: Held,
}

impl PartialEvent {
    /// As [`complete`]. `None` also if the user or the workspace has no memory for the rest.
    fn extend(&mut self, framing: Framing, chunk: &[u8]) -> Option<Bytes> {
        let events = complete(framing, &mut self.bytes, chunk)?;
        if let Some(charge) = &self.charge {
            drop(std::mem::take(&mut self.reserved));
            self.reserved = charge.hold(self.bytes.len()).ok()?;
        }
        Some(events)
    }
}

/// Returns the events that the chunk completes, and buffers the rest in `held`.
fn complete(framing: Framing, held: &mut BytesMut, chunk: &[u8]) -> Option<Bytes> {
    let before = held.len();
    held.extend_from_slice(chunk);
    let next = |at: &usize| {
        let length = u32::from_be_bytes(*held[*at..].first_chunk()?);
        (at + 4).checked_add(length as usize).filter(|end| *end <= held.len())
    };
    let end = match framing {
        Framing::Lines => memchr::memrchr(b'\n', chunk).map_or(0, |at| before + at + 1),
        Framing::Lengths => std::iter::successors(Some(0), next).last()?,
        Framing::Unknown => held.len(),
    };
    let mut events = BytesMut::new();
    if end > 0 {
        // The rest is copied, so that it does not keep the buffer of a large event alive.
        let rest = BytesMut::from(&held[end..]);
        events = std::mem::replace(held, rest);
        events.truncate(end);
    }
    (held.len() <= EVENT_BYTES_MAX).then(|| events.freeze())
}

#[cfg(test)]
mod tests {
    use hanse_api_http::memory::{Account, Pool};
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn an_event_counts_for_its_user_until_it_is_complete() {
        let user = Account::default();
        let charge = Some(Pool::new(1 << 20, "requests").charge(&user, &Account::default()));
        let mut partial = PartialEvent { bytes: BytesMut::new(), charge, reserved: Held::default() };
        partial.extend(Framing::Lines, b"first").unwrap();
        assert_eq!(user.bytes(), 5);
        assert_eq!(partial.extend(Framing::Lines, b"\nse").unwrap(), "first\n");
        assert_eq!(user.bytes(), 2);
    }

    proptest! {
        #[test]
        fn a_stream_that_is_cut_anywhere_gives_exactly_its_whole_events(
            events in prop::collection::vec("[a-z]{0,20}", 0..8), piece in 1_usize..30, cut in 0_usize..150, lines: bool,
        ) {
            let framed = |event: &String| match lines {
                true => [event.as_bytes(), b"\n"].concat(),
                false => [&u32::try_from(event.len()).unwrap().to_be_bytes(), event.as_bytes()].concat(),
            };
            let events: Vec<_> = events.iter().map(framed).collect();
            let sent: Vec<u8> = events.concat().into_iter().take(cut).collect();
            let (framing, mut held) = (if lines { Framing::Lines } else { Framing::Lengths }, BytesMut::new());
            let got: Vec<u8> = sent.chunks(piece).flat_map(|chunk| complete(framing, &mut held, chunk).unwrap()).collect();
            prop_assert_eq!(Some(got), (0..=events.len()).map(|count| events[..count].concat()).rfind(|whole| whole.len() <= cut));
        }
    }
}
