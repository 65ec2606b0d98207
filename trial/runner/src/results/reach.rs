//! Reach points: what a run must have seen at least once to prove anything.

use evidence::history::{Detail, Kind, Row};
use evidence::{Entry, Harm, NodeName, OperatorStep, Outcome, Process, Table, What};
use model::sorted::{SortedMap, SortedSet};
use model::{Event, LogStartReason, PartitionId};
use scenarios::Reach;

use crate::view::Transition;

/// The points reached so far, counted from when the workload began.
#[derive(Debug, Default)]
pub(crate) struct Reached {
    counts: SortedMap<Reach, u64>,
    counting: bool,
    /// Clients that died and are not back yet.
    dead: SortedSet<NodeName>,
    /// The logs that each node has opened since its start.
    opened: SortedSet<(NodeName, PartitionId)>,
}

impl Reached {
    /// What came before was preparation.
    pub(crate) fn begin(&mut self) {
        self.counting = true;
    }

    pub(crate) fn note(&mut self, reach: Reach) {
        if self.counting {
            *self.counts.entry(reach).or_default() += 1;
        }
    }

    /// Takes a trace event, and what it changed in the cluster view.
    pub(crate) fn observe(&mut self, entry: &Entry, changes: &[Transition]) {
        for change in changes {
            self.note(match change {
                Transition::Leader => Reach::LeaderChanged,
                Transition::Offline => Reach::PartitionOffline,
                Transition::InSyncShrank => Reach::InSyncSetShrank,
                Transition::InSyncGrew => Reach::InSyncSetGrew,
                Transition::Controller => Reach::ControllerChanged,
            });
        }
        match &entry.what {
            What::NodeCrashed if is_client(&entry.node) => {
                self.dead.insert(entry.node.clone());
            }
            What::NodeStarted if self.dead.remove(&entry.node) => self.note(Reach::ClientReturned),
            What::NodeStarted => self.opened.retain(|(node, _)| *node != entry.node),
            What::NodeResumed if is_client(&entry.node) => self.note(Reach::ClientReturned),
            What::Witnessed(Event::BrokerFenced { .. }) => self.note(Reach::BrokerFenced),
            What::Witnessed(Event::MemoryUsed { waits: 1.., .. }) => self.note(Reach::WaitedForMemory),
            What::Witnessed(Event::Truncated { from, to, .. }) if to < from => self.note(Reach::LogTruncated),
            What::Witnessed(Event::Recovered { partition, cut_bytes, .. }) => {
                self.opened.insert((entry.node.clone(), *partition));
                self.note(Reach::LogRecovered);
                if *cut_bytes > 0 {
                    self.note(Reach::TornTailCut);
                }
            }
            // Recovery once cut such a log as torn, and released scenario files have that goal.
            What::Witnessed(Event::DamagedLogGivenUp { partition, .. })
                if !self.opened.contains(&(entry.node.clone(), *partition)) =>
            {
                self.note(Reach::TornTailCut)
            }
            What::Witnessed(Event::LogBegunAnew { .. }) => self.note(Reach::LogGivenUp),
            What::Witnessed(Event::LogStartAdvanced { reason, .. }) => self.note(match reason {
                LogStartReason::BehindLeader => Reach::LogBegunAnew,
                LogStartReason::Age { .. }
                | LogStartReason::Size { .. }
                | LogStartReason::Asked
                | LogStartReason::Leader => Reach::RecordsDeleted,
                LogStartReason::Snapshot => Reach::MetadataLogCut,
            }),
            What::Witnessed(Event::SnapshotTaken { .. }) => self.note(Reach::SnapshotTaken),
            What::Witnessed(Event::SnapshotInstalled { .. }) => self.note(Reach::SnapshotInstalled),
            What::Witnessed(Event::Compacted { .. }) => self.note(Reach::LogCompacted),
            What::Witnessed(Event::StorageFailed { .. } | Event::LogDamaged { .. }) => {
                self.note(Reach::DiskFailureNoticed);
            }
            What::Witnessed(Event::LogDirectoryFailed { .. }) => self.note(Reach::LogDirectoryFailed),
            What::NodeStopped { error: Some(_) } => self.note(Reach::NodeGaveUp),
            What::DiskHurt { harm, .. } => self.note(match harm {
                Harm::Rotted => Reach::BitRotted,
                Harm::Unreadable => Reach::SectorUnreadable,
                Harm::Lost => Reach::WriteLost,
                Harm::Misdirected => Reach::WriteMisdirected,
                Harm::MovedAway => Reach::LogMovedAway,
                Harm::Wiped => Reach::DiskWiped,
            }),
            What::Operator(OperatorStep::DiskPutBack { .. }) => self.note(Reach::DiskPutBack),
            What::Operator(OperatorStep::BackupRestored) => self.note(Reach::BackupRestored),
            What::Operator(OperatorStep::Done) => self.note(Reach::ProcedureDone),
            What::Operator(OperatorStep::Refused) => self.note(Reach::OperatorRefused),
            What::DiskMended => self.note(Reach::HarmUndone),
            _ => {}
        }
    }

