//! The server side of joining: the messages of the join protocol and their handler.
//!
//! The request is unauthenticated. Before changing anything, the handler checks that the token is known and its secret
//! correct; the state machine then decides, once for all replicas. The response contains the region's keys, so it goes
//! only to a client that has presented the secret, over TLS. A repeated request with the same key gets the same
//! response.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hanse_base::id::{DaemonId, GroupId, RegionName};
use hanse_base::random::Random;
use hanse_store::format;
use hanse_store::roster::{Member, MemberRole, MembershipChange};
use hanse_store::txn::{Outcome, Refusal};
use hanse_sync::join::JoinRequest;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use x509_parser::certification_request::X509CertificationRequest;
use x509_parser::prelude::FromDer;

use crate::config::{Config, DAEMON_ID_MAX};
use crate::keys::authority::RegionAuthority;
use crate::keys::pki::read_file;
use crate::members::join_token::admitted;
use crate::members::verbs::Verbs;
use crate::peers::roster_exchange::REGION_MEMBERS_MAX;
use crate::replica::notice::{Exchange, Exchanged};

/// A join request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct JoinDetails {
    /// Id of its token.
    pub(crate) token: String,
    /// The token's secret.
    pub(crate) secret: [u8; 32],
    /// A certificate signing request for its key, DER.
    pub(crate) request: Vec<u8>,
    /// The joining daemon's name.
    pub(crate) name: String,
    /// The address at which other daemons reach its QUIC port.
    pub(crate) peers: SocketAddr,
    /// Its own API address.
    pub(crate) api: String,
}

/// An [`JoinDetails`] on the wire, with the newest format that the joiner reads (`hanse_store::format`). Daemons of the first
/// release accept only the bare request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct VersionedJoin {
    ask: JoinDetails,
    reads_format: u8,
}

impl JoinDetails {
    /// Encodes the request in the current version.
    pub(crate) fn encode(&self) -> Bytes {
        encoded(WITH_FORMAT, &VersionedJoin { ask: self.clone(), reads_format: format::NEWEST })
    }

    /// Encodes the request for daemons of the first release.
    pub(crate) fn encode_first(&self) -> Bytes {
        encode(self)
    }

    /// Decodes a request, and the newest format that the joiner reads.
    ///
    /// # Errors
    /// The bytes are not a request of a known version.
    pub(crate) fn decode(bytes: &[u8]) -> Result<(Self, u8), JoinRefusal> {
        match bytes.split_first() {
            Some((&WITH_FORMAT, rest)) => match postcard::take_from_bytes(rest) {
                Ok((VersionedJoin { ask, reads_format }, [])) => Ok((ask, reads_format)),
                _ => Err(JoinRefusal),
            },
            _ => decode(bytes).map(|ask| (ask, format::FIRST)),
        }
    }
}

/// The response to a successful join.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct JoinGrant {
    /// The joiner's daemon id.
    pub(crate) daemon: u64,
    /// The region that it belongs to.
    pub(crate) region: RegionName,
    /// The region at which the joiner's group begins to look for `root`.
    pub(crate) founder: RegionName,
    /// Root of the federation, PEM.
    pub(crate) root: String,
    /// The region's keys; `None` for a joiner that founds a new region.
    pub(crate) keys: Option<RegionKeys>,
    /// Authority of client certificates, PEM.
    pub(crate) client_ca: String,
    /// The administrators' tokens.
    pub(crate) tokens: String,
    /// The signing key of service account tokens, PEM.
    pub(crate) service_account_key: Option<String>,
    /// The issuer of those tokens.
    pub(crate) service_account_issuer: String,
    /// All daemons of the federation.
    pub(crate) members: Vec<Contact>,
    /// The responding daemon's key of this name. It travels beside the grant: see [`encode_response`].
    #[serde(skip)]
    pub(crate) users_outlast_copy: bool,
}

/// The keys of a region.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RegionKeys {
    /// The joiner's chain, PEM.
    pub(crate) chain: String,
    /// The region's authority and its key, PEM.
    pub(crate) authority: Option<(String, String)>,
    /// The API's certificate and key, PEM.
    pub(crate) serving: (String, String),
    /// The CA bundle with which clients verify that certificate, PEM.
    pub(crate) api_ca: Option<String>,
    /// The region's address.
    pub(crate) url: String,
    /// The lineage of the region that the joiner belongs to: see [`crate::replica::lineage`].
    pub(crate) lineage: GroupId,
}

