//! The replica fetchers: one task for each leader that this broker follows and each of its own log directories, with
//! one connection and one fetch in flight.
//!
//! A fetch tells the leader that everything below its offset is durable here, so fetched records are synced before the
//! next fetch is sent.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use client::{Ask, CallError, Channel, FetchSession};
use config::Config;
use host::{Host, Task, buggify};
use model::sorted::{SortedMap, SortedSet};
use model::{BrokerEpoch, BrokerId, Bug, LeaderEpoch, Offset, PartitionId, Time};
use protocol::ErrorCode;
use protocol::messages::fetch_request::{FetchPartition, FetchTopic, ForgottenTopic, ReplicaState};
use protocol::messages::fetch_response::PartitionData;
use protocol::messages::{BrokerId as WireBrokerId, FetchRequest, FetchResponse, topic_id, uuid};
use roles::controller::Image;
use roles::replica::{FetchPosition, Parting};
use smallvec::SmallVec;
use tokio::sync::watch;

use super::partition::{BackgroundTask, Fetched, PRODUCERS_TAG, Partition, PartitionError, Syncing};
use super::{ReplicaManager, background};
use crate::cluster::dialer::Purpose;

/// Fetch with the follower's broker epoch (KIP-903) and topic ids.
const FETCH_VERSION: i16 = 15;
/// How long to wait after a leader could not be reached, and before a partition that had an error is fetched again.
const BACKOFF: Duration = Duration::from_millis(50);
/// The waits of the planted bugs `MetadataChangeStopsFetching` and `FailedFetchNeverRetried`.
const STOPPED: Duration = Duration::from_secs(2);
const NEVER: Duration = Duration::from_secs(3_600);
/// How often all fetch positions are refreshed even if the metadata has not changed.
const REFRESH_INTERVAL: Duration = Duration::from_millis(100);

/// Starts and ends fetchers as leaders come and go.
pub(crate) async fn run<H: Host>(replicas: Arc<ReplicaManager<H>>) {
    let mut applied = replicas.cluster.applied.subscribe();
    let mut moved = replicas.directories.changes();
    let mut fetchers: SortedMap<(BrokerId, usize), Task> = SortedMap::new();
    loop {
        let image = applied.borrow_and_update().clone();
        let own = replicas.config.node_id;
        // A process that was replaced must not fetch: leaders would count its log as that of the registered one.
        let is_registered = replicas.cluster.is_registered_in(&image);
        let directory = |id| replicas.partition(id).map_or(0, |partition| partition.directory());
        let needed: SortedSet<(BrokerId, usize)> = image
            .partitions()
            .filter(|(_, partition)| is_registered && partition.replicas.contains(&own))
            .filter_map(|(id, partition)| Some((partition.leader.filter(|&leader| leader != own)?, directory(id))))
            .collect();
        // Dropping the fetcher of a former leader also drops its fetch in flight, whose response would be stale.
        let keeps_stale_fetchers = replicas.host.planted().has(Bug::StaleFetchAnswer);
        fetchers.retain(|key, _| needed.contains(key) || keeps_stale_fetchers);
        for key @ (leader, directory) in needed {
            fetchers
                .entry(key)
                .or_insert_with(|| host::spawn(&replicas.host, follow(replicas.clone(), leader, directory)));
        }
        tokio::select! {
            biased;
            Ok(()) = applied.changed() => {}
            Ok(()) = moved.changed() => {}
            else => return,
        }
    }
}

