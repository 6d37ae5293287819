//! Join tokens: their text encoding, and the commands that create, list and revoke them. A token names the region to
//! join, the daemons to contact, and the federation's root.

use std::net::SocketAddr;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hanse_base::random::Random;
use hanse_store::roster::{Member, Membership, MembershipChange};
use hanse_store::sites::Sites;
use hanse_store::token::{TOKEN_MS_MAX, Token};
use hanse_store::txn::{Outcome, Refusal};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::keys::key_files;
use crate::members::order::Role;
use crate::members::site_verbs::lowered_by_joining;
use crate::members::verbs::Verbs;

/// The content of a join token.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Invitation {
    /// The federation.
    pub(crate) federation: String,
    /// Id of the token.
    pub(crate) id: String,
    /// Its secret.
    pub(crate) secret: [u8; 32],
    /// SHA-256 of the root's certificate in DER.
    pub(crate) root_sha256: [u8; 32],
    /// The region that issued the token.
    pub(crate) region: String,
    /// The region to be founded; if `None`, the bearer joins `region`.
    pub(crate) new_region: Option<String>,
    /// The peer addresses to send the join request to.
    pub(crate) addresses: Vec<SocketAddr>,
}

/// The text is not a token of this version.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("this is no token of `hanse token create`: copy the whole line, or create a new one")]
pub(crate) struct InvitationError;

impl Invitation {
    /// Encodes the token as text without spaces.
    ///
    /// # Panics
    /// Never: serializing a token to memory cannot fail.
    pub(crate) fn encode(&self) -> String {
        let bytes = postcard::to_extend(self, vec![VERSION]).expect("texts can be written to memory");
        URL_SAFE_NO_PAD.encode(bytes)
    }

    /// Decodes a token.
    ///
    /// # Errors
    /// The text is not a token of this version.
    pub(crate) fn decode(text: &str) -> Result<Self, InvitationError> {
        if text.len() > TEXT_BYTES_MAX {
            return Err(InvitationError);
        }
        let bytes = URL_SAFE_NO_PAD.decode(text.trim()).or(Err(InvitationError))?;
        let Some((&VERSION, rest)) = bytes.split_first() else { return Err(InvitationError) };
        match postcard::take_from_bytes::<Self>(rest) {
            Ok((invitation, [])) if invitation.addresses.len() <= ADDRESSES_MAX => Ok(invitation),
            _ => Err(InvitationError),
        }
    }
}

/// The parameters of a new token.
#[derive(Debug, Clone)]
pub(crate) struct Grant {
    /// The role of the daemon that joins with it.
    pub(crate) role: Role,
    /// Its lifetime.
    pub(crate) ttl_ms: u64,
    /// The region that its bearer founds.
    pub(crate) new_region: Option<hanse_base::id::RegionName>,
}

impl Verbs {
    /// Creates a token.
    ///
    /// # Errors
    /// The lifetime is out of range, the root cannot be read, or the commit fails. The message is one line.
    pub(crate) async fn grant(&self, grant: Grant, random: &Arc<dyn Random>) -> Result<Value, String> {
        let Grant { role, ttl_ms, new_region } = grant;
        if self.config.is_drill {
            return Err(
                "this region is a drill, and no daemon can join it: ask a daemon of the living region".to_owned()
            );
        }
        if ttl_ms == 0 {
            return Err("a token that lives for no time lets nobody in: give a longer --ttl".to_owned());
        }
        if ttl_ms > TOKEN_MS_MAX {
            return Err(format!("a token lives for at most {} minutes: give a shorter --ttl", TOKEN_MS_MAX / 60_000));
        }
        let mut secret = [0; 32];
        random.fill(&mut secret);
        let id = random.text(b"abcdefghijkmnpqrstuvwxyz23456789", ID_CHARACTERS);
        let expires_ms = self.clock.wall_ms() + ttl_ms;
        let token = Token {
            id: id.clone(),
            secret_hash: Sha256::digest(secret).into(),
            expires_ms,
            role: role.into(),
            new_region: new_region.clone(),
            redeemed: None,
        };
        let root = key_files::root_sha256(&self.config).map_err(|error| error.to_string())?;
        match self.change(MembershipChange::GrantToken(token)).await? {
            Outcome::Done { .. } => {}
            Outcome::Refused(refusal) => return Err(refusal.to_string()),
        }
        let directory = self.forwarding.directories().now();
        let own = |member: &&crate::config::Member| member.region == self.config.region;
        let mut addresses: Vec<SocketAddr> = directory.members.iter().filter(own).map(|member| member.peers).collect();
        // This daemon is known to be up, so the joiner tries it first.
        addresses.sort_by_key(|address| *address != self.config.own().peers);
        addresses.truncate(ADDRESSES_MAX);
        let invitation = Invitation {
            federation: self.config.federation.clone(),
            id: id.clone(),
            secret,
            root_sha256: root,
            region: self.config.region.to_string(),
            new_region: new_region.as_ref().map(ToString::to_string),
            addresses,
        };
        tracing::info!(
            id,
            ?role,
            new_region = new_region.as_ref().map(|region| region.as_str()),
            "an administrator made a token"
        );
        let mut response = json!({
            "id": id,
            "token": invitation.encode(),
            "expires_ms": expires_ms,
            "role": role,
            "region": new_region.as_ref().unwrap_or(&self.config.region),
            "new_region": new_region.is_some(),
        });
        if matches!(role, Role::Voter)
            && new_region.is_none()
            && let Some(warning) = lowered_by_joining(&Sites::of(&self.home.read_local()), self.config.region.as_str())
        {
            response["warning"] = warning.into();
        }
        Ok(response)
    }