/// The addresses of a daemon of the federation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Contact {
    /// Its id.
    pub(crate) daemon: u64,
    /// Its region.
    pub(crate) region: RegionName,
    /// Its name.
    pub(crate) name: String,
    /// The address of its QUIC port.
    pub(crate) peers: SocketAddr,
    /// Its API address.
    pub(crate) api: String,
}

/// The response to a join request. On the wire it is a version byte followed by postcard.
pub(crate) type JoinResponse = Result<JoinGrant, String>;

/// The bytes are not a message of this version.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the message about joining cannot be read: do both daemons have the same version?")]
pub(crate) struct JoinRefusal;

/// Encodes a message.
///
/// # Panics
/// Never: serializing these messages to memory cannot fail.
pub(crate) fn encode(message: &impl Serialize) -> Bytes {
    encoded(VERSION, message)
}

fn encoded(version: u8, message: &impl Serialize) -> Bytes {
    Bytes::from(postcard::to_extend(message, vec![version]).expect("texts can be written to memory"))
}

/// Decodes a message.
///
/// # Errors
/// The bytes are not a message of this version.
pub(crate) fn decode<T: serde::de::DeserializeOwned>(bytes: &[u8]) -> Result<T, JoinRefusal> {
    let Some((&VERSION, rest)) = bytes.split_first() else { return Err(JoinRefusal) };
    match postcard::take_from_bytes(rest) {
        Ok((message, [])) => Ok(message),
        _ => Err(JoinRefusal),
    }
}

/// Encodes a response. A joiner that reads an older format knows neither the settings nor their keys.
pub(crate) fn encode_response(response: &JoinResponse, reads_format: u8) -> Bytes {
    match response {
        Ok(grant) if reads_format >= format::WITH_REVOCATIONS => {
            encoded(WITH_SETTINGS, &(grant, grant.users_outlast_copy))
        }
        _ => encode(response),
    }
}

/// Decodes a response.
///
/// # Errors
/// The bytes are not a response of a known version.
pub(crate) fn decode_response(bytes: &[u8]) -> Result<JoinResponse, JoinRefusal> {
    let Some((&WITH_SETTINGS, rest)) = bytes.split_first() else { return decode(bytes) };
    match postcard::take_from_bytes(rest) {
        Ok(((grant, users_outlast_copy), [])) => Ok(Ok(JoinGrant { users_outlast_copy, ..grant })),
        _ => Err(JoinRefusal),
    }
}

/// Handles join requests.
pub(crate) struct JoinServer {
    /// Changes the roster.
    pub(crate) verbs: Arc<Verbs>,
    /// Generates daemon ids.
    pub(crate) random: Arc<dyn Random>,
}

impl JoinServer {
    /// Serves requests until `stop` is set.
    pub(crate) async fn run(self, mut joins: mpsc::Receiver<JoinRequest>, mut stop: watch::Receiver<bool>) {
        let join_server = Arc::new(self);
        let mut answering = JoinSet::new();
        loop {
            tokio::select! {
                _ = stop.wait_for(|stop| *stop) => break,
                Some(_) = answering.join_next() => {}
                asked = joins.recv() => {
                    let Some(asked) = asked else { break };
                    let join_server = Arc::clone(&join_server);
                    // The join protocol limits the number of concurrent requests.
                    answering.spawn(async move { join_server.respond(asked).await });
                }
            }
        }
        answering.shutdown().await;
    }

    async fn respond(&self, asked: JoinRequest) {
        // A daemon whose links are refused exchanges notices here. That request is JSON, so no version byte begins it.
        if let Ok(exchange) = serde_json::from_slice::<Exchange>(&asked.request) {
            let (forwarding, Exchange::Notice { region, .. }) = (&self.verbs.forwarding, &exchange);
            let reaches = *region != forwarding.fence().config.region && forwarding.reaches(region);
            let is_unknown = !forwarding.directories().now().regions().contains(region);
            let response = Exchanged { reaches, is_unknown, ..forwarding.fence().respond(None, exchange).await };
            return asked.respond(serde_json::json!(response).to_string().into());
        }
        let from = asked.from;
        let response = match JoinDetails::decode(&asked.request) {
            Ok((ask, reads_format)) => {
                let (token, name) = (ask.token.clone(), ask.name.clone());
                let admitted = self.admit(ask, reads_format).await;
                match &admitted {
                    Ok(admission) => {
                        tracing::info!(%from, token, name, daemon = admission.daemon, "a daemon has joined")
                    }
                    Err(why) => tracing::warn!(%from, token, name, why, "a daemon may not join"),
                }
                encode_response(&admitted, reads_format)
            }
            Err(error) => {
                tracing::warn!(%from, %error, "a daemon may not join");
                encode(&JoinResponse::Err(error.to_string()))
            }
        };
        asked.respond(response);
    }

