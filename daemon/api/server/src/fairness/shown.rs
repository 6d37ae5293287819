//! Presents the fairness settings as FlowSchemas and PriorityLevelConfigurations. Annotations hold the settings for
//! which those kinds have no field.

use hanse_store::key::Key;
use serde_json::{Value, json};

use super::Shares;
use super::class::{Level, SEATS};
use super::flow::USER_QUEUED_MAX;
use hanse_api_authn::user::{KCP_ADMIN, MASTERS};
use hanse_api_kinds::flow_control::{GROUP, LEVELS, SCHEMAS, cluster};

impl Shares {
    /// The objects, for [`SystemObjects`](hanse_api_workspace::system_objects::SystemObjects) to store.
    #[must_use]
    pub fn objects(&self) -> Vec<(Key, Value)> {
        let levels = [
            json!({"metadata": {"name": "exempt"}, "spec": {"type": "Exempt"}}),
            self.level("leader-election", Level::Lease, "Requests for one Lease."),
            self.level("catch-all", Level::Ordinary, "Requests that this daemon answers."),
            self.level(
                "forwarded",
                Level::Forwarded,
                "Whatever their FlowSchema: requests on their way to another region, or outside workspaces.",
            ),
            self.level(
                "nested",
                Level::Nested,
                "Whatever their FlowSchema: another region's part in a write of a Workspace.",
            ),
        ];
        let objects = levels.map(|level| (LEVELS, level)).into_iter().chain(schemas().map(|schema| (SCHEMAS, schema)));
        let key = |plural: &str, object: &Value| {
            Key::new(&format!("{plural}.{GROUP}"), &cluster(), "", object["metadata"]["name"].as_str()?).ok()
        };
        objects.filter_map(|(plural, object)| Some((key(plural, &object)?, object))).collect()
    }

    fn level(&self, name: &str, level: Level, about: &str) -> Value {
        let annotations = json!({
            "kubernetes.io/description": about,
            "hanse.dev/workspace-requests-max": self.workspace_requests_max.to_string(),
            "hanse.dev/workspace-watches-max": self.workspace_watches_max.to_string(),
            "hanse.dev/workspace-cpu-percent": self.workspace_cpu_percent.to_string(),
            "hanse.dev/user-requests-max": self.user_requests_max.to_string(),
            "hanse.dev/user-watches-max": self.user_watches_max.to_string(),
        });
        let limited = json!({
            "nominalConcurrencyShares": SEATS[level as usize], "lendablePercent": 0, "borrowingLimitPercent": 0,
            "limitResponse": {"type": "Queue", "queuing": {"handSize": 1, "queueLengthLimit": USER_QUEUED_MAX}},
        });
        json!({"metadata": {"name": name, "annotations": annotations}, "spec": {"type": "Limited", "limited": limited}})
    }
}

/// The FlowSchemas that describe the classification in `class`.
fn schemas() -> [Value; 4] {
    let on = |verbs: &[&str], group: &str, resource: &str| json!([{"verbs": verbs, "apiGroups": [group], "resources": [resource], "clusterScope": true, "namespaces": ["*"]}]);
    let all = json!({"resourceRules": on(&["*"], "*", "*"), "nonResourceRules": [{"verbs": ["*"], "nonResourceURLs": ["*"]}]});
    let probes = ["/healthz", "/healthz/*", "/livez", "/livez/*", "/readyz", "/readyz/*"];
    let leases = on(&["get", "create", "update", "patch"], "coordination.k8s.io", "leases");
    [
        ("exempt", "exempt", 1, &[MASTERS, KCP_ADMIN][..], all.clone()),
        ("probes", "exempt", 2, &["*"], json!({"nonResourceRules": [{"verbs": ["get"], "nonResourceURLs": probes}]})),
        ("leader-election", "leader-election", 100, &["*"], json!({"resourceRules": leases})),
        ("catch-all", "catch-all", 10_000, &["*"], all),
    ]
    .map(|(name, level, precedence, groups, mut rule)| {
        rule["subjects"] = groups.iter().map(|name| json!({"kind": "Group", "group": {"name": name}})).collect();
        let mut spec =
            json!({"priorityLevelConfiguration": {"name": level}, "matchingPrecedence": precedence, "rules": [rule]});
        if level != "exempt" {
            spec["distinguisherMethod"] = json!({"type": "ByUser"});
        }
        json!({"metadata": {"name": name}, "spec": spec})
    })
}
