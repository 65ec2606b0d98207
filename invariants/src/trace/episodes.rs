//! A coordinator responds to the coordinator probe as Kafka's protocol allows, and in time.
//!
//! Each episode of the probe has a model of its group or its transactional id. The models are written from the protocol
//! and share no code with the broker.
//!
//! ```text
//! search           the states that the model may be in, given the responses so far
//! classic_group    JoinGroup, SyncGroup, Heartbeat, LeaveGroup; sessions and rebalances
//! consumer_group   the epochs and sessions of KIP-848
//! transaction      epochs, decisions, timeouts and pending offsets, in both transaction versions
//! ```
//! A group's episode is judged while its coordinator stays the same. A transaction's is judged across failovers.

mod classic_group;
mod consumer_group;
mod search;
mod transaction;

use std::time::Duration;

use evidence::audit::Audit;
use evidence::episode::{
    Call, DISCONNECTED, ERROR_CODE, Episode, Fields, NO_RESPONSE, Subject, offset_fields, success,
};
use evidence::{Entry, Excuse, What};
use model::sorted::{SortedMap, SortedSet};
use model::{Event, FenceReason, LeaderEpoch, PartitionId, Time};

use self::search::{Context, Search, Timer};
use super::world::Punctual;
use super::{Excusable, Invariant, NodeId, World};
use crate::Clue;

const GROUPS: &str = "__consumer_offsets";
const TRANSACTIONS: &str = "__transaction_state";

/// A request for a transaction may wait for a decision, its markers and its completion, which are committed in turn.
const COMPLETION_MAX: Duration = Duration::from_millis(400);

/// After these the client does not know whether its request has taken effect, or still will.
const INDEFINITE: [&str; 9] = [
    NO_RESPONSE,
    DISCONNECTED,
    "NotCoordinator",
    "CoordinatorNotAvailable",
    "CoordinatorLoadInProgress",
    "GroupMaxSizeReached",
    "OffsetMetadataTooLarge",
    "UnknownTopicOrPartition",
    "UnsupportedVersion",
];

#[derive(Clone, Default)]
pub(crate) struct CoordinatorsFollowTheProtocol {
    /// By the node of the probe.
    episodes: SortedMap<NodeId, Followed>,
    /// The coordinators that have read their logs.
    loaded: SortedSet<(PartitionId, NodeId, LeaderEpoch)>,
    /// The coordinators whose writes fail. They drop their state after each attempt.
    without_room: SortedSet<(PartitionId, NodeId)>,
    clue: Option<Clue>,
    judged: u64,
}

/// An episode that is being judged.
#[derive(Clone)]
struct Followed {
    episode: Episode,
    began: Time,
    search: Search,
    /// Where each request went, and when.
    sent: SortedMap<u32, (NodeId, Time)>,
    /// The coordinator of the first request, and its leader epoch.
    first: Option<(NodeId, LeaderEpoch)>,
    /// A coordinator has had no memory for this episode.
    is_full: bool,
}

#[derive(Clone, PartialEq)]
enum Model {
    ClassicGroup(classic_group::Group),
    ConsumerGroup(consumer_group::Group),
    Transaction(transaction::Transaction),
}

impl Model {
    fn request(&mut self, ticket: u32, call: &Call, context: &mut Context<'_>) {
        let response = match self {
            Model::ClassicGroup(group) => group.request(ticket, call, context),
            Model::ConsumerGroup(group) => Some(group.request(call, context)),
            Model::Transaction(transaction) => Some(transaction.request(call, context)),
        };
        response.into_iter().for_each(|response| context.respond(ticket, response));
    }

    fn expire(&mut self, timer: Timer, context: &mut Context<'_>) {
        match self {
            Model::ClassicGroup(group) => group.expire(timer, context),
            Model::ConsumerGroup(group) => group.expire(timer, context),
            Model::Transaction(transaction) => transaction.expire(timer, context),
        }
    }
}

/// The response to OffsetFetch.
fn fetched(offset: Option<i64>) -> Fields {
    let (offset, epoch, metadata) = offset_fields(offset);
    success([("committed_offset", &offset), ("committed_leader_epoch", &epoch), ("metadata", &metadata)])
}

/// The partition that has the state of `key`: Java's `String.hashCode` without its sign, modulo the partitions.
fn partition_of(topic: &str, key: &str, world: &World) -> Option<PartitionId> {
    let topic = *world.topics_by_name().get(topic)?;
    let count = world.partitions().filter(|id| id.topic == topic).count() as u32;
    let hash = key.bytes().fold(0_i32, |hash, byte| hash.wrapping_mul(31).wrapping_add(byte.into()));
    Some(PartitionId { topic, index: hash.unsigned_abs().checked_rem(count)?.cast_signed() })
}

