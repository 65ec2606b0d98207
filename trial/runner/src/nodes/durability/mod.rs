//! Checks that a power loss at any moment would keep what the brokers have reported as durable.
//!
//! Each byte of a log below its reported offset must be synced in its segment, or be in a synced frame of the journal.
//! The names that lead to it must be synced too, and not removed since.
//!
//! A log is checked when it reports an offset. If one of its segments or markers or a journal file is then replaced,
//! reused or removed, it is rechecked just before its node's next sync completes: only a sync could hide the harm.
//!
//! When retention moves a log start offset, the segments are still there. Their age and size are checked then too.
//!
//! Records that even the page cache lacks are left to the invariants of recovery and of the disks' contents.

mod journal;
mod log;

use evidence::What;
use evidence::audit::Audit;
use model::sorted::{SortedMap, SortedSet};
use model::{Event, LogStartReason, Offset, PartitionId};
use sim::{DiskState, DurabilityEvent, NodeIndex};

use self::journal::Journal;
use self::log::Log;
use super::{Nodes, log_files};

/// Watches all servers from now on, and records in the trace what is not durable.
pub(crate) fn watch(nodes: &Nodes) {
    let mut servers: Vec<Server> = nodes.servers().map(|member| Server::new(nodes, member)).collect();
    let all = nodes.clone();
    nodes.world.watch_durability(move |node, event| {
        let server = servers.iter_mut().find(|server| server.node == node)?;
        match event {
            DurabilityEvent::Started => server.on_start(all.log_dirs(server.member)),
            DurabilityEvent::NameChanges(path) => server.on_name_change(path),
            DurabilityEvent::SyncCompletes(path) => return server.on_sync(path),
            DurabilityEvent::Witnessed(event) => return server.on_event(event),
            _ => {}
        }
        None
    });
}

struct Server {
    member: usize,
    node: NodeIndex,
    disk: DiskState,
    roots: Vec<String>,
    /// One for each of `roots`.
    journals: Vec<Journal>,
    logs: SortedMap<PartitionId, Log>,
    seen: SortedSet<PartitionId>,
    /// Some log must be checked again.
    has_changes: bool,
}

impl Server {
    fn new(nodes: &Nodes, member: usize) -> Server {
        let (node, roots) = (nodes.node(member), nodes.log_dirs(member));
        let journals = roots.iter().map(|root| Journal::new(root)).collect();
        let (node, disk) = (node.index(), node.disk().clone());
        Server {
            member,
            node,
            disk,
            roots,
            journals,
            logs: SortedMap::new(),
            seen: SortedSet::new(),
            has_changes: false,
        }
    }

    /// What the last process has reported must stay durable during recovery, unless the files were exchanged.
    fn on_start(&mut self, roots: Vec<String>) {
        self.logs.retain(|_, log| log.has_same_files(&self.disk));
        self.logs.values_mut().for_each(Log::forget_files);
        self.journals = roots.iter().map(|root| Journal::new(root)).collect();
        (self.roots, self.has_changes) = (roots, true);
    }

    fn on_name_change(&mut self, path: &str) {
        let Some((parent, name)) = path.rsplit_once('/') else { return };
        if name == storage::journal::DIRECTORY || name.ends_with(journal::SUFFIX) {
            self.journals.iter_mut().for_each(Journal::note_name_change);
            self.check_all_again();
        } else if log::depends_on(name) {
            self.logs.values_mut().filter(|log| log.directory() == Some(parent)).for_each(|log| log.note_change(name));
            self.has_changes = true;
        } else if name == log_files::METADATA_DIRECTORY {
            // It is set aside, and another log may take its name.
            self.logs.remove(&PartitionId::METADATA);
        } else if name == log_files::COPY_MARKER || !parent.contains('/') {
            let has_moved = |log: &&mut Log| log.directory().is_none_or(|directory| directory == path);
            self.logs.values_mut().filter(has_moved).for_each(Log::forget_files);
            self.has_changes = true;
        }
    }

    fn on_sync(&mut self, path: &str) -> Option<What> {
        if path.ends_with(journal::SUFFIX) || self.has_changes {
            self.read_journals();
        }
        if !std::mem::take(&mut self.has_changes) {
            return None;
        }
        let Server { disk, roots, journals, logs, .. } = self;
        let finding = logs.iter_mut().find_map(|(id, log)| finding(*id, log.check(disk, roots, journals)));
        self.has_changes = finding.is_some();
        finding
    }

    fn on_event(&mut self, event: &Event) -> Option<What> {
        match *event {
            Event::Synced { partition, end } => return self.on_durable(partition, end),
            Event::Recovered { partition, log_start, log_end, .. } => {
                self.logs.insert(partition, Log::new(partition, log_start));
                return self.on_durable(partition, log_end);
            }
            Event::LogStartAdvanced { partition, to, reason, .. } => {
                let log = self.logs.entry(partition).or_insert_with(|| Log::new(partition, to));
                return finding(partition, log.advance_start(to, &self.disk, &self.roots)).or_else(|| {
                    let found = log.contradiction(reason, &self.disk, &self.roots)?;
                    let by_size = matches!(reason, LogStartReason::Size { .. });
                    Some(Audit::DeletedEarly { partition, by_size, found }.into())
                });
            }
            Event::Truncated { partition, to, .. } => self.logs.get_mut(&partition)?.truncate(to),
            Event::SnapshotInstalled { .. } => _ = self.logs.remove(&PartitionId::METADATA),
            Event::ReplicaRemoved { partition }
            | Event::DamagedLogGivenUp { partition, .. }
            | Event::LogBegunAnew { partition, .. } => _ = self.logs.remove(&partition),
            _ => {}
        }
        None
    }

    fn on_durable(&mut self, partition: PartitionId, end: Offset) -> Option<What> {
        self.read_journals();
        let log = self.logs.entry(partition).or_insert_with(|| {
            if self.seen.contains(&partition) {
                return Log::new(partition, Offset::ZERO);
            }
            // The cluster was running before the watch began.
            let directory = log_files::directories(&self.disk, &self.roots, "").remove(&partition);
            let start = directory.and_then(|directory| log_files::log_start(&self.disk, &directory));
            Log::new(partition, start.unwrap_or_default()).with_earlier_end(end)
        });
        self.seen.insert(partition);
        log.report_durable(end);
        finding(partition, log.check(&self.disk, &self.roots, &self.journals))
    }

    fn read_journals(&mut self) {
        let mut has_lost_entries = false;
        for journal in &mut self.journals {
            has_lost_entries |= journal.read(&self.disk);
        }
        if has_lost_entries {
            self.check_all_again();
        }
    }

    fn check_all_again(&mut self) {
        self.logs.values_mut().for_each(Log::check_again);
        self.has_changes = true;
    }
}

fn finding(partition: PartitionId, result: Result<(), String>) -> Option<What> {
    result.err().map(|reason| Audit::NotDurable { partition, reason }.into())
}
