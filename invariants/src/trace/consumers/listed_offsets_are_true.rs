//! ListOffsets returns the offsets that a leader's log had during the request.
//!
//! Violated if the latest offset is not committed, or is behind what its leader or an earlier one had committed before
//! the request (KIP-207); or if no replica's log started at or around the earliest offset. As in Kafka, a deposed
//! leader may still respond, and an open transaction holds the latest offset back.

use evidence::{Annotation, Entry, Excuse, What};
use model::sorted::SortedMap;
use model::{Event, Offset, PartitionId};

use crate::trace::{Excusable, Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct ListedOffsetsAreTrue {
    requests: Requests,
    judged: u64,
}

/// The last ListOffsets request of each client.
#[derive(Clone, Default)]
pub(super) struct Requests(SortedMap<NodeId, Bounds>);

impl Requests {
    /// If the entry may be a response, returns it with the bounds of its request.
    pub(super) fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Option<(Bounds, Annotation)> {
        if let What::Witnessed(Event::BecameLeader { partition, epoch, .. }) = entry.what
            && let Some(state) = before.partition(partition)
        {
            // It may learn of its election after it was deposed.
            for bounds in self.0.values_mut().filter(|bounds| bounds.partition == partition) {
                bounds.end_min = bounds.end_min.min(state.committed_before(epoch));
            }
        }
        match before.annotation.as_ref()? {
            Annotation::OffsetsRequested { topic, index } => {
                let partition = before.topics_by_name().get(topic).map(|&topic| PartitionId { topic, index: *index });
                self.0.remove(&node);
                self.0.insert(node, Bounds::new(partition?, before)?);
                None
            }
            other => Some((self.0.get(&node)?.clone(), other.clone())),
        }
    }
}

/// What the responses to a client's request may be.
#[derive(Clone)]
pub(super) struct Bounds {
    pub(super) partition: PartitionId,
    pub(super) start_min: Offset,
    start_max: Offset,
    pub(super) end_min: Offset,
    /// How many leaders had begun without committed records, unless an earlier one still led.
    losses: Option<usize>,
}

impl Bounds {
    fn new(partition: PartitionId, world: &World) -> Option<Bounds> {
        let state = world.partition(partition)?;
        let replicas = || world.replicas(partition).map(|(_, replica)| replica);
        let ends = replicas().filter_map(|one| Some(one.high_watermark.max(state.committed_before(one.leading?))));
        Some(Bounds {
            partition,
            start_min: replicas().map(|replica| replica.start_min()).min()?,
            start_max: world.furthest_start(partition),
            end_min: ends.fold(state.high_watermark, Offset::min),
            losses: Some(state.losses.elections().len()).filter(|_| !world.has_two_histories(partition)),
        })
    }

    fn check(&self, start: Offset, end: Offset, world: &World) -> Result<(), String> {
        let Bounds { partition, start_min, start_max, end_min, .. } = *self;
        let start_max = start_max.max(world.furthest_start(partition));
        let high_watermark = world.high_watermark(partition);
        let has_transactions = world.replicas(partition).any(|(_, replica)| !replica.transactions.is_empty());
        if high_watermark < end {
            Err(format!("the latest offset {end}, but the high watermark is {high_watermark}"))
        } else if end < end_min && !has_transactions {
            Err(format!("the latest offset {end}, but {end_min} was committed before its request"))
        } else if start < start_min || start_max < start {
            Err(format!("the earliest offset {start}, but the logs start between {start_min} and {start_max}"))
        } else {
            Ok(())
        }
    }
}

pub(super) fn is_excused(bounds: &Bounds, client: NodeId, has_recovered: bool, world: &World) -> bool {
    let partition = bounds.partition;
    let is_during_loss = world.has_two_histories(partition)
        || bounds.losses != world.partition(partition).map(|state| state.losses.elections().len());
    // A rolled-back replica is a copy like any other once the cluster has converged.
    let has_lost_records = |node| {
        world.excuses(Excuse::DamagedLog, node, partition)
            || !has_recovered && world.excuses(Excuse::RolledBackDisk, node, partition)
    };
    is_during_loss && world.excuses(Excuse::UncleanElection, client, partition)
        || world.namesakes(partition).any(|earlier| world.excuses(Excuse::DeletedTopic, client, earlier))
        || world.replicas(partition).any(|(node, _)| has_lost_records(node))
}

impl Invariant for ListedOffsetsAreTrue {
    fn name(&self) -> &'static str {
        "listed offsets are true"
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        let Some((bounds, Annotation::OffsetsListed { start, end })) = self.requests.observe(entry, node, before)
        else {
            return Ok(());
        };
        self.judged += 1;
        let result = bounds.check(start, end, before).unless(|| is_excused(&bounds, node, false, before));
        result.map_err(|why| format!("{}: {} gets {why}", before.words(bounds.partition), before.name(node)))
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
