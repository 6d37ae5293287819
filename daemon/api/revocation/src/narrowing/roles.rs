//! Narrows roles. A controller derives the rules of an aggregated role from its members, so the members lose the labels.

use hanse_schema::metadata;
use hanse_schema::selector::label::Selector;
use hanse_schema::value::{items, text};
use serde_json::Value;

use super::Narrowing;
use hanse_api_authz::intersection::{TooManyRules, within};
use hanse_api_authz::rule::{RBAC, Rule};

/// A field of a ClusterRole's newer version: the aggregation rules of its workspace's own roles.
pub(crate) const AGGREGATIONS: &str = "aggregations";
/// The most pairs of selectors that two aggregation rules are compared by.
const SELECTOR_PAIRS_MAX: usize = 10_000;

/// The older version while it is being narrowed, and the reasons so far.
struct Narrowed {
    role: Value,
    reasons: Vec<String>,
}

/// Why a person must decide.
type Undecided = String;

pub(super) fn role(older: &Value, newer: Option<&Value>) -> Option<Narrowing> {
    let Some(newer) = newer else {
        return (!items(&older["rules"]).is_empty()).then(|| Narrowing::delete("was deleted"));
    };

    let mut narrowed = Narrowed { role: older.clone(), reasons: Vec::new() };
    let is_aggregated = [older, newer].iter().all(|role| role["aggregationRule"].is_object());
    let rules = if is_aggregated { narrowed.aggregation(newer) } else { narrowed.rules(newer) };
    let undecided = Vec::from_iter([rules, narrowed.labels(newer)].into_iter().filter_map(Result::err));
    Narrowing::in_part(narrowed.role, &narrowed.reasons, &undecided)
}

impl Narrowed {
    /// Keeps the permissions that both versions have. An aggregation would write the others back, so it ends.
    fn rules(&mut self, newer: &Value) -> Result<(), Undecided> {
        let Some(rules) = common_rules(&self.role, newer)? else { return Ok(()) };
        self.role["rules"] = rules.iter().map(Rule::to_json).collect();
        self.role.as_object_mut().and_then(|role| role.shift_remove("aggregationRule"));
        self.reasons.push("lost permissions".to_owned());
        Ok(())
    }

    /// As [`Narrowed::stricter_rule`]. A rule that excludes labels must not stay undecided: it could select a role that loses
    /// a label, and so give what neither version gave.
    fn aggregation(&mut self, newer: &Value) -> Result<(), Undecided> {
        let older = selectors(&self.role["aggregationRule"]);
        let excludes = older.iter().flat_map(Selector::requirements).any(|term| term.matches(None));
        match self.stricter_rule(newer) {
            Err(why) if excludes => {
                self.role.as_object_mut().and_then(|role| role.shift_remove("aggregationRule"));
                let rules = self.rules(newer);
                self.reasons.push(format!("{why}, so it aggregates nothing until you apply it again"));
                rules
            }
            decided => decided,
        }
    }

    /// Takes the newer aggregation rule, if that selects less.
    fn stricter_rule(&mut self, newer: &Value) -> Result<(), Undecided> {
        // No entry tells of a member that lost its label while no role selected it.
        let uids = [&self.role, newer].map(metadata::uid);
        if !uids.contains(&"") && uids[0] != uids[1] && common_rules(&self.role, newer)?.is_some() {
            return Err("was created again, and aggregates fewer permissions".to_owned());
        }

        let rule = &newer["aggregationRule"];
        let (before, after) = (selectors(&self.role["aggregationRule"]), selectors(rule));
        if before == after || selects_within(&before, &after) {
            return Ok(());
        }
        if !selects_within(&after, &before) {
            return Err(format!("got the aggregation rule {}", shown(&after)));
        }
        self.role["aggregationRule"] = rule.clone();
        self.reasons.push(format!("got the narrower aggregation rule {}", shown(&after)));
        Ok(())
    }

