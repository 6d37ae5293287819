//! The server's own write rules, beyond the validation of a kind: the lifecycle of namespaces and logical clusters,
//! metadata that kcp reserves, and kinds that only the system writes.

use hanse_schema::kind::Kind;
use hanse_schema::metadata;
use hanse_store::key::{Key, NAMESPACES};
use hanse_store::txn::{Exceeded, Precondition, Refusal};
use serde_json::{Map, Value};

use crate::reserved_keys::is_reserved;
use crate::{agent_rules, kcp_rules, people_rules};
use hanse_api_authn::user::User;
use hanse_api_context::Context;
use hanse_api_http::status::{ApiError, Cause, Subject};
use hanse_api_kinds::crds::{CRDS, crd_of, is_crd};

/// Namespaces that are never deleted (upstream's admission plugin NamespaceLifecycle).
const IMMORTAL_NAMESPACES: [&str; 3] = ["default", "kube-system", "kube-public"];
/// The suffix of API groups reserved for kcp's kinds (kcp's admission plugin ReservedCRDGroups).
const RESERVED_GROUPS: &str = "apis.kcp.io";

/// The preconditions for creating an object, in the order in which upstream reports their errors.
pub fn create_preconditions(context: &Context<'_>, key: &Key) -> Result<Vec<Precondition>, ApiError> {
    let mut preconditions = vec![Precondition::ClusterLive(key.cluster())];
    if let Some(namespace) = namespace_key(context, key)? {
        preconditions.push(Precondition::Live(namespace));
    }
    if context.kind.schema().is_some() && context.kind.bound_as().is_none() {
        let crd = crd_of(&key.cluster(), &context.kind.group, &context.kind.plural);
        preconditions.push(Precondition::Live(crd.ok_or(ApiError::NoSuchPath)?));
    }
    preconditions.push(Precondition::Absent(key.clone()));
    Ok(preconditions)
}

fn namespace_key(context: &Context<'_>, key: &Key) -> Result<Option<Key>, ApiError> {
    if !context.kind.namespaced {
        return Ok(None);
    }
    let namespace = key.namespace();
    let found = Key::new(NAMESPACES, &key.cluster(), "", namespace).ok();
    found.map(Some).ok_or_else(|| ApiError::NotFound(Subject::new("", NAMESPACES, namespace)))
}

/// Translates a rejected transaction into upstream's error. The verb has already handled retryable rejections.
pub fn refused(context: &Context<'_>, key: &Key, refusal: Refusal) -> ApiError {
    let subject = || context.subject(key.name());
    match refusal {
        // Custom resources are deleted with their CRD.
        Refusal::Missing { what } if what.starts_with(CRDS) && context.kind.schema().is_some() => ApiError::NoSuchPath,
        Refusal::Deleting { what } if what.starts_with(CRDS) && context.kind.schema().is_some() => {
            let why = "create not allowed while custom resource definition is terminating";
            ApiError::forbidden(subject(), why.to_owned())
        }
        Refusal::Exists { .. } => ApiError::AlreadyExists(subject()),
        Refusal::Missing { .. } if key.namespace().is_empty() => ApiError::NotFound(subject()),
        Refusal::Missing { .. } => ApiError::NotFound(Subject::new("", NAMESPACES, key.namespace())),
        Refusal::Changed { .. } => modified(subject()),
        Refusal::Deleting { what } if what == key.cluster_str() => ApiError::forbidden(
            subject(),
            format!("unable to create new content in logical cluster {what} because it is being terminated"),
        ),
        Refusal::Deleting { .. } => terminating(subject(), key.namespace()),
        Refusal::NotHome { cluster } => ApiError::Unavailable(format!(
            "this group is not the home of the logical cluster {cluster}, please try again"
        )),
        Refusal::NotEmpty { what } => ApiError::Conflict(subject(), format!("{what} is not empty")),
        Refusal::Cycle { id } => ApiError::Conflict(subject(), format!("{id} would become its own ancestor")),
        Refusal::Malformed { why } | Refusal::Forbidden { why } => {
            ApiError::Internal(format!("the transaction was refused: {why}"))
        }
        Refusal::OverBudget(excess) => ApiError::OverLimit(subject(), excess.to_string()),
        Refusal::OverQuota { quota, exceeded } => ApiError::OverLimit(subject(), over_quota(&quota, &exceeded)),
    }
}

