//! One failure stays one failure: a dead broker stops neither new partitions nor, in a grown cluster, the groups.
//!
//! Violated if (a) the run's only fault is one crashed node, a majority of the voters is up, and requested partitions
//! are not added within [`LIMIT`]; (b) the replication factor of `__consumer_offsets` is automatic, and at the end one
//! of its partitions, with a leader and no reassignment, has fewer than min(3, brokers unfenced for [`LIMIT`])
//! replicas.

use std::time::Duration;

use evidence::{Entry, Order, What};
use model::sorted::SortedMap;
use model::{BrokerId, Event, PartitionEpoch, PartitionId, Time};

use crate::Clue;
use crate::trace::{Invariant, NodeId, World};

/// Longer than an election of the controller, a broker's session and a client's retry together.
const LIMIT: Duration = Duration::from_secs(15);
const OFFSETS_TOPIC: &str = "__consumer_offsets";
/// Kafka's default.
const FACTOR: usize = 3;

#[derive(Clone, Default)]
pub(crate) struct OneFailureStaysOneFailure {
    faults: usize,
    /// Nodes that have crashed and not started again, and since when.
    down: SortedMap<NodeId, Time>,
    /// Pending requests to add partitions, with their start times.
    growing: SortedMap<u32, Time>,
    /// An administrator has removed a broker, voter or topic, which may legally block such a request.
    has_removed: bool,
    /// When a node last applied that a broker is unfenced, unless one has applied the opposite since.
    unfenced: SortedMap<BrokerId, Time>,
    /// The newest number of replicas of each partition; none while replicas are being added.
    replicas: SortedMap<PartitionId, (PartitionEpoch, Option<usize>)>,
    is_over: bool,
    clue: Option<Clue>,
    judged: u64,
}

impl OneFailureStaysOneFailure {
    fn partitions_are_added(&mut self, now: Time, world: &World) -> Result<(), String> {
        let (Some(asked), Some((node, crashed))) = (self.growing.values().min(), self.down.first_key_value()) else {
            return Ok(());
        };
        let is_one_failure = self.faults == 1 && self.down.len() == 1 && !self.has_removed;
        if !is_one_failure || now.since(*asked.max(crashed)) < LIMIT || world.voters().len() < 3 {
            return Ok(());
        }
        self.clue = Some(Clue::Waiting(*asked.max(crashed)));
        Err(format!("only {} is down, but partitions could not be added for {} s", world.name(*node), LIMIT.as_secs()))
    }

    fn offsets_are_replicated(&mut self, now: Time, world: &World) -> Result<(), String> {
        let is_automatic = world.orders.configured("offsets.topic.replication.factor") == Some("0");
        let topic = world.topics_by_name().get(OFFSETS_TOPIC).copied();
        let Some(topic) = topic.filter(|_| is_automatic && !world.orders.topics().contains(OFFSETS_TOPIC)) else {
            return Ok(());
        };
        let brokers = self.unfenced.values().filter(|since| LIMIT <= now.since(**since)).count();
        for (&partition, &(_, replicas)) in self.replicas.iter().filter(|(id, _)| id.topic == topic) {
            self.judged += 1;
            let is_led = world.replicas(partition).any(|(_, replica)| replica.leading.is_some());
            if let Some(replicas) = replicas.filter(|replicas| is_led && *replicas < FACTOR.min(brokers)) {
                self.clue = self.unfenced.values().max().copied().map(Clue::Waiting);
                let name = world.words(partition);
                return Err(format!("{name} still has a replication factor of {replicas}, with {brokers} brokers"));
            }
        }
        Ok(())
    }
}

impl Invariant for OneFailureStaysOneFailure {
    fn name(&self) -> &'static str {
        "one failure stays one failure"
    }

    fn needs_all_clients(&self) -> bool {
        true
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        self.partitions_are_added(entry.time, before)?;
        match &entry.what {
            What::FaultBegan { .. } => self.faults += 1,
            What::NodeCrashed if before.broker(node).is_some() => _ = self.down.insert(node, entry.time),
            What::NodeStarted => _ = self.down.remove(&node),
            What::Ordered { id, order: Order::GrowTopic { .. } } => _ = self.growing.insert(*id, entry.time),
            What::Ordered {
                order: Order::Unregister { .. } | Order::Vote { .. } | Order::DeleteTopic { .. }, ..
            } => {
                self.has_removed = true;
            }
            What::OrderDone { id } if self.growing.remove(id).is_some() => {
                self.judged += u64::from(self.down.len() == 1)
            }
            What::Witnessed(Event::BrokerUnfenced { broker }) => _ = self.unfenced.insert(*broker, entry.time),
            What::Witnessed(Event::BrokerFenced { broker } | Event::BrokerRegistered { broker, .. }) => {
                self.unfenced.remove(broker);
            }
            What::Witnessed(Event::ReplicasChanged { partition, partition_epoch, replicas, adding }) => {
                let newest = self.replicas.entry(*partition).or_default();
                if newest.0 <= *partition_epoch {
                    *newest = (*partition_epoch, adding.is_empty().then_some(replicas.len()));
                }
            }
            // The first disk inspection: all faults have healed.
            What::LogStored { .. } if !self.is_over => {
                self.is_over = true;
                return self.offsets_are_replicated(entry.time, before);
            }
            _ => {}
        }
        Ok(())
    }

    fn clue(&self) -> Option<Clue> {
        self.clue.clone()
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
