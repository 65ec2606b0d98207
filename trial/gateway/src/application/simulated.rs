//! Runs the application in simulated time: one loop that moves its clock, its signals and its sockets in a fixed order.
//!
//! After each step the application runs until all its threads wait, so it sees one event at a time.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::process::{Command, ExitStatus};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use model::Timestamp;
use rustix::process::{Pid, Signal as UnixSignal, kill_process_group};
use sim::Knock;
use tracer::Clock;

use super::machine::Machine;
use super::owners::Owners;
use super::processes::{Application, Report};
use super::time::Attempt;
use crate::serve::{Frontend, Output, Served, Signal, TICK, Turn};

/// How many ticks may pass before the loop looks for an interruption, and for clients that it does not trace.
const TICKS_BETWEEN_TURNS_MAX: u64 = 200;

struct Loop<'a> {
    application: Application<'a>,
    frontend: Frontend,
    clock: Clock,
    owners: Owners,
    /// The cluster's date when the clock started, plus what it has skipped.
    epoch: Timestamp,
    /// By port: the process groups that have begun to connect, and have not been accepted.
    connecting: BTreeMap<usize, VecDeque<u32>>,
    has_untraced_client: bool,
}

/// Returns when every copy has ended for good. The calling thread must have no other children.
pub(super) fn run(
    (application, seed): (Application<'_>, u64),
    (served, frontend, mut turn): (&Served, Frontend, Turn),
    is_interrupted: &AtomicBool,
) -> miette::Result<Attempt<Report>> {
    let (first_tick, owners) = (turn.tick, application.owners());
    let epoch = Timestamp(turn.began.0 + first_tick.cast_signed());
    let clock = match Clock::new(seed, Duration::from_millis(epoch.0.unsigned_abs()), served.venue().addresses.clone())
    {
        Ok(clock) => clock,
        Err(reason) => return Ok(Attempt::NeedsRealTime(reason)),
    };
    let has_untraced_client = frontend.sockets.has_clients();
    let mut state =
        Loop { application, frontend, clock, owners, epoch, connecting: BTreeMap::new(), has_untraced_client };
    loop {
        state.clock.advance_to(Duration::from_millis(turn.tick - first_tick));
        state.take_turn(served, turn.outputs)?;
        if let Some(reason) = state.obstacle() {
            return Ok(Attempt::NeedsRealTime(reason.into()));
        }
        if state.application.is_over() || is_interrupted.load(Ordering::SeqCst) {
            // Before the turn ends, so that the session stops at the same tick in each run.
            served.hand().stop();
            state.frontend.end();
            break;
        }
        let deadline = [state.clock.next_deadline(), state.application.next_deadline()].into_iter().flatten().min();
        let tick = deadline.map_or(u64::MAX, |at| first_tick + at.as_nanos().div_ceil(TICK.as_nanos()) as u64);
        let Some(next) = state.frontend.next_turn(tick.min(turn.tick + TICKS_BETWEEN_TURNS_MAX)) else { break };
        turn = next;
    }
    let (simulated_time, outside_services) = (Some(state.clock.now()), state.clock.outside_services().clone());
    Ok(Attempt::Done(Report { simulated_time, outside_services, ..state.application.finish() }))
}

impl Loop<'_> {
    fn take_turn(&mut self, served: &Served, outputs: Vec<Output>) -> miette::Result<()> {
        if self.clock.is_busy() {
            self.clock.settle();
        }
        for signal in served.signals().try_iter() {
            match signal {
                Signal::JumpClock { milliseconds } => self.clock.shift_wall_clock(milliseconds),
                Signal::Suspend => self.clock.suspend(),
                Signal::Wake { skipped } => {
                    self.clock.resume(skipped);
                    self.epoch.0 = self.epoch.0.saturating_add(skipped.as_millis().try_into().unwrap_or(i64::MAX));
                }
                _ => {}
            }
            self.application.obey(signal, &mut self.clock);
        }
        let date = Timestamp(self.epoch.0.saturating_add(self.clock.now().as_millis() as i64));
        // A port that is about to close must not lose the clients that have connected since the last turn.
        if outputs.iter().any(|output| matches!(output, Output::Doors(_))) {
            self.poll(date);
        }
        for output in outputs {
            match output {
                // The kernel would repeat an ignored connection attempt in real time. So it is accepted, and waits.
                Output::Doors(knocks) => {
                    let open = knocks.into_iter().map(|one| if one == Knock::Silence { Knock::Listening } else { one });
                    self.frontend.sockets.send(Output::Doors(open.collect()), date);
                }
                Output::Taken { .. } => self.frontend.sockets.send(output, date),
                _ => {
                    self.frontend.sockets.send(output, date);
                    self.clock.settle();
                }
            }
        }
        self.application.tend(&mut self.clock)?;
        self.poll(date);
        Ok(())
    }

    /// Takes all that the application has sent. That can unblock it, so it may send more.
    fn poll(&mut self, date: Timestamp) {
        let Loop { frontend, clock, owners, connecting, has_untraced_client, .. } = self;
        loop {
            // A port accepts connections in the order in which they were made.
            for connect in clock.take_connects().into_iter().filter(|one| frontend.sockets.is_listening(one.address)) {
                connecting.entry(connect.address).or_default().push_back(connect.group);
            }
            let mut identify = |door: u32, _| {
                let group = connecting.get_mut(&(door as usize)).and_then(VecDeque::pop_front);
                *has_untraced_client |= group.is_none();
                Some(group.map_or(0, |group| owners.process_in(group)))
            };
            if !frontend.sockets.poll(&mut identify, date, &mut || clock.settle()) {
                return;
            }
        }
    }

    fn obstacle(&self) -> Option<&str> {
        let untraced = "a client that the command has not started, such as one in a container, uses the cluster";
        self.clock.unsupported().or(self.has_untraced_client.then_some(untraced))
    }
}

impl Machine for Clock {
    fn now(&self) -> Duration {
        Clock::now(self)
    }

    fn spawn(&mut self, command: &mut Command) -> io::Result<u32> {
        Clock::spawn(self, command).inspect(|_| self.settle())
    }

    fn signal(&mut self, group: u32, signal: UnixSignal) {
        if let Some(group) = Pid::from_raw(group.cast_signed()).filter(|_| Clock::has_members(self, group)) {
            let _gone_already = kill_process_group(group, signal);
            self.settle();
        }
    }

    fn status(&mut self, group: u32) -> miette::Result<Option<ExitStatus>> {
        Ok(Clock::status(self, group))
    }

    fn has_members(&self, group: u32) -> bool {
        Clock::has_members(self, group)
    }

    fn remove(&mut self, group: u32) {
        self.signal(group, UnixSignal::KILL);
    }
}
