//! The wire encoding of the headers of a forwarded request and its response. Bodies are sent in separate frames.
//!
//! A header frame is one version byte followed by a postcard struct. It comes from an authenticated peer, but is
//! validated like any input: it has limits, and a malformed frame is an error, never a panic. Release 0.2.0 has the same
//! encoding and lower limits, and refuses a frame above them.

use std::collections::HashSet;

use bytes::Bytes;
use hanse_base::id::ClusterId;

use crate::federation::{ClientCredentials, ForwardedRequest, ForwardedResponse, Purpose, Secret};
use crate::headers::IMPERSONATE;
use crate::limits::{FORWARDED_HEADER_BYTES_MAX, HEADER_BYTES_MAX, HEADERS_MAX, REQUEST_BYTES_MAX};

/// A header frame that is malformed or exceeds a limit.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("not a carried head: {0}")]
pub struct HeadError(pub &'static str);

const VERSION: u8 = 1;
/// The same encoding, for a request that impersonates. A daemon that knows only version 1 would drop those headers and
/// act with the sender's own permissions. It rejects this version instead.
const IMPERSONATING: u8 = 2;
/// Room for what a daemon adds to a client's request: an id in place of a path, and its own headers.
const ADDED_MAX: usize = 128;
/// HTTP/2 counts 32 bytes for each line beside its name and value.
const HEADER_LINES_MAX: usize = HEADER_BYTES_MAX as usize / 32;
const CERTIFICATES_MAX: usize = 8;
const CERTIFICATE_BYTES_MAX: usize = 16 * 1024;

/// The wire types of version 1. A later version gets a sibling module.
mod v1 {
    use serde::{Deserialize, Serialize};

    #[derive(Serialize, Deserialize)]
    pub(super) struct Head {
        pub(super) method: String,
        pub(super) target: String,
        pub(super) headers: Vec<(String, String)>,
        pub(super) credentials: ClientCredentials,
        pub(super) purpose: Purpose,
    }

    #[derive(Serialize, Deserialize)]
    pub(super) enum ClientCredentials {
        Token(String),
        Certificate(Vec<Vec<u8>>),
        Anonymous,
    }

    #[derive(Serialize, Deserialize)]
    pub(super) enum Purpose {
        Plain,
        CreateWorkspace(String),
        /// Sent by earlier versions: only the row's version.
        WriteWorkspace(Option<u64>),
        /// The workspace's id and the row's version.
        WriteRow(String, Option<u64>),
    }

    #[derive(Serialize, Deserialize)]
    pub(super) struct ResponseHeader {
        pub(super) status: u16,
        pub(super) headers: Vec<(String, String)>,
    }
}

impl ForwardedRequest {
    /// Encodes the header frame. The body follows in a separate frame.
    ///
    /// # Errors
    /// A field exceeds its limit, so the request cannot be forwarded.
    pub fn encode_head(&self) -> Result<Bytes, HeadError> {
        check_head(self)?;
        let head = v1::Head {
            method: self.method.clone(),
            target: self.target.clone(),
            headers: self.headers.clone(),
            credentials: match &self.credentials {
                ClientCredentials::Token(token) => v1::ClientCredentials::Token(token.expose().to_owned()),
                ClientCredentials::Certificate(chain) => v1::ClientCredentials::Certificate(chain.clone()),
                ClientCredentials::Anonymous => v1::ClientCredentials::Anonymous,
            },
            purpose: match &self.purpose {
                Purpose::Plain => v1::Purpose::Plain,
                Purpose::CreateWorkspace { id } => v1::Purpose::CreateWorkspace(id.to_string()),
                Purpose::WriteWorkspace { id: None, version } => v1::Purpose::WriteWorkspace(*version),
                Purpose::WriteWorkspace { id: Some(id), version } => v1::Purpose::WriteRow(id.to_string(), *version),
            },
        };
        let impersonates = self.headers.iter().any(|(name, _)| name.starts_with(IMPERSONATE));
        encode(if impersonates { IMPERSONATING } else { VERSION }, &head)
    }

    /// Decodes a header frame and attaches the body.
    ///
    /// # Errors
    /// The frame is malformed or has an unknown version, or a field exceeds its limit.
    pub fn decode(head: &[u8], body: Bytes) -> Result<Self, HeadError> {
        let head: v1::Head = decode(head)?;
        let forwarded = Self {
            method: head.method,
            target: head.target,
            headers: head.headers,
            body,
            credentials: match head.credentials {
                v1::ClientCredentials::Token(token) => ClientCredentials::Token(Secret::new(&token)),
                v1::ClientCredentials::Certificate(chain) => ClientCredentials::Certificate(chain),
                v1::ClientCredentials::Anonymous => ClientCredentials::Anonymous,
            },
            purpose: match head.purpose {
                v1::Purpose::Plain => Purpose::Plain,
                v1::Purpose::CreateWorkspace(id) => Purpose::CreateWorkspace { id: cluster_id(&id)? },
                v1::Purpose::WriteWorkspace(version) => Purpose::WriteWorkspace { id: None, version },
                v1::Purpose::WriteRow(id, version) => Purpose::WriteWorkspace { id: Some(cluster_id(&id)?), version },
            },
        };
        check_head(&forwarded)?;
        Ok(forwarded)
    }
}

fn cluster_id(text: &str) -> Result<ClusterId, HeadError> {
    ClusterId::new(text).or(Err(HeadError("the id is not a logical cluster's")))
}

impl ForwardedResponse {
    /// Encodes the header frame. The body follows in chunks.
    ///
    /// # Errors
    /// The headers exceed their limit.
    pub fn encode_head(&self) -> Result<Bytes, HeadError> {
        check_headers(&self.headers)?;
        encode(VERSION, &v1::ResponseHeader { status: self.status, headers: self.headers.clone() })
    }

    /// Decodes a header frame and attaches the body that follows.
    ///
    /// # Errors
    /// The frame is malformed, has an unknown version or exceeds a limit.
    pub fn decode(head: &[u8], body: crate::body::Body) -> Result<Self, HeadError> {
        let head: v1::ResponseHeader = decode(head)?;
        check_headers(&head.headers)?;
        if !(100..600).contains(&head.status) {
            return Err(HeadError("the status is not one of HTTP's"));
        }
        Ok(Self { status: head.status, headers: head.headers, body })
    }
}

fn encode(version: u8, head: &impl serde::Serialize) -> Result<Bytes, HeadError> {
    let bytes = postcard::to_extend(head, vec![version]).or(Err(HeadError("the head cannot be encoded")))?;
    if bytes.len() > FORWARDED_HEADER_BYTES_MAX {
        return Err(HeadError("the head is too large"));
    }
    Ok(Bytes::from(bytes))
}

fn decode<T: serde::de::DeserializeOwned>(bytes: &[u8]) -> Result<T, HeadError> {
    if bytes.len() > FORWARDED_HEADER_BYTES_MAX {
        return Err(HeadError("the head is too large"));
    }
    let Some((&(VERSION | IMPERSONATING), rest)) = bytes.split_first() else {
        return Err(HeadError("the version is not known"));
    };
    let (head, rest) = postcard::take_from_bytes(rest).or(Err(HeadError("the head is malformed")))?;
    if rest.is_empty() { Ok(head) } else { Err(HeadError("something follows the head")) }
}

fn check_head(forwarded: &ForwardedRequest) -> Result<(), HeadError> {
    if forwarded.target.len() > HEADER_BYTES_MAX as usize + ADDED_MAX {
        return Err(HeadError("the target is too long"));
    }
    if forwarded.body.len() > REQUEST_BYTES_MAX {
        return Err(HeadError("the body is too large"));
    }
    match &forwarded.credentials {
        ClientCredentials::Certificate(chain)
            if chain.len() > CERTIFICATES_MAX || chain.iter().any(|der| der.len() > CERTIFICATE_BYTES_MAX) =>
        {
            Err(HeadError("the certificate chain is too long"))
        }
        _ => check_headers(&forwarded.headers),
    }
}

fn check_headers(headers: &[(String, String)]) -> Result<(), HeadError> {
    let names = || headers.iter().map(|(name, _)| name).collect::<HashSet<_>>().len();
    if headers.len() > HEADER_LINES_MAX || (headers.len() > HEADERS_MAX && names() > HEADERS_MAX + ADDED_MAX) {
        return Err(HeadError("the headers are too large"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use hanse_base::id::ClusterId;
    use proptest::prelude::{any, prop, prop_assert_eq, proptest};

    use crate::body::Body;
    use crate::federation::{ClientCredentials, ForwardedRequest, ForwardedResponse, Purpose, Secret};

    fn forwarded(credentials: ClientCredentials, purpose: Purpose) -> ForwardedRequest {
        ForwardedRequest {
            method: "PATCH".into(),
            target: "/clusters/root/api/v1/namespaces/default?dryRun=All".into(),
            headers: vec![("accept".into(), "application/json".into())],
            body: Bytes::from_static(b"{}"),
            credentials,
            purpose,
        }
    }

    #[test]
    fn a_request_arrives_as_it_was_sent() {
        let id = ClusterId::new("a1b2").unwrap();
        let proofs = [
            ClientCredentials::Anonymous,
            ClientCredentials::Token(Secret::new("secret")),
            ClientCredentials::Certificate(vec![vec![1, 2], vec![]]),
        ];
        let purposes = [
            Purpose::Plain,
            Purpose::CreateWorkspace { id: id.clone() },
            Purpose::WriteWorkspace { id: None, version: None },
            Purpose::WriteWorkspace { id: None, version: Some(u64::MAX) },
            Purpose::WriteWorkspace { id: Some(id), version: Some(1) },
        ];
        for credentials in proofs {
            for purpose in &purposes {
                let sent = forwarded(credentials.clone(), purpose.clone());
                assert_eq!(ForwardedRequest::decode(&sent.encode_head().unwrap(), sent.body.clone()).unwrap(), sent);
            }
        }
    }

    #[test]
    fn a_head_of_another_version_or_over_a_limit_is_refused() {
        let good = forwarded(ClientCredentials::Anonymous, Purpose::Plain);
        let mut bytes = good.encode_head().unwrap().to_vec();
        bytes[0] = 3;
        assert!(ForwardedRequest::decode(&bytes, Bytes::new()).is_err());
        let long = ForwardedRequest { target: "x".repeat(1_100_000), ..good.clone() };
        assert!(long.encode_head().is_err());
        let token = forwarded(ClientCredentials::Token(Secret::new(&"x".repeat(1 << 20))), Purpose::Plain);
        assert_eq!(ForwardedRequest::decode(&token.encode_head().unwrap(), token.body.clone()).unwrap(), token);
        let headers = (0..7_000).map(|name| (name.to_string(), String::new())).collect();
        assert!(ForwardedRequest { headers, ..good.clone() }.encode_head().is_err());
        let token = forwarded(ClientCredentials::Token(Secret::new(&"x".repeat(4 << 20))), Purpose::Plain);
        assert!(token.encode_head().is_err());
        let large = ForwardedRequest { body: Bytes::from(vec![0; 4 << 20]), ..good };
        assert!(large.encode_head().is_err());
    }

    #[test]
    fn a_token_is_not_shown() {
        let shown = format!("{:?}", forwarded(ClientCredentials::Token(Secret::new("hush")), Purpose::Plain));
        assert!(!shown.contains("hush"), "{shown}");
    }

    #[test]
    fn the_heads_bytes_do_not_change() {
        let golden = |purpose: &[u8]| {
            let head: &[u8] = &[1, 3, b'G', b'E', b'T', 2, b'/', b'a', 1, 1, b'b', 1, b'c', 0, 1, b't'];
            [head, purpose].concat()
        };
        let id = ClusterId::new("a1").unwrap();
        let purposes: [(Purpose, &[u8]); 2] = [
            (Purpose::WriteWorkspace { id: None, version: Some(3) }, &[2, 1, 3]),
            (Purpose::WriteWorkspace { id: Some(id), version: Some(3) }, &[3, 2, b'a', b'1', 1, 3]),
        ];
        for (purpose, bytes) in purposes {
            let head = forwarded(ClientCredentials::Token(Secret::new("t")), purpose);
            let head = ForwardedRequest {
                method: "GET".into(),
                target: "/a".into(),
                headers: vec![("b".into(), "c".into())],
                ..head
            };
            assert_eq!(head.encode_head().unwrap().as_ref(), golden(bytes));
        }
    }

    proptest! {
        #[test]
        fn junk_is_an_error_and_never_a_panic(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
            drop(ForwardedRequest::decode(&bytes, Bytes::new()));
            drop(ForwardedResponse::decode(&bytes, Body::empty()));
            let mut versioned = vec![1];
            versioned.extend_from_slice(&bytes);
            drop(ForwardedRequest::decode(&versioned, Bytes::new()));
        }

        #[test]
        fn an_answers_head_arrives_as_it_was_sent(status in 100_u16..600, name in "[a-z-]{1,20}", value in ".{0,50}") {
            let sent = ForwardedResponse { status, headers: vec![(name, value)], body: Body::empty() };
            let came = ForwardedResponse::decode(&sent.encode_head().unwrap(), Body::empty()).unwrap();
            prop_assert_eq!((came.status, came.headers), (sent.status, sent.headers));
        }
    }
}
