//! Records in the trace what is on the disks of the running servers, read from the files and not from the brokers.

use evidence::{StoredBatch, StoredSegment, What};
use host::Disk;
use model::{Timestamp, TopicId};
use scenarios::PartitionName;
use sim::NodeIndex;
use storage::checkpoint::read_file;
use storage::stocktaking::{Flaw, Stock, take_stock};

use super::log_files::COPY_MARKER;
use crate::nodes::Nodes;

/// The suffix of a log's directory once it is marked for deletion.
pub(crate) const DELETE_SUFFIX: &str = "-delete";

/// A larger log is checked only at the end of the run, because each check reads all of it.
const TRUNCATED_LOG_BYTES_MAX: u64 = 4 << 20;

/// Records the inconsistencies in a log that was just truncated. A stale snapshot, index entry or checkpoint is a
/// danger only until it is replaced, which it usually is before the run ends.
pub(crate) fn record_truncated(nodes: &Nodes, node: NodeIndex, partition: &PartitionName) {
    let Some(member) = nodes.servers().find(|&member| nodes.node(member).index() == node) else { return };
    let directory = nodes.log_directory(member, partition);
    if let Some(disk) = nodes.node(member).disk().detached_copy(&directory, TRUNCATED_LOG_BYTES_MAX)
        && let Ok(Some(contents)) = take_stock(&disk, &directory)
    {
        record_stale_markers(nodes, member, &directory, &disk.list(&directory).unwrap_or_default());
        record_flaws(nodes, member, contents.flaws);
    }
}

/// Records every log. `known` gives the current id of a topic; the contents of an earlier topic with the same name are
/// skipped.
pub(crate) fn record_all(nodes: &Nodes, known: impl Fn(&str) -> Option<TopicId>) {
    let servers = (0..nodes.roles().len()).filter(|&member| !nodes.roles()[member].is_client());
    for member in servers.filter(|&member| nodes.is_up(member)) {
        let disk = nodes.node(member).disk().look();
        let roots = nodes.log_dirs(member);
        let is_marked = |root: &str, name: &str| {
            Some(disk.list(&format!("{root}/{name}")).ok()?.iter().any(|file| file == COPY_MARKER))
        };
        // If the destination of a move fails during the switch, the copy keeps the log's name until the next start.
        let is_abandoned_copy = |root: &str, name: &str| {
            is_marked(root, name) == Some(true) && roots.iter().any(|other| is_marked(other, name) == Some(false))
        };
        for root in &roots {
            let names = disk.list(root).unwrap_or_default();
            for name in names.iter().filter(|name| name.ends_with(DELETE_SUFFIX)) {
                record_directory(nodes, member, &format!("{root}/{name}"), None, None);
            }
            for name in names.iter().filter(|name| is_of_log(name) && !is_abandoned_copy(root, name)) {
                let directory = format!("{root}/{name}");
                let owner = owner(&disk, &directory);
                // An unreadable log is the result of a fault, not of a broker's bug.
                let contents = take_stock(&disk, &directory).ok().flatten();
                record_directory(nodes, member, &directory, owner, contents.as_ref());
                if owner.is_some() && owner != name.rsplit_once('-').and_then(|(topic, _)| known(topic)) {
                    continue;
                }
                if let Some(contents) = contents {
                    record_stale_markers(nodes, member, &directory, &disk.list(&directory).unwrap_or_default());
                    record_contents(nodes, member, directory, contents);
                }
            }
        }
    }
}

/// The topic that a directory says it belongs to; that of the metadata log says nothing.
pub(crate) fn owner(disk: &impl Disk, directory: &str) -> Option<TopicId> {
    super::log_files::topic_id(&read_file(disk, &format!("{directory}/partition.metadata")).ok()??)
}

/// Whether the name has the form `topic-partition`.
fn is_of_log(name: &str) -> bool {
    name.rsplit_once('-').is_some_and(|(_, number)| number.parse::<u32>().is_ok())
}

/// Records that the directory exists, with its segments.
fn record_directory(nodes: &Nodes, member: usize, directory: &str, topic: Option<TopicId>, contents: Option<&Stock>) {
    let bases = contents.map_or(&[][..], |contents| &contents.segments);
    let mut segments: Vec<StoredSegment> =
        bases.iter().map(|&base| StoredSegment { base, bytes: 0, latest: Timestamp(-1) }).collect();
    for header in contents.into_iter().flat_map(|contents| &contents.batches) {
        let place = bases.partition_point(|base| *base <= header.base_offset);
        if let Some(segment) = place.checked_sub(1).and_then(|place| segments.get_mut(place)) {
            segment.bytes += header.size as u64;
            segment.latest = segment.latest.max(header.max_timestamp);
        }
    }
    let dead = contents.map_or(&[][..], |contents| &contents.dead);
    let dead = dead.iter().map(|&(base, bytes)| StoredSegment { base, bytes, latest: Timestamp(-1) });
    segments.splice(..0, dead);
    let (node, directory) = (nodes.node(member), directory.to_owned());
    node.note(What::LogKept { directory, topic, clock: node.wall_clock(), segments });
}

/// A journal marker that outlives its segment would have the old entries replayed into the next segment of that name.
fn record_stale_markers(nodes: &Nodes, member: usize, directory: &str, files: &[String]) {
    for name in files {
        let segment = name.strip_suffix(".journal.tmp").and_then(|rest| rest.rsplit_once('.'));
        if segment.is_some_and(|(segment, _id)| files.iter().all(|file| file != segment)) {
            let (file, reason) = (format!("{directory}/{name}"), "the journal marker has no segment".into());
            nodes.node(member).note(What::LogFlawed { file, position: 0, reason, producer: None });
        }
    }
}

fn record_flaws(nodes: &Nodes, member: usize, flaws: Vec<Flaw>) {
    for Flaw { file, position, reason, producer } in flaws {
        nodes.node(member).note(What::LogFlawed { file, position, reason, producer });
    }
}

fn record_contents(nodes: &Nodes, member: usize, directory: String, contents: Stock) {
    let node = nodes.node(member);
    record_flaws(nodes, member, contents.flaws);
    let batches = contents.batches.iter().map(|header| StoredBatch {
        base: header.base_offset,
        end: header.end_offset(),
        epoch: header.leader_epoch,
        crc: if header.record_count == 0 || storage::repair::is_restored_marker(header) { 0 } else { header.crc },
        codec: (0 < header.record_count && !header.is_control()).then(|| header.compression()),
    });
    let (start, end, batches) = (contents.start, contents.end, batches.collect());
    node.note(What::LogStored { directory, start, end, batches });
}
