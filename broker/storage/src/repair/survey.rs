//! Divides the segments of a log into intact batches, lost ones and a torn tail.

use host::{Disk, File};
use model::{BatchHeader, EpochStart, Epochs, LeaderEpoch, Offset, Timestamp};

use super::misplaced::Misplaced;
use super::reader::Reader;
use super::{Span, Survey};
use crate::StorageError;

/// A batch that claims to be further ahead than this is not believed: its offset has no checksum.
const GAP_OFFSETS_MAX: i64 = 1 << 40;

/// The part of a segment that is read.
struct Part {
    segment: Offset,
    position: u64,
    offset: Offset,
    next_segment: Option<Offset>,
    length: u64,
}

impl<D: Disk> Survey<D> {
    /// Reads the segments from `first` on, and that one from `position`, where it has `offset`.
    pub(super) fn read_from(&mut self, first: Offset, position: u64, offset: Offset) -> Result<(), StorageError> {
        let (mut parts, mut intact) = (Vec::new(), Vec::new());
        let bases = self.extent.bases.clone();
        for (index, &segment) in bases.iter().enumerate().filter(|(_, base)| first <= **base) {
            let mut reader = self.reader(segment)?;
            let (position, offset) = if segment == first { (position, offset) } else { (0, segment) };
            let part =
                Part { segment, position, offset, next_segment: bases.get(index + 1).copied(), length: reader.length };
            self.find_intact(&mut reader, &part, &mut intact)?;
            parts.push(part);
        }
        let mut rest = &intact[..];
        for part in &parts {
            if !self.take_segment(part, &mut rest)? {
                self.torn_segment = Some(part.segment);
                break;
            }
        }
        self.tail = rest.to_vec();
        Ok(())
    }

    /// The intact batches of one segment.
    pub(super) fn intact_spans(&mut self, segment: Offset) -> Result<Vec<Span>, StorageError> {
        let (mut reader, mut intact) = (self.reader(segment)?, Vec::new());
        let next_segment = self.extent.bases.iter().copied().find(|base| segment < *base);
        let part = Part { segment, position: 0, offset: segment, next_segment, length: reader.length };
        self.find_intact(&mut reader, &part, &mut intact)?;
        Ok(intact)
    }

    fn find_intact(
        &mut self,
        reader: &mut Reader<impl File>,
        part: &Part,
        intact: &mut Vec<Span>,
    ) -> Result<(), StorageError> {
        let (mut position, mut expected) = (part.position, part.offset);
        let end = part.next_segment.unwrap_or(Offset(i64::MAX));
        let mut misplaced = None;
        while expected < end {
            let gap = |header: &BatchHeader| header.base_offset.0.saturating_sub(expected.0);
            let is_within =
                |header: &BatchHeader| header.base_offset.0.saturating_add(header.last_offset_delta.into()) < end.0;
            let found = match reader.batch(position, |header| gap(header) == 0 && is_within(header))? {
                Some(header) => Some((position, header)),
                None => {
                    let fits = |header: &BatchHeader| (1..GAP_OFFSETS_MAX).contains(&gap(header)) && is_within(header);
                    search_in_order(reader, position, fits, &mut misplaced)?
                }
            };
            let Some((at, header)) = found else { break };
            (position, expected) = (at + header.size as u64, header.end_offset());
            let is_checkpointed = self.extent.recovery_point.is_some_and(|point| at < point.synced_bytes(part.segment));
            let known = self.checkpointed_epoch(header.base_offset).filter(|_| is_checkpointed);
            let is_contradicted = self.extent.marker.is_some_and(|marker| marker.contradicts(part.segment, &header));
            if known.is_none_or(|known| known == header.leader_epoch) && !is_contradicted {
                // A torn write does not leave whole batches in the wrong order.
                if intact
                    .last()
                    .is_some_and(|last| last.offsets.end == header.base_offset && header.leader_epoch < last.epoch)
                {
                    self.extent.end_min = self.extent.end_min.max(expected);
                }
                let (bytes, offsets) = (at..position, header.base_offset..expected);
                let (epoch, latest) = (header.leader_epoch, header.max_timestamp);
                push_batch(intact, Span { segment: part.segment, bytes, offsets, epoch, latest, batches: 1 });
            }
        }
        Ok(())
    }

