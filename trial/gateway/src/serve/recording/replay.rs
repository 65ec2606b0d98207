//! The outside of a run that was recorded: no client, no clock.

use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;
use sim::Node;

use super::{Header, Recorded, RecordingError, Sent};
use crate::serve::stored::disks::{self, Images};
use crate::serve::stored::folder;
use crate::serve::{Input, Output, Outside, TICK};

/// Gives what was recorded, tick by tick, and ends the run when that is over.
pub struct Replay {
    inputs: VecDeque<(u64, Input)>,
    sent: VecDeque<(u64, Sent)>,
    is_whole: bool,
    /// The last tick of which anything was recorded.
    last: u64,
    difference: Difference,
    /// The disks that the session started on.
    images: Images,
}

/// Where the world first answered otherwise than it did when it was recorded.
#[derive(Clone, Default)]
pub struct Difference(Arc<Mutex<Option<String>>>);

impl Difference {
    /// Describes how the replay diverged, if it did.
    pub fn told(&self) -> Option<String> {
        self.0.lock().clone()
    }
}

impl Replay {
    /// Starts at the first recorded input.
    pub fn new(recorded: Recorded) -> Replay {
        let (is_whole, last) = (recorded.digest.is_some(), recorded.last_tick());
        let (difference, images) = Default::default();
        Replay { inputs: recorded.inputs, sent: recorded.sent, is_whole, last, difference, images }
    }

    /// Reads a `--record` folder, or the last session of a `--data` folder. Also gives the recorded header and digest.
    ///
    /// # Errors
    /// If there is no recording, or it or its starting disks are damaged.
    pub fn read(folder: &Path) -> Result<(Replay, Header, Option<String>), RecordingError> {
        let (recorded, images) = folder::read_session(folder)?;
        let (header, digest) = (recorded.header.clone(), recorded.digest.clone());
        Ok((Replay { images, ..Replay::new(recorded) }, header, digest))
    }

    /// Whoever got something before `tick`, and did not get it now, is a difference too.
    fn miss_before(&mut self, tick: u64) {
        if let Some((at, then)) = self.sent.front().filter(|(at, _)| *at < tick) {
            let connection = then.connection;
            let at = (TICK * u32::try_from(*at).unwrap_or(u32::MAX)).as_secs_f64();
            let missing = || format!("connection {connection} receives nothing at {at:.3} s, unlike in the recording");
            self.difference.0.lock().get_or_insert_with(missing);
        }
    }

    /// A handle that reports any divergence from the recording.
    pub fn difference(&self) -> Difference {
        self.difference.clone()
    }
}

impl Outside for Replay {
    fn is_resumed(&self) -> bool {
        !self.images.is_empty()
    }

    fn mount(&mut self, servers: &[Node]) {
        if self.is_resumed() {
            disks::restore(&mut self.images, servers);
        }
    }

    fn until(&mut self, tick: u64) -> Vec<Input> {
        self.miss_before(tick);
        let due = self.inputs.partition_point(|(at, _)| *at <= tick);
        let mut inputs: Vec<Input> = self.inputs.drain(..due).map(|(_, input)| input).collect();
        if self.last < tick {
            // It was cut short: nobody asked it to stop.
            inputs.push(Input::STOP);
        }
        inputs
    }

    fn send(&mut self, tick: u64, output: Output) {
        let Some(now) = Sent::of(&output) else { return };
        let then = self.sent.pop_front();
        let is_beyond = then.is_none() && !self.is_whole && self.last <= tick;
        let is_same = then == Some((tick, now)) || is_beyond;
        if is_same || self.difference.told().is_some() {
            return;
        }
        let what = |length: u32| if length == 0 { "a close".to_owned() } else { format!("{length} bytes") };
        let at = |tick: u64| format!("{:.3} s", (TICK * u32::try_from(tick).unwrap_or(u32::MAX)).as_secs_f64());
        let then = then.map_or("nothing more was sent".into(), |(tick, then)| {
            format!("connection {} received {} at {}", then.connection, what(then.length), at(tick))
        });
        let now = format!("connection {} receives {} at {}", now.connection, what(now.length), at(tick));
        *self.difference.0.lock() = Some(format!("{now}; in the recording, {then}"));
    }
}
