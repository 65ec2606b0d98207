//! Tiered storage: each partition's remote log, and which of the records that left the disks are deleted.

use model::remote::{RemoteEvent, RemoteLog};
use model::{LogStartReason, Offset, PartitionId};

use super::{NodeId, Partition, World};

/// A partition that is tiered, or has been.
#[derive(Clone, Debug)]
pub(crate) struct Remote {
    /// The newest state that any replica has applied.
    pub(crate) log: RemoteLog,
    /// Clients may miss the records below this offset.
    deleted_below: Offset,
}

impl Remote {
    pub(crate) fn is_older_than(&self, log: &RemoteLog) -> bool {
        (self.log.leader_epoch, self.log.version) < (log.leader_epoch, log.version)
    }
}

impl World {
    pub(super) fn apply_remote(&mut self, event: RemoteEvent, node: NodeId) {
        if let RemoteEvent::DeletionUnderWay { partition, to } = event
            && let Some(remote) = &mut self.partition_mut(partition).remote
        {
            remote.deleted_below = remote.deleted_below.max(to);
        }
        if let RemoteEvent::ContinuesAfterRemoteLog { partition, .. } = event {
            // A replica may go from one leadership straight to a later one. It steps down in between.
            let newest = self.partition_mut(partition).newest().map(|newest| newest.leader_epoch);
            let replica = self.replica_mut(partition, node);
            if replica.leading < newest {
                replica.leads_no_more();
            }
        }
        let RemoteEvent::Applied { partition, log } = event else { return };
        // While tiering is off, whatever leaves a disk is deleted.
        let is_discarded = self.remote(partition).is_some_and(|known| known.log.first_upload < log.first_upload);
        let local = if log.is_enabled && !is_discarded {
            self.furthest_start(partition)
        } else {
            self.furthest_local_start(partition)
        };
        self.replica_mut(partition, node).remote = Some(log.clone());
        let Partition { remote, losses, .. } = self.partition_mut(partition);
        if remote.as_ref().is_none_or(|known| known.is_older_than(&log)) {
            if is_discarded || !log.is_enabled {
                losses.lose_remote_copies();
            }
            let before = remote.as_ref().map_or(Offset::ZERO, |known| known.deleted_below);
            *remote = Some(Remote { deleted_below: before.max(local).max(log.start), log });
        }
    }

    /// Notes a log start offset that a replica has chosen, or has after a restart.
    pub(super) fn apply_local_start(&mut self, partition: PartitionId, node: NodeId, to: Offset) {
        if !self.knows_of_tiering(partition, node)
            && let Some(remote) = &mut self.partition_mut(partition).remote
        {
            remote.deleted_below = remote.deleted_below.max(to);
        }
    }

    /// A replica with old metadata may still drop its copy of a remote log that an operator has just discarded. Those
    /// records are then deleted, as if it had dropped them before the operator's order.
    pub(super) fn apply_dropped_copy(&mut self, partition: PartitionId, node: NodeId, to: Offset) {
        let Some(own) = self.replica(partition, node).and_then(|replica| replica.remote.as_ref()) else { return };
        let (first_upload, dropped_below) = (own.first_upload, to.min(own.end));
        if let Some(remote) = &mut self.partition_mut(partition).remote
            && first_upload < remote.log.first_upload
        {
            remote.deleted_below = remote.deleted_below.max(dropped_below);
        }
    }

    pub(crate) fn knows_of_tiering(&self, partition: PartitionId, node: NodeId) -> bool {
        self.replica(partition, node).and_then(|replica| replica.remote.as_ref()).is_some_and(|log| log.is_enabled)
    }

    /// Whether a replica that moves its log start offset for `reason` only drops its copy of remote records.
    pub(crate) fn drops_only_a_copy(&self, partition: PartitionId, node: NodeId, reason: LogStartReason) -> bool {
        let follows = matches!(reason, LogStartReason::Leader | LogStartReason::BehindLeader);
        self.knows_of_tiering(partition, node) || follows && self.remote_log(partition).is_some()
    }

    pub(crate) fn remote(&self, partition: PartitionId) -> Option<&Remote> {
        self.partition(partition)?.remote.as_ref()
    }

    /// None unless the partition is tiered now.
    pub(crate) fn remote_log(&self, partition: PartitionId) -> Option<&RemoteLog> {
        self.remote(partition).map(|remote| &remote.log).filter(|log| log.is_enabled)
    }

    /// The highest log start offset that clients can see. They may miss records below it.
    pub(crate) fn furthest_start(&self, partition: PartitionId) -> Offset {
        match self.remote(partition) {
            Some(remote) if remote.log.is_enabled => remote.deleted_below,
            Some(remote) => remote.deleted_below.max(self.furthest_local_start(partition)),
            None => self.furthest_local_start(partition),
        }
    }

    /// The highest start offset of any replica's own log.
    pub(crate) fn furthest_local_start(&self, partition: PartitionId) -> Offset {
        self.replicas(partition).map(|(_, replica)| replica.start).max().unwrap_or(Offset::ZERO)
    }

    /// True if the log of `node` ends at `to`, and another replica has already deleted the records below that.
    pub(crate) fn is_deleted_whole(&self, partition: PartitionId, node: NodeId, to: Offset) -> bool {
        self.replica(partition, node).is_some_and(|replica| replica.end == to)
            && self.replicas(partition).any(|(other, replica)| other != node && to <= replica.start)
    }

    /// The records below this offset need not be on any disk: they are deleted, or in the object store.
    pub(crate) fn on_disks_from(&self, partition: PartitionId) -> Offset {
        self.furthest_local_start(partition).max(self.remote_log(partition).map_or(Offset::ZERO, |log| log.end))
    }
}
