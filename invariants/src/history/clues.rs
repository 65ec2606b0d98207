//! What the anomalies of a history say about their causes.

use evidence::{Action, History, Key, Operation, Outcome};
use model::Offset;

use super::anomaly::Anomaly;
use super::case::Case;
use crate::Clue;

/// An anomaly, and the indexes of the lines that show it, in order.
pub(super) struct Sighting {
    pub(super) anomaly: Anomaly,
    pub(super) key: Key,
    pub(super) offset: Option<Offset>,
    pub(super) lines: Vec<u64>,
}

impl Case<'_> {
    /// A clue for each violated invariant. `history` is what the table was made of.
    pub(crate) fn clues(&self, history: &History) -> Vec<(&'static str, Clue)> {
        self.earliest.iter().filter_map(|(invariant, sighting)| Some((*invariant, sighting.clue(history)?))).collect()
    }
}

impl Sighting {
    fn clue(&self, history: &History) -> Option<Clue> {
        let lines: Vec<&Operation> =
            history.operations.iter().filter(|line| self.lines.binary_search(&line.index).is_ok()).collect();
        let (key, first, last) = (self.key.clone(), lines.first()?, lines.last()?);
        let seen = last.time?;
        Some(match (self.anomaly, self.offset, &last.action) {
            (Anomaly::LostWrite | Anomaly::Unseen, offset, _) => Clue::Lost { key, offset: offset?, node: None },
            (Anomaly::DoubleOwnership, _, Action::Assigned(member)) => {
                Clue::Assignment { group: Some(member.group.to_string()), seen }
            }
            (Anomaly::DoubleOwnership, _, Action::Commit(offsets)) => {
                let reassigned = lines.iter().rfind(|line| matches!(line.action, Action::Assigned(_)))?.time?;
                Clue::StaleCommit {
                    group: offsets.group.to_string(),
                    assigned: first.time?,
                    reassigned,
                    committed: seen,
                }
            }
            (Anomaly::CommitRegression | Anomaly::AbortedCommit, _, Action::Committed(offsets)) => {
                Clue::CommittedOffset { group: offsets.group.to_string(), key, seen }
            }
            (Anomaly::ResultTwice, ..) => {
                let began = lines.iter().rfind(|line| line.outcome == Outcome::Invoke)?;
                let earlier = history.operations.iter().take_while(|line| line.index < began.index);
                let resumed = earlier
                    .filter(|line| matches!(&line.action, Action::Assigned(member) if member.keys.contains(&key)));
                Clue::Reprocessed { resumed: resumed.last()?.time? }
            }
            (Anomaly::DeletedRead, ..) => Clue::Undeleted {
                confirmed: lines.iter().rfind(|line| matches!(line.action, Action::Delete(_)))?.time?,
            },
            (Anomaly::AbortedRead { .. }, ..) => {
                Clue::Response(lines.iter().find(|line| matches!(line.action, Action::Poll(_))).unwrap_or(last).time?)
            }
            (Anomaly::NonmonotonicPoll { .. } | Anomaly::IntNonmonotonicPoll, ..) | (_, None, _) => {
                Clue::Response(seen)
            }
            (_, Some(offset), _) => Clue::Record { key, offset, seen },
        })
    }
}
