//! The first decision of a new active controller: it names the metadata history, and moves counters past the values
//! that a restored backup may have forgotten.

use model::{BrokerEpoch, BrokerId, Bug, LeaderEpoch, ProducerId};

use super::draft::changed;
use super::record::{BrokerConfig, PartitionChange, ProducerIds};
use super::{Controller, Decision, Image, Record, Reply, SecurityRecord};

/// The history id is a setting of a broker that cannot exist. Every release keeps such a record, also in its snapshots,
/// so it needs no new `metadata.version`.
const HISTORY_OWNER: BrokerId = BrokerId(-1);
const HISTORY_KEY: &str = "metadata.history.id";

/// A restore raises every leader epoch by at least this: far more than a partition's elections between two backups.
pub const RESTORE_EPOCH_STEP: i32 = 10_000;

/// Without a usable clock, a restore skips between one and two times this many producer ids. The clock takes
/// almost nine years to skip as many.
const RESTORE_PRODUCER_ID_STEP: i64 = 1 << 48;

/// What a node knows when it becomes the active controller.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TakeOver {
    /// Lower producer ids may have been handed out by metadata that is lost.
    pub producer_id_min: ProducerId,
    /// Set if the metadata was restored from a backup: clients may have seen leader epochs up to this one.
    pub leader_epoch_min: Option<LeaderEpoch>,
}

impl Image {
    /// A random number that the first controller chose. Two clusters started under one `cluster.id` differ in it.
    pub fn history(&self) -> Option<u64> {
        u64::from_str_radix(self.broker_config(Some(HISTORY_OWNER), HISTORY_KEY)?, 16).ok()
    }
}

impl Controller {
    pub(super) fn take_over(&self, chance: u64, request: TakeOver) -> Decision {
        let planted = self.settings.planted;
        let mut draft = self.draft();
        if self.image.history().is_none() {
            let (broker, name, value) = (Some(HISTORY_OWNER), HISTORY_KEY.into(), Some(format!("{chance:016x}")));
            draft.push(Record::BrokerConfig(BrokerConfig { broker, name, value }));
            for user in self.settings.initial_users.iter().filter(|_| self.image.metadata_version().has_security()) {
                draft.push(Record::Security(SecurityRecord::Credential(user.clone())));
            }
        }
        let reuses_ids = planted.has(Bug::RestoreReusesProducerIds) || planted.has(Bug::SnapshotForgetsProducerIds);
        if let Some(next) = self.producer_id_after_take_over(chance, request).filter(|_| !reuses_ids) {
            let (broker, broker_epoch) = (BrokerId(-1), BrokerEpoch(-1));
            draft.push(Record::ProducerIds(ProducerIds { broker, broker_epoch, next }));
        }
        if let Some(epoch_min) = request.leader_epoch_min {
            model::reached!("a controller took over restored metadata");
            for (id, partition) in self.image.partitions().filter(|_| !planted.has(Bug::RestoreKeepsEpochs)) {
                let leader_epoch =
                    epoch_min.max(LeaderEpoch(partition.leader_epoch.0.saturating_add(RESTORE_EPOCH_STEP)));
                let change = changed(id, partition, partition.leader, partition.in_sync.clone(), false);
                draft.push(Record::PartitionChange(PartitionChange { leader_epoch, ..change }));
            }
            // The backup's sessions are over. Brokers fenced together stay in sync, so the first one back can lead.
            let unfenced = self.image.brokers.iter().filter(|(_, registration)| !registration.fenced);
            draft.fence_all(&unfenced.map(|(&broker, _)| broker).collect::<Vec<_>>());
        }
        Decision { records: draft.records, reply: Reply::TookOver }
    }

    /// Where producer ids continue, unless that is where the metadata ends.
    fn producer_id_after_take_over(&self, chance: u64, request: TakeOver) -> Option<ProducerId> {
        let next = self.image.next_producer_id;
        if next < request.producer_id_min {
            return Some(request.producer_id_min);
        }
        // The minimum comes from a clock, which is slow now or was fast before, so it says nothing about the ids that
        // the backup lacks. The step is random so that restoring one backup twice gives different ids.
        let step = RESTORE_PRODUCER_ID_STEP + (chance % RESTORE_PRODUCER_ID_STEP.unsigned_abs()).cast_signed();
        request.leader_epoch_min.map(|_| ProducerId(next.0.saturating_add(step)))
    }
}
