//! The federation's users and issuers: who gets in, who is refused, and how a removal travels.

use std::sync::atomic::Ordering::Relaxed;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hanse_api_http::federation::{ClientCredentials, ForwardedRequest, Purpose};
use hanse_api_publication::removal::{self, RemovalKeeper};
use hanse_api_publication::{copy, excerpt};
use hanse_api_server::api::people::{Command, Entry};
use hanse_base::id::ClusterId;
use hanse_runner::reconciler::Reconciler;
use hanse_schema::people::{digits, token};
use hanse_store::format;
use hanse_store::home::Home;
use hanse_store::key::Key;
use hanse_store::object::Draft;
use hanse_store::published::USERS;
use hanse_store::txn::{Operation, Outcome};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::fixture::{MAPS, Region, apply, regions, synchronize};
use crate::serve::certificate_of;
use crate::tenants::{GLOBEX, WORKSPACES, follower, named, publish};
use crate::workspace_issuers::issuer;

pub(crate) const PATH: &str = "/apis/authentication.hanse.dev/v1alpha1/federationusers";
const ISSUERS: &str = "/apis/authentication.hanse.dev/v1alpha1/federationissuers";
pub(crate) const DAY_MS: u64 = 86_400_000;
/// Every region responds by itself, to every user.
pub(crate) const OPEN: &str = "//access/regions";

/// `eu` holds `root`. `globex` is in `us`, and admits the group `dev`.
pub(crate) async fn world() -> Vec<Region> {
    let all = regions(&["eu", "us", "ap"]);
    for region in &all {
        commit(region, Operation::RaiseFormat { to: format::NEWEST, roster: 0 });
    }
    all[1].post(WORKSPACES, &named("globex")).await.expect(201);
    all[1].grant(GLOBEX, "@dev", "cluster-admin").await;
    synchronize(&all);
    publish(&all).await;
    all
}

pub(crate) fn commit(region: &Region, operation: Operation) {
    let outcome = apply(&region.home, vec![operation]);
    assert!(matches!(outcome, Outcome::Done { .. }), "{outcome:?}");
}

/// A user in the group `dev`, and the token.
pub(crate) fn user(name: &str, secret: u8) -> (Value, String) {
    let token = token(name, &[secret; 32]);
    let spec = json!({"tokenHash": digits(&Sha256::digest(&token)), "groups": ["dev"]});
    (json!({"metadata": {"name": name}, "spec": spec}), token)
}

pub(crate) async fn add(region: &Region, name: &str, secret: u8) -> String {
    let (object, token) = user(name, secret);
    region.post(PATH, &object).await.expect(201);
    token
}

pub(crate) async fn remove(region: &Region, entry: Entry, name: &str) -> Value {
    region.api.people(entry, Command::Remove(name.to_owned())).await.unwrap()
}

pub(crate) async fn keep(region: &Region) {
    RemovalKeeper { home: region.home.clone(), clock: region.clock.clone() }.reconcile().await.map(drop).unwrap();
}

/// One region copies the publications of another, and takes its removals over.
async fn tell(from: &Region, to: &Region) {
    follower(to, from).step(std::time::Duration::ZERO).await.unwrap();
    keep(to).await;
}

#[tokio::test]
async fn a_new_user_counts_at_once_and_without_the_home_until_its_copy_is_too_old() {
    let all = world().await;
    let (eu, us, maps) = (&all[0], &all[1], format!("{GLOBEX}{MAPS}"));
    let token = add(us, "carol@example.com", 1).await;
    for region in &all {
        region.get_by(&token, &maps).await.expect(200);
    }
    let review = json!({"spec": {"token": token}});
    let review = us.post(&format!("{GLOBEX}/apis/authentication.k8s.io/v1/tokenreviews"), &review).await.expect(201);
    assert_eq!(review["status"]["user"]["groups"], json!(["dev", "system:authenticated"]));
    publish(&all).await;
    us.link.forwarded.lock().unwrap().clear();
    us.get_by(&token, &maps).await.expect(200);
    assert_eq!(*us.link.forwarded.lock().unwrap(), [""; 0], "a known token costs no request to the home");

    eu.link.cut.store(true, Relaxed);
    us.get_by(&token, &maps).await.expect(200);
    assert_eq!(us.api.people(Entry::User, Command::Add(user("dan", 2).0)).await.unwrap()["home"], "eu");
    let listed = us.api.people(Entry::User, Command::List).await.unwrap();
    assert_eq!(listed["items"][0]["spec"], json!({"groups": ["dev"]}));
    assert!(listed["doubt"].as_str().unwrap().starts_with("region eu holds `root` and is out of reach"));
    us.clock.0.fetch_add(DAY_MS + 1_000, Relaxed);
    assert!(us.get_by(&token, &maps).await.failure(503).starts_with("the token cannot be verified: region \"eu\""));
    remove(us, Entry::User, "carol@example.com").await;
}

