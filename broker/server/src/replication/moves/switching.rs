//! Replaces a replica's log by its copy. Syncs are paused meanwhile, so no record becomes durable in only one of them.
//!
//! | step | a start after a crash in it uses |
//! |---|---|
//! | 1. the copy is sealed and synced | the log |
//! | 2. it gets the partition's name, still marked as a copy | the log |
//! | 3. the last appends are copied; the log's directory is renamed `…-moved` | the copy, if that rename is durable |
//! | 4. the mark is removed | the copy |

use std::io;
use std::sync::Arc;

use host::{Disk, Host, buggify};
use storage::{CopyError, FormerFiles, LogCopy, StorageError};

use super::Move;
use super::copying::{Outcome, STEP_BYTES_MAX, failed};
use super::former_logs::FormerLog;
use crate::LATE;
use crate::disks::moved_logs;
use crate::replication::ReplicaManager;
use crate::replication::partition::{Partition, Pause};

impl<H: Host> ReplicaManager<H> {
    pub(super) async fn switch(
        &self,
        partition: &Arc<Partition<H>>,
        moving: &mut Move<H::Disk>,
    ) -> Result<Outcome, CopyError> {
        let (disk, from, to) = (self.host.disk(), partition.directory(), moving.to);
        let (name, destination) = (moving.name(), self.directories.path(to));
        let (future, target) = (format!("{destination}/{}", moving.future_name()), format!("{destination}/{name}"));
        let (Some(copy), Some(destination_id)) = (&mut moving.copy, self.directories.id(to)) else {
            return Ok(Outcome::Waits);
        };
        self.mark_directories([to].into()).await;
        let Some(pause) = partition.pause().await else { return Ok(Outcome::Waits) };
        // A clean shutdown syncs the log, so it must come before this or after it.
        let _no_shutdown = self.opening.read().await;
        let Some((step, state)) = pause.plan_seal(copy, STEP_BYTES_MAX) else { return Ok(Outcome::Continues) };
        copy.write(step)?;
        copy.seal(state)?;
        self.sync_copy(copy).await?;
        if disk.list(&target).is_ok() {
            return Err(failed(&target)(io::ErrorKind::AlreadyExists.into()));
        }
        self.rename_copy(copy, &future, &target, destination).await?;
        model::reached!("a copy was about to replace its log");
        if buggify!(self.host, "a move between log directories paused for long", 0.2) {
            self.host.sleep(LATE).await;
        }
        let moved = moved_logs::moved_name(&moving.topic, moving.id, destination_id);
        let former =
            FormerLog { id: moving.id, directory: from, name: moved, to: destination_id, is_from_this_run: true };
        let committed = copy.open_segments().and_then(|()| self.commit(&pause, copy, &name, former, to));
        let Ok(Some(_former_files)) = &committed else {
            model::reached!("a complete copy could not replace its log");
            self.rename_copy(copy, &target, &future, destination).await?;
            return committed.map(|_| Outcome::Waits);
        };
        model::reached!("a replica switched to its copy");
        let durable = match disk.sync_directory(self.directories.path(from)).await {
            Ok(()) => moved_logs::unmark(disk, &target).await.map_err(|error| (to, error)),
            Err(error) => Err((from, error)),
        };
        match durable {
            Ok(()) => {
                model::reached!("a replica moved to another log directory");
                tracing::info!(partition = name, to = destination, "moved a replica");
            }
            // Only the next start can tell which of the two is the log, so nothing may be acknowledged any more.
            Err((directory, error)) => {
                partition.abandon();
                self.fail_directory(directory, &error.to_string());
            }
        }
        self.on_moved(partition);
        self.directories.notify_change();
        Ok(Outcome::Switched)
    }

    async fn rename_copy(
        &self,
        copy: &mut LogCopy<H::Disk>,
        from: &str,
        to: &str,
        parent: &str,
    ) -> Result<(), CopyError> {
        self.host.disk().rename(from, to).map_err(failed(from))?;
        copy.renamed(to);
        self.host.disk().sync_directory(parent).await.map_err(failed(parent))
    }

    /// Step 3. It runs under the lock of the map of partitions, so that a directory fails or the replica is removed
    /// either before it or after it.
    fn commit(
        &self,
        pause: &Pause<H>,
        copy: &mut LogCopy<H::Disk>,
        name: &str,
        former: FormerLog,
        to: usize,
    ) -> Result<Option<FormerFiles<H::Disk>>, CopyError> {
        let (id, from) = (former.id, former.directory);
        let source = self.directories.path(from);
        if self.failed.is_damaged(id) {
            return Ok(None);
        }
        let commit = |current: &Partition<H>| {
            let are_online = self.directories.is_online(from) && self.directories.is_online(to);
            if !std::ptr::eq(current, pause.partition()) || !are_online {
                return None;
            }
            let mut renamed = Ok(());
            let switched = pause.switch(copy, STEP_BYTES_MAX, self.place(to), || {
                renamed = self.host.disk().rename(&format!("{source}/{name}"), &format!("{source}/{}", former.name));
                renamed.is_ok()
            });
            if let Ok(Some(_)) = switched {
                self.directories.remove_replica(from);
                self.directories.add_replica(to);
                self.high_watermarks.moved(id, from, to);
                self.moves.former_logs.lock().push(former);
            }
            Some((switched, renamed))
        };
        let Some((switched, renamed)) = self.find_in_partition(id, commit) else { return Ok(None) };
        match renamed.map_err(|error| StorageError::of(source, &error)) {
            Ok(()) => switched,
            Err(StorageError::Full { .. }) => {
                self.free_space[from].mark_full();
                Ok(None)
            }
            Err(error) => Err(CopyError::Source(error)),
        }
    }
}
