//! `kubectl --as`: Kubernetes' `Impersonate-*` headers, with kcp's limits (pkg/server/filters/impersonation.go).

use http::HeaderMap;

use crate::decision::Rights;
use crate::defaults::GLOBAL_GROUPS;
use crate::identity::{UNAUTHENTICATED, confine};
use crate::rule::Action;
use hanse_api_authn::user::{ACCOUNT_PREFIX, AUTHENTICATED, MASTERS, User};
use hanse_api_http::headers::IMPERSONATE;
use hanse_api_http::query::{Plus, percent_decode};
use hanse_api_http::status::{ApiError, Subject};

/// Parses the user that the impersonation headers request, without adding implied groups.
///
/// # Errors
/// 400: the headers name no user, or a header is unknown or not UTF-8.
pub fn requested(headers: &HeaderMap) -> Result<Option<User>, ApiError> {
    let mut desired = None;
    for (name, value) in headers {
        let Some(part) = name.as_str().strip_prefix(IMPERSONATE) else { continue };
        let wrong = || ApiError::BadRequest(format!("the header {name} is not one of impersonation, or is not UTF-8"));
        let value = String::from_utf8(value.as_bytes().to_vec()).ok().ok_or_else(wrong)?;
        let user = desired.get_or_insert_with(User::default);
        match part {
            "user" => user.name = value,
            "uid" => user.uid = value,
            "group" => user.groups.push(value),
            _ => {
                let key =
                    part.strip_prefix("extra-").and_then(|key| percent_decode(key, Plus::IsPlus)).ok_or_else(wrong)?;
                user.extra.entry(key.into_owned()).or_default().push(value);
            }
        }
    }
    if desired.as_ref().is_some_and(|user| user.name.is_empty()) {
        return Err(ApiError::BadRequest(
            "groups, uid or extra are requested without impersonating a user: add --as".to_owned(),
        ));
    }
    Ok(desired)
}

/// Returns the user that the request runs as. That user is scoped to this logical cluster unless the sender is in
/// `system:masters`.
///
/// # Errors
/// 403: the sender may not impersonate the name, a group, the uid or an extra value.
pub fn assume(sender: &Rights<'_>, desired: &User) -> Result<User, ApiError> {
    let account = desired.name.strip_prefix(ACCOUNT_PREFIX).and_then(|rest| rest.split_once(':'));
    let part = |group, resource, name| Action::new("impersonate", group, resource, name);
    let mut parts = vec![match account {
        Some((namespace, name)) => Action { namespace, ..part("", "serviceaccounts", name) },
        None => part("", "users", &desired.name),
    }];
    parts.extend(desired.groups.iter().map(|group| part("", "groups", group)));
    parts.extend((!desired.uid.is_empty()).then(|| part("authentication.k8s.io", "uids", &desired.uid)));
    for (key, values) in &desired.extra {
        parts.extend(
            values
                .iter()
                .map(|value| Action { subresource: key, ..part("authentication.k8s.io", "userextras", value) }),
        );
    }
    parts.iter().try_for_each(|part| sender.expect(part))?;
    let mut user = desired.clone();
    if !sender.user.is_master() {
        let is_beyond = |group: &&str| desired.is_in(group) && (*group == MASTERS || !sender.user.is_in(group));
        if let Some(group) = GLOBAL_GROUPS.into_iter().find(is_beyond) {
            let why = "impersonation is not allowed for the requestor: only its members may impersonate this group";
            return Err(ApiError::forbidden(Subject::new("", "groups", group), why));
        }
        confine(&mut user, sender.policy.cluster.as_str());
    }
    if let Some((namespace, _)) = account.filter(|_| desired.groups.is_empty()) {
        user.groups = User::account(namespace, "").groups;
    }
    let implied = if user.name == "system:anonymous" { UNAUTHENTICATED } else { AUTHENTICATED };
    if !user.is_in(implied) && !user.is_in(UNAUTHENTICATED) {
        user.groups.push(implied.to_owned());
    }
    Ok(user)
}
