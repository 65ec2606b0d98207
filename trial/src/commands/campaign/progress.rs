//! The progress of a campaign: a bar on a terminal, and an occasional line in a log.

use std::io::IsTerminal;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use parking_lot::Mutex;

use crate::commands::print_stderr;

/// How often progress is printed if standard error is not a terminal.
const LINE_EVERY: Duration = Duration::from_secs(10);

pub(super) struct Progress {
    pub(super) bar: ProgressBar,
    last_line: Mutex<Duration>,
}

impl Progress {
    pub(super) fn new(length: Option<u64>, template: &str) -> Progress {
        // indicatif hides the bar if standard error is not a terminal.
        let bar = ProgressBar::with_draw_target(length, ProgressDrawTarget::stderr());
        bar.set_style(ProgressStyle::with_template(template).unwrap_or(ProgressStyle::default_bar()));
        Progress { bar, last_line: Mutex::default() }
    }

    /// Shows `message` next to the bar, or prints `line` if one is due.
    pub(super) fn show(&self, message: String, line: impl FnOnce() -> String) {
        self.bar.set_message(message);
        let (mut last_line, elapsed) = (self.last_line.lock(), self.bar.elapsed());
        if !std::io::stderr().is_terminal() && *last_line + LINE_EVERY <= elapsed {
            *last_line = elapsed;
            print_stderr(&line());
        }
    }
}
