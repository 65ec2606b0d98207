//! Repairs a damaged log of which no other replica has a copy.
//!
//! Every intact batch keeps its offsets. Lost batches are replaced by placeholders, as if compaction had removed them,
//! so consumers pass over them and their offsets are not reused. A [`Survey`] only reads. Its owner first
//! [saves](Survey::save) what will leave the log, and then [repairs](Survey::repair) it. Each segment is replaced
//! atomically, and an interrupted repair can be repeated.

mod copies;
mod extent;
mod misplaced;
mod reader;
mod survey;
mod transactions;

use std::fmt;
use std::ops::Range;

use bytes::{Bytes, BytesMut};
use host::{Disk, File};
use model::sorted::{SortedMap, SortedSet};
use model::{BatchHeader, EpochStart, Epochs, LeaderEpoch, Marker, Offset, Planted, Producers, Timestamp, patch_batch};

pub use self::copies::{has_records, offsets_of, read_copy};
use self::extent::Extent;
use self::reader::{Reader, append};
use self::transactions::RESTORED_MARKER_TIME;
pub use self::transactions::is_restored_marker;
use crate::checkpoint::{TEMPORARY, discard, replace_file};
use crate::compaction::{self, Placeholder};
use crate::recovery::{numbered, segment_path};
use crate::recovery_point::{self, RecoveryPoint};
use crate::sync_marker::SyncMarker;
use crate::{Log, StorageError, epoch_checkpoint, files, index_file, journal, log_start, producer_snapshot, withheld};

/// What to do about a read error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum BadSectors {
    /// Return it: the disk may recover.
    Fail,
    /// Count the sector as lost.
    Skip,
}

/// Records that were synced and are gone.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Loss {
    pub file: String,
    pub position: u64,
    /// Empty if the end of the log is lost and nothing says how many records it had.
    pub offsets: Range<Offset>,
    /// They are intact, but the marker of their transaction may be lost.
    pub is_undecided: bool,
}

/// What a broker knew of a log when it closed it for a repair.
#[non_exhaustive]
pub struct LogState {
    pub end: Offset,
    pub producers: Producers,
    pub epochs: Epochs,
}

impl<D: Disk> Log<D> {
    /// For [`Survey::with_state`].
    pub fn state_for_repair(&self) -> LogState {
        LogState { end: self.end(), producers: self.producers().clone(), epochs: self.epochs().clone() }
    }
}

/// What is left of a log that is not open.
pub struct Survey<D> {
    disk: D,
    directory: String,
    bad_sectors: BadSectors,
    extent: Extent,
    /// The log, in order.
    spans: Vec<Span>,
    /// The segment with the first invalid bytes that are not known to have been synced.
    torn_segment: Option<Offset>,
    /// The intact batches after those bytes.
    tail: Vec<Span>,
    /// Written instead of placeholders.
    markers: SortedMap<Offset, Marker>,
    /// The first offsets of lost spans that are intact, but whose transaction has no known outcome.
    undecided: SortedSet<Offset>,
    /// The leader epochs that are known to begin inside a lost span, by their first offset.
    lost_epochs: SortedMap<Offset, LeaderEpoch>,
}

/// Adjacent batches of one segment. Intact ones have one leader epoch; for lost ones, `epoch` is that of the first.
#[derive(Clone)]
struct Span {
    segment: Offset,
    bytes: Range<u64>,
    offsets: Range<Offset>,
    epoch: LeaderEpoch,
    latest: Timestamp,
    /// Zero if they are lost.
    batches: u64,
}

impl Span {
    fn is_lost(&self) -> bool {
        self.batches == 0
    }
}

impl fmt::Display for Loss {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Loss { file, position, offsets: Range { start, end }, is_undecided } = self;
        write!(formatter, "{file} at byte {position}: ")?;
        if *is_undecided {
            write!(formatter, "offsets {start} to {} are lost with the marker of their transaction", end.plus(-1))
        } else if start < end {
            write!(formatter, "offsets {start} to {} are lost", end.plus(-1))
        } else {
            write!(formatter, "any records from offset {start} on are lost, and their offsets will be reused")
        }
    }
}

