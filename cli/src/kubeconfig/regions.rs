//! The regions of a federation in a kubeconfig.
//!
//! Each cluster entry lists them in an extension. Other contexts of the file are never taken for regions, because two
//! federations can share an authority and a user.

use hanse_schema::value::items;
use http::uri::Authority;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::write::insert;
use super::{Context, extension, set_extension, split_server};
use crate::client::ClientError;

const EXTENSION: &str = "hanse.dev/regions";
/// Further regions of a list are ignored.
const REGIONS_MAX: usize = 256;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Region {
    pub(crate) name: String,
    /// `https://HOST:PORT`.
    pub(crate) server: String,
}

impl Region {
    /// Reads a list. Skips each entry that has no plain name, or no plain address with TLS.
    pub(crate) fn all(list: &Value) -> Vec<Self> {
        let all = items(list).iter().filter_map(|entry| Self::deserialize(entry).ok());
        all.filter(Self::is_plain).take(REGIONS_MAX).collect()
    }

    fn is_plain(&self) -> bool {
        plain_host(&self.server).is_some()
            && self.name.starts_with(|first: char| first.is_ascii_alphanumeric())
            && self.name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
    }
}

impl Context {
    /// The regions that this context may turn to.
    pub(crate) fn regions(&self) -> Vec<Region> {
        if self.has_authority() { noted(&self.cluster) } else { Vec::new() }
    }

    /// Whether the context names a workspace or lists regions, which that of a plain cluster does not.
    pub(crate) fn is_of_federation(&self) -> bool {
        !self.place().is_empty() || !noted(&self.cluster).is_empty()
    }

    /// The same user and workspace at a region.
    ///
    /// # Errors
    /// The context has no authority of its own. The system's authorities would accept any host that a region announces.
    pub(crate) fn at(&self, region: &Region) -> Result<Self, ClientError> {
        if !self.has_authority() {
            return Err(ClientError::Refused(format!(
                "the context {:?} has no authority that could vouch for other regions: give its cluster one with \
                 `kubectl config set-cluster NAME --certificate-authority FILE --embed-certs`",
                self.name
            )));
        }
        let mut context = self.clone();
        set_host(&mut context.cluster, &region.server);
        Ok(context)
    }

    /// A kubeconfig with this user and workspace, and a context for each region. The first region's is the current one.
    /// Without regions, or without an authority for them, it has this context alone.
    pub(crate) fn for_regions(&self, regions: &[Region]) -> Value {
        let mut contexts = self.per_region(regions).into_iter();
        let mut content = contexts.next().as_ref().unwrap_or(self).to_kubeconfig();
        contexts.for_each(|context| insert(&mut content, &context.name, &context));
        content
    }

    /// This user and workspace at each region, under the region's name. Empty without an authority for them.
    pub(crate) fn per_region(&self, regions: &[Region]) -> Vec<Self> {
        let mut sorted = regions.to_vec();
        sorted.sort_by(|a, b| a.name.cmp(&b.name));
        let contexts = regions.iter().filter_map(|region| {
            let mut context = Self { name: region.name.clone(), ..self.at(region).ok()? };
            note(&mut context.cluster, &sorted);
            Some(context)
        });
        contexts.collect()
    }

    pub(crate) fn has_authority(&self) -> bool {
        self.cluster["certificate-authority-data"].is_string() && self.cluster["insecure-skip-tls-verify"] != true
    }
}

/// The host and port of `https://HOST:PORT`. `None` for a URL with another scheme, a user or a path.
pub(crate) fn plain_host(server: &str) -> Option<&str> {
    server.strip_prefix("https://").filter(|host| !host.contains('@') && host.parse::<Authority>().is_ok())
}

/// The regions that a cluster lists. The list is void once the cluster's server has been changed to an unknown one.
pub(super) fn noted(cluster: &Value) -> Vec<Region> {
    let (list, host) = (extension(cluster, EXTENSION), split_server(cluster).0);
    let regions = Region::all(&list["regions"]);
    let is_valid = list["learnedFrom"] == host || regions.iter().any(|region| region.server == host);
    if is_valid { regions } else { Vec::new() }
}

/// Lists the regions in a cluster whose server belongs to their federation.
pub(crate) fn note(cluster: &mut Value, regions: &[Region]) {
    let (mut list, host) = (json!({"regions": regions}), split_server(cluster).0);
    if regions.iter().all(|region| region.server != host) {
        list["learnedFrom"] = host.into();
    }
    set_extension(cluster, EXTENSION, list);
}

/// Replaces the host of a cluster's server. The certificate of a new host must name that host.
pub(super) fn set_host(cluster: &mut Value, host: &str) {
    let (former, place) = split_server(cluster);
    if former != host {
        cluster["server"] = format!("{host}{place}").into();
        cluster.as_object_mut().and_then(|fields| fields.shift_remove("tls-server-name"));
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::{Context, REGIONS_MAX, Region, note};

    fn region(name: &str) -> Region {
        Region { name: name.to_owned(), server: format!("https://{name}:6443") }
    }

    fn context(mut cluster: Value) -> Context {
        note(&mut cluster, &[region("eu"), region("us")]);
        Context { name: "c".into(), cluster, user_name: "u".into(), user: json!({}), namespace: String::new() }
    }

    #[test]
    fn a_context_turns_only_with_its_own_authority_and_within_its_federation() {
        let server = "https://tunnel/clusters/root:a";
        let mut own = context(json!({"server": server, "certificate-authority-data": "QQ==", "tls-server-name": "eu"}));
        let turned = own.at(&region("us")).unwrap();
        assert_eq!(turned.server(), ("https://us:6443", Some("root:a")));
        assert!(turned.cluster["tls-server-name"].is_null() && own.regions().len() == 2 && turned.regions().len() == 2);
        own.cluster["server"] = "https://staging/clusters/root".into();
        assert_eq!(own.regions(), []);
        for cluster in [json!({"server": server}), json!({"server": server, "insecure-skip-tls-verify": true})] {
            let open = context(cluster);
            assert!(open.regions().is_empty() && open.at(&region("us")).is_err());
        }
    }

    #[test]
    fn only_plain_regions_are_read() {
        let odd =
            [("a", "http://a"), ("a", "https://a/b"), ("a", "https://u@a"), ("a b", "https://a"), ("-a", "https://a")];
        assert_eq!(Region::all(&json!(odd.map(|(name, server)| json!({"name": name, "server": server})))), []);
        assert_eq!(Region::all(&json!(vec![region("eu"); REGIONS_MAX + 1])).len(), REGIONS_MAX);
    }
}
