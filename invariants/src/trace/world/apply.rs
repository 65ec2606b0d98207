//! How each entry of a trace changes the world.

use std::collections::BTreeMap;

use evidence::{Entry, Excuse, Harm, OperatorStep, Order, What};
use model::sorted::SortedMap;
use model::{BrokerId, Event, LeaderEpoch, Offset, PartitionId, TopicId};

use super::super::shadow::Batch;
use super::losses::Replacement;
use super::partition::add;
use super::transactions::Written;
use super::{Cut, CutWhy, InSyncState, Known, NodeId, Partition, Replica, World};

/// The metadata log's directory name, without the partition number.
const METADATA_DIRECTORY: &str = "__cluster_metadata";

impl World {
    /// Applies one trace entry of `node`.
    pub(crate) fn apply(&mut self, entry: &Entry, node: NodeId) {
        self.seen_from_start[node.0].get_or_insert(matches!(entry.what, What::NodeStarted));
        self.now = entry.time;
        self.track_electable(entry, node);
        if !matches!(entry.what, What::Witnessed(_) | What::Client { .. }) {
            self.apply_fault(entry, node);
            if self.may_change_voters(&entry.what) {
                self.fixed_voters = None;
            }
        }
        match &entry.what {
            What::Witnessed(event) => self.witnessed(entry, node, event),
            What::NodeStarted => {
                self.started.insert(node, entry.time);
                self.starting.insert(node);
                self.life_ended(node);
            }
            What::NodeCrashed | What::NodeStopped { .. } => self.life_ended(node),
            What::PowerLost => {
                self.power_losses += u32::from(self.broker(node).is_some());
                self.life_ended(node);
                self.replicas_of(node).for_each(|replica| replica.lost_power = true);
            }
            What::DiskHurt { harm: Harm::Wiped, .. } => {
                for replica in self.replicas_of(node) {
                    replica.forget_disk();
                    replica.damaged_at = Some(entry.time);
                }
            }
            What::DiskHurt { harm, file, .. } => self.hurt(node, *harm, file),
            What::DiskMended => self.replicas_of(node).for_each(|replica| replica.is_hurt = false),
            What::Ordered { id, order } => self.orders.ordered(*id, order, entry.time),
            What::OrderDone { id } => self.orders.done(*id, entry.time),
            What::LogKept { directory, topic, clock, segments } => self.keep(node, directory, *topic, *clock, segments),
            What::LogImported { topic, index, start, end } => {
                self.imported.insert((topic.clone(), *index), (*start, *end));
            }
            What::Operator(OperatorStep::DiskSaved) => {
                let replicas = self.partitions_of(node).map(|(id, replica)| (id, replica.clone())).collect();
                self.saved.insert(node, (entry.time, replicas));
            }
            What::Operator(OperatorStep::DiskPutBack { directories }) => self.put_back(node, directories),
            What::Operator(OperatorStep::DisksInspected { logs }) => self.note_destroyed(node, logs),
            What::Note { .. } => self.remote_event().into_iter().for_each(|event| self.apply_remote(event, node)),
            What::Operator(_)
            | What::NodePaused
            | What::NodeResumed
            | What::FaultBegan { .. }
            | What::FaultEnded { .. }
            | What::Client { .. }
            | What::QuietBegan { .. }
            | What::QuietEnded
            | What::LogStored { .. }
            | What::LogFlawed { .. }
            | What::DiskMeasured { .. }
            | What::Probed(_) => {}
        }
    }

    /// A voter that has lost its metadata replaces its own entry.
    fn may_change_voters(&self, what: &What) -> bool {
        match what {
            What::DiskHurt { file, .. } => self.partition_of(file).is_none_or(|id| id == PartitionId::METADATA),
            what => matches!(what, What::Operator(_) | What::Ordered { order: Order::Vote { .. }, .. }),
        }
    }

    /// Registers a topic's name, which is the prefix of its log directories.
    pub(crate) fn name_topic(&mut self, name: &str, topic: TopicId) {
        self.directories.insert(name.to_owned(), topic);
        self.topic_names.insert(topic, name.to_owned());
    }