#[tokio::test]
async fn a_removal_travels_through_any_region_and_outlives_a_restore_of_the_home() {
    let all = world().await;
    let [eu, us, ap] = &all[..] else { unreachable!() };
    let token = add(eu, "carol", 1).await;
    let key = Key::new(USERS, &ClusterId::new("root").unwrap(), "", "carol").unwrap();
    let backup = eu.home.read_local().get(&key).unwrap().draft();
    publish(&all).await;
    let mut watch = us.open_as(&format!("GET {GLOBEX}{MAPS}?watch=1&fieldSelector=metadata.name=x"), &token).await;

    us.link.cut.store(true, Relaxed);
    let regions = remove(us, Entry::User, "carol").await["regions"].clone();
    assert_eq!(regions.as_array().unwrap().iter().filter(|region| region["error"].is_null()).count(), 1);
    assert_eq!(watch.next().await, None);
    us.get_by(&token, OPEN).await.expect(401);
    ap.get_by(&token, OPEN).await.expect(200);

    // `us` never meets `eu` again.
    eu.link.cut.store(true, Relaxed);
    us.link.cut.store(false, Relaxed);
    tell(us, ap).await;
    ap.get_by(&token, OPEN).await.expect(401);
    us.link.cut.store(true, Relaxed);
    eu.link.cut.store(false, Relaxed);
    tell(ap, eu).await;
    eu.get_by(&token, OPEN).await.expect(401);
    keep(eu).await;
    eu.get(&format!("{PATH}/carol")).await.expect(404);

    let forget = |region: &Region| {
        let (state, records) = (region.home.read_local(), removal::records());
        state.list(&records, None).for_each(|(key, _)| commit(region, Operation::Delete(key.clone())));
    };
    forget(eu);
    commit(eu, Operation::Put(key, backup));
    eu.get_by(&token, OPEN).await.expect(200);
    keep(eu).await;
    eu.get_by(&token, OPEN).await.expect(401);

    keep(eu).await;
    let next = add(eu, "carol", 2).await;
    ap.get_by(&next, OPEN).await.expect(200);
    eu.clock.0.fetch_add(401 * DAY_MS, Relaxed);
    keep(eu).await;
    assert_eq!(eu.home.read_local().count(&removal::records()), 2, "old records stay while there is room");
}

#[tokio::test]
async fn a_watch_ends_when_its_token_expires() {
    let all = world().await;
    let (mut object, token) = user("carol", 1);
    object["spec"]["expires"] = "2026-09-21T14:13:21Z".into();
    all[0].post(PATH, &object).await.expect(201);
    let mut watch = all[1].open_as(&format!("GET {GLOBEX}{MAPS}?watch=1&fieldSelector=metadata.name=x"), &token).await;
    all[1].clock.0.fetch_add(1_000, Relaxed);
    assert_eq!(watch.next().await, None);
    assert!(all[1].get_by(&token, OPEN).await.header("warning").contains("has expired at 2026-09-21T14:13:21Z"));
}

#[tokio::test]
async fn an_issuer_counts_everywhere_until_any_region_removes_it() {
    let (all, (hook, sign)) = (world().await, issuer().await);
    let [eu, us, ap] = &all[..] else { unreachable!() };
    let authority = String::from_utf8(STANDARD.decode(&hook.bundle).unwrap()).unwrap();
    let object = |name: &str, client: &str| {
        let issuer = json!({"url": hook.url, "audiences": ["shop"], "certificateAuthority": authority});
        let mappings =
            json!({"username": {"claim": "sub", "prefix": "oidc:"}, "groups": {"claim": "groups", "prefix": ""}});
        json!({"metadata": {"name": name}, "spec": {"issuer": issuer, "claimMappings": mappings, "login": {"clientID": client}}})
    };
    assert!(eu.post(ISSUERS, &object("sso", "other")).await.failure(422).contains("spec.login.clientID"));
    eu.post(ISSUERS, &object("sso", "shop")).await.expect(201);
    assert!(eu.post(ISSUERS, &object("twin", "shop")).await.failure(422).ends_with("the issuer sso has it already"));
    publish(&all).await;
    eu.link.cut.store(true, Relaxed);
    let (token, maps) = (sign("carol", "dev"), format!("{GLOBEX}{MAPS}"));
    ap.get_by(&token, &maps).await.expect(200);
    assert_eq!(us.get_by("", "//access/login").await.expect(200)["issuers"][0]["clientID"], "shop");
    let mut watch = us.open_as(&format!("GET {maps}?watch=1&fieldSelector=metadata.name=x"), &token).await;
    remove(ap, Entry::Issuer, "sso").await;
    assert_eq!(watch.next().await, None);
    us.get_by(&token, &maps).await.expect(401);
    assert_eq!(us.get_by("", "//access/login").await.expect(200)["issuers"], json!([]));
}

