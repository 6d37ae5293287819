//! gzip compression of large responses, as in kube-apiserver: only non-streaming bodies over 128 KiB, for clients that
//! accept it, at the fastest level that shrinks them. A watch is never compressed, because an event must not wait in a compressor's
//! window.
//!
//! A list consists mostly of stored objects' bytes, which are immutable. It is compressed in independent runs of about
//! 30 objects, and the runs are cached. The next list compresses only the runs in which an object has changed.

use std::io::Write;
use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use flate2::write::DeflateEncoder;
use flate2::{Compression, Crc};
use http::HeaderValue;
use http::header::{CONTENT_ENCODING, CONTENT_LENGTH, VARY};

use crate::body::{Body, Response};
use crate::chunk::{Chunk, written};
use crate::derived::{DerivedCache, runs};
use crate::negotiate::takes_gzip;

/// Bodies up to this size are sent uncompressed: the bytes saved would not be worth the time.
pub(crate) const PLAIN_BYTES_MAX: usize = 128 * 1024;

/// Compresses the response body if the client accepts gzip and the body is large enough. Otherwise returns the response
/// unchanged.
///
/// The time is proportional to the body's size. Async callers check [`worthwhile`] first, and then call this on a
/// blocking thread.
#[must_use]
pub(crate) fn compressed(accept_encoding: Option<&[u8]>, response: Response) -> Response {
    if !worthwhile(accept_encoding, &response) {
        return response;
    }
    let (mut head, body) = response.into_parts();
    let chunks = match body.into_chunks() {
        Ok(chunks) => chunks,
        Err(stream) => return Response::from_parts(head, stream),
    };
    let Some(small) = gzip(&chunks) else {
        return Response::from_parts(head, Body::chunks(chunks));
    };
    head.headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    head.headers.append(VARY, HeaderValue::from_static("Accept-Encoding"));
    head.headers.remove(CONTENT_LENGTH);
    Response::from_parts(head, Body::chunks(small.into_iter().map(Chunk::from).collect()))
}

/// Whether [`compressed`] would compress: the client accepts gzip, the size is known and large, and the body is not
/// encoded yet.
#[must_use]
pub(crate) fn worthwhile(accept_encoding: Option<&[u8]>, response: &Response) -> bool {
    let size = http_body::Body::size_hint(response.body()).exact();
    size.is_some_and(|size| size > PLAIN_BYTES_MAX as u64)
        && !response.headers().contains_key(CONTENT_ENCODING)
        && takes_gzip(accept_encoding)
}

/// Writing to memory does not fail. If it did, the response would be sent uncompressed.
fn gzip(chunks: &[Chunk]) -> Option<Vec<Bytes>> {
    static KEPT: LazyLock<DerivedCache<(), Arc<Run>>> = LazyLock::new(|| DerivedCache::new(72 << 20));
    let mut encoder = DeflateEncoder::new(Vec::new(), Compression::fast());
    let (mut stream, mut sum) = (vec![Bytes::from_static(HEAD)], Crc::new());
    for run in runs(chunks) {
        let run = KEPT.get((), run, || Run::of(run, &mut encoder)).ok()?;
        sum.combine(&run.sum);
        stream.push(run.blocks.clone());
    }
    stream.push([LAST_BLOCK, &sum.sum().to_le_bytes(), &sum.amount().to_le_bytes()].concat().into());
    Some(stream)
}

/// Non-final deflate blocks that start and end on a byte boundary (RFC 1951 §3.2.3).
struct Run {
    blocks: Bytes,
    sum: Crc,
}

impl Run {
    fn of(chunks: &[Chunk], encoder: &mut DeflateEncoder<Vec<u8>>) -> std::io::Result<Arc<Self>> {
        let plain = if let [only] = chunks { only.bytes() } else { written(0, chunks).into() };
        let mut sum = Crc::new();
        sum.update(&plain);
        let mut blocks = deflated(&plain, encoder)?;
        // The fastest level has fixed codes only, which do not shrink base64 and enlarge random bytes.
        if blocks.len() > plain.len() / 4 * 3 {
            blocks = deflated(&plain, &mut DeflateEncoder::new(Vec::new(), Compression::new(2)))?;
        }
        Ok(Arc::new(Self { blocks, sum }))
    }
}