    /// The latest topic of each name.
    pub(crate) fn topics_by_name(&self) -> &BTreeMap<String, TopicId> {
        &self.directories
    }

    /// The names of all topics, including deleted ones.
    pub(crate) fn topic_names(&self) -> &SortedMap<TopicId, String> {
        &self.topic_names
    }

    fn hurt(&mut self, node: NodeId, harm: Harm, file: &str) {
        let Some(partition) = self.partition_of(file) else { return };
        let now = self.now;
        let replica = self.replica_mut(partition, node);
        replica.damaged_at = Some(now);
        match harm {
            Harm::Rotted | Harm::Lost | Harm::Misdirected => {
                replica.has_damaged_segment =
                    replica.is_hurt && replica.has_damaged_segment || !file.ends_with("index");
                replica.is_hurt = true;
                replica.on_disk = None;
            }
            Harm::MovedAway | Harm::Wiped => replica.forget_disk(),
            // A broker must not mistake an unreadable log for a shorter one.
            Harm::Unreadable => {}
        }
    }

    /// Rolls the logs in these directories back to when the disk was saved.
    fn put_back(&mut self, node: NodeId, directories: &[String]) {
        let rolled_back_at = Some(self.now);
        let (saved_at, mut saved) = self.saved.remove(&node).unwrap_or_default();
        let silent_loss = (self.started_at(node) < saved_at).then_some(Excuse::RolledBackDisk);
        // A whole disk is wiped first. That also rolls back the logs that were created after it was saved.
        for replica in self.replicas_of(node).filter(|replica| replica.damaged_at == rolled_back_at) {
            (replica.rolled_back_at, replica.silent_loss) = (rolled_back_at, silent_loss);
            replica.has_made_up_rollback = false;
        }
        for directory in directories {
            let partition = self.partition_of(&format!("{directory}/"));
            let Some((partition, old)) = partition.and_then(|partition| saved.remove_entry(&partition)) else {
                continue;
            };
            let replica = self.replica_mut(partition, node);
            // Leaders may still count what the node reported from its newer disk.
            let (reached, reached_safely) = (replica.reached, replica.reached_safely);
            let second_log = (replica.damaged_at != rolled_back_at).then(|| Box::new(replica.clone()));
            *replica =
                Replica { reached, reached_safely, rolled_back_at, silent_loss, has_made_up_rollback: false, ..old };
            replica.second_log = second_log;
        }
        self.life_ended(node);
    }

    /// The partition of a file such as `data/orders-0/00000000000000000000.log`.
    pub(crate) fn partition_of(&self, file: &str) -> Option<PartitionId> {
        let directory = file.rsplit('/').nth(1)?;
        let (name, index) = directory.rsplit_once('-')?;
        let topic = if name == METADATA_DIRECTORY { TopicId::METADATA } else { *self.directories.get(name)? };
        Some(PartitionId { topic, index: index.parse().ok()? })
    }

    /// The partition of `data/orders-0.<topic id>.<destination's id>-moved/`, the log that a move has replaced.
    pub(crate) fn partition_of_former_log(&self, directory: &str) -> Option<PartitionId> {
        let log = evidence::internal::log_replaced_by_move(directory.strip_suffix('/')?)?;
        self.partition_of(&format!("{log}/"))
    }

    fn replicas_of(&mut self, node: NodeId) -> impl Iterator<Item = &mut Replica> {
        self.known.iter_mut().filter_map(move |known| known.replicas.get_mut(node.0)?.as_mut())
    }

    fn life_ended(&mut self, node: NodeId) {
        for replica in self.replicas_of(node) {
            replica.leads_no_more();
            (replica.following, replica.is_open) = (None, false);
            (replica.high_watermark, replica.given_up_watermark) = (Offset::ZERO, Offset::ZERO);
        }
    }

