//! The watchdog: a thread outside the runtime that checks the heartbeat of every loop of the daemon, and aborts the
//! process when one stops. A stuck daemon serves no requests, and others can take over only once it is gone.
//!
//! While all loops beat, the watchdog sends `WATCHDOG=1` to a service manager that asks for it. A loop that has not
//! beaten for [`DEAD_TICKS`] of the watchdog's ticks aborts the process, after a log line with its name and the state
//! of every thread. Ages are counted in ticks, not in time: in a process that was suspended (by a debugger, by SIGSTOP,
//! with its virtual machine) or starved, the watchdog is as late as everything else, and a late tick still counts as
//! one.

use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::sync_channel;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use hanse_base::pulse::Pulse;

use crate::process::notify::{Progress, notify, watchdog_interval};

/// A loop that must beat.
pub(crate) struct Watched {
    /// The loop's name, for the log.
    pub(crate) name: &'static str,
    /// Its pulse; it should beat every [`BEAT_EVERY`].
    pub(crate) pulse: Pulse,
    /// Returns whether the loop may be silent now, for a known reason that is reported elsewhere.
    pub(crate) is_excused: Box<dyn Fn() -> bool + Send>,
}

impl Watched {
    /// A loop that is never excused.
    pub(crate) fn always(name: &'static str, pulse: Pulse) -> Self {
        Self { name, pulse, is_excused: Box::new(|| false) }
    }
}

/// The thread. It ends when this is dropped.
pub(crate) struct Watchdog {
    stopped: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Watchdog {
    /// Starts the watchdog thread.
    ///
    /// # Errors
    /// The thread cannot be spawned.
    pub(crate) fn start(watched: Vec<Watched>) -> std::io::Result<Self> {
        let stopped = Arc::new(AtomicBool::new(false));
        let is_stopped = Arc::clone(&stopped);
        let told = watchdog_interval();
        let thread = thread::Builder::new().name("watchdog".to_owned()).spawn(move || {
            let mut watch = Watch::new(watched);
            let mut silence = Duration::ZERO;
            while !is_stopped.load(Ordering::Relaxed) {
                thread::park_timeout(TICK);
                match watch.tick() {
                    Verdict::Well => {
                        silence += TICK;
                        if told.is_some_and(|interval| silence >= interval / 3) {
                            silence = Duration::ZERO;
                            notify(Progress::Alive);
                        }
                    }
                    Verdict::Slow => silence = Duration::ZERO,
                    Verdict::Dead(name) if !is_stopped.load(Ordering::Relaxed) => put_down(name),
                    Verdict::Dead(_) => {}
                }
            }
        })?;
        Ok(Self { stopped, thread: Some(thread) })
    }
}

impl Drop for Watchdog {
    fn drop(&mut self) {
        self.stopped.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            thread.thread().unpark();
        }
    }
}

/// The result of one tick.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Verdict {
    /// All beat.
    Well,
    /// A loop is late: the service manager gets no keep-alive.
    Slow,
    /// This loop has been silent for too long.
    Dead(&'static str),
}

/// The watchdog's logic, without clock or thread.
struct Watch {
    /// Each loop with its last seen beat count, and the ticks since that changed.
    loops: Vec<(Watched, u64, u32)>,
}

impl Watch {
    fn new(watched: Vec<Watched>) -> Self {
        Self { loops: watched.into_iter().map(|watched| (watched, 0, 0)).collect() }
    }

    fn tick(&mut self) -> Verdict {
        let mut verdict = Verdict::Well;
        for (watched, seen, silent) in &mut self.loops {
            let beats = watched.pulse.beats();
            if beats != *seen || (watched.is_excused)() {
                (*seen, *silent) = (beats, 0);
                continue;
            }
            *silent += 1;
            if *silent >= DEAD_TICKS {
                return Verdict::Dead(watched.name);
            }
            if *silent >= SLOW_TICKS {
                verdict = Verdict::Slow;
            }
        }
        verdict
    }
}

