//! The controller fences a broker neither before its session can have expired, nor much later (KIP-631).
//!
//! A broker may be fenced at once if its process has ended, it shuts down, or a fault may refuse connections to it.
//! Otherwise its heartbeats must have been able to fail for `broker.session.timeout.ms`, because a fault concerned it
//! or the controller, or because the controller was new. A broker that is down or isolated must be fenced after that
//! time, if the controller and a majority of the voters are undisturbed.

use std::time::Duration;

use evidence::{Effect, Entry, What};
use model::sorted::SortedMap;
use model::{BrokerId, Event, Offset, PartitionId, Time};

use crate::Clue;
use crate::trace::{Invariant, NodeId, World};

const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// A rare path triples the heartbeat interval, and others delay the request.
const RARE_DELAY: Duration = Duration::from_millis(600);

#[derive(Clone, Default)]
pub(crate) struct BrokersAreFencedOnTime {
    /// The brokers that the newest metadata has unfenced.
    unfenced: SortedMap<BrokerId, Session>,
    /// The end of the newest metadata that any node has applied, and of what each has.
    newest: Offset,
    applied: SortedMap<NodeId, Offset>,
    /// The changes in the batch that each node is applying: a broker, and whether it is fenced now.
    changes: SortedMap<NodeId, Vec<(BrokerId, bool, u64)>>,
    /// The active controller, and since when.
    controller: Option<(NodeId, Time)>,
    /// The last change of the faults that the sessions have followed.
    followed: u64,
    next_check: Time,
    clue: Option<Clue>,
    judged: u64,
}

#[derive(Clone, Copy, Default)]
struct Session {
    /// The earliest time at which it may end, and when the reason for that last held.
    may_end: Option<(Time, Time)>,
    /// Since when the broker has been down or isolated.
    silent_since: Option<Time>,
}

impl Session {
    fn allow_end(&mut self, at: Time, now: Time) {
        self.may_end = Some((self.may_end.map_or(at, |(earlier, _)| earlier.min(at)), now));
    }
}

impl BrokersAreFencedOnTime {
    /// Notes what may end each session, by the faults that have been active since `now`.
    fn follow_faults(&mut self, now: Time, world: &World) -> Option<()> {
        let (timeouts, faults) = (world.timeouts.as_ref()?, &world.faults);
        let heartbeat = *timeouts.broker_heartbeat.end();
        let gap = if world.has_rare_paths { 3 * heartbeat + RARE_DELAY } else { heartbeat + RARE_DELAY / 6 };
        let is_disturbed = |node| faults.undisturbed_since([node]).is_none_or(|since| since == now);
        // A controller that cannot commit does not respond to heartbeats either.
        let voters = world.voters();
        let lacks_majority =
            (1..=2 * voters.iter().filter(|voter| is_disturbed(**voter)).count()).contains(&voters.len());
        let is_controller_disturbed = self.controller.is_some_and(|(node, _)| faults.is_up(node) && is_disturbed(node))
            || self.controller.is_some_and(|(node, _)| faults.is_paused(node))
            || lacks_majority;
        // A broker may wait on a dead connection to each voter, and a decision may wait for a commit.
        let recovery = 3 * *timeouts.request.end() + *timeouts.broker_session.end();
        let has_quorum = self.punctual_quorum(world).is_some();
        for (id, session) in self.unfenced.iter_mut() {
            let Some(node) = world.node_of(*id) else { continue };
            // `damaged_file` stops its broker too.
            let is_hit = faults.is_active(Effect::Process, node) || faults.is_active(Effect::Disk, node);
            let is_at_once = faults.undisturbed_since([]).is_none_or(|since| since == now)
                || faults.has_ended(node)
                || faults.is_stopping(node)
                || is_hit && !faults.is_paused(node)
                || timeouts.may_hold_back;
            if is_at_once {
                session.allow_end(now, now);
            } else if is_disturbed(node) || is_controller_disturbed || *timeouts.broker_session.start() <= gap {
                session.allow_end(now + timeouts.broker_session.start().saturating_sub(gap), now);
            } else if let Some((at, _)) = session.may_end.filter(|_| !has_quorum) {
                session.allow_end(at, now);
            }
            session.may_end.take_if(|(_, last)| *last + recovery < now);
            let is_silent = !faults.is_up(node) || faults.is_active(Effect::Isolation, node);
            session.silent_since = session.silent_since.or(Some(now)).filter(|_| is_silent);
        }
        Some(())
    }

