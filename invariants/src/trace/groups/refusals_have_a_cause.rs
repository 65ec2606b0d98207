//! A coordinator does not keep refusing a client without a cause.
//!
//! This covers the errors after which members of all kinds of groups, transactional producers and admin clients try
//! again. Three patterns are violations:
//!
//! ```text
//!   locked out    a member is fenced in consecutive heartbeats, although it rejoins with epoch 0 after each
//!   busy loop     a member is told to rejoin far more often than sessions can expire or other members can join
//!   persistent    a request is refused again and again, and nothing in the trace explains it
//! ```
//! No fault explains the first two. It is judged at the end, because the invariant that explains a broker's wrong state
//! says more than this one.

use std::time::Duration;

use evidence::audit::Audit;
use evidence::{Entry, Excuse, What};
use model::sorted::{SortedMap, SortedSet};
use model::{Event, PartitionId, Time};

use crate::Clue;
use crate::trace::{Invariant, NodeId, World};

/// A heartbeat and an attempt to leave can be fenced in a row, also for an instance that a client is replacing.
const FENCED_IN_A_ROW_MAX: u32 = 5;

/// So many refusals within [`PERSISTENT`] are a busy loop.
const BUSY_LOOP: u32 = 500;

/// Longer than a rebalance of simulated members can take.
const PERSISTENT: Duration = Duration::from_secs(10);

/// Refusals that are further apart are separate events: a slow member may have lost its session in between.
const GAP_MAX: Duration = Duration::from_millis(2_500);

/// The same for the heartbeats of consumer, share and streams groups, which continue while a member works. Their
/// default interval is shorter, and the poll interval of simulated members is longer.
const HEARTBEAT_GAP_MAX: Duration = Duration::from_secs(7);

/// The timeouts that may pass in sequence before a cluster has noticed all effects of a fault, and their defaults.
const TIMEOUTS: [(&str, Duration); 2] =
    [("request.timeout.ms", Duration::from_secs(5)), ("broker.session.timeout.ms", Duration::from_secs(9))];

#[derive(Clone, Default)]
pub(crate) struct RefusalsHaveACause {
    /// By client, key and request.
    refusals: SortedMap<(NodeId, String, String), Refusals>,
    /// Active faults, including those of clients.
    faults: SortedSet<u32>,
    /// When a coordinator last had no memory for each key.
    full_at: SortedMap<String, Time>,
    /// The largest replication factor with which each broker would create an internal topic.
    replicas_wanted: SortedMap<NodeId, usize>,
    first: Option<(String, Clue)>,
    judged: u64,
}

#[derive(Clone, Default)]
struct Refusals {
    fenced_in_a_row: u32,
    /// Requests to rejoin within [`PERSISTENT`], whatever their cause.
    recent: Option<Series>,
    /// Unexplained losses of membership. A successful rejoin does not end this series.
    fenced: Option<Series>,
    /// Other unexplained refusals since the last success.
    failed: Option<Series>,
}

#[derive(Clone, Copy)]
struct Series {
    first: Time,
    first_event: u64,
    last: Time,
    count: u32,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// The member is not in the group, or not in its generation or epoch.
    Fenced,
    Rebalance,
    Unavailable,
    /// The previous transaction is still completing.
    Completing,
    /// An open transaction has committed offsets.
    Unstable,
}

impl Kind {
    /// None for an error that clients do not retry.
    fn of(error: &str) -> Option<Kind> {
        Some(match error {
            "UnknownMemberId" | "FencedMemberEpoch" | "StaleMemberEpoch" | "IllegalGeneration" => Kind::Fenced,
            "RebalanceInProgress" | "MemberIdRequired" => Kind::Rebalance,
            "NotCoordinator" | "CoordinatorNotAvailable" | "CoordinatorLoadInProgress" => Kind::Unavailable,
            "ConcurrentTransactions" => Kind::Completing,
            "UnstableOffsetCommit" => Kind::Unstable,
            _ => return None,
        })
    }
}

