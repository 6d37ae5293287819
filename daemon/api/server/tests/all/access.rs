//! Authorization beyond the table: rules, escalation, impersonation, scopes and warrants, and the content of error
//! messages.

use bytes::Bytes;
use hanse_api_http::federation::{ClientCredentials, ForwardedRequest, Purpose, Secret};
use serde_json::{Value, json};

use crate::fixture::{MAPS, Region, synchronize};
use crate::tenants::{ACCESS, ACME, GLOBEX, RBAC, SHOP, WORKSPACES, binding, named, publish, role, tenants};

const REVIEWS: &str = "/apis/authorization.k8s.io/v1/subjectaccessreviews";
const WHO_AM_I: &str = "/apis/authentication.k8s.io/v1/selfsubjectreviews";
const SCOPES: &str = "authentication.kcp.io/scopes";

async fn allowed(region: &Region, cluster: &str, spec: &Value) -> bool {
    region.post(&format!("{cluster}{REVIEWS}"), &json!({"spec": spec})).await.expect(201)["status"]["allowed"] == true
}

#[tokio::test]
async fn rules_match_names_subresources_and_paths() {
    let all = tenants().await;
    let rules = json!([
        {"verbs": ["get", "list", "watch", "deletecollection"], "apiGroups": [""], "resources": ["configmaps"], "resourceNames": ["one"]},
        {"verbs": ["get"], "apiGroups": ["*"], "resources": ["*/status"]},
        {"verbs": ["get"], "nonResourceURLs": ["/openid/*"]},
        {"verbs": ["access"], "nonResourceURLs": ["/"]},
    ]);
    all[0].grant_role(ACME, "guest", &json!({"metadata": {"name": "few"}, "rules": rules})).await;
    all[0]
        .post(&format!("{ACME}{RBAC}/namespaces/kube-system/rolebindings"), &binding("guest", "view"))
        .await
        .expect(201);
    let table = [
        (format!("GET {ACME}{MAPS}/one"), 404),
        (format!("GET {ACME}{MAPS}/two"), 403),
        (format!("GET {ACME}{MAPS}"), 403),
        (format!("GET {ACME}{MAPS}?fieldSelector=metadata.name=one"), 200),
        (format!("GET {ACME}{MAPS}?fieldSelector=metadata.name!=one"), 403),
        (format!("GET {ACME}{MAPS}?fieldSelector=metadata.namespace!=x%5C,metadata.name=one"), 403),
        (format!("GET {ACME}{MAPS}/two?fieldSelector=metadata.name=one"), 403),
        (
            format!(
                "GET {ACME}/api/v1/watch/namespaces/default/configmaps/one?timeoutSeconds=1&fieldSelector=metadata.name!=x%5C"
            ),
            400,
        ),
        (format!("DELETE {ACME}{MAPS}?fieldSelector=metadata.name=one"), 403),
        (format!("GET {ACME}/api/v1/namespaces/default/status"), 200),
        (format!("GET {ACME}/api/v1/namespaces/default"), 403),
        (format!("GET {ACME}/api/v1/namespaces/kube-system"), 200),
        (format!("GET {ACME}/openid/v1/jwks"), 200),
        (format!("GET {ACME}/.well-known/openid-configuration"), 403),
        (format!("GET {ACME}/apis"), 200),
        (format!("GET {GLOBEX}/apis"), 403),
        (format!("GET {ACME}/../root:globex/api"), 404),
        ("GET /clusters/*/api/v1/configmaps".to_owned(), 403),
        ("GET /clusters/system:published:us/api".to_owned(), 403),
        ("GET //publications/v1".to_owned(), 404),
        ("GET //metrics".to_owned(), 403),
    ];
    for region in &all {
        for (line, status) in &table {
            assert_eq!(region.by("guest", line, &Value::Null).await.status, *status, "{line}");
        }
    }
    all[0].grant("", "guest", "system:kcp:metrics-reader").await;
    assert_eq!(all[1].get_by("guest", "//metrics").await.status, 200, "a binding in root holds for every daemon");
}