fn deflated(plain: &[u8], encoder: &mut DeflateEncoder<Vec<u8>>) -> std::io::Result<Bytes> {
    encoder.write_all(plain)?;
    encoder.flush()?;
    let blocks = std::mem::take(encoder.get_mut()).into_boxed_slice().into();
    encoder.reset(Vec::new())?;
    Ok(blocks)
}

/// The gzip header: deflate, no name, no time, unknown system (RFC 1952 §2.3).
const HEAD: &[u8] = &[0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff];
/// The final block: empty, with fixed Huffman codes.
const LAST_BLOCK: &[u8] = &[3, 0];

#[cfg(test)]
mod tests {
    use std::io::Read;

    use bytes::Bytes;
    use futures_util::stream;
    use http::header::{CONTENT_ENCODING, VARY};

    use super::{PLAIN_BYTES_MAX, compressed};
    use crate::body::{Body, Response};

    #[test]
    fn a_large_answer_is_compressed_and_comes_back_whole() {
        let plain = Bytes::from("hanse ".repeat(PLAIN_BYTES_MAX));
        let chunks = vec![plain.clone().into(), Bytes::from_static(b"end").into()];
        for (body, expected) in
            [(Body::whole(plain.clone()), plain.to_vec()), (Body::chunks(chunks), [&plain[..], b"end"].concat())]
        {
            let response = compressed(Some(b"gzip, deflate"), Response::new(body));
            assert_eq!(response.headers()[CONTENT_ENCODING], "gzip");
            assert_eq!(response.headers()[VARY], "Accept-Encoding");
            let bytes = response.into_body().into_bytes().unwrap();
            assert!(bytes.len() < expected.len() / 10);
            let mut back = Vec::new();
            flate2::read::GzDecoder::new(&bytes[..]).read_to_end(&mut back).unwrap();
            assert!(back == expected);
        }
    }

    #[test]
    fn secrets_shrink_in_json_and_do_not_grow_in_protobuf() {
        use base64::Engine;
        use sha2::Digest;
        let random: Vec<u8> = (0_u32..10_000).flat_map(|number| sha2::Sha256::digest(number.to_be_bytes())).collect();
        let text = base64::engine::general_purpose::STANDARD.encode(&random);
        for (plain, permille) in [(text.into_bytes(), 770), (random, 1_001)] {
            let small = super::gzip(&[Bytes::from(plain.clone()).into()]).unwrap().concat();
            assert!(small.len() * 1_000 <= plain.len() * permille, "{} of {}", small.len(), plain.len());
            let mut back = Vec::new();
            flate2::read::GzDecoder::new(&small[..]).read_to_end(&mut back).unwrap();
            assert!(back == plain);
        }
    }

    #[test]
    fn a_list_is_compressed_again_only_around_what_has_changed() {
        let object = |number: usize| Bytes::from(format!("{{\"n\":{number}}},").repeat(20));
        let mut objects: Vec<Bytes> = (0..3_000).map(object).collect();
        let mut before = Vec::new();
        for round in 0..20 {
            objects[round * 100] = object(round + 5_000);
            let shared: Vec<_> = objects.iter().map(|object| object.clone().into()).collect();
            let stream = super::gzip(&shared).unwrap();
            let mut back = Vec::new();
            flate2::read::GzDecoder::new(&*stream.concat()).read_to_end(&mut back).unwrap();
            assert!(back == objects.concat());
            let new = stream.iter().filter(|run| !before.iter().any(|old: &Bytes| old.as_ptr() == run.as_ptr()));
            assert!(round == 0 || new.count() < stream.len() / 2);
            before = stream;
        }
    }

    #[test]
    fn small_answers_streams_and_clients_without_gzip_are_left_alone() {
        let large = || Body::whole(Bytes::from(vec![b'a'; PLAIN_BYTES_MAX + 1]));
        let small = Body::whole(Bytes::from(vec![b'a'; PLAIN_BYTES_MAX]));
        let watch = Body::stream(stream::iter([Ok(Bytes::from(vec![b'a'; PLAIN_BYTES_MAX * 2]))]));
        for (header, body) in
            [(Some("gzip"), small), (Some("gzip"), watch), (Some("identity"), large()), (None, large())]
        {
            let response = compressed(header.map(str::as_bytes), Response::new(body));
            assert!(!response.headers().contains_key(CONTENT_ENCODING));
        }
    }
}