/// Removes duplicate owner references, as upstream does, so a controller that adds its own on every write changes
/// nothing. Returns the warning for the client. `when` is empty or [`AFTER_ADMISSION`].
pub fn single_owners(object: &mut Value, when: &str) -> Option<String> {
    let uids = metadata::single_owners(object);
    if uids.is_empty() {
        return None;
    }
    Some(format!(
        ".metadata.ownerReferences contains duplicate entries{when}; API server dedups owner references in 1.20+, and may \
         reject such requests as early as 1.24; please fix your requests; duplicate UID(s) observed: {}",
        uids.join(", ")
    ))
}

/// The warning's wording for duplicates that came from a patch or a webhook, not from the request body.
pub const AFTER_ADMISSION: &str = " after mutating admission happens";

/// The error for creating an object in a terminating namespace.
pub(crate) fn terminating(subject: Subject, namespace: &str) -> ApiError {
    ApiError::Forbidden(
        subject,
        format!("unable to create new content in namespace {namespace} because it is being terminated"),
        vec![Cause::new(
            "NamespaceTerminating",
            format!("namespace {namespace} is being terminated"),
            "metadata.namespace",
        )],
    )
}

/// `exceeded quota: q, requested: count/configmaps=1, used: count/configmaps=5, limited: count/configmaps=5`, as the quota
/// admission plugin words it. A transaction adds one object.
pub fn over_quota(quota: &str, exceeded: &[Exceeded]) -> String {
    let listed = |number: fn(&Exceeded) -> u64| {
        let items = exceeded.iter().map(|one| format!("{}={}", one.item, number(one)));
        items.collect::<Vec<_>>().join(",")
    };
    let (requested, used, limited) = (listed(|_| 1), listed(|one| one.used), listed(|one| one.limit));
    format!("exceeded quota: {quota}, requested: {requested}, used: {used}, limited: {limited}")
}

/// Upstream's 409 for an optimistic concurrency conflict.
pub fn modified(subject: Subject) -> ApiError {
    ApiError::Conflict(
        subject,
        "the object has been modified; please apply your changes to the latest version and try again".to_owned(),
    )
}

/// The error for an update without `resourceVersion` on a kind that requires one. Upstream shows the version as its
/// registry's number (0), and the resource's name in place of the kind's.
pub fn without_version(context: &Context<'_>, name: &str) -> ApiError {
    let why = "must be specified for an update";
    let cause = hanse_schema::cause::Cause::invalid_value("metadata.resourceVersion", Some(&Value::from(0)), why);
    ApiError::invalid(&context.kind.group, &context.kind.plural, name, vec![cause])
}

/// Whether an object of the kind may be deleted by this name.
pub fn may_delete(context: &Context<'_>, name: &str) -> Result<(), ApiError> {
    if is_namespace(context.kind) && IMMORTAL_NAMESPACES.contains(&name) {
        return Err(ApiError::forbidden(context.subject(name), "this namespace may not be deleted"));
    }
    if is_logical_cluster(context.kind) {
        return Err(ApiError::forbidden(
            context.subject(name),
            "LogicalCluster cannot be deleted directly: delete its Workspace",
        ));
    }
    Ok(())
}

/// Whether users may create objects of the kind.
pub fn may_create(context: &Context<'_>) -> Result<(), ApiError> {
    if is_logical_cluster(context.kind) {
        return Err(ApiError::forbidden(context.subject(""), "LogicalCluster cannot be created"));
    }
    Ok(())
}

/// Checks that the user may make this change: reserved metadata stays unchanged, no CRD is created in kcp's reserved
/// groups, and kcp's kinds follow their own rules.
pub fn may_change(context: &Context<'_>, object: &Value, old: Option<&Value>) -> Result<(), ApiError> {
    let subject = || context.subject(metadata::name(object));
    kcp_rules::check(context, object, old.unwrap_or(&Value::Null))?;
    agent_rules::check(context, object, old.unwrap_or(&Value::Null))?;
    if is_of_people(context.kind) {
        people_rules::check(context, object, old.unwrap_or(&Value::Null))?;
    }
    if is_crd(context.kind)
        && old.is_none()
        && let Some(group) = object["spec"]["group"].as_str()
        && group.ends_with(RESERVED_GROUPS)
    {
        return Err(ApiError::forbidden(subject(), format!("{group} is a reserved group")));
    }
    may_change_metadata(context.user, object, old).map_err(|why| ApiError::forbidden(subject(), why))
}

