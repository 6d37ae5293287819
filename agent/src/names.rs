//! Gives each context the name of a workspace.
//!
//! Grants belong to a name, so a name must not pass to another cluster when a context is added. The agent therefore
//! stores the names that it has given, and a new context gets a name only if no other wants it.

use std::collections::{BTreeMap, BTreeSet};

use sha2::{Digest, Sha256};

const NAME_BYTES_MAX: usize = 63;

/// Contexts by the names of their workspaces.
pub(crate) type Names = BTreeMap<String, String>;

/// Names the contexts. Each keeps its `earlier` name. The others get their short name, or their long name, or the
/// short one with a hash: the first of these that is free.
pub(crate) fn assign(contexts: &BTreeSet<&str>, earlier: &Names) -> Names {
    let mut names = earlier.clone();
    names.retain(|_, context| contexts.contains(context.as_str()));
    let forms: [fn(&str) -> String; 4] = [short, long, |context| hashed(context, 4), |context| hashed(context, 28)];
    for form in forms {
        let named: BTreeSet<&str> = names.values().map(String::as_str).collect();
        let mut wanted = BTreeMap::<String, Vec<String>>::new();
        for context in contexts.iter().filter(|context| !named.contains(**context)) {
            wanted.entry(form(context)).or_default().push((*context).to_owned());
        }
        for (name, rivals) in wanted.into_iter().filter(|(name, _)| !name.is_empty()) {
            if let Ok([context]) = <[String; 1]>::try_from(rivals) {
                names.entry(name).or_insert(context);
            }
        }
    }
    names
}

/// Of an ARN, only the cluster's name.
fn short(context: &str) -> String {
    segment(context.rsplit_once(":cluster/").map_or(context, |(_, name)| name))
}

/// Of an ARN, the cluster's name, region and account.
fn long(context: &str) -> String {
    let Some((arn, name)) = context.rsplit_once(":cluster/") else { return segment(context) };
    segment(&format!("{name}-{}", arn.splitn(4, ':').last().unwrap_or_default()))
}

fn hashed(context: &str, bytes: usize) -> String {
    let hash: Vec<_> = Sha256::digest(context).iter().take(bytes).map(|byte| format!("{byte:02x}")).collect();
    let stem = Some(short(context)).filter(|name| !name.is_empty()).unwrap_or_else(|| "cluster".to_owned());
    segment(&format!("{stem}-{}", hash.concat()))
}

/// Lower-case letters and digits, joined by `-`. Keeps the end of a long name.
fn segment(text: &str) -> String {
    let words: Vec<_> = text.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty()).collect();
    let name = words.join("-").to_ascii_lowercase();
    name[name.len().saturating_sub(NAME_BYTES_MAX)..].trim_start_matches('-').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    const EU: &str = "arn:aws:eks:eu-west-1:111111111111:cluster/shop";
    const US: &str = "arn:aws:eks:us-east-1:111111111111:cluster/shop";

    fn names(contexts: &[&str], earlier: &Names) -> Vec<String> {
        let names = assign(&contexts.iter().copied().collect(), earlier);
        let name = |context: &&str| names.iter().find(|(_, own)| own == context).unwrap().0.clone();
        contexts.iter().map(name).collect()
    }

    #[test]
    fn contexts_as_clouds_name_them_become_workspaces() {
        for (context, name) in [
            ("prod-eu", "prod-eu"),
            ("arn:aws:eks:eu-west-1:123456789012:cluster/Shop", "shop"),
            ("gke_acme_europe-west1_shop", "gke-acme-europe-west1-shop"),
            ("kubernetes-admin@münchen.", "kubernetes-admin-m-nchen"),
            (&format!("long-{}", "x".repeat(62)), &"x".repeat(62)),
            ("", "cluster-e3b0c442"),
        ] {
            assert_eq!(names(&[context], &Names::new()), [name]);
        }
    }

    #[test]
    fn contexts_with_one_name_get_different_workspaces() {
        let none = &Names::new();
        assert_eq!(names(&[EU, US], none), ["shop-eu-west-1-111111111111", "shop-us-east-1-111111111111"]);
        assert_eq!(names(&[EU, "shop"], none), ["shop-eu-west-1-111111111111", "shop"]);
        let alike = names(&["a_b", "A-B", "生产", "测试"], none);
        assert!(alike[0].starts_with("a-b-") && alike[2].starts_with("cluster-"), "{alike:?}");
        assert_eq!(BTreeSet::from_iter(alike).len(), 4);
    }

    #[test]
    fn a_context_keeps_its_workspace_when_another_comes_or_goes() {
        let alone = assign(&[US].into(), &Names::new());
        assert_eq!(names(&[EU, US], &alone), ["shop-eu-west-1-111111111111", "shop"]);
        assert!(names(&["shop", US], &alone)[0].starts_with("shop-"));
        let both = assign(&[EU, US].into(), &Names::new());
        assert_eq!(names(&[US], &both), ["shop-us-east-1-111111111111"]);
    }
}
