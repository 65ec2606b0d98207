//! The timeouts of a scenario, and from when a deadline counts.

use std::ops::RangeInclusive;
use std::time::Duration;

use model::{PartitionId, Time};

use super::{NodeId, World};

/// How late a healthy server may be: a few round trips and syncs.
const SLACK: Duration = Duration::from_millis(100);
/// The same with rare paths. One pauses for 300 ms, another until the next fetch, and a request can meet several.
const SLACK_OF_RARE_PATHS: Duration = Duration::from_millis(1_500);
/// TCP may take this long to send again after a fault.
const RETRANSMISSION_MAX: Duration = Duration::from_secs(1);

/// The settings of the servers. A range goes from the lowest value that any of them has at any time to the highest.
#[derive(Clone, Debug)]
pub struct Timeouts {
    /// `broker.session.timeout.ms`
    pub broker_session: RangeInclusive<Duration>,
    /// `broker.heartbeat.interval.ms`
    pub broker_heartbeat: RangeInclusive<Duration>,
    /// `replica.lag.time.max.ms`
    pub replica_lag: RangeInclusive<Duration>,
    /// `replica.fetch.wait.max.ms`
    pub replica_fetch_wait: RangeInclusive<Duration>,
    /// `request.timeout.ms`
    pub request: RangeInclusive<Duration>,
    /// `group.initial.rebalance.delay.ms`
    pub initial_rebalance_delay: RangeInclusive<Duration>,
    /// `group.consumer.session.timeout.ms`
    pub consumer_session: RangeInclusive<Duration>,
    /// A group member that begins its polls at most this far apart misses no deadline.
    pub poll_gap_max: Duration,
    /// A quota, a limit on memory or connections, or slow links may hold responses back. No setting bounds that delay.
    pub may_hold_back: bool,
}

/// A period in which nothing has disturbed the servers that must meet a deadline.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Punctual {
    since: Time,
    /// Until then, the servers take rare paths.
    rare_paths_until: Option<Time>,
}

impl Punctual {
    /// When something that is due at `due` must have happened.
    pub(crate) fn deadline(self, due: Time) -> Time {
        let due = due.max(self.since);
        let late = self.rare_paths_until.map(|until| due.min(until) + SLACK_OF_RARE_PATHS);
        (due + SLACK).max(late.unwrap_or_default())
    }

    pub(crate) fn not_before(self, time: Time) -> Punctual {
        Punctual { since: self.since.max(time), ..self }
    }

    /// True if the period had begun by this time.
    pub(crate) fn covers(self, time: Time) -> bool {
        self.since <= time
    }
}

impl World {
    /// True if a broker may have taken a rare path since this time.
    pub(crate) fn had_rare_paths(&self, since: Time) -> bool {
        self.has_rare_paths && self.faults.healed_at.is_none_or(|healed| since < healed + SLACK_OF_RARE_PATHS)
    }

    /// For the timers of one server, and the responses for which it needs no other.
    pub(crate) fn punctual(&self, node: NodeId) -> Option<Punctual> {
        self.punctual_after([node], RETRANSMISSION_MAX)
    }

    /// For what needs requests between these servers. One may wait on a dead connection until its request times out.
    pub(crate) fn punctual_together(&self, nodes: impl IntoIterator<Item = NodeId>) -> Option<Punctual> {
        let timeouts = self.timeouts.as_ref()?;
        self.punctual_after(nodes, *timeouts.request.end() + *timeouts.replica_fetch_wait.end() + RETRANSMISSION_MAX)
    }

    /// For what `leader` must commit first. A follower adds a partition only to its next fetch.
    pub(crate) fn punctual_commits(&self, partition: PartitionId, leader: NodeId) -> Option<Punctual> {
        let led = self.replica(partition, leader).filter(|one| one.in_sync_min <= one.in_sync.len())?;
        let (epoch, mut changed_at, mut nodes) = (led.leading?, led.in_sync_known_at, vec![leader]);
        for node in led.in_sync_at_most.iter().filter_map(|id| self.node_of(*id)).filter(|node| *node != leader) {
            let follower = self.replica(partition, node).filter(|follower| follower.following == Some(epoch))?;
            changed_at = changed_at.max(follower.role_changed_at);
            nodes.push(node);
        }
        let fetch_wait = *self.timeouts.as_ref()?.replica_fetch_wait.end();
        Some(self.punctual_together(nodes)?.not_before(changed_at + fetch_wait + RETRANSMISSION_MAX))
    }

    fn punctual_after(&self, nodes: impl IntoIterator<Item = NodeId>, recovery: Duration) -> Option<Punctual> {
        let timeouts = self.timeouts.as_ref()?;
        let since = self.faults.undisturbed_since(nodes).filter(|_| !timeouts.may_hold_back)?;
        Some(Punctual {
            since: if since == Time::ZERO { since } else { since + recovery },
            rare_paths_until: self.has_rare_paths.then(|| self.faults.healed_at.unwrap_or(Time(u64::MAX))),
        })
    }
}
