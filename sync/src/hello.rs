//! The hello: the first message on a link, sent once in each direction on a stream of its own.
//!
//! In TLS 1.3 the dialing side completes the handshake before the accepting side has verified its certificate. A link
//! is therefore established only when the peer's hello arrives, which the peer sends after it has verified us. The
//! hello also carries the peer's incarnation, a random number drawn at each start, which exposes links to a dead
//! process.

use quinn::Connection;

use crate::link::DownReason;
use crate::stream_kind::Class;

const VERSION: u8 = 1;
const LENGTH: usize = 10;

/// The first message from each side of a link.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Hello {
    /// The link's traffic class, chosen by the dialing side.
    pub(crate) class: Class,
    /// Drawn when the process started.
    pub(crate) incarnation: u64,
}

impl Hello {
    pub(crate) fn encode(self) -> [u8; LENGTH] {
        let mut bytes = [0; LENGTH];
        bytes[0] = VERSION;
        bytes[1] = self.class.to_wire();
        bytes[2..].copy_from_slice(&self.incarnation.to_be_bytes());
        bytes
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let [VERSION, class, incarnation @ ..] = bytes else { return None };
        Some(Self { class: Class::from_wire(*class)?, incarnation: u64::from_be_bytes(incarnation.try_into().ok()?) })
    }

    /// Sends the hello to the peer.
    pub(crate) async fn send(self, connection: &Connection) -> Result<(), DownReason> {
        let lost = |error: &dyn ToString| why(connection, error);
        let mut stream = connection.open_uni().await.map_err(|error| DownReason::from(&error))?;
        stream.write_all(&self.encode()).await.map_err(|error| lost(&error))?;
        stream.finish().map_err(|error| lost(&error))
    }

    /// Receives the peer's hello.
    pub(crate) async fn receive(connection: &Connection) -> Result<Self, DownReason> {
        let mut stream = connection.accept_uni().await.map_err(|error| DownReason::from(&error))?;
        let bytes = stream.read_to_end(LENGTH).await;
        let bytes = bytes.map_err(|error| why(connection, &format!("no greeting: {error}")))?;
        Self::decode(&bytes).ok_or_else(|| DownReason::new("the greeting cannot be read"))
    }
}

/// The connection's close reason if it has one, otherwise `error`.
fn why(connection: &Connection, error: &dyn ToString) -> DownReason {
    connection.close_reason().as_ref().map_or_else(|| DownReason::new(error.to_string()), DownReason::from)
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::{any, proptest};

    use super::Hello;
    use crate::stream_kind::Class;

    proptest! {
        #[test]
        fn a_greeting_reads_back_and_junk_does_not_panic(incarnation: u64, junk in vec(any::<u8>(), 0..20)) {
            for class in Class::ALL {
                let hello = Hello { class, incarnation };
                assert_eq!(Hello::decode(&hello.encode()), Some(hello));
            }
            let read = Hello::decode(&junk);
            assert!(read.is_none_or(|hello| hello.encode() == junk[..]));
        }
    }
}
