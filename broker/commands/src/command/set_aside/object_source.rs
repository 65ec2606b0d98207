//! The batches of a partition's objects from tiered storage, for `replay`.
//!
//! Objects may overlap. After a restore they may be from several histories, with different records at the same offsets.

use std::cmp::Reverse;
use std::ops::Range;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use model::remote::{RemoteObject, RemoteSegment};
use model::{Epochs, Offset, PartitionId};
use storage::remote::{Chunk, SegmentIndex};

use super::replay::{Replay, Writer, unreadable};
use crate::failure::Failure;

pub(super) struct ObjectSource {
    objects: Vec<(PathBuf, RemoteSegment)>,
    skip_damaged: bool,
    /// None if all objects are damaged.
    pub(super) partition: Option<PartitionId>,
}

impl ObjectSource {
    /// None if the path has no objects. Reads all selected ones, so that damage is found before anything is written.
    pub(super) fn of(replay: &Replay) -> Result<Option<ObjectSource>, Failure> {
        let mut objects = objects_in(&replay.log)?;
        if objects.is_empty() {
            return Ok(None);
        }
        let offsets = replay.offsets();
        let is_of_epochs = |one: &RemoteSegment| {
            replay.epochs.as_ref().is_none_or(|epochs| epochs.contains(&one.upload.leader_epoch.0.into()))
        };
        objects.retain(|(_, one)| offsets.start < one.end && one.base < offsets.end && is_of_epochs(one));
        if objects.is_empty() {
            return Err(Failure::bad_input(format!(
                "no object in {} matches --offsets and --epochs",
                replay.log.display()
            )));
        }
        // Of two copies, the smaller one may have placeholders.
        objects.sort_by_key(|(_, one)| (one.base, Reverse(one.record_bytes)));
        let source = ObjectSource { objects, skip_damaged: replay.skip_damaged, partition: None };
        Ok(Some(ObjectSource { partition: source.check(&offsets)?, ..source }))
    }

    /// Checks that the objects are one history of one partition, and warns of gaps.
    fn check(&self, offsets: &Range<Offset>) -> Result<Option<PartitionId>, Failure> {
        let (mut partition, mut epochs, mut next) =
            (None, Epochs::default(), self.objects[0].1.base.max(offsets.start));
        let warn_of_gap = |from: Offset, to: Offset| {
            if from < to {
                eprintln!("warning: no intact object has the offsets {from}..{to}");
            }
        };
        for (path, segment) in &self.objects {
            let Some((own, chunks)) = self.read(path, segment)? else { continue };
            if *partition.get_or_insert(own) != own {
                return Err(Failure::bad_input(format!(
                    "{} is of another partition than the objects before it: move it away",
                    path.display()
                )));
            }
            for (header, ..) in chunks.iter().flat_map(Chunk::batches) {
                let (base, epoch) = (header.base_offset, header.leader_epoch);
                if header.end_offset() <= offsets.start || offsets.end <= base {
                    continue;
                }
                let differs = if base < next {
                    epochs.epoch_at(base).is_some_and(|known| known != epoch)
                } else {
                    Some(epoch) < epochs.last()
                };
                // A repair guesses the epoch of a placeholder.
                if differs && !header.is_placeholder() {
                    return Err(Failure::bad_input(format!(
                        "the objects have two histories at offset {base}, one of them uploaded in leader epoch {}: \
                         choose one with --epochs, as `broker doctor` shows it",
                        segment.upload.leader_epoch
                    )));
                }
                warn_of_gap(next, base);
                if next < header.end_offset() && epochs.last() < Some(epoch) {
                    epochs.assign(epoch, base.max(next));
                }
                next = next.max(header.end_offset());
            }
        }
        warn_of_gap(next, self.objects.iter().map(|(_, one)| one.end).fold(next, Offset::max).min(offsets.end));
        Ok(partition)
    }

    pub(super) async fn replay(&self, writer: &mut Writer) -> Result<(), Failure> {
        let mut next = Offset::ZERO;
        for (path, segment) in &self.objects {
            for chunk in self.read(path, segment)?.into_iter().flat_map(|(_, chunks)| chunks) {
                for batch in chunk.batches() {
                    writer.write(path, batch, next.max(chunk.offsets.start)).await?;
                }
                next = next.max(chunk.offsets.end);
            }
        }
        Ok(())
    }

    /// The intact batches of an object.
    fn read(&self, path: &Path, segment: &RemoteSegment) -> Result<Option<(PartitionId, Vec<Chunk>)>, Failure> {
        #[allow(clippy::disallowed_methods, reason = "the file is an operator's, and no broker runs here")]
        let bytes = Bytes::from(std::fs::read(path).map_err(|error| unreadable(path, error))?);
        let damaged = || if self.skip_damaged { Ok(()) } else { Err(unreadable(path, "the object is damaged")) };
        let Some((index, partition)) = SegmentIndex::with_partition(&bytes, segment) else {
            return damaged().map(|()| None);
        };
        let mut chunks = Vec::new();
        for place in &index.chunks {
            let [start, end] = [place.bytes.start, place.bytes.end].map(|position| bytes.len().min(position as usize));
            match Chunk::decode(bytes.slice(start..end), place) {
                Some(chunk) => chunks.push(chunk),
                None => {
                    chunks.extend(damaged().map(|()| Chunk::salvage(&bytes.slice(start..end), place, &index.epochs))?)
                }
            }
        }
        Ok(Some((partition, chunks)))
    }
}

/// `path` is a directory, or one object.
fn objects_in(path: &Path) -> Result<Vec<(PathBuf, RemoteSegment)>, Failure> {
    let named = |path: PathBuf| match RemoteObject::parse(path.file_name()?.to_str()?)? {
        RemoteObject::Segment(segment) => Some((path, segment)),
        _ => None,
    };
    let Ok(entries) = path.read_dir() else { return Ok(named(path.into()).into_iter().collect()) };
    let objects = entries.filter_map(|entry| entry.map(|entry| named(entry.path())).transpose());
    objects.collect::<Result<_, _>>().map_err(|error| unreadable(path, error))
}
