//! Resolves a workspace argument to its path, as kcp's kubectl plugin does.

use hanse_schema::workspace_mark::is_name_part;
use serde_json::Value;

use crate::client::ClientError;
use crate::kube::{Kube, escaped, unless};

pub(crate) const WORKSPACES: &str = "/apis/tenancy.kcp.io/v1alpha1/workspaces";

/// Resolves a workspace argument. `~` creates the home workspace if there is none.
pub(crate) fn resolve(kube: &Kube, typed: &str) -> Result<String, ClientError> {
    let joined = match below_home(typed) {
        Some(below) => join(home(kube)?["spec"]["cluster"].as_str(), &format!(".{below}")),
        None => join(kube.context()?.server().1, typed),
    };
    joined.map_err(ClientError::Refused)
}

/// The rest of an argument that begins with `~`. A shell turns that into the home directory.
pub(crate) fn below_home(typed: &str) -> Option<&str> {
    let directory = std::env::var("HOME").ok().filter(|home| home.starts_with('/'));
    typed.strip_prefix('~').or_else(|| typed.strip_prefix(directory.as_deref()?))
}

/// The Workspace of the user's home, which is created if there is none.
pub(crate) fn home(kube: &Kube) -> Result<Value, ClientError> {
    kube.get(&format!("/clusters/root{WORKSPACES}/~"))
}

/// The id of a mounted cluster's workspace; `None` for another workspace. The path of a mount leads to the cluster, and
/// only its id leads to Hanse's own objects.
pub(crate) fn mounted(kube: &Kube, path: &str) -> Result<Option<String>, ClientError> {
    let mount = unless("NotFound", kube.get(&format!("/clusters/{path}/access/mount")))?;
    Ok(mount.and_then(|mount| mount["cluster"].as_str().map(escaped)))
}

/// `:a:b`, `root:a` and `user:a` are absolute; other paths are relative to the current workspace. `.` and `..` work as
/// in a file system.
pub(crate) fn join(current: Option<&str>, typed: &str) -> Result<String, String> {
    let (start, rest) = match typed.strip_prefix(':') {
        Some("") => ("root", "."),
        Some(rest) => ("", rest),
        None if typed == "root" || typed.starts_with("root:") || typed.starts_with("user:") => ("", typed),
        None => (current.ok_or("the context is in no workspace: give a whole path, such as :root")?, typed),
    };
    let mut path: Vec<&str> = start.split_terminator(':').collect();
    for segment in rest.split(':') {
        match segment {
            "." if !path.is_empty() => {}
            ".." if split(&path.join(":")).is_some() => drop(path.pop()),
            ".." => return Err(format!("{} has no parent to go to: give a whole path, such as :root", path.join(":"))),
            _ if is_segment(segment) || path.first() == Some(&"user") && is_name_part(segment) => path.push(segment),
            _ => {
                return Err(format!(
                    "{typed:?} is no path of a workspace: write lower case letters, digits and '-', joined by ':'"
                ));
            }
        }
    }
    Ok(path.join(":"))
}

/// The parent and the name of a workspace. `None` for `root`, an id and a home, whose paths do not name a parent.
pub(crate) fn split(path: &str) -> Option<(&str, &str)> {
    path.rsplit_once(':').filter(|(parent, name)| *parent != "user" && is_segment(name))
}

fn is_segment(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'))
}

#[cfg(test)]
mod tests {
    use super::join;

    #[test]
    fn paths_are_relative_unless_they_begin_at_the_top() {
        let table = [
            (".", Some("root:a")),
            ("b:c", Some("root:a:b:c")),
            ("..:b", Some("root:b")),
            (":", Some("root")),
            (":x1:b", Some("x1:b")),
            ("root:b", Some("root:b")),
            ("rooted", Some("root:a:rooted")),
            ("user:oidc:Carol@example.com:b:..", Some("user:oidc:Carol@example.com")),
            ("user:ann:..", None),
            ("user:a/b", None),
            ("b@c", None),
            ("..:..", None),
            (":.", None),
            ("", None),
            ("b/../c", None),
            ("b?x", None),
        ];
        for (typed, path) in table {
            assert_eq!(join(Some("root:a"), typed).ok().as_deref(), path, "{typed}");
        }
        assert!(join(None, "b").is_err() && join(None, ":root").is_ok());
    }
}
