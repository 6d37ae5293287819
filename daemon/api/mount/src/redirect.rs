//! Keeps the redirects of a mounted cluster inside it.

use hanse_tunnel::headers::stays_below;

/// The `Location` for the client; `None` if it may lead out of the cluster. `root` is the mount's path at Hanse, and
/// `path` that of the request below it.
pub fn inside(root: &str, path: &str, location: &str) -> Option<String> {
    // Browsers drop control characters and outer spaces, and read a backslash as a slash.
    let own_path = location.split(['?', '#']).next().unwrap_or_default();
    let has_scheme = own_path.split('/').next().is_some_and(|first| first.contains(':'));
    let has_host = own_path.starts_with("//");
    if has_scheme || has_host || own_path.contains(['\\', '\t']) || location.trim() != location {
        return None;
    }
    // Clients keep `%2F` inside a segment, and some read `%2E` as a dot.
    let directories = match own_path.starts_with('/') {
        true => "",
        false => path.rsplit_once('/').map_or("", |(directories, _)| directories),
    };
    let mut depth = 0_usize;
    for segment in directories.split('/').chain(own_path.split('/')) {
        depth = match segment.to_ascii_lowercase().replace("%2e", ".").as_str() {
            "" | "." => depth,
            ".." => depth.checked_sub(1)?,
            _ if stays_below(&format!("/{segment}")) => depth + 1,
            _ => return None,
        };
    }
    Some(match (own_path.starts_with('/'), path) {
        (true, _) => format!("{root}{location}"),
        // The client may have left out the last slash, and would then resolve the reference beside the mount.
        (false, "/") => format!("{root}/{location}"),
        (false, _) => location.to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::inside;

    #[test]
    fn a_reference_passes_if_it_resolves_inside_the_cluster() {
        for location in
            ["login", "./login", "?page=2", "#top", "", "..", "../../x", "x/../y", "./a:b", "a?to=//b/../../../.."]
        {
            assert_eq!(inside("/m", "/a/b/c", location).as_deref(), Some(location));
        }
        assert_eq!(inside("/m", "/a/b/c", "/x/../y?z").as_deref(), Some("/m/x/../y?z"));
        assert_eq!(inside("/m", "/", "login").as_deref(), Some("/m/login"));
        let climbing =
            ["../../..", "%2e%2E/.%2e/../x", "/..", "x//../../../../y", "a%2Fb/../../../..", "..%2Fx", ".\t./x"];
        for location in climbing.into_iter().chain(["https://other/", "https:x", "//other", "\\\\other", " //other"]) {
            assert_eq!(inside("/m", "/a/b/c", location), None, "{location}");
        }
        assert_eq!(inside("/m", "/a%2Fb/./c", "../../x"), None);
    }
}
