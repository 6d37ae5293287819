//! Kubernetes' audit Policy: the first rule that matches a request says how much of it is logged.
//!
//! Source: k8s.io/apiserver v0.36, pkg/audit/policy/checker.go.

use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use hanse_api_authn::config_file::{self, FileError};
use hanse_api_authn::user::User;
use hanse_api_http::request::ResourcePath;

/// The verbs of resources, and then the further methods of other paths.
const VERBS: &str = "get list watch create update patch delete deletecollection post put head options";

/// A validated audit policy.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct Policy {
    #[serde(rename = "metadata")]
    _metadata: IgnoredAny,
    rules: Vec<Rule>,
    omit_stages: Vec<Stage>,
    omit_managed_fields: bool,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
struct Rule {
    level: Option<Level>,
    users: Vec<String>,
    user_groups: Vec<String>,
    verbs: Vec<String>,
    resources: Vec<GroupResources>,
    namespaces: Vec<String>,
    #[serde(rename = "nonResourceURLs")]
    urls: Vec<String>,
    omit_stages: Vec<Stage>,
    omit_managed_fields: Option<bool>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
struct GroupResources {
    group: String,
    resources: Vec<String>,
    resource_names: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Level {
    None,
    Metadata,
    Request,
    RequestResponse,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Stage {
    RequestReceived,
    ResponseStarted,
    ResponseComplete,
    Panic,
}

/// The request attributes that rules match.
pub(super) struct Attributes<'a> {
    pub(super) user: &'a User,
    pub(super) verb: &'a str,
    /// The path below the logical cluster.
    pub(super) path: &'a str,
    pub(super) resource: Option<&'a ResourcePath>,
}

/// The level and omissions with which a request is logged.
pub(super) struct Detail {
    pub(super) level: Level,
    pub(super) omit_stages: Vec<Stage>,
    pub(super) omit_managed_fields: bool,
}

impl Policy {
    /// Reads the file.
    ///
    /// # Errors
    /// Names the field that is wrong.
    pub fn parse(text: &str) -> Result<Self, FileError> {
        let policy: Self = config_file::document(text, "Policy", &["audit.k8s.io/v1"])?;
        if policy.rules.is_empty() {
            return Err(FileError("rules: write at least one, such as `- level: Metadata`".to_owned()));
        }
        for (index, rule) in policy.rules.iter().enumerate() {
            rule.check().map_err(|why| FileError(format!("rules[{index}].{why}")))?;
        }
        Ok(policy)
    }

    /// Returns a warning for each verb and resource that no request can have. Kubernetes accepts such a policy.
    #[must_use]
    pub fn doubts(&self) -> Vec<String> {
        let mut doubts = Vec::new();
        for (index, rule) in self.rules.iter().enumerate() {
            for verb in rule.verbs.iter().filter(|verb| VERBS.split(' ').all(|known| known != *verb)) {
                doubts.push(format!("rules[{index}].verbs: {verb:?} never matches: write one of {VERBS}"));
            }
            let resources = rule.resources.iter().flat_map(|entry| &entry.resources);
            for resource in resources.filter(|resource| resource.contains(char::is_uppercase)) {
                doubts.push(format!(
                    "rules[{index}].resources: {resource:?} never matches: write the plural in lower case"
                ));
            }
        }
        doubts
    }

    /// `None` for a request that is not logged.
    pub(super) fn detail(&self, request: &Attributes<'_>) -> Option<Detail> {
        let rule = self.rules.iter().find(|rule| rule.matches(request))?;
        Some(Detail {
            level: rule.level.filter(|level| *level != Level::None)?,
            omit_stages: [&*self.omit_stages, &rule.omit_stages].concat(),
            omit_managed_fields: rule.omit_managed_fields.unwrap_or(self.omit_managed_fields),
        })
    }
}

impl Rule {
    fn check(&self) -> Result<(), &'static str> {
        let is_url = |url: &String| url == "*" || (url.starts_with('/') && !url.trim_end_matches('*').contains('*'));
        if self.level.is_none() {
            Err("level: write None, Metadata, Request or RequestResponse")
        } else if !self.urls.is_empty() && self.names_resources() {
            Err("nonResourceURLs: move them to a rule without resources and namespaces")
        } else if !self.urls.iter().all(is_url) {
            Err("nonResourceURLs: begin each with /, and write * only at the end")
        } else if self.resources.iter().any(|entry| entry.group.contains('/')) {
            Err("resources: write the group without a version")
        } else if self.resources.iter().any(|entry| entry.resources.is_empty() && !entry.resource_names.is_empty()) {
            Err("resources: write the resources that resourceNames belong to")
        } else {
            Ok(())
        }
    }

    fn names_resources(&self) -> bool {
        !self.resources.is_empty() || !self.namespaces.is_empty()
    }

