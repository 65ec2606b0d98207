//! A partition's side of log compaction. Everything but the swap of files happens outside its lock.

use host::Host;
use model::{Bug, Event, Timestamp};
use storage::{Compaction, Due, KeptCompaction, RewrittenBatch, Step, StorageError, Swap};
use tokio::sync::OwnedMutexGuard;

use super::{Partition, PartitionError};

/// A compaction in progress. Removing the partition waits until this is dropped.
pub(crate) struct Compacting<H: Host> {
    compaction: Compaction<H::Disk>,
    delete_retention_ms: i64,
    _turn: OwnedMutexGuard<()>,
}

impl<H: Host> Compacting<H> {
    pub(crate) fn keep_markers(&mut self) {
        self.compaction.keep_markers();
    }

    pub(crate) fn step(&mut self) -> Result<Step<H::Disk>, StorageError> {
        self.compaction.step()
    }

    pub(crate) async fn keep(self) -> Result<KeptCompaction, StorageError> {
        self.compaction.keep().await
    }
}

impl<H: Host> Partition<H> {
    /// Whether compacting its log is worth it at the wall-clock time `now`.
    pub(crate) fn compaction_due(&self, now: Timestamp) -> Result<Option<Due>, PartitionError> {
        let state = self.lock();
        let high_watermark = state.replica.high_watermark();
        let ignores_transactions = self.host.planted().has(Bug::TransactionStopsCleaner);
        let below = if ignores_transactions { high_watermark } else { state.log.stable_end(high_watermark) };
        Ok(state.log.compaction_due(now, below)?)
    }

    /// Starts to compact the log, if there is anything to do and the partition is not removed.
    pub(crate) fn begin_compaction(&self, now: Timestamp, key_bytes_max: u64) -> Option<Compacting<H>> {
        let turn = self.compacting.clone().try_lock_owned().ok()?;
        let state = self.lock();
        if state.is_removed {
            return None;
        }
        let below = state.log.stable_end(state.replica.high_watermark());
        let compaction = state.log.begin_compaction(now, below, key_bytes_max)?;
        let delete_retention = self.settings().log.delete_retention;
        let delete_retention_ms = i64::try_from(delete_retention.as_millis()).unwrap_or(i64::MAX);
        Some(Compacting { compaction, delete_retention_ms, _turn: turn })
    }

    pub(crate) fn is_removed(&self) -> bool {
        self.lock().is_removed
    }

    /// These batches will be others, once the file takes its place that they stand in.
    pub(crate) fn will_be_rewritten(&self, batches: Vec<RewrittenBatch>) {
        for RewrittenBatch { base, end, epoch, crc, kept } in batches {
            let crc = crc.unwrap_or(0);
            self.host.witness(Event::BatchCompacted { partition: self.id, epoch, base, end, crc, kept });
        }
    }

    /// Puts a compacted file in its place. False if the log has changed there: the compaction is over.
    pub(crate) fn swap(
        &self,
        compacting: &Compacting<H>,
        swap: Swap<<H::Disk as host::Disk>::File>,
    ) -> Result<bool, PartitionError> {
        let mut state = self.lock();
        let (from, to) = swap.offsets();
        let is_done = state.log.swap(swap)?;
        if is_done {
            self.host.witness(Event::Compacted {
                partition: self.id,
                from,
                to,
                now: compacting.compaction.now(),
                delete_retention_ms: compacting.delete_retention_ms,
            });
        }
        self.sync_if_needed(&mut state);
        Ok(is_done)
    }

    pub(crate) fn abandon_compaction(&self) {
        if let Some(state) = Some(self.lock()).filter(|state| !state.is_removed) {
            state.log.abandon_compaction();
        }
    }

    /// All files are in their places.
    pub(crate) fn finish_compaction(&self, kept: KeptCompaction) -> Result<(), PartitionError> {
        let mut state = self.lock();
        state.log.finish_compaction(kept)?;
        self.host.witness(Event::CompactionEnded { partition: self.id });
        self.sync_if_needed(&mut state);
        Ok(())
    }
}