    /// Removes the labels by which roles aggregate the older version and not the newer one. It never adds a label: that
    /// could give access.
    fn labels(&mut self, newer: &Value) -> Result<(), Undecided> {
        let older = metadata::labels(&self.role).cloned().unwrap_or_default();
        let aggregations = Vec::from_iter(items(&newer[AGGREGATIONS]).iter().map(selectors));
        let selects = |rule: &[Selector], labels| rule.iter().any(|selector| selector.matches(labels));
        let is_left = |rule: &[Selector]| selects(rule, Some(&older)) && !selects(rule, metadata::labels(newer));

        let left = aggregations.iter().filter(|rule| is_left(rule)).flatten();
        let unmet = left.filter(|selector| selector.matches(Some(&older))).flat_map(Selector::requirements);
        let unmet = Vec::from_iter(unmet.filter(|term| !term.matches(metadata::label(newer, &term.key))));
        let is_lost = |key: &String, value: &Value| {
            let was_in_default = key.starts_with(RBAC) && value == "true";
            (was_in_default && metadata::label(newer, key) != Some("true")) || unmet.iter().any(|term| term.key == *key)
        };
        let mut kept = older.clone();
        kept.retain(|key, value| !is_lost(key, value));

        let gives_more =
            |rule: &Vec<Selector>| selects(rule, Some(&kept)) && (is_left(rule) || !selects(rule, Some(&older)));
        if aggregations.iter().any(gives_more) {
            let left = aggregations.iter().filter(|rule| is_left(rule)).map(|rule| shown(rule));
            let of_defaults = older.iter().filter(|(key, value)| key.starts_with(RBAC) && is_lost(key, value));
            let left = Vec::from_iter(left.chain(of_defaults.map(|(key, value)| format!("`{key}={}`", text(value)))));
            return Err(format!(
                "got other labels, and left the aggregation by {}: it is still in that",
                left.join(" and by ")
            ));
        }
        if kept.len() < older.len() {
            let lost = older.iter().filter(|(key, _)| !kept.contains_key(*key));
            self.reasons.extend(lost.map(|(key, value)| format!("lost the label {key}={}", text(value))));
            self.role["metadata"]["labels"] = kept.into();
        }
        Ok(())
    }
}

/// Whether two versions of a ClusterRole differ in their aggregation rule.
pub(crate) fn has_other_aggregation(older: &Value, newer: &Value) -> bool {
    older["aggregationRule"] != newer["aggregationRule"]
}

/// Whether [`AGGREGATIONS`] is needed to judge a change of a ClusterRole.
pub(crate) fn concerns_aggregation(older: &Value, newer: &Value) -> bool {
    has_other_aggregation(older, newer) || metadata::labels(older) != metadata::labels(newer)
}

/// Whether a change of a ClusterRole can take permissions away later: by the controller's write, or by a stricter rule of
/// another role. The newer version has its [`AGGREGATIONS`].
pub(crate) fn may_lose_later(older: &Value, newer: &Value) -> bool {
    let all = Vec::from_iter(items(&newer[AGGREGATIONS]).iter().flat_map(selectors));
    let mut terms = all.iter().flat_map(Selector::requirements);
    has_other_aggregation(older, newer)
        || terms.any(|term| metadata::label(older, &term.key) != metadata::label(newer, &term.key))
}

/// Whether a role is in the older version of an aggregated role, and not in its newer one.
pub(crate) fn is_shut_out(role: &Value, (older, newer): (&Value, &Value)) -> bool {
    let selects =
        |sum: &Value| selectors(&sum["aggregationRule"]).iter().any(|own| own.matches(metadata::labels(role)));
    selects(older) && !selects(newer)
}

/// The rules that both versions have; `None` if the newer one has all of the older one's.
fn common_rules(older: &Value, newer: &Value) -> Result<Option<Vec<Rule>>, Undecided> {
    within(&Rule::list(&older["rules"]), &Rule::list(&newer["rules"]))
        .map_err(|TooManyRules| "got other rules, too many to compare".to_owned())
}

fn selectors(rule: &Value) -> Vec<Selector> {
    Selector::of_aggregation(rule).unwrap_or_default()
}

fn shown(rule: &[Selector]) -> String {
    format!("`{}`", Vec::from_iter(rule.iter().map(Selector::to_string)).join("` or `"))
}

/// Whether each selector of one aggregation rule selects no more than some selector of the other.
fn selects_within(narrow: &[Selector], wide: &[Selector]) -> bool {
    let is_small = narrow.len().saturating_mul(wide.len()) <= SELECTOR_PAIRS_MAX;
    is_small && narrow.iter().all(|narrow| wide.iter().any(|wide| narrow.implies(wide)))
}
