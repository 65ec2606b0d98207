//! Runs the application in simulated time: one loop that moves its clock, its signals and its sockets in a fixed order.
//!
//! After each step the application runs until all its threads wait, so it sees one event at a time.

use std::io;
use std::net::SocketAddr;
use std::process::{Command, ExitStatus};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use model::Timestamp;
use rustix::process::Signal as UnixSignal;
use sim::Knock;
pub(super) use tracer::Costs;
use tracer::{Clock, Usage};

use super::connecting::Connecting;
use super::diverted::Diversions;
use super::machine::{Ended, Machine};
use super::owners::Owners;
use super::processes::{Application, Report};
use super::run::Start;
use super::shell::POLL;
use super::time::Attempt;
use crate::serve::edges::Dial;
use crate::serve::{Frontend, Order, Output, Served, Signal, TICK, Turn};

/// How many ticks may pass before the loop looks for an interruption, and for clients that it does not trace.
const TICKS_BETWEEN_TURNS_MAX: u64 = 200;

/// How often the loop checks whether it has to say why it is slow, and how often once it has said so.
const SPEED_CHECK_INTERVAL: Duration = Duration::from_secs(5);
const SPEED_RECHECK_INTERVAL: Duration = Duration::from_secs(60);

struct Loop<'a, 'b> {
    application: Application<'a, 'b>,
    diversions: Diversions,
    frontend: Frontend,
    clock: Clock,
    owners: Owners,
    /// The cluster's date when the clock started, plus what it has skipped.
    epoch: Timestamp,
    connecting: Connecting,
    has_untraced_client: bool,
    has_connected: bool,
}

