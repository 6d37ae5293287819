//! Stream kinds and their traffic classes. The first byte of every stream is its kind.

/// The kind of a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum StreamKind {
    /// Votes, heartbeats, appends, reads and forwarded proposals of Raft groups: one frame each way.
    Raft,
    /// Large uploads of Raft groups: a header frame, then raw chunks, then one frame back.
    RaftUpload,
    /// An API request forwarded to its home, and its response, which may be an endless watch.
    Forward,
    /// The workspace tree's change streams.
    Tree,
    /// Reservations of names at a parent's home: one frame each way.
    Names,
    /// Queries of a daemon's own state: one frame each way.
    Status,
}

/// The traffic class of a stream kind: selects one of the two links between a pair of daemons.
///
/// Unread bytes count against the flow control window of the whole QUIC connection. A few forwarded watches whose
/// clients do not read would exhaust it and stall Raft's heartbeats. Stream kinds whose reader may be slow therefore
/// have a link of their own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Class {
    /// Small or promptly read traffic, including everything that the group's health depends on.
    Control,
    /// Large, or as slow as a client is.
    Bulk,
}

impl StreamKind {
    /// Every stream kind.
    pub const ALL: [Self; 6] = [Self::Raft, Self::RaftUpload, Self::Forward, Self::Tree, Self::Names, Self::Status];

    /// The stream kind's byte on the wire.
    #[must_use]
    pub const fn to_wire(self) -> u8 {
        match self {
            Self::Raft => 1,
            Self::RaftUpload => 2,
            Self::Forward => 3,
            Self::Tree => 4,
            Self::Names => 5,
            Self::Status => 6,
        }
    }

    /// Decodes a stream kind. Returns `None` for a byte that this version does not know.
    #[must_use]
    pub fn from_wire(byte: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|stream_kind| stream_kind.to_wire() == byte)
    }

    /// The class of the link that this stream kind uses.
    #[must_use]
    pub const fn class(self) -> Class {
        match self {
            Self::Raft | Self::Tree | Self::Names | Self::Status => Class::Control,
            Self::RaftUpload | Self::Forward => Class::Bulk,
        }
    }

    /// Priority among the streams of one link: data of a higher one is sent first.
    #[must_use]
    pub const fn priority(self) -> i32 {
        match self {
            Self::Raft => 30,
            Self::Names => 20,
            Self::Status | Self::Forward => 10,
            Self::Tree => 5,
            Self::RaftUpload => 0,
        }
    }
}

impl Class {
    /// Both classes.
    pub const ALL: [Self; 2] = [Self::Control, Self::Bulk];

    /// The class's byte in a hello.
    #[must_use]
    pub const fn to_wire(self) -> u8 {
        match self {
            Self::Control => 1,
            Self::Bulk => 2,
        }
    }

    /// The class of a byte; none for a byte that this version does not know.
    #[must_use]
    pub fn from_wire(byte: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|class| class.to_wire() == byte)
    }
}

#[cfg(test)]
mod tests {
    use super::{Class, StreamKind};

    #[test]
    fn every_lane_and_class_has_a_byte_of_its_own() {
        for stream_kind in StreamKind::ALL {
            assert_eq!(StreamKind::from_wire(stream_kind.to_wire()), Some(stream_kind));
        }
        for class in Class::ALL {
            assert_eq!(Class::from_wire(class.to_wire()), Some(class));
        }
        assert_eq!((0..=255).filter_map(StreamKind::from_wire).count(), StreamKind::ALL.len());
        assert_eq!((0..=255).filter_map(Class::from_wire).count(), Class::ALL.len());
    }
}
