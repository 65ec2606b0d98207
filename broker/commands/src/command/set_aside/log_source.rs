//! The committed batches of a partition's directory, for `replay`.

use std::path::{Path, PathBuf};

use bytes::Bytes;
use model::sorted::{SortedMap, SortedSet};
use model::{BatchHeader, Marker, Offset};
use storage::inspect::{Batches, Content, LogFile, content};

use super::replay::{Writer, unreadable};
use crate::command::log::files;
use crate::command::log::replayed::{LogReader, ReplayedLog};
use crate::failure::Failure;

type NextBatch = fn(&mut Batches<'_, LogReader>, &Path) -> Result<Option<(BatchHeader, Bytes)>, Failure>;

/// The part of a log that a `read_committed` consumer would get.
pub(super) struct LogSource {
    next_batch: NextBatch,
    files: ReplayedLog,
    segments: Vec<PathBuf>,
    start: Offset,
    /// The base offsets of the transactional batches to leave out.
    left_out: SortedSet<Offset>,
}

impl LogSource {
    /// Reads the whole log once, so that damage is found before anything is written.
    pub(super) fn of(directory: &Path, skip_damaged: bool) -> Result<LogSource, Failure> {
        let next_batch: NextBatch = if skip_damaged { next_intact_batch } else { next_batch };
        let mut log = LogSource {
            next_batch,
            files: ReplayedLog::at(directory),
            segments: Vec::new(),
            start: Offset::ZERO,
            left_out: SortedSet::new(),
        };
        log.files.journal_fault.iter().for_each(|fault| eprintln!("warning: {fault}"));
        let mut open_batches: SortedMap<i64, Vec<Offset>> = SortedMap::new();
        let mut end = None;
        for (path, kind) in files(directory)? {
            if kind == LogFile::LogStart {
                #[allow(clippy::disallowed_methods, reason = "the file is an operator's, and no broker runs here")]
                let bytes = std::fs::read(&path).map_err(|error| unreadable(&path, error))?;
                if let Some(Content::LogStart(start)) =
                    content(kind, &bytes).map_err(|error| unreadable(&path, error))?
                {
                    log.start = start;
                }
            }
            let LogFile::Segment(_) = kind else { continue };
            let file = log.open(&path)?;
            let mut batches = Batches::of(&file).map_err(|error| unreadable(&path, error))?;
            let mut is_first = true;
            while let Some((header, bytes)) = next_batch(&mut batches, &path)? {
                if let Some(end) = end.replace(header.end_offset()).filter(|end| *end != header.base_offset) {
                    // No checksum covers a base offset. Only between segments is a gap expected, after a repair.
                    if !skip_damaged && !is_first {
                        return Err(unreadable(
                            &path,
                            format!("offset {} follows {}", header.base_offset, end.plus(-1)),
                        ));
                    }
                    eprintln!("warning: the log jumps from offset {end} to {}", header.base_offset);
                    // Their abort markers may be among the missing batches.
                    log.left_out.extend(std::mem::take(&mut open_batches).into_values().flatten());
                }
                is_first = false;
                if let Some(marker) = Marker::of(&header, &bytes) {
                    let ended = open_batches.remove(&header.producer_id).filter(|_| !marker.is_commit);
                    log.left_out.extend(ended.into_iter().flatten());
                } else if header.is_transactional() && !header.is_control() {
                    open_batches.entry(header.producer_id).or_default().push(header.base_offset);
                }
            }
            log.segments.push(path);
        }
        log.left_out.extend(open_batches.into_values().flatten());
        Ok(log)
    }

    pub(super) async fn replay(&self, writer: &mut Writer) -> Result<(), Failure> {
        if Offset::ZERO < self.start {
            eprintln!(
                "note: the log starts at offset {}. If its topic was tiered, \
                 `broker doctor` shows where the earlier records are",
                self.start
            );
        }
        for segment in &self.segments {
            let file = self.open(segment)?;
            let mut batches = Batches::of(&file).map_err(|error| unreadable(segment, error))?;
            while let Some((header, bytes)) = (self.next_batch)(&mut batches, segment)? {
                writer.write(segment, (header, bytes, self.left_out.contains(&header.base_offset)), self.start).await?;
            }
        }
        Ok(())
    }

    fn open(&self, path: &Path) -> Result<LogReader, Failure> {
        self.files.open(path).map_err(|error| unreadable(path, error))
    }
}

fn next_batch(batches: &mut Batches<'_, LogReader>, path: &Path) -> Result<Option<(BatchHeader, Bytes)>, Failure> {
    let Some(batch) = batches.next_batch().map_err(|error| unreadable(path, error))? else { return Ok(None) };
    if !batch.has_valid_checksum {
        return Err(unreadable(path, format!("damaged at byte {}: batch checksum mismatch", batch.position)));
    }
    Ok(Some((batch.header, batches.bytes(&batch).map_err(|error| unreadable(path, error))?)))
}

fn next_intact_batch(
    batches: &mut Batches<'_, LogReader>,
    path: &Path,
) -> Result<Option<(BatchHeader, Bytes)>, Failure> {
    batches.skip_damage();
    next_batch(batches, path)
}
