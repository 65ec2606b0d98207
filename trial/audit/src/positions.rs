//! How far each partition has been written, fetched and committed. The tap keeps this current, so that a test can
//! look at it often without reading all the traffic again.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use model::Time;
use model::sorted::{SortedMap, SortedSet};

use crate::findings::client_bugs::Software;
use crate::new_topics::Lookups;
use crate::state_topics::OwnTopic;
use crate::traffic::{Partition, Traffic};

/// Longer than the default commit interval of any common client. That of Kafka Streams is 30 s.
pub(crate) const COMMIT_INTERVAL_MAX: Duration = Duration::from_secs(35);

#[derive(Debug, Default)]
pub(crate) struct Positions {
    /// The offset after the last record that is known to be committed.
    pub(crate) ends: SortedMap<Partition, i64>,
    /// The partitions that the feed has written to.
    pub(crate) fed: SortedSet<Partition>,
    pub(crate) written: SortedMap<Partition, Written>,
    /// By process: from its first fetch offset to the highest offset that it has reached.
    pub(crate) fetched: SortedMap<Partition, SortedMap<u32, Range<i64>>>,
    /// The groups that have been assigned a partition, or have committed an offset for it.
    pub(crate) readers: SortedMap<Partition, SortedMap<Arc<str>, Reader>>,
    /// The groups that have committed any offset.
    pub(crate) committing: SortedSet<Arc<str>>,
    /// When the application first fetched a record.
    pub(crate) first_input: Option<Time>,
    /// When it last fetched a record, or had one accepted.
    pub(crate) last_work: Option<Time>,
    /// By process: when it last fetched a record, and when it last had an output or a new offset committed.
    pub(crate) last_inputs: SortedMap<u32, Time>,
    pub(crate) last_results: SortedMap<u32, Time>,
    /// Some producer waits for its responses.
    pub(crate) has_acks: bool,
    /// The topics that were written without waiting for the followers.
    pub(crate) weakly_acked: BTreeSet<Arc<str>>,
    /// That of the last Produce.
    pub(crate) request_timeout: Option<Duration>,
    /// That of the last member that joined a group.
    pub(crate) session_timeout: Option<Duration>,
    /// The last one that each process has initialized.
    pub(crate) transactional_ids: SortedMap<u32, Arc<str>>,
    /// The longest rebalance timeout of a group member.
    pub(crate) poll_interval: Option<Duration>,
    /// The indexes of the JoinGroup and SyncGroup exchanges.
    pub(crate) joins: Vec<usize>,
    /// The topics that the application has written to.
    pub(crate) own_topics: SortedMap<Arc<str>, OwnTopic>,
    /// By client.
    pub(crate) lookups: SortedMap<usize, Lookups>,
    pub(crate) software: SortedMap<usize, Software>,
}

/// What the application has sent to a partition.
#[derive(Debug)]
pub(crate) struct Written {
    pub(crate) records: usize,
    pub(crate) last: Time,
}

/// One group on one partition.
#[derive(Debug)]
pub(crate) struct Reader {
    since: Time,
    pub(crate) processes: SortedSet<u32>,
    /// Where the partition ended when it was last assigned to a member.
    pub(crate) assigned_end: i64,
    /// It has committed past a record that was written after that.
    pub(crate) follows: bool,
    pub(crate) committed: Option<i64>,
    /// When `committed` last changed, before the application was told to stop.
    pub(crate) advanced: Option<Time>,
    /// The highest offset that it has committed, and since when.
    pub(crate) highest: Option<(i64, Time)>,
}

impl Traffic {
    pub(crate) fn note_end(&mut self, partition: &Partition, end: i64) {
        let known = self.positions.ends.entry(partition.clone()).or_default();
        *known = end.max(*known);
    }

    pub(crate) fn note_fetch(&mut self, client: usize, partition: &Partition, offsets: Range<i64>, now: Time) {
        if !offsets.is_empty() {
            self.positions.first_input.get_or_insert(now);
            self.positions.last_work = Some(now);
            self.positions.last_inputs.insert(self.clients[client].process, now);
        }
        let by_process = self.positions.fetched.entry(partition.clone()).or_default();
        let known = by_process.entry(self.clients[client].process).or_insert(offsets.clone());
        known.end = known.end.max(offsets.end);
    }

    /// Whether the application has had an output or a new offset committed.
    pub fn has_results(&self) -> bool {
        !self.positions.last_results.is_empty()
    }

    pub(crate) fn note_result(&mut self, client: usize, now: Time) {
        self.positions.last_results.insert(self.clients[client].process, now);
    }

