//! Authorization among many bindings and workspaces: partial fetches of a policy, and the pages of
//! `/access/workspaces`.

use std::sync::Arc;
use std::time::Duration;

use hanse_api_authn::user::User;
use hanse_api_authz::policies::{Freshness, RbacCache};
use hanse_api_authz::policy::Policy;
use hanse_api_authz::role::RoleBinding;
use hanse_api_publication::message::{PublicationRequest, ask};
use hanse_store::home::Home;
use serde_json::{Value, json};

use crate::fixture::region;
use crate::tenants::{ACCESS, ACME, RBAC, WORKSPACES, named, publish, role, tenants};

fn binding_of<'a>(policy: &'a Policy, name: &str) -> Option<&'a RoleBinding> {
    policy.bindings().find(|binding| binding.name == name)
}

fn paths(page: &Value) -> Vec<String> {
    page["items"].as_array().unwrap().iter().map(|item| item["path"].as_str().unwrap().to_owned()).collect()
}

#[tokio::test]
async fn a_home_sends_only_the_changed_access_rules() {
    let all = tenants().await;
    let (eu, us) = (&all[0], &all[1]);
    eu.grant(ACME, "nina", "view").await;
    eu.grant_role(ACME, "ed", &role("maps", "get", "", "configmaps")).await;
    let (id, user) = (eu.home.read_local().resolve("root:acme").unwrap(), User::default());
    let cache = RbacCache::new(us.link.clone(), us.clock.clone(), Duration::from_secs(3600));
    let question = |known, partial| PublicationRequest::Cluster { cluster: id.clone(), known, partial };
    let before = cache.of(&id, &user, Freshness::Newest).await.unwrap();
    let whole = ask(&*us.link, eu.home.group(), &question(None, true)).await.unwrap();
    assert!(!whole.partial && binding_of(&before, "view-nina").is_some());

    eu.delete(&format!("{ACME}{RBAC}/clusterrolebindings/view-nina")).await.expect(200);
    let page = ask(&*us.link, eu.home.group(), &question(Some(whole.revision), true)).await.unwrap();
    assert!(page.partial && page.items.len() == 1 && page.items[0].object.is_none(), "{page:?}");
    let page = ask(&*us.link, eu.home.group(), &question(Some(whole.revision), false)).await.unwrap();
    assert!(!page.partial && page.items.len() == whole.items.len() - 1, "an older daemon gets all: {page:?}");
    let after = cache.of(&id, &user, Freshness::Newest).await.unwrap();
    assert!(binding_of(&after, "view-nina").is_none());
    let [old, new] = [&before, &after].map(|policy| binding_of(policy, "maps-ed").unwrap());
    assert!(std::ptr::eq(old, new), "the other bindings are not parsed again");

    // With its first export, a logical cluster publishes more of the roles that have not changed.
    let rules = |policy: &Arc<Policy>| policy.rules(new).into_iter().flatten().count();
    assert_eq!(rules(&after), 0);
    eu.post(
        &format!("{ACME}/apis/apis.kcp.io/v1alpha2/apiexports"),
        &json!({"metadata": {"name": "boats"}, "spec": {}}),
    )
    .await
    .expect(201);
    assert_eq!(rules(&cache.of(&id, &user, Freshness::Newest).await.unwrap()), 1);
}

#[tokio::test]
async fn the_pages_of_my_workspaces_make_up_the_whole_list() {
    let eu = region();
    // More than are checked at a time.
    for number in 0..70 {
        eu.post(WORKSPACES, &named(&format!("w{number}"))).await.expect(201);
        eu.grant(&format!("/clusters/root:w{number}"), "@acme", if number == 7 { "view" } else { ACCESS }).await;
    }
    for (user, count) in [("admin", 71_usize), ("vera", 70), ("nina", 1)] {
        let whole = eu.get_by(user, "//access/workspaces").await.expect(200);
        assert!(whole.get("metadata").is_none() && paths(&whole).is_sorted());
        assert_eq!(paths(&whole).len(), count, "{user}");
        let (mut found, mut token, mut pages) = (Vec::new(), Some(String::new()), 0);
        while let Some(after) = token {
            let page = eu.get_by(user, &format!("//access/workspaces?limit=35&continue={after}")).await.expect(200);
            found.extend(paths(&page));
            token = page["metadata"]["continue"].as_str().map(str::to_owned);
            pages += 1;
            assert!(pages <= 3);
        }
        found.sort();
        assert_eq!((found, pages), (paths(&whole), count.div_ceil(35)), "{user}");
    }
    eu.get("//access/workspaces?limit=x").await.expect(400);
    eu.get("//access/workspaces?limit=1&continue=No%20Token").await.expect(400);
}

#[tokio::test]
async fn my_workspaces_follow_grants_and_revocations_in_every_region() {
    let all = tenants().await;
    for expected in [json!(["root"]), json!(["root", "root:acme"]), json!(["root"])] {
        let binding = format!("{ACME}{RBAC}/clusterrolebindings/cluster-admin-nina");
        if expected[1].is_string() {
            all[0].grant(ACME, "nina", "cluster-admin").await;
        } else {
            all[0].delete(&binding).await;
        }
        publish(&all).await;
        for region in &all {
            assert_eq!(json!(paths(&region.get_by("nina", "//access/workspaces").await.expect(200))), expected);
        }
    }
}
