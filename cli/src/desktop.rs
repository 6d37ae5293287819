//! The user's browser, and the port at which it reaches this program.

use std::net::{Ipv4Addr, SocketAddr};
use std::process::{Command, Stdio};

use tokio::net::TcpListener;

use crate::kube::block_on;

/// Whether a browser can probably be shown on this machine.
pub(crate) fn has_browser() -> bool {
    ["BROWSER", "DISPLAY", "WAYLAND_DISPLAY"].into_iter().any(|name| variable(name).is_some())
}

/// Starts the browser, and leaves it running. If that fails, the user has the printed URL.
pub(crate) fn open(url: &str) {
    let mut browser = Command::new(variable("BROWSER").unwrap_or_else(|| "xdg-open".to_owned()));
    drop(browser.arg(url).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn());
}

/// Listens on loopback. Port 0 is a free one.
pub(crate) fn listen(port: u16) -> Result<(SocketAddr, TcpListener), String> {
    let bind = async {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await?;
        std::io::Result::Ok((listener.local_addr()?, listener))
    };
    let wrong = |error| format!("127.0.0.1:{port} cannot be used: {error}: give another --port");
    block_on(async { bind.await.map_err(wrong) })
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}