async fn follow<H: Host>(replicas: Arc<ReplicaManager<H>>, leader: BrokerId, directory: usize) {
    let mut channel = None;
    let mut session = FetchSession::default();
    // Partitions that had an error, and when each is fetched again.
    let mut delayed: BTreeMap<PartitionId, Time> = BTreeMap::new();
    let mut all = Positions::new(&replicas, leader, directory);
    loop {
        if replicas.host.planted().has(Bug::MetadataChangeStopsFetching)
            && matches!(all.applied.has_changed(), Ok(true))
        {
            replicas.host.sleep(STOPPED).await;
        }
        all.refresh(&replicas);
        if all.known.is_empty() {
            channel = None;
            session = FetchSession::default();
            all = Positions::new(&replicas, leader, directory);
            replicas.host.sleep(BACKOFF).await;
            continue;
        }
        let now = replicas.host.now();
        delayed.retain(|_, until| now < *until);
        let throttled = throttled(&replicas, &all.known);
        let positions = all.without(|id| delayed.contains_key(id) || throttled.contains(id));
        if positions.is_empty() {
            replicas.host.sleep(BACKOFF).await;
            continue;
        }
        // A short wait, so that the partitions left out of this fetch do not wait for the others.
        let wait_max = if delayed.is_empty() && throttled.is_empty() && all.busy.is_empty() {
            replicas.config.replica_fetch_wait_max
        } else {
            BACKOFF
        };
        let wait_max = wait_max.min(replicas.config.replica_fetch_wait_max);
        let request =
            request(&replicas.config, *replicas.cluster.broker_epoch.lock(), session.ask(&positions), wait_max);
        match fetch(&replicas, leader, &mut channel, &request).await {
            Ok(response) => {
                if buggify!(replicas.host, "a fetcher gave up its connection", 0.05) {
                    channel = None;
                }
                if buggify!(replicas.host, "a fetcher paused before it took an answer", 0.05) {
                    replicas.host.sleep(BACKOFF).await;
                }
                let error = ErrorCode::try_from_code(response.error_code);
                if !session.answered(error, response.session_id) {
                    continue;
                }
                if error.is_some() {
                    replicas.host.sleep(BACKOFF).await;
                    continue;
                }
                replicas.record_leader_response(leader);
                let responded = partitions_in(&response);
                let failed = process_response(&replicas, directory, &positions, response).await;
                drop(positions);
                all.refresh_partitions(&replicas, responded);
                let is_tried_again = !replicas.host.planted().has(Bug::FailedFetchNeverRetried);
                let until = replicas.host.now() + if is_tried_again { BACKOFF } else { NEVER };
                delayed.extend(failed.into_iter().map(|id| (id, until)));
            }
            Err(error) => {
                tracing::debug!(%leader, %error, "cannot fetch from the leader");
                channel = None;
                replicas.host.sleep(BACKOFF).await;
            }
        }
    }
}

/// The fetch position of each partition that follows one leader. Within a leader epoch a position moves with the
/// leader's responses. Other changes are picked up when the metadata changes and periodically, because reading ten
/// thousand positions takes longer than a fetch.
struct Positions {
    leader: BrokerId,
    directory: usize,
    known: BTreeMap<PartitionId, FetchPosition>,
    /// Partitions that had no position after their last response, as when a sync for the cleaner delays their own.
    busy: BTreeSet<PartitionId>,
    /// When all positions were last refreshed.
    refreshed_at: Option<Time>,
    applied: watch::Receiver<Arc<Image>>,
}

impl Positions {
    fn new<H: Host>(replicas: &ReplicaManager<H>, leader: BrokerId, directory: usize) -> Positions {
        Positions {
            leader,
            directory,
            known: BTreeMap::new(),
            busy: BTreeSet::new(),
            refreshed_at: None,
            applied: replicas.cluster.applied.subscribe(),
        }
    }

    /// Refreshes all positions, if that is due.
    fn refresh<H: Host>(&mut self, replicas: &ReplicaManager<H>) {
        let now = replicas.host.now();
        let is_new = self.refreshed_at.is_some_and(|at| now.since(at) < REFRESH_INTERVAL);
        let has_changed = !matches!(self.applied.has_changed(), Ok(false));
        if is_new && !has_changed {
            return;
        }
        let image = self.applied.borrow_and_update().clone();
        self.busy.retain(|id| {
            image.partition(*id).is_some_and(|partition| {
                partition.leader == Some(self.leader) && partition.replicas.contains(&replicas.config.node_id)
            })
        });
        if !self.busy.is_empty() && has_changed {
            model::reached!("the metadata changed while a follower waited for its sync");
        }
        let position = |partition: Arc<Partition<H>>| Some((partition.id, partition.fetch_position_at(self.leader)?));
        self.known = replicas.partitions_in(self.directory).into_iter().filter_map(position).collect();
        self.refreshed_at = Some(now);
    }

    /// Refreshes the positions of these partitions, and of the busy ones.
    fn refresh_partitions<H: Host>(
        &mut self,
        replicas: &ReplicaManager<H>,
        responded: impl IntoIterator<Item = PartitionId>,
    ) {
        for id in std::mem::take(&mut self.busy).into_iter().chain(responded) {
            let partition = replicas.partition(id);
            if partition.as_ref().is_some_and(|partition| partition.directory() != self.directory) {
                self.known.remove(&id);
                continue;
            }
            match partition.and_then(|partition| partition.fetch_position_at(self.leader)) {
                Some(position) => _ = self.known.insert(id, position),
                None => {
                    self.known.remove(&id);
                    self.busy.insert(id);
                }
            }
        }
    }

