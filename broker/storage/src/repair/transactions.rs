//! Keeps a lost marker from committing its transaction, whose records would otherwise join the producer's next one.
//!
//! | what is known of a transaction that is open before lost offsets | the repair |
//! |---|---|
//! | the damaged bytes are one batch of records | leaves it open |
//! | they are a marker with at most one wrong bit under its checksum | writes that marker |
//! | later producer state has its outcome | writes its marker, if it may be among the lost offsets |
//! | nothing | counts its records as lost too |

use host::{Disk, File};
use model::sorted::SortedMap;
use model::{BatchHeader, Marker, Offset, ProducerId, Producers, Timestamp, Transactions};

use super::reader::Reader;
use super::{Span, Survey};
use crate::{StorageError, files, producer_snapshot};

/// A marker that a repair writes has no timestamp, so that a read can tell that its offset may have had a record.
pub(crate) const RESTORED_MARKER_TIME: Timestamp = Timestamp(-1);

/// True if a repair has written this marker. Its checksum differs from the original's.
pub fn is_restored_marker(header: &model::BatchHeader) -> bool {
    header.is_control() && header.max_timestamp == RESTORED_MARKER_TIME
}
/// Offset, length, leader epoch and magic byte.
const UNCHECKED_BYTES: usize = 17;

#[derive(Default)]
struct Walk {
    /// The producer epoch and the batches of each open transaction.
    open: SortedMap<ProducerId, (i16, Vec<Span>)>,
    markers: SortedMap<Offset, Marker>,
    /// Intact batches that count as lost, by their first offset.
    undecided: SortedMap<Offset, Span>,
}

impl<D: Disk> Survey<D> {
    /// `known` is producer state with the offset at which it was taken. Without it, the last snapshot is used.
    pub(super) fn settle_transactions(&mut self, known: Option<(Offset, Producers)>) -> Result<(), StorageError> {
        let Some(last_gap) = self.spans.iter().rposition(Span::is_lost) else { return Ok(()) };
        let (known, mut walk) = (known.or_else(|| self.last_snapshot()), Walk::default());
        for span in &self.spans[..=last_gap] {
            let mut reader = self.reader(span.segment)?;
            if !span.is_lost() {
                walk.pass(span, &mut reader)?;
            } else if let Some(marker) = damaged_marker(span, &mut reader)? {
                walk.restore(span.offsets.start, marker);
            } else if !is_one_batch_of_records(span, &mut reader)? {
                match known.as_ref().filter(|(at, _)| span.offsets.start < *at && span.offsets.end <= *at) {
                    Some((_, producers)) => walk.restore_known(span, producers.transactions()),
                    None => walk.give_up_open(),
                }
            }
        }
        self.spans = std::mem::take(&mut self.spans).into_iter().flat_map(|span| walk.split(span)).collect();
        (self.markers, self.undecided) = (walk.markers, walk.undecided.into_keys().collect());
        Ok(())
    }

    fn last_snapshot(&self) -> Option<(Offset, Producers)> {
        let names = files::list(&self.disk, &self.directory).ok()?;
        let read = |at| Some((at, producer_snapshot::read(&self.disk, &producer_snapshot::path(&self.directory, at))?));
        names.iter().rev().filter_map(|name| producer_snapshot::offset_of(name)).find_map(read)
    }
}

impl Walk {
    fn pass(&mut self, span: &Span, reader: &mut Reader<impl File>) -> Result<(), StorageError> {
        let mut position = span.bytes.start;
        while position < span.bytes.end
            && let Some(header) = reader.header(position)?
        {
            let (producer, bytes) = (ProducerId(header.producer_id), position..position + header.size as u64);
            position = bytes.end;
            if header.is_control() {
                self.open.remove(&producer);
            } else if header.is_transactional() {
                let (epoch, batches) = self.open.entry(producer).or_default();
                *epoch = header.producer_epoch;
                let offsets = header.base_offset..header.end_offset();
                batches.push(Span { bytes, offsets, batches: 0, ..*span });
            }
        }
        Ok(())
    }