#[tokio::test]
async fn no_policy_of_root_changes_a_user_or_prevents_a_removal() {
    let all = world().await;
    let rules = json!([{"operations": ["*"], "apiGroups": ["*"], "apiVersions": ["*"], "resources": ["*"]}]);
    let hook = json!({
        "name": "all.example.com", "rules": rules, "sideEffects": "None", "admissionReviewVersions": ["v1"],
        "clientConfig": {"url": "https://127.0.0.1:1"},
    });
    for kind in ["mutating", "validating"] {
        let path = format!("/apis/admissionregistration.k8s.io/v1/{kind}webhookconfigurations");
        all[0].post(&path, &json!({"metadata": {"name": "all"}, "webhooks": [hook]})).await.expect(201);
    }
    all[0].post(MAPS, &named("a")).await.expect(500);
    add(&all[0], "carol", 1).await;
    all[0].delete(PATH).await.expect(200);
    assert_eq!(all[0].home.read_local().count(&removal::records()), 2);
}

#[tokio::test]
async fn an_object_that_would_not_work_is_refused() {
    let all = world().await;
    let (object, token) = user("carol", 1);
    let with = |pointer: &str, value: Value| {
        let mut changed = object.clone();
        *changed.pointer_mut(pointer).unwrap() = value;
        changed
    };
    for (wrong, why) in [
        (with("/metadata/name", "system:admin".into()), "metadata.name"),
        (with("/spec/tokenHash", token.as_str().into()), "spec.tokenHash"),
        (with("/spec/groups", json!(["dev", " ops"])), "spec.groups[1]"),
    ] {
        let message = all[0].post(PATH, &wrong).await.failure(422);
        assert!(message.contains(why) && !message.contains(&token), "{message}");
    }
    all[0].post(PATH, &object).await.expect(201);
    let other = json!({"spec": user("carol", 2).0["spec"]});
    assert!(all[0].merge(&format!("{PATH}/carol"), &other).await.failure(422).contains("immutable"));
    assert!(regions(&["eu"])[0].post(PATH, &object).await.failure(503).contains("finish its upgrade"));
}

/// The rows of the table: who asks, what, and the response.
#[derive(Default)]
struct Refusals(Vec<String>);

impl Refusals {
    fn note(&mut self, who: &str, what: &str, (status, expected): (u16, u16)) {
        assert_eq!(status, expected, "{who}: {what}");
        self.0.push(format!("| {who} | {what} | {status} |"));
    }

    /// The token fails in every region, at the host and in a workspace that would admit its group.
    async fn everywhere(&mut self, all: &[Region], who: &str, token: &str) {
        for region in all {
            assert_eq!(region.get_by(token, OPEN).await.status, 401, "{who}");
            let status = region.get_by(token, &format!("{GLOBEX}{MAPS}")).await.status;
            self.note(who, &format!("a list through {}", region.home.group()), (status, 401));
        }
    }

