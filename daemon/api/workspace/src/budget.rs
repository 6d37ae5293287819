//! The budget annotations of a Workspace: their validation, who may raise them, and `GET /clusters/<path>/budget`.
//!
//! The checks see the object after mutating admission, so a policy or webhook has no more rights than the writer.

use hanse_base::id::ClusterId;
use hanse_schema::cause::Cause;
use hanse_schema::metadata;
use hanse_schema::value::text;
use hanse_store::budget::{ANNOTATION_PREFIX, Budget, Limits, Measure, UNLIMITED, defaults_of, parse_amount};
use hanse_store::state::State;
use serde_json::{Map, Value, json};

use hanse_api_admission::budget::BudgetMode;
use hanse_api_authz::rule::{Action, TENANCY};
use hanse_api_context::services::Services;
use hanse_api_http::body::Response;
use hanse_api_http::response::json_page;
use hanse_api_http::status::ApiError;
use hanse_api_verbs::call::Call;

/// The limits that are in effect for a stored Workspace. Null stands for one that does not exist yet.
fn limits(call: &Call<'_>, stored: &Value) -> Limits {
    limits_after(call, stored, stored)
}

/// The limits once `object` has replaced `stored`.
fn limits_after(call: &Call<'_>, object: &Value, stored: &Value) -> Limits {
    Budget::of_object(object).or(defaults_of(text(&stored["spec"]["cluster"]), &call.services.workspaces.budgets))
}

fn exceeds(limits: &Limits, other: &Limits) -> bool {
    Measure::ALL.into_iter().any(|measure| limits.of(measure) > other.of(measure))
}

/// Checks the budgets of a Workspace that is written to `parent` under `name`. `old` is null at a creation.
///
/// # Errors
/// 422 for a malformed annotation. 403 if a limit rises, or one above the default arrives in another parent, and the
/// user lacks `update` on `workspaces/budget` there.
pub(super) async fn admit(
    call: &Call<'_>,
    (parent, name): (&ClusterId, &str),
    object: &Value,
    old: &Value,
) -> Result<(), ApiError> {
    let causes = causes(object, old);
    if !causes.is_empty() {
        return Err(ApiError::invalid(&call.kind.group, &call.kind.kind, name, causes));
    }
    let desired = limits_after(call, object, old);
    let rises = exceeds(&desired, &limits(call, old))
        || (call.cluster != Some(parent) && exceeds(&desired, &call.services.workspaces.budgets));
    if !rises || call.user.is_administrator() {
        return Ok(());
    }
    let action = Action { subresource: "budget", ..Action::new("update", TENANCY, "workspaces", name) };
    Box::pin(call.services.policies.decide(parent, call.user, |rights| rights.expect(&action))).await
}

/// The mode for changing a Workspace. Lowering a budget passes a full one.
pub(super) fn mode(call: &Call<'_>, object: &Value, old: &Value) -> BudgetMode {
    if exceeds(&limits(call, old), &limits_after(call, object, old)) {
        BudgetMode::Lenient
    } else {
        BudgetMode::of_change(call, object, old)
    }
}

/// The malformed annotations among those that the write sets. A stored one does not block other changes.
fn causes(object: &Value, old: &Value) -> Vec<Cause> {
    let cause = |(key, value): (&String, &Value)| {
        let (name, amount) = (key.strip_prefix(ANNOTATION_PREFIX)?, text(value));
        let names = Measure::ALL.map(Measure::name);
        let why = if metadata::annotation(old, key) == Some(amount) {
            return None;
        } else if !names.contains(&name) {
            format!("there is no such budget: after {ANNOTATION_PREFIX} write one of {}", names.join(", "))
        } else if parse_amount(amount).is_none() {
            "write an amount such as 5000, 100k or 1.5Gi, or unlimited".to_owned()
        } else {
            return None;
        };
        Some(Cause::invalid(format!("metadata.annotations[{key}]"), amount, why))
    };
    metadata::annotations(object).into_iter().flatten().filter_map(cause).collect()
}

/// Serves `GET /clusters/<path>/budget` at the workspace's home.
///
/// # Errors
/// 404 for a logical cluster of the system; 503 if the region has no quorum.
pub async fn respond(services: &Services, id: &ClusterId) -> Result<Response, ApiError> {
    if id.as_str().starts_with("system:") {
        return Err(ApiError::NoSuchPath);
    }
    let state = services.federation.local().read_linearizable().await?;
    Ok(json_page(report(&state, id, &services.workspaces.budgets).to_string().into()))
}

/// The limits and the use of a workspace, and of each ancestor that has limits, the nearest first.
fn report(state: &State, id: &ClusterId, defaults: &Limits) -> Value {
    let (mut items, mut levels) = (Vec::new(), None);
    for (distance, holder) in (0_u64..).zip(std::iter::once(id).chain(state.tree().ancestors(id))) {
        let (budget, limits, total) = (state.budget(holder), state.limits(holder, defaults), state.used(holder));
        if distance > 0 && limits == Limits::NONE {
            continue;
        }
        let mut measures = Map::new();
        for measure in Measure::ALL {
            let limit = Some(limits.of(measure)).filter(|limit| *limit != UNLIMITED);
            let used = match measure {
                // Counting levels visits every descendant. Only those of this workspace count, and only under a limit.
                Measure::Depth => limit.map(|_| distance + *levels.get_or_insert_with(|| state.levels(id)) - 1),
                _ => Some(total.of(measure)),
            };
            let entry = json!({"used": used, "limit": limit, "default": budget.of(measure).is_none()});
            measures.insert(measure.name().to_owned(), entry);
        }
        let path = state.tree().path_or_id(holder);
        items.push(json!({"path": path, "cluster": holder.as_str(), "budgets": measures}));
    }
    json!({ "items": items })
}

#[cfg(test)]
mod tests {
    use hanse_schema::export::BOUND_CRDS;
    use hanse_store::budget::tally::BOUND_DEFINITIONS;
    use serde_json::{Value, json};

    use super::causes;

    #[test]
    fn the_store_counts_the_resource_that_holds_bound_definitions() {
        assert_eq!(BOUND_DEFINITIONS, BOUND_CRDS);
    }

    #[test]
    fn a_malformed_annotation_may_stay_but_not_be_set() {
        let with = |amount: &str| json!({"metadata": {"annotations": {"budget.hanse.dev/bytes": amount, "a/b": "c"}}});
        assert_eq!(causes(&with("many"), &Value::Null).len(), 1);
        assert_eq!(causes(&with("many"), &with("few")).len(), 1);
        assert!(causes(&with("many"), &with("many")).is_empty());
        assert!(causes(&with("1Gi"), &with("many")).is_empty());
    }
}