    fn witnessed(&mut self, entry: &Entry, node: NodeId, event: &Event) {
        match *event {
            Event::QuorumJoined { ref voters, .. } => {
                self.starting.remove(&node);
                self.joined = voters.iter().copied().collect();
                self.voters.insert(node, self.joined.clone());
            }
            Event::VotersChanged { ref voters } => _ = self.voters.insert(node, voters.iter().copied().collect()),
            Event::QuorumLeader { epoch, log_end } => {
                self.controller = Some(node);
                self.became_leader(node, PartitionId::METADATA, epoch, log_end);
            }
            Event::QuorumFollower { .. } | Event::QuorumUnattached { .. } => {
                self.replica_mut(PartitionId::METADATA, node).leads_no_more();
            }
            Event::PartitionChanged { partition, leader, leader_epoch, partition_epoch, ref in_sync } => {
                let members = in_sync.iter().copied().collect();
                self.partition_changed(partition, leader, InSyncState { leader_epoch, partition_epoch, members });
            }
            Event::ReplicaPlaced { partition, in_sync_min, .. } => {
                self.replica_mut(partition, node).in_sync_min = in_sync_min as usize;
            }
            // A restarted node replays the creation of deleted topics too.
            Event::TopicMade { topic, ref name } if !self.is_removed(topic) => self.name_topic(name, topic),
            Event::TopicRemoved { topic } => {
                self.removed.entry(topic).or_insert(entry.time);
            }
            Event::ReplicaRemoved { partition } => {
                // Its disk faults no longer excuse anything.
                self.troubled.remove(&(partition, node));
                let known = self.known_mut(partition);
                known.partition.let_go.insert(node);
                if let Some(replica) = known.replicas.get_mut(node.0).and_then(Option::take) {
                    let (at, reached, synced) = (entry.time, replica.reached, replica.synced_max);
                    known.partition.removed_logs.push(super::partition::RemovedLog { node, at, reached, synced });
                }
            }
            Event::ReplicaSetAside { partition: PartitionId::METADATA } => {
                self.replica_mut(PartitionId::METADATA, node).forget_disk();
            }
            Event::InSyncKnown { partition, ref in_sync, ref at_most, .. } => {
                let replica = self.replica_mut(partition, node);
                replica.in_sync = in_sync.iter().copied().collect();
                replica.in_sync_known_at = entry.time;
                replica.in_sync_at_most = at_most.iter().copied().collect();
            }
            Event::BecameLeader { partition, epoch, log_end, high_watermark } => {
                self.became_leader(node, partition, epoch, log_end);
                if self.brings_back(partition, node, high_watermark) {
                    self.give_up_if_superseded(partition, epoch);
                    self.advanced(entry, node, partition, epoch, high_watermark);
                }
                // It may have started from its checkpoint.
                let committed = high_watermark.min(self.high_watermark(partition));
                let replica = self.replica_mut(partition, node);
                (replica.high_watermark, replica.role_changed_at) = (replica.high_watermark.max(committed), entry.time);
            }
            Event::InSyncProposed { partition, ref members, .. } => {
                let members = members.iter().map(|(member, _)| *member).collect();
                self.replica_mut(partition, node).proposed = Some((entry.time, members));
            }
            Event::BecameFollower { partition, epoch, .. } => {
                let replica = self.replica_mut(partition, node);
                replica.leads_no_more();
                replica.following = Some(epoch);
                replica.role_changed_at = entry.time;
            }
            Event::Recovered { partition, log_start, log_end, .. } => {
                if self.is_imported(partition, log_start, log_end) && !self.partition_mut(partition).has_given_up() {
                    let state = self.partition_mut(partition);
                    state.committed_by.insert(LeaderEpoch::NONE, log_start);
                    state.high_watermark = state.high_watermark.max(log_start);
                }
                self.partition_mut(partition).let_go.remove(&node);
                if self.remote_log(partition).is_some_and(|remote| remote.end < log_start) {
                    self.apply_local_start(partition, node, log_start);
                }
                let replica = self.replica_mut(partition, node);
                if let Some(second) =
                    replica.second_log.take().filter(|second| second.end == log_end && replica.end != log_end)
                {
                    (replica.log, replica.transactions, replica.end) = (second.log, second.transactions, second.end);
                    (replica.start, replica.synced) = (second.start, second.synced);
                }
                if replica.end < log_start {
                    // It stopped after it had moved to its leader's start, and before it reported that.
                    replica.transactions.reset();
                }
                replica.begins_at(log_start);
                replica.is_open = true;
                self.recovered(entry, node, partition, log_end);
            }
            Event::Appended { partition, epoch, base, end, crc } => {
                let batch = self.batch(partition, base, end, epoch, crc);
                let replica = self.replica_mut(partition, node);
                replica.log.append(batch);
                replica.end = end;
                replica.reached = replica.reached.max(end);
                replica.written_at = entry.time;
            }
            Event::TransactionAppended { partition, producer, producer_epoch: epoch, base: offset } => {
                let following = self.replica(partition, node).and_then(|replica| replica.following);
                let copies =
                    self.replicas(partition).filter_map(|(_, one)| following.and(one.transactions.batch(offset)));
                let at = copies.filter(|one| (one.producer, one.epoch) == (producer, epoch)).map(|one| one.at).min();
                let times = &mut self.partition_mut(partition).transactional_batches;
                if following.is_none() {
                    times.insert((offset, producer, epoch), entry.time);
                }
                let at = at.or(times.get(&(offset, producer, epoch)).copied()).unwrap_or(entry.time);
                let written = Written { producer, epoch, offset, at, marker: None };
                self.replica_mut(partition, node).transactions.append(written);
            }
            Event::TransactionMarked { partition, producer, producer_epoch: epoch, is_commit, offset, .. } => {
                let written = Written { producer, epoch, offset, at: entry.time, marker: Some(is_commit) };
                self.replica_mut(partition, node).transactions.append(written);
            }
            Event::TransactionDecided { producer, coordinator_epoch, .. } => {
                self.apply_decision(node, producer, LeaderEpoch(coordinator_epoch))
            }
            Event::Truncated { partition, from, to } => {
                let replica = self.replica_mut(partition, node);
                replica.log.cut(to);
                replica.transactions.cut(to);
                replica.end = to;
                replica.reached = to;
                replica.reached_safely = replica.reached_safely.min(to);
                replica.high_watermark = replica.high_watermark.min(to);
                replica.given_up_watermark = replica.given_up_watermark.min(to);
                replica.synced = replica.synced.map(|synced| synced.min(to));
                replica.on_disk = replica.on_disk.map(|on_disk| on_disk.min(to));
                replica.uncut_from.take_if(|from| to <= *from);
                replica.cut_unsafely = Some(replica.cut_unsafely.map_or(to, |cut| cut.min(to)));
                let why = CutWhy::Following(replica.following);
                let cut = Cut { at: entry.index, time: entry.time, node, from, to, why };
                self.partition_mut(partition).cuts.push(cut);
            }
            Event::LogStartAdvanced { partition, to, reason, .. } => {
                if self.drops_only_a_copy(partition, node, reason) {
                    self.apply_dropped_copy(partition, node, to);
                } else {
                    self.apply_local_start(partition, node, to);
                }
                let replica = self.replica_mut(partition, node);
                replica.begins_at(replica.start.max(to));
                if replica.end < to {
                    // Its log ended below the leader's start offset, so it restarts there.
                    replica.log.cut(Offset::ZERO);
                    replica.transactions.reset();
                    (replica.end, replica.reached, replica.reached_safely) = (to, to, to);
                    (replica.synced, replica.on_disk) = (Some(to), Some(to));
                    // The damaged data was deleted too.
                    replica.is_hurt = false;
                }
                // Deleted offsets count as durable.
                replica.reached_safely = replica.reached_safely.max(to);
            }
            Event::DamagedLogGivenUp { partition, .. } => {
                self.partition_mut(partition).discarded.insert(node);
            }
            Event::LogBegunAnew { partition, to } => {
                let replica = self.replica_mut(partition, node);
                let why = CutWhy::Following(replica.following);
                let cut = Cut { at: entry.index, time: entry.time, node, from: replica.end, to: replica.start, why };
                replica.log.cut(Offset::ZERO);
                replica.transactions.reset();
                replica.begins_at(to);
                (replica.end, replica.reached, replica.reached_safely) = (to, to, to);
                (replica.synced, replica.on_disk) = (Some(to), Some(to));
                (replica.cut_unsafely, replica.is_hurt) = (None, false);
                (replica.high_watermark, replica.given_up_watermark) = (to, Offset::ZERO);
                self.partition_mut(partition).cuts.push(cut);
            }
            Event::SnapshotInstalled { end, .. } => {
                let replica = self.replica_mut(PartitionId::METADATA, node);
                replica.log.cut(Offset::ZERO);
                replica.transactions.reset();
                replica.begins_at(end);
                (replica.end, replica.reached, replica.reached_safely) = (end, end, end);
                (replica.synced, replica.on_disk) = (Some(end), Some(end));
                (replica.cut_unsafely, replica.is_hurt) = (None, false);
            }
            Event::Synced { partition, end } => {
                let (state, replica) = self.known_mut(partition).both_mut(node);
                if replica.rolled_back_at.is_some() && !replica.has_made_up_rollback && state.high_watermark <= end {
                    replica.has_made_up_rollback = replica.log.conflict(&state.canonical, Offset::ZERO, end).is_none();
                }
                replica.synced = replica.synced.max(Some(end));
                replica.synced_max = replica.synced_max.max(end);
                replica.cut_unsafely = None;
                if !replica.is_hurt {
                    replica.on_disk = replica.on_disk.max(Some(end));
                }
                replica.reached_safely = replica.reached_safely.max(end);
            }
            Event::HighWatermarkAdvanced { partition, epoch, to } => self.advanced(entry, node, partition, epoch, to),
            Event::Acked { partition, base, end, .. } => {
                let Known { partition: state, replicas, .. } = self.known_mut(partition);
                let Some(Some(replica)) = replicas.get(node.0) else { return };
                for batch in replica.log.overlapping(base, end) {
                    state.acknowledged.put(*batch);
                    add(&mut state.vouched, batch.base, batch.end);
                }
                // A retry of a batch that has since been deleted, or that an undone truncation has brought back.
                if end <= replica.start || replica.log.holding(base).is_none() {
                    add(&mut state.vouched, base, end);
                }
            }
            Event::BatchCompacted { partition, epoch, base, end, crc, ref kept } => {
                let known = self.known_mut(partition);
                known.partition.compacted.insert(crc);
                known.both_mut(node).1.compacting.push((Batch::compacted(base, end, epoch), kept.clone()));
            }
            Event::Compacted { partition, from, to, .. } => {
                let (state, replica) = self.known_mut(partition).both_mut(node);
                for (batch, kept) in std::mem::take(&mut replica.compacting) {
                    if batch.base < from || to < batch.end {
                        continue;
                    }
                    replica.log.compact(batch);
                    state.note_compacted(batch, kept);
                }
            }
            Event::LogDirectoryFailed { ref replicas, .. } => {
                replicas.iter().for_each(|&partition| self.note_trouble(partition, node));
            }
            Event::StorageFailed { partition } | Event::LogDamaged { partition } | Event::NoRoom { partition } => {
                self.note_trouble(partition, node);
            }
            Event::KeysWritten { .. }
            | Event::ReplicaSetAside { .. }
            | Event::VoteCast { .. }
            | Event::VoteGranted { .. }
            | Event::EpochKept { .. }
            | Event::TopicMade { .. }
            | Event::MetadataApplied { .. }
            | Event::SnapshotTaken { .. }
            | Event::SnapshotLoaded { .. }
            | Event::LevelFinalized { .. }
            | Event::NewerRecordApplied { .. }
            | Event::BrokerRegistered { .. }
            | Event::BrokerUnregistered { .. }
            | Event::BrokerFenced { .. }
            | Event::BrokerUnfenced { .. }
            | Event::InSyncInDoubt { .. }
            | Event::FollowerCounted { .. }
            | Event::ReplicasChanged { .. }
            | Event::LogsParted { .. }
            | Event::LogGivenUp { .. }
            | Event::DeletionSent { .. }
            | Event::DeletionAsked { .. }
            | Event::IndexesCompared { .. }
            | Event::CoordinatorAnswered { .. }
            | Event::DecisionsCompared { .. }
            | Event::ProducerAppended { .. }
            | Event::ProducersKnown { .. }
            | Event::ProducersListed { .. }
            | Event::StateDiffers { .. }
            | Event::CoordinatorLoaded { .. }
            | Event::Share { .. }
            | Event::ShareLagMeasured { .. }
            | Event::TransactionsKnown { .. }
            | Event::ProducerFenced { .. }
            | Event::ClientFailed { .. }
            | Event::ProducerForgotten { .. }
            | Event::SequenceQuestioned { .. }
            | Event::SequenceRefused { .. }
            | Event::BatchSent { .. }
            | Event::BatchRecompressed { .. }
            | Event::CompactedRead { .. }
            | Event::ConsumerCrossedEpochs { .. }
            | Event::RecordsCompared { .. }
            | Event::Burden { .. }
            | Event::MemoryUsed { .. }
            | Event::SecurityChanged { .. }
            | Event::StateMeasured { .. }
            | Event::CompactionEnded { .. }
            | Event::HeldBack { .. }
            | Event::RoomAgain { .. } => {}
        }
    }

