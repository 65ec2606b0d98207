//! The logs on disk at the end of a run, identified by directory name.

use evidence::StoredSegment;
use model::{PartitionId, Timestamp, TopicId};

use super::{NodeId, World};

/// One log on one disk.
#[derive(Clone, Debug)]
pub(crate) struct Kept {
    pub(crate) node: NodeId,
    /// The topic's name, and the partition's number.
    pub(crate) name: (String, i32),
    /// The topic id, if the directory records one.
    pub(crate) topic: Option<TopicId>,
    /// `None` if the name now belongs to another topic.
    pub(crate) partition: Option<PartitionId>,
    /// Its node's wall-clock time.
    pub(crate) clock: Timestamp,
    pub(crate) segments: Vec<StoredSegment>,
}

/// A removed replica's directory, renamed for deletion: `orders-0.<topic id>-delete`.
#[derive(Clone, Debug)]
pub(crate) struct Doomed {
    pub(crate) node: NodeId,
    pub(crate) name: String,
    pub(crate) partition: PartitionId,
}

fn doomed(name: &str) -> Option<(&str, PartitionId)> {
    let (name, topic) = name.strip_suffix("-delete")?.rsplit_once('.')?;
    let (topic_name, index) = name.rsplit_once('-')?;
    let topic = u128::from_str_radix(topic, 16).ok().map(TopicId)?;
    Some((topic_name, PartitionId { topic, index: index.parse().ok()? }))
}

impl World {
    pub(super) fn keep(
        &mut self,
        node: NodeId,
        directory: &str,
        topic: Option<TopicId>,
        clock: Timestamp,
        segments: &[StoredSegment],
    ) {
        let name = directory.rsplit('/').next();
        if let Some((name, partition)) = name.and_then(doomed) {
            self.doomed.push(Doomed { node, name: name.to_owned(), partition });
            return;
        }
        let name = name.and_then(|name| name.rsplit_once('-'));
        let Some((name, index)) = name.and_then(|(name, index)| Some((name.to_owned(), index.parse().ok()?))) else {
            return;
        };
        let named = self.topics_by_name().get(&name).filter(|named| topic.is_none_or(|owner| owner == **named));
        let partition = named.map(|&topic| PartitionId { topic, index });
        self.kept.push(Kept { node, name: (name, index), topic, partition, clock, segments: segments.to_vec() });
    }
}
