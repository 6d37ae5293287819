//! The user's browser.

use std::process::{Command, Stdio};

/// Whether a browser can probably be shown on this machine.
pub(crate) fn has_browser() -> bool {
    ["BROWSER", "DISPLAY", "WAYLAND_DISPLAY"].into_iter().any(|name| variable(name).is_some())
}

/// Starts the browser, and leaves it running. If that fails, the user has the printed URL.
pub(crate) fn open(url: &str) {
    let mut browser = Command::new(variable("BROWSER").unwrap_or_else(|| "xdg-open".to_owned()));
    drop(browser.arg(url).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn());
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}