    /// Creates the partition's entry if it is missing.
    fn known_mut(&mut self, partition: PartitionId) -> &mut Known {
        let place = self.place(partition).unwrap_or_else(|| {
            self.places.insert(partition, self.known.len());
            self.known.push(Known { id: partition, partition: Partition::default(), replicas: Vec::new() });
            self.known.len() - 1
        });
        &mut self.known[place]
    }

    pub(super) fn partition_mut(&mut self, partition: PartitionId) -> &mut Partition {
        &mut self.known_mut(partition).partition
    }

    pub(super) fn replica_mut(&mut self, partition: PartitionId, node: NodeId) -> &mut Replica {
        self.known_mut(partition).both_mut(node).1
    }

    fn partition_changed(&mut self, partition: PartitionId, leader: Option<BrokerId>, new: InSyncState) {
        let before = self.partition_mut(partition).newest.clone();
        if before.as_ref().is_some_and(|before| new.partition_epoch <= before.partition_epoch) {
            return;
        }
        let joins = |broker: &BrokerId| before.as_ref().is_some_and(|before| !before.members.contains(broker));
        if before.as_ref().is_some_and(|before| before.leader_epoch == new.leader_epoch) && leader.is_some() {
            for broker in new.members.iter().filter(|broker| joins(broker)) {
                if let Some(node) = self.node_of(*broker).filter(|_| self.is_complete(partition, *broker)) {
                    self.replica_mut(partition, node).silent_loss = None;
                    if self.faults.are_over() && self.faults.disk_failed_at(node).is_none() {
                        self.troubled.remove(&(partition, node));
                    }
                }
            }
        }
        let (is_allowed, now) = (self.allows_unclean_election(partition), self.now);
        let state = self.partition_mut(partition);
        state.may_be_unclean |=
            is_allowed && before.as_ref().is_some_and(|before| before.leader_epoch < new.leader_epoch);
        if leader.as_ref().is_some_and(joins) {
            state.elected_from_outside = Some(new.leader_epoch);
        }
        if is_allowed && leader.as_ref().is_some_and(joins) {
            state.elected_uncleanly.insert(new.leader_epoch);
            state.unclean_at.get_or_insert(now);
        }
        (state.has_earlier_state, state.newest) = (before.is_some(), Some(new));
    }

