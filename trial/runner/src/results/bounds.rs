//! Bounds: what a scenario expects in numbers, measured from the trace.
//!
//! A partition is without a living leader from when the node that leads it dies, goes dark, stands still or stops, or
//! the metadata name no leader, until another is elected or the same one is back. Who is only cut off is alive.

use std::time::Duration;

use evidence::{Entry, History, NodeName, What};
use model::sorted::{SortedMap, SortedSet};
use model::{BrokerId, Event, LeaderEpoch, PartitionId, Time};
use reports::Run;
use reports::internal::{Figure, Service};
use scenarios::internal::Bounds;
use scenarios::{Expect, Span};

use crate::results::records::Records;

/// What is counted and timed while the workload goes on.
#[derive(Debug, Default)]
struct Measured {
    down: SortedSet<BrokerId>,
    /// Their process has ended, and the next one has not been made a leader yet.
    ended: SortedSet<BrokerId>,
    leaders: SortedMap<PartitionId, (LeaderEpoch, Option<BrokerId>)>,
    /// Partitions without a living leader, and since when.
    without: SortedMap<PartitionId, Time>,
    elections: u32,
    failover: Duration,
}

/// True if some bound is measured from the trace.
pub(crate) fn need_trace(expect: &Expect) -> bool {
    expect.elections_at_most.is_some() || expect.failover_at_most.is_some() || expect.redelivered_at_most.is_some()
}

/// Bounds that were not kept, in sentences. `from` and `to` are the workload's begin and end.
pub(crate) fn missed(expect: &Expect, entries: &[Entry], from: Time, to: Time, acknowledged: u64) -> Vec<String> {
    let mut measured = Measured::default();
    if need_trace(expect) {
        for entry in entries.iter().take_while(|entry| entry.time <= to) {
            measured.observe(entry, entry.time >= from);
            measured.look_at_the_clock(entry.time, from);
        }
        measured.end(from, to);
    }
    let mut missed = Vec::new();
    if let Some(most) = expect.elections_at_most.filter(|most| *most < measured.elections) {
        missed.push(format!("there were {} leader elections (expected: at most {most})", measured.elections));
    }
    if let Some(most) = expect.failover_at_most.filter(|most| most.0 < measured.failover) {
        let took = Span(Duration::from_millis(u64::try_from(measured.failover.as_millis()).unwrap_or(u64::MAX)));
        missed.push(format!("a partition had no live leader for {took} (expected: at most {most})"));
    }
    if let Some(least) = expect.acknowledged_at_least.filter(|least| acknowledged < *least) {
        missed.push(format!("records acknowledged: {acknowledged} (expected: at least {least})"));
    }
    if let Some(most) = expect.redelivered_at_most
        && let count = reports::redelivered(entries)
        && most < count
    {
        missed.push(format!("records delivered more than once: {count} (expected: at most {most})"));
    }
    missed
}

/// The same of what consumers got. `records` is asked for only where something is expected of them.
pub(crate) fn missed_by_consumers(expect: &Expect, records: impl FnOnce() -> Records) -> Vec<String> {
    let Expect { unread_at_most, read_again_at_most, out_of_order_at_most, .. } = *expect;
    if (unread_at_most, read_again_at_most, out_of_order_at_most) == (None, None, None) {
        return Vec::new();
    }
    let Records { unread, read_again, written_twice, out_of_order, .. } = records();
    let bounds = [
        (unread.len() as u64, unread_at_most, "acknowledged records that no consumer read"),
        (read_again.union(&written_twice).count() as u64, read_again_at_most, "records read more than once"),
        (out_of_order.len() as u64, out_of_order_at_most, "records read out of order"),
    ];
    let missed = bounds.into_iter().filter_map(|(count, most, what)| Some((count, most?, what)));
    let missed = missed.filter(|(count, most, _)| most < count);
    missed.map(|(count, most, what)| format!("{what}: {count} (expected: at most {most})")).collect()
}