/// Fits fetched batches to a follower's log whose last leader epoch is `last`. A repair has to guess the epoch of lost
/// batches if no checkpoint has it, and recovery would take an epoch that decreases for damage.
pub fn raise_guessed_epochs(batches: Bytes, last: LeaderEpoch) -> Bytes {
    let is_too_low =
        |header: &BatchHeader| header.leader_epoch < last && (header.is_placeholder() || is_restored_marker(header));
    let low: Vec<_> = model::batches(&batches).map_while(|batch| Some(batch.ok()?.0).filter(is_too_low)).collect();
    if low.is_empty() {
        return batches;
    }
    let (mut raised, mut position) = (BytesMut::from(batches), 0);
    for header in low {
        patch_batch(&mut raised[position..], header.base_offset, last);
        position += header.size;
    }
    raised.freeze()
}

/// True if the log in `directory` was truncated after it had the offsets below `end`, the last of them in `epoch`: its
/// files show a later epoch before there. Also true if they cannot be read.
pub fn was_truncated_since<D: Disk>(disk: &D, directory: &str, end: Offset, epoch: LeaderEpoch) -> bool {
    let Ok(Extent { epochs, marker, .. }) = Extent::read(disk, directory, BadSectors::Skip) else { return true };
    let checkpointed = epochs.and_then(|epochs| epochs.epoch_at(end.plus(-1)));
    Some(epoch) < checkpointed.max(marker.filter(|marker| marker.end <= end).map(|marker| marker.epoch))
}

/// The start offset that a repair gives the log in `directory`, also if its checkpoint is damaged or missing.
pub(crate) fn start_of<D: Disk>(disk: &D, directory: &str) -> Offset {
    Extent::read(disk, directory, BadSectors::Skip).map_or(Offset::ZERO, |extent| extent.start)
}

/// The intact batches that recovery is about to cut with a torn write. Damage that follows a power loss can look like
/// one, and then they were acknowledged.
pub struct TornTail<D>(Survey<D>);

impl<D: Disk> TornTail<D> {
    /// None if there are no such batches. Reads only what is not known to be synced.
    ///
    /// # Errors
    /// Disk errors.
    pub fn find(disk: &D, directory: &str) -> Result<Option<TornTail<D>>, StorageError> {
        let mut survey = Survey::unread(disk, directory, BadSectors::Fail)?;
        let point = survey.extent.durable.unwrap_or(RecoveryPoint { segment: Offset::ZERO, position: 0 });
        let (position, offset) =
            survey.extent.durable_offset.map_or((0, point.segment), |offset| (point.position, offset));
        // Recovery uses only positions.
        survey.extent.end_min = Offset::ZERO;
        survey.read_from(point.segment, position, offset)?;
        Ok((!survey.tail.is_empty()).then_some(TornTail(survey)))
    }

    /// If some of them are below `committed`, whose last record has `epoch`, the invalid bytes were synced. They are
    /// then marked as such, so that recovery reports damage and cuts nothing. False if none is.
    ///
    /// # Errors
    /// Disk errors.
    pub fn mark_if_committed(&self, committed: Offset, epoch: LeaderEpoch) -> Result<bool, StorageError> {
        let Survey { disk, directory, tail, .. } = &self.0;
        // A later epoch shows that the log was truncated since.
        let candidates = tail.iter().take_while(|span| span.offsets.start < committed && span.epoch <= epoch);
        let Some(last) = candidates.last() else { return Ok(false) };
        let point = RecoveryPoint { segment: last.segment, position: last.bytes.end };
        let path = SyncMarker { point, end: last.offsets.end, epoch: last.epoch }.path(directory);
        disk.create(&path).map(|_| true).map_err(|error| StorageError::of(&path, &error))
    }

    /// Durably copies them to segment files in `target`.
    ///
    /// # Errors
    /// Disk errors.
    pub async fn save(&self, target: &str) -> Result<(), StorageError> {
        self.0.save(target).await
    }
}

impl<D: Disk> Survey<D> {
    /// Reads the whole log in `directory`. The caller knows that it had all offsets below `end_min`.
    ///
    /// # Errors
    /// Disk errors.
    pub fn of(disk: &D, directory: &str, end_min: Offset, bad_sectors: BadSectors) -> Result<Survey<D>, StorageError> {
        let mut survey = Survey::unread(disk, directory, bad_sectors)?;
        survey.read_all(end_min)?;
        survey.settle_transactions(None)?;
        Ok(survey)
    }

