//! Findings: the losses, duplicates, violations and write outages of a run. Its conclusion builds on them.
//!
//! What clients suffered comes from the history, why it happened from the trace. That the claims allow a loss does not
//! make it less worth knowing: it is told all the same, with what allows it.

use std::collections::BTreeMap;
use std::fmt;

use evidence::{Annotation, Entry, Harm, History, Key, OperatorStep, Table, What};
use invariants::internal::{Figures, RECORDS_SURVIVE, waits};
use invariants::{Impact, Outcome, impact};
use model::remote::RemoteEvent;
use model::sorted::{SortedMap, SortedSet};
use model::{BrokerId, Event, LeaderEpoch, LogStartReason, Offset, PartitionId, Time};
use serde::Serialize;

use crate::disturbance::{Disturbance, Victim};
use crate::names::Names;
use crate::outage::{Outage, leaderless};
use crate::run::Run;

/// Shorter waits are what every change of a leader costs.
pub(crate) const WAIT_MIN_MS: u64 = 1_000;

const AT_LEAST: &str = "at least ";

/// More partitions than this are counted, not named.
const NAMED_MAX: usize = 2;

/// What kind of thing a run showed. The order is that in which they are told.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum FindingKind {
    /// Acknowledged records are gone; the amount counts them.
    Lost,
    /// Records are in the log more than once; the amount counts them.
    Duplicated,
    /// An invariant was violated, and no claim allows it.
    Violated,
    /// Acknowledged records were deleted, as somebody asked, before a consumer read them; the amount counts them.
    Expired,
    /// Producers tried to write and nothing was acknowledged; the amount is in milliseconds.
    Unavailable,
}

/// One thing that a run showed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Finding {
    pub kind: FindingKind,
    /// A sentence without its full stop.
    pub what: String,
    pub amount: u64,
    /// The claim that allows it, if it needs one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub allowed_by: Option<String>,
    /// The trace event that shows it or caused it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub event: Option<u64>,
}

impl Finding {
    /// True if it is more than a wait.
    pub fn is_grave(&self) -> bool {
        self.kind != FindingKind::Unavailable
    }

    /// True for an outage whose end the run did not see.
    pub fn is_lower_bound(&self) -> bool {
        self.kind == FindingKind::Unavailable && self.what.contains(AT_LEAST)
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.what)?;
        match &self.allowed_by {
            Some(claim) => write!(f, "; {claim} allows that"),
            None => Ok(()),
        }
    }
}

/// The findings of a run, most severe first. Empty: nothing was lost, duplicated, violated, or waited for.
pub fn findings(run: &Run, history: &History) -> Vec<Finding> {
    // A history that cannot be judged is told by the run itself, as something that was missed.
    let table = Table::of(history).ok();
    let impact = table.as_ref().map(impact).unwrap_or_default();
    let analysis = Analysis { run };
    let figures = Figures::of(history);
    let mut findings = analysis.losses(&figures, &impact);
    let is_lost = findings.iter().any(|loss| loss.allowed_by.is_none());
    findings.extend(duplicates(&figures));
    findings.extend(analysis.violations(is_lost));
    findings.extend(analysis.expired(&figures));
    findings.extend(table.and_then(|table| analysis.wait(&table)));
    findings
}

/// A verdict lists several cases and counts the rest, which is too long for a conclusion.
fn first_case(detail: &str) -> String {
    let counted = || {
        let (listed, more) = detail.trim_end_matches('.').strip_suffix(" more like these")?.rsplit_once(". And ")?;
        let all = more.parse::<usize>().ok()? + invariants::internal::DETAIL_MAX;
        Some(format!("{} (one of {all} such cases)", listed.split(". ").next()?))
    };
    counted().unwrap_or_else(|| detail.into())
}

/// Acknowledged records that are gone from a partition, whether or not anybody had read them before.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Loss {
    pub(crate) partition: PartitionId,
    pub(crate) from: Offset,
    pub(crate) to: Offset,
    /// The leader epoch that began without them: what was lost has an earlier one.
    pub(crate) epoch: LeaderEpoch,
    cause: Cause,
}

/// How a change of leader came to lose records.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Cause {
    /// The event that took the old leader out of service, which several losses may share, or else the election.
    origin: u64,
    /// Words that follow "were lost when"; `THEM` stands for the records.
    how: String,
    /// Where the records can still be seen: in the old leader's log, unless that lost them itself.
    event: u64,
}