/// The same of the figures of topics and groups. A figure that the run could not measure does not keep its bound.
pub(crate) fn missed_by_figures(bounds: &Bounds, run: &Run, history: &History) -> Vec<String> {
    if bounds.is_empty() {
        return Vec::new();
    }
    let service = Service::of(run, history);
    let totals = service.totals();
    let milliseconds = |span: Option<Span>| span.map(|span| span.0.as_millis() as u64);
    let all = [
        ("lost_at_most", bounds.lost_at_most, Figure::Lost),
        ("duplicated_at_most", bounds.duplicated_at_most, Figure::Duplicated),
        ("skipped_at_most", bounds.skipped_at_most, Figure::Skipped),
        ("unprocessed_at_most", bounds.unprocessed_at_most, Figure::Unprocessed),
        ("lag_at_most", bounds.lag_at_most, Figure::PeakLag),
        ("without_writes_at_most", milliseconds(bounds.without_writes_at_most), Figure::WithoutWritesMs),
        ("without_reads_at_most", milliseconds(bounds.without_reads_at_most), Figure::WithoutReadsMs),
    ];
    let missed = |(key, most, figure): (&str, Option<u64>, Figure)| match (most?, totals.get(&figure)) {
        (most, Some(&value)) if most < value => {
            Some(format!("{} (expected: at most {})", figure.phrase(value), figure.show(most)))
        }
        (_, value) => {
            let why = service.gap_in(figure).or(value.is_none().then(|| "no client of this run measures it".into()))?;
            Some(format!("expect.{key} cannot be checked, because {why}"))
        }
    };
    all.into_iter().filter_map(missed).collect()
}

impl Measured {
    fn observe(&mut self, entry: &Entry, counts: bool) {
        let node = NodeName::node_id(&entry.node.0);
        match &entry.what {
            What::NodeCrashed | What::PowerLost | What::NodePaused | What::NodeStopped { .. } => {
                self.down.extend(node);
                self.ended.extend(node.filter(|_| entry.what != What::NodePaused));
            }
            What::Witnessed(Event::BecameLeader { .. }) => self.ended.retain(|other| Some(*other) != node),
            What::NodeStarted | What::NodeResumed => {
                node.map(|node| self.down.remove(&node));
            }
            What::Witnessed(Event::PartitionChanged { partition, leader, leader_epoch, .. }) => {
                let known = self.leaders.get(partition).copied();
                if known.is_some_and(|(epoch, _)| *leader_epoch < epoch) {
                    return;
                }
                let is_new = known.is_some_and(|(epoch, _)| epoch < *leader_epoch);
                self.elections += u32::from(counts && is_new && leader.is_some());
                // A real cluster reports only its metadata.
                self.ended.retain(|other| !(is_new && Some(*other) == *leader && !self.down.contains(other)));
                self.leaders.insert(*partition, (*leader_epoch, *leader));
            }
            _ => {}
        }
    }

    /// Who has a living leader now, and who has not.
    fn look_at_the_clock(&mut self, now: Time, from: Time) {
        for (partition, (_, leader)) in &self.leaders {
            if leader.is_some_and(|leader| !self.down.contains(&leader) && !self.ended.contains(&leader)) {
                if let Some(since) = self.without.remove(partition).filter(|_| from <= now) {
                    self.failover = self.failover.max(now.since(since.max(from)));
                }
            } else {
                self.without.entry(*partition).or_insert(now);
            }
        }
    }

    fn end(&mut self, from: Time, to: Time) {
        for since in self.without.values() {
            self.failover = self.failover.max(to.since((*since).max(from)));
        }
    }
}

#[cfg(test)]
mod tests {
    use evidence::NodeName;
    use model::{PartitionEpoch, TopicId};

    use super::*;

