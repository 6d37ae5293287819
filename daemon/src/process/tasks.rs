//! Tasks that live as long as the daemon.

use hanse_base::net::BoxFuture;
use tokio::task::JoinSet;

/// Spawns tasks as one boxed type. tokio instantiates about 8 KiB of code for each task type, and an idle daemon keeps
/// most of its code resident.
pub(crate) trait SpawnBoxed {
    fn spawn_boxed(&mut self, task: impl Future<Output = ()> + Send + 'static);
}

impl SpawnBoxed for JoinSet<()> {
    fn spawn_boxed(&mut self, task: impl Future<Output = ()> + Send + 'static) {
        let task: BoxFuture<'static, ()> = Box::pin(task);
        self.spawn(task);
    }
}
