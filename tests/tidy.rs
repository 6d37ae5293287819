//! Checks the project's structure: dependencies between crates, sizes of files, and the paths that documents name.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use hanse_tests::binary::project;

/// The crates of the project that each crate may use. A new arrow is a design change.
const ARROWS: &[(&str, &[&str])] = &[
    ("hanse-base", &[]),
    ("hanse-metrics", &[]),
    ("hanse-backup", &[]),
    ("hanse-tree", &["hanse-base"]),
    ("hanse-cel", &[]),
    ("hanse-trust", &[]),
    ("hanse-schema", &["hanse-cel"]),
    ("hanse-store", &["hanse-base", "hanse-tree"]),
    ("base2histogram", &[]),
    ("openraft-rt", &[]),
    ("hanse-raft", &["hanse-base", "hanse-metrics", "openraft-rt"]),
    ("hanse-sync", &["hanse-base"]),
    ("hanse-runner", &["hanse-base", "hanse-metrics", "hanse-store"]),
    ("hanse-controllers", &["hanse-runner", "hanse-base", "hanse-delivery", "hanse-store", "hanse-schema"]),
    (
        "hansed",
        &[
            "hanse-base",
            "hanse-metrics",
            "hanse-backup",
            "hanse-store",
            "hanse-schema",
            API,
            "hanse-controllers",
            "hanse-runner",
            "hanse-raft",
            "hanse-sync",
            "hanse-tree",
            "hanse-tunnel",
            "hanse-usage",
        ],
    ),
    ("hanse-tunnel", &[]),
    ("hanse-delivery", &[]),
    ("hanse-proxy", &[]),
    ("hanse-agent", &["hanse-delivery", "hanse-proxy", "hanse-trust", "hanse-tunnel"]),
    ("hanse-usage", &[]),
    ("hanse-console", &[]),
    ("hanse", &["hanse-agent", "hanse-backup", "hanse-console", "hanse-delivery", "hanse-schema", "hanse-usage"]),
    ("hanse-tests", &["hanse-base"]),
    (
        "hanse-sim",
        &[API, "hanse-base", "hanse-schema", "hanse-store", "hanse-raft", "hanse-sync", "hanse-tree", "hansed"],
    ),
    (
        "hanse-fuzz",
        &[
            API,
            "hanse-backup",
            "hanse-base",
            "hanse-cel",
            "hanse-raft",
            "hanse-schema",
            "hanse-store",
            "hanse-sync",
            "hanse-tree",
            "hansed",
        ],
    ),
    ("hanse-model", &[]),
    ("jepsen", &[]),
];
/// Stands in [`ARROWS`] for all crates of the API.
const API: &str = "hanse-api";
/// The crates of the API, from the top. Each may use those below it, and [`API_GROUND`].
const API_LAYERS: &[&str] = &[
    "hanse-api-server",
    "hanse-api-workspace",
    "hanse-api-verbs",
    "hanse-api-revocation",
    "hanse-api-admission",
    "hanse-api-export",
    "hanse-api-context",
    "hanse-api-mount",
    "hanse-api-authz",
    "hanse-api-publication",
    "hanse-api-kinds",
    "hanse-api-authn",
    "hanse-api-http",
    "hanse-api-egress",
];
const API_GROUND: &[&str] = &[
    "hanse-base",
    "hanse-metrics",
    "hanse-store",
    "hanse-schema",
    "hanse-runner",
    "hanse-cel",
    "hanse-trust",
    "hanse-proxy",
    "hanse-tunnel",
    "hanse-delivery",
    "hanse-console",
];
/// The layers of a large crate, from the top: folders, and files that stand beside them. Each uses only those below it.
const FOLDER_LAYERS: &[(&str, &[&str])] = &[
    (
        "daemon/src",
        &[
            "command", "setup", "embed", "run", "node", "admin", "members", "peers", "replica", "keys", "status",
            "process", "config",
        ],
    ),
    (
        "daemon/api/server/src",
        &[
            "listener",
            "api",
            "config",
            "access_log",
            "console",
            "pages",
            "fairness",
            "health",
            "host_name",
            "internal",
            "websocket",
            "heads",
            "socket",
            "tcp",
            "window_updates",
            "activity",
            "audit",
            "route",
            "top",
        ],
    ),
];
/// Modules that belong to no layer: entry points, and those that only tests use.
const BESIDE_LAYERS: &[&str] = &["lib", "main", "fuzzing", "testing"];
/// Lines of code in a file, tests not counted.
const FILE_LINES_MAX: usize = 600;
const BASE_LINES_MAX: usize = 600;

