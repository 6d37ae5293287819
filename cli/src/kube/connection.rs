//! Builds a client from a kubeconfig's cluster (URL, CA bundle, proxy), and owns the runtime that drives the
//! connections.

use std::sync::LazyLock;
use std::time::Duration;

use hanse_agent::credentials::Credentials;
use hanse_agent::credentials::cache::CredentialCache;
use hanse_agent::transport;
use kube_client::{Client, Config};
use tokio::runtime::{Builder, Runtime};

use crate::kubeconfig::Context;

/// Long enough for a login in a browser.
const PLUGIN_TIMEOUT: Duration = Duration::from_secs(15 * 60);

/// Builds the client configuration for a server from the settings of a context's cluster.
pub(super) fn config(context: &Context, server: &str) -> Result<Config, String> {
    transport::config(&context.cluster, &context.user, server)
}

/// Reads the token file, or runs the plugin of a user who has no other credentials. `is_refused` says that the server
/// has answered the last ones with 401.
pub(super) fn credentials(context: &Context, is_refused: bool) -> Result<Credentials, String> {
    static CACHE: LazyLock<CredentialCache> = LazyLock::new(|| CredentialCache::new(PLUGIN_TIMEOUT));
    block_on(Box::pin(Credentials::of(&context.cluster, &context.user, &CACHE, is_refused)))
}

pub(super) fn client(config: Config, credentials: &Credentials) -> Result<Client, String> {
    block_on(async { transport::client(config, credentials) })
}

/// Runs a future to completion. Safe to call inside another runtime, as `hanse agent` does.
pub(crate) fn block_on<T: Send>(work: impl Future<Output = Result<T, String>> + Send) -> Result<T, String> {
    static RUNTIME: LazyLock<std::io::Result<Runtime>> =
        LazyLock::new(|| Builder::new_multi_thread().worker_threads(1).enable_all().build());
    let runtime = RUNTIME.as_ref().map_err(ToString::to_string)?;
    let ended = std::thread::scope(|scope| scope.spawn(|| runtime.block_on(work)).join());
    ended.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