    pub(crate) fn note_reader(
        &mut self,
        client: usize,
        group: &Arc<str>,
        partition: &Partition,
        now: Time,
    ) -> &mut Reader {
        let new = Reader {
            since: now,
            processes: SortedSet::new(),
            assigned_end: 0,
            follows: false,
            committed: None,
            advanced: None,
            highest: None,
        };
        let reader = self.positions.readers.entry(partition.clone()).or_default().entry(group.clone()).or_insert(new);
        reader.processes.insert(self.clients[client].process);
        reader
    }

    pub(crate) fn note_assigned(&mut self, client: usize, group: &Arc<str>, partition: &Partition, now: Time) {
        let end = self.positions.ends.get(partition).copied();
        self.note_reader(client, group, partition, now).assigned_end = end.unwrap_or(0);
    }

    /// The commit with this index has succeeded, and so has its transaction if it has one.
    pub(crate) fn note_commit(&mut self, index: usize, now: Time) {
        let (commit, is_running) = (&self.commits[index], self.ended.is_none());
        let (client, group) = (commit.client, commit.group.clone());
        for (partition, offset) in commit.offsets.clone() {
            let reader = self.note_reader(client, &group, &partition, now);
            reader.follows |= reader.assigned_end < offset;
            reader.highest = reader.highest.filter(|(highest, _)| offset <= *highest).or(Some((offset, now)));
            if reader.committed.replace(offset) != Some(offset) && is_running {
                reader.advanced = Some(now);
                self.note_result(client, now);
            }
        }
        self.positions.committing.insert(group);
    }

    /// The groups that are to read a partition. A group whose processes had all ended before another one began to read
    /// it has been replaced, as when each start has a new group id.
    pub(crate) fn readers(&self, partition: &Partition) -> Vec<(&Arc<str>, &Reader)> {
        let Some(all) = self.positions.readers.get(partition) else { return Vec::new() };
        let newest = all.values().map(|reader| reader.since).max();
        let is_replaced = |reader: &Reader| {
            reader.processes.iter().all(|process| self.gone_since(*process).is_some_and(|gone| Some(gone) < newest))
        };
        let is_judged =
            |group: &str| !self.deleted_groups.contains(group) && !self.deleted_topics.contains(&partition.topic);
        all.iter().filter(|(group, reader)| is_judged(group) && !is_replaced(reader)).collect()
    }

    /// Whether a process of the group has exited because its work was done. It may have read only what it needed.
    pub(crate) fn has_finished(&self, reader: &Reader) -> bool {
        !reader.processes.is_disjoint(&self.finished)
    }

    /// The offset below which a partition has no more work for a group.
    pub(crate) fn processed(&self, group: &str, partition: &Partition, committed: Option<i64>, now: Time) -> i64 {
        let is_state = self.looks_like_state(group, &partition.topic, now);
        if is_state { i64::MAX } else { self.consumed(group, partition, committed, now) }
    }

    /// The offset below which a group has consumed a partition, if it has `committed` that offset. A group that
    /// has worked for long without any commit keeps its offsets elsewhere, so what it has fetched counts.
    pub(crate) fn consumed(&self, group: &str, partition: &Partition, committed: Option<i64>, now: Time) -> i64 {
        let processes = self.positions.readers.get(partition).and_then(|all| all.get(group)).map(|one| &one.processes);
        let fetched = self.positions.fetched.get(partition).into_iter().flatten();
        let own = fetched.filter(|(process, _)| processes.is_some_and(|own| own.contains(process))).map(|(_, own)| own);
        let without_commit = match self.positions.committing.contains(group) || self.may_commit_yet(now) {
            true => own.map(|offsets| offsets.start).min(),
            false => own.map(|offsets| offsets.end).max(),
        };
        committed.or(without_commit).unwrap_or(0)
    }

    /// Whether the application has had input for so short a time that its first commit or output may still come.
    pub(crate) fn may_commit_yet(&self, now: Time) -> bool {
        let is_consumer = !self.positions.fetched.is_empty();
        is_consumer && self.positions.first_input.is_none_or(|first| now < first + COMMIT_INTERVAL_MAX)
    }

    /// The groups that have read a partition, or been assigned one.
    pub fn reading_groups(&self) -> BTreeSet<Arc<str>> {
        self.positions.readers.values().flat_map(SortedMap::keys).cloned().collect()
    }

    /// The latest one of each process, the newest process first.
    pub fn transactional_ids(&self) -> impl Iterator<Item = &Arc<str>> {
        self.positions.transactional_ids.values().rev()
    }

    /// The highest offset of a partition that one of these processes has reached.
    pub(crate) fn fetched_by(&self, partition: &Partition, counts: impl Fn(u32) -> bool) -> i64 {
        let fetched = self.positions.fetched.get(partition).into_iter().flatten();
        fetched.filter(|(process, _)| counts(**process)).map(|(_, offsets)| offsets.end).max().unwrap_or(0)
    }
}
