//! `view`, `edit` and `admin` in `root:globex`: vera, ed and nina.

use std::sync::atomic::Ordering::Relaxed;

use hanse_base::id::ClusterId;
use hanse_schema::export::PLATFORM_ROLES;
use hanse_store::home::Home;
use hanse_store::key::Key;
use hanse_store::object::Draft;
use hanse_store::txn::Operation;

use super::*;
use crate::fixture::apply;
use crate::tenants::{ACCESS, CLUSTER, RBAC, WORKSPACES, binding, named};

const DECLARATION: &str = "extra.apis.kcp.io/hanse-roles";

async fn staff(us: &Region) {
    us.grant(GLOBEX, "@system:authenticated", ACCESS).await;
    for (user, role) in [("vera", "view"), ("ed", "edit"), ("nina", "admin")] {
        us.by("bob", &format!("POST {GLOBEX}{RBAC}/clusterrolebindings"), &binding(user, role)).await.expect(201);
    }
}

/// The first letters of the staff who may do `VERB RESOURCE[/SUBRESOURCE] GROUP` in the namespace `default`.
async fn who_may(us: &Region, action: &str) -> String {
    let words: Vec<&str> = action.split(' ').collect();
    let (resource, subresource) = words[1].split_once('/').unwrap_or((words[1], ""));
    let asked = json!({"verb": words[0], "resource": resource, "subresource": subresource, "group": words[2], "namespace": "default"});
    let line = format!("POST {GLOBEX}/apis/authorization.k8s.io/v1/selfsubjectaccessreviews");
    let mut letters = String::new();
    for user in ["vera", "ed", "nina", "guest"] {
        let review = us.by(user, &line, &json!({"spec": {"resourceAttributes": asked}})).await.expect(201);
        letters.extend(user.chars().next().filter(|_| review["status"]["allowed"] == true));
    }
    letters
}

fn annotated(key: &str, value: impl Into<Value>) -> Value {
    json!({"metadata": {"annotations": {key: value.into()}}})
}

/// Stores an object of `root:globex` as version 0.2.0 did.
async fn make_old(us: &Region, resource: &str, name: &str) {
    let key = Key::new(resource, &ClusterId::new(&us.id(GLOBEX).await).unwrap(), "", name).unwrap();
    let mut object: Value = serde_json::from_slice(&us.home.read_local().get(&key).unwrap().bytes()).unwrap();
    assert!(object["metadata"]["annotations"].as_object_mut().unwrap().shift_remove(PLATFORM_ROLES).is_some());
    apply(&us.home, vec![Operation::Put(key, Draft::of(&object).unwrap())]);
}

#[tokio::test(start_paused = true)]
async fn whoever_may_list_a_bound_resource_sees_the_state_of_its_binding() {
    let all = offered(&Value::Null).await;
    staff(&all[1]).await;
    all[1].bind("boats").await;
    let page = format!("{GLOBEX}/access/bindings?namespace=default");
    for region in &all[..2] {
        assert_eq!(region.get_by("vera", &page).await.expect(200)["items"][0]["status"]["phase"], "Bound");
        assert_eq!(region.get_by("guest", &page).await.expect(200)["items"], json!([]));
    }
}

