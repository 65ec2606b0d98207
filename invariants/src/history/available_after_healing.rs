//! Available again within a bound after healing (L1 and L2 of the references: a bound makes liveness a safety check).
//!
//! A *calm* is a period in which no fault is active and every node that ever reported a broker event is up. Violated
//! if, in a calm, producers keep trying a key for longer than the bound without an acknowledgement. The time counts
//! from the first attempt after the last acknowledgement, or from the start of the calm. Attempts count as continuous
//! if they are less than a quarter of the bound apart, or producers failed on other keys meanwhile. Without attempts or
//! without a calm, nothing is checked.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use evidence::audit::Audit;
use evidence::history::{Kind, Row};
use evidence::internal::MemberEvent;
use evidence::{Annotation, Effect, Entry, Key, NodeName, Outcome, Table, What};
use model::sorted::{SortedMap, SortedSet};
use model::{EntityName, Event, PartitionId, QuotaEntity, QuotaKey, SecurityChange, Time};

use crate::Verdict;
use crate::ledger::Ledger;
use crate::trace::{NodeId, World};

const NAME: &str = "available again within a bound after healing";

/// In the length of an outage, attempts closer together than this count as continuous.
pub const PAUSE: Duration = Duration::from_secs(1);

/// Tracks when faults were active.
#[derive(Default)]
pub(crate) struct Calm {
    changes: Vec<(Time, Change)>,
    /// The faults that only stop or pause clients.
    of_clients: SortedSet<u32>,
    /// By node number: whether it has reported a broker event.
    witnesses: Vec<bool>,
    /// Times of events that may disturb a consumer group.
    unrest: Vec<Time>,
    /// Those that are not about one client, nor the start or the end of a fault.
    cluster_changes: Vec<Time>,
    /// When each client was paused or resumed, exceeded its poll interval, or had missed a generation. A classic member
    /// can miss one without any fault, when its consumer group becomes a classic group again.
    holdups: Vec<(NodeName, Time)>,
    /// When a coordinator last refused a request of each group, other than to have a member join again.
    pub(super) refused_at: SortedMap<String, Time>,
    /// The group and the period of each JoinGroup or SyncGroup whose response took longer than a session.
    pub(super) rebalance_waits: Vec<(String, Range<Time>)>,
    /// The nodes with a log directory that has failed. It stays offline until a restart, also after its fault.
    with_failed_directory: SortedSet<NodeId>,
    /// The periods in which there was such a node.
    pub(super) failed_directories: Vec<Range<Time>>,
    /// Since when each partition has had no leader.
    leaderless: SortedMap<PartitionId, Time>,
    /// The periods in which a partition had no leader, and faults had left no replica that a controller could trust.
    waits_for_operator: Vec<Range<Time>>,
    /// How many offsets each key had when the run began. They are not in the history.
    pub(super) imported: SortedMap<String, usize>,
    /// When each quota that can slow the scenario's consumers was first set, and last removed.
    pub(super) quotas: SortedMap<(QuotaEntity, QuotaKey), Range<Time>>,
    end: Time,
    /// The servers are real processes, which are down from their start until they respond.
    pub(crate) is_real: bool,
}

enum Change {
    Began(u32),
    Ended(u32),
    Down(NodeId),
    Up(NodeId),
}

/// A period of continuous attempts.
struct Interval {
    from: Time,
    to: Time,
}

fn is_client(node: &NodeName) -> bool {
    !node.0.starts_with("broker ") && !node.0.starts_with("controller ")
}

