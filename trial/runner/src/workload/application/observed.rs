//! The user's invariants, and what they see of a finished run.

use std::panic::{AssertUnwindSafe, catch_unwind};

use client::StoredRecord;
use evidence::{Annotation, Entry, NodeName};
use invariants::{Outcome, Verdict};
use model::Time;
use serde::de::DeserializeOwned;

use super::UserCode;
use crate::workload::tasks::FinalRecords;

/// The events that applications emitted in a run, and the records that its topics had at the end.
pub struct Observed<'a> {
    trace: &'a [Entry],
    records: &'a FinalRecords,
}

/// An event of an application.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Emitted<T> {
    /// What was passed to [`Context::emit`](super::Context::emit).
    pub event: T,
    /// The instance that emitted it, such as `billing` or `billing.2`.
    pub application: String,
    /// Simulated time since the start of the run, which no clock fault changes.
    pub time: Time,
    /// Its number in the trace, which orders events of all types.
    pub index: u64,
}

pub(super) fn kind_of<T>() -> &'static str {
    match std::any::type_name::<T>().trim_start_matches('&') {
        // A literal is read back as a `String`.
        "str" => std::any::type_name::<String>(),
        name => name,
    }
}

impl Observed<'_> {
    /// The events of type `T`, in the order in which they were emitted. The type must be exact: `emit(5)` is an `i32`.
    ///
    /// # Panics
    /// If `T` cannot read the JSON that it wrote.
    pub fn events<T: DeserializeOwned>(&self) -> impl Iterator<Item = Emitted<T>> {
        self.trace.iter().filter_map(|entry| match entry.what.annotation()? {
            Annotation::Emitted { kind, json } if kind == kind_of::<T>() => Some(Emitted {
                event: serde_json::from_str(&json).unwrap_or_else(|error| panic!("cannot read {kind}: {error}")),
                application: entry.node.0.trim_start_matches(NodeName::APPLICATION).into(),
                time: entry.time,
                index: entry.index,
            }),
            _ => None,
        })
    }

    /// What a `read_committed` consumer gets of a topic, each record with its partition. Records that retention or
    /// compaction has removed are not among them.
    ///
    /// # Panics
    /// If the scenario has no such topic, so that a misspelled name cannot pass for an empty topic.
    pub fn records(&self, topic: &str) -> impl Iterator<Item = (i32, &StoredRecord)> {
        let mut partitions = self.records.iter().filter(move |(partition, _)| *partition.topic == *topic).peekable();
        assert!(partitions.peek().is_some(), "there is no topic {topic:?}; declare it under [[topics]]");
        partitions.flat_map(|(partition, records)| records.iter().map(|record| (partition.partition, record)))
    }
}

impl UserCode {
    /// A run without `records` ended early, and has failed for that reason.
    pub(crate) fn judge(&self, trace: &[Entry], records: Option<&FinalRecords>) -> impl Iterator<Item = Verdict> {
        self.invariants.iter().map(move |(name, check)| {
            let result = records.map(|records| catch_unwind(AssertUnwindSafe(|| check(&Observed { trace, records }))));
            let (outcome, detail) = match result {
                None => (Outcome::Unknown, "the run ended early".into()),
                Some(Ok(Ok(()))) => (Outcome::Kept, String::new()),
                Some(Ok(Err(why))) => (Outcome::Broken, why),
                Some(Err(panic)) => (Outcome::Broken, sim::panic_message(&*panic)),
            };
            Verdict { promise: name, outcome, detail, at: None }
        })
    }
}
