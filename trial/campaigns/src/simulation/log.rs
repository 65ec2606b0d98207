//! The `tracing` output of the applications.
//!
//! It is taken from a repeat of a failed run. So runs that pass pay nothing for it, the test's own subscriber still gets
//! their events, and text such as an address does not make a run differ from itself.

use std::collections::VecDeque;
use std::sync::Arc;
use std::{fmt, io};

use parking_lot::Mutex;
use runner::workload::application::Context;
use tracing::Level;
use tracing_subscriber::fmt::format::Writer;

use crate::replay::Replay;

/// Earlier lines are dropped.
const LINES_MAX: usize = 50_000;

#[derive(Clone, Default)]
struct Lines(Arc<Mutex<VecDeque<String>>>);

/// A line for each event of level `DEBUG` or above, with the simulated time and the instance.
pub(super) fn capture(replay: &Replay) -> Vec<String> {
    let (lines, mut replay) = (Lines::default(), replay.clone());
    let writer = lines.clone();
    let subscriber = tracing_subscriber::fmt()
        .with_ansi(false)
        .with_max_level(Level::DEBUG)
        .with_timer(origin as fn(&mut Writer<'_>) -> fmt::Result)
        .with_writer(move || writer.clone());
    replay.applications.subscriber = Some(subscriber.into());
    // With only one subscriber, `tracing` would cache that a call site is disabled once another thread has reached it.
    let _second = tracing::Dispatch::new(tracing::subscriber::NoSubscriber::new());
    replay.run(&replay.branch(&[]));
    std::mem::take(&mut *lines.0.lock()).into()
}

fn origin(writer: &mut Writer<'_>) -> fmt::Result {
    let Some(context) = Context::current() else { return Ok(()) };
    write!(writer, "{:.3} s {}", context.host().world_time().0 as f64 / 1e9, context.name())
}

impl io::Write for Lines {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        // The destructors of a killed process have no context, and would not run on a real machine.
        if Context::current().is_some() {
            let lines = &mut *self.0.lock();
            lines.drain(..lines.len().saturating_sub(LINES_MAX - 1));
            lines.push_back(String::from_utf8_lossy(event).trim_end().into());
        }
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