    fn restore(&mut self, offset: Offset, marker: Marker) {
        model::reached!("a repair restored a transaction marker");
        self.open.remove(&marker.producer);
        self.markers.insert(offset, marker);
    }

    fn restore_known(&mut self, gap: &Span, known: &Transactions) {
        let marker = |producer, epoch, is_commit| Marker { producer, epoch, is_commit, coordinator_epoch: 0 };
        let aborted = || known.aborted_in(gap.offsets.start, gap.offsets.end);
        let is_committed = |producer: ProducerId| {
            known.open(producer).is_none_or(|open| gap.offsets.start <= open.first)
                && !aborted().any(|ended| ended.producer == producer && ended.first < gap.offsets.start)
        };
        let committed = self.open.iter().filter(|(producer, _)| is_committed(**producer));
        let commits: Vec<Marker> = committed.map(|(&producer, &(epoch, _))| marker(producer, epoch, true)).collect();
        let mut aborts: SortedMap<Offset, ProducerId> = aborted().map(|ended| (ended.marker, ended.producer)).collect();
        aborts.split_off(&gap.offsets.end);
        // The place of a commit is not stored. A marker before the real one only commits the transaction in two parts.
        let free = (gap.offsets.start.0..gap.offsets.end.0).map(Offset).filter(|offset| !aborts.contains_key(offset));
        free.zip(commits).for_each(|(offset, commit)| self.restore(offset, commit));
        for (offset, producer) in aborts {
            let epoch = self.open.get(&producer).map_or(0, |(epoch, _)| *epoch);
            self.restore(offset, marker(producer, epoch, false));
        }
    }

    fn give_up_open(&mut self) {
        for batch in std::mem::take(&mut self.open).into_values().flat_map(|(_, batches)| batches) {
            model::reached!("a repair set aside a transaction whose marker may be lost");
            self.undecided.insert(batch.offsets.start, batch);
        }
    }

    fn split(&self, mut rest: Span) -> Vec<Span> {
        if rest.is_lost() {
            return vec![rest];
        }
        let mut parts = Vec::new();
        for (_, part) in self.undecided.range(rest.offsets.clone()) {
            let (bytes, offsets) = (rest.bytes.start..part.bytes.start, rest.offsets.start..part.offsets.start);
            parts.extend([Span { bytes, offsets, ..rest.clone() }, part.clone()]);
            (rest.bytes.start, rest.offsets.start) = (part.bytes.end, part.offsets.end);
        }
        parts.into_iter().chain([rest]).filter(|part| !part.offsets.is_empty()).collect()
    }
}

/// CRC-32C tells apart any two messages of this size that differ in a few bits, so one wrong bit can be corrected.
fn damaged_marker(gap: &Span, reader: &mut Reader<impl File>) -> Result<Option<Marker>, StorageError> {
    let any = Marker { producer: ProducerId(0), epoch: 0, is_commit: false, coordinator_epoch: 0 };
    let mut bytes = any.encode(RESTORED_MARKER_TIME);
    let length = bytes.len();
    if gap.offsets.end != gap.offsets.start.plus(1) || gap.bytes.end != gap.bytes.start + length as u64 {
        return Ok(None);
    }
    bytes[UNCHECKED_BYTES..].copy_from_slice(&reader.bytes(gap.bytes.start, length)?[UNCHECKED_BYTES..]);
    let read = |bytes: &[u8]| Marker::of(&BatchHeader::verify(bytes).ok()?, bytes);
    let flipped = |bit: usize| {
        let mut bytes = bytes.clone();
        bytes[bit / 8] ^= 1 << (bit % 8);
        read(&bytes)
    };
    Ok(read(&bytes).or_else(|| (8 * UNCHECKED_BYTES..8 * length).find_map(flipped)))
}

fn is_one_batch_of_records(gap: &Span, reader: &mut Reader<impl File>) -> Result<bool, StorageError> {
    Ok(reader.header(gap.bytes.start)?.is_some_and(|header| {
        !header.is_control()
            && gap.bytes.start + header.size as u64 == gap.bytes.end
            && gap.offsets.start.plus(header.record_count.into()) == gap.offsets.end
    }))
}
