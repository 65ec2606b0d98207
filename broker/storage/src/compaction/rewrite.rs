//! Writing one new file for a group of old ones.

use std::io;
use std::ops::Range;

use host::{Disk, File};
use model::{BatchHeader, LeaderEpoch, Marker, Offset};

use super::batch::{Compacted, Rules, compact};
use super::placeholder::Placeholder;
use super::transactions::{Passed, Remains, with_horizon};
use super::{STEP_BYTES, Source, verified};
use crate::segment::Segment;
use crate::walk::{WHOLE_CHUNK, Walk, refused};
use crate::{LogConfig, StorageError};

/// Suffix of a compacted file before the swap.
pub(crate) const SUFFIX: &str = ".cleaned";

/// A batch that lost some or all of its records, or gained a delete horizon.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RewrittenBatch {
    pub base: Offset,
    pub end: Offset,
    pub epoch: LeaderEpoch,
    /// Checksum of the new batch, or `None` if it is empty.
    pub crc: Option<u32>,
    /// The offsets of the records that are left.
    pub kept: Vec<Offset>,
}

pub(super) struct Rewrite<F: File> {
    /// Sources that become one file.
    group: Range<usize>,
    /// Index of the source being read.
    source: usize,
    position: u64,
    /// The new file, as the log will have it.
    segment: Segment<F>,
    temporary: String,
    /// Unwritten bytes, already included in the segment's length.
    buffer: Vec<u8>,
    /// Pending placeholder, written before the next batch.
    placeholder: Option<Placeholder>,
    is_changed: bool,
    rewritten: Vec<RewrittenBatch>,
    last_removed_marker: Option<Offset>,
}