#[tokio::test(start_paused = true)]
async fn the_roles_cover_a_bound_resource_as_its_export_says_and_while_it_is_bound() {
    let all = offered(&Value::Null).await;
    let (us, export) = (&all[1], format!("{ACME}{EXPORTS}/boats"));
    staff(us).await;
    assert_eq!(who_may(us, "get boats sea.example.com").await, "");
    us.bind("boats").await;
    us.by("ed", &format!("POST {GLOBEX}{BOATS}"), &boat("cog")).await.expect(201);
    us.by("vera", &format!("POST {GLOBEX}{BOATS}"), &boat("hulk")).await.failure(403);
    for (action, users) in [
        ("list boats", "ven"),
        ("get boats/status", "ven"),
        ("delete boats", "en"),
        ("patch boats/scale", "en"),
        ("update boats/status", ""),
        ("impersonate boats", ""),
        ("get ships", ""),
    ] {
        assert_eq!(who_may(us, &format!("{action} sea.example.com")).await, users, "{action}");
    }
    for (wrong, named) in [
        (json!({"view": {"secrets": ["get"]}}), "secrets"),
        (json!({"view": {"boats.sea.example.com/exec": ["get"]}}), "exec"),
        (json!({"view": {"boats.sea.example.com": ["*"]}}), "verbs"),
        (json!({"cluster-admin": {}}), "cluster-admin"),
        (json!(["view"]), "JSON"),
    ] {
        let why = all[0].merge(&export, &annotated(DECLARATION, wrong.to_string())).await.failure(422);
        assert!(why.contains(named), "{why}");
    }
    let declared = json!({"edit": {"boats.sea.example.com": ["get"]}, "admin": {"boats.sea.example.com": ["delete"]}});
    all[0].merge(&export, &annotated(DECLARATION, declared.to_string())).await.expect(200);
    rest(&all).await;
    // The export decides, not the writer of the binding.
    let forged = annotated(DECLARATION, json!({"view": {"boats.sea.example.com": ["get"]}}).to_string());
    us.by("nina", &format!("PATCH {GLOBEX}{BINDINGS}/boats"), &forged).await.expect(200);
    for (verb, users) in [("get", "en"), ("delete", "n"), ("create", "")] {
        assert_eq!(who_may(us, &format!("{verb} boats sea.example.com")).await, users, "{verb}");
    }
    let mut waiting = binding_of("none");
    waiting["status"] = json!({"boundResources": [{"group": "land.example.com", "resource": "carts"}]});
    us.by("bob", &format!("POST {GLOBEX}{BINDINGS}"), &waiting).await.expect(201);
    assert_eq!(who_may(us, "get carts land.example.com").await, "");
    // The declaration outlives its export.
    all[0].delete(&export).await.expect(200);
    rest(&all).await;
    for change in [forged, annotated(DECLARATION, Value::Null)] {
        us.by("nina", &format!("PATCH {GLOBEX}{BINDINGS}/boats"), &change).await.expect(200);
        assert_eq!(who_may(us, "get boats sea.example.com").await, "en", "{change}");
    }
    us.delete(&format!("{GLOBEX}{BINDINGS}/boats")).await.expect(200);
    rest(&all).await;
    assert_eq!(who_may(us, "get boats sea.example.com").await, "");
}

#[tokio::test(start_paused = true)]
async fn an_admin_manages_children_from_every_region_and_gets_nothing_else() {
    let all = tenants().await;
    let (us, children) = (&all[1], format!("{GLOBEX}{WORKSPACES}"));
    staff(us).await;
    us.post(&format!("{GLOBEX}{RBAC}/namespaces/default/rolebindings"), &binding("guest", "admin")).await.expect(201);
    let mut forged = binding("guest", "admin");
    forged["metadata"] = json!({"name": "forged", "annotations": {PLATFORM_ROLES: "true"}});
    us.by("nina", &format!("POST {GLOBEX}{RBAC}/namespaces/default/rolebindings"), &forged).await.expect(201);
    for (action, users) in [
        ("create workspaces tenancy.kcp.io", "n"),
        ("delete apibindings apis.kcp.io", "n"),
        ("update workspaces/budget tenancy.kcp.io", ""),
        ("create workspacetypes tenancy.kcp.io", ""),
        ("update logicalclusters core.kcp.io", ""),
        ("create apiexports apis.kcp.io", ""),
        ("create clusterrolebindings rbac.authorization.k8s.io", ""),
    ] {
        assert_eq!(who_may(us, action).await, users, "{action}");
    }
    us.by("nina", &format!("POST {children}"), &named("own")).await.expect(201);
    us.by("bob", &format!("POST {children}"), &named("other")).await.expect(201);
    us.get_by("nina", &format!("{GLOBEX}:other/api/v1/secrets")).await.failure(403);
    rest(&all).await;
    all[0].get_by("nina", &children).await.expect(200);
    us.link.cut.store(true, Relaxed);
    all[0].get_by("nina", &format!("{children}/own")).await.expect(200);
    all[0].get_by("ed", &children).await.failure(403);
    us.link.cut.store(false, Relaxed);

    // She cannot turn the managing rules into a role, but may pass `admin` on if she may write such bindings.
    us.grant_role(
        GLOBEX,
        "nina",
        &role("rbac", "create", "rbac.authorization.k8s.io", "clusterroles clusterrolebindings"),
    )
    .await;
    let copy = role("copy", "create", "apis.kcp.io", "apibindings");
    us.by("nina", &format!("POST {GLOBEX}{RBAC}/clusterroles"), &copy).await.failure(403);
    us.by("nina", &format!("POST {GLOBEX}{RBAC}/clusterrolebindings"), &binding("ed", "admin")).await.expect(201);
    us.get_by("ed", &children).await.expect(200);
    us.post(&format!("{GLOBEX}{RBAC}/clusterroles"), &role("admin", "get", "", "configmaps")).await.expect(201);
    us.get_by("nina", &children).await.failure(403);
}