    async fn admit(&self, ask: JoinDetails, reads_format: u8) -> JoinResponse {
        let verbs = &self.verbs;
        let view = verbs.home.read_linearizable().await.map_err(|error| error.to_string())?;
        if reads_format < view.format() {
            return Err(format!(
                "the region writes format {}, and this version of hansed reads no newer one than {reads_format}: install the \
                 region's version first",
                view.format()
            ));
        }
        // One error for both cases, so that a caller without a secret cannot learn which tokens exist.
        let denied = || "the token is not known, or its secret is wrong: create a new one".to_owned();
        let secret_hash: [u8; 32] = Sha256::digest(ask.secret).into();
        let token = view.membership().token(&ask.token).ok_or_else(denied)?;
        if !bool::from(token.secret_hash.ct_eq(&secret_hash)) {
            return Err(denied());
        }
        // The keys may have been rotated because of the removed daemon, so it must not get the new ones.
        if token.redeemed.is_some() && admitted(view.membership(), token).is_none() {
            return Err("the daemon that has joined by this token was removed since: create a new one".to_owned());
        }
        let members = view.membership().roster().map_or(0, |roster| roster.members.len());
        if token.new_region.is_none() && token.redeemed.is_none() && members >= REGION_MEMBERS_MAX {
            return Err(format!("a region has at most {REGION_MEMBERS_MAX} daemons: remove one first"));
        }
        let key = key_of(&ask.request)?;
        let daemon = token.redeemed.map_or_else(|| DaemonId(1 + self.random.number() % DAEMON_ID_MAX), |it| it.daemon);
        let member = Member {
            daemon,
            name: ask.name.clone(),
            role: MemberRole::Learner,
            drained: false,
            peers: ask.peers,
            api: ask.api.clone(),
        };
        let new_region = token.new_region.clone();
        // Do everything that can fail locally before redeeming the token, so that the joiner can still use it with
        // another daemon.
        let admission = self.admission(&ask, daemon, new_region.clone())?;
        let redeem = MembershipChange::RedeemToken { id: ask.token.clone(), secret_hash, key, member };
        match verbs.change(redeem).await? {
            Outcome::Done { .. } => {}
            Outcome::Refused(Refusal::Missing { .. }) => return Err(denied()),
            Outcome::Refused(Refusal::Exists { what }) => return Err(format!("{what} exists already")),
            Outcome::Refused(refusal) => return Err(refusal.to_string()),
        }
        let view = verbs.home.read_linearizable().await.map_err(|error| error.to_string())?;
        let token = view.membership().token(&ask.token).ok_or_else(denied)?;
        let redeemed = token.redeemed.ok_or_else(denied)?.daemon;
        // The same joiner may have sent two concurrent requests, and have been admitted under another id.
        if redeemed == daemon { Ok(admission) } else { self.admission(&ask, redeemed, new_region) }
    }

    fn admission(&self, ask: &JoinDetails, daemon: DaemonId, new_region: Option<RegionName>) -> JoinResponse {
        let config = &self.verbs.config;
        let read = |path: &std::path::Path| read_file(path).map_err(|error| error.to_string());
        let lineage = self.verbs.group.status().group;
        let keys = if new_region.is_none() { Some(region_keys(config, &ask.request, daemon, lineage)?) } else { None };
        let directory = self.verbs.forwarding.directories().now();
        let contacts = directory.members.iter().filter(|member| member.daemon != daemon).map(|member| Contact {
            daemon: member.daemon.0,
            region: member.region.clone(),
            name: member.name.clone(),
            peers: member.peers,
            api: member.api.clone(),
        });
        // A new region never hears from a founder that was removed. The daemons of one region must agree.
        let view = self.verbs.home.read_local();
        let of_root = view.owner_of_root().filter(|_| new_region.is_some());
        Ok(JoinGrant {
            daemon: daemon.0,
            region: new_region.unwrap_or_else(|| config.region.clone()),
            founder: of_root.map_or_else(|| config.founder.clone(), crate::config::region_of),
            root: read(&config.peers.ca)?,
            keys,
            client_ca: read(&config.api.client_ca)?,
            tokens: read(&config.api.tokens)?,
            service_account_key: config.api.service_account_key.as_deref().map(read).transpose()?,
            service_account_issuer: config.api.service_account_issuer.clone(),
            members: contacts.collect(),
            users_outlast_copy: config.workspaces.users_outlast_copy,
        })
    }
}