    fn matches(&self, request: &Attributes<'_>) -> bool {
        let covers = |url: &String| {
            url == request.path || (url.ends_with('*') && request.path.starts_with(url.trim_end_matches('*')))
        };
        admits(&self.users, |name| *name == request.user.name)
            && admits(&self.user_groups, |group| request.user.is_in(group))
            && admits(&self.verbs, |verb| verb == request.verb)
            && match request.resource {
                None => !self.names_resources() && admits(&self.urls, covers),
                Some(path) => {
                    self.urls.is_empty()
                        && admits(&self.namespaces, |namespace| namespace == namespace_of(path).unwrap_or_default())
                        && admits(&self.resources, |entry| entry.matches(path))
                }
            }
    }
}

impl GroupResources {
    fn matches(&self, path: &ResourcePath) -> bool {
        let covers = |pattern: &String| match pattern.split_once('/') {
            None => pattern == "*" || (*pattern == path.resource && path.subresource.is_none()),
            Some((resource, "*")) => resource == path.resource,
            Some((resource, part)) => {
                (resource == "*" || resource == path.resource) && path.subresource.as_deref() == Some(part)
            }
        };
        (self.group == "*" || self.group == path.group)
            && admits(&self.resources, covers)
            && admits(&self.resource_names, |name| path.name.as_ref() == Some(name))
    }
}

/// As upstream, a namespace counts as being in itself.
pub(super) fn namespace_of(path: &ResourcePath) -> Option<&str> {
    if path.group.is_empty() && path.resource == "namespaces" {
        path.name.as_deref()
    } else {
        path.namespace.as_deref()
    }
}

/// An empty list matches everything.
fn admits<T>(list: &[T], matches: impl Fn(&T) -> bool) -> bool {
    list.is_empty() || list.iter().any(matches)
}

#[cfg(test)]
mod tests {
    use super::*;
    use hanse_api_http::request::{Request, RequestKind};

    fn parse(rules: &str) -> Result<Policy, FileError> {
        Policy::parse(&format!("apiVersion: audit.k8s.io/v1\nkind: Policy\nmetadata: {{name: a}}\nrules: [{rules}]"))
    }

    #[test]
    fn a_rule_matches_what_it_names() {
        let paths = [
            "/readyz/ping",
            "/api/v1/namespaces/n/pods/a",
            "/api/v1/namespaces/n/pods/b/status",
            "/apis/g/v1/pods",
            "/api/v1/namespaces/n",
        ];
        for (rule, expected) in [
            ("users: [ann], userGroups: [x, dev], verbs: [get]", "xxxxx"),
            ("users: [bob]", "-----"),
            ("userGroups: [x]", "-----"),
            ("verbs: [create]", "-----"),
            ("nonResourceURLs: ['/readyz*', '/api*']", "x----"),
            ("nonResourceURLs: [/readyz]", "-----"),
            ("namespaces: [n0, 'n']", "-xx-x"),
            ("namespaces: ['']", "---x-"),
            ("resources: [{group: g}]", "---x-"),
            ("resources: [{group: '*', resources: [pods]}]", "-x-x-"),
            ("resources: [{resources: ['pods/*']}]", "-xx--"),
            ("resources: [{resources: ['*/status']}]", "--x--"),
            ("resources: [{resources: ['*'], resourceNames: [b]}]", "--x--"),
        ] {
            let policy = parse(&format!("{{level: None, {rule}}}, {{level: Metadata}}")).unwrap();
            let user = &User::authenticated("ann", "", ["dev".to_owned()].into_iter());
            let matched = paths.map(|path| {
                let request = Request::parse(&http::Method::GET, &format!("/clusters/root{path}"), "").unwrap();
                let resource = if let RequestKind::Resource(resource) = &request.kind { Some(resource) } else { None };
                policy.detail(&Attributes { user, verb: "get", path, resource }).map_or("x", |_| "-")
            });
            assert_eq!(matched.concat(), expected, "{rule}");
        }
    }

    #[test]
    fn a_mistake_is_named_by_its_field() {
        for (rules, why) in [
            ("", "at least one"),
            ("{}", "rules[0].level"),
            ("{level: metadata}", "expected one of `None`, `Metadata`"),
            ("{level: None, user: [a]}", "rules[0].user: unknown field"),
            ("{level: None, nonResourceURLs: [a]}", "begin each with /"),
            ("{level: None, nonResourceURLs: [/a], namespaces: [a]}", "move them"),
            ("{level: None, resources: [{group: apps/v1}]}", "without a version"),
            ("{level: None, resources: [{resourceNames: [a]}]}", "belong to"),
        ] {
            let error = parse(rules).err().unwrap().to_string();
            assert!(error.contains(why), "{error}");
        }
    }
}
