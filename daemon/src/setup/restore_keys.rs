//! The keys and tokens of a region that is restored on a new machine.
//!
//! The root directory is `/etc/hanse/admin` of `hansed init`, `pki` of `hansed up`, or no more than the root. It is only
//! read. What it lacks is made once, in a directory of the administrator. So a repeated run makes the same choices, and
//! reports the same changes.

use std::fs;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use anyhow::Result;
use hanse_api_authn::token_file;
use hanse_api_http::yaml;
use hanse_base::id::RegionName;
use hanse_usage::quoted;

use crate::keys::authority::{RegionAuthority, Root};
use crate::keys::pki::{
    ADMIN_GROUP, ADMIN_USER, Authority, Identity, PUBLIC, SECRET, SHARD_ADMIN_GROUP, SHARD_ADMIN_USER, Subject, Tokens,
    exists, make_signing_key, read_file, write_file,
};
use crate::setup::init::write_new;
use crate::setup::kubeconfig::Kubeconfig;
use crate::setup::machine::ADMIN;

/// The sources and the destination of a restored daemon's keys.
pub(super) struct RestoreKeys<'a> {
    pub(super) root: &'a Root,
    pub(super) root_dir: &'a Path,
    /// The directory of the daemon's configuration.
    pub(super) keys: &'a Path,
    pub(super) federation: &'a str,
    pub(super) region: &'a RegionName,
    /// The region's new URL.
    pub(super) url: &'a str,
    pub(super) is_drill: bool,
}

/// The directory for the kubeconfig, and for the originals of new keys.
pub(super) fn directory(keys: &Path) -> PathBuf {
    keys.join(ADMIN).join("restored")
}

impl RestoreKeys<'_> {
    /// Writes the files that all daemons of the region share, and a kubeconfig. Returns the region's new authority, and
    /// one line for each change that clients notice.
    pub(super) fn provide(&self, is_founder: bool) -> Result<(RegionAuthority, Vec<String>)> {
        let (made, mut changes) = (directory(self.keys), Vec::new());
        fs::DirBuilder::new().recursive(true).mode(0o700).create(&made)?;
        write_new(&self.keys.join("root.crt"), self.root.certificate_pem(), PUBLIC)?;
        write_new(&self.keys.join("api-ca.crt"), self.root.certificate_pem(), PUBLIC)?;
        let authority = RegionAuthority::load_or_make(self.root, &made, self.federation, self.region)?;
        let (certificate, key) = RegionAuthority::paths(&made, self.region);
        write_new(&self.keys.join("region.crt"), &read_file(&certificate)?, PUBLIC)?;
        write_new(&self.keys.join("region.key"), &read_file(&key)?, SECRET)?;
        let (token, shard_admin) = (self.tokens(is_founder, &mut changes)?, self.client_ca(&mut changes)?);
        let kubeconfig = Kubeconfig {
            regions: &[(self.region.to_string(), self.url.to_owned())],
            authority_pem: self.root.certificate_pem(),
            daemons: &[],
            token: &token,
            shard_admin: Some(&shard_admin),
            is_drill: self.is_drill,
        };
        self.signing_key(&mut changes)?;
        let path = made.join("kubeconfig");
        write_file(&path, kubeconfig.render().as_bytes(), SECRET)?;
        changes.extend([
            "the API's certificate is new, and clients that trust the federation's root.crt accept it".to_owned(),
            "OIDC, audit, disk encryption and other settings are in no backup: add them to the configuration"
                .to_owned(),
            format!("this works after the start: kubectl --kubeconfig {} get workspaces", quoted(&path)),
            "if `hanse user rotate` has ended that token, give the new one with --token, or use the admin socket"
                .to_owned(),
        ]);
        Ok((authority, changes))
    }

    /// Writes the token file. Returns the administrator's token.
    fn tokens(&self, is_founder: bool, changes: &mut Vec<String>) -> Result<String> {
        let (given, own) = (self.root_dir.join(TOKENS), self.keys.join(TOKENS));
        let others = format!(
            "other people's tokens are unknown here: add the lines of another region's {TOKENS} to {}",
            own.display()
        );
        let is_old = exists(&given)? || admin_token(&self.root_dir.join("kubeconfig")).is_some();
        let (token, text) = if exists(&given)? {
            (Tokens::load_or_make(&given)?.kcp_admin, read_file(&given)?)
        } else if let Some(token) = admin_token(&self.root_dir.join("kubeconfig")) {
            changes.push(format!(
                "the token of {ADMIN_USER} is that of {}, unless another region knows that it was replaced; {others}",
                self.root_dir.join("kubeconfig").display()
            ));
            let line = format!("{token},{ADMIN_USER},{ADMIN_USER},\"{ADMIN_GROUP}\"\n");
            (token, line)
        } else {
            let new = directory(self.keys).join(TOKENS);
            changes.push(format!(
                "the token of {ADMIN_USER} is new: add the line of {} to the other daemons' {TOKENS}; {others}",
                new.display()
            ));
            (Tokens::load_or_make(&new)?.kcp_admin, read_file(&new)?)
        };
        // As after `hansed join`, a further region keeps no secret that another one would accept.
        let mut text = if is_founder { text } else { token_file::hashed(text.as_bytes())? };
        if is_old {
            let rows = token_file::rows(text.as_bytes())?;
            text = format!("{}\n", text.trim_end());
            text.extend(rows.iter().map(|(token, _)| token_file::unconfirmed_line(token)));
        }
        self.place(TOKENS, &text, SECRET, changes)?;
        Ok(token)
    }

    /// Writes the authorities of client certificates. Returns the administrator's certificate.
    fn client_ca(&self, changes: &mut Vec<String>) -> Result<Identity> {
        let (certificate, key) = (self.root_dir.join(CLIENT_CA), self.root_dir.join("client-ca.key"));
        let (made, mut bundle) = (directory(self.keys), String::new());
        if exists(&certificate)? {
            bundle = read_file(&certificate)?;
        } else {
            changes.push(format!(
                "client certificates are refused here: append another region's {CLIENT_CA} to {}",
                self.keys.join(CLIENT_CA).display()
            ));
        }
        let authority = if !bundle.is_empty() && exists(&key)? {
            Authority::load(&certificate, &key)?
        } else {
            let new = Authority::load_or_make(&made, "client-ca", "hanse client authority of a restore")?;
            bundle.push_str(&read_file(&made.join(CLIENT_CA))?);
            new
        };
        self.place(CLIENT_CA, &bundle, PUBLIC, changes)?;
        let subject = Subject::Client { user: SHARD_ADMIN_USER, group: SHARD_ADMIN_GROUP };
        Ok(authority.load_or_issue(&made.join("shard-admin.crt"), &made.join("shard-admin.key"), &subject)?)
    }

    /// Writes the key of service accounts. A key in the root directory is that of the regions that were prepared there.
    fn signing_key(&self, changes: &mut Vec<String>) -> Result<()> {
        let given = self.root_dir.join(SIGNING_KEY);
        if exists(&given)? && exists(&RegionAuthority::paths(self.root_dir, self.region).0)? {
            changes.push(format!("tokens of service accounts stay valid: their key is {}", given.display()));
            return self.place(SIGNING_KEY, &read_file(&given)?, SECRET, changes);
        }
        let new = directory(self.keys).join(SIGNING_KEY);
        make_signing_key(&new)?;
        let text = read_file(&new)?;
        self.place(SIGNING_KEY, &text, SECRET, changes)?;
        if read_file(&self.keys.join(SIGNING_KEY))? == text {
            changes.push(format!(
                "the key of service accounts is new: tokens and agents' certificates of the workspaces in {} are void; \
                 issue them again",
                self.region
            ));
        }
        Ok(())
    }

    /// Writes a file of the daemon, unless the administrator has put one there.
    fn place(&self, name: &str, text: &str, mode: u32, changes: &mut Vec<String>) -> Result<()> {
        let path = self.keys.join(name);
        if !exists(&path)? {
            write_file(&path, text.as_bytes(), mode)?;
        } else if read_file(&path)? != text {
            changes.push(format!("{} was there already, and counts as it is", path.display()));
        }
        Ok(())
    }
}

