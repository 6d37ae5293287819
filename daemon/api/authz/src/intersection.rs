//! Computes the rules that grant exactly what two lists of rules both grant.

use std::collections::BTreeSet;

use crate::rule::Rule;

/// The most comparisons of texts for one pair of lists.
const COMPARISONS_MAX: usize = 50_000_000;
/// The most rules of a result.
const RULES_MAX: usize = 4_096;

/// The lists are too large to be compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TooManyRules;

/// Cuts `rules` down to what `limit` grants, too. Returns `None` if each of them lies within one rule of `limit`. Such a
/// rule stays as it is in any case.
///
/// # Errors
/// The lists are too large.
pub fn within(rules: &[Rule], limit: &[Rule]) -> Result<Option<Vec<Rule>>, TooManyRules> {
    let known: BTreeSet<&Rule> = limit.iter().collect();
    let changed = rules.iter().filter(|rule| !known.contains(rule));
    if texts(changed).saturating_mul(texts(limit.iter())) > COMPARISONS_MAX {
        return Err(TooManyRules);
    }

    let (mut result, mut is_cut) = (Vec::new(), false);
    for rule in rules {
        if known.contains(rule) || limit.iter().any(|wider| covers(wider, rule)) {
            result.push(rule.clone());
            continue;
        }
        is_cut = true;
        result.extend(limit.iter().flat_map(|other| common(rule, other)).collect::<BTreeSet<_>>());
        if result.len() > RULES_MAX.max(rules.len()) {
            return Err(TooManyRules);
        }
    }
    Ok(is_cut.then_some(result))
}

fn texts<'a>(rules: impl Iterator<Item = &'a Rule>) -> usize {
    let lists = rules.flat_map(|rule| [&rule.verbs, &rule.groups, &rule.resources, &rule.names, &rule.paths]);
    lists.map(Vec::len).sum()
}

fn covers(wider: &Rule, rule: &Rule) -> bool {
    let all = |wide: &[String], list: &[String], includes: fn(&str, &str) -> bool| {
        list.iter().all(|text| wide.iter().any(|pattern| includes(pattern, text)))
    };
    let has_names = wider.names.is_empty() || (!rule.names.is_empty() && all(&wider.names, &rule.names, is_same));
    all(&wider.verbs, &rule.verbs, includes_word)
        && all(&wider.groups, &rule.groups, includes_word)
        && all(&wider.resources, &rule.resources, includes_resource)
        && all(&wider.paths, &rule.paths, includes_path)
        && has_names
}

/// What two rules both grant: at most one rule on resources, and one on paths.
fn common(one: &Rule, other: &Rule) -> Vec<Rule> {
    let verbs = meet(&one.verbs, &other.verbs, includes_word);
    let names = match (one.names.is_empty(), other.names.is_empty()) {
        (true, _) => Some(other.names.clone()),
        (_, true) => Some(one.names.clone()),
        _ => Some(meet(&one.names, &other.names, is_same)).filter(|names| !names.is_empty()),
    };
    let on_resources = names.map(|names| Rule {
        verbs: verbs.clone(),
        groups: meet(&one.groups, &other.groups, includes_word),
        resources: meet(&one.resources, &other.resources, includes_resource),
        names,
        paths: Vec::new(),
    });
    let on_paths = Rule { verbs, paths: meet(&one.paths, &other.paths, includes_path), ..Rule::default() };

    let grants = |rule: &Rule| {
        let has_objects = !rule.groups.is_empty() && !rule.resources.is_empty();
        !rule.verbs.is_empty() && (has_objects || !rule.paths.is_empty())
    };
    on_resources.into_iter().chain([on_paths]).filter(grants).collect()
}

/// The patterns of each list that a pattern of the other includes. Two patterns that overlap always include one another.
fn meet(one: &[String], other: &[String], includes: fn(&str, &str) -> bool) -> Vec<String> {
    let inside = |list: &[String], wide: &[String]| {
        Vec::from_iter(list.iter().filter(|text| wide.iter().any(|pattern| includes(pattern, text))).cloned())
    };
    BTreeSet::from_iter(inside(one, other).into_iter().chain(inside(other, one))).into_iter().collect()
}

fn is_same(pattern: &str, text: &str) -> bool {
    pattern == text
}

fn includes_word(pattern: &str, text: &str) -> bool {
    pattern == "*" || pattern == text
}

fn includes_resource(pattern: &str, text: &str) -> bool {
    let subresource = text.split_once('/').map(|(_, subresource)| subresource);
    includes_word(pattern, text) || (subresource.is_some() && pattern.strip_prefix("*/") == subresource)
}

fn includes_path(pattern: &str, text: &str) -> bool {
    pattern == text || (pattern.ends_with('*') && text.starts_with(pattern.trim_end_matches('*')))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::{select, subsequence};

    use super::{TooManyRules, within};
    use crate::rule::{Action, Rule};

    fn some_of(all: &[&str]) -> impl Strategy<Value = Vec<String>> + use<> {
        subsequence(Vec::from_iter(all.iter().map(|text| (*text).to_owned())), 0..3)
    }

    fn rules() -> impl Strategy<Value = Vec<Rule>> {
        let lists = (
            some_of(&["*", "get", "list"]),
            some_of(&["*", "", "apps"]),
            some_of(&["*", "pods", "pods/log", "*/log", "jobs"]),
            some_of(&["a", "b", "*"]),
            some_of(&["*", "/a", "/a/*", "/a/b"]),
        );
        let rule =
            lists.prop_map(|(verbs, groups, resources, names, paths)| Rule { verbs, groups, resources, names, paths });
        prop::collection::vec(rule, 0..4)
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(4_000))]
        #[test]
        fn the_result_grants_what_both_lists_grant(
            one in rules(),
            other in rules(),
            verb in select(&["get", "list"][..]),
            resource in select(&[("pods", ""), ("pods", "log"), ("jobs", "")][..]),
            name in select(&["", "a", "b"][..]),
            path in select(&[None, None, Some("/a"), Some("/a/b"), Some("/a/c")][..]),
        ) {
            let action = Action { subresource: resource.1, path, ..Action::new(verb, "", resource.0, name) };
            let grants = |rules: &[Rule]| rules.iter().any(|rule| rule.grants(&action));
            let result = within(&one, &other).unwrap().unwrap_or_else(|| one.clone());
            prop_assert_eq!(grants(&result), grants(&one) && grants(&other));
        }
    }

    #[test]
    fn huge_lists_are_refused_unless_they_are_equal() {
        let list = |verb: &str| {
            let rule = |number: usize| Rule { verbs: vec![format!("{verb}{number}")], ..Rule::default() };
            Vec::from_iter((0..10_000).map(rule))
        };
        assert_eq!(within(&list("a"), &list("a")), Ok(None));
        assert_eq!(within(&list("a"), &list("b")), Err(TooManyRules));
    }
}