    fn without(&self, is_left_out: impl Fn(&PartitionId) -> bool) -> Cow<'_, BTreeMap<PartitionId, FetchPosition>> {
        if !self.known.keys().any(&is_left_out) {
            return Cow::Borrowed(&self.known);
        }
        let left = self.known.iter().filter(|(id, _)| !is_left_out(id));
        Cow::Owned(left.map(|(&id, &position)| (id, position)).collect())
    }
}

/// The partitions in a response.
fn partitions_in(response: &FetchResponse) -> SmallVec<[PartitionId; 2]> {
    let partitions = response.responses.iter().flat_map(|topic| {
        let topic_id = topic_id(topic.topic_id);
        topic.partitions.iter().map(move |data| PartitionId { topic: topic_id, index: data.partition_index })
    });
    partitions.collect()
}

/// The out-of-sync partitions that may not fetch now because the follower throttle is used up.
fn throttled<H: Host>(
    replicas: &ReplicaManager<H>,
    positions: &BTreeMap<PartitionId, FetchPosition>,
) -> BTreeSet<PartitionId> {
    if replicas.throttles.follower.available_bytes(replicas.host.now()) != Some(0) {
        return BTreeSet::new();
    }
    let throttled =
        positions.keys().copied().filter(|&id| replicas.partition(id).is_some_and(|one| is_throttled(replicas, &one)));
    let throttled: BTreeSet<PartitionId> = throttled.collect();
    if !throttled.is_empty() {
        model::reached!("a follower that was out of sync held itself back");
    }
    throttled.iter().for_each(|&id| replicas.witness_throttled(id, replicas.config.node_id));
    throttled
}

/// True if the follower throttle applies to this replica.
fn is_throttled<H: Host>(replicas: &ReplicaManager<H>, partition: &Partition<H>) -> bool {
    partition.throttled().as_follower && replicas.may_throttle(partition.id, replicas.config.node_id)
}

async fn fetch<H: Host>(
    replicas: &ReplicaManager<H>,
    leader: BrokerId,
    channel: &mut Option<Channel<H>>,
    request: &FetchRequest,
) -> Result<FetchResponse, CallError> {
    if buggify!(replicas.host, "a follower's fetch arrived after its retry", 0.005) {
        replicas.cluster.send_late(leader, FETCH_VERSION, request);
        return Err(CallError::Closed);
    }
    let timeout = replicas.config.request_timeout;
    let channel = match channel {
        Some(channel) => channel,
        None => {
            let endpoint = replicas.cluster.endpoint(leader).ok_or(CallError::Closed)?;
            channel.insert(replicas.cluster.dialer.connect(Purpose::Fetcher, &endpoint, timeout).await?)
        }
    };
    channel.call(FETCH_VERSION, request, replicas.config.replica_fetch_wait_max + timeout).await
}

fn request(
    config: &Config,
    broker_epoch: Option<BrokerEpoch>,
    session_request: Ask<PartitionId, FetchPosition>,
    wait_max: Duration,
) -> FetchRequest {
    let mut topics: Vec<FetchTopic> = Vec::new();
    for (id, position) in session_request.named {
        let partition = FetchPartition::default()
            .with_partition(id.index)
            .with_current_leader_epoch(position.leader_epoch.0)
            .with_fetch_offset(position.offset.0)
            .with_last_fetched_epoch(position.last_epoch.0)
            .with_log_start_offset(position.log_start.0)
            .with_partition_max_bytes(config.replica_fetch_max_bytes);
        match topics.last_mut().filter(|topic| topic.topic_id == uuid(id.topic)) {
            Some(topic) => topic.partitions.push(partition),
            None => topics.push(FetchTopic::default().with_topic_id(uuid(id.topic)).with_partitions(vec![partition])),
        }
    }
    let forgotten = session_request
        .forgotten
        .into_iter()
        .map(|id| ForgottenTopic::default().with_topic_id(uuid(id.topic)).with_partitions(vec![id.index]));
    let broker_epoch = broker_epoch.map_or(-1, |epoch| epoch.0);
    let replica =
        ReplicaState::default().with_replica_id(WireBrokerId(config.node_id.0)).with_replica_epoch(broker_epoch);
    let mut request = FetchRequest::default();
    request.replica_state = replica;
    request.max_wait_ms = i32::try_from(wait_max.as_millis()).unwrap_or(i32::MAX);
    request.min_bytes = 1;
    request.max_bytes = config.replica_fetch_response_max_bytes;
    request.session_id = session_request.id;
    request.session_epoch = session_request.epoch;
    request.topics = topics;
    request.forgotten_topics_data = forgotten.collect();
    request
}