fn sources(directory: &Path, found: &mut Vec<PathBuf>) -> Result<()> {
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        let name = path.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
        if path.is_dir() && !name.starts_with('.') && !["target", "hanse-data", "node_modules"].contains(&&*name) {
            sources(&path, found)?;
        } else if name.ends_with(".rs") {
            found.push(path);
        }
    }
    Ok(())
}

/// Lines up to the first test module.
fn lines_of_code(text: &str) -> usize {
    text.lines().take_while(|line| *line != "#[cfg(test)]").count()
}

#[test]
fn arrows_between_crates_are_those_of_the_plan() -> Result<()> {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let output = Command::new(cargo)
        .current_dir(project())
        .args(["metadata", "--format-version", "1", "--no-deps", "--offline"])
        .output()?;
    let metadata: serde_json::Value = serde_json::from_slice(&output.stdout)?;
    let mut plan: BTreeMap<&str, BTreeSet<&str>> =
        ARROWS.iter().map(|(name, uses)| (*name, uses.iter().copied().collect())).collect();
    plan.values_mut().filter(|uses| uses.contains(API)).for_each(|uses| uses.extend(API_LAYERS));
    for (index, layer) in API_LAYERS.iter().enumerate() {
        plan.insert(layer, API_LAYERS[index + 1..].iter().chain(API_GROUND).copied().collect());
    }
    for package in metadata["packages"].as_array().context("cargo lists packages")? {
        let name = package["name"].as_str().context("a package has a name")?;
        let allowed = plan.get(name).with_context(|| format!("{name} is not in the plan"))?;
        for dependency in package["dependencies"].as_array().context("a package has dependencies")? {
            let used = dependency["name"].as_str().context("a dependency has a name")?;
            ensure!(!plan.contains_key(used) || allowed.contains(used), "{name} must not use {used}");
        }
    }
    Ok(())
}

/// The folders and files of the own crate that a file names, comments and tests left out.
fn used(text: &str) -> BTreeSet<String> {
    let code = text.lines().take_while(|line| *line != "#[cfg(test)]").filter(|line| !line.trim().starts_with("//"));
    let code: Vec<&str> = code.collect();
    let name = |rest: &str| rest.chars().take_while(|c| c.is_ascii_lowercase() || *c == '_').collect::<String>();
    code.join("\n").split("crate::").skip(1).map(name).filter(|name| !name.is_empty()).collect()
}

#[test]
fn folders_use_only_those_below_them() -> Result<()> {
    for (folder, layers) in FOLDER_LAYERS {
        let (root, mut found) = (project().join(folder), Vec::new());
        sources(&root, &mut found)?;
        ensure!(!found.is_empty(), "{folder} is not there");
        let layer = |name: &str| layers.iter().position(|layer| *layer == name);
        for path in found {
            let inside = path.strip_prefix(&root)?.with_extension("");
            let name = inside.iter().next().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
            if BESIDE_LAYERS.contains(&&*name) || path.to_string_lossy().ends_with("_test.rs") {
                continue;
            }
            let own = layer(&name).with_context(|| format!("{folder}/{name} is on no layer"))?;
            for other in used(&fs::read_to_string(&path)?) {
                let below =
                    layer(&other).with_context(|| format!("{}: crate::{other} is on no layer", path.display()))?;
                ensure!(below >= own, "{} must not use {other}, which is above it", path.display());
            }
        }
    }
    Ok(())
}

#[test]
fn files_are_small_enough_to_be_read() -> Result<()> {
    let mut found = Vec::new();
    sources(&project(), &mut found)?;
    let mut base = 0;
    for path in found {
        let text = fs::read_to_string(&path)?;
        let lines = lines_of_code(&text);
        let test =
            path.components().any(|part| part.as_os_str() == "tests") || path.to_string_lossy().ends_with("_test.rs");
        ensure!(test || lines <= FILE_LINES_MAX, "{} has {lines} lines of code: split it", path.display());
        if path.starts_with(project().join("daemon/base")) {
            base += lines;
        }
    }
    ensure!(base <= BASE_LINES_MAX, "daemon/base has {base} lines of code: it is small ground");
    Ok(())
}