impl Calm {
    pub(crate) fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) {
        let annotation = before.annotation.as_ref();
        self.end = self.end.max(entry.time);
        self.track_leaders(entry, before);
        if let What::Witnessed(Event::SecurityChanged { change, .. }) = &entry.what
            && let SecurityChange::Quota { entity, key, rate } = &**change
            && matches!(key, QuotaKey::ConsumerByteRate | QuotaKey::RequestPercentage)
            && !matches!(&entity.user, Some(EntityName::Named(user)) if user != "ANONYMOUS")
        {
            let period = self.quotas.entry((entity.clone(), *key)).or_insert(entry.time..entry.time);
            period.end = if rate.is_some() { Time(u64::MAX) } else { entry.time };
        }
        if let Some(Annotation::Audit(Audit::WaitedInRebalance { group, nanos })) = annotation {
            self.rebalance_waits.push((group.clone(), Time(entry.time.0.saturating_sub(*nanos))..entry.time));
        }
        if let Some(Annotation::Audit(Audit::Refused { key, error, .. })) = annotation {
            match error.as_str() {
                "IllegalGeneration" => self.holdups.push((entry.node.clone(), entry.time)),
                "RebalanceInProgress" | "MemberIdRequired" => {}
                _ => _ = self.refused_at.insert(key.clone(), entry.time),
            }
        }
        let is_of_a_client = |(effect, name): &(Effect, NodeName)| *effect == Effect::Process && is_client(name);
        if let Some(Annotation::Fault { id, effects }) = annotation
            && !effects.is_empty()
            && effects.iter().all(is_of_a_client)
        {
            self.of_clients.insert(*id);
        }
        match entry.what {
            What::Witnessed(Event::LogDirectoryFailed { .. }) => _ = self.with_failed_directory.insert(node),
            What::NodeStarted => _ = self.with_failed_directory.remove(&node),
            _ => {}
        }
        let open = self.failed_directories.last_mut().filter(|period| period.end == Time(u64::MAX));
        match (open, self.with_failed_directory.is_empty()) {
            (Some(period), true) => period.end = entry.time,
            (None, false) => self.failed_directories.push(entry.time..Time(u64::MAX)),
            _ => {}
        }
        let is_unrest = match &entry.what {
            What::Witnessed(event) => {
                matches!(event, Event::PartitionChanged { .. } | Event::TopicMade { .. } | Event::TopicRemoved { .. })
            }
            What::Client { .. }
            | What::LogStored { .. }
            | What::LogFlawed { .. }
            | What::LogKept { .. }
            | What::DiskMeasured { .. }
            | What::Probed(_) => false,
            _ => match annotation {
                None | Some(Annotation::Member { event: MemberEvent::ExceedsPollInterval, .. }) => true,
                // A pipeline joins only once it has a producer id, and a member reports its assignment only once it has
                // its offsets. A coordinator may be offline with its log directory. `repeated refusals have a cause`
                // judges these refusals.
                Some(Annotation::Audit(Audit::Refused { request, error, .. })) => {
                    request == "InitProducerId"
                        || error == "UnstableOffsetCommit"
                        || error == "CoordinatorNotAvailable" && !self.with_failed_directory.is_empty()
                }
                Some(_) => false,
            },
        };
        if is_unrest && self.unrest.last() != Some(&entry.time) {
            self.unrest.push(entry.time);
        }
        if is_unrest {
            self.classify_unrest(entry, annotation);
        }
        let change = match &entry.what {
            What::FaultBegan { id, .. } => Change::Began(*id),
            What::FaultEnded { id } => Change::Ended(*id),
            What::NodeCrashed | What::PowerLost | What::NodePaused | What::NodeStopped { .. } => Change::Down(node),
            What::NodeStarted if self.is_real => Change::Down(node),
            What::NodeStarted | What::NodeResumed => Change::Up(node),
            What::Note { .. } if self.is_real && annotation == Some(&Annotation::Responds) => {
                self.note_witness(node);
                Change::Up(node)
            }
            // Client events: a client that has finished must not count as a broker that is down.
            What::Witnessed(
                Event::BatchSent { .. }
                | Event::ClientFailed { .. }
                | Event::CompactedRead { .. }
                | Event::ConsumerCrossedEpochs { .. }
                | Event::RecordsCompared { .. }
                | Event::ShareLagMeasured { .. }
                | Event::DeletionSent { .. },
            ) => {
                return;
            }
            What::Witnessed(_) => return self.note_witness(node),
            What::LogImported { topic, index, start, end } => {
                self.imported.insert(format!("{topic}/{index}"), usize::try_from(end.0 - start.0).unwrap_or(0));
                return;
            }
            What::DiskHurt { .. }
            | What::DiskMended
            | What::Operator(_)
            | What::Client { .. }
            | What::QuietBegan { .. }
            | What::QuietEnded
            | What::LogStored { .. }
            | What::LogFlawed { .. }
            | What::LogKept { .. }
            | What::DiskMeasured { .. }
            | What::Probed(_)
            | What::Ordered { .. }
            | What::OrderDone { .. }
            | What::Note { .. } => return,
        };
        self.changes.push((entry.time, change));
    }

    fn track_leaders(&mut self, entry: &Entry, before: &World) {
        let What::Witnessed(Event::PartitionChanged { partition, leader, partition_epoch, .. }) = entry.what else {
            return;
        };
        let newest = before.partition(partition).and_then(|state| state.newest());
        if newest.is_some_and(|newest| partition_epoch <= newest.partition_epoch) {
            return;
        }
        if leader.is_none() {
            self.leaderless.entry(partition).or_insert(entry.time);
        } else if let Some(since) = self.leaderless.remove(&partition)
            && before.electable(partition).next().is_none()
        {
            self.waits_for_operator.push(since..entry.time);
        }
    }

    /// Removes from `windows` the periods in which a partition waited for an unclean election. Its consumers, and the
    /// groups that it coordinates, could make no progress then.
    pub(super) fn without_waits_for_operator(&self, mut windows: Vec<(Time, Time)>) -> Vec<(Time, Time)> {
        for wait in &self.waits_for_operator {
            let parts = |(from, to): (Time, Time)| [(from, to.min(wait.start)), (from.max(wait.end), to)];
            windows = windows.into_iter().flat_map(parts).filter(|(from, to)| from < to).collect();
        }
        windows
    }

    fn classify_unrest(&mut self, Entry { what, node, time, .. }: &Entry, annotation: Option<&Annotation>) {
        match what {
            What::FaultBegan { .. } | What::FaultEnded { .. } => {}
            What::NodeStarted | What::NodeCrashed | What::NodeStopped { .. } | What::PowerLost if is_client(node) => {}
            What::NodePaused | What::NodeResumed if is_client(node) => self.holdups.push((node.clone(), *time)),
            _ if matches!(annotation, Some(Annotation::Member { .. })) => self.holdups.push((node.clone(), *time)),
            _ if self.cluster_changes.last() == Some(time) => {}
            _ => self.cluster_changes.push(*time),
        }
    }

    pub(super) fn first_holdup(&self) -> Option<Time> {
        self.holdups.first().map(|(_, time)| *time)
    }

    /// Both ends of the period count.
    pub(super) fn was_held_up(&self, client: &str, Range { start, end }: Range<Time>) -> bool {
        self.holdups.iter().any(|(node, time)| *node.0 == *client && (start..=end).contains(time))
    }

    /// Both ends of the period count.
    pub(super) fn has_cluster_changed(&self, period: Range<Time>) -> bool {
        let first = self.cluster_changes.partition_point(|time| *time < period.start);
        self.cluster_changes.get(first).is_some_and(|time| *time <= period.end)
    }

    fn note_witness(&mut self, node: NodeId) {
        if self.witnesses.len() <= node.number() {
            self.witnesses.resize(node.number() + 1, false);
        }
        self.witnesses[node.number()] = true;
    }

    pub(super) fn unrest(&self) -> &[Time] {
        &self.unrest
    }

    pub(super) fn end(&self) -> Time {
        self.end
    }

    /// The start and end of each calm.
    pub(super) fn windows(&self, end: Time) -> Vec<(Time, Time)> {
        self.windows_despite(&SortedSet::new(), end)
    }

    /// The same for the servers: clients may be stopped or paused meanwhile.
    pub(super) fn windows_of_servers(&self) -> Vec<(Time, Time)> {
        self.without_waits_for_operator(self.windows_despite(&self.of_clients, self.end))
    }

    fn windows_despite(&self, ignored: &SortedSet<u32>, end: Time) -> Vec<(Time, Time)> {
        let (mut faults, mut down) = (SortedSet::new(), SortedSet::new());
        let mut windows = Vec::new();
        let mut since = Some(Time::ZERO);
        for (time, change) in &self.changes {
            match change {
                Change::Began(id) if ignored.contains(id) => {}
                Change::Began(id) => _ = faults.insert(*id),
                Change::Ended(id) => _ = faults.remove(id),
                Change::Down(node) if self.witnesses.get(node.number()) == Some(&true) => _ = down.insert(node),
                Change::Down(_) => {}
                Change::Up(node) => _ = down.remove(node),
            }
            let is_calm = faults.is_empty() && down.is_empty();
            match since {
                Some(from) if !is_calm => {
                    windows.push((from, *time));
                    since = None;
                }
                None if is_calm => since = Some(*time),
                _ => {}
            }
        }
        windows.extend(since.map(|from| (from, end)));
        windows
    }

    pub(crate) fn judge(&self, history: &Table, bound: Duration) -> Verdict {
        let times =
            history.rows().iter().flat_map(|row| [row.asked.time, row.told.and_then(|completion| completion.time)]);
        let windows = self.windows(times.flatten().max().unwrap_or(Time::ZERO).max(self.end));
        let mut longest: Option<(Duration, String)> = None;
        let attempts = {
            let ledger = Ledger::new(history);
            attempts(history, &ledger, |row| awaits_response(&ledger, row))
        };
        let failing = failing(&attempts, bound / 4);
        for (key, attempts) in attempts {
            let key = history.keys.get(key);
            for &(from, to) in &windows {
                for spell in spells(&attempts, &failing, (from, to), bound / 4) {
                    let length = spell.to - spell.from;
                    if longest.as_ref().is_none_or(|(most, _)| *most < length) {
                        let text = format!(
                            "{key} acknowledged no write for {:.3} s, starting at {:.3} s (limit {:.3} s)",
                            length.as_secs_f64(),
                            seconds(spell.from),
                            bound.as_secs_f64()
                        );
                        longest = Some((length, text));
                    }
                }
            }
        }
        let (outcome, detail) = match longest {
            None => (crate::Outcome::Unknown, "no producer sent a record during a fault-free period".into()),
            Some((length, text)) if bound < length => (crate::Outcome::Broken, text),
            Some((_, text)) => (crate::Outcome::Kept, text),
        };
        Verdict { promise: NAME, outcome, detail, at: None }
    }
}

