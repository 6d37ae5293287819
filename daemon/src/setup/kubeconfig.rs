//! The administrator's kubeconfig.
//!
//! It has one context named after each region. That of `hansed up` also has kcp's contexts (`root`, `base`,
//! `system:admin`, `shard-base`) for the first region. All regions share the same administrator.

use std::fmt::Write;

use crate::keys::pki::{ADMIN_USER, Identity, SHARD_ADMIN_USER, inline};

/// The inputs of a kubeconfig.
pub(crate) struct Kubeconfig<'a> {
    /// Regions in the order of the command line, each with its external URL.
    pub(crate) regions: &'a [(String, String)],
    /// Single daemons that get a context too. `hanse` turns from these to no other server.
    pub(crate) daemons: &'a [(String, String)],
    /// Authority of the API's server certificates, PEM.
    pub(crate) authority_pem: &'a str,
    /// Bearer token of [`ADMIN_USER`].
    pub(crate) token: &'a str,
    /// Client certificate of [`SHARD_ADMIN_USER`]. Without it the file lacks kcp's contexts.
    pub(crate) shard_admin: Option<&'a Identity>,
    /// Whether it leads to a drill. That has the living federation's authority, so `hanse` needs a mark.
    pub(crate) is_drill: bool,
}

impl Kubeconfig<'_> {
    /// Renders the file. Names follow validated grammars, so they need no escaping beyond the quotes here.
    pub(crate) fn render(&self) -> String {
        let authority = inline(self.authority_pem);
        let (first_name, first) = self.regions.first().map_or(("", ""), |(name, url)| (name, url));
        let (mut clusters, mut contexts) = (Vec::new(), Vec::new());
        if self.shard_admin.is_some() {
            clusters = vec![
                ("root", format!("{first}/clusters/root")),
                ("base", first.to_owned()),
                ("system:admin", format!("{first}/clusters/system:admin")),
            ];
            contexts = vec![
                ("root", "root", ADMIN_USER),
                ("base", "base", ADMIN_USER),
                ("system:admin", "system:admin", SHARD_ADMIN_USER),
                ("shard-base", "base", SHARD_ADMIN_USER),
            ];
        }
        for (name, url) in self.regions.iter().chain(self.daemons) {
            clusters.push((name, format!("{url}/clusters/root")));
            contexts.push((name, name, ADMIN_USER));
        }
        let current = if self.shard_admin.is_some() { "root".to_owned() } else { format!("\"{first_name}\"") };
        let mut text =
            format!("apiVersion: v1\nkind: Config\npreferences: {{}}\ncurrent-context: {current}\nclusters:\n");
        let mut line = |line: std::fmt::Arguments<'_>| text.write_fmt(line).expect("a string takes all text");
        for (name, server) in clusters {
            line(format_args!(
                "- name: \"{name}\"\n  cluster:\n    server: \"{server}\"\n    certificate-authority-data: {authority}\n"
            ));
            // Each region has a `system:admin` of its own.
            if name != "system:admin" && self.daemons.iter().all(|(daemon, _)| daemon != name) {
                let drill = if self.is_drill { ", {name: hanse.dev/drill, extension: {}}" } else { "" };
                line(format_args!("    extensions: [{}{drill}]\n", self.extension()));
            }
        }
        line(format_args!("contexts:\n"));
        for (name, cluster, user) in contexts {
            line(format_args!("- name: \"{name}\"\n  context:\n    cluster: \"{cluster}\"\n    user: \"{user}\"\n"));
        }
        line(format_args!("users:\n- name: \"{ADMIN_USER}\"\n  user:\n    token: \"{}\"\n", self.token));
        if let Some(Identity { certificate_pem, key_pem }) = self.shard_admin {
            line(format_args!(
                "- name: \"{SHARD_ADMIN_USER}\"\n  user:\n    client-certificate-data: {}\n    client-key-data: {}\n",
                inline(certificate_pem),
                inline(key_pem)
            ));
        }
        text
    }

    /// The list of regions to which `hanse` may turn, as `cli/src/kubeconfig/regions.rs` reads it.
    fn extension(&self) -> String {
        let mut regions = Vec::from_iter(self.regions);
        regions.sort();
        let regions: Vec<_> =
            regions.iter().map(|(name, url)| format!("{{name: \"{name}\", server: \"{url}\"}}")).collect();
        format!("{{name: hanse.dev/regions, extension: {{regions: [{}]}}}}", regions.join(", "))
    }

    /// Whether an existing kubeconfig still has this federation's credentials and URLs. One that does is kept
    /// unchanged, because its user may have switched or added contexts.
    pub(crate) fn is_served_by(&self, text: &str) -> bool {
        let certificate = self.shard_admin.into_iter().flat_map(|own| [&own.certificate_pem, &own.key_pem]);
        let urls = self.regions.iter().chain(self.daemons).map(|(_, url)| url.clone());
        let parts = [inline(self.authority_pem), self.token.to_owned()].into_iter().chain(urls);
        parts.chain(certificate.map(|pem| inline(pem))).all(|part| text.contains(&part))
    }
}

