//! Moves replicas between the log directories of this broker (AlterReplicaLogDirs, KIP-113).
//!
//! ```text
//!  request ── copy in steps ── pause syncs, switch, resume ── tell the controller ── delete the former log
//!  requests      copying                 switching          directory_assignments        former_logs
//! ```
//! The replica keeps its role throughout, and clients get no error. One task works on all moves in turn. A move
//! continues after a restart, with a new copy. `disks/moved_logs` has the names on disk.

mod copying;
mod former_logs;
mod requests;
mod switching;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use host::{Disk, Host, on_disk};
use model::sorted::SortedMap;
use model::{Offset, PartitionId};
use parking_lot::Mutex;
use roles::controller::Image;
use storage::LogCopy;
use tokio::sync::{Mutex as AsyncMutex, Notify};

use self::former_logs::FormerLog;
use super::ReplicaManager;
use crate::disks::{moved_logs, partition_directories};

/// How often a move that cannot continue is tried again.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// How soon a raised throttle takes effect.
const THROTTLE_SLEEP_MAX: Duration = Duration::from_secs(2);

/// The moves of one broker.
pub(crate) struct Moves<D: Disk> {
    /// Locked during each step, and by requests.
    running: Arc<AsyncMutex<Running<D>>>,
    /// The same moves, for readers that must not wait.
    progress: Mutex<SortedMap<PartitionId, Progress>>,
    /// The destinations of replicas that this broker does not have yet, by topic and partition.
    deferred: Mutex<SortedMap<(String, i32), usize>>,
    former_logs: Mutex<Vec<FormerLog>>,
    requested: Notify,
}

type Running<D> = SortedMap<PartitionId, Move<D>>;

struct Move<D: Disk> {
    id: PartitionId,
    topic: String,
    to: usize,
    /// None before the first step.
    copy: Option<LogCopy<D>>,
    /// The last step could not read the log.
    has_read_error: bool,
}

/// How far a move is.
#[derive(Clone, Copy)]
pub(crate) struct Progress {
    pub(crate) to: usize,
    pub(crate) bytes: u64,
    pub(crate) end: Option<Offset>,
}

impl<D: Disk> Default for Moves<D> {
    fn default() -> Moves<D> {
        Moves {
            running: Arc::default(),
            progress: Mutex::default(),
            deferred: Mutex::default(),
            former_logs: Mutex::default(),
            requested: Notify::new(),
        }
    }
}

impl<D: Disk> Moves<D> {
    pub(crate) fn progress(&self, id: PartitionId) -> Option<Progress> {
        self.progress.lock().get(&id).copied()
    }

    fn add(&self, running: &mut Running<D>, id: PartitionId, topic: &str, to: usize) {
        running.insert(id, Move { id, topic: topic.into(), to, copy: None, has_read_error: false });
        self.progress.lock().insert(id, Progress { to, bytes: 0, end: None });
    }
}

impl<D: Disk> Move<D> {
    fn name(&self) -> String {
        format!("{}-{}", self.topic, self.id.index)
    }

    fn future_name(&self) -> String {
        moved_logs::future_name(&self.topic, self.id)
    }
}

/// Runs until the node stops.
pub(crate) async fn run<H: Host>(replicas: Arc<ReplicaManager<H>>) {
    let (host, moves, mut applied) = (&replicas.host, &replicas.moves, replicas.cluster.applied.subscribe());
    if applied.wait_for(|image| replicas.cluster.is_registered_in(image)).await.is_err() {
        return;
    }
    loop {
        applied.mark_unchanged();
        replicas.remove_former_logs().await;
        replicas.begin_deferred_moves().await;
        let ids: Vec<PartitionId> = moves.progress.lock().keys().copied().collect();
        let mut has_more = false;
        for &id in &ids {
            let (now, open_at) = (host.now(), replicas.throttles.directories.closed_until());
            if now < open_at {
                host.sleep_until(open_at.min(now + THROTTLE_SLEEP_MAX)).await;
            }
            has_more |= replicas.advance_move(id).await;
            replicas.remove_former_logs().await;
        }
        if has_more {
            continue;
        }
        let awaits_metadata = !moves.deferred.lock().is_empty() || !moves.former_logs.lock().is_empty();
        tokio::select! {
            biased;
            () = moves.requested.notified() => {}
            changed = applied.changed(), if awaits_metadata => if changed.is_err() { return },
            () = host.sleep(RETRY_INTERVAL), if !ids.is_empty() => {}
        }
    }
}