    /// Moves the segment's spans from `intact` to the log, with the gaps between. False if it ends in a torn write.
    fn take_segment(&mut self, part: &Part, intact: &mut &[Span]) -> Result<bool, StorageError> {
        let Part { segment, mut position, mut offset, next_segment, length } = *part;
        let durable_bytes = self.extent.durable_bytes(segment);
        loop {
            let next = intact.first().filter(|span| span.segment == segment);
            let end = next.map(|span| span.offsets.start).or(next_segment).unwrap_or(self.extent.end_min.max(offset));
            let is_log_end = next.is_none() && next_segment.is_none();
            if offset < end || is_log_end && position < length.max(durable_bytes) {
                if durable_bytes <= position && self.extent.end_min <= offset {
                    return Ok(false);
                }
                let bytes = position..next.map_or(length, |span| span.bytes.start);
                let (before, after) = (self.spans.last(), intact.first());
                let epoch = self.checkpointed_epoch(offset).max(before.map(|span| span.epoch)).unwrap_or_default();
                let epoch = epoch.max(self.claimed_epoch(segment, position, after)?.unwrap_or(epoch));
                let epoch = after.map_or(epoch, |span| span.epoch.min(epoch));
                let fits = |entry: &&EpochStart| {
                    (offset < entry.start && entry.start < end)
                        && (epoch < entry.epoch && after.is_none_or(|span| entry.epoch <= span.epoch))
                };
                let begun = self.extent.epochs.iter().flat_map(Epochs::entries).filter(fits);
                self.lost_epochs.extend(begun.map(|entry| (entry.start, entry.epoch)));
                let latest = before.or(after).map_or(Timestamp(-1), |span| span.latest);
                self.spans.push(Span { segment, bytes, offsets: offset..end, epoch, latest, batches: 0 });
            }
            let Some(span) = next else { return Ok(true) };
            (position, offset) = (span.bytes.end, span.offsets.end);
            self.spans.push(span.clone());
            *intact = &intact[1..];
        }
    }

    /// The leader epoch in the header of a damaged batch that is newer than the checkpoint, unless what follows has a
    /// lower one. With an earlier epoch, its placeholder would make a follower truncate an intact copy.
    fn claimed_epoch(
        &self,
        segment: Offset,
        position: u64,
        after: Option<&Span>,
    ) -> Result<Option<LeaderEpoch>, StorageError> {
        let is_checkpointed = self.extent.recovery_point.is_some_and(|point| position < point.synced_bytes(segment));
        if self.extent.epochs.is_some() && (is_checkpointed || self.extent.has_all_epochs) {
            return Ok(None);
        }
        let most = after.map(|span| span.epoch).or(self.extent.marker.map(|marker| marker.epoch));
        let mut reader = self.reader(segment)?;
        // With a valid checksum, the damage may be in the epoch itself.
        let is_in_doubt = reader.batch(position, |_| true)?.is_some();
        let claimed = reader.header(position)?.map(|header| header.leader_epoch);
        Ok(claimed.filter(|_| claimed == most || claimed < most && !is_in_doubt))
    }

    fn checkpointed_epoch(&self, offset: Offset) -> Option<LeaderEpoch> {
        self.extent.epochs.as_ref()?.epoch_at(offset)
    }
}

/// The first batch after a damaged one that `fits` and is not misplaced. A segment's first search sets `misplaced`.
fn search_in_order(
    reader: &mut Reader<impl File>,
    mut damaged: u64,
    fits: impl Fn(&BatchHeader) -> bool,
    misplaced: &mut Option<Misplaced>,
) -> Result<Option<(u64, BatchHeader)>, StorageError> {
    while let Some(found @ (position, _)) = reader.search(damaged, &fits)? {
        if misplaced.is_none() {
            *misplaced = Some(Misplaced::find(reader, found, &fits)?);
        }
        let Some(end) = misplaced.as_ref().and_then(|misplaced| misplaced.end_at(position)) else {
            return Ok(Some(found));
        };
        model::reached!("a repair passed over a misplaced batch");
        damaged = end - 1;
    }
    Ok(None)
}

/// A leader epoch has no checksum. If it decreases, this batch is damaged, or the previous one stands out and is.
fn push_batch(intact: &mut Vec<Span>, batch: Span) {
    if let [earlier @ .., last] = &intact[..]
        && batch.epoch < last.epoch
    {
        if 1 < last.batches || batch.epoch < earlier.last().map_or(LeaderEpoch(0), |span| span.epoch) {
            return;
        }
        intact.pop();
    }
    match intact.last_mut() {
        Some(last) if (last.segment, last.bytes.end, last.epoch) == (batch.segment, batch.bytes.start, batch.epoch) => {
            (last.bytes.end, last.offsets.end) = (batch.bytes.end, batch.offsets.end);
            (last.latest, last.batches) = (last.latest.max(batch.latest), last.batches + 1);
        }
        _ => intact.push(batch),
    }
}