    fn entry(seconds: u64, node: &str, what: What) -> Entry {
        Entry { index: 0, time: Time(seconds * 1_000_000_000), node: NodeName(node.into()), what }
    }

    fn led(seconds: u64, leader: i32, epoch: i32) -> Entry {
        let event = Event::PartitionChanged {
            partition: PartitionId { topic: TopicId(7), index: 0 },
            leader: Some(BrokerId(leader)),
            leader_epoch: LeaderEpoch(epoch),
            partition_epoch: PartitionEpoch(epoch),
            in_sync: vec![BrokerId(leader)],
        };
        entry(seconds, "broker 3", What::Witnessed(event))
    }

    fn missed_bounds(expect: &Expect, entries: &[Entry]) -> Vec<String> {
        missed(expect, entries, Time(2_000_000_000), Time(30_000_000_000), 5)
    }

    #[test]
    fn a_failover_takes_from_the_leaders_death_to_the_next_leader() {
        let entries = [led(1, 1, 0), entry(5, "broker 1", What::NodeCrashed), led(9, 2, 1), led(10, 1, 0)];
        let within =
            |seconds| Expect { failover_at_most: Some(Span(Duration::from_secs(seconds))), ..Expect::default() };
        assert_eq!(missed_bounds(&within(4), &entries), Vec::<String>::new());
        assert_eq!(
            missed_bounds(&within(3), &entries),
            ["a partition had no live leader for 4s (expected: at most 3s)"]
        );
        let restarted = [&entries[..2], &[entry(6, "broker 1", What::NodeStarted)], &entries[2..]].concat();
        assert_eq!(missed_bounds(&within(3), &restarted), missed_bounds(&within(3), &entries));
        let never = &entries[..2];
        assert_eq!(
            missed_bounds(&within(20), never),
            ["a partition had no live leader for 25s (expected: at most 20s)"]
        );
    }

    #[test]
    fn an_election_counts_once_and_only_during_the_workload() {
        let entries = [led(0, 1, 0), led(1, 2, 1), led(3, 1, 2), led(3, 1, 2), led(4, 2, 1), led(5, 3, 3)];
        let at_most = |most| Expect { elections_at_most: Some(most), ..Expect::default() };
        assert_eq!(missed_bounds(&at_most(2), &entries), Vec::<String>::new());
        assert_eq!(missed_bounds(&at_most(1), &entries), ["there were 2 leader elections (expected: at most 1)"]);
    }

    #[test]
    fn records_that_consumers_missed_are_reported_only_against_a_bound() {
        let records = || Records { unread: [1, 2].into(), out_of_order: [2].into(), ..Records::default() };
        let missed_with = |unread_at_most, out_of_order_at_most| {
            let expect = Expect { unread_at_most, out_of_order_at_most, ..Expect::default() };
            missed_by_consumers(&expect, records)
        };
        assert_eq!(missed_with(None, None), Vec::<String>::new());
        assert_eq!(missed_with(Some(2), Some(0)), ["records read out of order: 1 (expected: at most 0)"]);
        assert_eq!(missed_with(Some(1), None), ["acknowledged records that no consumer read: 2 (expected: at most 1)"]);
    }

    #[test]
    fn a_record_counts_as_read_again_from_another_offset_too() {
        let records = || Records { read_again: [1, 2].into(), written_twice: [2, 3].into(), ..Records::default() };
        let missed = missed_by_consumers(&Expect { read_again_at_most: Some(2), ..Expect::default() }, records);
        assert_eq!(missed, ["records read more than once: 3 (expected: at most 2)"]);
    }

    #[test]
    fn too_few_acknowledged_records_are_reported() {
        let at_least = |least| Expect { acknowledged_at_least: Some(least), ..Expect::default() };
        assert_eq!(missed_bounds(&at_least(5), &[]), Vec::<String>::new());
        assert_eq!(missed_bounds(&at_least(6), &[]), ["records acknowledged: 5 (expected: at least 6)"]);
    }
}