impl<H: Host> ReplicaManager<H> {
    /// Finds what moves have left on disk. It runs at a start, before any log is opened.
    pub(super) async fn find_moves(&self, image: &Image) {
        let (disk, mut running) = (self.host.disk(), self.moves.running.lock().await);
        for directory in self.directories.online() {
            let path = self.directories.path(directory);
            // Without the names of its former logs, a replica could be taken for a new one.
            let names = disk.list(path).inspect_err(|error| self.fail_directory(directory, &error.to_string()));
            for name in names.unwrap_or_default() {
                if let Some((id, to)) = moved_logs::parse_moved(&name) {
                    self.found_former_log(FormerLog { id, directory, name, to, is_from_this_run: false });
                    continue;
                }
                let Some(id) = moved_logs::parse_future(&name).or_else(|| self.marked_copy(path, &name)) else {
                    continue;
                };
                match self.assigned_topic(image, id) {
                    Some(topic) if running.get(&id).is_none_or(|other| other.to == directory) => {
                        model::reached!("a start found an unfinished move between log directories");
                        self.moves.add(&mut running, id, topic, directory);
                    }
                    // A complete copy may be the only one.
                    _ if partition_directories::index_of(&name).is_some() => {}
                    _ => self.delete_unused(directory, name, id).await,
                }
            }
        }
        // The task may have seen the registration first, found nothing to do, and gone to sleep.
        if !running.is_empty() || !self.moves.former_logs.lock().is_empty() {
            self.moves.requested.notify_one();
        }
    }

    fn marked_copy(&self, log_directory: &str, name: &str) -> Option<PartitionId> {
        let (disk, path) = (self.host.disk(), format!("{log_directory}/{name}"));
        let index = partition_directories::index_of(name).filter(|_| 1 < self.config.log_directories.len())?;
        let topic =
            moved_logs::is_marked(disk, &path).ok()?.then(|| partition_directories::owner(disk, &path))?.ok()??;
        Some(PartitionId { topic, index })
    }

    /// The name of the partition's topic, if this broker has a replica of it.
    fn assigned_topic<'a>(&self, image: &'a Image, id: PartitionId) -> Option<&'a str> {
        image.partition(id).filter(|state| state.replicas.contains(&self.config.node_id))?;
        Some(&image.topics.get(&id.topic)?.name)
    }

    /// True if the metadata has this broker's replica in `directory`.
    fn is_reported_in(&self, image: &Image, id: PartitionId, directory: usize) -> bool {
        let reported = image.partition(id).and_then(|state| state.directories.get(&self.config.node_id));
        reported.is_some() && reported.copied() == self.directories.id(directory)
    }

    /// Ends a move before its switch, and deletes the copy.
    async fn end_move(&self, ended: Move<H::Disk>) {
        self.moves.progress.lock().remove(&ended.id);
        self.delete_copy(&ended).await;
    }

    async fn delete_copy(&self, of: &Move<H::Disk>) {
        if !self.directories.is_online(of.to) {
            return;
        }
        self.delete_unused(of.to, of.future_name(), of.id).await;
        let is_elsewhere = self.partition(of.id).is_none_or(|partition| partition.directory() != of.to);
        if is_elsewhere && self.marked_copy(self.directories.path(of.to), &of.name()) == Some(of.id) {
            self.delete_unused(of.to, of.name(), of.id).await;
        }
    }

    /// Deletes a directory that the replica does not use. If that fails, the next start finds it again.
    async fn delete_unused(&self, directory: usize, name: String, id: PartitionId) {
        let log_directory = self.directories.path(directory);
        let (disk, parent) = (self.host.disk().clone(), log_directory.to_owned());
        let renaming = async move {
            disk.list(&format!("{parent}/{name}"))?;
            match partition_directories::rename_for_deletion(&disk, &parent, &name, id.topic).await {
                // A rename may need space. What a crash leaves under such a name is never opened.
                Err(_) if partition_directories::index_of(&name).is_none() => {
                    disk.remove_directory(&format!("{parent}/{name}"))?;
                    disk.sync_directory(&parent).await.map(|()| None)
                }
                renamed => renamed.map(Some),
            }
        };
        match on_disk(&self.host, log_directory, renaming).await {
            Ok(Some(renamed)) => self.remove_later(directory, renamed, Duration::ZERO),
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                tracing::warn!(log_directory, partition = %id, %error, "cannot delete what a move has left");
            }
            Ok(None) | Err(_) => {}
        }
    }
}
