//! Detects that `KUBECONFIG` names another federation than the directory that `hanse` has found by itself.
//!
//! It reads only files, so it also works while the daemons of either are stopped. A federation is known by the authority
//! of its API.

use std::fs;
use std::path::{Path, PathBuf};

use hanse_usage::{INSTALLED, STATE_DIRECTORY};

use crate::kubeconfig::{Context, Kubeconfig, decoded, extension};

/// The files of a daemon, or of `pki`, that can hold the authority of the API.
const AUTHORITIES: [&str; 2] = ["api-ca.crt", "root.crt"];
/// The mark of a drill's kubeconfig. A drill has the authority of the living federation, and counts as another one.
const DRILL: &str = "hanse.dev/drill";
const CONFIGURATION: &str = "hansed.toml";

/// The refusal for a command that needs the admin socket, if `KUBECONFIG` is set and names another federation.
pub(crate) fn conflict(data_dir: &Path) -> Option<String> {
    let variable = std::env::var_os("KUBECONFIG").filter(|list| !list.is_empty())?;
    let directory = data_dir.display();
    let Some(context) = current() else {
        // The shell does this for `hanse user rotate NAME >$KUBECONFIG`.
        let is_emptied = |path: &PathBuf| fs::metadata(path).is_ok_and(|file| file.is_file() && file.len() == 0);
        let path = std::env::split_paths(&variable).find(is_emptied)?;
        let advice = format!("for the federation in {directory}, give --data-dir {directory}");
        return Some(format!("KUBECONFIG names the empty file {}: {advice}", path.display()));
    };
    if !context.is_of_federation() || belongs(&context, data_dir) {
        return None;
    }

    let (variable, server) = (variable.display(), context.server().0);
    Some(format!(
        "KUBECONFIG ({variable}) names the federation at {server}, and {directory} holds another one; this command needs an \
         admin socket: for the one in {directory}, give --data-dir {directory}; for the other, type it on a daemon's machine"
    ))
}

/// The refusal for a command that follows the kubeconfig, if `--data-dir` names another federation.
pub(crate) fn ignored(data_dir: &Path) -> Option<String> {
    let context = current().filter(|context| context.cluster["certificate-authority-data"].is_string())?;
    let is_known = texts(&directories(data_dir), &AUTHORITIES).next().is_some();
    (is_known && !belongs(&context, data_dir)).then(|| {
        let (server, directory) = (context.server().0, data_dir.display());
        format!(
            "this command follows the kubeconfig, which names the federation at {server}, and {directory} holds another \
             one: leave out --data-dir, or give that one's --kubeconfig"
        )
    })
}

fn current() -> Option<Context> {
    Kubeconfig::load(None).and_then(|kubeconfig| kubeconfig.context(None)).ok()
}

/// The directories that can hold the files of a data directory's daemons.
fn directories(data_dir: &Path) -> Vec<PathBuf> {
    if data_dir == Path::new(STATE_DIRECTORY) {
        return Vec::from_iter(Path::new(INSTALLED).parent().map(Path::to_owned));
    }
    let below = fs::read_dir(data_dir).into_iter().flatten().filter_map(|entry| Some(entry.ok()?.path()));
    below.chain([data_dir.to_owned()]).collect()
}

/// Whether a context leads to the federation of a data directory.
fn belongs(context: &Context, data_dir: &Path) -> bool {
    let (is_installed, directories) = (data_dir == Path::new(STATE_DIRECTORY), directories(data_dir));
    let server = format!("\"{}\"", context.server().0);
    let is_listed = || texts(&directories, &[CONFIGURATION]).any(|configuration| configuration.contains(&server));
    if !extension(&context.cluster, DRILL).is_null() {
        return is_listed();
    }
    let Ok(Some(bundle)) = decoded(&context.cluster, "certificate-authority-data") else { return is_listed() };

    let trusted = certificates(&String::from_utf8_lossy(&bundle));
    let mut own = texts(&directories, &AUTHORITIES).flat_map(|text| certificates(&text));
    // An installed API may have a certificate of any issuer. Trials reuse their addresses, so these prove nothing there.
    own.any(|certificate| trusted.contains(&certificate)) || (is_installed && is_listed())
}

/// The contents of those files with these names that can be read.
fn texts<'a>(directories: &'a [PathBuf], names: &'a [&str]) -> impl Iterator<Item = String> + 'a {
    let paths = directories.iter().flat_map(move |directory| names.iter().map(move |name| directory.join(name)));
    paths.filter_map(|path| fs::read_to_string(path).ok())
}

/// The certificates of a PEM bundle, in Base64.
fn certificates(pem: &str) -> Vec<String> {
    let bodies = pem.split("-----BEGIN CERTIFICATE-----").skip(1).filter_map(|rest| rest.split("-----").next());
    bodies.map(|body| body.split_whitespace().collect()).collect()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use base64::Engine;
    use base64::engine::general_purpose::STANDARD;
    use serde_json::json;

    use super::belongs;
    use crate::kubeconfig::Context;

    fn pem(body: &str) -> String {
        format!("-----BEGIN CERTIFICATE-----\n{body}\n-----END CERTIFICATE-----\n")
    }

    fn context(server: &str, authority: Option<String>) -> Context {
        let mut cluster = json!({"server": format!("{server}/clusters/root")});
        if let Some(pem) = authority {
            cluster["certificate-authority-data"] = STANDARD.encode(pem).into();
        }
        Context { name: "c".into(), cluster, user_name: "u".into(), user: json!({}), namespace: String::new() }
    }

    #[test]
    fn the_authority_decides_and_without_one_the_address() {
        let directory = tempfile::tempdir().unwrap();
        let daemon = directory.path().join("eu-1");
        fs::create_dir(&daemon).unwrap();
        fs::write(daemon.join("api-ca.crt"), pem("AAAA\nBBBB")).unwrap();
        fs::write(daemon.join("hansed.toml"), "url = \"https://127.0.0.1:6443\"\n").unwrap();

        for (server, authority, expected) in [
            ("https://tunnel", Some(pem("CCCC") + &pem("AAAABBBB")), true),
            ("https://127.0.0.1:6443", Some(pem("CCCC")), false),
            ("https://127.0.0.1:6443", None, true),
            ("https://127.0.0.1:644", None, false),
        ] {
            assert_eq!(belongs(&context(server, authority), directory.path()), expected, "{server}");
        }

        let mut drill = context("https://127.0.0.1:7443", Some(pem("AAAABBBB")));
        drill.cluster["extensions"] = json!([{"name": super::DRILL, "extension": {}}]);
        assert!(!belongs(&drill, directory.path()));
    }
}
