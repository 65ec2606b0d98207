//! The figures of each topic and of each group. `docs/ledger.md` defines them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use evidence::internal::{Note, ReaderCounts};
use evidence::{History, Table};
use model::Time;

use super::figures::Counter;
use super::reading::{Reader, Reading, Skip};
use super::{Figures, Wait};
use crate::history::{Case, judge};

/// What the producers of one topic got.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Writing {
    pub acknowledged: u64,
    pub failed: u64,
    pub duplicated: u64,
    pub reordered: u64,
    pub p99: Option<Duration>,
}

/// The figures of writers and readers, by name.
#[non_exhaustive]
pub struct Service {
    pub totals: Figures,
    pub topics: BTreeMap<String, Writing>,
    pub readers: BTreeMap<String, Reading>,
}

impl Service {
    /// `started` is when a group had formed. The wait for that is no outage.
    pub fn of(history: &History, table: &Table, started: &dyn Fn(&str) -> Option<Time>) -> Service {
        let case = judge(Case::new(table, &|_, _| None));
        let counter = Counter::new(&case);
        let written = counter.written();
        let reading =
            |reader: Reader<'_>| (reader.name.into(), counter.reading(&reader, &written, started(reader.name)));
        let mut service = Service {
            totals: Figures::counted(&counter, history),
            topics: counter.writing(),
            readers: Reader::all(table).map(reading).collect(),
        };
        table.notes.iter().for_each(|note| service.add_deleted_topic(note));
        service
    }

    fn add_deleted_topic(&mut self, note: &Note) {
        let Note::DeletedTopic { topic, acknowledged, failed, readers } = note else { return };
        let writing = Writing { acknowledged: *acknowledged, failed: *failed, ..Writing::default() };
        self.topics.insert(topic.clone(), writing);
        for counts in readers {
            let reading = self.readers.entry(counts.name.clone()).or_default();
            reading.consumed += counts.consumed;
            reading.duplicated += counts.read_twice;
            reading.skip(Skip::TopicDeleted, topic, counts.skipped);
            // These would leave out the deleted topic.
            if 0 < *acknowledged {
                (reading.without_reads, reading.p99, reading.peak_lag) = (None, None, None);
            }
        }
    }
}

/// Counts the records of a topic before it is taken out of the history.
pub fn deleted_topic(table: &Table, topic: &str) -> Note {
    let case = Case::new(table, &|_, _| None);
    let counter = Counter::new(&case);
    let sends = || counter.sends().filter(|(_, sent)| counter.topic(sent.record) == topic);
    let acknowledged = || sends().filter(|(row, sent)| counter.is_acknowledged(row, *sent));
    // Consumers only read to the end if the run gets that far.
    let is_complete = table.notes.iter().any(|note| matches!(note, Note::FinalRead { .. }));
    let counts = |reader: Reader<'_>| {
        let deliveries = counter.deliveries_to(&reader);
        let each = || sends().map(|(_, sent)| u64::from(deliveries[sent.record as usize]));
        let skipped = acknowledged().filter(|(_, sent)| is_complete && deliveries[sent.record as usize] == 0);
        ReaderCounts {
            name: reader.name.into(),
            consumed: each().sum(),
            skipped: skipped.count() as u64,
            read_twice: each().filter(|count| 1 < *count).count() as u64,
        }
    };
    Note::DeletedTopic {
        topic: topic.into(),
        acknowledged: acknowledged().count() as u64,
        failed: sends().filter(|(row, sent)| counter.has_failed(row, *sent)).count() as u64,
        readers: Reader::all(table).filter(|reader| reader.topics.contains(topic)).map(counts).collect(),
    }
}

impl<'a> Counter<'a> {
    pub(super) fn topic(&self, record: u32) -> &'a str {
        let key = self.table.keys.get(self.table.records.key(record));
        key.rsplit_once('/').map_or(key, |(topic, _)| topic)
    }

    fn writing(&self) -> BTreeMap<String, Writing> {
        let mut topics: BTreeMap<&str, Writing> = BTreeMap::new();
        let duplicated = self.case.duplicated.iter().map(|(record, _)| record).chain(&self.duplicated_by_retry);
        let duplicated: BTreeSet<u32> = duplicated.copied().collect();
        let reordered: BTreeSet<u32> = self.case.reordered.iter().copied().collect();
        for (row, sent) in self.sends() {
            let topic = topics.entry(self.topic(sent.record)).or_default();
            topic.acknowledged += u64::from(self.is_acknowledged(row, sent));
            topic.failed += u64::from(self.has_failed(row, sent));
            topic.duplicated += u64::from(duplicated.contains(&sent.record));
            topic.reordered += u64::from(reordered.contains(&sent.record));
        }
        for (name, waits) in self.waits(|record| self.topic(record)) {
            topics.entry(name).and_modify(|topic| topic.p99 = Wait::percentile(&waits, 99));
        }
        topics.into_iter().map(|(name, topic)| (name.into(), topic)).collect()
    }
}