#[cfg(test)]
mod tests {
    use super::Kubeconfig;
    use crate::keys::pki::Identity;

    #[test]
    fn a_kubeconfig_has_the_contexts_of_kcp_and_one_for_each_region() {
        let regions = [
            ("eu".to_owned(), "https://127.0.0.1:6443".to_owned()),
            ("us".to_owned(), "https://127.0.0.1:6453".to_owned()),
        ];
        let shard_admin = Identity { certificate_pem: "C".into(), key_pem: "K".into() };
        let kubeconfig = Kubeconfig {
            regions: &regions,
            daemons: &[],
            authority_pem: "A",
            token: "t0",
            shard_admin: Some(&shard_admin),
            is_drill: false,
        };
        let text = kubeconfig.render();
        assert_eq!(text, EXPECTED);
        assert!(kubeconfig.is_served_by(&text));
        assert!(kubeconfig.is_served_by(&text.replace("current-context: root", "current-context: us")));
        assert!(!kubeconfig.is_served_by(&text.replace("t0", "t1")));
    }

    const EXPECTED: &str = r#"apiVersion: v1
kind: Config
preferences: {}
current-context: root
clusters:
- name: "root"
  cluster:
    server: "https://127.0.0.1:6443/clusters/root"
    certificate-authority-data: QQ==
    extensions: [{name: hanse.dev/regions, extension: {regions: [{name: "eu", server: "https://127.0.0.1:6443"}, {name: "us", server: "https://127.0.0.1:6453"}]}}]
- name: "base"
  cluster:
    server: "https://127.0.0.1:6443"
    certificate-authority-data: QQ==
    extensions: [{name: hanse.dev/regions, extension: {regions: [{name: "eu", server: "https://127.0.0.1:6443"}, {name: "us", server: "https://127.0.0.1:6453"}]}}]
- name: "system:admin"
  cluster:
    server: "https://127.0.0.1:6443/clusters/system:admin"
    certificate-authority-data: QQ==
- name: "eu"
  cluster:
    server: "https://127.0.0.1:6443/clusters/root"
    certificate-authority-data: QQ==
    extensions: [{name: hanse.dev/regions, extension: {regions: [{name: "eu", server: "https://127.0.0.1:6443"}, {name: "us", server: "https://127.0.0.1:6453"}]}}]
- name: "us"
  cluster:
    server: "https://127.0.0.1:6453/clusters/root"
    certificate-authority-data: QQ==
    extensions: [{name: hanse.dev/regions, extension: {regions: [{name: "eu", server: "https://127.0.0.1:6443"}, {name: "us", server: "https://127.0.0.1:6453"}]}}]
contexts:
- name: "root"
  context:
    cluster: "root"
    user: "kcp-admin"
- name: "base"
  context:
    cluster: "base"
    user: "kcp-admin"
- name: "system:admin"
  context:
    cluster: "system:admin"
    user: "shard-admin"
- name: "shard-base"
  context:
    cluster: "base"
    user: "shard-admin"
- name: "eu"
  context:
    cluster: "eu"
    user: "kcp-admin"
- name: "us"
  context:
    cluster: "us"
    user: "kcp-admin"
users:
- name: "kcp-admin"
  user:
    token: "t0"
- name: "shard-admin"
  user:
    client-certificate-data: Qw==
    client-key-data: Sw==
"#;
}