    /// From when the active controller can commit.
    fn punctual_quorum(&self, world: &World) -> Option<crate::trace::world::Punctual> {
        let ((controller, elected), voters) = (self.controller?, world.fixed_voters.as_ref()?);
        world.replica(PartitionId::METADATA, controller)?.leading?;
        let nodes = voters.iter().filter_map(|id| world.node_of(*id));
        let healthy: Vec<NodeId> = nodes.filter(|node| world.faults.undisturbed_since([*node]).is_some()).collect();
        let has_majority = voters.len() < 2 * healthy.len() && healthy.contains(&controller);
        Some(world.punctual_together(healthy).filter(|_| has_majority)?.not_before(elected))
    }

    fn judge_silent(&self, world: &World) -> Option<String> {
        let (timeout, punctual) = (*world.timeouts.as_ref()?.broker_session.end(), self.punctual_quorum(world)?);
        self.unfenced.iter().find_map(|(id, session)| {
            let since = session.silent_since?;
            (punctual.deadline(punctual.deadline(since) + timeout) + CHECK_INTERVAL < world.now).then(|| {
                format!(
                    "broker {id} has been silent for {} ms and is not fenced, but broker.session.timeout.ms is {}",
                    world.now.since(since).as_millis(),
                    timeout.as_millis()
                )
            })
        })
    }

    /// Judges a batch once, at the first node that applies it. A node that catches up repeats old changes.
    fn judge_batch(&mut self, node: NodeId, end: Offset, world: &World) -> Result<(), String> {
        let (changes, from) = (self.changes.remove(&node).unwrap_or_default(), self.applied.insert(node, end));
        if end <= self.newest {
            return Ok(());
        }
        let is_next = from == Some(std::mem::replace(&mut self.newest, end));
        for (id, is_fenced, event) in changes {
            let Some(session) = self.unfenced.remove(&id).filter(|_| is_fenced && is_next) else {
                // The heartbeat that unfenced it may be old, or an earlier one with WantFence may still arrive.
                let may_be_late = world.faults.changed_at.is_some() || world.had_rare_paths(world.now);
                let may_end = may_be_late.then_some((world.now, world.now));
                self.unfenced.extend((!is_fenced).then_some((id, Session { may_end, silent_since: None })));
                continue;
            };
            self.judged += 1;
            let Some(timeouts) = &world.timeouts else { continue };
            if session.may_end.is_none_or(|(at, _)| world.now < at) {
                self.clue = Some(Clue::Rejected(event));
                return Err(format!(
                    "broker {id} is fenced, although it runs and nothing has kept its heartbeats from a controller for \
                     the {} ms of broker.session.timeout.ms",
                    timeouts.broker_session.start().as_millis()
                ));
            }
        }
        Ok(())
    }
}

impl Invariant for BrokersAreFencedOnTime {
    fn name(&self) -> &'static str {
        "a broker is fenced when its session is up"
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        let (changed_by, changed_at) = before.faults.last_entry;
        if std::mem::replace(&mut self.followed, changed_by) != changed_by {
            self.follow_faults(changed_at, before);
        }
        // Only the annotation that follows `FaultBegan` says whom the fault concerns.
        let is_due = self.next_check <= before.now && before.annotation.is_none();
        if is_due || matches!(entry.what, What::Witnessed(Event::BrokerFenced { .. })) {
            self.follow_faults(before.now, before);
        }
        match entry.what {
            What::Witnessed(Event::BrokerFenced { broker }) => {
                self.changes.entry(node).or_default().push((broker, true, entry.index));
            }
            What::Witnessed(Event::BrokerUnfenced { broker }) => {
                self.changes.entry(node).or_default().push((broker, false, entry.index));
            }
            // A registration begins fenced. Both end a session for a reason that other invariants judge.
            What::Witnessed(Event::BrokerRegistered { broker, .. } | Event::BrokerUnregistered { broker }) => {
                self.unfenced.entry(broker).and_modify(|session| session.allow_end(entry.time, entry.time));
                self.changes.entry(node).or_default().push((broker, true, entry.index));
            }
            What::Witnessed(Event::MetadataApplied { end, .. }) => self.judge_batch(node, end, before)?,
            What::Witnessed(Event::QuorumLeader { .. }) => {
                self.controller = Some((node, entry.time));
                let timeout = before.timeouts.as_ref().map(|all| *all.broker_session.start()).unwrap_or_default();
                self.unfenced.values_mut().for_each(|session| session.allow_end(entry.time + timeout, entry.time));
            }
            What::NodeStarted => {
                self.applied.remove(&node);
                self.changes.remove(&node);
            }
            _ => {}
        }
        if !is_due {
            return Ok(());
        }
        self.next_check = before.now + CHECK_INTERVAL;
        self.judge_silent(before).map_or(Ok(()), Err)
    }

    fn clue(&self) -> Option<Clue> {
        self.clue.clone()
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
