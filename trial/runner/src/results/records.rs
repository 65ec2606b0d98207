//! The outcome of a run's records, from its history: acknowledged, unread, duplicated, reread or read out of order.
//!
//! Only records of the scenario's producers count, and only what its consumers read: not the final read of the run.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use evidence::internal::Note;
use evidence::{Action, History, Key, MicroOperation, Outcome, Process, Value};
use model::Time;
use model::sorted::{SortedMap, SortedSet};

use super::Finished;
use crate::workload::producer::VALUES_MAX;

/// The records of a run by their numbers. No two have the same, and those of one producer rise.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Records {
    /// Those that producers were told are safe, and when.
    pub acknowledged: BTreeMap<i64, Time>,
    /// Of these, those that are not in the log any more when all is read in the end: lost, expired or compacted.
    pub gone: BTreeSet<i64>,
    /// And those that no consumer ever got.
    pub unread: BTreeSet<i64>,
    /// Those that a consumer found at a second offset too.
    pub written_twice: BTreeSet<i64>,
    /// Those of which a pipeline made more than one result, as all is read in the end.
    pub results_twice: BTreeSet<i64>,
    /// Those that a consumer, or its group, got again.
    pub read_again: BTreeSet<i64>,
    /// Those that a consumer got after one that the same producer had sent later.
    pub out_of_order: BTreeSet<i64>,
    /// The longest time in which producers asked and no record was acknowledged.
    pub silence: Duration,
}

impl Finished {
    /// What became of this run's records.
    pub fn records(&self) -> Records {
        Records::of(&self.history, &self.history.notes(), &self.consumers, self.last_reader)
    }
}

impl Records {
    /// `consumers`: for each consumer, or group of them, the processes of the history that it was. `last_reader`: the
    /// process that read everything in the end, if one did.
    pub(crate) fn of(
        history: &History,
        notes: &[Note],
        consumers: &[SortedSet<u64>],
        last_reader: Option<u64>,
    ) -> Records {
        let mut records = Records::default();
        let mut readers: Vec<Reader> = consumers.iter().map(|_| Reader::default()).collect();
        let (mut since, mut last) = (None, Reader::default());
        for line in &history.operations {
            let is_ok = line.outcome == Outcome::Ok;
            match &line.action {
                Action::Send(steps) => {
                    let sent: Vec<i64> = steps.iter().filter_map(sent).collect();
                    let Some(now) = line.time.filter(|_| !sent.is_empty()) else { continue };
                    records.silence = records.silence.max(now.since(*since.get_or_insert(now)));
                    if is_ok {
                        since = Some(now);
                        records.acknowledged.extend(sent.into_iter().map(|number| (number, now)));
                    }
                }
                Action::Poll(steps) if is_ok => {
                    let Process::Number(process) = line.process else { continue };
                    if Some(process) == last_reader {
                        // What it finds twice or in another order says nothing of the consumers.
                        steps.iter().for_each(|step| last.take(process, step, &mut Records::default()));
                    }
                    let reader = consumers.iter().position(|processes| processes.contains(&process));
                    let Some(reader) = reader.and_then(|place| readers.get_mut(place)) else { continue };
                    steps.iter().for_each(|step| reader.take(process, step, &mut records));
                }
                _ => {}
            }
        }
        let twice = last.results.iter().filter(|(_, results)| 1 < results.len());
        let twice: SortedSet<&(Key, i64)> = twice.map(|((_, of), _)| of).collect();
        let is_source = |(_, places): &(&i64, &SortedSet<(Key, i64)>)| places.iter().any(|place| twice.contains(place));
        records.results_twice = last.places.iter().filter(is_source).map(|(number, _)| *number).collect();
        let mut shared = SortedSet::<&i64>::new();
        for note in notes {
            if let Note::Delivered { values, .. } = note {
                shared.extend(values.iter().flatten());
            }
        }
        let is_unread = |number: &&i64| {
            readers.iter().all(|reader| !reader.places.contains_key(*number)) && !shared.contains(number)
        };
        records.unread = records.acknowledged.keys().filter(is_unread).copied().collect();
        if last_reader.is_some() {
            let is_gone = |number: &&i64| !last.places.contains_key(*number);
            records.gone = records.acknowledged.keys().filter(is_gone).copied().collect();
        }
        records
    }
}

