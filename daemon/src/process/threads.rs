//! Builds the daemon's runtime and counts its blocking threads, which tokio reports only with its unstable features.

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::runtime::{Builder, Handle, Runtime};

/// All threads of the process's runtime, workers included.
static THREADS: AtomicUsize = AtomicUsize::new(0);

/// Builds a runtime with this many workers.
///
/// # Errors
/// The system cannot create the threads.
pub(crate) fn runtime(workers: usize) -> io::Result<Runtime> {
    let begins = || {
        THREADS.fetch_add(1, Ordering::Relaxed);
    };
    let ends = || {
        THREADS.fetch_sub(1, Ordering::Relaxed);
    };
    Builder::new_multi_thread()
        .worker_threads(workers)
        // Walks of objects recurse for each level. Only pages that are touched take memory.
        .thread_stack_size(16 << 20)
        .on_thread_start(begins)
        .on_thread_stop(ends)
        .enable_all()
        .build()
}

/// The number of blocking threads of the current runtime.
pub(crate) fn blocking() -> usize {
    THREADS.load(Ordering::Relaxed).saturating_sub(Handle::current().metrics().num_workers())
}