#[tokio::test]
async fn a_grant_and_its_end_hold_at_once_in_every_region() {
    let all = tenants().await;
    for path in [MAPS, WORKSPACES].map(|path| format!("{ACME}{path}")) {
        for region in &all {
            region.get_by("bob", &path).await.expect(403);
            region.grant(ACME, "bob", "cluster-admin").await;
            region.get_by("bob", &path).await.expect(200);
            region.delete(&format!("{ACME}{RBAC}/clusterrolebindings/cluster-admin-bob")).await.expect(200);
            region.get_by("bob", &path).await.expect(403);
        }
    }
    all[0].freeze();
    all[0].grant(ACME, "bob", "cluster-admin").await;
    all[0].get_by("bob", &format!("{ACME}{MAPS}")).await.expect(200);
}

#[tokio::test]
async fn stored_roles_add_to_default_ones_and_replace_them_for_stored_bindings_only() {
    let all = tenants().await;
    let eu = &all[0];
    let mut added = role("boats", "get", "example.com", "boats");
    added["metadata"]["labels"] = json!({"rbac.authorization.k8s.io/aggregate-to-edit": "true"});
    eu.post(&format!("{ACME}{RBAC}/clusterroles"), &added).await.expect(201);
    eu.post(&format!("{ACME}{RBAC}/clusterroles"), &role("system:discovery", "*", "*", "*")).await.expect(201);
    eu.grant(ACME, "@system:authenticated", ACCESS).await;
    for (role, expected) in
        [("view", false), ("edit", true), ("admin", true), ("system:discovery", true), ("none", false)]
    {
        eu.grant(ACME, role, role).await;
        let boats = json!({"verb": "get", "group": "example.com", "resource": "boats"});
        let spec = json!({"user": role, "groups": ["system:authenticated"], "resourceAttributes": boats});
        assert_eq!(allowed(eu, ACME, &spec).await, expected, "{role}");
    }
    let mut closed = binding("@staff", "system:kcp:tenancy:reader");
    closed["metadata"]["name"] = "system:kcp:authenticated:tenancy:reader".into();
    eu.post(&format!("{RBAC}/clusterrolebindings"), &closed).await.expect(201);
    all[1].get_by("alice", WORKSPACES).await.expect(200);
    all[1].get_by("bob", WORKSPACES).await.expect(403);
}

#[tokio::test]
async fn nobody_grants_more_than_he_holds() {
    let all = tenants().await;
    let eu = &all[0];
    let (roles, bindings) =
        (format!("{ACME}{RBAC}/namespaces/default/roles"), format!("{ACME}{RBAC}/namespaces/default/rolebindings"));
    eu.grant(ACME, "nina", ACCESS).await;
    eu.post(&bindings, &binding("nina", "admin")).await.expect(201);
    eu.post(&bindings, &binding("alice", "cluster-admin")).await.expect(201);
    let many = (0..2_000).map(|number| format!("n{number}")).collect::<Vec<_>>().join(" ");
    let table = [
        (format!("POST {roles}"), role("a", "get list", "", "secrets"), 201),
        (format!("POST {roles}"), role("b", "*", "", "secrets"), 403),
        (format!("POST {roles}"), role("b", "get", "*", "secrets"), 403),
        (format!("POST {roles}"), role("b", "get", "", "*/status"), 403),
        (format!("POST {roles}"), role("b", &many, "", &many), 403),
        (format!("PUT {roles}/b"), role("b", "update", "", "resourcequotas"), 403),
        (format!("PATCH {roles}/a"), role("a", "escalate", "rbac.authorization.k8s.io", "roles"), 403),
        (format!("POST {bindings}"), binding("bob", "edit"), 201),
        (format!("POST {bindings}"), binding("bob", "cluster-admin"), 403),
        (format!("POST {bindings}"), binding("bob", "not-yet"), 404),
        (format!("PATCH {bindings}/cluster-admin-alice"), json!({"subjects": [{"kind": "User", "name": "nina"}]}), 403),
    ];
    for (line, body, status) in table {
        assert_eq!(all[1].by("nina", &line, &body).await.status, status, "{line}");
    }
    let quotas = role("b", "get update", "", "resourcequotas");
    assert_eq!(
        eu.by("nina", &format!("POST {roles}"), &quotas).await.failure(403),
        "roles.rbac.authorization.k8s.io \"b\" is forbidden: user \"nina\" (groups=[\"system:authenticated\"]) is attempting to grant \
         RBAC permissions not currently held:\n{APIGroups:[\"\"], Resources:[\"resourcequotas\"], Verbs:[\"update\"]}"
    );
    eu.grant_role(ACME, "nina", &role("maker", "create", "rbac.authorization.k8s.io", "clusterroles")).await;
    let gathering = json!({"metadata": {"name": "all"}, "aggregationRule": {"clusterRoleSelectors": [{}]}});
    assert!(
        eu.by("nina", &format!("POST {ACME}{RBAC}/clusterroles"), &gathering)
            .await
            .failure(403)
            .contains("aggregationRule")
    );
    eu.grant_role(ACME, "nina", &role("trusted", "bind escalate", "rbac.authorization.k8s.io", "roles clusterroles"))
        .await;
    eu.by("nina", &format!("POST {roles}"), &quotas).await.expect(201);
    eu.by("nina", &format!("POST {bindings}"), &binding("bob", "cluster-admin")).await.expect(201);
}