    /// The same for a running broker. `closed` is the state of the log, if it was open.
    ///
    /// # Errors
    /// Disk errors.
    pub fn with_state(
        disk: &D,
        directory: &str,
        closed: Option<LogState>,
        planted: Planted,
    ) -> Result<Survey<D>, StorageError> {
        let mut survey = Survey::unread(disk, directory, BadSectors::Fail)?;
        let closed = closed.map(|LogState { end, producers, epochs }| {
            (survey.extent.epochs, survey.extent.has_all_epochs) = (Some(epochs), true);
            (end, producers)
        });
        survey.read_all(closed.as_ref().map_or(Offset::ZERO, |(end, _)| *end))?;
        survey.with_settled_transactions(closed, planted)
    }

    /// The same for a log that the broker could not open, and that had all offsets below `end_min`.
    ///
    /// # Errors
    /// Disk errors.
    pub fn of_unopened(
        disk: &D,
        directory: &str,
        end_min: Offset,
        planted: Planted,
    ) -> Result<Survey<D>, StorageError> {
        let mut survey = Survey::unread(disk, directory, BadSectors::Fail)?;
        survey.read_all(end_min)?;
        survey.with_settled_transactions(None, planted)
    }

    fn with_settled_transactions(
        mut self,
        closed: Option<(Offset, Producers)>,
        planted: Planted,
    ) -> Result<Survey<D>, StorageError> {
        if !model::planted!(planted, "lost-marker-commits",
            missing: "A repair restores a lost transaction marker, or gives up the records that it would have ended.",
            had: "Trial's broker", breaks: "read_committed consumers get aborted records")
        {
            self.settle_transactions(closed)?;
        }
        Ok(self)
    }

    fn read_all(&mut self, end_min: Offset) -> Result<(), StorageError> {
        self.extent.end_min = self.extent.end_min.max(end_min);
        self.read_from(Offset::ZERO, 0, Offset::ZERO)
    }

    fn unread(disk: &D, directory: &str, bad_sectors: BadSectors) -> Result<Survey<D>, StorageError> {
        let (extent, disk, directory) =
            (Extent::read(disk, directory, bad_sectors)?, disk.clone(), directory.to_owned());
        let (spans, torn_segment, tail, markers, undecided, lost_epochs) = Default::default();
        Ok(Survey { disk, directory, bad_sectors, extent, spans, torn_segment, tail, markers, undecided, lost_epochs })
    }

    /// The log start offset.
    pub fn start(&self) -> Offset {
        self.extent.start
    }

    pub fn losses(&self) -> Vec<Loss> {
        let loss = |span: &Span| Loss {
            file: segment_path(&self.directory, span.segment),
            position: span.bytes.start,
            offsets: span.offsets.clone(),
            is_undecided: self.undecided.contains(&span.offsets.start),
        };
        self.spans.iter().filter(|span| span.is_lost()).map(loss).collect()
    }

    /// The same without records that were deleted anyway.
    pub fn losses_above_start(&self) -> Vec<Loss> {
        let is_deleted = |loss: &Loss| !loss.offsets.is_empty() && loss.offsets.end <= self.start();
        self.losses().into_iter().filter(|loss| !is_deleted(loss)).collect()
    }

    /// True if intact batches follow a torn write, and will be cut with it.
    pub fn has_torn_tail(&self) -> bool {
        !self.tail.is_empty()
    }

    /// Durably copies what a repair takes out to `target`: damaged bytes as `<offset>.damaged`, and the intact batches
    /// of a torn tail or an undecided transaction as segments.
    ///
    /// # Errors
    /// Disk errors.
    pub async fn save(&self, target: &str) -> Result<(), StorageError> {
        let leaving: Vec<&Span> = self.spans.iter().filter(|span| span.is_lost()).chain(&self.tail).collect();
        for span in leaving {
            let is_damaged = span.is_lost() && !self.undecided.contains(&span.offsets.start);
            let path = numbered(target, span.offsets.start, if is_damaged { ".damaged" } else { ".log" });
            let file = self.disk.create(&path).map_err(|error| StorageError::of(&path, &error))?;
            self.reader(span.segment)?.copy(&span.bytes, &file, &path)?;
            file.sync().await.map_err(|error| StorageError::of(&path, &error))?;
        }
        self.disk.sync_directory(target).await.map_err(|error| StorageError::of(target, &error))
    }