/// The periods of write attempts on one key without an acknowledgement, with or without faults.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Waits {
    pub of_producers: Vec<Range<Time>>,
    /// A probe retries until it succeeds, so it has at most one, which ends at its first acknowledgement.
    pub of_probes: Option<Range<Time>>,
    pub acknowledgements: BTreeSet<Time>,
}

/// Those of each key that a producer has tried.
pub fn waits(history: &Table) -> BTreeMap<Key, Waits> {
    let ledger = Ledger::new(history);
    let probes = attempts(history, &ledger, |row| ledger.client(row).is_probe);
    let with_probes = |(key, mut waits): (u32, Waits)| {
        let probes = probes.get(&key).map_or(&[][..], Vec::as_slice);
        let last = probes.iter().find(|probe| probe.is_acknowledged).or(probes.last());
        waits.of_probes =
            probes.first().zip(last).map(|(first, last)| first.asked..last.answered.unwrap_or(last.asked));
        waits.acknowledgements.extend(acknowledgements(probes));
        (history.keys.key(key), waits)
    };
    waits_of_producers(history, &ledger).into_iter().map(with_probes).collect()
}

/// By key: the longest of [`Waits::of_producers`].
pub(super) fn longest_waits(history: &Table, ledger: &Ledger<'_>) -> SortedMap<u32, (Time, Time)> {
    let longest = |waits: Waits| {
        waits.of_producers.into_iter().map(|wait| (wait.start, wait.end)).max_by_key(|(from, to)| *to - *from)
    };
    waits_of_producers(history, ledger).into_iter().filter_map(|(key, waits)| Some((key, longest(waits)?))).collect()
}

