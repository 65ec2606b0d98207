//! Watches a data directory for what other processes do to it.
//!
//! An open file can be written and synced after its name is removed or its disk is unmounted, and the next start would
//! not find those records. So a directory that is gone or replaced fails, as if its disk had. The same task reads what
//! is set aside there, which the operator may dismiss at any time.

use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use host::{Disk, Host, on_disk};
use model::sorted::{SortedMap, SortedSet};
use model::{Offset, PartitionId};
use storage::journal;

use super::ReplicaManager;
use crate::cluster::metadata::LOG_NAME;
use crate::disks::set_aside;
use crate::failure::Failure;

const INTERVAL: Duration = Duration::from_secs(1);
/// The files of the logs that have grown are checked in one round out of this many.
const ROUNDS_PER_LOG_CHECK: u64 = 5;
/// In such a round, so many logs are also checked for older segments that are gone.
const LISTED_LOGS: usize = 50;
/// A node replaces its own files too, so theirs must be missing in so many rounds in a row.
const MISSING_ROUNDS_MAX: u8 = 3;

/// `directory` is an index into [`ReplicaManager::free_space`].
pub(crate) async fn run<H: Host>(replicas: Arc<ReplicaManager<H>>, directory: usize) {
    let path = replicas.free_space[directory].directory().to_owned();
    let is_for_logs = directory < replicas.config.log_directories.len();
    let (identity, mut ends) = (replicas.host.disk().identity(&path), SortedMap::new());
    let (mut missing_rounds, mut listed) = (0, Listed::default());
    for round in (1..).take_while(|_| !is_for_logs || replicas.directories.is_online(directory)) {
        let (manager, own) = (replicas.clone(), path.clone());
        let check = async move {
            manager.refresh_notices(directory);
            let mut change = change_of_directory(manager.host.disk(), &own, identity);
            if change.is_none() && round % ROUNDS_PER_LOG_CHECK == 0 {
                change = removed_active_segment(&manager, directory, &mut ends);
                if change.is_none() {
                    listed.report_removed_segments(&manager, directory).await;
                }
            }
            (change, missing_own_files(&manager, directory), ends, listed)
        };
        let (change, missing);
        (change, missing, ends, listed) = on_disk(&replicas.host, &path, check).await;
        missing_rounds = if missing.is_some() { missing_rounds + 1 } else { 0 };
        let missing = missing.filter(|_| MISSING_ROUNDS_MAX <= missing_rounds);
        match change
            .or(missing.map(|name| format!("the files in {path}/{name} were removed while the node was running")))
        {
            Some(why) if is_for_logs => return replicas.fail_directory(directory, &why),
            Some(why) => return replicas.cluster.fail(Failure::Disk(why)),
            None => replicas.host.sleep(INTERVAL).await,
        }
    }
}

fn change_of_directory(disk: &impl Disk, path: &str, identity: Option<u64>) -> Option<String> {
    let is_gone = |name| disk.open(&format!("{path}/{name}")).is_err_and(|error| error.kind() == ErrorKind::NotFound);
    let what = if ["meta.properties", "meta-checkpoint", ".lock"].into_iter().all(is_gone) {
        "removed, emptied or unmounted"
    } else if identity.zip(disk.identity(path)).is_some_and(|(before, now)| before != now) {
        "replaced"
    } else {
        return None;
    };
    Some(format!("the directory {path} was {what} while the node was running"))
}

/// `ends` has the log end offsets at the last check.
fn removed_active_segment<H: Host>(
    replicas: &ReplicaManager<H>,
    directory: usize,
    ends: &mut SortedMap<PartitionId, Offset>,
) -> Option<String> {
    let before = std::mem::take(ends);
    let file = replicas.partitions_in(directory).into_iter().find_map(|partition| {
        let end = *ends.entry(partition.id).or_insert(partition.log_status().end);
        (before.get(&partition.id) != Some(&end)).then(|| partition.removed_active_segment())?
    })?;
    Some(format!("the segment {file} was removed or replaced while the node was running"))
}

/// The name of the metadata log or of the journal, if it is in use here and has no files.
fn missing_own_files<H: Host>(replicas: &ReplicaManager<H>, directory: usize) -> Option<&'static str> {
    let path = replicas.free_space[directory].directory();
    let has_journal = replicas.journals.get(directory).is_some_and(|journal| journal.has_entries());
    let own = [
        (LOG_NAME, ".log", path == replicas.config.metadata_directory()),
        (journal::DIRECTORY, ".frames", has_journal),
    ];
    let is_missing = |name, ending: &str| match replicas.host.disk().list(&format!("{path}/{name}")) {
        Ok(names) => !names.iter().any(|name| name.ends_with(ending)),
        Err(error) => error.kind() == ErrorKind::NotFound,
    };
    own.into_iter().find(|(name, ending, is_used)| *is_used && is_missing(*name, ending)).map(|(name, ..)| name)
}

/// The search for older segments that were removed. Their logs stay open, because the open files may be the last copy.
#[derive(Default)]
struct Listed {
    /// The index of the next log to check.
    next: usize,
    reported: SortedSet<PartitionId>,
}

impl Listed {
    async fn report_removed_segments<H: Host>(&mut self, replicas: &ReplicaManager<H>, directory: usize) {
        let partitions = replicas.partitions_in(directory);
        let first = if self.next < partitions.len() { self.next } else { 0 };
        self.next = first + LISTED_LOGS;
        for partition in partitions.iter().skip(first).take(LISTED_LOGS) {
            let Some(file) = partition.removed_segment().filter(|_| self.reported.insert(partition.id)) else {
                continue;
            };
            let reason = format!(
                "the segment {file} was removed while the node was running. Its records can be read only until the \
                 node stops. If another replica has them, restart this node now, so that it copies them. Otherwise \
                 consume them first"
            );
            set_aside::notify(replicas.host.disk(), replicas.directories.path(directory), &reason).await;
        }
    }
}

impl<H: Host> ReplicaManager<H> {
    /// Reads the directory's entries in `set-aside` again. After an error, the earlier ones stay.
    pub(crate) fn refresh_notices(&self, directory: usize) {
        if let Ok(notices) = set_aside::undismissed(self.host.disk(), self.free_space[directory].directory()) {
            self.notices.lock().insert(directory, notices);
        }
    }

    /// The repairs, losses and logs set aside that the operator has not dismissed, one line for each.
    pub(crate) fn notices(&self) -> Vec<String> {
        self.notices.lock().values().flatten().cloned().collect()
    }
}
