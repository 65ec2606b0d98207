//! The `tracing` output of the applications.
//!
//! It is taken from a repeat of a failed run. So runs that pass pay nothing for it, the test's own subscriber still
//! gets their events, and text such as an address does not make a run differ from itself.

use std::collections::VecDeque;
use std::sync::Arc;
use std::{fmt, io};

use parking_lot::Mutex;
use runner::workload::application::Context;
use tracing::Level;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::layer::SubscriberExt;

use crate::replay::Replay;

/// Earlier lines are dropped.
const LINES_MAX: usize = 50_000;

#[derive(Clone, Default)]
struct Lines(Arc<Mutex<VecDeque<String>>>);

/// A line for each event of level `DEBUG` or above, with the simulated time and the instance. `digest` is that of the
/// failed run.
pub(super) fn capture(replay: &Replay, digest: &str) -> Vec<String> {
    if replay.code.applications.is_empty() {
        return Vec::new();
    }
    let (lines, mut replay) = (Lines::default(), replay.clone());
    let writer = lines.clone();
    let subscriber = tracing_subscriber::fmt()
        .with_ansi(false)
        .with_max_level(Level::DEBUG)
        .with_timer(origin as fn(&mut Writer<'_>) -> fmt::Result)
        .with_writer(move || writer.clone());
    let without_madsim = Targets::new().with_default(Level::DEBUG).with_target("madsim", Level::ERROR);
    replay.applications.subscriber = Some(subscriber.finish().with(without_madsim).into());
    // With only one subscriber, `tracing` would cache that a call site is disabled once another thread has reached it.
    let _second = tracing::Dispatch::new(tracing::subscriber::NoSubscriber::new());
    let is_same = replay.run(&replay.branch(&[])).run.digest == digest;
    let mut lines = Vec::from(std::mem::take(&mut *lines.0.lock()));
    if !is_same && !lines.is_empty() {
        lines.push(
            "These lines are from a run that differs. Draw no random values in the arguments of a log call.".into(),
        );
    }
    lines
}

fn origin(writer: &mut Writer<'_>) -> fmt::Result {
    let Some(context) = Context::current() else { return Ok(()) };
    write!(writer, "{:.3} s {}", context.host().world_time().seconds(), context.name())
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