/// kcp's admission plugin ReservedMetadata, for the keys of [`reserved_keys`](super::reserved_keys).
fn may_change_metadata(user: &User, object: &Value, old: Option<&Value>) -> Result<(), String> {
    let quote = hanse_schema::cause::quote;
    let (annotations, labels) = (metadata::annotations, metadata::labels);
    let (new, stored) = (annotations(object), old.and_then(annotations));
    if user.is_master() {
        return Ok(());
    }
    let reserved = |key: &str| is_reserved(user, key);
    if let Some(key) = changed(new, stored, reserved) {
        return Err(format!("modification of reserved annotation: {}", quote(key)));
    }
    if let Some(key) = changed(labels(object), old.and_then(labels), reserved) {
        return Err(format!("modification of reserved label: {}", quote(key)));
    }
    Ok(())
}

/// The first key accepted by `which` that was changed, added or removed.
fn changed<'a>(
    new: Option<&'a Map<String, Value>>,
    old: Option<&'a Map<String, Value>>,
    which: impl Fn(&str) -> bool,
) -> Option<&'a str> {
    let mut keys = new.into_iter().chain(old).flat_map(|map| map.keys()).map(String::as_str).filter(|key| which(key));
    keys.find(|key| new.and_then(|map| map.get(*key)) != old.and_then(|map| map.get(*key)))
}

/// Whether the kind is v1 Namespace.
pub fn is_namespace(kind: &Kind) -> bool {
    kind.storage.0.is_empty() && kind.storage.1 == NAMESPACES
}

/// Whether the kind is CertificateSigningRequest.
pub fn is_signing_request(kind: &Kind) -> bool {
    kind.group == "certificates.k8s.io" && kind.plural == "certificatesigningrequests"
}

/// Whether the kind is FederationUser or FederationIssuer.
pub fn is_of_people(kind: &Kind) -> bool {
    kind.group == hanse_schema::people::GROUP && kind.custom().is_none()
}

/// Whether the kind is LogicalCluster.
pub fn is_logical_cluster(kind: &Kind) -> bool {
    kind.storage.0 == "core.kcp.io" && kind.storage.1 == "logicalclusters"
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::may_change_metadata;
    use hanse_api_authn::user::User;

    fn may(group: &str, new: &Value, old: Option<&Value>) -> Result<(), String> {
        let user = User { name: "u".into(), uid: String::new(), groups: vec![group.into()], ..User::default() };
        may_change_metadata(&user, new, old)
    }

    #[test]
    fn what_kcp_reserves_is_written_by_the_system_only() {
        let with = |key: &str, value: &str| json!({"metadata": {"annotations": {key: value}}});
        let reserved = with("core.kcp.io/shard", "1");
        let why = may("system:kcp:admin", &reserved, None).unwrap_err();
        assert_eq!(why, r#"modification of reserved annotation: "core.kcp.io/shard""#);
        assert!(may("system:kcp:admin", &reserved, Some(&with("core.kcp.io/shard", "2"))).is_err());
        assert!(may("system:kcp:admin", &json!({}), Some(&reserved)).is_err());
        assert!(may("system:kcp:admin", &reserved, Some(&reserved)).is_ok());
        assert!(may("system:masters", &reserved, None).is_ok());
        for open in [
            "kcp.io/path",
            "kcp.io/cluster",
            "claimed.internal.apis.kcp.io/x",
            "experimental.quota.kcp.io/cluster-scoped",
            "experimental.tenancy.kcp.io/is-mount",
            "extra.apis.kcp.io/x",
            "notkcp.io/x",
            "kcp.io",
            "a/kcp.io",
        ] {
            assert!(may("team", &with(open, "1"), None).is_ok(), "{open}");
        }
        let label = |key: &str| json!({"metadata": {"labels": {key: "x"}}});
        assert!(may("system:kcp:admin", &label("tenancy.kcp.io/phase"), None).unwrap_err().contains("label"));
        assert!(may("system:kcp:admin", &label("core.kcp.io/inactive"), None).is_ok());
        assert!(may("team", &label("core.kcp.io/inactive"), None).is_err());
    }

    #[test]
    fn keys_in_kcps_domains_that_no_server_uses_are_the_users() {
        for (key, is_users) in [
            ("kcp.io/quickstart", true),
            ("syncagent.kcp.io/agent-name", true),
            ("internal.kcp.io/mine", true),
            ("operator.kcp.io/x", true),
            ("internal.kcp.io/replicate", false),
            ("internal.tenancy.kcp.io/type-cluster", false),
            ("initializer.internal.kcp.io/0123", false),
            ("apis.kcp.io/identity", false),
        ] {
            for map in ["labels", "annotations"] {
                assert_eq!(may("team", &json!({"metadata": {map: {key: "x"}}}), None).is_ok(), is_users, "{key}");
            }
        }
    }
}
