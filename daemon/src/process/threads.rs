//! The runtime of a daemon, and how many threads it has for calls that block: tokio itself tells that only where it was built with
//! its unstable features.

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::runtime::{Builder, Handle, Runtime};

/// All threads of the process's runtime, workers included.
static THREADS: AtomicUsize = AtomicUsize::new(0);

/// A runtime with so many workers.
///
/// # Errors
/// The system refuses threads.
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

/// Threads for calls that block, of the runtime that this is called on.
pub(crate) fn blocking() -> usize {
    THREADS.load(Ordering::Relaxed).saturating_sub(Handle::current().metrics().num_workers())
}
