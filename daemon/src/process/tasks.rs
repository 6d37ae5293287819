//! Tasks that live as long as the daemon.

use hanse_base::net::BoxFuture;
use tokio::task::JoinSet;

/// Starts tasks as one type. tokio has its own code for each type of task, some 8 KiB, and an idle daemon holds most of its code
/// in memory.
pub(crate) trait SpawnBoxed {
    fn spawn_boxed(&mut self, task: impl Future<Output = ()> + Send + 'static);
}

impl SpawnBoxed for JoinSet<()> {
    fn spawn_boxed(&mut self, task: impl Future<Output = ()> + Send + 'static) {
        let task: BoxFuture<'static, ()> = Box::pin(task);
        self.spawn(task);
    }
}