    fn became_leader(&mut self, node: NodeId, partition: PartitionId, epoch: LeaderEpoch, log_end: Offset) {
        let (excuse, now) = (self.excuse_of_leader(partition, epoch, node), self.now);
        let known = self.known_mut(partition);
        let start_max = known.replicas.iter().flatten().map(|replica| replica.start).max().unwrap_or(Offset::ZERO);
        let (state, replica) = known.both_mut(node);
        replica.leading = Some(epoch);
        replica.leading_from = log_end;
        replica.following = None;
        let uncut_from = replica.uncut_from;
        if state.newest().is_none_or(|newest| newest.leader_epoch <= epoch) {
            (state.may_be_unclean, replica.silent_loss, replica.uncut_from) = (false, None, None);
            replica.led_untraced_in = uncut_from.map(|_| epoch).or(replica.led_untraced_in);
        }
        let Some(excuse) = excuse else { return };
        let last_unclean = state.unclean_epoch;
        state.begins(epoch);
        let required = state.committed_before(epoch);
        let agreed =
            replica.log.conflict(&state.canonical, Offset::ZERO, required).map_or(log_end, |(ours, _)| ours.base);
        let is_unknown = |from: &Offset| replica.log.holding(replica.start.max(*from)).is_none();
        let rewritten = replica.led_untraced_in.and_then(|led| {
            let committed = state.canonical.overlapping(replica.start, required.max(replica.start));
            committed.filter(|batch| led < batch.epoch).map(|batch| batch.base).find(is_unknown)
        });
        let end = uncut_from.filter(is_unknown).into_iter().chain(rewritten).fold(agreed.min(log_end), Offset::min);
        let end = end.min(required);
        if end < required || last_unclean != state.unclean_epoch {
            // After an earlier loss, producers have sent their open batches again with new sequence numbers. This
            // leader's uncommitted records may be the originals.
            let restored_end = if state.has_given_up() { log_end } else { Offset::ZERO };
            let (offsets, undeleted) = (end..state.high_watermark.max(restored_end), replica.start..start_max);
            let batches =
                state.canonical.overlapping(end, state.high_watermark.max(end)).map(|batch| batch.crc).collect();
            let stable = replica.transactions.stable_offset(end);
            state.losses.replaced.entry(epoch).or_insert(Replacement {
                offsets,
                undeleted,
                batches,
                stable,
                at: now,
                until: now,
                excuse,
            });
        }
        if end < required {
            state.unclean_at.get_or_insert(now);
            state.lose_from(end, epoch);
            for replica in known.replicas.iter_mut().flatten() {
                replica.given_up_watermark = replica.given_up_watermark.max(replica.high_watermark);
                replica.high_watermark = replica.high_watermark.min(end);
            }
        }
    }

