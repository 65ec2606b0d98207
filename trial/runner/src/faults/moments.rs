//! Faults that wait for their moment (`when`): writes in flight, a node that is starting, or a new leader.

use std::future::poll_fn;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::future::OptionFuture;
use model::Time;
use scenarios::Moment;
use sim::{DiskState, World};
use storage::journal;

use super::{Action, FaultContext, Faults, PlannedFault};
use crate::nodes::Nodes;
use crate::view::ClusterView;

/// How long a fault waits for its moment.
const WRITES_MAX: Duration = Duration::from_secs(2);
const ELECTION_MAX: Duration = Duration::from_secs(5);
const START_MAX: Duration = Duration::from_secs(5);

/// How often a fault that waits for a start looks for a node that is down.
const START_POLL: Duration = Duration::from_millis(50);
/// Maximum delays after the node's first write, to strike while the journal is replayed or removed, or logs are opened.
const START_LOOKS: [Duration; 3] = [Duration::from_micros(500), Duration::from_millis(3), Duration::from_millis(300)];

/// The delay after a write, to strike before or during its sync. If the sync has ended, the next write is awaited.
const WRITES_LOOK: std::ops::Range<Duration> = Duration::ZERO..Duration::from_micros(500);

/// How often it looks for a new leader. Drawn, so that one is met before its first record or a few records later.
const ELECTION_POLL: std::ops::Range<Duration> = Duration::from_millis(1)..Duration::from_millis(150);

/// A fault whose victims are drawn waits for their writes.
pub(super) struct AwaitingWrites {
    pub(super) fault: usize,
    pub(super) members: Vec<usize>,
    pub(super) until: Time,
    /// The disks of the victims, and how much had happened to each when it last looked.
    disks: Vec<(DiskState, u64)>,
}

impl Faults {
    /// Waits until the next thing is to be done, or `end`.
    pub(crate) async fn next(&mut self, end: Time, world: &World) {
        while let Some(met) = self.next_write_before(self.next_time().min(end), world).await {
            let waiting = self.waiting.swap_remove(met);
            let PlannedFault { fault, stream, .. } = &mut self.faults[waiting.fault];
            let delays = match fault.moment {
                Some(Moment::NodeIsStarting) => Duration::ZERO..START_LOOKS[stream.below(3) as usize],
                _ => WRITES_LOOK,
            };
            let look = world.now() + stream.duration(delays);
            self.plan(look.min(waiting.until), Action::LookForWrites(waiting));
        }
    }

    fn next_time(&self) -> Time {
        let planned = self.schedule.first_key_value().map(|((time, _), _)| *time);
        let given_up = self.waiting.iter().map(|waiting| waiting.until);
        planned.into_iter().chain(given_up).min().unwrap_or(Time(u64::MAX))
    }

    /// Which of those that wait for writes is met by one; none if it is `time` before, or a trigger fires.
    async fn next_write_before(&self, time: Time, world: &World) -> Option<usize> {
        let is_written = |waiting: &AwaitingWrites, context: &mut Context<'_>| {
            waiting.disks.iter().any(|(disk, changes)| disk.poll_written(*changes, context).is_ready())
        };
        let write = poll_fn(|context| match self.waiting.iter().position(|waiting| is_written(waiting, context)) {
            Some(met) => Poll::Ready(met),
            None => Poll::Pending,
        });
        let hit = OptionFuture::from(self.aiming.as_ref().map(|aiming| aiming.wire.next_hit()));
        tokio::select! {
            biased;
            met = write => Some(met),
            () = self.triggers.next() => None,
            Some(()) = hit => None,
            () = world.sleep_until(time) => None,
        }
    }

    pub(super) fn await_moment(&mut self, index: usize, nodes: &mut Nodes, view: &ClusterView) {
        let now = nodes.world.now();
        let PlannedFault { fault, stream, .. } = &mut self.faults[index];
        let wait_max = match fault.moment {
            None => return self.inject(index, None, nodes, view),
            Some(Moment::LeaderIsNew) => return self.await_election(index, now, nodes, view),
            Some(Moment::WritesInFlight) => WRITES_MAX,
            Some(Moment::NodeIsStarting) => START_MAX,
        };
        let selectors = fault.kind.selectors();
        let of = selectors.first().map(|(_, of)| (*of).clone());
        let members = of.map_or_else(Vec::new, |of| {
            FaultContext {
                nodes,
                view,
                stream,
                recorder: &self.recorder,
                chosen: None,
                spare_quorum: false,
                kind: &fault.kind,
            }
            .choose(&of)
        });
        let waiting = AwaitingWrites { fault: index, members, until: now + wait_max, disks: Vec::new() };
        self.look_for_writes(waiting, nodes, view);
    }

    /// Strikes if the moment has come, or will not.
    pub(super) fn look_for_writes(&mut self, mut waiting: AwaitingWrites, nodes: &mut Nodes, view: &ClusterView) {
        if self.faults[waiting.fault].fault.moment == Some(Moment::NodeIsStarting) {
            return self.look_for_start(waiting, nodes, view);
        }
        let disk_of = |&member: &usize| nodes.node(member).disk().clone();
        let has_writes_in_flight = |member: &usize| {
            let disk = disk_of(member);
            let has_journal = |directory: &String| disk.has_directory(&format!("{directory}/{}", journal::DIRECTORY));
            // With a journal, segments nearly always have unsynced writes that nobody waits for.
            if nodes.log_dirs(*member).iter().any(has_journal) { disk.is_syncing() } else { disk.has_unsynced_writes() }
        };
        let mut up = waiting.members.iter().filter(|&&member| nodes.is_up(member)).peekable();
        if up.peek().is_none() || up.any(has_writes_in_flight) {
            return self.inject(waiting.fault, Some(waiting.members), nodes, view);
        }
        waiting.disks = waiting.members.iter().map(disk_of).map(|disk| (disk.clone(), disk.changes())).collect();
        self.waiting.push(waiting);
    }

    /// Waits until a target is down, and then for the next write to its disk.
    fn look_for_start(&mut self, mut waiting: AwaitingWrites, nodes: &mut Nodes, view: &ClusterView) {
        let now = nodes.world.now();
        if !waiting.disks.is_empty() || waiting.until <= now {
            return self.inject(waiting.fault, Some(waiting.members), nodes, view);
        }
        let down = waiting.members.iter().filter(|&&member| !nodes.is_running(member));
        waiting.disks =
            down.map(|&member| nodes.node(member).disk()).map(|disk| (disk.clone(), disk.changes())).collect();
        if waiting.disks.is_empty() {
            self.plan(now + START_POLL, Action::LookForWrites(waiting));
        } else {
            self.waiting.push(waiting);
        }
    }

    /// Strikes if there is a new leader, or will not be; whom it strikes is found then.
    pub(super) fn await_election(&mut self, fault: usize, since: Time, nodes: &mut Nodes, view: &ClusterView) {
        let now = nodes.world.now();
        let PlannedFault { fault: awaiting, stream, .. } = &mut self.faults[fault];
        let led = awaiting.kind.selectors().into_iter().find_map(|(_, selector)| selector.partition());
        if since + ELECTION_MAX <= now || view.has_elected(led, since) {
            return self.inject(fault, None, nodes, view);
        }
        let next = now + stream.duration(ELECTION_POLL);
        self.plan(next, Action::AwaitElection { fault, since });
    }
}