    /// Lists all tokens, without their secrets, which are not stored.
    pub(crate) fn tokens(&self) -> Value {
        let view = self.home.read_local();
        let membership = view.membership();
        let now_ms = self.clock.wall_ms();
        let tokens = membership.tokens().map(|token| {
            let state = match token.redeemed {
                Some(_) => "used",
                None if token.expires_ms <= now_ms => "expired",
                None => "open",
            };
            json!({
                "id": token.id,
                "state": state,
                "role": Role::of(token.role),
                "new_region": token.new_region,
                "expires_ms": token.expires_ms,
                "daemon": token.redeemed.map(|redeemed| redeemed.daemon),
                "daemon_name": bearer(membership, token),
            })
        });
        json!({"now_ms": now_ms, "tokens": tokens.collect::<Vec<_>>()})
    }

    /// Revokes an unused token. A used token is kept: it admits no other daemon, the daemon that joined with it stays a
    /// member, and the token records which daemon that is.
    ///
    /// # Errors
    /// The token is unknown or used, or the commit fails. The message is one line, as for [`Verbs::grant`].
    pub(crate) async fn revoke(&self, id: &str) -> Result<Value, String> {
        let view = self.home.read_linearizable().await.map_err(|error| error.to_string())?;
        let membership = view.membership();
        if let Some(why) = membership.token(id).and_then(|token| spent(membership, token)) {
            return Err(why);
        }
        match self.change(MembershipChange::RevokeToken { id: id.to_owned() }).await? {
            Outcome::Done { .. } => Ok(json!({"id": id, "changed": true})),
            Outcome::Refused(Refusal::Missing { .. }) => {
                Err(format!("there is no token {id}: look at `hanse token list`"))
            }
            Outcome::Refused(refusal) => Err(refusal.to_string()),
        }
    }
}

/// The daemon that joined with a token, while it is still a member of the local region or of the region that it
/// founded.
pub(crate) fn admitted<'a>(membership: &'a Membership, token: &Token) -> Option<&'a Member> {
    let daemon = token.redeemed?.daemon;
    let roster = match &token.new_region {
        None => membership.roster(),
        Some(region) => membership.neighbours().get(region),
    };
    roster?.member(daemon)
}

/// The name of the daemon that joined with a token, even if it has since been removed.
fn bearer<'a>(membership: &'a Membership, token: &Token) -> Option<&'a str> {
    let daemon = token.redeemed?.daemon;
    let mut removed = membership.roster().into_iter().flat_map(|roster| &roster.removed);
    let member = admitted(membership, token).map(|member| member.name.as_str());
    member.or_else(|| removed.find(|removed| removed.daemon == daemon).map(|removed| removed.name.as_str()))
}

/// The error for revoking a used token: which daemon joined with it, and what to do if that was an intruder. `None` for
/// an unused token.
fn spent(membership: &Membership, token: &Token) -> Option<String> {
    let daemon = token.redeemed?.daemon;
    let name = bearer(membership, token).map_or_else(|| format!("daemon {daemon}"), str::to_owned);
    let (who, remedy) = match (admitted(membership, token), &token.new_region) {
        (Some(_), None) => (
            format!("{name} has joined by it, and stays a member"),
            format!("type `hanse members remove {name}`, and "),
        ),
        (Some(_), Some(region)) => (
            format!("{name} has founded region {region} by it, which stays"),
            format!("type `hanse region remove {region}`, and "),
        ),
        (None, _) => (format!("{name} has joined by it, and was removed since"), String::new()),
    };
    Some(format!(
        "token {} was used, and lets nobody else in: {who}; if that is a stranger, {remedy}replace the keys that it was given: see \
         \"A machine that was stolen\" in docs/operate/members.md",
        token.id
    ))
}

