//! The loop outside the simulation. It and the simulation take turns, so only one of them runs at a time.
//!
//! It has a thread of its own because madsim replaces the clock and the randomness of the simulation's thread.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, Sender};
use std::time::{Duration, Instant};

use model::Timestamp;

use super::live::now;
use super::sockets::{Processes, Sockets};
use crate::serve::edges::Dial;
use crate::serve::{Input, Output, TICK};

/// A simulation that is so late has lost the pace.
const LATE: Duration = Duration::from_millis(250);
/// Less than the simulator's watchdog allows.
const STANDSTILL_MAX: Duration = Duration::from_secs(15);

/// The simulation has reached a tick, and waits for its input.
pub(crate) struct Turn {
    pub(crate) tick: u64,
    /// The cluster's date at tick zero.
    pub(crate) began: Timestamp,
    /// What it has sent since the last turn.
    pub(crate) outputs: Vec<Output>,
    pub(crate) dials: Vec<Dial>,
}

pub(super) struct Reply {
    pub(super) inputs: Vec<Input>,
    /// The simulation runs until this tick without a turn, unless it has something to send.
    pub(super) next_tick: u64,
}

pub(crate) struct Frontend {
    pub(crate) sockets: Sockets,
    pub(super) turns: Receiver<Turn>,
    pub(super) replies: Sender<Reply>,
}

/// How far simulated time lags behind real time.
#[derive(Clone, Default)]
pub struct Pace(Arc<AtomicU64>);

impl Pace {
    /// How far the simulation lags real time.
    pub fn behind(&self) -> Duration {
        Duration::from_millis(self.0.load(Ordering::Relaxed))
    }

    /// A warning, if the simulation has fallen behind.
    pub fn complaint(&self) -> Option<String> {
        let behind = self.behind();
        (LATE < behind).then(|| format!("the simulation is {:.1} s behind real time", behind.as_secs_f64()))
    }
}

impl Frontend {
    /// Waits until the cluster has formed. None if the session has ended.
    pub(crate) fn first_turn(&self) -> Option<Turn> {
        self.turns.recv().ok()
    }

    /// Gives the simulation its input, and waits for the next turn, which comes at `next_tick` at the latest.
    pub(crate) fn next_turn(&mut self, next_tick: u64) -> Option<Turn> {
        let next_tick = if self.sockets.is_waiting() { 0 } else { next_tick };
        self.replies.send(Reply { inputs: std::mem::take(&mut self.sockets.inputs), next_tick }).ok()?;
        self.turns.recv().ok()
    }

    /// Gives the simulation its last input. It then runs without turns.
    pub(crate) fn end(mut self) {
        let _it_has_ended =
            self.replies.send(Reply { inputs: std::mem::take(&mut self.sockets.inputs), next_tick: u64::MAX });
    }

    /// Does `work` once the cluster has formed, and returns the turn after it.
    ///
    /// The cluster's time stands still until a client connects, so that the length of the work does not change the run.
    #[allow(clippy::disallowed_methods, reason = "the work runs in real time")]
    pub(crate) fn serve_during<T: Send>(
        &mut self,
        work: Option<impl FnOnce() -> T + Send>,
    ) -> (Option<T>, Option<Turn>) {
        let first = self.first_turn();
        let (Some(work), true) = (work, first.is_some()) else { return (None, first) };
        std::thread::scope(|scope| {
            let (worker, began) = (scope.spawn(work), Instant::now());
            let turn = first.and_then(|mut turn| {
                turn.outputs.drain(..).for_each(|output| self.sockets.send(output, now()));
                while !worker.is_finished() && !self.sockets.has_clients() && began.elapsed() < STANDSTILL_MAX {
                    std::thread::sleep(TICK);
                    self.sockets.poll(&mut |_, _| None, now(), &mut || {});
                }
                self.run_in_real_time(turn, (&Pace::default(), &Processes::default()), || worker.is_finished())
            });
            while self.sockets.poll(&mut |_, _| None, now(), &mut || {}) {}
            (Some(worker.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))), turn)
        })
    }

    /// Ends each turn when its tick is due in real time. Returns the first turn at which `is_over`.
    #[allow(clippy::disallowed_methods, reason = "the clients of this loop run in real time")]
    pub(crate) fn run_in_real_time(
        &mut self,
        mut turn: Turn,
        (pace, processes): (&Pace, &Processes),
        is_over: impl Fn() -> bool,
    ) -> Option<Turn> {
        let (began, first) = (Instant::now(), turn.tick);
        while !is_over() {
            turn.outputs.into_iter().for_each(|output| self.sockets.send(output, now()));
            turn.dials.iter().for_each(|dial| self.sockets.dial(dial));
            let (due, elapsed) = (TICK * u32::try_from(turn.tick - first).unwrap_or(u32::MAX), began.elapsed());
            std::thread::sleep(due.saturating_sub(elapsed));
            pace.0.store(u64::try_from(elapsed.saturating_sub(due).as_millis()).unwrap_or(u64::MAX), Ordering::Relaxed);
            self.sockets.poll(&mut |_, client| processes.of(client), now(), &mut || {});
            turn = self.next_turn(0)?;
        }
        Some(turn)
    }
}
