//! Two organizations in two regions, and requests as their users. Each user's token is the user's name.

use std::sync::Arc;
use std::time::Duration;

use hanse_api_http::limits::WorkspaceLimits;
use hanse_api_publication::mirror::PublicationMirror;
use hanse_api_server::fairness::Shares;
use hanse_api_workspace::system_objects::SystemObjects;
use hanse_base::random::SystemRandom;
use hanse_store::home::Home;
use serde_json::{Value, json};

use crate::fixture::{Region, Reply, regions, synchronize};

pub(crate) const RBAC: &str = "/apis/rbac.authorization.k8s.io/v1";
pub(crate) const WORKSPACES: &str = "/apis/tenancy.kcp.io/v1alpha1/workspaces";
pub(crate) const CLUSTER: &str = "/apis/core.kcp.io/v1alpha1/logicalclusters/cluster";
pub(crate) const ACCESS: &str = "system:kcp:workspace:access";
/// In `eu`; alice is its administrator.
pub(crate) const ACME: &str = "/clusters/root:acme";
/// In `us`; alice has made it.
pub(crate) const SHOP: &str = "/clusters/root:acme:shop";
/// In `us`; bob is its administrator.
pub(crate) const GLOBEX: &str = "/clusters/root:globex";

/// The regions `eu` and `us` with these workspaces.
pub(crate) async fn tenants() -> Vec<Region> {
    let all = regions(&["eu", "us"]);
    for (region, name, owner) in [(&all[0], "acme", "alice"), (&all[1], "globex", "bob")] {
        region.post(WORKSPACES, &named(name)).await.expect(201);
        region.grant(&format!("/clusters/root:{name}"), owner, "cluster-admin").await;
    }
    synchronize(&all);
    all[1].by("alice", &format!("POST {ACME}{WORKSPACES}"), &named("shop")).await.expect(201);
    synchronize(&all);
    all
}

/// Brings every region's publications to all others.
pub(crate) async fn publish(regions: &[Region]) {
    for from in regions {
        for to in regions.iter().filter(|to| !Arc::ptr_eq(&to.home, &from.home)) {
            follower(to, from).step(Duration::ZERO).await.unwrap();
        }
    }
}

/// Runs the system object writers of all regions, and exchanges their publications.
pub(crate) async fn settle(regions: &[Region]) {
    for _ in 0..3 {
        for region in regions {
            let mut objects = SystemObjects::new(
                region.home.clone(),
                region.clock.clone(),
                Arc::new(SystemRandom),
                Shares::default().objects(),
                region.api.authenticator().issuer(),
            );
            assert_eq!(objects.step().await, Ok(true));
        }
        publish(regions).await;
    }
}

pub(crate) fn follower(to: &Region, from: &Region) -> PublicationMirror {
    let limits = WorkspaceLimits { copy_age_max: Duration::from_secs(3600), ..WorkspaceLimits::default() };
    PublicationMirror::new(to.link.clone(), to.clock.clone(), from.home.group().clone(), limits)
}

pub(crate) fn named(name: &str) -> Value {
    json!({"metadata": {"name": name}})
}

/// A binding to a ClusterRole, named `<role>-<subject>`. A subject that begins with `@` is a group.
pub(crate) fn binding(subject: &str, role: &str) -> Value {
    let (kind, name) = subject.strip_prefix('@').map_or(("User", subject), |group| ("Group", group));
    json!({
        "metadata": {"name": format!("{role}-{name}")},
        "subjects": [{"kind": kind, "name": name}],
        "roleRef": {"kind": "ClusterRole", "name": role},
    })
}

/// A role with one rule; its lists are divided by spaces.
pub(crate) fn role(name: &str, verbs: &str, group: &str, resources: &str) -> Value {
    let words = |text: &str| json!(text.split(' ').collect::<Vec<_>>());
    json!({"metadata": {"name": name}, "rules": [{"verbs": words(verbs), "apiGroups": [group], "resources": words(resources)}]})
}

impl Region {
    /// A request with a token. A PATCH is a merge patch.
    pub(crate) async fn by(&self, token: &str, line: &str, body: &Value) -> Reply {
        self.by_with(token, line, &[], body).await
    }

    pub(crate) async fn by_with(&self, token: &str, line: &str, more: &[(&str, &str)], body: &Value) -> Reply {
        let bearer = if token.is_empty() { String::new() } else { format!("Bearer {token}") };
        let media_type = if line.starts_with("PATCH") { "application/merge-patch+json" } else { "" };
        let headers = [more, &[("authorization", &bearer), ("content-type", media_type)]].concat();
        self.send(line, &headers, if body.is_null() { String::new() } else { body.to_string() }).await
    }

    pub(crate) async fn get_by(&self, token: &str, path: &str) -> Reply {
        self.by(token, &format!("GET {path}"), &Value::Null).await
    }

    pub(crate) async fn grant(&self, cluster: &str, subject: &str, role: &str) {
        self.post(&format!("{cluster}{RBAC}/clusterrolebindings"), &binding(subject, role)).await.expect(201);
    }

    /// Stores a ClusterRole and binds it.
    pub(crate) async fn grant_role(&self, cluster: &str, subject: &str, role: &Value) {
        self.post(&format!("{cluster}{RBAC}/clusterroles"), role).await.expect(201);
        self.grant(cluster, subject, role["metadata"]["name"].as_str().unwrap()).await;
    }

    /// The id of a logical cluster.
    pub(crate) async fn id(&self, cluster: &str) -> String {
        let object = self.get(&format!("{cluster}{CLUSTER}")).await.expect(200);
        object["metadata"]["annotations"]["kcp.io/cluster"].as_str().unwrap().to_owned()
    }

    /// A token of the service account `default`.
    pub(crate) async fn account_token(&self, cluster: &str) -> String {
        let path = format!("{cluster}/api/v1/namespaces/default/serviceaccounts/default/token");
        self.post(&path, &json!({"spec": {}})).await.expect(201)["status"]["token"].as_str().unwrap().to_owned()
    }

    pub(crate) async fn annotate(&self, cluster: &str, key: &str, value: Option<&str>) -> Value {
        self.merge(&format!("{cluster}{CLUSTER}"), &json!({"metadata": {"annotations": {key: value}}}))
            .await
            .expect(200)
    }
}