/// Aborts the process. Logging may itself be what hangs, so the last log line gets its own thread and one second.
fn put_down(name: &'static str) -> ! {
    let (told, heard) = sync_channel::<()>(1);
    let tell = move || {
        let seconds = (TICK * DEAD_TICKS).as_secs();
        let threads = threads();
        tracing::error!(stuck = name, seconds, threads, "a loop of this daemon does not move: the process is put down");
        // The receiver may have timed out.
        told.send(()).unwrap_or_default();
    };
    // If the thread cannot be spawned, nothing is logged.
    drop(thread::Builder::new().name("last-words".to_owned()).spawn(tell));
    heard.recv_timeout(WORDS_WAIT).unwrap_or_default();
    std::process::abort()
}

/// Describes every thread as `name state kernel-function`, as far as `/proc` reports it.
fn threads() -> String {
    let Ok(tasks) = fs::read_dir("/proc/self/task") else { return String::new() };
    let describe = |path: std::path::PathBuf| {
        let read = |name: &str| fs::read_to_string(path.join(name)).unwrap_or_default();
        let stat = read("stat");
        let state = stat.rsplit_once(") ").and_then(|(_, rest)| rest.chars().next()).unwrap_or('?');
        format!("{} {state} {}", read("comm").trim(), read("wchan").trim())
    };
    let mut lines: Vec<String> = tasks.flatten().take(THREADS_TOLD_MAX).map(|task| describe(task.path())).collect();
    lines.sort();
    lines.join(", ")
}

/// How often a loop that is watched should beat.
pub(crate) const BEAT_EVERY: Duration = Duration::from_secs(2);
/// The interval between two checks.
const TICK: Duration = Duration::from_millis(500);
/// After this many ticks without a beat, the service manager gets no keep-alive.
const SLOW_TICKS: u32 = 12;
/// After this many ticks without a beat (10 seconds), the process aborts.
const DEAD_TICKS: u32 = 20;
/// Timeout for the last log line.
const WORDS_WAIT: Duration = Duration::from_secs(1);
const THREADS_TOLD_MAX: usize = 64;

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};

    use hanse_base::pulse::Pulse;

    use super::{DEAD_TICKS, SLOW_TICKS, Verdict, Watch, Watched, threads};

    #[test]
    fn a_loop_that_stops_beating_is_first_slow_and_then_dead() {
        let (one, other) = (Pulse::default(), Pulse::default());
        let mut watch = Watch::new(vec![Watched::always("one", one.clone()), Watched::always("other", other.clone())]);
        for _ in 0..100 {
            one.beat();
            other.beat();
            assert_eq!(watch.tick(), Verdict::Well);
        }
        for tick in 1..DEAD_TICKS {
            one.beat();
            let expected = if tick >= SLOW_TICKS { Verdict::Slow } else { Verdict::Well };
            assert_eq!(watch.tick(), expected, "tick {tick}");
        }
        assert_eq!(watch.tick(), Verdict::Dead("other"));
    }

    #[test]
    fn a_late_beat_and_a_good_excuse_begin_anew() {
        let pulse = Pulse::default();
        let excuse = Arc::new(AtomicBool::new(false));
        let excused = Arc::clone(&excuse);
        let is_excused = Box::new(move || excused.load(Ordering::Relaxed));
        let mut watch = Watch::new(vec![Watched { name: "engine", pulse: pulse.clone(), is_excused }]);
        let silent = |watch: &mut Watch, ticks: u32| (0..ticks).fold(Verdict::Well, |_, _| watch.tick());
        assert_eq!(silent(&mut watch, DEAD_TICKS - 1), Verdict::Slow);
        pulse.beat();
        assert_eq!(watch.tick(), Verdict::Well);
        excuse.store(true, Ordering::Relaxed);
        assert_eq!(silent(&mut watch, DEAD_TICKS * 3), Verdict::Well);
        excuse.store(false, Ordering::Relaxed);
        assert_eq!(silent(&mut watch, DEAD_TICKS), Verdict::Dead("engine"));
    }

    #[test]
    fn threads_are_told_apart() {
        assert!(threads().contains(' '), "{}", threads());
    }
}
