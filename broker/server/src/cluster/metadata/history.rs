//! What a node remembers of the metadata apart from the log itself: its [commit mark](super::mark), the voters, and
//! whether the log was restored from a backup. This is stored in `quorum-checkpoint`, which may lag by a second.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use config::Config;
use host::{Disk, Host};
use minicbor::{Decode, Encode};
use model::{LeaderEpoch, Offset, ProducerId, Time};
use roles::controller::{Image, Record, TakeOver};
use roles::quorum::VoterSet;
use tokio::sync::watch;

use super::log::{CommittedBatch, MetadataLog};
use super::mark::CommitMark;
use super::state_file;

const FILE: &str = "quorum-checkpoint";
/// An empty tagged field in the Fetch responses of a leader whose log is not a restored backup, or no longer counts as
/// one.
pub(super) const NOT_RESTORED_TAG: i32 = 10_000;

/// The checkpoint is written at most this often.
const WRITE_INTERVAL: Duration = Duration::from_secs(1);

/// After a restart, producer ids continue at the wall clock in milliseconds times this. No cluster hands them out
/// faster, so they are above all that were handed out before, even if the metadata that recorded those is lost.
const PRODUCER_IDS_PER_MS: i64 = 1_000;

/// After a restore, leader epochs continue at the seconds since 2026-01-01, so restoring a backup twice repeats none.
const LEADER_EPOCH_ORIGIN_MS: i64 = 1_767_225_600_000;

#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub(super) struct Checkpoint {
    #[n(0)]
    pub(super) mark: CommitMark,
    /// The voters of the last committed voter record.
    #[n(1)]
    pub(super) recorded_voters: Option<VoterSet>,
    /// `controller.quorum.voters` when this node first joined the cluster.
    #[n(2)]
    pub(super) listed_voters: Option<VoterSet>,
    /// [`Disk::identity`] of the log's directory. If it differs, the directory is a copy.
    #[n(3)]
    pub(super) identity: Option<u64>,
    /// The log was restored from a backup, and no controller has taken over since.
    #[n(4)]
    pub(super) is_restored: bool,
}

impl Checkpoint {
    pub(super) fn read<D: Disk>(disk: &D, config: &Config) -> Checkpoint {
        state_file::read_if_valid(disk, &path(config)).unwrap_or_default()
    }

    pub(super) async fn write<D: Disk>(self, disk: &D, config: &Config) -> io::Result<()> {
        state_file::write(disk.clone(), path(config), self).await
    }

    pub(super) async fn remove<D: Disk>(disk: &D, config: &Config) -> io::Result<()> {
        state_file::remove(disk, config.metadata_directory(), &path(config)).await
    }
}

fn path(config: &Config) -> String {
    format!("{}/{FILE}", config.metadata_directory())
}

pub(super) struct History<H: Host> {
    host: H,
    path: String,
    checkpoint: Checkpoint,
    /// The checkpoint differs from the file.
    is_dirty: bool,
    write_not_before: Time,
    /// Where the log ended when this process opened it.
    end_at_start: Offset,
    producer_id_min: ProducerId,
    marks: watch::Sender<CommitMark>,
    /// A copy of the checkpoint's field, for responses to fetches.
    pub(super) is_restored: Arc<AtomicBool>,
}

impl<H: Host> History<H> {
    /// `checkpoint` has the highest mark of all this node's directories.
    pub(super) fn new(host: &H, config: &Config, mut checkpoint: Checkpoint, log: &MetadataLog<H>) -> History<H> {
        let identity = host.disk().identity(log.directory());
        let is_empty = log.end() == Offset::ZERO;
        if !is_empty && checkpoint.identity.zip(identity).is_some_and(|(before, now)| before != now) {
            tracing::info!(
                directory = log.directory(),
                "the metadata log is a copy; unless the quorum is running, it counts as a restored backup"
            );
            checkpoint.is_restored = true;
        }
        checkpoint.identity = identity;
        let now_ms = if is_empty { 0 } else { host.wall_clock().0 };
        History {
            host: host.clone(),
            path: path(config),
            marks: watch::Sender::new(checkpoint.mark),
            is_restored: Arc::new(checkpoint.is_restored.into()),
            checkpoint,
            is_dirty: false,
            write_not_before: host.now(),
            end_at_start: log.end(),
            producer_id_min: ProducerId(now_ms.saturating_mul(PRODUCER_IDS_PER_MS).min(i64::MAX / 2)),
        }
    }