fn waits_of_producers(history: &Table, ledger: &Ledger<'_>) -> SortedMap<u32, Waits> {
    let end = history.rows().iter().filter_map(|row| row.told?.time).max().unwrap_or(Time::ZERO);
    let counts = |row: &Row| !ledger.client(row).is_probe && ledger.client(row).terms.acks != evidence::Acks::None;
    let mut attempts = attempts(history, ledger, counts);
    attempts.values_mut().for_each(|attempts| end_at_crashes(attempts, ledger));
    attempts.retain(|_, attempts| !attempts.is_empty());
    let attempts = as_clients_waited(attempts, history, ledger);
    let failing = failing(&attempts, PAUSE);
    let waits = |attempts: &[Attempt]| Waits {
        of_producers: spells(attempts, &failing, (Time::ZERO, end), PAUSE).iter().map(|one| one.from..one.to).collect(),
        of_probes: None,
        acknowledgements: acknowledgements(attempts).collect(),
    };
    attempts.iter().map(|(key, attempts)| (*key, waits(attempts))).collect()
}

/// A send of the simulator's clients has no response if its client was stopped. It had waited at least until that
/// client's last send. Short waits are left out, or the time until the restart would join them to an outage.
fn end_at_crashes(attempts: &mut Vec<Attempt<'_>>, ledger: &Ledger<'_>) {
    let mut last_sends = SortedMap::new();
    for attempt in attempts.iter_mut().rev() {
        let Some(client) = ledger.client(attempt.row).name else { continue };
        if attempt.row.told.is_some() {
            last_sends.remove(client);
        } else {
            let last: Time = *last_sends.entry(client).or_insert(attempt.asked);
            attempt.answered = Some(last).filter(|last| PAUSE <= last.since(attempt.asked));
        }
    }
    attempts.retain(|attempt| attempt.answered.is_some() || awaits_response(ledger, attempt.row));
}

