//! `/version`: the Kubernetes version that this server is compatible with.

use bytes::Bytes;
use serde_json::json;

/// The major version of the Kubernetes API that is served.
pub const KUBERNETES_MAJOR: &str = "1";
/// The minor version of the Kubernetes API that is served.
pub const KUBERNETES_MINOR: &str = "36";

/// `/version`, as indented JSON. Clients parse `major`, `minor` and `gitVersion`; the rest must be there as text.
#[must_use]
pub fn version((commit, date): (&str, &str)) -> Bytes {
    let own = env!("CARGO_PKG_VERSION");
    let architecture = match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    };
    let version = json!({
        "major": KUBERNETES_MAJOR,
        "minor": KUBERNETES_MINOR,
        "gitVersion": format!("v{KUBERNETES_MAJOR}.{KUBERNETES_MINOR}.0+hanse-{own}"),
        "gitCommit": commit,
        "gitTreeState": "",
        "buildDate": date,
        "goVersion": "none (rust)",
        "compiler": "rustc",
        "platform": format!("{}/{architecture}", std::env::consts::OS),
    });
    Bytes::from(format!("{version:#}\n"))
}

#[cfg(test)]
mod tests {
    use super::version;

    #[test]
    fn clients_can_parse_the_version() {
        let version: serde_json::Value = serde_json::from_slice(&version(("", ""))).unwrap();
        assert_eq!((&version["major"], &version["minor"]), (&"1".into(), &"36".into()));
        assert!(version["gitVersion"].as_str().unwrap().starts_with("v1.36.0+hanse-"));
        for field in ["gitCommit", "gitTreeState", "buildDate", "goVersion", "compiler", "platform"] {
            assert!(version[field].is_string(), "{field}");
        }
    }
}