fn sent(step: &MicroOperation) -> Option<i64> {
    match step {
        MicroOperation::Send { value, .. } => number(value),
        MicroOperation::Poll | MicroOperation::Polled(_) => None,
    }
}

/// The number of a record that a producer of the scenario sent: probes of the run have lower ones.
fn number(value: &Value) -> Option<i64> {
    match value {
        Value::Integer(number) if VALUES_MAX <= *number => Some(*number),
        _ => None,
    }
}

/// The pipeline that made it, and of what.
fn result_of(value: &Value) -> Option<(String, (Key, i64))> {
    let Value::Json(text) = value else { return None };
    let made: serde_json::Value = serde_json::from_str(text).ok()?;
    Some((made["by"].as_str()?.into(), (made["of"][0].as_str()?.into(), made["of"][1].as_i64()?)))
}

/// A consumer, or a group.
#[derive(Default)]
struct Reader {
    /// Where it found each record.
    places: SortedMap<i64, SortedSet<(Key, i64)>>,
    /// By process and producer: the highest number so far.
    highest: SortedMap<(u64, i64), i64>,
    /// By pipeline and what they are of: the results that it found.
    results: SortedMap<(String, (Key, i64)), SortedSet<Value>>,
}

impl Reader {
    fn take(&mut self, process: u64, step: &MicroOperation, records: &mut Records) {
        let MicroOperation::Polled(polled) = step else { return };
        for (key, list) in polled {
            for (offset, value) in list {
                if let Some(of) = result_of(value) {
                    self.results.entry(of).or_default().insert(value.clone());
                }
                let Some(number) = number(value) else { continue };
                let places = self.places.entry(number).or_default();
                let is_first = places.is_empty();
                if !places.insert((key.clone(), *offset)) {
                    records.read_again.insert(number);
                } else if !is_first {
                    records.written_twice.insert(number);
                }
                let highest = self.highest.entry((process, number / VALUES_MAX)).or_insert(number);
                if is_first && number < *highest {
                    records.out_of_order.insert(number);
                }
                *highest = number.max(*highest);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use evidence::Recorder;

    use super::*;

    #[test]
    fn the_outcome_of_each_record_is_derived_from_the_history() {
        let recorder = Recorder::new(Default::default());
        let key = Key::new("orders", 0);
        let [first, second, third] = [0, 1, 2].map(|count| VALUES_MAX + count);
        let at = |seconds: u64| Time(seconds * 1_000_000_000);
        let acknowledged = [(first, at(1)), (second, at(2)), (third, at(9))];
        for (offset, (number, time)) in (0..).zip(acknowledged) {
            recorder.invoke(time, 0, Action::Send(vec![MicroOperation::send(&key, number)]));
            recorder.ok(time, 0, Action::Send(vec![MicroOperation::sent(&key, offset, number)]));
        }
        let poll = |process, records: &[(i64, i64)]| {
            let records = records.iter().map(|(offset, value)| (*offset, Value::Integer(*value))).collect();
            let polled = MicroOperation::Polled([(key.clone(), records)].into());
            recorder.invoke(at(10), process, Action::Poll(vec![MicroOperation::Poll]));
            recorder.ok(at(10), process, Action::Poll(vec![polled]));
        };
        poll(1, &[(1, second), (0, first), (3, first)]);
        poll(2, &[(1, second), (4, 7)]);
        poll(3, &[(2, third)]);
        poll(4, &[(0, first)]);
        let expected = Records {
            acknowledged: acknowledged.into(),
            gone: [second, third].into(),
            unread: [third].into(),
            written_twice: [first].into(),
            results_twice: BTreeSet::new(),
            read_again: [second].into(),
            out_of_order: [first].into(),
            silence: Duration::from_secs(7),
        };
        assert_eq!(Records::of(&recorder.into_history(), &[], &[[1, 2].into()], Some(4)), expected);
    }
}