    /// Keeps consumers from passing over the lost offsets, because another replica may have them. Call it before
    /// [`Survey::repair`], which makes it durable.
    ///
    /// # Errors
    /// Disk errors.
    pub fn withhold_losses(&self) -> std::io::Result<()> {
        let mut paths = self.losses().into_iter().map(|loss| withheld::path(&self.directory, &loss.offsets));
        paths.try_for_each(|path| self.disk.open(&path).or_else(|_| self.disk.create(&path)).map(drop))
    }

    /// Undoes [`Survey::withhold_losses`] of earlier repairs.
    ///
    /// # Errors
    /// Disk errors.
    pub fn accept_losses(&self) -> std::io::Result<()> {
        let mut names =
            self.disk.list(&self.directory)?.into_iter().filter(|name| withheld::offsets_of(name).is_some());
        names.try_for_each(|name| self.disk.remove(&format!("{}/{name}", self.directory)))
    }

    /// Rewrites the damaged segments and the checkpoints, after which the log can be opened.
    ///
    /// # Errors
    /// Disk errors. It needs free space for a copy of one segment.
    pub async fn repair(self) -> Result<(), StorageError> {
        let Survey { disk, directory, extent, .. } = &self;
        let Some(last) = self.torn_segment.or(extent.bases.last().copied()) else { return Ok(()) };
        let failed = |error| StorageError::of(directory, &error);
        // The index that knows where the log ended is removed before its segment is replaced.
        if let Some((point, end)) = extent.durable.zip(extent.durable_offset) {
            let path = SyncMarker { point, end, epoch: LeaderEpoch::NONE }.path(directory);
            disk.open(&path).or_else(|_| disk.create(&path)).map_err(failed)?;
        }
        let names = files::list(disk, directory).map_err(failed)?;
        let remove = |name: &String| disk.remove(&format!("{directory}/{name}"));
        // Journal entries must not reach a rewritten file, so the old files must do without them first.
        for name in &names {
            if crate::recovery::base_of(name).is_some_and(|base| !self.is_checkpointed(base)) {
                disk.open(&format!("{directory}/{name}")).map_err(failed)?.sync().await.map_err(failed)?;
            }
        }
        names.iter().filter(|name| journal::is_marker(name)).try_for_each(remove).map_err(failed)?;

        // It tells readers that the log has empty batches, and makes the cleaner begin again.
        if self.spans.iter().any(Span::is_lost) || names.iter().any(|name| name == compaction::CHECKPOINT) {
            let path = format!("{directory}/{}", compaction::CHECKPOINT);
            replace_file(disk, &path, log_start::to_text(extent.start).as_bytes()).await.map_err(failed)?;
        }

        self.remove_lost_batches_from_snapshots(&names).await?;
        let mut point = RecoveryPoint { segment: last, position: 0 };
        for &base in &extent.bases[..extent.bases.partition_point(|base| *base <= last)] {
            point.position = self.repair_segment(base).await?;
        }
        let spans = self.spans.iter().filter(|span| !span.offsets.is_empty());
        let mut starts = self.lost_epochs.clone();
        starts.extend(spans.map(|span| (span.offsets.start, span.epoch)));
        let epochs = Epochs::from_entries(starts.into_iter().map(|(start, epoch)| EpochStart { epoch, start }));
        let checkpoints = [
            (log_start::FILE_NAME, log_start::to_text(extent.start)),
            (epoch_checkpoint::FILE_NAME, epoch_checkpoint::to_text(&epochs)),
            (recovery_point::FILE_NAME, point.to_text()),
        ];
        for (name, text) in checkpoints {
            replace_file(disk, &format!("{directory}/{name}"), text.as_bytes()).await.map_err(failed)?;
        }
        names.iter().filter(|name| SyncMarker::of(name).is_some()).try_for_each(remove).map_err(failed)?;
        disk.sync_directory(directory).await.map_err(failed)
    }