impl Cause {
    /// `new` began to lead at this time, in this event.
    fn new(entries: &[Entry], old: &str, new: &str, (time, elected): (Time, u64)) -> Cause {
        // What happened to the old leader before it last acknowledged a record is not why it was replaced.
        let has_acknowledged = |one: &&Entry| {
            one.index < elected && &*one.node.0 == old && matches!(one.what, What::Witnessed(Event::Acked { .. }))
        };
        let since = entries.iter().rfind(has_acknowledged).filter(|_| old != new).map_or(Time::ZERO, |one| one.time);
        let end = end(entries, old, since, time);
        let how = match (&end, old == new) {
            (Some((_, ended)), true) => format!("{ended} and returned without THEM"),
            (None, true) => format!("{new} became leader again without THEM"),
            (Some((_, ended)), false) => format!("{ended} and {new} became leader without THEM"),
            (None, false) => format!("{new} became leader without THEM"),
        };
        let origin = end.map_or(elected, |(index, _)| index);
        let is_wiped = entries
            .iter()
            .any(|one| one.index == origin && matches!(one.what, What::DiskHurt { .. } | What::Operator(_)));
        Cause { origin, how, event: if old == new || is_wiped { origin } else { elected } }
    }
}

/// What took a node out of service: the entry, and the words for it.
type End = (u64, String);

/// The records that each new leader lacks and an earlier one had acknowledged.
pub(crate) fn losses(entries: &[Entry]) -> Vec<Loss> {
    let mut leaders: SortedMap<PartitionId, &str> = SortedMap::new();
    let mut acknowledged: SortedMap<PartitionId, Offset> = SortedMap::new();
    let mut losses: Vec<Loss> = Vec::new();
    // Partitions whose logs have not changed since their last loss: a handover to a longer log still undoes it.
    let mut unchanged: SortedSet<PartitionId> = SortedSet::new();
    for entry in entries {
        let What::Witnessed(event) = &entry.what else { continue };
        match event {
            Event::Appended { partition, .. } | Event::Truncated { partition, .. } => _ = unchanged.remove(partition),
            Event::Acked { partition, end, .. } => {
                let known = acknowledged.entry(*partition).or_insert(*end);
                *known = (*known).max(*end);
            }
            Event::BecameLeader { partition, epoch, log_end, .. } => {
                let new = &*entry.node.0;
                let old = leaders.insert(*partition, new).unwrap_or(new);
                if unchanged.remove(partition)
                    && let Some(last) = losses.iter().rposition(|loss| loss.partition == *partition)
                    && losses[last].to <= *log_end
                {
                    acknowledged.insert(*partition, losses.remove(last).to);
                }
                let Some(to) = acknowledged.get_mut(partition).filter(|to| log_end < *to) else { continue };
                let cause = Cause::new(entries, old, new, (entry.time, entry.index));
                let (partition, from, epoch) = (*partition, *log_end, *epoch);
                losses.push(Loss { partition, from, to: *to, epoch, cause });
                *to = *log_end;
                unchanged.insert(partition);
            }
            _ => {}
        }
    }
    losses
}

/// The last thing that took a node out of service between two moments.
fn end(entries: &[Entry], node: &str, from: Time, to: Time) -> Option<End> {
    let first = entries.partition_point(|entry| entry.time < from);
    let last = entries.partition_point(|entry| entry.time <= to);
    let ended = |entry: &Entry| {
        let how = match &entry.what {
            What::NodeCrashed => "crashed",
            What::PowerLost => "lost power",
            What::DiskHurt { harm: Harm::Wiped, .. } => "lost its disk",
            What::Operator(OperatorStep::DiskPutBack { .. }) => "was rolled back",
            What::NodePaused => "was paused",
            What::NodeStopped { .. } => "stopped",
            _ => return None,
        };
        Some((entry.index, format!("{node} {how}")))
    };
    entries[first..last].iter().rev().filter(|entry| &*entry.node.0 == node).find_map(ended)
}

pub(crate) struct Analysis<'a> {
    pub(crate) run: &'a Run,
}

/// Lost records of one partition.
struct Lost {
    key: String,
    amount: u64,
    was_acknowledged: bool,
    allowed_by: Option<&'static str>,
    cause: Option<Cause>,
}

impl Lost {
    /// Losses are reported together if this is equal: a crash may take records of many partitions.
    fn kind(&self) -> impl Ord + use<> {
        (self.cause.as_ref().map(|cause| cause.origin), self.was_acknowledged, self.allowed_by)
    }