    /// A leader that starts after its successor is too late to bring lost records back: the successor has gone on
    /// without them.
    fn give_up_if_superseded(&mut self, partition: PartitionId, epoch: LeaderEpoch) {
        let leading = self.replicas(partition).filter_map(|(_, replica)| replica.leading).max();
        let state = self.partition_mut(partition);
        let newest = state.newest().map(|newest| newest.leader_epoch);
        let started = leading.max(state.committed_by.keys().next_back().copied()).min(newest);
        state.unclean_epoch = state.unclean_epoch.max(started.filter(|started| epoch < *started));
    }

    /// Whether this replica has, up to `end`, only batches that were committed until an allowed loss took them. If it
    /// is elected, it keeps its high watermark, and so commits them again without reporting that.
    pub(crate) fn brings_back(&self, partition: PartitionId, node: NodeId, end: Offset) -> bool {
        let (from, Some(replica)) = (self.high_watermark(partition), self.replica(partition, node)) else {
            return false;
        };
        let was_committed = |batch: &Batch| {
            // A replica compacts only what it knows to be committed, and the checksum changes.
            let is_among = |offsets: &std::ops::Range<Offset>| offsets.start < batch.end && batch.base < offsets.end;
            self.losses(partition).any(|loss| {
                // A deposed leader that was cut off has committed these after the election.
                let is_late = loss.at < loss.until && batch.end <= replica.given_up_watermark;
                loss.batches.contains(&batch.crc) || (batch.is_compacted() || is_late) && is_among(&loss.offsets)
            })
        };
        let has_deleted_them = from < replica.start
            && self.losses(partition).any(|loss| loss.offsets.start <= from && replica.start <= loss.offsets.end);
        // The trace lacks the batches of an imported log, and those that an undone truncation has brought back.
        let are_untraced = end <= replica.end
            && self.losses(partition).any(|loss| loss.offsets.start <= from && end <= loss.offsets.end);
        from < end
            && (has_deleted_them || replica.log.holding(from).is_some() || are_untraced)
            && replica.log.overlapping(from, end).all(was_committed)
    }