/// The administrator's token in the kubeconfig of `hansed init`, which kubectl may have rewritten.
fn admin_token(kubeconfig: &Path) -> Option<String> {
    let document = yaml::to_json(&fs::read(kubeconfig).ok()?).ok()?.value;
    let admin = document["users"].as_array()?.iter().find(|user| user["name"] == ADMIN_USER)?;
    admin["user"]["token"].as_str().map(str::to_owned)
}

const TOKENS: &str = "tokens.csv";
const CLIENT_CA: &str = "client-ca.crt";
const SIGNING_KEY: &str = "service-account.key";

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use hanse_base::id::RegionName;

    use super::{RestoreKeys, directory};
    use crate::keys::authority::Root;
    use crate::keys::pki::Authority;

    /// The reported changes.
    fn provide(root_dir: &Path, keys: &Path, is_founder: bool) -> String {
        let (root, region) = (&Root::load_or_make(root_dir).unwrap(), &RegionName::new("eu").unwrap());
        let keys = RestoreKeys {
            root,
            root_dir,
            keys,
            federation: "fed",
            region,
            url: "https://127.0.0.1:6443",
            is_drill: false,
        };
        keys.provide(is_founder).unwrap().1.join("\n")
    }

    fn read(directory: &Path, name: &str) -> String {
        fs::read_to_string(directory.join(name)).unwrap()
    }

    #[test]
    fn with_the_root_alone_everything_is_made_once_and_reported() {
        let (root_dir, keys) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let (root_dir, keys) = (root_dir.path(), keys.path());
        let changes = provide(root_dir, keys, true);
        for words in ["the token of kcp-admin is new", "client certificates are refused", "are void"] {
            assert!(changes.contains(words), "{changes}");
        }
        let kubeconfig = read(&directory(keys), "kubeconfig");
        assert!(kubeconfig.contains(read(keys, "tokens.csv").split(',').next().unwrap()));
        assert_eq!(provide(root_dir, keys, true), changes);
        assert_eq!(read(&directory(keys), "kubeconfig"), kubeconfig);
        assert_eq!(fs::read_dir(root_dir).unwrap().count(), 2, "the root directory is only read");
    }

    #[test]
    fn the_directory_of_init_gives_the_administrators_token_and_the_client_authority() {
        let (root_dir, keys) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let (root_dir, keys) = (root_dir.path(), keys.path());
        Authority::load_or_make(root_dir, "client-ca", "clients").unwrap();
        let users = "users:\n- name: bob\n  user:\n    token: other\n- name: kcp-admin\n  user:\n    token: sesame\n";
        fs::write(root_dir.join("kubeconfig"), users).unwrap();
        fs::write(keys.join("service-account.key"), "saved\n").unwrap();
        let changes = provide(root_dir, keys, false);
        assert!(!changes.contains("refused") && !changes.contains("void"), "{changes}");
        assert_eq!(read(keys, "service-account.key"), "saved\n");
        assert_eq!(read(keys, "client-ca.crt"), read(root_dir, "client-ca.crt"));
        assert!(read(&directory(keys), "kubeconfig").contains("token: \"sesame\""));
        let tokens = read(keys, "tokens.csv");
        assert!(tokens.contains("kcp-admin") && !tokens.contains("sesame"), "a further region holds hashes");
    }
}