/// Users may write every label and annotation that is not listed.
#[test]
fn every_key_of_kcps_domains_that_the_daemon_uses_is_listed() -> Result<()> {
    /// API versions, finalizers, and keys of a user's `extra`.
    const NO_METADATA: [&str; 5] = [
        "/v1alpha",
        "-finalizer",
        "core.kcp.io/logicalcluster",
        "authentication.kcp.io/",
        "authorization.kcp.io/warrant",
    ];
    let (lists, mut found) =
        (fs::read_to_string(project().join("daemon/api/admission/src/reserved_keys.rs"))?, Vec::new());
    sources(&project().join("daemon"), &mut found)?;
    for path in found
        .iter()
        .filter(|path| !path.iter().any(|part| part == "tests") && !path.to_string_lossy().ends_with("_test.rs"))
    {
        let text = fs::read_to_string(path)?;
        for key in text.lines().take(lines_of_code(&text)).flat_map(|line| line.split('"').skip(1).step_by(2)) {
            let Some((domain, name)) = key.split_once('/') else { continue };
            let is_key = domain.ends_with("kcp.io") && !name.is_empty() && !key.contains([' ', '{']);
            let is_listed = lists.contains(&format!("\"{key}\"")) || lists.contains(&format!("\"{domain}/\""));
            ensure!(
                !is_key || is_listed || NO_METADATA.iter().any(|other| key.contains(other)),
                "{} uses {key}: add it to reserved_keys.rs",
                path.display()
            );
        }
    }
    Ok(())
}

#[test]
fn paths_that_documents_name_exist() -> Result<()> {
    for document in ["README.md", "ARCHITECTURE.md"] {
        let text = fs::read_to_string(project().join(document))?;
        for word in text.split('`').skip(1).step_by(2) {
            let looks_like_path = word.contains('/')
                && !word.contains([' ', '<', '*', ':', '$', '{', '='])
                && !word.starts_with(['/', '.', '-']);
            let first = word.split('/').next().unwrap_or_default();
            let ours = [
                "agent",
                "daemon",
                "raft",
                "sync",
                "cli",
                "console",
                "tests",
                "jepsen",
                "systemd",
                "packaging",
                "docs",
            ]
            .contains(&first);
            ensure!(
                !(looks_like_path && ours) || project().join(word).exists(),
                "{document} names `{word}`, which is not there"
            );
        }
    }
    Ok(())
}

#[test]
fn links_of_the_manual_lead_to_files_and_the_readme_links_every_page() -> Result<()> {
    let readme = fs::read_to_string(project().join("README.md"))?;
    let mut pages = vec!["README.md".to_owned(), "CHANGELOG.md".to_owned()];
    for part in ["docs/use", "docs/operate", "docs/reference"] {
        for entry in fs::read_dir(project().join(part))? {
            pages.push(format!("{part}/{}", entry?.file_name().display()));
        }
    }
    for page in pages.iter().filter(|page| page.ends_with(".md")) {
        ensure!(page == "README.md" || readme.contains(&format!("({page})")), "README.md does not link {page}");
        let path = project().join(page);
        for link in fs::read_to_string(&path)?.split("](").skip(1).filter_map(|rest| rest.split([')', '#']).next()) {
            ensure!(
                link.contains("://") || path.with_file_name(link).exists(),
                "{page} links {link}, which is not there"
            );
        }
    }
    Ok(())
}

#[test]
fn an_ignored_test_gives_its_reason_and_nothing_is_left_for_later() -> Result<()> {
    let mut found = Vec::new();
    sources(&project(), &mut found)?;
    let banned = [concat!("TO", "DO"), concat!("FIX", "ME"), concat!("unimplement", "ed!")];
    for path in found {
        let text = fs::read_to_string(&path)?;
        for word in banned {
            ensure!(!text.contains(word), "{} holds {word}", path.display());
        }
        for rest in text.split(concat!("#[ig", "nore")).skip(1) {
            let has_reason = [" = \"needs ", " = \"slow: "].iter().any(|start| rest.starts_with(start));
            ensure!(has_reason, "{} ignores a test without \"needs …\" or \"slow: …\"", path.display());
        }
    }
    Ok(())
}
