//! Judges the logs of a real cluster by the read at the end of the run. In a simulated run the trace shows all of this.
//!
//! A history alone excuses a record that a consumer had read before it was lost, and one below the log start offset.

use evidence::{Action, Annotation, Entry, History, Key, MicroOperation, NodeName, Operation, Process, Table};
use invariants::Outcome;
use invariants::internal::{Figures, RECORDS_SURVIVE};
use model::sorted::{SortedMap, SortedSet};
use reports::Run;
use scenarios::{Change, Scenario};

use super::records::Records;

/// Adds the acknowledged records that are gone, and log start offsets that moved without a reason.
pub(crate) fn judge(run: &mut Run, history: &History, last_reader: Option<u64>) {
    run.missed.extend(unexplained_deletion(&run.scenario, history));
    // No goal is checked, so nothing else would fail a run on a machine that is far too slow.
    if lacks_acknowledgements(&run.scenario, history) {
        run.missed.push("no record of the producers was acknowledged, so the run shows nothing".into());
    }
    let records = last_reader.map(|reader| missing(&run.scenario, history, reader)).unwrap_or_default();
    let count: u64 = records.values().sum();
    if count == 0 {
        return;
    }
    if let Some(&Entry { index, time, .. }) = run.entries.last() {
        let records = records.into_iter().map(|(key, count)| (key.to_string(), count)).collect();
        let (node, what) = (NodeName("world".into()), Annotation::Missing { records }.into());
        run.entries.push(Entry { index: index + 1, time, node, what });
    }
    // The ledger has judged those that cannot have been deleted, each by its own producer's settings.
    let losses = Figures::of(history).lost.into_iter().filter(|loss| loss.was_acknowledged);
    let is_judged = count <= losses.map(|loss| loss.records).sum();
    let is_allowed =
        is_judged || Table::of(history).is_ok_and(|table| invariants::impact(&table).loss_allowed_by.is_some());
    if let Some(verdict) = run.verdicts.iter_mut().find(|verdict| verdict.promise == RECORDS_SURVIVE) {
        verdict.outcome = verdict.outcome.max(if is_allowed { Outcome::Allowed } else { Outcome::Broken });
        verdict.detail = format!("the final read lacks {count} of them");
    }
}

/// The history has nothing of a topic that was deleted or created again.
fn lacks_acknowledgements(scenario: &Scenario, history: &History) -> bool {
    let is_lost = |topic: &str| scenario.changes.iter().any(|one| one.loses_topic() && one.topic() == Some(topic));
    scenario.producers.iter().any(|producer| !is_lost(&producer.topic))
        && Records::of(history, &[], &[], None).acknowledged.is_empty()
}

fn missing(scenario: &Scenario, history: &History, reader: u64) -> SortedMap<Key, u64> {
    let (mut offsets, mut values) = (SortedSet::new(), SortedSet::new());
    let reads = successful(history).filter(|operation| operation.process == Process::Number(reader));
    for step in reads.flat_map(|operation| operation.action.micro_operations()) {
        let MicroOperation::Polled(polled) = step else { continue };
        for (key, (offset, value)) in polled.iter().flat_map(|(key, records)| records.iter().map(move |one| (key, one)))
        {
            offsets.insert((key, *offset));
            values.insert((key, value));
        }
    }
    let ends: SortedMap<&Key, i64> = lookups(history).map(|(key, (_, end))| (key, *end)).collect();
    let mut missing = SortedMap::new();
    for step in successful(history).flat_map(|operation| operation.action.micro_operations()) {
        let MicroOperation::Send { key, value, offset: Some(offset) } = step else { continue };
        let Some(end) = ends.get(key).filter(|_| !values.contains(&(key, value))) else { continue };
        let may_be_deleted = offset < end && !offsets.contains(&(key, *offset)) && may_shrink(scenario, key);
        if !may_be_deleted {
            *missing.entry(key.clone()).or_default() += 1;
        }
    }
    missing
}