/// Appends and syncs the records of a response, and returns the partitions that had an error. Partitions that it omits
/// have nothing new.
async fn process_response<H: Host>(
    replicas: &Arc<ReplicaManager<H>>,
    directory: usize,
    positions: &BTreeMap<PartitionId, FetchPosition>,
    response: FetchResponse,
) -> Vec<PartitionId> {
    let mut syncs = Syncs { replicas, directory, running: SmallVec::new() };
    let mut failed = Vec::new();
    for topic in response.responses {
        for data in topic.partitions {
            let id = PartitionId { topic: topic_id(topic.topic_id), index: data.partition_index };
            let Some(position) = positions.get(&id) else { continue };
            match process_partition(replicas, id, position, data) {
                Ok(syncing) => syncs.running.extend(syncing.map(|syncing| (id, syncing))),
                Err(error) => {
                    tracing::debug!(partition = %id, %error, "cannot replicate the partition; will retry");
                    replicas.handle_error(id, &error);
                    failed.push(id);
                }
            }
        }
    }
    poll_fn(|context| syncs.poll(context)).await;
    failed
}

/// The syncs for one response. A fetcher is dropped as soon as its leader changes, but a sync that has begun must run
/// to completion, so it then becomes a background task.
struct Syncs<'a, H: Host> {
    replicas: &'a Arc<ReplicaManager<H>>,
    directory: usize,
    running: SmallVec<[(PartitionId, Syncing); 2]>,
}

impl<H: Host> Syncs<'_, H> {
    /// Ready when none runs any more.
    fn poll(&mut self, context: &mut Context<'_>) -> Poll<()> {
        self.running.retain_mut(|(id, syncing)| {
            let Poll::Ready(result) = syncing.as_mut().poll(context) else { return true };
            if let Some(next) = background::synced(self.replicas, *id, result) {
                self.replicas.background.send(self.directory, BackgroundTask::Sync(*id, next));
            }
            false
        });
        if self.running.is_empty() { Poll::Ready(()) } else { Poll::Pending }
    }
}

impl<H: Host> Drop for Syncs<'_, H> {
    fn drop(&mut self) {
        if !self.replicas.host.planted().has(Bug::AbandonedSync) {
            for (id, syncing) in self.running.drain(..) {
                model::reached!("a sync outlived the fetcher that began it");
                self.replicas.background.send(self.directory, BackgroundTask::Sync(id, syncing));
            }
        }
    }
}

fn process_partition<H: Host>(
    replicas: &Arc<ReplicaManager<H>>,
    id: PartitionId,
    position: &FetchPosition,
    data: PartitionData,
) -> Result<Option<Syncing>, PartitionError> {
    let Some(partition) = replicas.partition(id) else { return Ok(None) };
    if let Some(error) = ErrorCode::try_from_code(data.error_code) {
        if error == ErrorCode::OffsetOutOfRange && 0 <= data.log_start_offset {
            partition.out_of_range(position.leader_epoch, position.offset, Offset(data.log_start_offset))?;
        }
        tracing::debug!(partition = %id, ?error, leader = %position.leader, "the leader refused the fetch");
        return Err(roles::replica::Refusal::NotLeaderOrFollower.into());
    }
    if 0 <= data.diverging_epoch.end_offset {
        let end = Offset(data.diverging_epoch.end_offset);
        let leader_start = (0 <= data.log_start_offset).then_some(Offset(data.log_start_offset));
        let parting = Parting { epoch: LeaderEpoch(data.diverging_epoch.epoch), end, leader_start };
        if partition.save_before_truncation(replicas, position.leader, position.leader_epoch, parting) {
            return Err(roles::replica::Refusal::OffsetNotAvailable.into());
        }
        let syncing = partition.diverging(position, parting);
        replicas.high_watermarks.update(&partition);
        return syncing;
    }
    let records = data.records.unwrap_or_default();
    if is_throttled(replicas, &partition) {
        replicas.throttles.follower.record(replicas.host.now(), records.len());
    }
    partition.append_fetched(&Fetched {
        leader_epoch: position.leader_epoch,
        offset: position.offset,
        records,
        leader_high_watermark: Offset(data.high_watermark),
        leader_start: Offset(data.log_start_offset),
        producers: data.unknown_tagged_fields.get(&PRODUCERS_TAG).cloned(),
    })
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn a_follower_asks_for_at_most_replica_fetch_response_max_bytes() {
        let max_bytes = |overrides| {
            let config = config::Sources { overrides, ..Default::default() }.read().unwrap().config;
            request(&config, None, FetchSession::default().ask(&BTreeMap::new()), BACKOFF).max_bytes
        };
        assert_eq!(max_bytes(vec![]), 10 << 20);
        assert_eq!(max_bytes(vec!["replica.fetch.response.max.bytes=4096".into()]), 4096);
    }
}