#[tokio::test(start_paused = true)]
async fn an_admin_accepts_only_claims_within_the_own_permissions() {
    let all = offered(&json!([claim("secrets", "*")])).await;
    let (us, patch) = (&all[1], format!("PATCH {GLOBEX}{BINDINGS}/boats"));
    staff(us).await;
    all[0].grant(ACME, "@system:authenticated", "binder").await;
    rest(&all).await;
    let accepted = |name: &str, verbs: &str| {
        let (resource, group) = name.split_once('.').unwrap_or((name, ""));
        let mut decision = decided(resource, verbs, "Accepted");
        decision["group"] = group.into();
        decision
    };
    let with = |decisions: &[&Value]| {
        let mut binding = binding_of("boats");
        binding["spec"]["permissionClaims"] = json!(decisions);
        binding
    };
    let (secrets, grants) = (accepted("secrets", "*"), accepted("clusterrolebindings.rbac.authorization.k8s.io", "*"));
    us.by("ed", &format!("POST {GLOBEX}{BINDINGS}"), &with(&[])).await.failure(403);
    us.by("nina", &format!("POST {GLOBEX}{BINDINGS}"), &with(&[&grants])).await.failure(403);
    us.by("nina", &format!("POST {GLOBEX}{BINDINGS}"), &with(&[&secrets])).await.expect(201);
    us.by("nina", &patch, &with(&[&accepted("namespaces", "get list")])).await.expect(200);
    for (name, verbs) in [
        ("rolebindings.rbac.authorization.k8s.io", "create"),
        ("apibindings.apis.kcp.io", "update"),
        ("namespaces", "*"),
        ("mutatingwebhookconfigurations.admissionregistration.k8s.io", "create"),
        ("certificatesigningrequests.certificates.k8s.io", "get"),
        ("tokenreviews.authentication.k8s.io", "create"),
        ("carts.land.example.com", "get"),
        // She may patch boats, but not their status.
        ("boats.sea.example.com", "patch"),
    ] {
        let why = us.by("nina", &patch, &with(&[&accepted(name, verbs)])).await.failure(403);
        assert!(why.contains(&format!("the claim on {name} gives")), "{why}");
    }

    // She keeps or withdraws what a cluster-admin has accepted, and does not widen it.
    let mut narrow = grants.clone();
    narrow["selector"] = json!({"matchLabels": {"for": "boats"}});
    us.by("bob", &patch, &with(&[&narrow])).await.expect(200);
    us.by("nina", &patch, &with(&[&secrets, &narrow])).await.expect(200);
    us.by("nina", &patch, &with(&[&secrets, &grants])).await.failure(403);
    us.by("nina", &patch, &with(&[&secrets])).await.expect(200);
    let old_form = format!("PATCH {GLOBEX}{V1}/apibindings/boats");
    let limited = |selector: Value| {
        let claim = json!({"resource": "namespaces", "state": "Accepted", "resourceSelector": selector});
        json!({"spec": {"permissionClaims": [claim]}})
    };
    us.by("bob", &old_form, &limited(json!([{"name": "one"}]))).await.expect(200);
    us.by("nina", &old_form, &limited(json!([{"name": "one"}, {"name": "two"}]))).await.failure(403);

    // A role for APIBindings accepts any claim, as in kcp. One for updates does not cover a creation.
    us.grant_role(GLOBEX, "nina", &role("binder", "patch update", "apis.kcp.io", "apibindings")).await;
    us.by("nina", &patch, &with(&[&grants])).await.expect(200);
    let mut second = with(&[&grants]);
    (second["apiVersion"], second["kind"]) = (json!("apis.kcp.io/v1alpha2"), json!("APIBinding"));
    second["metadata"]["name"] = "second".into();
    let (bearer, ssa) = (("authorization", "Bearer nina"), ("content-type", "application/apply-patch+yaml"));
    let applied =
        us.send(&format!("PATCH {GLOBEX}{BINDINGS}/second?fieldManager=a"), &[bearer, ssa], second.to_string()).await;
    assert!(applied.failure(403).contains("the claim on"));
}