impl Followed {
    fn is_of_group(&self) -> bool {
        !matches!(self.episode.subject, Subject::Transaction { .. })
    }

    fn partition(&self, call: &Call, world: &World) -> Option<PartitionId> {
        let topic = if call.is_for_transaction_coordinator() { TRANSACTIONS } else { GROUPS };
        partition_of(topic, &self.episode.name, world)
    }

    /// From when the model's deadlines hold. Those of a transaction are only the timers of its coordinator.
    fn punctual(&self, world: &World) -> Option<Punctual> {
        if self.is_of_group() {
            return world.punctual_commits(partition_of(GROUPS, &self.episode.name, world)?, self.first?.0);
        }
        let partition = partition_of(TRANSACTIONS, &self.episode.name, world)?;
        let (node, leader) = world.leader_of(partition, world.partition(partition)?.newest()?.leader_epoch)?;
        Some(world.punctual(node)?.not_before(leader.role_changed_at + self.episode.timeout))
    }

    /// A request for a transaction is due once every log that can get one of its markers commits on time.
    fn judge_delay(&self, call: &Call, sent: Time, world: &World) -> Option<String> {
        let due = Some(sent + COMPLETION_MAX).filter(|due| !self.is_of_group() && *due < world.now)?;
        let groups = *world.topics_by_name().get(GROUPS).filter(|_| !world.faults.may_have_killed_connections())?;
        let own = partition_of(TRANSACTIONS, &self.episode.name, world)?;
        let (mut deadline, mut leaders) = (due, Vec::new());
        for partition in world.partitions().filter(|id| id.topic == groups).chain([own]) {
            let (node, _) = world.leader_of(partition, world.partition(partition)?.newest()?.leader_epoch)?;
            deadline = deadline.max(world.punctual_commits(partition, node)?.deadline(due));
            leaders.push(node);
        }
        // The coordinator may need a block of producer ids from the controller.
        if matches!(call, Call::InitProducerId { .. }) {
            leaders.extend(world.servers());
        }
        let late = world.now.since(deadline.max(world.punctual_together(leaders)?.deadline(due)));
        (!late.is_zero()).then(|| format!("the response is {} ms past its deadline", late.as_millis()))
    }

    /// A refusal needs a cause the first time.
    fn judge_indefinite(&self, error: &str, sent: Time, world: &World) -> Result<(), String> {
        let has_cause = match error {
            // A broker may close any connection, and an old release lacks some versions.
            DISCONNECTED | "UnsupportedVersion" => true,
            "GroupMaxSizeReached" => world.orders.configured("group.max.size").is_some(),
            "OffsetMetadataTooLarge" => world.orders.configured("offset.metadata.max.bytes").is_some(),
            _ => self.is_full || !self.is_of_group() || self.punctual(world).is_none_or(|one| !one.covers(sent)),
        };
        if has_cause { Ok(()) } else { Err(format!("\"{error}\" has no cause: the coordinator can commit")) }
    }

    /// True if the state may have been lost, or expired by a wrong clock.
    fn is_excused(&self, world: &World) -> bool {
        let topics = if self.is_of_group() { &[GROUPS][..] } else { &[GROUPS, TRANSACTIONS] };
        topics.iter().filter_map(|topic| partition_of(topic, &self.episode.name, world)).any(|id| {
            world.replicas(id).any(|(node, _)| {
                world.excuses_loss(node, id, |loss| self.began <= loss.until)
                    || world.has_two_histories(id) && world.excuses(Excuse::UncleanElection, node, id)
                    || world.excuses_records(node, id)
                    || world.excuses_clock(node, id, self.began) && self.search.may_expire_by_clock()
            })
        })
    }
}

impl CoordinatorsFollowTheProtocol {
    /// None if the episode cannot be judged any further.
    fn judge(&mut self, probe: NodeId, ticket: u32, fields: &Fields, world: &World) -> Option<Result<(), String>> {
        let followed = self.episodes.get_mut(&probe)?;
        let ((node, sent), call) = (followed.sent.remove(&ticket)?, followed.search.call(ticket)?.clone());
        let partition = followed.partition(&call, world)?;
        let epoch = world.replica(partition, node).and_then(|replica| replica.leading);
        if followed.is_of_group() && followed.first != epoch.map(|epoch| (node, epoch)) {
            return None;
        }
        // TxnOffsetCommit can begin a transaction, which can time out before the offset is written.
        if matches!(call, Call::TxnOffsetCommit { .. }) && followed.episode.timeout <= world.now.since(sent) {
            return None;
        }
        let is_deposed = epoch != Some(world.partition(partition)?.newest()?.leader_epoch);
        let error = fields.get(ERROR_CODE)?.as_str();
        let result = if INDEFINITE.contains(&error) || is_deposed {
            followed.search.give_up(ticket)?;
            if is_deposed { Ok(()) } else { followed.judge_indefinite(error, sent, world) }
        } else if let Some(late) = followed.judge_delay(&call, sent, world) {
            Err(late)
        } else {
            let punctual = followed.punctual(world);
            followed.search.explain(ticket, fields, (&followed.episode, punctual, world))?
        };
        self.judged += 1;
        let has_failed = result.is_err();
        let result = result
            .unless(|| followed.is_excused(world))
            .map_err(|why| format!("{call} for {}, sent to {}: {why}", followed.episode.name, world.name(node)));
        Some(result).filter(|result| result.is_err() || !has_failed)
    }

