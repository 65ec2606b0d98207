//! The record that a failure is about, and its story from the ledger.

use evidence::audit::Audit;
use evidence::{History, Key, Table, What};
use invariants::Clue;
use invariants::internal::{Figures, Step};
use model::{Event, Offset, PartitionId};
use serde::Serialize;

use crate::run::Run;

/// A record of a large cluster has many more steps than explain it. JSON has all.
const STEPS_MAX: usize = 24;

#[derive(Clone, Debug, Serialize)]
pub struct Story {
    partition: String,
    offset: Offset,
    steps: Vec<Step>,
}

impl Story {
    /// `events` are those of the failure, the closest first. None if it concerns no record of the workload.
    pub fn of(
        run: &Run,
        history: &History,
        clue: Option<&Clue>,
        mut events: impl Iterator<Item = u64>,
    ) -> Option<Story> {
        let id = |key: &Key| {
            let (topic, _) = run.topics.iter().find(|(_, name)| *name == key.parts().0)?;
            Some(PartitionId { topic: *topic, index: key.parts().1? })
        };
        let lost = || {
            let loss = Figures::of(history).lost.into_iter().find(|loss| loss.allowed_by.is_none())?;
            Some((id(&loss.key)?, Offset(loss.election?.batches.first()?.1.start)))
        };
        let (partition, offset) = match clue {
            Some(Clue::Lost { key, offset, .. } | Clue::Record { key, offset, .. }) => (id(key)?, *offset),
            Some(Clue::CompactedAway { partition, offset }) => (*partition, *offset),
            _ => lost().or_else(|| {
                events.find_map(|event| subject(run, event).filter(|(id, _)| run.topics.contains_key(&id.topic)))
            })?,
        };
        let key = Key::new(run.topics.get(&partition.topic)?, partition.index);
        let steps = invariants::internal::story(&Table::of(history).ok()?, &run.entries, &key, partition, offset);
        (!steps.is_empty()).then(|| Story { partition: key.to_string(), offset, steps })
    }

    /// A label, a sentence, and the event that it is about.
    pub(super) fn rows(&self) -> impl Iterator<Item = (&'static str, String, Option<u64>)> {
        let steps = self.steps.iter().take(STEPS_MAX).map(|Step { time, event, what }| {
            let number = event.map_or(String::new(), |event| format!(" (event {event})"));
            ("", format!("{:.3} s: {what}{number}", time.seconds()), *event)
        });
        let more = (STEPS_MAX < self.steps.len()).then(|| ("", "--json has the further steps".into(), None));
        [("record", format!("offset {} of {}", self.offset, self.partition), None)].into_iter().chain(steps).chain(more)
    }

    pub fn text(&self) -> String {
        self.rows().map(|(label, line, _)| format!("{label:<11} {line}\n")).collect()
    }
}

/// The record that an event acts on, or the first one that it lacks.
fn subject(run: &Run, index: u64) -> Option<(PartitionId, Offset)> {
    let event = match &run.entry(index)?.what {
        What::Witnessed(event) => event,
        what => {
            let Audit::NotDurable { partition: id, .. } = Audit::of(what)? else { return None };
            let is_report =
                |what: &What| matches!(what, What::Witnessed(Event::Synced { partition, .. }) if *partition == id);
            let node = &run.entry(index)?.node;
            return subject(
                run,
                run.entries.iter().rfind(|one| one.index < index && one.node == *node && is_report(&one.what))?.index,
            );
        }
    };
    match *event {
        Event::Acked { partition, base, .. }
        | Event::Appended { partition, base, .. }
        | Event::ProducerAppended { partition, base, .. } => Some((partition, base)),
        Event::BecameLeader { partition, log_end: end, .. }
        | Event::Recovered { partition, log_end: end, .. }
        | Event::Truncated { partition, to: end, .. } => Some((partition, end)),
        Event::HighWatermarkAdvanced { partition, to, .. }
        | Event::LogStartAdvanced { partition, to, .. }
        | Event::FollowerCounted { partition, end: to, .. }
        | Event::Synced { partition, end: to } => Some((partition, Offset(to.0 - 1))),
        _ => None,
    }
}