#[tokio::test(start_paused = true)]
async fn stored_grants_stay_as_they_are_until_somebody_who_holds_more_widens_them() {
    let all = bound(&Value::Null).await;
    let (us, grants) = (&all[1], format!("{GLOBEX}{RBAC}/clusterrolebindings"));
    make_old(us, "logicalclusters.core.kcp.io", "cluster").await;
    make_old(us, "apibindings.apis.kcp.io", "boats").await;
    staff(us).await;
    // Neither updates nor a new leader add the annotation.
    for path in [format!("{GLOBEX}{BINDINGS}/boats"), format!("{GLOBEX}{CLUSTER}"), format!("{grants}/admin-nina")] {
        us.merge(&path, &annotated("touched", "yes")).await.expect(200);
    }
    *us.reconciler.lock().await = us.api.export_reconciler();
    rest(&all).await;
    let (reading, managing) = ("get boats sea.example.com", "list workspaces tenancy.kcp.io");
    assert_eq!([who_may(us, reading).await, who_may(us, managing).await], ["", ""]);

    let (widen, patch) = (annotated(PLATFORM_ROLES, "true"), format!("PATCH {grants}/admin-nina"));
    let rbac = role("rbac", "patch create bind", "rbac.authorization.k8s.io", "clusterroles clusterrolebindings");
    us.grant_role(GLOBEX, "nina", &rbac).await;
    assert!(us.by("nina", &patch, &widen).await.failure(403).contains("would manage"));
    let mut second = binding("nina", "admin");
    second["metadata"] = json!({"name": "second", "annotations": {PLATFORM_ROLES: "true"}});
    us.by("nina", &format!("POST {grants}"), &second).await.failure(403);

    us.by("bob", &patch, &widen).await.expect(200);
    let boats = format!("PATCH {GLOBEX}{BINDINGS}/boats");
    assert!(us.by("nina", &boats, &widen).await.failure(403).contains("would let view"));
    us.by("bob", &boats, &widen).await.expect(200);
    us.by("nina", &boats, &annotated(PLATFORM_ROLES, "false")).await.expect(200);
    us.by("nina", &boats, &widen).await.failure(403);
    us.by("bob", &boats, &widen).await.expect(200);
    us.put(&format!("{grants}/admin-nina"), &binding("nina", "admin")).await.expect(200);
    assert_eq!([who_may(us, reading).await, who_may(us, managing).await], ["ven", "n"]);
    for path in [format!("{GLOBEX}{BINDINGS}/boats"), format!("{grants}/admin-nina")] {
        us.merge(&path, &annotated(PLATFORM_ROLES, "false")).await.expect(200);
    }
    assert_eq!([who_may(us, reading).await, who_may(us, managing).await], ["", ""]);
}