impl Series {
    fn extend(series: &mut Option<Series>, request: &str, entry: &Entry) -> Series {
        let gap_max = if request.ends_with("GroupHeartbeat") { HEARTBEAT_GAP_MAX } else { GAP_MAX };
        let new = Series { first: entry.time, first_event: entry.index, last: entry.time, count: 0 };
        let earlier = series.filter(|series| entry.time.since(series.last) <= gap_max).unwrap_or(new);
        *series.insert(Series { last: entry.time, count: earlier.count + 1, ..earlier })
    }
}

impl Refusals {
    /// Counts a refusal that no fault can make frequent. Returns the series if it is too long.
    fn count_rejoin(&mut self, kind: Kind, request: &str, entry: &Entry) -> Option<Series> {
        self.fenced_in_a_row += u32::from(kind == Kind::Fenced && request.ends_with("GroupHeartbeat"));
        self.recent.take_if(|recent| PERSISTENT < entry.time.since(recent.first));
        let recent = Series::extend(&mut self.recent, request, entry);
        (FENCED_IN_A_ROW_MAX < self.fenced_in_a_row || BUSY_LOOP <= recent.count).then_some(recent)
    }
}

impl RefusalsHaveACause {
    fn has_cause(&self, kind: Kind, (key, request, error): (&str, &str, &str), now: Time, world: &World) -> bool {
        let timeouts = TIMEOUTS.iter().map(|(key, default)| world.orders.configured_duration(key).unwrap_or(*default));
        let is_recovering = || world.faults.changed_at.is_some_and(|at| now.since(at) < timeouts.sum::<Duration>());
        let internal = || world.partitions().filter(|id| world.is_internal(*id));
        match kind {
            _ if !world.faults.are_over() => true,
            // `a group settles` knows when other members come and go.
            Kind::Rebalance => true,
            Kind::Fenced => !self.faults.is_empty(),
            _ if is_recovering() && !is_refused_by_settled_coordinator(request, error, world) => true,
            Kind::Unavailable => {
                self.full_at.get(key).is_some_and(|at| now.since(*at) <= GAP_MAX)
                    || internal().any(|id| !takes_writes(id, world))
                    || request == "FindCoordinator" && self.lacks_brokers(world)
            }
            Kind::Completing => world.partitions().any(|id| id != PartitionId::METADATA && !takes_writes(id, world)),
            Kind::Unstable => internal()
                .flat_map(|id| world.replicas(id))
                .any(|(_, replica)| replica.transactions.summary().is_none_or(|summary| !summary.open.is_empty())),
        }
    }

    /// True if too few brokers run to create an internal topic.
    fn lacks_brokers(&self, world: &World) -> bool {
        let running = self.replicas_wanted.keys().filter(|node| world.faults.is_up(**node)).count();
        self.replicas_wanted.values().any(|wanted| running < *wanted)
    }

    fn on_refusal(&mut self, of: (NodeId, String, String), error: &str, entry: &Entry, world: &World) {
        let (Some(kind), (client, key, request)) = (Kind::of(error), &of) else { return };
        self.judged += 1;
        let has_cause = self.has_cause(kind, (key, request, error), entry.time, world);
        let refusals = self.refusals.entry(of.clone()).or_default();
        let must_rejoin = matches!(kind, Kind::Fenced | Kind::Rebalance) && !request.ends_with("OffsetCommit");
        let frequent = must_rejoin.then(|| refusals.count_rejoin(kind, request, entry)).flatten();
        let series = if must_rejoin && kind == Kind::Fenced { &mut refusals.fenced } else { &mut refusals.failed };
        if has_cause {
            *series = None;
        } else {
            Series::extend(series, request, entry);
        }
        let persistent = series.filter(|one| PERSISTENT <= one.last.since(one.first) && !is_damaged(world));
        if let Some(Series { first, first_event, last, count }) = frequent.or(persistent) {
            let (name, [first, last]) = (world.name(*client), [first, last].map(|time| time.seconds()));
            let why = format!(
                "{request} of {name} for {key} was refused {count} times between {first:.3} s and {last:.3} s, last \
                 with {error}, and nothing explains that"
            );
            let clue = match kind {
                Kind::Completing => Clue::OpenTransaction { producer: None, since: Time::ZERO },
                _ => Clue::Event(first_event),
            };
            self.first = Some((why, clue));
        }
    }
}