fn acknowledgements(attempts: &[Attempt]) -> impl Iterator<Item = Time> {
    attempts.iter().filter(|attempt| attempt.is_acknowledged).filter_map(|attempt| attempt.answered)
}

fn seconds(time: Time) -> f64 {
    (time - Time::ZERO).as_secs_f64()
}

/// One attempt to send a record.
#[derive(Clone, Copy)]
struct Attempt<'a> {
    row: &'a Row,
    asked: Time,
    answered: Option<Time>,
    is_acknowledged: bool,
}

/// By key.
type Attempts<'a> = SortedMap<u32, Vec<Attempt<'a>>>;

/// A send with `acks=0` succeeds whether or not its partition takes writes. The simulator's clients time out, so one of
/// them has no response only if it was stopped.
fn awaits_response(ledger: &Ledger<'_>, row: &Row) -> bool {
    let client = ledger.client(row);
    client.terms.acks != evidence::Acks::None && (row.told.is_some() || client.name.is_none())
}

fn attempts<'a>(history: &'a Table, ledger: &Ledger<'_>, counts: impl Fn(&Row) -> bool) -> Attempts<'a> {
    let mut attempts = Attempts::new();
    for row in history.rows().iter().filter(|row| matches!(row.kind, Kind::Send | Kind::Txn) && counts(row)) {
        let Some(asked) = row.asked.time else { continue };
        let answered = row.told.and_then(|completion| completion.time);
        let is_acknowledged = row.outcome == Outcome::Ok;
        let length = answered.filter(|_| row.kind == Kind::Txn).map_or(Duration::ZERO, |at| at.since(asked));
        let asked = asked + length.min(ledger.client(row).works);
        for sent in history.sends(row) {
            let list = attempts.entry(history.records.key(sent.record)).or_default();
            list.push(Attempt { row, asked, answered, is_acknowledged });
        }
    }
    attempts
}

