//! Finds DNS names that will not resolve in the cluster, because their namespace has another name there.

use serde_json::Value;

/// The warning for the first name of the form `SERVICE.NAMESPACE.svc` whose namespace `is_own` and lacks the prefix.
#[must_use]
pub fn warning(value: &Value, prefix: &str, is_own: &impl Fn(&str) -> bool) -> Option<String> {
    match value {
        Value::Array(list) => list.iter().find_map(|item| warning(item, prefix, is_own)),
        Value::Object(fields) => fields.values().find_map(|value| warning(value, prefix, is_own)),
        Value::String(text) => text.match_indices(".svc").find_map(|(at, suffix)| {
            let is_of_label = |c: char| c.is_ascii_alphanumeric() || c == '-';
            let (before, after) = (&text[..at], &text[at + suffix.len()..]);
            let start = before.trim_end_matches(is_of_label);
            let namespace = &before[start.len()..];
            let is_name = start.ends_with('.') && !after.starts_with(is_of_label);
            // The cluster's API server has this name in every pod.
            let service = start.trim_end_matches('.').rsplit(|c| !is_of_label(c)).next();
            let is_name = is_name && (service, namespace) != (Some("kubernetes"), "default");
            (is_name && !namespace.starts_with(prefix) && is_own(namespace)).then(|| {
                format!(
                    "a name that ends in .{namespace}.svc will not resolve, because in the cluster the namespace is \
                     {prefix}{namespace}: install into a namespace that begins with {prefix}, such as {prefix}app, which keeps its name"
                )
            })
        }),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_name_in_a_renamed_namespace_gets_the_warning() {
        let is_own = |namespace: &str| ["default", "shop-app"].contains(&namespace);
        let warns = |text: &str| warning(&json!({"env": [{"value": text}]}), "shop-", &is_own);
        for text in ["db.default.svc.cluster.local:5432", "a.other.svc, é.default.svc", "my-kubernetes.default.svc"] {
            assert!(warns(text).unwrap().contains("the namespace is shop-default"), "{text}");
        }
        for text in [
            "db.shop-app.svc",
            "db.other.svc",
            "db.$(NAMESPACE).svc",
            "default.svc",
            "a.default.svcs",
            "db",
            "https://kubernetes.default.svc",
        ] {
            assert_eq!(warns(text), None, "{text}");
        }
    }
}
