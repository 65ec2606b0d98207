//! What a move between log directories has on disk (`replication/moves`).
//!
//! ```text
//!  destination/orders-0.<topic id>-future/                 the copy, while it is incomplete
//!  destination/orders-0/partition.future                   the copy is complete, but may not have replaced the log
//!  source/orders-0.<topic id>.<destination's id>-moved/    the former log; renaming it so commits the move
//! ```
//! The names carry all the information, so there is no file that could be damaged.

use std::io;

use host::Disk;
use model::{DirectoryId, PartitionId, TopicId};

use super::partition_directories;

pub(super) const MARKER: &str = "partition.future";
/// The reason with which a former log is set aside.
pub(crate) const FORMER_LOG: &str =
    "this log was moved to another log directory, and a later start did not find the replica there";
const FUTURE_SUFFIX: &str = "-future";
const MOVED_SUFFIX: &str = "-moved";
/// With the two ids, a name stays below the 255 bytes that file systems allow.
const TOPIC_LENGTH_MAX: usize = 150;

fn stem(topic: &str, id: PartitionId) -> String {
    format!("{}-{}.{:032x}", topic.get(..TOPIC_LENGTH_MAX).unwrap_or(topic), id.index, id.topic.0)
}

fn split_id(name: &str) -> Option<(&str, u128)> {
    let (rest, id) = name.rsplit_once('.').filter(|(_, id)| id.len() == 32)?;
    Some((rest, u128::from_str_radix(id, 16).ok()?))
}

fn parse_stem(stem: &str) -> Option<PartitionId> {
    let (name, topic) = split_id(stem)?;
    Some(PartitionId { topic: TopicId(topic), index: partition_directories::index_of(name)? })
}

pub(crate) fn future_name(topic: &str, id: PartitionId) -> String {
    stem(topic, id) + FUTURE_SUFFIX
}

pub(crate) fn parse_future(name: &str) -> Option<PartitionId> {
    parse_stem(name.strip_suffix(FUTURE_SUFFIX)?)
}

pub(crate) fn moved_name(topic: &str, id: PartitionId, to: DirectoryId) -> String {
    format!("{}.{:032x}{MOVED_SUFFIX}", stem(topic, id), to.0)
}

/// The partition and its destination.
pub(crate) fn parse_moved(name: &str) -> Option<(PartitionId, DirectoryId)> {
    let (stem, to) = split_id(name.strip_suffix(MOVED_SUFFIX)?)?;
    Some((parse_stem(stem)?, DirectoryId(to)))
}

/// True if `directory` has a partition's name, but is only a copy of its log.
pub(crate) fn is_marked<D: Disk>(disk: &D, directory: &str) -> io::Result<bool> {
    disk.list(directory).map(|names| has_marker(&names))
}

pub(crate) fn has_marker(names: &[String]) -> bool {
    names.iter().any(|name| name == MARKER)
}

/// The caller makes it durable.
pub(crate) fn mark<D: Disk>(disk: &D, directory: &str) -> io::Result<()> {
    match disk.create(&format!("{directory}/{MARKER}")) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
        _ => Ok(()),
    }
}

/// Durably makes a copy the replica's log.
pub(crate) async fn unmark<D: Disk>(disk: &D, directory: &str) -> io::Result<()> {
    disk.remove(&format!("{directory}/{MARKER}"))?;
    disk.sync_directory(directory).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_round_trip_fit_a_file_system_and_differ_from_partition_names() {
        let (id, to) = (PartitionId { topic: TopicId(u128::MAX), index: i32::MAX }, DirectoryId(7));
        for topic in ["a.b-1", &"x".repeat(249)] {
            let (future, moved) = (future_name(topic, id), moved_name(topic, id, to));
            assert_eq!((parse_future(&future), parse_moved(&moved)), (Some(id), Some((id, to))));
            assert_eq!((parse_moved(&future), parse_future(&moved)), (None, None));
            assert!(moved.len() <= 255);
            assert_eq!([future, moved].map(|name| partition_directories::index_of(&name)), [None; 2]);
        }
        assert_eq!((parse_future("orders-0.old-future"), parse_moved("orders-0-moved")), (None, None));
    }
}