    async fn of_tokens(&mut self, all: &[Region]) {
        let (mut expired, of_expired) = user("erin", 1);
        expired["spec"]["expires"] = "2026-01-01T00:00:00Z".into();
        all[0].post(PATH, &expired).await.expect(201);
        let (removed, deleted, replaced) = (user("rita", 2), user("dora", 3), user("nick", 4));
        for object in [&removed.0, &deleted.0, &replaced.0, &user("carol", 5).0] {
            all[0].post(PATH, object).await.expect(201);
        }
        publish(all).await;
        all[2].get_by(&removed.1, &format!("{GLOBEX}{MAPS}")).await.expect(200);
        remove(&all[2], Entry::User, "rita").await;
        remove(&all[1], Entry::User, "nick").await;
        add(&all[0], "nick", 6).await;
        all[1].delete(&format!("{PATH}/dora")).await.expect(200);
        publish(all).await;
        let hash = digits(&Sha256::digest(user("carol", 5).1));
        for (who, token) in [
            ("an expired user", of_expired),
            ("a removed user", removed.1),
            ("a user deleted with kubectl", deleted.1),
            ("the former holder of a reused name", replaced.1),
            ("a user's name with another secret", token("carol", &[9; 32])),
            ("a user's secret under another name", token("nick", &[5; 32])),
            ("the stored hash as the secret", format!("hanse_carol_{hash}")),
        ] {
            self.everywhere(all, who, &token).await;
        }
    }

    /// `ap` is compromised, and writes what it likes into its own state and into the copy that others keep of it.
    async fn of_a_region(&mut self, all: &[Region]) {
        let ((mut object, token), root) = (user("mallory", 7), ClusterId::new("root").unwrap());
        object["metadata"]["uid"] = "1".into();
        let put = |key: Option<Key>| Operation::Put(key.unwrap(), Draft::of(&object).unwrap());
        for region in &all[..2] {
            commit(region, put(copy::key(all[2].home.group(), USERS, &root, "mallory")));
        }
        let key = Key::new(USERS, &ClusterId::new("other").unwrap(), "", "mallory").unwrap();
        let stored = hanse_store::object::Object::new(&Draft::of(&object).unwrap(), Default::default()).unwrap();
        assert_eq!(excerpt::excerpt(&all[2].home.read_local(), &key, &stored), None, "only `root` publishes users");
        self.everywhere(&all[..2], "a user whom ap has published for root", &token).await;
        let replayed = ClientCredentials::Certificate(certificate_of("system:masters"));
        for (who, credentials) in
            [("on its own word", ClientCredentials::Anonymous), ("with an administrator's certificate", replayed)]
        {
            let (method, target) = ("POST".to_owned(), format!("/clusters/root{PATH}"));
            let (body, purpose) = (user("mallory", 7).0.to_string().into(), Purpose::Plain);
            let request = ForwardedRequest { method, target, headers: Vec::new(), body, credentials, purpose };
            self.note(
                &format!("another region, {who}"),
                "creates a user",
                (all[0].forwarded(request).await.status, 403),
            );
        }
    }

    /// `bob` is cluster-admin in `root` and in `globex`.
    async fn of_a_tenant(&mut self, all: &[Region]) {
        all[0].grant("/clusters/root", "bob", "cluster-admin").await;
        all[1].grant(GLOBEX, "bob", "cluster-admin").await;
        let (who, object) = ("a cluster-admin of root", user("mallory", 7).0);
        let writes = [
            format!("POST {PATH}"),
            format!("PATCH {PATH}/carol"),
            format!("DELETE {PATH}/carol"),
            format!("DELETE {PATH}"),
        ];
        for line in writes.into_iter().chain([format!("POST {ISSUERS}"), format!("POST {GLOBEX}{PATH}")]) {
            self.note(who, &line, (all[1].by("bob", &line, &object).await.status, 403));
        }
        let posing = [("impersonate-user", "x"), ("impersonate-group", "system:kcp:admin")];
        let status = all[0].by_with("bob", &format!("POST {PATH}"), &posing, &object).await.status;
        self.note(who, "creates a user, impersonating an administrator", (status, 403));
        let reads = "version status tree explain members backup people review".split(' ').map(|name| ("GET", name));
        let changes = "promote demote remove transfer send-parcel drop-parcel restore release add-person remove-person \
                       rotate-user restore-people revoke-all confirm-review";
        for (method, name) in reads.chain(changes.split(' ').map(|name| ("POST", name))) {
            let status = all[0].by("bob", &format!("{method} //admin/{name}"), &Value::Null).await.status;
            self.note(who, &format!("{method} /admin/{name}"), (status, 403));
        }
    }
}

#[tokio::test]
async fn the_table_of_refusals_holds() {
    let (all, mut refusals) = (world().await, Refusals::default());
    refusals.of_tokens(&all).await;
    refusals.of_a_region(&all).await;
    refusals.of_a_tenant(&all).await;
    println!("{}\n{} refusals", refusals.0.join("\n"), refusals.0.len());
    all[2].get_by(&user("carol", 5).1, &format!("{GLOBEX}{MAPS}")).await.expect(200);
}
