//! The objects of a backup that grant access. A copy has them, even if they were revoked since.

use std::collections::BTreeSet;

use hanse_api_publication::copy::{self, Origin};
use hanse_api_publication::excerpt::{AGENTS, CLUSTER_ROLE_BINDINGS, SERVICE_ACCOUNTS, scope};
use hanse_schema::default::account_token::is_account_token;
use hanse_schema::export::BINDINGS;
use hanse_schema::metadata;
use hanse_schema::time::{Moment, Precision};
use hanse_schema::value::{items, text};
use hanse_store::key::Key;
use hanse_store::published::{ISSUERS, USERS};
use hanse_store::state::State;
use serde_json::Value;

const ROLE_BINDINGS: &str = "rolebindings.rbac.authorization.k8s.io";
const SECRETS: &str = "secrets";
/// The resources that grant access, each with its name in messages.
const KINDS: [(&str, &str); 8] = [
    (USERS, "FederationUser"),
    (ISSUERS, "FederationIssuer"),
    (CLUSTER_ROLE_BINDINGS, "ClusterRoleBinding"),
    (ROLE_BINDINGS, "RoleBinding"),
    (SERVICE_ACCOUNTS, "ServiceAccount"),
    (SECRETS, "token Secret"),
    (AGENTS, "ClusterAgent"),
    (BINDINGS, "claim-accepting APIBinding"),
];
/// The most objects that a message names.
const NAMED_MAX: usize = 20;

/// Each object that grants access, with the things that it grants.
#[derive(Debug, Default)]
pub struct Grants(Vec<(Key, BTreeSet<String>)>);

impl Grants {
    /// The grants of all logical clusters that are at home in a state.
    #[must_use]
    pub fn of(state: &State) -> Self {
        let mut grants = Self::default();
        for (resource, _) in KINDS {
            let all = scope(resource, None);
            for (key, object) in state.list(&all, None).filter(|(key, _)| state.cluster(&key.cluster()).is_some()) {
                grants.note(key, &object.bytes());
            }
        }
        grants
    }

    /// Adds an object, if it grants anything.
    pub fn note(&mut self, key: &Key, bytes: &[u8]) {
        let granted = granted(key.resource(), bytes);
        if !granted.is_empty() {
            self.0.push((key.clone(), granted));
        }
    }

    /// One line that counts the grants of a backup that was taken at this time.
    #[must_use]
    pub fn summary(&self, taken_ms: u64) -> String {
        format!("{}: repeat the revocations and deletions since then", self.counted(taken_ms))
    }

    /// Like [`summary`](Self::summary), for workspaces that keep their ids.
    #[must_use]
    pub fn summary_with_journals(&self, taken_ms: u64) -> String {
        format!("{}, less the revocations that the regions' journals have recorded", self.counted(taken_ms))
    }

    fn counted(&self, taken_ms: u64) -> String {
        let counted = KINDS.into_iter().filter_map(|(resource, kind)| {
            let count = self.0.iter().filter(|(key, _)| key.resource() == resource).count();
            (count > 0).then(|| format!("{count} {kind}{}", if count == 1 { "" } else { "s" }))
        });
        let counted: Vec<String> = counted.collect();
        let list = if counted.is_empty() { String::new() } else { format!(" ({})", counted.join(", ")) };
        let taken = Moment::from_unix_ms(taken_ms).format(Precision::Seconds);
        format!("access is as it was at {taken}{list}")
    }

    /// One line for each object that grants more than its original does now, as far as the state knows that original.
    #[must_use]
    pub fn revoked(&self, state: &State) -> Vec<String> {
        let is_revoked = |(key, then): &&(Key, BTreeSet<String>)| {
            present_key(state, key).is_some_and(|present| {
                let now = state.get(&present).map(|object| granted(key.resource(), &object.bytes()));
                !then.is_subset(&now.unwrap_or_default())
            })
        };
        let revoked: Vec<&Key> = self.0.iter().filter(is_revoked).map(|(key, _)| key).collect();
        let line = |key: &&Key| {
            let kind = KINDS.into_iter().find(|(resource, _)| *resource == key.resource()).unwrap_or_default().1;
            let path = state.tree().path_or_id(&key.cluster());
            let slash = if key.namespace().is_empty() { "" } else { "/" };
            format!("revoked in {path} since, and back in its copy: {kind} {}{slash}{}", key.namespace(), key.name())
        };
        let more = (revoked.len() > NAMED_MAX).then(|| format!("and {} more", revoked.len() - NAMED_MAX));
        revoked.iter().take(NAMED_MAX).map(line).chain(more).collect()
    }
}

/// The key at which the state has the original of an object, or its published copy. `None` if it would have neither.
fn present_key(state: &State, key: &Key) -> Option<Key> {
    let id = key.cluster();
    let home = state.home_of(&id).filter(|_| !state.is_content_lost(&id))?;
    if state.cluster(&id).is_some() {
        return Some(key.clone());
    }
    let is_published = [CLUSTER_ROLE_BINDINGS, AGENTS].contains(&key.resource());
    let is_known = copy::confirmed_ms(state, home).is_some() && copy::is_whole(state, &id);
    Origin::of(state, &id).key(key.resource(), key.name()).filter(|_| is_published && is_known)
}

/// The things that an object grants, in a form that can be compared.
fn granted(resource: &str, bytes: &[u8]) -> BTreeSet<String> {
    if KINDS.iter().all(|(known, _)| *known != resource) {
        return BTreeSet::new();
    }
    let object: Value = hanse_schema::json::parse(bytes).unwrap_or_default();
    match resource {
        SECRETS if !is_account_token(&object) => BTreeSet::new(),
        SECRETS | SERVICE_ACCOUNTS => BTreeSet::from([metadata::uid(&object).to_owned()]),
        // Each group is a grant of its own. A change of any other field may have ended a credential.
        USERS | ISSUERS => {
            let fields = object["spec"].as_object().into_iter().flatten().filter(|(field, _)| *field != "groups");
            let groups = items(&object["spec"]["groups"]).iter().map(Value::to_string);
            let uid = metadata::uid(&object).to_owned();
            fields.map(|(field, value)| format!("{field} {value}")).chain(groups).chain([uid]).collect()
        }
        AGENTS => BTreeSet::from([text(&object["status"]["keyHash"]).to_owned()]),
        BINDINGS => {
            let claims = items(&object["spec"]["permissionClaims"]).iter();
            claims.filter(|claim| claim["state"] == "Accepted").map(Value::to_string).collect()
        }
        // A published copy has only these fields.
        _ => {
            let (role, is_local) = (&object["roleRef"]["name"], object["roleRef"]["kind"] == "Role");
            let grant = |to: &Value| format!("{role} {is_local} {} {} {}", to["kind"], to["namespace"], to["name"]);
            items(&object["subjects"]).iter().map(grant).collect()
        }
    }
}