/// For the length of outages. The results of an aborted transaction wait until the next commit to their topic, and a
/// producer does not wait while it is paused.
fn as_clients_waited<'a>(mut attempts: Attempts<'a>, history: &Table, ledger: &Ledger<'_>) -> Attempts<'a> {
    let topic = |key: u32| history.keys.get(key).rsplit_once('/').map(|(topic, _)| topic);
    let mut commits = SortedMap::<_, SortedSet<Time>>::new();
    for (key, attempts) in &attempts {
        let committed = attempts.iter().filter(|one| one.row.kind == Kind::Txn && one.is_acknowledged);
        commits.entry(topic(*key)).or_default().extend(committed.filter_map(|one| one.answered));
    }
    for (key, attempts) in attempts.iter_mut() {
        for mut one in std::mem::take(attempts) {
            if let (Kind::Txn, false, Some(answered)) = (one.row.kind, one.is_acknowledged, one.answered) {
                one.asked = one.row.asked.time.unwrap_or(one.asked);
                one.answered = commits[&topic(*key)].range(answered..).next().copied().or(one.answered);
            }
            for pause in ledger.client(one.row).pauses {
                if one.asked < pause.end && Some(pause.start) < one.answered {
                    let before = Attempt { answered: Some(pause.start), is_acknowledged: false, ..one };
                    attempts.extend((one.asked < pause.start).then_some(before));
                    one.asked = pause.end.min(one.answered.unwrap_or(pause.end));
                }
            }
            attempts.push(one);
        }
    }
    attempts
}

/// The periods when attempts on some key failed, in order. A producer that waits for one key does not try the others.
fn failing(attempts: &Attempts<'_>, pause: Duration) -> Vec<Interval> {
    let failed = attempts.values().flatten().filter(|attempt| !attempt.is_acknowledged);
    let failed: SortedSet<(Time, Time)> =
        failed.filter_map(|attempt| Some((attempt.asked, attempt.answered?))).collect();
    let mut spells: Vec<Interval> = Vec::new();
    for (from, to) in failed {
        match spells.last_mut() {
            Some(last) if from <= last.to + pause => last.to = last.to.max(to),
            _ => spells.push(Interval { from, to }),
        }
    }
    spells
}

/// The times in a calm in which attempts went on without an acknowledgement.
fn spells(all: &[Attempt], failing: &[Interval], (from, to): (Time, Time), pause: Duration) -> Vec<Interval> {
    let failing_until = |time: Time| {
        let begun = &failing[..failing.partition_point(|spell| spell.from <= time)];
        begun.last().map_or(time, |spell| spell.to.max(time))
    };
    let mut attempts: Vec<Interval> = Vec::new();
    let mut acknowledged: SortedSet<Time> = SortedSet::new();
    for attempt in all {
        let (asked, answered) = (attempt.asked, attempt.answered.unwrap_or(to));
        if to <= asked || answered < from {
            continue;
        }
        if attempt.is_acknowledged && answered <= to {
            acknowledged.insert(answered);
        }
        attempts.push(Interval { from: asked, to: answered });
    }
    attempts.sort_by_key(|attempt| attempt.from);
    let mut attempts = attempts.into_iter().peekable();
    let mut open: Vec<Interval> = Vec::new();
    let mut spells: Vec<Interval> = Vec::new();
    let mut gap_from = from;
    for gap_to in acknowledged.into_iter().chain([to]) {
        while let Some(attempt) = attempts.next_if(|attempt| attempt.from < gap_to) {
            open.push(attempt);
        }
        let mut trying: Option<Interval> = None;
        for attempt in &open {
            let (asked, answered) = (attempt.from.max(gap_from), attempt.to.min(gap_to));
            match &mut trying {
                Some(spell) if asked <= failing_until(spell.to) + pause => spell.to = spell.to.max(answered),
                _ => spells.extend(trying.replace(Interval { from: asked, to: answered })),
            }
        }
        spells.extend(trying);
        open.retain(|attempt| gap_to < attempt.to);
        gap_from = gap_to;
    }
    spells
}