    fn finding(alike: &[Lost]) -> Finding {
        let Lost { was_acknowledged, allowed_by, cause, .. } = &alike[0];
        let amount = alike.iter().map(|lost| lost.amount).sum();
        let keys = Vec::from_iter(alike.iter().map(|lost| lost.key.clone()).collect::<SortedSet<_>>());
        let (records, were, them) = if amount == 1 { ("record", "was", "it") } else { ("records", "were", "them") };
        let how = cause.as_ref().map_or(String::new(), |cause| format!(" when {}", cause.how.replace("THEM", them)));
        let which = if *was_acknowledged { "acknowledged" } else { "unacknowledged" };
        Finding {
            kind: FindingKind::Lost,
            what: format!("{amount} {which} {records} of {} {were} lost{how}", named(&keys)),
            amount,
            allowed_by: allowed_by.map(str::to_owned),
            event: cause.as_ref().map(|cause| cause.event),
        }
    }
}

fn duplicates(figures: &Figures) -> impl Iterator<Item = Finding> {
    figures.duplicated.iter().map(|(allowed_by, counts)| {
        let amount: u64 = counts.values().sum();
        let keys: Vec<String> = counts.keys().map(ToString::to_string).collect();
        let is = if amount == 1 { "record is" } else { "records are" };
        Finding {
            kind: FindingKind::Duplicated,
            what: format!("{amount} {is} more than once in {}", named(&keys)),
            amount,
            allowed_by: allowed_by.map(str::to_owned),
            event: None,
        }
    })
}

