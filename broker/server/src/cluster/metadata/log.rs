//! The metadata log: encodes records as batches and decodes them, on the same storage as the partitions.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use config::Config;
use host::Host;
use model::{
    BatchHeader, Bug, Event, LeaderEpoch, LogStartReason, MetadataVersion, Offset, PartitionId, SnapshotId, Timestamp,
    batches, mark_control, patch_batch,
};
use protocol::records::{self, Compression, DecodeError, ProducerFields, batch_records};
use roles::controller::{Record, RecordError};
use roles::quorum::VoterSet;
use storage::{Log, LogConfig, PendingStart, PendingSync, Recovery, StartKept, StorageError, SyncedTo};
use thiserror::Error;

use super::mark::CommitMark;
use super::wire::{self, VotersError};
use crate::disks::free_space::FreeSpace;

/// The name of the log's directory.
pub(crate) const NAME: &str = "__cluster_metadata-0";

/// Bytes that are read at once, for a follower or to apply.
const READ_BYTES_MAX: usize = 1 << 20;

/// Why committed metadata cannot be applied. Final: this node cannot know what the others know.
#[derive(Debug, Error)]
pub(crate) enum ReadError {
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error("cannot decode a batch of the metadata log: {0}")]
    Batch(#[from] DecodeError),
    #[error(transparent)]
    Record(#[from] RecordError),
    #[error("cannot read the voter set from the metadata log: {0}")]
    Voters(#[from] VotersError),
}

pub(super) struct MetadataLog<H: Host> {
    host: H,
    directory: String,
    log: Log<H::Disk>,
    /// What this program knows.
    newest: MetadataVersion,
    free_space: Arc<FreeSpace<H::Disk>>,
}

/// The records of one batch.
pub(super) struct CommittedBatch {
    pub(super) base: Offset,
    pub(super) records: Vec<Record>,
    pub(super) bytes: u64,
    pub(super) checksum: u32,
    /// Of the last record.
    pub(super) timestamp: Timestamp,
}

impl<H: Host> MetadataLog<H> {
    /// What was found must be told once it is in step with the snapshots.
    pub(super) async fn open(
        host: &H,
        config: &Config,
        free_space: Arc<FreeSpace<H::Disk>>,
    ) -> Result<(MetadataLog<H>, Recovery), StorageError> {
        let directory = format!("{}/{NAME}", config.metadata_directory());
        let newest = config.metadata_version_max;
        let segment_bytes = config.metadata_segment_bytes;
        let config = LogConfig { segment_bytes, planted: host.planted(), ..LogConfig::default() };
        let (mut log, recovery) = match Log::open(host.disk(), &directory, config).await {
            Err(StorageError::Full { .. }) => {
                free_space.release();
                Log::open(host.disk(), &directory, config).await?
            }
            opened => opened?,
        };
        log.mark_recovered();
        Ok((MetadataLog { host: host.clone(), directory, log, newest, free_space }, recovery))
    }

    pub(super) fn witness_recovered(&self, recovery: Recovery) {
        self.host.witness(Event::Recovered {
            partition: PartitionId::METADATA,
            log_start: self.log.start(),
            log_end: self.log.end(),
            cut_bytes: recovery.cut_bytes,
        });
    }

    /// What this program knows.
    pub(super) fn newest(&self) -> MetadataVersion {
        self.newest
    }

    pub(super) fn directory(&self) -> &str {
        &self.directory
    }

    pub(super) fn start(&self) -> Offset {
        self.log.start()
    }

    pub(super) fn bytes(&self) -> u64 {
        self.log.bytes()
    }

    pub(super) fn end(&self) -> Offset {
        self.log.end()
    }

    pub(super) fn epochs(&self) -> &model::Epochs {
        self.log.epochs()
    }

    /// Fails if the last batch alone has an epoch above `stored`. A node stores an epoch before it writes or fetches in
    /// it, so that batch is damaged, and would win an election against a longer log.
    pub(super) fn check_last_epoch(&self, stored: LeaderEpoch) -> Result<(), StorageError> {
        let Some(last) = self.epochs().entries().last().filter(|last| stored < last.epoch && last.start < self.end())
        else {
            return Ok(());
        };
        if BatchHeader::parse(&self.log.read(last.start, self.end(), 1)?)?.end_offset() < self.end() {
            return Ok(());
        }
        let reason =
            format!("the batch at offset {} has epoch {}, but this node is in epoch {stored}", last.start, last.epoch);
        Err(StorageError::Corrupt { file: self.directory.clone(), position: 0, reason })
    }

    /// Appends the records of one decision as one batch.
    pub(super) fn append(&mut self, epoch: LeaderEpoch, records: &[Record]) -> Result<(), StorageError> {
        let timestamp = self.host.wall_clock();
        let batch = encode(records, timestamp);
        let mut batch = BytesMut::from(batch);
        patch_batch(&mut batch, self.log.end(), epoch);
        self.append_fetched(&batch)
    }

    /// Appends the record of the new voters: a control batch, so that it is found without reading all other batches.
    pub(super) fn append_voters(&mut self, epoch: LeaderEpoch, voters: VoterSet) -> Result<(), StorageError> {
        let mut batch = BytesMut::from(encode(&[Record::Voters(voters)], self.host.wall_clock()));
        patch_batch(&mut batch, self.log.end(), epoch);
        mark_control(&mut batch);
        self.append_fetched(&batch)
    }

    /// What the log says of who votes, from `from` on: each record's offset, and the voters. It reads, and so verifies,
    /// all batches from `read_from` on.
    pub(super) fn voters_from(&self, from: Offset, read_from: Offset) -> Result<Vec<(Offset, VoterSet)>, ReadError> {
        if read_from < self.log.start() {
            self.log.verify_below_start()?;
        }
        let mut position = read_from.max(self.log.start());
        let mut changes = Vec::new();
        while position < self.log.end() {
            let bytes = self.log.read(position, self.log.end(), READ_BYTES_MAX)?;
            assert!(!bytes.is_empty(), "a log has no gap");
            for batch in batches(&bytes) {
                let (header, batch) = batch.map_err(StorageError::from)?;
                position = header.end_offset();
                if from <= header.base_offset {
                    let voters = wire::voters_of(&header, bytes.slice_ref(batch), self.newest)?;
                    changes.extend(voters.map(|voters| (header.base_offset, voters)));
                }
            }
        }
        Ok(changes)
    }

    /// Does this log have the batch of `mark`? `history` is its image's, and stands for what only snapshots have.
    pub(super) fn contains(&self, mark: CommitMark, history: Option<u64>) -> Result<bool, StorageError> {
        if self.host.planted().has(Bug::ForeignMetadataAccepted) {
            return Ok(true);
        }
        if mark.is_of_another_history(history) || self.log.end() < mark.end {
            return Ok(false);
        }
        let Some(checksum) = mark.checksum.filter(|_| self.log.start() < mark.end) else { return Ok(true) };
        let header = BatchHeader::parse(&self.log.read(mark.end.plus(-1), self.log.end(), 1)?)?;
        Ok((header.end_offset(), header.crc) == (mark.end, checksum))
    }

    /// Appends batches as another leader made them.
    pub(super) fn append_fetched(&mut self, bytes: &[u8]) -> Result<(), StorageError> {
        self.with_reserve(|log| log.append(bytes))?;
        for (header, _) in batches(bytes).flatten() {
            self.witness_append(&header);
        }
        Ok(())
    }

    /// Runs `write`. If the disk is full, releases the reserve and runs it again.
    fn with_reserve(
        &mut self,
        write: impl Fn(&mut Log<H::Disk>) -> Result<(), StorageError>,
    ) -> Result<(), StorageError> {
        for release in [FreeSpace::release, FreeSpace::release_others] {
            match write(&mut self.log) {
                Err(StorageError::Full { .. }) => release(&self.free_space),
                written => return written,
            }
        }
        write(&mut self.log)
    }

    pub(super) fn free_space(&self) -> &Arc<FreeSpace<H::Disk>> {
        &self.free_space
    }

    fn witness_append(&self, header: &BatchHeader) {
        self.host.witness(Event::Appended {
            partition: PartitionId::METADATA,
            epoch: header.leader_epoch,
            base: header.base_offset,
            end: header.end_offset(),
            crc: header.crc,
        });
    }

    pub(super) fn truncate(&mut self, to: Offset) -> Result<(), StorageError> {
        let from = self.log.end();
        self.with_reserve(|log| log.truncate_to(to))?;
        self.host.witness(Event::Truncated { partition: PartitionId::METADATA, from, to: self.log.end() });
        Ok(())
    }

    /// True if this log continues where `snapshot` ends, and is not the tail of another history.
    pub(super) fn continues_from(&self, snapshot: SnapshotId) -> bool {
        let epochs = self.log.epochs();
        let agrees = if self.log.start() < snapshot.end {
            epochs.epoch_at(snapshot.end.plus(-1)) == Some(snapshot.epoch)
        } else {
            epochs.entries().first().is_none_or(|first| snapshot.epoch <= first.epoch)
        };
        self.log.start() <= snapshot.end && snapshot.end <= self.log.end() && agrees
    }

    /// Begins to move the log's start up to `to`. None if it is there already.
    pub(super) fn begin_start(&self, to: Offset) -> Option<PendingStart<H::Disk>> {
        self.log.begin_start(to)
    }

    /// A snapshot stands for what lies below.
    pub(super) fn finish_start(&mut self, kept: StartKept) -> Result<(), StorageError> {
        let from = self.log.start();
        self.with_reserve(|log| log.finish_start(kept.clone()))?;
        let (partition, to, reason) = (PartitionId::METADATA, self.log.start(), LogStartReason::Snapshot);
        self.host.witness(Event::LogStartAdvanced { partition, from, to, reason });
        Ok(())
    }

    /// Moves the log's start up to `to`, and waits for it.
    pub(super) async fn begin_at(&mut self, to: Offset) -> Result<(), StorageError> {
        self.persist_start(to).await?.map_or(Ok(()), |kept| self.finish_start(kept))
    }

    /// Makes a new start durable, with the reserve if the disk is full: otherwise the node could not start there.
    async fn persist_start(&mut self, to: Offset) -> Result<Option<StartKept>, StorageError> {
        for release in [FreeSpace::release, FreeSpace::release_others] {
            let Some(start) = self.begin_start(to) else { return Ok(None) };
            match start.run().await {
                Err(StorageError::Full { .. }) => release(&self.free_space),
                kept => return kept.map(Some),
            }
        }
        let Some(start) = self.begin_start(to) else { return Ok(None) };
        start.run().await.map(Some)
    }

    /// Empties the log and makes it start at `to`. Its records belong to another history, or are below `to`.
    pub(super) async fn reset_to(&mut self, to: Offset) -> Result<(), StorageError> {
        let kept = self.persist_start(to).await?;
        self.finish_reset(kept)
    }

    /// Completes a reset whose new log start offset is already durable.
    pub(super) fn finish_reset(&mut self, kept: Option<StartKept>) -> Result<(), StorageError> {
        if !self.host.planted().has(Bug::InstallKeepsTail) {
            self.with_reserve(|log| log.truncate_to(log.start()))?;
        }
        kept.map_or(Ok(()), |kept| self.with_reserve(|log| log.finish_start(kept.clone())))
    }

    /// The snapshot that stands for all below `end`.
    pub(super) fn snapshot_at(&self, end: Offset) -> Option<SnapshotId> {
        let epoch = self.log.epochs().epoch_at(end.plus(-1)).filter(|_| self.log.start() < end)?;
        Some(SnapshotId { end, epoch })
    }

    pub(super) fn begin_sync(&mut self) -> Option<PendingSync<H::Disk>> {
        self.log.begin_sync()
    }

    /// Begins the last sync, after which nothing changes any more.
    pub(super) fn begin_close(&mut self) -> PendingSync<H::Disk> {
        self.log.begin_close()
    }

    /// The end below which everything is safe now.
    pub(super) fn finish_sync(&mut self, done: SyncedTo) -> Offset {
        let end = self.log.finish_sync(done);
        self.host.witness(Event::Synced { partition: PartitionId::METADATA, end });
        end
    }

    /// What a follower gets: batches as they are.
    pub(super) fn read(&self, from: Offset) -> Result<Bytes, StorageError> {
        self.log.read(from, self.log.end(), READ_BYTES_MAX)
    }

    /// Some of the batches in `from..below`; at least one if there is one.
    pub(super) fn read_committed(&self, from: Offset, below: Offset) -> Result<Vec<CommittedBatch>, ReadError> {
        let bytes = self.log.read(from, below, READ_BYTES_MAX)?;
        let mut committed = Vec::new();
        let mut position = 0;
        while position < bytes.len() {
            let header = BatchHeader::parse(&bytes[position..]).map_err(StorageError::from)?;
            let mut stored = Vec::new();
            batch_records(&header, bytes.slice(position..position + header.size), &mut stored)?;
            let values = stored.into_iter().map(|stored| stored.record.value.unwrap_or_default());
            let records = values.map(|value| Record::decode(&value, self.newest)).collect::<Result<Vec<_>, _>>()?;
            let (bytes, timestamp) = (header.size as u64, header.max_timestamp);
            committed.push(CommittedBatch {
                base: header.base_offset,
                records,
                bytes,
                checksum: header.crc,
                timestamp,
            });
            position += header.size;
        }
        Ok(committed)
    }
}

fn encode(records: &[Record], timestamp: Timestamp) -> Bytes {
    let encoded: Vec<records::Record> = records
        .iter()
        .map(|record| records::Record { timestamp, value: Some(record.encode().into()), ..records::Record::default() })
        .collect();
    records::encode_batch(&encoded, Compression::None, ProducerFields::default())
}
