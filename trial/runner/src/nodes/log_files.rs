//! Reads the files of logs that are in use, without disturbing the run.

use evidence::audit::Segments;
use model::sorted::SortedMap;
use model::{BATCH_HEADER_LENGTH, BatchHeader, Offset, PartitionId, Timestamp, TopicId};
use sim::{DiskState, FileView};
use storage::inspect::{self, Content, LogFile};

pub(super) const LOG_START: &str = "log-start-offset-checkpoint";
/// Marks a copy that has not replaced its log yet.
pub(super) const COPY_MARKER: &str = "partition.future";
pub(super) const METADATA_DIRECTORY: &str = "__cluster_metadata-0";

/// A segment file. It remembers how far it has read, so that each batch header is read once.
pub(super) struct SegmentFile {
    pub(super) file: FileView,
    base: Offset,
    read: Segments,
    /// The position and the header of the last batch that was read.
    last: Option<(u64, [u8; BATCH_HEADER_LENGTH])>,
}

impl SegmentFile {
    pub(super) fn new(file: FileView, base: Offset) -> SegmentFile {
        SegmentFile { file, base, read: Segments { end: base, bytes: 0, latest: Timestamp(-1) }, last: None }
    }

    /// False if the file was truncated since the last read, even if it has grown again.
    pub(super) fn is_current(&self) -> bool {
        let mut bytes = [0; BATCH_HEADER_LENGTH];
        self.last
            .is_none_or(|(position, header)| self.file.read(position, &mut bytes) == bytes.len() && bytes == header)
    }

    /// True if `position` is in the last batch that was read, and that has a wrong checksum. A fault may have changed
    /// its length, so that it seems to include later batches.
    pub(super) fn is_in_damaged_batch(&self, position: u64) -> bool {
        self.last.filter(|(start, _)| *start < position).is_some_and(|(start, _)| {
            let mut bytes = vec![0; (self.read.bytes - start) as usize];
            self.file.read(start, &mut bytes) == bytes.len() && BatchHeader::verify(&bytes).is_err()
        })
    }

    /// The whole batches below `end` that the page cache has.
    pub(super) fn below(&mut self, end: Offset) -> Segments {
        let (length, mut bytes) = (self.file.length(), [0; BATCH_HEADER_LENGTH]);
        if end < self.read.end || length < self.read.bytes {
            *self = SegmentFile::new(self.file.clone(), self.base);
        }
        while self.read.end < end
            && self.file.read(self.read.bytes, &mut bytes) == bytes.len()
            && let Ok(header) = BatchHeader::parse(&bytes)
            && (0..=self.read.end.0).contains(&header.base_offset.0)
            && header.end_offset() <= end
            && self.read.bytes + header.size as u64 <= length
        {
            self.last = Some((self.read.bytes, bytes));
            let (bytes, latest) = (self.read.bytes + header.size as u64, self.read.latest.max(header.max_timestamp));
            self.read = Segments { end: header.end_offset(), bytes, latest };
        }
        self.read
    }
}

pub(super) fn segment_base(name: &str) -> Option<Offset> {
    name.strip_suffix(".log").filter(|digits| digits.len() == 20)?.parse().ok().map(Offset)
}

/// The directory of each log whose directory name ends with `suffix`. A partition that has two is left out, because
/// only its broker knows which one it uses.
pub(super) fn directories(disk: &DiskState, roots: &[String], suffix: &str) -> SortedMap<PartitionId, String> {
    let mut found: SortedMap<PartitionId, Option<String>> = SortedMap::new();
    for root in roots {
        for name in disk.names_in(root).iter().filter(|name| name.ends_with(suffix)) {
            let directory = format!("{root}/{name}");
            let partition =
                if name == METADATA_DIRECTORY { Some(PartitionId::METADATA) } else { owner(disk, &directory) };
            if let Some(partition) = partition {
                found.entry(partition).and_modify(|first| *first = None).or_insert(Some(directory));
            }
        }
    }
    found.into_iter().filter_map(|(partition, directory)| Some((partition, directory?))).collect()
}

fn owner(disk: &DiskState, directory: &str) -> Option<PartitionId> {
    let index = directory.rsplit_once('-')?.1.parse().ok()?;
    let topic = topic_id(&contents(&disk.view(&format!("{directory}/partition.metadata"))?))?;
    disk.view(&format!("{directory}/{COPY_MARKER}")).is_none().then_some(PartitionId { topic, index })
}

/// The topic that a `partition.metadata` names.
pub(super) fn topic_id(contents: &[u8]) -> Option<TopicId> {
    let id = str::from_utf8(contents).ok()?.lines().find_map(|line| line.strip_prefix("topic_id: "))?;
    u128::from_str_radix(id, 16).ok().map(TopicId)
}

/// The log start offset that the page cache has for the log in this directory.
pub(super) fn log_start(disk: &DiskState, directory: &str) -> Option<Offset> {
    checkpoint(&disk.view(&format!("{directory}/{LOG_START}"))?, LOG_START)
}

/// The offset in the checkpoint file of this name. For the recovery point, the base offset of its segment.
pub(super) fn checkpoint(file: &FileView, name: &str) -> Option<Offset> {
    match inspect::content(LogFile::of(name)?, &contents(file)).ok()?? {
        Content::LogStart(offset) | Content::Compacted(offset) | Content::RecoveryPoint(offset, _) => Some(offset),
        _ => None,
    }
}

fn contents(file: &FileView) -> Vec<u8> {
    let mut bytes = vec![0; file.length() as usize];
    file.read(0, &mut bytes);
    bytes
}