fn region_keys(config: &Config, request: &[u8], daemon: DaemonId, lineage: GroupId) -> Result<RegionKeys, String> {
    let text = |error: crate::keys::pki::PkiError| error.to_string();
    let Some(files) = &config.peers.authority else {
        return Err(format!(
            "the asked daemon has no authority of region {} ([peers] authority_certificate, authority_key), and cannot \
             sign: ask another one",
            config.region
        ));
    };
    let authority =
        RegionAuthority::load(&files.certificate, &files.key, &config.federation, &config.region).map_err(text)?;
    let life: Duration = config.peers.certificate_life;
    Ok(RegionKeys {
        chain: authority.sign_request(request, daemon, life).map_err(text)?,
        authority: Some((read_file(&files.certificate).map_err(text)?, read_file(&files.key).map_err(text)?)),
        serving: (read_file(&config.api.certificate).map_err(text)?, read_file(&config.api.key).map_err(text)?),
        api_ca: config.api.ca.as_deref().map(read_file).transpose().map_err(text)?,
        url: config.api.url.clone(),
        lineage,
    })
}

/// Verifies a signing request's self-signature and returns the SHA-256 of its public key.
pub(crate) fn key_of(request: &[u8]) -> Result<[u8; 32], String> {
    let unreadable = |_error| "the signing request cannot be read".to_owned();
    let (_, parsed) = X509CertificationRequest::from_der(request).map_err(unreadable)?;
    parsed.verify_signature().map_err(|_error| "the signing request is not signed by its key".to_owned())?;
    Ok(Sha256::digest(parsed.certification_request_info.subject_pki.raw).into())
}

const VERSION: u8 = 2;
/// Version byte of a request that includes the joiner's format.
const WITH_FORMAT: u8 = 3;
/// The version of a grant that is followed by the settings that a joiner takes over.
const WITH_SETTINGS: u8 = 4;

#[cfg(test)]
mod tests {
    use proptest::prelude::{any, proptest};
    use rcgen::{CertificateParams, KeyPair};

    use super::{JoinDetails, JoinResponse, decode, encode, key_of};

    fn ask() -> JoinDetails {
        JoinDetails {
            token: "t".into(),
            secret: [7; 32],
            request: vec![1, 2, 3],
            name: "eu-2".into(),
            peers: "127.0.0.1:6454".parse().unwrap(),
            api: "https://127.0.0.1:6453".into(),
        }
    }

    #[test]
    fn messages_read_back_as_they_were_written_and_junk_is_refused() {
        let bytes = encode(&ask());
        assert_eq!(decode::<JoinDetails>(&bytes), Ok(ask()));
        for cut in 0..bytes.len() {
            assert!(decode::<JoinDetails>(&bytes[..cut]).is_err(), "{cut}");
        }
        assert_eq!(JoinDetails::decode(&ask().encode()), Ok((ask(), hanse_store::format::NEWEST)));
        assert_eq!(JoinDetails::decode(&ask().encode_first()), Ok((ask(), hanse_store::format::FIRST)));
        let refused: JoinResponse = Err("no".into());
        assert!(decode::<JoinResponse>(&encode(&refused)).is_ok_and(|read| read.is_err_and(|why| why == "no")));
    }

    #[test]
    fn a_key_is_known_by_its_signing_requests_and_must_have_signed_them() {
        let (key, other) = (KeyPair::generate().unwrap(), KeyPair::generate().unwrap());
        let request = |key: &KeyPair, name: &str| {
            let params = CertificateParams::new(vec![name.to_owned()]).unwrap();
            params.serialize_request(key).unwrap().der().to_vec()
        };
        assert_eq!(key_of(&request(&key, "a")), key_of(&request(&key, "b")));
        assert_ne!(key_of(&request(&key, "a")), key_of(&request(&other, "a")));
        let mut damaged = request(&key, "a");
        *damaged.last_mut().unwrap() ^= 1;
        assert!(key_of(&damaged).is_err() && key_of(b"junk").is_err());
    }

    proptest! {
        #[test]
        fn no_bytes_make_a_reader_panic(bytes in any::<Vec<u8>>()) {
            for bytes in [bytes.clone(), [&[super::VERSION], &bytes[..]].concat()] {
                if let Ok(read) = decode::<JoinDetails>(&bytes) {
                    assert_eq!(decode::<JoinDetails>(&encode(&read)), Ok(read));
                }
                drop((decode::<JoinResponse>(&bytes), JoinDetails::decode(&bytes)));
            }
            drop(key_of(&bytes));
        }
    }
}
