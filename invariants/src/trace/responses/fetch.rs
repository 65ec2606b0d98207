//! What a successful Fetch of a consumer may contain.

use evidence::StoredBatch;
use evidence::audit::{EdgeKind, Fetched};
use model::Offset;

use super::{Exchange, within};
use crate::trace::shadow::Batch;

impl Exchange<'_> {
    pub(super) fn judge_fetch(&self, fetched: &Fetched) -> Result<(), String> {
        let EdgeKind::Fetch(offset) = self.request.kind else { return Ok(()) };
        // As in Kafka, a follower serves what it knew to be committed until it has compared its log with the leader's.
        let is_follower = self.replica.leading.is_none();
        if is_follower && self.world.brings_back(self.request.partition, self.node, fetched.high_watermark) {
            return Ok(());
        }
        let (start, end) = (*self.log_starts().start(), self.replica.end);
        if offset < start || end < offset {
            return Err(format!("the error must be OffsetOutOfRange: the log has the offsets {start}..{end}"));
        }
        within("the log start offset", fetched.log_start, self.log_starts())?;
        within("the high watermark", fetched.high_watermark, self.high_watermarks())?;
        let stable = self.last_stable_offsets(fetched.high_watermark);
        within("the last stable offset", fetched.last_stable, stable.clone())?;
        let (readable_min, readable_max) = match self.request.read_committed {
            true => (*stable.start(), fetched.last_stable),
            false => (self.before.high_watermark, fetched.high_watermark),
        };
        let Some(last) = fetched.batches.last() else {
            self.judge_wait(fetched)?;
            // A read from the object store takes longer than the probe lets a fetch wait. The broker also reads there
            // what a repair has emptied in its own log.
            let is_uploaded = self.world.remote_log(self.request.partition).is_some_and(|remote| offset < remote.end);
            let is_emptied = self.replica.log.holding(offset).is_some_and(|batch| batch.is_compacted());
            let is_remote = offset < self.replica.start || is_uploaded && is_emptied;
            let has_records = !is_remote && self.has_records(offset, readable_min);
            return if has_records { Err(format!("the records below {readable_min} are missing")) } else { Ok(()) };
        };
        if readable_max < last.end {
            return Err(format!("a batch ends at {}, but only offsets below {readable_max} are readable", last.end));
        }
        self.judge_batches(offset, &fetched.batches)?;
        self.judge_aborted(offset, last.end, fetched)
    }

    /// Whether the log must have a record at these offsets. A consumer does not get the empty batches that compaction
    /// or a repair leaves.
    fn has_records(&self, from: Offset, to: Offset) -> bool {
        let Some(state) = self.world.partition(self.request.partition).filter(|_| from < to) else { return false };
        let is_emptied = |batch: &Batch| {
            batch.is_compacted() || self.world.excuses_missing(self.node, self.request.partition, batch.base..batch.end)
        };
        let mut kept = state.gone.gaps(&(from..to)).collect::<Vec<_>>().into_iter();
        !self.replica.is_compacting()
            && kept.any(|part| state.canonical.overlapping(part.start, part.end).any(|batch| !is_emptied(batch)))
    }

    fn judge_batches(&self, offset: Offset, batches: &[StoredBatch]) -> Result<(), String> {
        let (partition, mut next) = (self.request.partition, offset);
        for &StoredBatch { base, end, epoch, crc, .. } in batches {
            let batch = self.world.batch(partition, base, end, epoch, crc);
            if end <= next || self.has_records(next, base) {
                return Err(format!("{batch} is in place of the batch with offset {next}"));
            }
            let committed = self.world.partition(partition).and_then(|state| state.canonical.holding(next.max(base)));
            if let Some(committed) = committed.filter(|committed| !committed.agrees_with(&batch)) {
                return Err(format!("{batch} is where the log has {committed}"));
            }
            next = end;
        }
        Ok(())
    }

    /// A consumer skips the batches of a listed transaction up to its marker. So each aborted batch needs an entry that
    /// begins at or before it, and each entry must be of an aborted transaction.
    fn judge_aborted(&self, from: Offset, to: Offset, fetched: &Fetched) -> Result<(), String> {
        if !self.request.read_committed {
            return if fetched.aborted.is_empty() { Ok(()) } else { Err("aborted transactions are listed".into()) };
        }
        let (transactions, local_start) = (&self.replica.transactions, self.replica.start);
        let Some(summary) = transactions.summary() else { return Ok(()) };
        let has_records = |batch: &&StoredBatch| {
            !self.world.batch(self.request.partition, batch.base, batch.end, batch.epoch, batch.crc).is_compacted()
        };
        for &(producer, first, marker) in summary.aborted.iter().filter(|one| one.1 < to && from < one.2) {
            let mut own = fetched.batches.iter().filter(has_records).map(|batch| batch.base).filter(|base| {
                (first..marker).contains(base) && transactions.batch(*base).is_some_and(|one| one.producer == producer)
            });
            let is_listed = |base: Offset| fetched.aborted.iter().any(|&(of, at)| of == producer && at <= base);
            if let Some(base) = own.next().filter(|base| !is_listed(*base)) {
                return Err(format!("the aborted transaction of producer {producer} at offset {base} is not listed"));
            }
        }
        let is_known = |offset: Offset| local_start <= offset && self.replica.log.holding(offset).is_some();
        let is_aborted = |producer, offset: Offset| {
            summary.aborted.iter().any(|&(of, first, marker)| of == producer && (first..marker).contains(&offset))
        };
        match fetched.aborted.iter().find(|&&(producer, first)| is_known(first) && !is_aborted(producer, first)) {
            Some((producer, first)) => {
                Err(format!("producer {producer} is listed, but has not aborted offset {first}"))
            }
            None => Ok(()),
        }
    }
}
