//! The history of a run in which a backup was restored.
//!
//! A restore discards what was written after the backup, and the offsets are used again. Exactly those records are
//! removed from the history, so the rest is judged as strictly as any other: records acknowledged before the backup or
//! sent after the restore must survive, and consumers that kept running must not skip any of them.

use std::collections::{BTreeMap, BTreeSet};

use model::Time;

use super::{Action, History, Key, MicroOperation, Outcome, Value};

impl History {
    /// Removes, from sends and polls, every record sent before `restored` and not acknowledged before `backup`.
    pub fn forget_rolled_back(&mut self, backup: Time, restored: Time) {
        let mut discarded: BTreeSet<(Key, Value)> = BTreeSet::new();
        let mut kept: BTreeMap<(Key, Value), i64> = BTreeMap::new();
        for operation in &self.operations {
            let Some(time) = operation.time else { continue };
            for micro in operation.action.micro_operations() {
                let MicroOperation::Send { key, value, offset } = micro else { continue };
                let record = (key.clone(), value.clone());
                if operation.outcome == Outcome::Invoke && time <= restored {
                    discarded.insert(record);
                } else if operation.outcome == Outcome::Ok && time < backup {
                    discarded.remove(&record);
                    kept.extend(offset.map(|offset| (record, offset)));
                }
            }
        }
        // Without idempotence, a delayed retry may have written a second copy after the backup.
        let may_duplicate = !self.claims.idempotent;
        self.operations.retain_mut(|operation| {
            let (Action::Send(micro) | Action::Poll(micro)) = &mut operation.action else { return true };
            micro.retain_mut(|one| match one {
                MicroOperation::Send { key, value, .. } => !discarded.contains(&(key.clone(), value.clone())),
                MicroOperation::Poll => true,
                MicroOperation::Polled(records) => {
                    for (key, records) in records.iter_mut() {
                        records.retain(|(offset, value)| {
                            let record = (key.clone(), value.clone());
                            let is_copy = may_duplicate && kept.get(&record).is_some_and(|first| first < offset);
                            !is_copy && !discarded.contains(&record)
                        });
                    }
                    records.retain(|_, records| !records.is_empty());
                    true
                }
            });
            !micro.is_empty()
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Recorder;

    #[test]
    fn only_records_between_backup_and_restore_are_removed() {
        let (recorder, key) = (Recorder::default(), Key::new("orders", 0));
        // Value, offset, sent at, acknowledged at. The backup is taken at 10 and restored at 20.
        for (value, offset, sent, acknowledged) in [(1, 0, 1, 2), (2, 1, 9, 11), (3, 2, 12, 13), (4, 1, 21, 22)] {
            let process = recorder.process();
            recorder.invoke(Time(sent), process, Action::Send(vec![MicroOperation::send(&key, value)]));
            recorder.ok(Time(acknowledged), process, Action::Send(vec![MicroOperation::sent(&key, offset, value)]));
        }
        let polled = |records: &[(i64, i64)]| {
            let records = records.iter().map(|&(offset, value)| (offset, value.into())).collect();
            Action::Poll(vec![MicroOperation::Polled([(key.clone(), records)].into())])
        };
        let process = recorder.process();
        recorder.invoke(Time(23), process, Action::Poll(vec![MicroOperation::Poll]));
        recorder.ok(Time(24), process, polled(&[(0, 1), (1, 2), (2, 3), (1, 4)]));
        let mut history = recorder.into_history();
        history.forget_rolled_back(Time(10), Time(20));
        let times: Vec<u64> = history.operations.iter().map(|operation| operation.time.unwrap().0).collect();
        assert_eq!(times, [1, 2, 21, 22, 23, 24]);
        assert_eq!(history.operations[5].action, polled(&[(0, 1), (1, 4)]));
    }
}