    fn recovered(&mut self, entry: &Entry, node: NodeId, partition: PartitionId, log_end: Offset) {
        // A process can end after it has swapped in a compacted file, and before it has reported that.
        let (state, replica) = self.known_mut(partition).both_mut(node);
        replica.compacting.drain(..).for_each(|(batch, kept)| state.note_compacted(batch, kept));
        let replica = self.replica_mut(partition, node);
        let from = replica.end;
        let is_synced_kept = replica.on_disk.is_none() && replica.damaged_at.is_some()
            || replica.on_disk.is_some_and(|on_disk| on_disk <= log_end);
        let uncertain_from = replica.lost_power.then(|| replica.cut_unsafely.take()).flatten();
        let certain = uncertain_from.map_or(log_end, |cut| cut.min(log_end));
        replica.log.cut(certain);
        // After an operator has put a directory back, the broker may open a longer copy of the log from another one.
        let traced = if replica.rolled_back_at.is_some() { certain.min(from.max(replica.start)) } else { certain };
        replica.transactions.recover(log_end, traced);
        replica.end = log_end;
        replica.reached = replica.reached.max(log_end);
        replica.synced = replica.synced.map(|synced| synced.min(log_end));
        // Recovery ends with a sync.
        replica.on_disk = Some(log_end).filter(|_| !replica.is_hurt);
        replica.reached_safely = replica.reached_safely.max(log_end);
        replica.uncut_from = replica.uncut_from.into_iter().chain(uncertain_from).min().filter(|from| *from < log_end);
        if replica.lost_power && certain < from && is_synced_kept {
            replica.silent_loss.get_or_insert(Excuse::NotSynced);
        }
        replica.lost_power = false;
        if log_end < from {
            let why = CutWhy::Recovery;
            let cut = Cut { at: entry.index, time: entry.time, node, from, to: log_end, why };
            self.partition_mut(partition).cuts.push(cut);
        }
    }