impl<F: File> Rewrite<F> {
    /// Creates the temporary file. An error includes its path.
    pub(super) fn begin<D: Disk<File = F>>(
        disk: &D,
        sources: &[Source<F>],
        group: Range<usize>,
        config: &LogConfig,
    ) -> Result<Rewrite<F>, (String, io::Error)> {
        let Source { base, path, .. } = &sources[group.start];
        let temporary = format!("{path}{SUFFIX}");
        let made = match disk.create(&temporary) {
            // Left over from an abandoned compaction.
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                disk.remove(&temporary).and_then(|()| disk.create(&temporary))
            }
            made => made,
        };
        let file = match made {
            Ok(file) => file,
            Err(error) => return Err((temporary, error)),
        };
        Ok(Rewrite {
            source: group.start,
            group,
            position: 0,
            segment: Segment::new(*base, path.clone(), file, config),
            temporary,
            buffer: Vec::new(),
            placeholder: None,
            is_changed: false,
            rewritten: Vec::new(),
            last_removed_marker: None,
        })
    }

    /// Returns the bytes read and whether the group is finished. Batches at or after `end` are copied unchanged.
    pub(super) fn advance(
        &mut self,
        sources: &[Source<F>],
        end: Offset,
        rules: &Rules<'_>,
        passed: &mut Passed,
    ) -> Result<(u64, bool), StorageError> {
        if self.source == self.group.end {
            return Ok((0, true));
        }
        let Source { path, file, length, .. } = &sources[self.source];
        let from = self.position;
        let mut walk = Walk::new(file, from, *length, WHOLE_CHUNK);
        while let Some(header) = walk.peek().map_err(|error| refused(path, walk.position(), error))? {
            let position = walk.position();
            if STEP_BYTES <= position - from {
                self.position = position;
                return Ok((position - from, false));
            }
            let batch = walk.batch(&header).map_err(|error| refused(path, position, error))?;
            verified(path, position, batch)?;
            // Offsets and epochs are not under the checksum.
            let next = self.next_offset();
            if header.base_offset != next {
                let reason = format!("the batch has offset {}, expected {next}", header.base_offset);
                return Err(StorageError::Corrupt { file: path.clone(), position, reason });
            }
            // Epochs below the log start offset are no longer known.
            let epoch = rules.epochs.epoch_at(next.max(rules.start));
            if rules.start < header.end_offset() && epoch != Some(header.leader_epoch) {
                let epoch = epoch.unwrap_or(LeaderEpoch::NONE);
                let reason = format!("the batch has leader epoch {}, expected {epoch}", header.leader_epoch);
                return Err(StorageError::Corrupt { file: path.clone(), position, reason });
            }
            if end <= header.base_offset {
                self.put(&header, batch);
            } else if header.is_control() {
                self.take_control(&header, batch, rules, passed);
            } else {
                let unreadable = |reason| StorageError::Uncompactable { file: path.clone(), position, reason };
                passed.note(&header, self.take(&header, batch, rules).map_err(unreadable)?);
            }
            walk.step(&header);
        }
        let read = walk.position() - from;
        // The new file needs a batch boundary at each old segment's base offset.
        self.put_placeholder();
        (self.source, self.position) = (self.source + 1, 0);
        Ok((read, self.source == self.group.end))
    }

    fn take(&mut self, header: &BatchHeader, batch: &[u8], rules: &Rules<'_>) -> Result<Remains, String> {
        let is_of_producer = rules.last_batches.holds(header);
        let compacted = match header.record_count {
            0 if is_of_producer => Compacted::AsItWas,
            0 => Compacted::Emptied,
            _ if rules.aborted.holds(header) => {
                model::reached!("compaction removed aborted records");
                Compacted::Emptied
            }
            _ => compact(header, batch, rules)?,
        };
        match compacted {
            Compacted::AsItWas => self.put(header, batch),
            Compacted::Rewritten { bytes, kept } => self.put_changed(header, &bytes, kept),
            Compacted::Emptied if is_of_producer => {
                model::reached!("an empty batch was kept for its producer's sequence");
                self.put_changed(header, &header.emptied().encode(&[]), Vec::new());
            }
            Compacted::Emptied => {
                self.hold(header);
                return Ok(Remains::Removed);
            }
        }
        Ok(Remains::Kept)
    }

    fn take_control(&mut self, header: &BatchHeader, batch: &[u8], rules: &Rules<'_>, passed: &mut Passed) {
        let remains = passed.end(header);
        let is_needed = remains == Remains::Kept || rules.keeps_markers || rules.last_batches.holds(header);
        if is_needed || Marker::of(header, batch).is_none() {
            self.put(header, batch);
        } else if !header.has_delete_horizon() {
            passed.expiring.add(header, rules.horizon());
            self.put_changed(header, &with_horizon(header, batch, rules.horizon()), vec![header.base_offset]);
        } else if remains == Remains::None && header.base_timestamp <= rules.now {
            model::reached!("compaction removed a transaction marker");
            self.last_removed_marker = Some(header.base_offset);
            self.hold(header);
        } else {
            passed.expiring.add(header, header.base_timestamp);
            self.put(header, batch);
        }
    }

    /// Replaces a batch with a placeholder.
    fn hold(&mut self, header: &BatchHeader) {
        let own = Placeholder::of(header);
        self.is_changed |= !header.is_placeholder();
        self.placeholder = match self.placeholder.take() {
            None => Some(own),
            Some(before) => match before.joined(&own) {
                Some(joined) => {
                    self.is_changed = true;
                    Some(joined)
                }
                None => {
                    self.placeholder = Some(before);
                    self.put_placeholder();
                    Some(own)
                }
            },
        };
    }

    /// Where the next batch begins, if the log has no gap.
    fn next_offset(&self) -> Offset {
        self.placeholder.as_ref().map_or(self.segment.end, |held| held.end)
    }

    fn put_placeholder(&mut self) {
        let Some(placeholder) = self.placeholder.take() else { return };
        let Placeholder { base, end, epoch, .. } = placeholder;
        self.rewritten.push(RewrittenBatch { base, end, epoch, crc: None, kept: Vec::new() });
        self.append(&placeholder.encode());
    }

    fn put(&mut self, header: &BatchHeader, batch: &[u8]) {
        self.put_placeholder();
        assert!(header.base_offset == self.segment.end, "compacted batches must be contiguous");
        self.append(batch);
    }

    fn put_changed(&mut self, header: &BatchHeader, bytes: &[u8], kept: Vec<Offset>) {
        self.put_placeholder();
        self.is_changed = true;
        let new = self.append(bytes);
        assert!(
            (new.base_offset, new.end_offset()) == (header.base_offset, header.end_offset()),
            "compaction must keep a batch's offset range"
        );
        let crc = Some(new.crc).filter(|_| !kept.is_empty());
        self.rewritten.push(RewrittenBatch {
            base: new.base_offset,
            end: new.end_offset(),
            epoch: new.leader_epoch,
            crc,
            kept,
        });
    }

    fn append(&mut self, batch: &[u8]) -> BatchHeader {
        let Ok(header) = BatchHeader::parse(batch) else {
            unreachable!("the batch was already parsed or was built by compaction")
        };
        self.buffer.extend_from_slice(batch);
        self.segment.note(&header);
        header
    }

    /// The batches rewritten since the last call.
    pub(super) fn take_rewritten(&mut self) -> Vec<RewrittenBatch> {
        std::mem::take(&mut self.rewritten)
    }

    pub(super) fn flush(&mut self) -> io::Result<()> {
        let position = self.segment.length - self.buffer.len() as u64;
        self.segment.file.write_at(position, &self.buffer)?;
        self.buffer.clear();
        Ok(())
    }

    pub(super) fn temporary(&self) -> &str {
        &self.temporary
    }

    pub(super) fn last_removed_marker(&self) -> Option<Offset> {
        self.last_removed_marker
    }

    /// True if the new file is not the same as the old one.
    pub(super) fn is_worth_it(&self) -> bool {
        self.is_changed || 1 < self.group.len()
    }

    /// The new segment, its temporary path, and the sources that it replaces.
    pub(super) fn into_parts(self) -> (Segment<F>, String, Range<usize>) {
        (self.segment, self.temporary, self.group)
    }
}