    /// Otherwise the retry of a lost batch would be acknowledged as a duplicate.
    async fn remove_lost_batches_from_snapshots(&self, names: &[String]) -> Result<(), StorageError> {
        let Some(first_lost) = self.spans.iter().find(|span| span.is_lost()) else { return Ok(()) };
        let is_lost = |offset: Offset| {
            let span = self.spans.get(self.spans.partition_point(|span| span.offsets.end <= offset));
            span.is_some_and(|span| span.is_lost() && span.offsets.contains(&offset))
        };
        let offsets = names.iter().filter_map(|name| producer_snapshot::offset_of(name));
        for offset in offsets.filter(|offset| first_lost.offsets.start < *offset) {
            let path = producer_snapshot::path(&self.directory, offset);
            let Some(before) = producer_snapshot::read(&self.disk, &path) else { continue };
            let mut after = before.clone();
            after.forget_batches(is_lost);
            if after != before {
                let replaced = replace_file(&self.disk, &path, &producer_snapshot::encode(&after)).await;
                replaced.map_err(|error| StorageError::of(&path, &error))?;
            }
        }
        Ok(())
    }

    /// Returns the length of its valid part. Recovery cuts the rest.
    async fn repair_segment(&self, base: Offset) -> Result<u64, StorageError> {
        let (disk, path) = (&self.disk, segment_path(&self.directory, base));
        let failed = |error| StorageError::of(&path, &error);
        let spans = &self.spans[self.spans.partition_point(|span| span.segment < base)..];
        let spans = &spans[..spans.partition_point(|span| span.segment == base)];
        if let Some(last) = spans.last().filter(|_| !spans.iter().any(Span::is_lost)) {
            if !self.is_checkpointed(base) {
                index_file::remove(disk, &self.directory, base).map_err(failed)?;
            }
            return Ok(last.bytes.end);
        }
        let temporary = format!("{path}{TEMPORARY}");
        let length = self.rewrite(base, spans, &temporary).await.inspect_err(|_| discard(disk, &temporary))?;
        index_file::remove(disk, &self.directory, base)
            .and_then(|()| disk.rename(&temporary, &path))
            .map_err(failed)?;
        Ok(length)
    }

    async fn rewrite(&self, base: Offset, spans: &[Span], path: &str) -> Result<u64, StorageError> {
        let failed = |error| StorageError::of(path, &error);
        let file = files::remove_if_present(&self.disk, path).and_then(|()| self.disk.create(path)).map_err(failed)?;
        let mut reader = self.reader(base)?;
        for span in spans {
            if !span.is_lost() {
                reader.copy(&span.bytes, &file, path)?;
                continue;
            }
            let mut base = span.offsets.start;
            while base < span.offsets.end {
                let (end, batch) = self.replacement(span, base);
                append(&file, path, &batch)?;
                base = end;
            }
        }
        file.sync().await.and_then(|()| file.length()).map_err(failed)
    }

    /// The batch that stands for the lost offsets of `span` from `base` on, and its end.
    fn replacement(&self, span: &Span, base: Offset) -> (Offset, Vec<u8>) {
        let epoch =
            self.lost_epochs.range(span.offsets.start..=base).next_back().map_or(span.epoch, |(_, epoch)| *epoch);
        let epoch_end = self.lost_epochs.range(base.plus(1)..).next().map_or(span.offsets.end, |(start, _)| *start);
        let end = match self.markers.range(base..span.offsets.end).next() {
            Some((&offset, marker)) if offset == base => {
                let mut batch = marker.encode(RESTORED_MARKER_TIME);
                patch_batch(&mut batch, base, epoch);
                return (base.plus(1), batch);
            }
            next => next.map_or(span.offsets.end, |(&offset, _)| offset),
        };
        let end = end.min(epoch_end).min(Offset(base.0.saturating_add(i32::MAX.into())));
        (end, Placeholder { base, end, epoch, latest: span.latest, is_loss: true }.encode())
    }

    /// True if the whole segment lies below the recovery point.
    fn is_checkpointed(&self, base: Offset) -> bool {
        self.extent.recovery_point.is_some_and(|point| base < point.segment)
    }

    fn reader(&self, base: Offset) -> Result<Reader<D::File>, StorageError> {
        Reader::open(&self.disk, segment_path(&self.directory, base), self.bad_sectors)
    }
}