    fn forget_groups(&mut self, partition: PartitionId, node: NodeId, world: &World) {
        self.episodes.retain(|_, followed| {
            followed.first.is_none_or(|(first, _)| first != node)
                || partition_of(GROUPS, &followed.episode.name, world) != Some(partition)
        });
    }

    fn note_call(&mut self, probe: NodeId, ticket: u32, node: NodeId, call: &Call, world: &World) -> Option<()> {
        let followed = self.episodes.get_mut(&probe)?;
        if followed.is_of_group() && followed.first.is_none() {
            let partition = followed.partition(call, world)?;
            let epoch = world.replica(partition, node)?.leading;
            let epoch = epoch.filter(|_| !self.without_room.contains(&(partition, node)));
            followed.first = Some((node, epoch.filter(|epoch| self.loaded.contains(&(partition, node, *epoch)))?));
        }
        followed.sent.insert(ticket, (node, world.now));
        followed.search.send(ticket, call.clone(), world.now, followed.is_of_group());
        Some(())
    }
}

impl Invariant for CoordinatorsFollowTheProtocol {
    fn name(&self) -> &'static str {
        "coordinators respond as the protocol allows"
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        match entry.what {
            What::Witnessed(Event::CoordinatorLoaded { partition, epoch }) => {
                // Any write that fails makes it drop its state, also one for another group.
                if !self.loaded.insert((partition, node, epoch)) && before.has_disk_fault(partition, node) {
                    self.forget_groups(partition, node, before);
                }
                for followed in self.episodes.values_mut() {
                    if partition_of(TRANSACTIONS, &followed.episode.name, before) == Some(partition) {
                        followed.search.restart_timeout(entry.time + followed.episode.timeout);
                    }
                }
            }
            // A coordinator whose write has failed drops its state, and reads its log again.
            What::Witnessed(Event::NoRoom { partition } | Event::StorageFailed { partition })
                if before.has_disk_fault(partition, node) =>
            {
                self.loaded.retain(|(of, on, _)| (*of, *on) != (partition, node));
                self.without_room.insert((partition, node));
                self.forget_groups(partition, node, before);
            }
            What::Witnessed(Event::RoomAgain { partition }) => _ = self.without_room.remove(&(partition, node)),
            What::NodeStarted => self.without_room.retain(|(_, on)| *on != node),
            // `transactional ids expire only when idle` judges that.
            What::Witnessed(Event::ProducerFenced { reason: FenceReason::Expiry, .. }) => {
                self.episodes.retain(|_, followed| followed.is_of_group());
            }
            // A restored backup or an old disk takes state back.
            What::Operator(_) => self.episodes.clear(),
            _ => {}
        }
        match before.audit() {
            Some(Audit::EpisodeBegan(episode)) => {
                let model = match episode.subject {
                    Subject::ClassicGroup => Model::ClassicGroup(Default::default()),
                    Subject::ConsumerGroup => Model::ConsumerGroup(Default::default()),
                    Subject::Transaction { .. } => Model::Transaction(Default::default()),
                };
                let (episode, began, search, sent) =
                    (episode.clone(), entry.time, Search::new(model), SortedMap::new());
                self.episodes.insert(node, Followed { episode, began, search, sent, first: None, is_full: false });
            }
            Some(Audit::Called { ticket, broker, call }) => {
                let noted = before.node_of(*broker).and_then(|to| self.note_call(node, *ticket, to, call, before));
                self.episodes.retain(|probe, _| noted.is_some() || *probe != node);
            }
            Some(Audit::Responded { ticket, fields }) => match self.judge(node, *ticket, fields, before) {
                Some(result) => return result.inspect_err(|_| self.clue = Some(Clue::Rejected(entry.index))),
                None => _ = self.episodes.remove(&node),
            },
            Some(Audit::CoordinatorFull { key }) => {
                self.episodes.values_mut().for_each(|followed| followed.is_full |= followed.episode.name == *key);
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