/// True if only a group coordinator sends this refusal, and no former one can still take itself for the leader. Such a
/// coordinator has nothing left to notice after a fault.
fn is_refused_by_settled_coordinator(request: &str, error: &str, world: &World) -> bool {
    let leaders = |id| world.replicas(id).filter(|(_, replica)| replica.leading.is_some()).count();
    error == "CoordinatorNotAvailable"
        && ["JoinGroup", "Heartbeat", "OffsetCommit", "OffsetFetch"].contains(&request)
        && world.partitions().filter(|id| world.is_internal(*id)).all(|id| leaders(id) == 1)
}

/// True also for a deleted partition, which no coordinator waits for.
fn takes_writes(partition: PartitionId, world: &World) -> bool {
    // A replica in a failed log directory never learns that it no longer leads.
    let epoch = world.partition(partition).and_then(|one| one.newest()).map(|newest| newest.leader_epoch);
    let mut leaders = world.replicas(partition).filter(|(_, one)| one.leading.is_some() && epoch <= one.leading);
    world.is_removed(partition.topic) || leaders.any(|(_, one)| one.in_sync_min <= one.in_sync.len())
}

/// A coordinator that cannot read its log waits for another replica.
fn is_damaged(world: &World) -> bool {
    world.partitions().filter(|id| world.is_internal(*id)).any(|id| {
        world.replicas(id).filter(|(_, replica)| replica.leading.is_some()).any(|(node, replica)| {
            let since = replica.damaged_at.filter(|_| world.faults.disk_failed_at(node).is_some());
            world.excuses_since(Excuse::DamagedLog, Some(node), Some(id), since)
        })
    })
}

impl Invariant for RefusalsHaveACause {
    fn name(&self) -> &'static str {
        "repeated refusals have a cause"
    }

    fn is_rolled_back_by_restore(&self) -> bool {
        false
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        match entry.what {
            _ if self.first.is_some() => return Ok(()),
            What::FaultBegan { id, .. } => _ = self.faults.insert(id),
            What::FaultEnded { id } => {
                self.faults.remove(&id);
                self.refusals.values_mut().for_each(|refusals| refusals.fenced = None);
            }
            What::NodeStarted | What::NodeResumed => self.refusals.retain(|(client, ..), _| *client != node),
            // A new coordinator may not know the members.
            What::Witnessed(Event::CoordinatorLoaded { .. }) => {
                self.judged += 1;
                self.refusals.values_mut().for_each(|refusals| refusals.fenced = None);
            }
            _ => {}
        }
        match before.audit().cloned() {
            Some(Audit::Refused { key, request, error }) => {
                self.on_refusal((node, key, request), &error, entry, before)
            }
            Some(Audit::Accepted { key, request }) => {
                if let Some(refusals) = self.refusals.get_mut(&(node, key, request)) {
                    (refusals.fenced_in_a_row, refusals.failed) = (0, None);
                }
            }
            Some(Audit::LogsSampled { config, .. }) => {
                let wanted = config.get("replicas of internal topics").and_then(|count| count.parse().ok());
                self.replicas_wanted.insert(node, wanted.unwrap_or(1));
            }
            Some(Audit::CoordinatorFull { key }) => _ = self.full_at.insert(key, entry.time),
            _ => {}
        }
        Ok(())
    }

    fn at_end(&self, _: &World) -> Result<(), (String, Clue)> {
        self.first.clone().map_or(Ok(()), Err)
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
