//! Watches a data directory for what other processes do to it.
//!
//! An open file can be written and synced after its name is removed or its disk is unmounted, and the next start would
//! not find those records. So a directory that is gone or replaced fails, as if its disk had. The same task reads what
//! is set aside there, which the operator may dismiss at any time.

use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use host::{Disk, Host, on_disk};
use model::sorted::SortedMap;
use model::{Offset, PartitionId};

use super::ReplicaManager;
use crate::disks::set_aside;
use crate::failure::Failure;

const INTERVAL: Duration = Duration::from_secs(1);
/// The files of the logs that have grown are checked in one round out of this many.
const ROUNDS_PER_LOG_CHECK: u64 = 5;

/// `directory` is an index into [`ReplicaManager::free_space`].
pub(crate) async fn run<H: Host>(replicas: Arc<ReplicaManager<H>>, directory: usize) {
    let path = replicas.free_space[directory].directory().to_owned();
    let is_for_logs = directory < replicas.config.log_directories.len();
    let (identity, mut ends) = (replicas.host.disk().identity(&path), SortedMap::new());
    for round in (1..).take_while(|_| !is_for_logs || replicas.directories.is_online(directory)) {
        let (manager, own) = (replicas.clone(), path.clone());
        let check = async move {
            manager.refresh_notices(directory);
            let mut change = change_of_directory(manager.host.disk(), &own, identity);
            if change.is_none() && round % ROUNDS_PER_LOG_CHECK == 0 {
                change = removed_segment(&manager, directory, &mut ends);
            }
            (change, ends)
        };
        let change;
        (change, ends) = on_disk(&replicas.host, &path, check).await;
        match change {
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
fn removed_segment<H: Host>(
    replicas: &ReplicaManager<H>,
    directory: usize,
    ends: &mut SortedMap<PartitionId, Offset>,
) -> Option<String> {
    let before = std::mem::take(ends);
    let file = replicas.partitions_in(directory).into_iter().find_map(|partition| {
        let end = *ends.entry(partition.id).or_insert(partition.log_status().end);
        (before.get(&partition.id) != Some(&end)).then(|| partition.removed_file())?
    })?;
    Some(format!("the segment {file} was removed while the node was running"))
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
