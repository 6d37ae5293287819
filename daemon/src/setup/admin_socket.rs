//! Sends one request to the admin socket of a daemon that was just started.

use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use serde_json::Value;

/// Returns the response. Blocks.
pub(super) fn ask(socket: &Path, request: &Value, timeout: Duration) -> Result<Value> {
    let mut stream = UnixStream::connect(socket)?;
    stream.set_read_timeout(Some(timeout))?;
    writeln!(stream, "{request}")?;
    Ok(serde_json::from_str(&BufReader::new(stream).lines().next().transpose()?.unwrap_or_default())?)
}
