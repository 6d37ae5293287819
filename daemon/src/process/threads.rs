//! Builds the daemon's runtime and counts its blocking threads, which tokio reports only with its unstable features.

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::runtime::{Builder, Handle, Runtime};

/// All threads of the process's runtime, workers included.
static THREADS: AtomicUsize = AtomicUsize::new(0);

const THREADS_MAX: usize = 8;
/// Walks of objects recurse for each level. Only pages that are touched take memory.
pub(crate) const STACK_BYTES: usize = 16 << 20;

/// One worker thread for each core, at most eight: more would only wait for the state machine, which applies serially.
pub(crate) fn workers() -> usize {
    std::thread::available_parallelism().map_or(2, usize::from).clamp(2, THREADS_MAX)
}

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
        .thread_stack_size(STACK_BYTES)
        .on_thread_start(begins)
        .on_thread_stop(ends)
        .enable_all()
        .build()
}

/// The number of blocking threads of the current runtime.
pub(crate) fn blocking() -> usize {
    THREADS.load(Ordering::Relaxed).saturating_sub(Handle::current().metrics().num_workers())
}
