//! Lists of kubeconfigs, and what a write keeps.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};

use serde_json::json;

use super::regions::Region;
use super::{Kubeconfig, read};

const FIRST: &str = r#"
current-context: ""
unknown: {texts: ["no", "007", "1e3", "a: b", "two\nlines"]}
contexts: [{name: one, context: {cluster: c, user: u, namespace: shop, mine: 1}}]
"#;
const SECOND: &str = r#"
current-context: one
contexts: [{name: one, context: {cluster: hidden}}]
clusters: [{name: c, cluster: {server: "https://eu/clusters/root", certificate-authority: ca, proxy-url: ""}}]
users: [{name: u, user: {token: "", tokenFile: token, client-key-data: "YW\nJj\n", exec: {command: bin/login}}}]
"#;

#[test]
fn a_list_is_merged_and_its_first_file_is_replaced_whole() {
    let directory = tempfile::tempdir().unwrap();
    let at = |name: &str| directory.path().join(name);
    fs::create_dir(at("other")).unwrap();
    for (name, text) in [("first", FIRST), ("other/second", SECOND), ("other/ca", "abc")] {
        fs::write(at(name), text).unwrap();
    }
    fs::set_permissions(at("first"), Permissions::from_mode(0o640)).unwrap();
    symlink("first", at("link")).unwrap();
    let load = || {
        Kubeconfig::of_files([at("missing"), "".into(), "/dev/null".into(), at("link"), at("other/second")]).unwrap()
    };
    let context = load().context(None).unwrap();
    assert_eq!(context.cluster, json!({"server": "https://eu/clusters/root", "certificate-authority-data": "YWJj"}));
    assert_eq!(
        context.user,
        json!({"tokenFile": at("other/token"), "client-key-data": "YWJj", "exec": {"command": at("other/bin/login")}})
    );
    assert!(load().context(Some("two")).is_err_and(|error| error.to_string().contains("no context \"two\"")));

    let (before, inode) = (read(&at("first")).unwrap(), fs::metadata(at("first")).unwrap().ino());
    load().switch(&[("new", &context)], "new").unwrap();
    let (after, file, entered) =
        (read(&at("first")).unwrap(), fs::metadata(at("first")).unwrap(), load().context(None).unwrap());
    assert_eq!((&after["unknown"], &after["contexts"][0]), (&before["unknown"], &before["contexts"][0]));
    assert_eq!((&*entered.name, &*entered.namespace, &entered.cluster), ("new", "shop", &context.cluster));
    assert!(at("link").is_symlink() && file.mode() & 0o777 == 0o640 && file.ino() != inode);
    assert_eq!(fs::read_to_string(at("other/second")).unwrap(), SECOND);
}

#[test]
fn an_error_shows_no_credentials() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, "users: [{name: u, user: {token: hush}\n").unwrap();
    let error = Kubeconfig::load(Some(file.path())).err().unwrap().to_string();
    assert!(error.contains("is no kubeconfig") && !error.contains("hush"), "{error}");
}

const TWO_FEDERATIONS: &str = r#"
current-context: mine
users: [{name: u, user: {token: t}}]
contexts: [{name: mine, context: {cluster: mine, user: u}}, {name: us, context: {cluster: other, user: u}}]
clusters:
- {name: mine, cluster: {server: "https://eu/clusters/root:a", certificate-authority-data: QQ==}}
- {name: other, cluster: {server: "https://other/clusters/root", certificate-authority-data: QQ==}}
"#;

#[test]
fn an_update_follows_a_region_and_leaves_other_federations_alone() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, TWO_FEDERATIONS).unwrap();
    let load = || Kubeconfig::load(Some(file.path())).unwrap();
    let update = |us: &str, prefix: &str| {
        let regions = Region::all(&json!([{"name": "eu", "server": "https://eu"}, {"name": "us", "server": us}]));
        load().update(&load().context(None).unwrap(), &regions, prefix)
    };
    assert!(update("https://us", "").is_err_and(|error| error.to_string().contains("--prefix")));
    assert_eq!(fs::read_to_string(&file).unwrap(), TWO_FEDERATIONS);
    assert_eq!(update("https://us", "h-").unwrap(), [true, true]);
    assert_eq!(update("https://new", "h-").unwrap(), [false, false]);
    let [moved, other] = ["h-us", "us"].map(|name| load().context(Some(name)).unwrap());
    assert_eq!(moved.server(), ("https://new", Some("root:a")));
    assert!(other.server().0 == "https://other" && other.regions().is_empty());
}