/// Returns when every copy has ended for good. The calling thread must have no other children.
pub(super) fn run(
    (application, Start { seed, timer_slack, costs, prepared_since, diverted, warn }): (Application<'_, '_>, Start<'_>),
    (served, frontend, mut turn): (&Served, Frontend, Turn),
    is_interrupted: &AtomicBool,
) -> miette::Result<Attempt<Ended>> {
    let (first_tick, owners) = (turn.tick, application.owners());
    let epoch = Timestamp(turn.began.0 + first_tick.cast_signed());
    let mut clock =
        match Clock::new(seed, Duration::from_millis(epoch.0.unsigned_abs()), served.venue().addresses.clone()) {
            Ok(clock) => clock,
            Err(reason) => return Ok(Attempt::NeedsRealTime(reason)),
        };
    if let Err(error) = application.support.users().try_for_each(|(user, group)| clock.admit_user(user, group)) {
        return Ok(Attempt::NeedsRealTime(format!("the user of a dependency cannot share the clock ({error})")));
    }
    clock.divert(diverted);
    clock.set_timer_slack(timer_slack);
    clock.adopt_files_since(prepared_since);
    costs.into_iter().for_each(|costs| clock.repeat(costs));
    let (mut last_check, mut interval) = ((Instant::now(), clock.now(), clock.usage()), SPEED_CHECK_INTERVAL);
    let has_untraced_client = frontend.sockets.has_clients();
    let mut state = Loop {
        application,
        diversions: Diversions::default(),
        frontend,
        clock,
        owners,
        epoch,
        connecting: Connecting::default(),
        has_untraced_client,
        has_connected: false,
    };
    loop {
        state.clock.advance_to(Duration::from_millis(turn.tick - first_tick));
        state.take_turn(served, turn.outputs, &turn.dials)?;
        if let Some(reason) = state.obstacle() {
            return Ok(Attempt::NeedsRealTime(reason.into()));
        }
        if state.application.is_over() || is_interrupted.load(Ordering::SeqCst) {
            // Before the turn ends, so that the session stops at the same tick in each run.
            served.hand().stop();
            state.frontend.end();
            break;
        }
        let (real, simulated, before) = &last_check;
        if interval < real.elapsed() {
            let (now, usage) = (state.clock.now(), state.clock.usage());
            if let Some(reason) = why_slow(real.elapsed(), now - *simulated, [before, &usage]) {
                warn(&reason);
                interval = SPEED_RECHECK_INTERVAL;
            }
            last_check = (Instant::now(), now, usage);
        }
        let deadline = [state.clock.next_deadline(), state.application.next_deadline()].into_iter().flatten().min();
        let tick = deadline.map_or(u64::MAX, |at| first_tick + at.as_nanos().div_ceil(TICK.as_nanos()) as u64);
        let Some(next) = state.frontend.next_turn(tick.min(turn.tick + TICKS_BETWEEN_TURNS_MAX)) else { break };
        turn = next;
    }
    let (has_servers, clock) = (state.application.support.has_servers(), state.clock);
    let report = report(state.application.finish(), &clock, state.has_connected);
    // Otherwise the check runs in real time, which needs a thread without a clock.
    Ok(Attempt::Done((report, has_servers.then(|| Box::new(clock) as Box<dyn Machine>))))
}

/// None if the `simulated` time has taken no more `real` time than a user would expect.
fn why_slow(real: Duration, simulated: Duration, [before, after]: [&Usage; 2]) -> Option<String> {
    let paced =
        after.paced.iter().map(|(name, time)| (*time - before.paced.get(name).copied().unwrap_or_default(), name));
    if let Some((_, name)) = paced.max().filter(|(time, _)| real < 3 * *time) {
        return Some(format!("the clock keeps real pace while the application may be waiting for {name}"));
    }
    let (cpu_time, calls) = (after.cpu_time - before.cpu_time, after.calls - before.calls);
    let cause = match cpu_time {
        _ if real < 2 * simulated => return None,
        _ if real.as_micros() < 50 * u128::from(calls) => {
            format!("the application made {calls} system calls, each of which is traced; try --timer-slack 10ms")
        }
        time if real < 2 * time => {
            format!("the application computed for {:.1} s, one thread at a time", time.as_secs_f64())
        }
        time => format!(
            "the application computed for {:.1} s and made {calls} traced system calls; the rest went to a disk, the \
             cluster or other programs",
            time.as_secs_f64()
        ),
    };
    Some(format!("{:.1} simulated seconds took {:.0} s: {cause}", simulated.as_secs_f64(), real.as_secs_f64()))
}

/// Adds what the clock knows.
fn report(mut report: Report, clock: &Clock, has_connected: bool) -> Report {
    let usage = clock.usage();
    for (name, time) in usage.paced.iter().filter(|(_, time)| 1 <= time.as_secs()) {
        report.notes.push(format!("the clock kept real pace for {} s, waiting for {name}", time.as_secs()));
    }
    let inexact = usage.preempted.map(|(program, at)| {
        format!(
            "at {:.3} s the watchdog preempted a thread of {program}, which was computing or spinning",
            at.as_secs_f64()
        )
    });
    Report {
        simulated_time: Some(clock.now()),
        outside_services: clock.outside_services().clone(),
        bypassed_services: clock.bypassed_services().clone(),
        costs: Some(clock.costs()),
        paced: usage.paced.values().sum(),
        diverged_at: usage.diverged_at,
        inexact,
        denied_at_start: usage.denied.filter(|_| !has_connected),
        ..report
    }
}

impl Loop<'_, '_> {
    fn take_turn(&mut self, served: &Served, outputs: Vec<Output>, dials: &[Dial]) -> miette::Result<()> {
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
        for order in served.orders().try_iter() {
            match order {
                Order::Refuse(dependencies) => self.clock.refuse(dependencies),
                order => self.application.support.obey(order, &mut self.clock)?,
            }
        }
        let date = Timestamp(self.epoch.0.saturating_add(self.clock.now().as_millis() as i64));
        // A port that is about to close must not lose the clients that have connected since the last turn.
        if outputs.iter().any(|output| matches!(output, Output::Doors(_))) {
            self.poll(date);
        }
        for output in outputs {
            let Some(output) = self.diversions.send(output, &mut self.clock, &mut self.frontend.sockets) else {
                continue;
            };
            match output {
                // The kernel would repeat an ignored connection attempt in real time. So it is accepted, and waits.
                Output::Doors(knocks) => {
                    let open = knocks.into_iter().map(|one| if one == Knock::Silence { Knock::Listening } else { one });
                    self.frontend.sockets.send(Output::Doors(open.collect()), date);
                    self.clock.settle_after_io();
                }
                Output::Taken { .. } => self.frontend.sockets.send(output, date),
                _ => {
                    self.frontend.sockets.send(output, date);
                    self.clock.settle_after_io();
                }
            }
        }
        for dial in dials {
            self.frontend.sockets.target(dial).into_iter().for_each(|address| self.clock.expect_connection(address));
            self.frontend.sockets.dial(dial);
            self.clock.settle_after_io();
        }
        self.application.tend(&mut self.clock)?;
        self.poll(date);
        self.diversions.poll(&mut self.clock, &self.owners, &mut self.frontend.sockets);
        Ok(())
    }

    /// Takes all that the application has sent. That can unblock it, so it may send more.
    fn poll(&mut self, date: Timestamp) {
        let Loop { frontend, clock, owners, connecting, has_untraced_client, has_connected, .. } = self;
        loop {
            for connect in clock.take_connects() {
                let process = if clock.is_spared(connect.group) { 0 } else { owners.process_in(connect.group) };
                if frontend.sockets.is_listening(connect.address) {
                    connecting.add_to_open_port(connect.address, process);
                    *has_connected = true;
                } else {
                    connecting.add_to_closed_port(connect.address, process);
                }
            }
            let mut identify = |door: u32, _| {
                let process = connecting.accept(door as usize);
                *has_untraced_client |= process.is_none();
                Some(process.unwrap_or(0))
            };
            if !frontend.sockets.poll(&mut identify, date, &mut || clock.settle_after_io()) {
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

    fn spawn_spared(&mut self, command: &mut Command) -> io::Result<u32> {
        let group = Clock::spawn(self, command)?;
        self.spare(group);
        self.settle();
        Ok(group)
    }

    fn is_listening(&self, address: SocketAddr) -> bool {
        Clock::is_listening(self, address)
    }

    fn wait(&mut self) {
        let now = Clock::now(self);
        self.advance_to(self.next_deadline().unwrap_or(Duration::MAX).clamp(now + TICK, now + POLL));
    }

    fn signal(&mut self, group: u32, signal: UnixSignal) {
        Clock::signal(self, group, signal.as_raw());
    }

    fn status(&mut self, group: u32) -> miette::Result<Option<ExitStatus>> {
        Ok(Clock::status(self, group))
    }

    fn has_members(&self, group: u32) -> bool {
        Clock::has_members(self, group)
    }

    fn remove(&mut self, group: u32) {
        Machine::signal(self, group, UnixSignal::KILL);
    }
}