const VERSION: u8 = 1;
/// The most daemon addresses in a token.
const ADDRESSES_MAX: usize = 5;
const TEXT_BYTES_MAX: usize = 2048;
const ID_CHARACTERS: usize = 8;

#[cfg(test)]
mod tests {
    use hanse_base::id::{DaemonId, RegionName};
    use hanse_store::home::Home;
    use hanse_store::roster::{MemberRole, MembershipChange};
    use hanse_store::token::Token;
    use hanse_store::txn::{Operation, Outcome};
    use proptest::prelude::{any, proptest};

    use super::{Invitation, admitted, spent};
    use crate::testing::{group, member, txn};

    fn invitation() -> Invitation {
        Invitation {
            federation: "a1b2c3d4".into(),
            id: "abc".into(),
            secret: [1; 32],
            root_sha256: [2; 32],
            region: "eu".into(),
            new_region: Some("ap".into()),
            addresses: vec!["127.0.0.1:6444".parse().unwrap(), "[::1]:6444".parse().unwrap()],
        }
    }

    #[test]
    fn a_token_reads_back_as_it_was_written_and_nothing_else_is_one() {
        let text = invitation().encode();
        assert!(text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte)), "{text}");
        assert!(Invitation::decode(&format!(" {text}\n")).is_ok_and(|read| read == invitation()));
        for wrong in ["", "x", &text[1..], &text[..text.len() - 3], &format!("{text}AAAA"), &"A".repeat(4096)] {
            assert!(Invitation::decode(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_token_that_was_used_tells_who_is_in_by_it_and_what_to_do() {
        let home = group("eu");
        let apply = |change: MembershipChange| {
            let outcomes = home.apply(&[txn(Operation::Membership(change))]);
            assert!(matches!(outcomes[..], [Outcome::Done { .. }]), "{outcomes:?}");
        };
        let says = |id: &str| {
            let view = home.read_local();
            let token = view.membership().token(id).unwrap();
            (admitted(view.membership(), token).is_some(), spent(view.membership(), token))
        };
        apply(MembershipChange::Seed { members: vec![member(1, "eu-1")], neighbours: Vec::new() });
        for (id, new_region, joiner) in [("t1", None, member(9, "eu-9")), ("t2", Some("ap"), member(8, "ap-1"))] {
            let new_region = new_region.map(|name| RegionName::new(name).unwrap());
            let (id, role) = (id.to_owned(), MemberRole::Learner);
            let secret_hash = [7; 32];
            apply(MembershipChange::GrantToken(Token {
                id: id.clone(),
                secret_hash,
                expires_ms: 60_000,
                role,
                new_region,
                redeemed: None,
            }));
            assert_eq!(says(&id), (false, None), "it can be revoked");
            apply(MembershipChange::RedeemToken { id, secret_hash, key: [1; 32], member: joiner });
        }
        let (is_in, why) = says("t1");
        assert!(is_in && why.as_ref().is_some_and(|why| why.contains("`hanse members remove eu-9`")), "{why:?}");
        let (is_in, why) = says("t2");
        assert!(is_in && why.as_ref().is_some_and(|why| why.contains("`hanse region remove ap`")), "{why:?}");
        apply(MembershipChange::RemoveMember { version: 2, daemon: DaemonId(9) });
        let (is_in, why) = says("t1");
        assert!(
            !is_in && why.as_ref().is_some_and(|why| why.contains("eu-9 has joined by it, and was removed")),
            "{why:?}"
        );
    }

    proptest! {
        #[test]
        fn no_text_makes_a_reader_panic(text in any::<String>(), bytes in any::<Vec<u8>>()) {
            drop(Invitation::decode(&text));
            let encoded = base64::Engine::encode(&super::URL_SAFE_NO_PAD, [&[super::VERSION], &bytes[..]].concat());
            if let Ok(read) = Invitation::decode(&encoded) {
                assert!(Invitation::decode(&read.encode()).is_ok_and(|again| again == read));
            }
        }
    }
}
