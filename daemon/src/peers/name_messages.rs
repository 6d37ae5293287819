//! The messages of name reservation, which ask whether a logical cluster may have a name below a parent.
//!
//! A stream has one request and one response, each a version byte and a postcard struct. The sender is an authenticated
//! daemon, but its messages are validated like any other input.

use bytes::Bytes;
use hanse_api_http::federation::NameReservation;
use hanse_base::id::{ClusterId, GroupId, is_segment};

/// A request to a parent's home to reserve a name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ReserveRequest {
    /// The group that the sender considers the parent's home.
    pub(crate) group: GroupId,
    /// The parent.
    pub(crate) parent: ClusterId,
    /// The name below it.
    pub(crate) name: String,
    /// The logical cluster that the name is reserved for.
    pub(crate) id: ClusterId,
}

/// The home's decision, or the reason why it cannot decide.
pub(crate) type ReserveResponse = Result<NameReservation, String>;

/// The bytes are not a request or response of this version.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the message about a name cannot be read")]
pub(crate) struct NameMessageError;

const VERSION: u8 = 1;

mod v1 {
    use hanse_base::id::{ClusterId, GroupId};
    use serde::{Deserialize, Serialize};

    #[derive(Serialize, Deserialize)]
    pub(super) struct Question {
        pub(super) group: GroupId,
        pub(super) parent: ClusterId,
        pub(super) name: String,
        pub(super) id: ClusterId,
    }

    #[derive(Serialize, Deserialize)]
    pub(super) enum Answer {
        Granted,
        Taken(ClusterId),
        ParentMissing,
        ParentDeleting,
        Unavailable(String),
    }
}

impl ReserveRequest {
    /// Encodes the request as a frame.
    pub(crate) fn encode(&self) -> Bytes {
        let Self { group, parent, name, id } = self.clone();
        encode(&v1::Question { group, parent, name, id })
    }

    /// Decodes a request frame.
    ///
    /// # Errors
    /// The frame is not a request, or the name is not a valid workspace name.
    pub(crate) fn decode(frame: &[u8]) -> Result<Self, NameMessageError> {
        let v1::Question { group, parent, name, id } = decode(frame)?;
        if is_segment(&name) { Ok(Self { group, parent, name, id }) } else { Err(NameMessageError) }
    }
}

/// Encodes a response as a frame.
pub(crate) fn encode_response(response: ReserveResponse) -> Bytes {
    encode(&match response {
        Ok(NameReservation::Granted) => v1::Answer::Granted,
        Ok(NameReservation::Taken { by }) => v1::Answer::Taken(by),
        Ok(NameReservation::ParentMissing) => v1::Answer::ParentMissing,
        Ok(NameReservation::ParentDeleting) => v1::Answer::ParentDeleting,
        Err(why) => v1::Answer::Unavailable(why),
    })
}

/// Decodes a response frame.
///
/// # Errors
/// The frame is not a response of this version.
pub(crate) fn decode_response(frame: &[u8]) -> Result<ReserveResponse, NameMessageError> {
    Ok(match decode(frame)? {
        v1::Answer::Granted => Ok(NameReservation::Granted),
        v1::Answer::Taken(by) => Ok(NameReservation::Taken { by }),
        v1::Answer::ParentMissing => Ok(NameReservation::ParentMissing),
        v1::Answer::ParentDeleting => Ok(NameReservation::ParentDeleting),
        v1::Answer::Unavailable(why) => Err(why),
    })
}

/// # Panics
/// Never: serializing these messages to memory cannot fail.
fn encode(message: &impl serde::Serialize) -> Bytes {
    Bytes::from(postcard::to_extend(message, vec![VERSION]).expect("texts can be written to memory"))
}

fn decode<T: serde::de::DeserializeOwned>(frame: &[u8]) -> Result<T, NameMessageError> {
    let Some((&VERSION, rest)) = frame.split_first() else { return Err(NameMessageError) };
    match postcard::take_from_bytes(rest) {
        Ok((message, [])) => Ok(message),
        _ => Err(NameMessageError),
    }
}

/// Size limit of a request or response.
pub(crate) const NAME_MESSAGE_BYTES_MAX: usize = 4096;

#[cfg(test)]
mod tests {
    use hanse_api_http::federation::NameReservation;
    use hanse_base::id::{ClusterId, GroupId};
    use proptest::prelude::{any, proptest};

    use super::{NAME_MESSAGE_BYTES_MAX, ReserveRequest, decode_response, encode_response};

    fn cluster(id: &str) -> ClusterId {
        ClusterId::new(id).unwrap()
    }

    fn question(name: &str) -> ReserveRequest {
        ReserveRequest {
            group: GroupId::new("eu").unwrap(),
            parent: cluster("root"),
            name: name.into(),
            id: cluster("x1"),
        }
    }

    #[test]
    fn questions_and_answers_read_back_as_they_were_written() {
        assert_eq!(ReserveRequest::decode(&question("team").encode()).unwrap(), question("team"));
        let responses = [
            Ok(NameReservation::Granted),
            Ok(NameReservation::Taken { by: cluster("x2") }),
            Ok(NameReservation::ParentMissing),
            Ok(NameReservation::ParentDeleting),
            Err("no leader".to_owned()),
        ];
        for response in responses {
            assert_eq!(decode_response(&encode_response(response.clone())).unwrap(), response);
        }
    }

    #[test]
    fn junk_and_impossible_names_are_refused() {
        let good = question("team").encode();
        for cut in 0..good.len() {
            assert!(ReserveRequest::decode(&good[..cut]).is_err(), "{cut}");
        }
        for frame in [&b"\x02"[..], b"\x01\xff\xff\xff\xff\xff", b"\x01\x09", &[&good[..], b"x"].concat()] {
            assert!(ReserveRequest::decode(frame).is_err() && decode_response(frame).is_err(), "{frame:?}");
        }
        assert!(ReserveRequest::decode(&question("A:b").encode()).is_err());
    }

    proptest! {
        #[test]
        fn no_bytes_from_a_peer_make_a_reader_panic(bytes in proptest::collection::vec(any::<u8>(), 0..NAME_MESSAGE_BYTES_MAX)) {
            for frame in [bytes.clone(), [&[super::VERSION], &bytes[..]].concat()] {
                if let Ok(question) = ReserveRequest::decode(&frame) {
                    assert_eq!(ReserveRequest::decode(&question.encode()).unwrap(), question);
                }
                if let Ok(response) = decode_response(&frame) {
                    assert_eq!(decode_response(&encode_response(response.clone())).unwrap(), response);
                }
            }
        }
    }
}