    fn advanced(&mut self, entry: &Entry, node: NodeId, partition: PartitionId, epoch: LeaderEpoch, to: Offset) {
        let (state, replica) = self.known_mut(partition).both_mut(node);
        if state.is_given_up(epoch) {
            // Records that match the canonical log were not lost.
            let is_lost =
                state.high_watermark < to || replica.log.conflict(&state.canonical, Offset::ZERO, to).is_some();
            if is_lost && replica.leading == Some(epoch) {
                state.loss_epoch = state.unclean_epoch;
                for (_, later) in state.losses.replaced.range_mut(epoch.next()..) {
                    (later.offsets.end, later.until) = (to.max(later.offsets.end), entry.time);
                }
            }
            replica.given_up_watermark = to;
            return;
        }
        replica.high_watermark = replica.high_watermark.max(to);
        if replica.leading != Some(epoch) {
            return;
        }
        let from = state.canonical.end();
        for batch in replica.log.overlapping(from, to).filter(|batch| from <= batch.base && batch.end <= to) {
            state.canonical.append(*batch);
        }
        if state.high_watermark < to {
            state.high_watermark = to;
            state.advances.push((entry.time, to));
        }
        let committed = state.committed_by.entry(epoch).or_default();
        *committed = (*committed).max(to);
    }
}

impl Known {
    pub(super) fn both_mut(&mut self, node: NodeId) -> (&mut Partition, &mut Replica) {
        if self.replicas.len() <= node.0 {
            self.replicas.resize_with(node.0 + 1, || None);
        }
        (&mut self.partition, self.replicas[node.0].get_or_insert_default())
    }
}
