//! One progress bar for all moves of a command, on standard error if that is a terminal.

use std::collections::BTreeMap;
use std::io::{self, IsTerminal, Write};
use std::sync::{Mutex, MutexGuard, PoisonError};

use hanse_schema::value::text;
use serde_json::Value;

use crate::output::one_line;

const WIDTH: usize = 20;
/// A longer line would wrap, and could not be overwritten.
const COLUMNS_MAX: usize = 79;
const ERASE: &str = "\r\x1b[K";

pub(crate) struct Progress {
    total: usize,
    is_shown: bool,
    shares: Mutex<Shares>,
}

#[derive(Default)]
struct Shares {
    ended: usize,
    /// The copied percentage of each move under way, by the workspace's id.
    running: BTreeMap<String, usize>,
}

impl Progress {
    pub(crate) fn new(total: usize) -> Self {
        Self { total, is_shown: io::stderr().is_terminal(), shares: Mutex::default() }
    }

    /// Shows the server's report of a move.
    pub(crate) fn show(&self, report: &Value) {
        let [copied, total] = ["copiedBytes", "totalBytes"].map(|field| report[field].as_u64().unwrap_or(0));
        let percent = usize::try_from((copied.saturating_mul(100) / total.max(1)).min(100)).unwrap_or(0);
        let mut shares = self.shares();
        shares.running.insert(text(&report["id"]).to_owned(), percent);
        let note = format!("{} {} {}", text(&report["phase"]), text(&report["name"]), text(&report["message"]));
        self.draw(&shares.line(self.total, &note));
    }

    /// Counts a move as ended.
    pub(crate) fn end(&self, id: &str) {
        let mut shares = self.shares();
        shares.running.remove(id);
        shares.ended += 1;
        self.draw(&shares.line(self.total, ""));
    }

    /// Writes a line that stays.
    pub(crate) fn say(&self, line: &str) {
        drop(writeln!(io::stderr(), "{}{}", if self.is_shown { ERASE } else { "" }, one_line(line)));
    }

    pub(crate) fn clear(&self) {
        self.draw("");
    }

    fn draw(&self, line: &str) {
        if self.is_shown {
            drop(write!(io::stderr(), "{ERASE}{line}"));
        }
    }

    fn shares(&self) -> MutexGuard<'_, Shares> {
        self.shares.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Shares {
    fn line(&self, total: usize, note: &str) -> String {
        let percent = (self.ended * 100 + self.running.values().sum::<usize>()) / total.max(1);
        let bar = "#".repeat(percent * WIDTH / 100);
        let line = format!("[{bar:<WIDTH$}] {percent:>3}% {}/{total} {}", self.ended, one_line(note));
        line.chars().take(COLUMNS_MAX).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::{COLUMNS_MAX, Shares};

    #[test]
    fn the_bar_counts_ended_and_running_moves_on_one_line() {
        let shares = Shares { ended: 1, running: [("a".to_owned(), 50), ("b".to_owned(), 50)].into() };
        assert_eq!(shares.line(4, "a\nb"), "[##########          ]  50% 1/4 a\\nb");
        assert_eq!(shares.line(4, &"x".repeat(200)).len(), COLUMNS_MAX);
    }
}
