//! Chooses the region that gets a command's requests: the context's own if it is ready, or else another one.
//!
//! The choice comes before the first request, so that no write has to be repeated. The probes carry no credentials.

use std::io::Write;
use std::time::Duration;

use hanse_agent::credentials::Credentials;
use http::Method;
use serde_json::Value;

use super::connection::{self, block_on};
use super::exchange::{self, Request};
use crate::kubeconfig::Context;
use crate::output::one_line;

const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// The context at the region to use. Says on standard error if that is another one. If none is ready, returns the own,
/// whose response or error then tells more.
pub(super) fn choose(own: &Context) -> Context {
    let (regions, host) = (own.regions(), own.server().0);
    let others = regions.iter().filter(|region| region.server != host);
    let others: Vec<_> = others.filter_map(|region| Some((&region.name, own.at(region).ok()?))).collect();
    if others.is_empty() {
        return own.clone();
    }
    let Err(why) = probe(own) else { return own.clone() };
    let probes: Vec<_> = others.iter().map(|(_, other)| other.clone()).map(probe_in_background).collect();
    let ready = others.into_iter().zip(probes).find_map(|(other, probe)| probe.join().ok()?.ok().map(|()| other));
    let Some((name, other)) = ready else { return own.clone() };
    let silent = regions.iter().find(|region| region.server == host);
    let silent = silent.map_or_else(|| host.to_owned(), |region| format!("region {}", region.name));
    let warning =
        format!("{silent} does not answer ({why}): using region {name}; `hanse ws --via {name}` points kubectl there");
    drop(writeln!(std::io::stderr(), "Warning: {}", one_line(&warning)));
    other
}

/// A thread that nobody waits for ends with its timeout, or with the program.
fn probe_in_background(context: Context) -> std::thread::JoinHandle<Result<(), String>> {
    std::thread::spawn(move || probe(&context))
}

/// Asks whether a server is ready. A daemon whose region has no leader, or that was removed, is not.
fn probe(context: &Context) -> Result<(), String> {
    let server = context.server().0;
    let client = connection::client(connection::config(context, server)?, &Credentials::default())?;
    let request = Request { server, method: Method::GET, path: "/readyz", accept: "*/*", body: &Value::Null };
    block_on(Box::pin(async {
        match tokio::time::timeout(PROBE_TIMEOUT, exchange::once(&client, &request)).await {
            Ok(Ok(response)) if response.status().is_server_error() => Err("it is not ready".to_owned()),
            Ok(Ok(_)) => Ok(()),
            // The last of the causes says most.
            Ok(Err(silence)) => Err(silence.why.rsplit(": ").next().unwrap_or_default().to_owned()),
            Err(_) => Err(format!("timeout after {PROBE_TIMEOUT:?}")),
        }
    }))
}
