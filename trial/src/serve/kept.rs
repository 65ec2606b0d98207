//! A cluster that outlives its process: it lives through what was recorded, as fast as it can, and then real clients come in again.

use std::collections::BTreeSet;
use std::net::TcpListener;
use std::path::Path;

use super::live::{After, Hand, Live, Pace, ServeError, now};
use super::recording::{Recorded, Recorder};
use super::replay::{Difference, Replay};
use super::{Command, Input, Output, Outside};

/// What was recorded, and after it the outside.
pub struct Kept {
    past: Replay,
    /// The last tick of the past.
    last: u64,
    /// Connections that ended with the process.
    cut: BTreeSet<u32>,
    live: Live,
    is_past: bool,
}

impl Kept {
    /// As [`Live::begin`], for a folder with a recording. The record goes on in it.
    ///
    /// # Errors
    /// If no threads can be had, or nothing can be written there.
    pub fn begin(
        doors: Vec<TcpListener>,
        folder: &Path,
        mut recorded: Recorded,
    ) -> Result<(Kept, Hand, Pace), ServeError> {
        let recorder = Recorder::go_on(folder, &recorded)?;
        recorded.forget_stop();
        let (mut cut, mut after) = (BTreeSet::new(), After::default());
        for (_, input) in &recorded.inputs {
            match input {
                Input::Opened { connection, .. } => {
                    cut.insert(*connection);
                    after.connection = after.connection.max(*connection);
                }
                Input::Gone { connection } => _ = cut.remove(connection),
                Input::Asked { number, .. } => after.question = after.question.max(*number),
                Input::Bytes { .. } | Input::Finished { .. } | Input::Taken { .. } => {}
            }
        }
        let (live, hand, pace) = Live::open(doors, Some(recorder), after)?;
        let last = recorded.last_tick();
        Ok((Kept { past: Replay::new(recorded), last, cut, live, is_past: false }, hand, pace))
    }

    /// Where this build answered otherwise than the one that served the cluster: nothing goes on from there.
    pub fn difference(&self) -> Difference {
        self.past.difference()
    }
}

impl Outside for Kept {
    fn until(&mut self, tick: u64) -> Vec<Input> {
        self.past.miss_before(tick);
        if self.difference().told().is_some() {
            return vec![Input::STOP];
        }
        if tick <= self.last {
            return self.past.until(tick);
        }
        if !std::mem::replace(&mut self.is_past, true) {
            let cut = std::mem::take(&mut self.cut).into_iter().map(|connection| Input::Gone { connection });
            let go_on = Input::Asked { number: 0, command: Command::GoOn { now: now() } };
            return self.live.until_with(tick, cut.chain([go_on]).collect());
        }
        self.live.until(tick)
    }

    fn send(&mut self, tick: u64, output: Output) {
        // The world may have ended in the middle of its last tick, which is lived to its end now: that is recorded, and nobody hears it.
        let is_new = self.last <= tick && self.past.has_sent_all();
        // A build that answers otherwise adds nothing: the right one could not go on from there.
        match is_new && self.difference().told().is_none() {
            true => self.live.send(tick, output),
            false => self.past.send(tick, output),
        }
    }
}