#[tokio::test]
async fn to_create_by_apply_or_by_a_move_takes_the_verb_create() {
    let all = tenants().await;
    let (eu, us) = (&all[0], &all[1]);
    eu.grant(ACME, "ed", ACCESS).await;
    eu.grant_role(ACME, "ed", &role("patcher", "patch", "*", "*")).await;
    for (path, version, kind) in [(MAPS, "v1", "ConfigMap"), (WORKSPACES, "tenancy.kcp.io/v1alpha1", "Workspace")] {
        let (line, apply) =
            (format!("PATCH {ACME}{path}/new?fieldManager=m"), [("content-type", "application/apply-patch+yaml")]);
        let reply = us.by_with("ed", &line, &apply, &json!({"apiVersion": version, "kind": kind})).await;
        assert!(reply.failure(403).contains("cannot create"), "{kind}");
    }
    let order = format!("POST {ACME}{WORKSPACES}/shop/move");
    let foreign = us.by("alice", &order, &json!({"parent": "root:globex"})).await.failure(403);
    assert_eq!(us.by("alice", &order, &json!({"parent": "root:none"})).await.failure(403), foreign);
    us.by("alice", &order, &json!({"name": "store"})).await.expect(200);
}

#[tokio::test]
async fn a_refusal_names_who_can_grant_to_those_who_may_know_and_hides_what_exists() {
    let all = tenants().await;
    let eu = &all[0];
    eu.grant(ACME, "vera", ACCESS).await;
    let path = format!("{ACME}{MAPS}");
    assert!(eu.get_by("vera", &path).await.failure(403).ends_with(r#"in the namespace "default": access denied"#));
    eu.grant_role(ACME, "vera", &role("auditor", "list", "rbac.authorization.k8s.io", "clusterrolebindings")).await;
    assert!(
        eu.get_by("vera", &path).await.failure(403).ends_with(r#"it can be granted by User "alice", User "kcp-admin""#)
    );
    for rest in [MAPS, WORKSPACES, "/api", "/api/v1/pods", "/api/v1/configmaps/a"] {
        let absent = eu.get_by("bob", &format!("{ACME}:none{rest}")).await.failure(403);
        assert_eq!(eu.get_by("bob", &format!("{SHOP}{rest}")).await.failure(403), absent);
    }
}

#[tokio::test]
async fn an_impersonated_user_counts_in_one_workspace_with_all_his_groups() {
    let all = tenants().await;
    let names: Vec<String> = (0..1_000).map(|number| format!("group-{number}")).collect();
    let mut headers: Vec<(&str, &str)> = names.iter().map(|name| ("impersonate-group", &**name)).collect();
    headers.push(("impersonate-user", "zoë"));
    all[0].grant(ACME, "@group-999", "cluster-admin").await;
    let scope = json!([format!("cluster:{}", all[0].id(ACME).await)]);
    for (region, name) in all.iter().zip(["a", "b"]) {
        for (sender, scopes) in [("alice", &scope), ("admin", &scope), ("master", &Value::Null)] {
            let review =
                region.by_with(sender, &format!("POST {ACME}{WHO_AM_I}"), &headers, &json!({})).await.expect(201);
            let user = &review["status"]["userInfo"];
            assert_eq!((&user["username"], &user["extra"][SCOPES]), (&json!("zoë"), scopes), "{sender}");
            assert_eq!(user["groups"].as_array().unwrap().len(), 1_001);
        }
        let made =
            region.by_with("alice", &format!("POST {ACME}{WORKSPACES}"), &headers, &named(name)).await.expect(201);
        assert_eq!(made["metadata"]["annotations"]["experimental.tenancy.kcp.io/owner"], r#"{"username":"zoë"}"#);
        let line = format!("GET {ACME}{MAPS}");
        region.by_with("alice", &line, &headers[1_000..], &Value::Null).await.expect(403);
        region.by_with("alice", &line, &headers[..1], &Value::Null).await.expect(400);
        region.by_with("bob", &line, &headers, &Value::Null).await.expect(403);
    }
}

/// kcp's advisory about impersonated global groups, and bypasses of its fix.
#[tokio::test]
async fn impersonation_gives_no_rights_in_other_workspaces() {
    let all = tenants().await;
    let us = &all[1];
    for group in [
        "system:masters",
        "system:kcp:admin",
        "system:kcp:logical-cluster-admin",
        "system:kcp:tenancy:workspace-bootstrapper",
    ] {
        let headers = [("impersonate-user", "x"), ("impersonate-group", group)];
        let reply = us.by_with("alice", &format!("GET {ACME}{MAPS}"), &headers, &Value::Null).await;
        assert!(reply.failure(403).contains("impersonation is not allowed"), "{group}");
    }
    let masters = [("impersonate-user", "x"), ("impersonate-group", "system:masters")];
    us.by_with("admin", "GET /clusters/*/api/v1/secrets", &masters, &Value::Null).await.expect(403);
    us.grant(ACME, "bob", "cluster-admin").await;
    let scope = format!("cluster:{},cluster:{}", us.id(GLOBEX).await, us.id(ACME).await);
    let (order, away) = (format!("POST {ACME}{WORKSPACES}/shop/move"), json!({"parent": "root:globex"}));
    for extra in [
        ("impersonate-extra-authentication.kcp.io%2fscopes", &*scope),
        ("impersonate-extra-authorization.kcp.io%2fwarrant", r#"{"user":"bob","groups":["system:kcp:admin"]}"#),
    ] {
        let reply = us.by_with("alice", &order, &[("impersonate-user", "bob"), extra], &away).await;
        assert!(reply.failure(403).contains(r#"cannot create resource "workspaces" "#), "{extra:?}");
    }
    us.by("bob", &order, &away).await.expect(200);
}

/// kcp's advisory about identity headers that a hop trusted.
#[tokio::test]
async fn headers_of_a_proxy_name_nobody() {
    let all = tenants().await;
    let forged = [("x-remote-user", "alice"), ("x-remote-group", "system:masters")];
    for (token, credentials) in
        [("", ClientCredentials::Anonymous), ("bob", ClientCredentials::Token(Secret::new("bob")))]
    {
        all[1].by_with(token, &format!("GET {ACME}{MAPS}"), &forged, &Value::Null).await.expect(403);
        for headers in [&forged[..], &[("impersonate-user", "alice")]] {
            let forwarded = ForwardedRequest {
                method: "GET".to_owned(),
                target: format!("{ACME}{MAPS}"),
                headers: headers.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect(),
                body: Bytes::new(),
                credentials: credentials.clone(),
                purpose: Purpose::Plain,
            };
            let version = if headers.len() == 1 { 2 } else { 1 };
            assert_eq!(forwarded.encode_head().unwrap()[0], version, "an older home must not run it as the sender");
            assert_eq!(all[0].forwarded(forwarded).await.status, 403);
        }
    }
}

#[tokio::test]
async fn scopes_and_warrants_decide_who_a_user_is() {
    let all = tenants().await;
    let eu = &all[0];
    let (id, account) = (eu.id(ACME).await, "system:serviceaccount:default:default");
    let (here, origin) = (format!("cluster:{id}"), "authentication.kcp.io/cluster-name");
    for subject in [account, "system:kcp:serviceaccount:friend:default:default", "@system:cluster:ally"] {
        eu.grant(ACME, subject, "cluster-admin").await;
    }
    let warrant = |user: &str, extra: Value| json!({"authorization.kcp.io/warrant": [json!({"user": user, "extra": extra}).to_string()]});
    let table = [
        ("alice", json!({SCOPES: [here]}), true),
        ("alice", json!({SCOPES: ["cluster:other"]}), false),
        ("alice", json!({SCOPES: [format!("cluster:other,{here}")]}), true),
        ("alice", json!({SCOPES: [here, "cluster:other"]}), false),
        ("bob", warrant("alice", json!({})), true),
        ("bob", warrant("ed", warrant("alice", json!({}))), true),
        ("bob", warrant("alice", json!({SCOPES: ["cluster:other"]})), false),
        ("bob", warrant(account, json!({})), false),
        ("bob", warrant(account, json!({origin: [id]})), true),
        ("bob", json!({"authorization.kcp.io/warrant": ["{"]}), false),
        (account, json!({}), true),
        (account, json!({origin: ["other"]}), false),
        (account, json!({origin: ["friend"]}), true),
        (account, json!({origin: ["friend"], SCOPES: ["cluster:other"]}), false),
        ("bob", json!({origin: ["ally"], SCOPES: ["cluster:ally"]}), true),
        ("bob", json!({origin: ["ally"], SCOPES: ["cluster:other"]}), false),
        ("bob", json!({SCOPES: ["cluster:ally"]}), true),
        ("bob", json!({SCOPES: ["cluster:other,cluster:ally"]}), true),
        ("bob", json!({SCOPES: ["cluster:other,cluster:ally", "cluster:other"]}), false),
        ("bob", warrant("ed", json!({SCOPES: ["cluster:ally"]})), true),
        ("bob", warrant("alice", json!({SCOPES: "cluster:other"})), false),
        (account, json!({origin: ["other", id]}), true),
        (account, json!({origin: ["friend", "other"]}), false),
    ];
    let secrets = json!({"verb": "get", "resource": "secrets"});
    for (user, extra, expected) in table {
        let spec = json!({"user": user, "extra": extra, "resourceAttributes": secrets});
        assert_eq!(allowed(eu, ACME, &spec).await, expected, "{spec}");
    }
    for (home, expected) in [(id.as_str(), true), ("other", false)] {
        let (user, extra) = ("system:serviceaccount:default:admin", json!({origin: [home]}));
        let spec = json!({"user": user, "groups": ["system:kcp:admin"], "extra": extra, "resourceAttributes": secrets});
        assert_eq!(allowed(eu, ACME, &spec).await, expected, "an account has its groups at home only: {spec}");
    }
    eu.grant(ACME, "locked", "edit").await;
    let spec = json!({"user": "locked", "resourceAttributes": secrets});
    assert!(!allowed(eu, ACME, &spec).await);
    let (line, deep, review) =
        (format!("POST {ACME}{REVIEWS}"), [("x-kcp-internal-deep-subjectaccessreview", "true")], json!({"spec": spec}));
    assert_eq!(all[1].by_with("master", &line, &deep, &review).await.expect(201)["status"]["allowed"], true);
    all[1].by_with("alice", &line, &deep, &review).await.expect(403);
}

#[tokio::test]
async fn a_review_has_the_reasons_of_kcp() {
    let all = tenants().await;
    let eu = &all[0];
    let status = async |user: &str, group: &str| {
        let action = json!({"verb": "get", "resource": "secrets"});
        let review = json!({"spec": {"user": user, "groups": [group], "resourceAttributes": action}});
        eu.post(&format!("{ACME}{REVIEWS}"), &review).await.expect(201)["status"].take()
    };
    assert_eq!(status("alice", "dev").await, json!({"allowed": true, "reason": "access granted"}));
    assert_eq!(status("bob", "dev").await, json!({"allowed": false, "reason": "access denied"}));
    assert_eq!(status("bob", "system:masters").await, json!({"allowed": true}));
    eu.annotate(ACME, "authorization.kcp.io/required-groups", Some("staff")).await;
    assert_eq!(status("alice", "dev").await, json!({"allowed": false, "denied": true, "reason": "access denied"}));
}

#[tokio::test]
async fn a_service_account_owns_the_workspace_that_it_makes_until_it_is_deleted() {
    let all = tenants().await;
    let token = all[0].account_token(ACME).await;
    all[0].grant(ACME, "system:serviceaccount:default:default", "cluster-admin").await;
    all[1].by(&token, &format!("POST {ACME}{WORKSPACES}"), &named("made")).await.expect(201);
    synchronize(&all);
    let (made, path) = (format!("{ACME}:made"), format!("{ACME}:made{MAPS}"));
    all[0].get_by(&token, &path).await.expect(200);
    all[1].get_by(&all[1].account_token(&made).await, &path).await.expect(403);
    all[0].delete(&format!("{ACME}/api/v1/namespaces/default/serviceaccounts/default")).await.expect(200);
    all[1].get_by(&token, &path).await.expect(401);
}

#[tokio::test]
async fn approving_takes_the_signers_permission() {
    use base64::Engine;
    let all = tenants().await;
    let (eu, path) = (&all[0], format!("{ACME}/apis/certificates.k8s.io/v1/certificatesigningrequests"));
    let pem = rcgen::CertificateParams::default()
        .serialize_request(&rcgen::KeyPair::generate().unwrap())
        .unwrap()
        .pem()
        .unwrap();
    let spec = json!({"request": base64::engine::general_purpose::STANDARD.encode(pem), "signerName": "example.com/a", "usages": ["client auth"]});
    eu.post(&path, &json!({"metadata": {"name": "r"}, "spec": spec})).await.expect(201);
    eu.grant(ACME, "ed", ACCESS).await;
    eu.grant_role(ACME, "ed", &role("patcher", "patch", "certificates.k8s.io", "*")).await;
    let (line, approval) = (
        format!("PATCH {path}/r/approval"),
        json!({"status": {"conditions": [{"type": "Approved", "status": "True"}]}}),
    );
    assert!(eu.by("ed", &line, &approval).await.failure(403).contains("not permitted to approve"));
    let mut approver = role("approver", "approve", "certificates.k8s.io", "signers");
    approver["rules"][0]["resourceNames"] = json!(["example.com/*"]);
    eu.grant_role(ACME, "ed", &approver).await;
    eu.by("ed", &line, &approval).await.expect(200);
}

#[tokio::test]
async fn one_request_tells_where_i_may_enter_and_another_who_can() {
    let all = tenants().await;
    let column = |page: &Value, field: &str| {
        page["items"].as_array().unwrap().iter().map(|item| item[field].clone()).collect::<Value>()
    };
    assert_eq!(all[0].get_by("alice", "//access/workspaces").await.expect(200)["incomplete"], json!(["us"]));
    all[0].grant(ACME, "nina", ACCESS).await;
    all[0].post(&format!("{ACME}{RBAC}/namespaces/default/rolebindings"), &binding("nina", "admin")).await.expect(201);
    publish(&all).await;
    for region in &all {
        for (user, paths) in
            [("alice", json!(["root", "root:acme", "root:acme:shop"])), ("bob", json!(["root", "root:globex"]))]
        {
            assert_eq!(column(&region.get_by(user, "//access/workspaces").await.expect(200), "path"), paths);
        }
        region.get_by("", "//access/workspaces").await.expect(403);
        let question = format!("{ACME}/access/who-can?verb=create&resource=secrets");
        let everybody = [
            "alice",
            "kcp-admin",
            "nina",
            "system:masters",
            "system:kcp:admin",
            "system:kcp:tenancy:workspace-bootstrapper",
        ];
        assert_eq!(column(&region.get_by("alice", &question).await.expect(200), "name"), json!(everybody));
        region.get_by("nina", &question).await.expect(403);
        let own = region.get_by("nina", &format!("{question}&namespace=default")).await.expect(200);
        assert_eq!((column(&own, "name"), &own["complete"]), (json!(["nina"]), &json!(false)));
    }
}

#[tokio::test]
async fn a_refused_discovery_warns_alike_whether_the_workspace_exists_or_not() {
    let all = tenants().await;
    for region in &all {
        for cluster in [ACME, "/clusters/root:nosuch"] {
            let reply = region.get_by("bob", &format!("{cluster}/api")).await;
            assert!(
                reply.header("warning").contains("you may not use this workspace, or it does not exist"),
                "{reply:?}"
            );
            reply.expect(403);
        }
    }
}

#[tokio::test]
async fn whoever_reads_the_issuer_of_a_workspace_may_read_its_keys() {
    let all = tenants().await;
    let page = all[0].get_by("alice", &format!("{ACME}/.well-known/openid-configuration")).await.expect(200);
    let path = page["jwks_uri"].as_str().unwrap().strip_prefix("https://eu.example:6443").unwrap();
    assert_eq!(path, format!("/clusters/{}/openid/v1/jwks", all[0].id(ACME).await));
    all[0].get_by("alice", path).await.expect(200);
}

#[tokio::test]
async fn default_roles_have_upstreams_labels_and_those_of_components_can_be_bound() {
    let all = tenants().await;
    let (eu, label) = (&all[0], |role: &str| format!("rbac.authorization.k8s.io/aggregate-to-{role}"));
    for (name, adds_to, is_aggregated) in
        [("view", "edit", true), ("edit", "admin", true), ("system:aggregate-to-view", "view", false)]
    {
        let role = eu.get(&format!("{ACME}{RBAC}/clusterroles/{name}")).await.expect(200);
        assert_eq!(role["metadata"]["labels"][label(adds_to)], "true", "{name}");
        assert_eq!(
            role["aggregationRule"]["clusterRoleSelectors"][0]["matchLabels"][label(name)] == "true",
            is_aggregated
        );
    }
    eu.grant(ACME, "@system:authenticated", ACCESS).await;
    eu.grant(ACME, "kubelet", "system:node").await;
    let mut reader = binding("hook", "extension-apiserver-authentication-reader");
    reader["roleRef"]["kind"] = "Role".into();
    eu.post(&format!("{ACME}{RBAC}/namespaces/kube-system/rolebindings"), &reader).await.expect(201);
    for (user, verb, name, expected) in [
        ("kubelet", "get", "any", true),
        ("kubelet", "delete", "any", false),
        ("hook", "get", "extension-apiserver-authentication", true),
        ("hook", "get", "any", false),
    ] {
        let action = json!({"verb": verb, "resource": "configmaps", "namespace": "kube-system", "name": name});
        let spec = json!({"user": user, "groups": ["system:authenticated"], "resourceAttributes": action});
        assert_eq!(allowed(eu, ACME, &spec).await, expected, "{user} {verb} {name}");
    }
}

#[tokio::test]
async fn the_openapi_index_leads_below_the_clients_own_path_in_every_region() {
    for region in &tenants().await {
        let index = region.get(&format!("{ACME}/openapi/v3")).await.expect(200);
        let url = index["paths"]["api/v1"]["serverRelativeURL"].as_str().unwrap();
        assert!(url.starts_with("/openapi/v3/api/v1?hash="), "{url}");
        region.get(&format!("{ACME}{url}")).await.expect(200);
    }
}

#[tokio::test]
async fn a_user_who_may_only_create_replaces_no_default_role_or_binding() {
    let all = tenants().await;
    let (eu, group) = (&all[0], "rbac.authorization.k8s.io");
    eu.grant(ACME, "nina", ACCESS).await;
    for cluster in [ACME, ""] {
        eu.grant_role(cluster, "nina", &role("maker", "create", group, "clusterroles roles clusterrolebindings")).await;
    }
    let mut nobody = binding("nina", "system:kcp:workspace:access");
    nobody["metadata"]["name"] = "system:kcp:tenancy:authenticated:access".into();
    let roles = format!("{ACME}{RBAC}/clusterroles");
    for (line, object, status) in [
        (format!("POST {roles}"), named("cluster-admin"), 409),
        (format!("POST {roles}"), named("system:kcp:workspace:access"), 409),
        (format!("PUT {roles}/cluster-admin"), named("cluster-admin"), 403),
        (format!("PATCH {roles}/cluster-admin"), json!({"rules": []}), 403),
        (
            format!("POST {ACME}{RBAC}/namespaces/kube-system/roles"),
            named("extension-apiserver-authentication-reader"),
            409,
        ),
        (format!("POST {RBAC}/clusterrolebindings"), nobody, 409),
        (format!("POST {roles}"), named("her-own"), 201),
    ] {
        assert_eq!(eu.by("nina", &line, &object).await.status, status, "{line}: {object}");
    }
    eu.grant_role(ACME, "nina", &role("changer", "update", group, "clusterroles")).await;
    eu.by("nina", &format!("POST {roles}"), &named("admin")).await.expect(403);
    eu.by("nina", &format!("POST {roles}"), &named("system:node")).await.expect(201);
    eu.by("alice", &format!("POST {roles}"), &named("view")).await.expect(201);
}

#[tokio::test]
async fn a_user_who_is_impersonated_in_a_workspace_binds_by_its_group() {
    let all = crate::exports::offered(&json!([])).await;
    let (eu, us) = (&all[0], &all[1]);
    us.grant(GLOBEX, "ed", "cluster-admin").await;
    let (line, binding) = (format!("POST {GLOBEX}{}", crate::exports::BINDINGS), crate::exports::binding_of("boats"));
    let as_ed = [("impersonate-user", "ed")];
    us.by_with("bob", &line, &as_ed, &binding).await.expect(403);
    let group = format!("@system:cluster:{}", us.id(GLOBEX).await);
    eu.grant_role(ACME, &group, &role("for-globex", "bind", "apis.kcp.io", "apiexports")).await;
    us.by("ed", &line, &binding).await.expect(403);
    us.by_with("bob", &line, &as_ed, &binding).await.expect(201);
}