impl Analysis<'_> {
    fn lost(&self, figures: &Figures, impact: &Impact) -> Vec<Lost> {
        let mut lost = self.unaccounted_losses(figures, impact);
        let reported: SortedSet<String> = lost.iter().map(|lost| lost.key.clone()).collect();
        lost.extend(figures.lost.iter().filter(|loss| !reported.contains(&*loss.key.0)).map(|loss| {
            Lost {
                key: loss.key.to_string(),
                amount: loss.records,
                was_acknowledged: loss.was_acknowledged,
                allowed_by: loss.allowed_by,
                cause: loss
                    .election
                    .as_ref()
                    .map(|one| Cause::new(&self.run.entries, &one.old_leader, &one.new_leader, (one.at, one.event))),
            }
        }));
        lost
    }

    pub(crate) fn lost_by_topic(&self, figures: &Figures, table: &Table) -> SortedMap<String, u64> {
        let mut topics = SortedMap::new();
        for Lost { key, amount, .. } in self.lost(figures, &impact(table)) {
            *topics.entry(Key(key.into()).parts().0.to_owned()).or_default() += amount;
        }
        topics
    }

    fn losses(&self, figures: &Figures, impact: &Impact) -> Vec<Finding> {
        let mut lost = self.lost(figures, impact);
        lost.sort_by_key(Lost::kind);
        // Of a deleted topic only the trace is left, which does not show what a deposed leader acknowledged alone.
        let is_deleted = |lost: &Lost| {
            let topic = lost.key.rsplit_once('/').map(|(topic, _)| topic);
            self.run.scenario.changes.iter().any(|change| change.loses_topic() && change.topic() == topic)
        };
        let finding = |alike: &[Lost]| {
            let (finding, at_least) = (Lost::finding(alike), if alike.iter().any(is_deleted) { AT_LEAST } else { "" });
            Finding { what: format!("{at_least}{}", finding.what), ..finding }
        };
        let mut findings: Vec<Finding> = lost.chunk_by(|one, next| one.kind() == next.kind()).map(finding).collect();
        findings.sort_by_key(|finding| (finding.allowed_by.is_some(), std::cmp::Reverse(finding.amount)));
        findings
    }

    /// Counts offsets where the ledger lacks the records: those of external clients, and in runs of older releases.
    fn unaccounted_losses(&self, figures: &Figures, impact: &Impact) -> Vec<Lost> {
        let (entries, names) = (&self.run.entries, Names { nodes: Vec::new(), topics: self.run.topics.clone() });
        let lost = |key, amount, cause| Lost {
            key,
            amount,
            was_acknowledged: true,
            allowed_by: impact.loss_allowed_by,
            cause,
        };
        if let Some(Annotation::Missing { records }) = entries.last().and_then(|last| last.what.annotation()) {
            let known = |key: &str| {
                figures.lost.iter().filter(|loss| &*loss.key.0 == key).map(|loss| loss.records).sum::<u64>()
            };
            return records
                .into_iter()
                .filter(|(key, count)| known(key) < *count)
                .map(|(key, count)| lost(key, count, None))
                .collect();
        }
        let is_internal = |id: PartitionId| {
            entries.iter().any(|entry| {
                matches!(
                    &entry.what,
                    What::Witnessed(Event::TopicMade { topic, name })
                        if *topic == id.topic && name.starts_with("__")
                )
            })
        };
        let of_topics = losses(entries).into_iter().filter(|loss| !is_internal(loss.partition));
        let all = of_topics
            .map(|loss| lost(names.partition(loss.partition), loss.to.0.abs_diff(loss.from.0), Some(loss.cause)));

        all.filter(|lost| !figures.accounted.contains(&Key::from(lost.key.as_str()))).collect()
    }

    /// Invariants that no claim excuses. That records survive is told by the losses.
    fn violations(&self, is_lost: bool) -> Vec<Finding> {
        let broken = self.run.verdicts.iter().filter(|verdict| verdict.outcome == Outcome::Broken);
        let broken = broken.filter(|verdict| !(is_lost && verdict.promise == RECORDS_SURVIVE));
        let finding = |verdict: &invariants::Verdict| {
            let detail = verdict.detail.split(['\n', ';']).next().unwrap_or_default();
            let what = format!("Violated: {}: {}", crate::title(verdict.promise), first_case(detail));
            Finding { kind: FindingKind::Violated, what, amount: 1, allowed_by: None, event: verdict.at }
        };
        let mut found: Vec<Finding> = broken.map(finding).collect();
        found.sort_by_key(|finding| finding.event.unwrap_or(u64::MAX));
        found
    }

    /// What the log deleted before anybody read it: it does not wait for its readers.
    fn expired(&self, figures: &Figures) -> Option<Finding> {
        let amount = figures.expired.values().map(|offsets| offsets.len() as u64).sum::<u64>();
        if amount == 0 || self.run.scenario.consumers.is_empty() {
            return None;
        }
        let keys: Vec<String> = figures.expired.keys().map(ToString::to_string).collect();
        let (event, allowed_by) = self.deletion(figures, |_| true).unzip();
        let (records, were, them) = if amount == 1 { ("record", "was", "it") } else { ("records", "were", "them") };
        Some(Finding {
            kind: FindingKind::Expired,
            what: format!(
                "{amount} acknowledged {records} of {} {were} deleted before a consumer read {them}",
                named(&keys)
            ),
            amount,
            allowed_by: allowed_by.flatten(),
            event,
        })
    }

    /// The first event that deleted unread records of these topics, and the setting or request behind it.
    pub(crate) fn deletion(&self, figures: &Figures, is_meant: impl Fn(&str) -> bool) -> Option<(u64, Option<String>)> {
        let unread = figures.unread.iter().flat_map(|unread| &unread.offsets);
        let unread = unread.map(|(key, (first, _))| (Key::from(key.as_str()), *first));
        let expired = figures.expired.iter().filter_map(|(key, offsets)| Some((key.clone(), *offsets.iter().min()?)));
        let meant = unread.chain(expired).filter(|(key, _)| is_meant(key.parts().0));
        let first: SortedMap<PartitionId, i64> =
            meant.filter_map(|(key, offset)| Some((self.partition(&key)?, offset))).collect();
        let mut tiered = SortedSet::new();
        let (event, reason) = self.run.entries.iter().find_map(|entry| {
            let (partition, to, reason) = match (&entry.what, entry.what.remote_event()) {
                // Local retention deletes only what is in the object store too.
                (What::Witnessed(Event::LogStartAdvanced { partition, to, reason, .. }), _)
                    if !tiered.contains(partition) || *reason == LogStartReason::Asked =>
                {
                    (*partition, *to, *reason)
                }
                (_, Some(RemoteEvent::Expiring { partition, to, reason, .. })) => (partition, to, reason),
                (_, Some(RemoteEvent::Applied { partition, log })) => {
                    _ = if log.is_enabled { tiered.insert(partition) } else { tiered.remove(&partition) };
                    return None;
                }
                _ => return None,
            };
            first.get(&partition).is_some_and(|first| *first < to.0).then_some((entry.index, reason))
        })?;
        let allowed_by = match reason {
            LogStartReason::Age { retention_ms, .. } => Some(format!("retention.ms = {retention_ms}")),
            LogStartReason::Size { retention_bytes, .. } => Some(format!("retention.bytes = {retention_bytes}")),
            LogStartReason::Asked => Some("a request to delete records".into()),
            _ => None,
        };
        Some((event, allowed_by))
    }

    /// The longest wait of all partitions.
    pub(crate) fn outages(&self, table: &Table) -> SortedMap<Key, Outage> {
        let leaderless = leaderless(self.run);
        let outages = waits(table).into_iter().filter_map(|(key, waits)| {
            let periods = self.partition(&key).and_then(|partition| leaderless.get(&partition));
            Some((key, Outage::longest(&waits, periods.map_or(&[], Vec::as_slice))?))
        });
        outages.collect()
    }

    fn wait(&self, table: &Table) -> Option<Finding> {
        let outages = self.outages(table);
        let longest = outages.values().map(Outage::length).max()?;
        // One send to several partitions gives them all the same wait. It waited for the last to acknowledge.
        let tied = outages.iter().filter(|(_, outage)| outage.length() == longest);
        let (key, Outage { from, to, is_lower_bound }) =
            tied.max_by_key(|(key, Outage { from, to, .. })| self.next_ack(key, *from, *to).unwrap_or(*to))?;
        let at_least = if *is_lower_bound { AT_LEAST } else { "" };
        let amount = u64::try_from((*to - *from).as_millis()).unwrap_or(u64::MAX);
        let cause = self.partition(key).and_then(|partition| self.outage_cause(partition, *from));
        let cause = cause.or_else(|| {
            Disturbance::during(self.run, Victim::Writers(key), &(*from..*to)).map(|one| (one.event, one.text))
        });
        let (event, cause) =
            cause.map_or((None, String::new()), |(event, text)| (Some(event), format!(" after {text}")));
        // A pipeline may be stuck for its own reasons, while the partition would take writes.
        let (scenario, topic) = (&self.run.scenario, key.parts().0);
        let symptom = match scenario.pipelines.iter().find(|pipeline| pipeline.to == topic) {
            Some(pipeline) if scenario.producers.iter().all(|producer| producer.topic != topic) => {
                format!("got no results from pipeline {}", pipeline.name)
            }
            _ => "took no writes".into(),
        };
        (WAIT_MIN_MS <= amount).then(|| Finding {
            kind: FindingKind::Unavailable,
            what: format!("{key} {symptom} for {at_least}{:.1} s{cause}", amount as f64 / 1_000.0),
            amount,
            allowed_by: None,
            event,
        })
    }

    fn next_ack(&self, key: &Key, from: Time, to: Time) -> Option<Time> {
        let (id, entries) = (self.partition(key)?, &self.run.entries);
        let later = &entries[entries.partition_point(|entry| entry.time < from)..];
        later.iter().take_while(|entry| entry.time <= to).find_map(|entry| match entry.what {
            What::Witnessed(Event::Acked { partition, .. }) if partition == id => Some(entry.time),
            _ => None,
        })
    }

    /// Why nobody could write from a moment on: what befell its leader then, or else those that were in sync with it.
    fn outage_cause(&self, partition: PartitionId, from: Time) -> Option<End> {
        let entries = &self.run.entries;
        let state = entries.iter().take_while(|entry| entry.time <= from).filter_map(|entry| match &entry.what {
            What::Witnessed(Event::PartitionChanged { partition: of, leader, in_sync, .. }) if *of == partition => {
                Some((leader, in_sync))
            }
            _ => None,
        });
        let (leader, in_sync) = state.last()?;
        let names = Names::of(entries, BTreeMap::new());
        // What is asked in the moment of a crash was asked just before.
        let (first, last) = (from.0.saturating_sub(WAIT_MIN_MS * 1_000_000), from.0 + WAIT_MIN_MS * 1_000_000);
        let outage_cause = |id: BrokerId| end(entries, &names.node(id), Time(first), Time(last));
        if let Some(end) = leader.and_then(outage_cause) {
            return Some(end);
        }
        let ends: Vec<End> = in_sync.iter().filter_map(|id| outage_cause(*id)).collect();
        let event = ends.iter().map(|(event, _)| *event).min()?;
        Some((event, ends.into_iter().map(|(_, text)| text).collect::<Vec<_>>().join(" and ")))
    }

    fn partition(&self, key: &Key) -> Option<PartitionId> {
        let (topic, index) = key.parts();
        let (id, _) = self.run.topics.iter().find(|(_, name)| *name == topic)?;
        Some(PartitionId { topic: *id, index: index? })
    }
}

/// `orders/0`, `orders/0 and orders/1`, `orders/0, orders/1 and 4 more partitions`.
fn named(keys: &[String]) -> String {
    let names = &keys[..keys.len().min(NAMED_MAX)];
    match keys.len().saturating_sub(NAMED_MAX) {
        0 => names.join(" and "),
        1 => format!("{} and 1 more partition", names.join(", ")),
        more => format!("{} and {more} more partitions", names.join(", ")),
    }
}
