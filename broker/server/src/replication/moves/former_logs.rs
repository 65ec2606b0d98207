//! The logs that moves have replaced. Each stays until the metadata has the replica's new directory: until then only
//! its name tells a start where the replica is. Without it, a start that lacks the destination's disk would create an
//! empty log where the metadata expects one, and that would count as in sync.

use host::{Disk, Host, on_disk};
use model::{DirectoryId, PartitionId};
use roles::controller::{self, Image};

use crate::disks::moved_logs::FORMER_LOG;
use crate::disks::set_aside;
use crate::replication::ReplicaManager;

#[derive(Clone, PartialEq, Eq)]
pub(super) struct FormerLog {
    pub(super) id: PartitionId,
    pub(super) directory: usize,
    pub(super) name: String,
    pub(super) to: DirectoryId,
    pub(super) is_from_this_run: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fate {
    Keep,
    Delete,
    SetAside,
}

impl<H: Host> ReplicaManager<H> {
    pub(super) fn found_former_log(&self, former: FormerLog) {
        model::reached!("a start found the former log of a moved replica");
        if !model::planted!(self.host.planted(), "move-destination-forgotten",
            missing: "A start looks for a moved replica only where the metadata has it.",
            had: "implementations that tell the controller of a move only afterwards",
            breaks: "a crash during the move leaves an empty log that counts as in sync")
        {
            self.moves.former_logs.lock().push(former);
        }
    }

    pub(super) fn has_former_log(&self, id: PartitionId) -> bool {
        self.moves
            .former_logs
            .lock()
            .iter()
            .any(|former| former.id == id && self.directories.is_online(former.directory))
    }

    /// Where the replica has moved, if `state` still has it in the directory that it has left.
    pub(in crate::replication) fn unreported_destination(
        &self,
        id: PartitionId,
        state: &controller::Partition,
    ) -> Option<DirectoryId> {
        let reported = *state.directories.get(&self.config.node_id)?;
        let is_left = |former: &&FormerLog| former.id == id && self.directories.id(former.directory) == Some(reported);
        self.moves.former_logs.lock().iter().find(is_left).map(|former| former.to)
    }

    /// The replicas that have left `directory`, although the metadata still has them there.
    pub(in crate::replication) fn unreported_moves_from(&self, directory: usize) -> Vec<PartitionId> {
        let image = self.cluster.image();
        let is_unreported =
            |former: &&FormerLog| former.directory == directory && self.is_reported_in(&image, former.id, directory);
        self.moves.former_logs.lock().iter().filter(is_unreported).map(|former| former.id).collect()
    }

    pub(super) async fn remove_former_logs(&self) {
        let all = self.moves.former_logs.lock().clone();
        for former in all {
            match self.fate(&self.cluster.image(), &former) {
                Fate::Keep => continue,
                Fate::Delete => self.delete_unused(former.directory, former.name.clone(), former.id).await,
                Fate::SetAside => self.set_former_log_aside(former.clone()).await,
            }
            self.moves.former_logs.lock().retain(|other| *other != former);
        }
    }

    fn fate(&self, image: &Image, former: &FormerLog) -> Fate {
        if !self.directories.is_online(former.directory) {
            return Fate::Keep;
        }
        if self.assigned_topic(image, former.id).is_none() {
            return if former.is_from_this_run { Fate::Delete } else { Fate::SetAside };
        }
        let present = self.partition(former.id).map(|partition| partition.directory());
        match present.filter(|&present| self.is_reported_in(image, former.id, present)) {
            None => Fate::Keep,
            Some(present) if self.directories.id(present) == Some(former.to) => Fate::Delete,
            Some(_) => Fate::SetAside,
        }
    }

    async fn set_former_log_aside(&self, FormerLog { directory, name, .. }: FormerLog) {
        let log_directory = self.directories.path(directory);
        let (disk, parent) = (self.host.disk().clone(), log_directory.to_owned());
        let moving = async move {
            let entry = set_aside::move_in(&disk, &parent, &[&name], FORMER_LOG).await?;
            let partition = name.rsplitn(3, '.').last().unwrap_or(&name);
            disk.rename(&format!("{entry}/{name}"), &format!("{entry}/{partition}"))?;
            disk.sync_directory(&entry).await.map(|()| entry)
        };
        match on_disk(&self.host, log_directory, moving).await {
            Ok(entry) => tracing::warn!(directory = entry, "set a log aside: {FORMER_LOG}; see `broker set-aside`"),
            Err(error) => tracing::error!(log_directory, %error, "cannot set the former log of a moved replica aside"),
        }
    }
}
