//! The last thing that is asked of a run: what lies on the disks of those who are up, whatever they say of it.

use evidence::{StoredBatch, StoredSegment, What};
use host::Disk;
use model::{Timestamp, TopicId};
use storage::checkpoint::read_file;
use storage::stocktaking::{Stock, take_stock};

use crate::stage::Stage;

/// How the name of a directory ends that is to go.
pub(crate) const DOOMED: &str = "-delete";

/// Tells of each log, one after the other. `known` is the topic that has a name by now: what is left of one that had it before is nobody's.
pub(crate) fn take(stage: &Stage, known: impl Fn(&str) -> Option<TopicId>) {
    let servers = (0..stage.roles().len()).filter(|&member| !stage.roles()[member].is_client());
    for member in servers.filter(|&member| stage.is_up(member)) {
        let disk = stage.node(member).disk().look();
        for root in stage.log_dirs(member) {
            let names = disk.list(&root).unwrap_or_default();
            for name in names.iter().filter(|name| name.ends_with(DOOMED)) {
                keep(stage, member, &format!("{root}/{name}"), None, None);
            }
            for name in names.iter().filter(|name| is_of_log(name)) {
                let directory = format!("{root}/{name}");
                let owner = owner(&disk, &directory);
                // What cannot be read is the world's doing, and no broker's.
                let stock = take_stock(&disk, &directory).ok().flatten();
                keep(stage, member, &directory, owner, stock.as_ref());
                if owner.is_some() && owner != name.rsplit_once('-').and_then(|(topic, _)| known(topic)) {
                    continue;
                }
                if let Some(stock) = stock {
                    tell(stage, member, directory, stock);
                }
            }
        }
    }
}

/// The topic that a directory says it belongs to; that of the metadata log says nothing.
pub(crate) fn owner(disk: &impl Disk, directory: &str) -> Option<TopicId> {
    let bytes = read_file(disk, &format!("{directory}/partition.metadata")).ok()??;
    let text = String::from_utf8(bytes).ok()?;
    let id = text.lines().find_map(|line| line.strip_prefix("topic_id: "))?;
    u128::from_str_radix(id, 16).ok().map(TopicId)
}

/// A topic's name and a partition's number, or what the metadata log's directory is called.
fn is_of_log(name: &str) -> bool {
    name.rsplit_once('-').is_some_and(|(_, number)| number.parse::<u32>().is_ok())
}

/// Tells that it is there, whoever wants it.
fn keep(stage: &Stage, member: usize, directory: &str, topic: Option<TopicId>, stock: Option<&Stock>) {
    let bases = stock.map_or(&[][..], |stock| &stock.segments);
    let mut segments: Vec<StoredSegment> =
        bases.iter().map(|&base| StoredSegment { base, bytes: 0, latest: Timestamp(-1) }).collect();
    for header in stock.into_iter().flat_map(|stock| &stock.batches) {
        let place = bases.partition_point(|base| *base <= header.base_offset);
        if let Some(segment) = place.checked_sub(1).and_then(|place| segments.get_mut(place)) {
            segment.bytes += header.size as u64;
            segment.latest = segment.latest.max(header.max_timestamp);
        }
    }
    let dead = stock.map_or(&[][..], |stock| &stock.dead);
    let dead = dead.iter().map(|&(base, bytes)| StoredSegment { base, bytes, latest: Timestamp(-1) });
    segments.splice(..0, dead);
    let (node, directory) = (stage.node(member), directory.to_owned());
    node.note(What::LogKept { directory, topic, clock: node.wall_clock(), segments });
}

fn tell(stage: &Stage, member: usize, directory: String, stock: Stock) {
    let node = stage.node(member);
    for flaw in stock.flaws {
        let (file, position, reason, producer) = (flaw.file, flaw.position, flaw.reason, flaw.producer);
        node.note(What::LogFlawed { file, position, reason, producer });
    }
    let batches = stock.batches.iter().map(|header| StoredBatch {
        base: header.base_offset,
        end: header.end_offset(),
        epoch: header.leader_epoch,
        crc: if header.record_count == 0 { 0 } else { header.crc },
        codec: (0 < header.record_count && !header.is_control()).then(|| header.compression()),
    });
    let (start, end, batches) = (stock.start, stock.end, batches.collect());
    node.note(What::LogStored { directory, start, end, batches });
}