    /// The last batch that this node knows to be committed.
    pub(super) fn mark(&self) -> CommitMark {
        self.checkpoint.mark
    }

    pub(super) fn marks(&self) -> watch::Receiver<CommitMark> {
        self.marks.subscribe()
    }

    /// `batch` was applied, and gave `image`.
    pub(super) fn applied(&mut self, batch: &CommittedBatch, image: &Image, epoch: LeaderEpoch) {
        // A registration that the backup does not have was decided by a controller that had taken over.
        let is_registration = |record: &Record| matches!(record, Record::RegisterBroker(_));
        if self.end_at_start <= batch.base && batch.records.iter().any(is_registration) {
            self.end_restore();
        }
        self.advance(image, epoch, Some(batch.checksum));
    }

    /// A controller has taken over since the restore, or the quorum was never restored, and only this node's directory
    /// was copied.
    pub(super) fn end_restore(&mut self) {
        self.is_dirty |= std::mem::take(&mut self.checkpoint.is_restored);
        self.is_restored.store(false, Ordering::Relaxed);
    }

    /// The leader's snapshot was installed, and gave `image`.
    pub(super) fn installed(&mut self, image: &Image, epoch: LeaderEpoch) {
        self.advance(image, epoch, None);
    }

    fn advance(&mut self, image: &Image, epoch: LeaderEpoch, checksum: Option<u32>) {
        if image.end <= self.checkpoint.mark.end {
            return;
        }
        self.checkpoint.mark = CommitMark { history: image.history(), end: image.end, epoch, checksum };
        self.checkpoint.recorded_voters = image.voters.as_deref().cloned();
        self.is_dirty = true;
        self.marks.send_replace(self.checkpoint.mark);
    }

    /// The first command of this node as the active controller.
    pub(super) fn take_over(&self) -> TakeOver {
        let seconds =
            (self.host.wall_clock().0.saturating_sub(LEADER_EPOCH_ORIGIN_MS) / 1_000).clamp(0, i64::from(i32::MAX / 2));
        let leader_epoch_min = self.checkpoint.is_restored.then_some(LeaderEpoch(seconds as i32));
        TakeOver { producer_id_min: self.producer_id_min, leader_epoch_min }
    }

    /// When the checkpoint is to be written next.
    pub(super) fn deadline(&self) -> Option<Time> {
        self.is_dirty.then_some(self.write_not_before)
    }

    /// Writes the checkpoint. A failure only leaves the older one in place, and the log notices a failed disk.
    pub(super) fn write(&mut self) -> impl Future<Output = ()> + Send + use<H> {
        (self.is_dirty, self.write_not_before) = (false, self.host.now() + WRITE_INTERVAL);
        let (disk, path, checkpoint) = (self.host.disk().clone(), self.path.clone(), self.checkpoint.clone());
        async move {
            if let Err(error) = state_file::write(disk, path.clone(), checkpoint).await {
                tracing::warn!(path, %error, "cannot write the quorum checkpoint");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::sample::Index;

    use super::*;

    proptest! {
        /// The checkpoint contains a commit mark, which also arrives in fetch requests.
        #[test]
        fn a_mutated_checkpoint_is_refused_or_can_be_written_again(changes in vec(any::<(Index, u8)>(), 0..4)) {
            let endpoint = model::Endpoint::new("one", 9092);
            let voters = VoterSet::new([roles::quorum::Voter { id: model::BrokerId(1), directory: None, endpoint }]);
            let mark = CommitMark { history: Some(7), end: Offset(1812), epoch: LeaderEpoch(3), checksum: Some(9) };
            let whole = Checkpoint { mark, recorded_voters: Some(voters), identity: Some(5), ..Checkpoint::default() };
            let mut bytes = minicbor::to_vec(&whole).unwrap();
            for (place, byte) in &changes {
                *place.get_mut(&mut bytes) = *byte;
            }
            match minicbor::decode::<Checkpoint>(&bytes) {
                Ok(read) => prop_assert_eq!(minicbor::decode(&minicbor::to_vec(&read).unwrap()).ok(), Some(read)),
                Err(error) => prop_assert!(!changes.is_empty(), "{error}"),
            }
        }
    }
}