    /// Adds what only the whole history shows. `last` is the process that read everything in the end, if it did, and
    /// `readers` the processes of each consumer that was to read everything too.
    pub(crate) fn judge_history(&mut self, history: &Table, last: Option<u64>, readers: &[SortedSet<u64>]) {
        for row in history.rows() {
            let is_failure = row.told.is_some() && matches!(row.outcome, Outcome::Fail | Outcome::Info);
            if row.kind == Kind::Send && is_failure {
                self.note(Reach::SendFailed);
            }
        }
        // A run that was cut short has lost nothing that it could know of.
        let Some(last) = last else { return };
        let in_the_end = read_by(history, &[last].into());
        let (safe, missing): (Vec<_>, Vec<_>) = acked(history).partition(|&(record, _)| in_the_end[record as usize]);
        let is_deleted = |&(record, offset): &(u32, i64)| {
            let holes = history.holes.get(&history.records.key(record));
            holes.is_some_and(|holes| holes.iter().any(|&(from, to)| (from..to).contains(&offset)))
        };
        for _ in missing.iter().filter(|missing| !is_deleted(missing)) {
            self.note(Reach::AckedRecordLost);
        }
        let has_all = |processes: &SortedSet<u64>| {
            let (read, keys) = (read_by(history, processes), assigned_to(history, processes));
            let mut wanted = safe.iter().filter(|&&(record, _)| keys.contains(&history.records.key(record)));
            wanted.all(|&(record, _)| read[record as usize])
        };
        if !readers.is_empty() && readers.iter().all(has_all) {
            self.note(Reach::AllRead);
        }
    }

    /// The points that were reached since the last call.
    pub(crate) fn take(&mut self) -> Vec<Reach> {
        std::mem::take(&mut self.counts).into_keys().collect()
    }

    /// Each point, and how often it was reached.
    pub(crate) fn into_counts(self) -> SortedMap<Reach, u64> {
        self.counts
    }
}

fn is_client(node: &NodeName) -> bool {
    ["producer ", "consumer ", "pipeline ", "worker "].iter().any(|noun| node.0.starts_with(noun))
}

fn rows_of<'a>(history: &'a Table, processes: &SortedSet<u64>) -> impl Iterator<Item = &'a Row> {
    let is_of = |process: &Process| matches!(process, Process::Number(number) if processes.contains(number));
    let numbers = (0..history.process_count() as u32).filter(|&number| is_of(history.process(number)));
    let numbers: SortedSet<u32> = numbers.collect();
    history.rows().iter().filter(move |row| numbers.contains(&row.process))
}

/// The records that were acknowledged with an offset or committed in a transaction, and their offsets.
fn acked(history: &Table) -> impl Iterator<Item = (u32, i64)> {
    let is_write = |row: &&Row| matches!(row.kind, Kind::Send | Kind::Txn);
    let answered = history.rows().iter().filter(is_write).filter(|row| row.outcome == Outcome::Ok);
    let sent = answered.flat_map(|row| history.sends(row));
    sent.filter_map(|sent| Some((sent.record, sent.offset()?)))
}

/// By record: did one of these read it?
fn read_by(history: &Table, processes: &SortedSet<u64>) -> Vec<bool> {
    let mut read = vec![false; history.records.len()];
    for row in rows_of(history, processes) {
        for (_, reads) in history.lists(row) {
            reads.iter().for_each(|one| read[one.record as usize] = true);
        }
    }
    read
}

fn assigned_to(history: &Table, processes: &SortedSet<u64>) -> SortedSet<u32> {
    let assigned = rows_of(history, processes).filter(|row| matches!(row.kind, Kind::Assign | Kind::Assigned));
    let keys = assigned.filter_map(|row| match history.detail(row) {
        Some(Detail::Keys(keys) | Detail::Membership { keys, .. }) => Some(keys),
        _ => None,
    });
    keys.flatten().copied().collect()
}
