//! Gives each consumer a prefix for its namespaces, once and for ever. All exports and agents of a cluster share them.
//!
//! A prefix is a Lease that is only ever created, so the cluster arbitrates. `team-a-` first needs the Lease `team-`
//! without a holder. So `team-` can no longer be given, and once it is given, `team-a-` cannot: no prefix begins another.

use serde_json::json;

use super::api::Failure;
use super::object::label;
use super::pass::{Pass, Stop};
use super::syncer::Syncer;
use crate::consent::{CONSUMER, leases_path};

const LEASE: &str = "prefix.";
/// Leaves half of a namespace's name to the consumer.
const STEM_BYTES_MAX: usize = 24;
const NAMESPACE_BYTES_MAX: usize = 63;

/// The prefix for which a Lease stands.
pub(super) fn of_lease(name: &str) -> String {
    format!("{}-", name.strip_prefix(LEASE).unwrap_or(name))
}

/// The name in the cluster of a consumer's namespace.
///
/// # Errors
/// It would be too long.
pub(super) fn name_in_cluster(prefix: &str, namespace: &str) -> Result<String, Stop> {
    let name = if namespace.starts_with(prefix) { namespace.to_owned() } else { format!("{prefix}{namespace}") };
    if name.len() > NAMESPACE_BYTES_MAX {
        let why = format!("in the cluster the namespace would be {name}, which is too long: use a shorter one");
        return Err(Stop::refused("NamespaceRefused", why));
    }
    Ok(name)
}

/// The prefixes to try for a workspace, without their last dash.
fn stems(workspace: &str, consumer: &str) -> Vec<String> {
    let words =
        workspace.split(|c: char| !c.is_ascii_lowercase() && !c.is_ascii_digit()).filter(|word| !word.is_empty());
    let name = words.collect::<Vec<_>>().join("-");
    let name = format!("{name:.STEM_BYTES_MAX$}").trim_end_matches('-').to_owned();
    let (joined, id) = (name.replace('-', ""), consumer.replace('-', ""));
    let mut stems = vec![name, joined.clone(), format!("{joined}{id:.4}"), format!("{joined:.8}{id:.16}")];
    stems.retain(|stem| !stem.is_empty());
    stems.dedup();
    stems
}

impl Syncer {
    /// A consumer's prefix, if the table has it.
    pub(super) fn prefix(&self, consumer: &str) -> Option<String> {
        self.prefixes.within(consumer, "", "").into_iter().next().map(|(prefix, ())| prefix)
    }
}

impl Pass<'_> {
    /// The consumer's prefix. It is given now if it has none.
    pub(super) async fn claim_prefix(&self) -> Result<String, Stop> {
        if let Some(prefix) = self.syncer.prefix(self.consumer) {
            return Ok(prefix);
        }
        for stem in stems(self.binding.path.rsplit(':').next().unwrap_or_default(), self.consumer) {
            let begun = self.syncer.namespaces.within("", "", &format!("{stem}-"));
            let is_own = |owner: &Option<(String, String)>| owner.as_ref().is_some_and(|(own, _)| own == self.consumer);
            if begun.iter().all(|(_, namespace)| is_own(&namespace.owner)) && self.claim(&stem).await? {
                return Ok(format!("{stem}-"));
            }
        }
        Err(Stop::refused(
            "NamespaceRefused",
            "the cluster has no free prefix for this workspace: rename it".to_owned(),
        ))
    }

    async fn claim(&self, stem: &str) -> Result<bool, Failure> {
        let beginnings = stem.match_indices('-').map(|(end, _)| (&stem[..end], None));
        for (stem, holder) in beginnings.chain([(stem, Some(self.consumer))]) {
            let name = format!("{LEASE}{stem}");
            let lease = json!({"metadata": {"name": name, "labels": holder.map(|holder| json!({CONSUMER: holder}))}});
            if self.cluster.create_new(&leases_path(), &lease).await?.is_none() {
                let stored = self.cluster.get(&format!("{}/{name}", leases_path())).await?;
                if stored.is_none_or(|stored| label(&stored, CONSUMER) != holder) {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_workspace_gets_its_name_if_it_can() {
        assert_eq!(stems("shop", "1ok09nmtzmkru06x"), ["shop", "shop1ok0", "shop1ok09nmtzmkru06x"]);
        assert_eq!(stems("shop--eu", "1ok09nmtzmkru06x")[..3], ["shop-eu", "shopeu", "shopeu1ok0"]);
        assert_eq!(stems(&"abc-".repeat(15), "root")[0], "abc-abc-abc-abc-abc-abc");
        assert_eq!(stems("", "root"), ["root"]);
    }

    #[test]
    fn a_namespace_with_the_prefix_keeps_its_name_and_a_long_one_is_refused() {
        let names = ["default", "shop-web", "shop"].map(|namespace| name_in_cluster("shop-", namespace).unwrap());
        assert_eq!(names, ["shop-default", "shop-web", "shop-shop"]);
        assert_eq!([58, 59].map(|bytes| name_in_cluster("shop-", &"a".repeat(bytes)).is_ok()), [true, false]);
    }
}