fn unexplained_deletion(scenario: &Scenario, history: &History) -> Option<String> {
    let (key, (start, _)) = lookups(history).find(|(key, (start, _))| 0 < *start && !may_shrink(scenario, key))?;
    Some(format!("{key} starts at offset {start}, although nothing was to delete its records"))
}

fn may_shrink(scenario: &Scenario, key: &Key) -> bool {
    let topic = key.parts().0;
    let is_reason =
        |change: &Change| change.topic() == Some(topic) && (change.deletes_records() || change.loses_topic());
    scenario.cluster.config.keys().any(|key| key.starts_with("log.retention."))
        || scenario.changes.iter().any(is_reason)
}

/// The start and end offsets that clients have looked up, in order.
fn lookups(history: &History) -> impl Iterator<Item = (&Key, &(i64, i64))> {
    let offsets = successful(history).filter_map(|operation| match &operation.action {
        Action::End(offsets) => Some(offsets),
        _ => None,
    });
    offsets.flatten()
}

fn successful(history: &History) -> impl Iterator<Item = &Operation> {
    history.operations.iter().filter(|operation| operation.outcome == evidence::Outcome::Ok)
}

#[cfg(test)]
mod tests {
    use evidence::{Claims, Recorder, Value};
    use model::Time;

    use super::*;

    const DELETION: &str = "changes = [{ at = '1s', delete_records = 'orders' }]";

    fn scenario(rest: &str) -> Scenario {
        let head = "title = 'T'\nteaches = 'T'\ntopics = [{ name = 'orders' }]\nproducers = [{ topic = 'orders' }]";
        Scenario::parse("test", &format!("{head}\n{rest}")).unwrap()
    }

    /// The values 10 to 13 are acknowledged at the offsets 0 to 3. Returns the process that then reads `log`.
    fn history(range: (i64, i64), log: &[(i64, i64)]) -> (History, u64) {
        let (recorder, key) = (Recorder::new(Claims::default()), Key::new("orders", 0));
        let (producer, reader) = (recorder.process(), recorder.process());
        let record = |process, action: Action| {
            recorder.invoke(Time::ZERO, process, action.clone());
            recorder.ok(Time::ZERO, process, action);
        };
        (0..4).for_each(|offset| record(producer, Action::Send(vec![MicroOperation::sent(&key, offset, 10 + offset)])));
        record(reader, Action::End([(key.clone(), range)].into()));
        let log = log.iter().map(|(offset, value)| (*offset, Value::Integer(*value))).collect();
        record(reader, Action::Poll(vec![MicroOperation::Polled([(key, log)].into())]));
        (recorder.into_history(), reader)
    }

    #[test]
    fn a_record_is_missing_if_truncated_replaced_or_in_a_gap_that_no_deletion_explains() {
        let count =
            |rest, (history, reader): (History, u64)| missing(&scenario(rest), &history, reader).values().sum::<u64>();
        assert_eq!(count("", history((0, 4), &[(0, 10), (1, 11), (2, 12), (3, 13)])), 0);
        assert_eq!(count("", history((1, 3), &[(1, 11), (2, 99)])), 3);
        assert_eq!(count(DELETION, history((1, 3), &[(1, 11), (2, 99)])), 2);
    }

    #[test]
    fn a_run_needs_an_acknowledgement_unless_its_topic_is_created_again() {
        let empty = Recorder::new(Claims::default()).into_history();
        assert!(lacks_acknowledgements(&scenario(""), &empty));
        assert!(!lacks_acknowledgements(&scenario("changes = [{ at = '1s', remake_topic = 'orders' }]"), &empty));
    }

    #[test]
    fn a_log_start_offset_needs_a_reason_to_move() {
        let (history, _) = history((4, 4), &[]);
        let found = unexplained_deletion(&scenario(""), &history).unwrap();
        assert_eq!(found, "orders/0 starts at offset 4, although nothing was to delete its records");
        assert_eq!(unexplained_deletion(&scenario(DELETION), &history), None);
    }
}
