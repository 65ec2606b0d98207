//! A client's connection to a group or transaction coordinator, which it rediscovers when the coordinator moves.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use host::Host;
use model::{Endpoint, LeaderEpoch, Offset, Time};
use protocol::ErrorCode;
use protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use protocol::messages::{
    AnyRequest, ApiKey, FindCoordinatorRequest, OffsetCommitRequest, OffsetFetchRequest, group_id, string, topic_name,
};
use tokio::sync::Notify;

use super::GroupOffset;
use super::membership::Standing;
use crate::backoff::Backoff;
use crate::node::{Node, short_name};
use crate::{ClientError, Cluster, TopicPartition, fatal};

/// Key types of FindCoordinator.
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;

/// First version of OffsetFetch with `require_stable`.
const KNOWS_STABLE: i16 = 7;

/// Groups offsets by topic, as requests need them.
pub(crate) fn by_topic<P>(
    offsets: &BTreeMap<TopicPartition, GroupOffset>,
    shape: impl Fn(i32, &GroupOffset) -> P,
) -> BTreeMap<&str, Vec<P>> {
    let mut topics: BTreeMap<&str, Vec<P>> = BTreeMap::new();
    for (partition, offset) in offsets {
        topics.entry(&partition.topic).or_default().push(shape(partition.partition, offset));
    }
    topics
}

pub(crate) struct Coordinator<H: Host> {
    cluster: Cluster<H>,
    kind: i8,
    /// The group id or transactional id.
    group: String,
    /// `None` until the coordinator is discovered.
    node: Option<Node<H>>,
    /// Where `node` leads, or has led.
    endpoint: Option<Endpoint>,
    discovered: Discovered,
    backoff: Backoff,
    /// The API of the last request.
    api: Option<ApiKey>,
    /// The type of that request, for the trace.
    request: &'static str,
    /// A request got no response, so it may still arrive.
    has_lost_requests: bool,
    /// One of those was an EndTxn.
    has_lost_end_txn: bool,
    /// `LikeJava::coordinator_failures` before the last request.
    failures_seen: Option<u64>,
    /// Notified when an attempt to commit fails. The connections of one member share it.
    pub(super) failed_commits: Arc<Notify>,
    pub(super) commit_observer: Option<super::CommitObserver>,
}

/// The coordinator that was discovered last. The connections of one transactional producer share it, as the Java
/// producer has only one: a deposed coordinator still accepts a partition that was in the previous transaction.
#[derive(Clone, Default)]
pub(crate) struct Discovered(Arc<Mutex<Option<Endpoint>>>);

impl Discovered {
    fn get(&self) -> Option<Endpoint> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn set(&self, endpoint: &Endpoint) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(endpoint.clone());
    }
}

impl<H: Host> Coordinator<H> {
    pub(crate) fn new(cluster: Cluster<H>, group: &str) -> Coordinator<H> {
        let (group, backoff) = (group.to_owned(), cluster.backoff());
        Coordinator {
            kind: GROUP,
            group,
            node: None,
            endpoint: None,
            discovered: Discovered::default(),
            backoff,
            cluster,
            api: None,
            request: "",
            has_lost_requests: false,
            has_lost_end_txn: false,
            failures_seen: None,
            failed_commits: Arc::default(),
            commit_observer: None,
        }
    }

    /// Another connection of the same member.
    pub(super) fn sibling(&self) -> Coordinator<H> {
        Coordinator {
            failed_commits: self.failed_commits.clone(),
            commit_observer: self.commit_observer.clone(),
            ..Coordinator::new(self.cluster.clone(), &self.group)
        }
    }

    pub(crate) fn of_transactions(cluster: Cluster<H>, id: &str, discovered: Discovered) -> Coordinator<H> {
        Coordinator { kind: TRANSACTION, discovered, ..Coordinator::new(cluster, id) }
    }

    /// Sends a request without retrying. Any error drops the connection.
    pub(crate) async fn ask<R: AnyRequest + Sync>(
        &mut self,
        request: impl Fn(i16) -> R + Send,
        wait_max: Duration,
    ) -> Result<R::Response, ClientError> {
        let failures = self.cluster.like_java().map(|java| java.coordinator_failures.load(Ordering::Relaxed));
        if std::mem::replace(&mut self.failures_seen, failures) != failures {
            self.node = None;
        }
        // Taken out, so that cancellation drops a connection with a pending response.
        let open = self.node.take().and_then(|mut node| node.channel.is_open().then_some(node));
        let moved_to = self.discovered.get().filter(|endpoint| self.endpoint.as_ref() != Some(endpoint));
        let mut node = match open.filter(|_| moved_to.is_none()) {
            Some(node) => node,
            None => {
                let endpoint = match moved_to {
                    Some(endpoint) => endpoint,
                    None => self.find().await?,
                };
                self.discovered.set(&endpoint);
                self.endpoint = Some(endpoint.clone());
                self.cluster.connect(&endpoint).await?
            }
        };
        (self.api, self.request) = (ApiKey::try_from(R::KEY).ok(), short_name::<R>());
        let answer = node.ask(request, wait_max).await.inspect_err(|_| {
            self.has_lost_requests = true;
            self.has_lost_end_txn |= self.api == Some(ApiKey::EndTxn);
            if let Some(java) = self.cluster.like_java() {
                java.coordinator_failures.fetch_add(1, Ordering::Relaxed);
            }
        })?;
        self.node = Some(node);
        Ok(answer)
    }

    pub(crate) fn has_lost_requests(&self) -> bool {
        self.has_lost_requests
    }

    pub(crate) fn has_lost_end_txn(&self) -> bool {
        self.has_lost_end_txn
    }

    /// Converts a response's error code. A retriable error triggers rediscovery, since the coordinator may have moved.
    pub(crate) fn check(&mut self, code: i16) -> Result<(), ClientError> {
        self.check_with_message(code, None)
    }

    pub(crate) fn check_with_message(&mut self, code: i16, message: Option<&str>) -> Result<(), ClientError> {
        self.witness(self.request, code);
        let Some(error) = ClientError::from_code(code, message) else { return Ok(()) };
        if let (Some(api), ClientError::Refused { code, .. }) = (self.api, &error)
            && let Some(kind) = fatal::of_member(api, *code)
        {
            fatal::report(self.cluster.host(), api, *code, kind);
        }
        if error.is_retriable() {
            self.node = None;
        }
        Err(error)
    }

    fn witness(&self, request: &'static str, code: i16) {
        let error = ErrorCode::try_from_code(code);
        self.cluster.host().witness_response(&self.group, request, error.as_ref().map(|error| error as &dyn Debug));
    }

    /// Checks the first error among the codes of one response.
    fn check_all(&mut self, mut codes: impl Iterator<Item = i16>) -> Result<(), ClientError> {
        self.check(codes.find(|code| *code != 0).unwrap_or(0))
    }

    /// Waits before another attempt, if one can help and there is time.
    pub(crate) async fn pause(&mut self, error: ClientError, deadline: Time) -> Result<(), ClientError> {
        let host = self.cluster.host();
        let pause = self.backoff.next(host.entropy());
        if !error.is_retriable() || deadline <= host.now() + pause {
            return Err(error);
        }
        host.sleep(pause).await;
        Ok(())
    }

    pub(crate) fn succeeded(&mut self) {
        self.backoff.reset();
    }

    pub(crate) fn deadline(&self) -> Time {
        self.cluster.host().now() + self.cluster.config().operation_timeout
    }

    async fn find(&mut self) -> Result<Endpoint, ClientError> {
        let group = string(&self.group);
        let request =
            |_version: i16| FindCoordinatorRequest::default().with_key(group.clone()).with_key_type(self.kind);
        let answer = self.cluster.ask_any(request).await?;
        self.witness(short_name::<FindCoordinatorRequest>(), answer.error_code);
        if let Some(error) = ClientError::from_code(answer.error_code, answer.error_message.as_deref()) {
            return Err(error);
        }
        model::reached!("a client found the coordinator of a group");
        let port = u16::try_from(answer.port).map_err(|_| ClientError::Missing)?;
        Ok(Endpoint::new(answer.host.as_str(), port))
    }

    /// Commits offsets, as a member or from outside the group.
    ///
    /// # Errors
    /// The first non-retriable partition error, or the last error after the operation timeout.
    pub(crate) async fn commit(
        &mut self,
        by: &Standing,
        instance: Option<&str>,
        offsets: &BTreeMap<TopicPartition, GroupOffset>,
    ) -> Result<(), ClientError> {
        let deadline = self.deadline();
        loop {
            match self.commit_once(by, instance, offsets).await {
                Err(error) => self.pause(error, deadline).await?,
                done => {
                    self.succeeded();
                    return done;
                }
            }
        }
    }

    pub(super) async fn commit_once(
        &mut self,
        by: &Standing,
        instance: Option<&str>,
        offsets: &BTreeMap<TopicPartition, GroupOffset>,
    ) -> Result<(), ClientError> {
        let topics = by_topic(offsets, |partition, offset| {
            OffsetCommitRequestPartition::default()
                .with_partition_index(partition)
                .with_committed_offset(offset.offset.0)
                .with_committed_leader_epoch(offset.leader_epoch.0)
                .with_committed_metadata(Some(string(&offset.metadata)))
        });
        let topic = |(name, partitions): (&str, Vec<_>)| {
            OffsetCommitRequestTopic::default().with_name(topic_name(name)).with_partitions(partitions)
        };
        let request = OffsetCommitRequest::default()
            .with_group_id(group_id(&self.group))
            .with_generation_id_or_member_epoch(by.generation)
            .with_member_id(string(&by.member))
            .with_group_instance_id(instance.map(string))
            .with_topics(topics.into_iter().map(topic).collect());
        let wait_max = self.cluster.config().request_timeout;
        let report = self.commit_observer.as_ref().map(|observe| observe(offsets));
        let result = self.ask(|_version| request.clone(), wait_max).await.and_then(|answer| {
            self.check_all(answer.topics.iter().flat_map(|topic| &topic.partitions).map(|one| one.error_code))
        });
        report.into_iter().for_each(|report| report(&result));
        result.inspect_err(|_| self.failed_commits.notify_waiters())
    }

    /// The group's committed offsets for these partitions, or for all; partitions without one are omitted. For named
    /// partitions, waits for pending transactional commits, since a stale offset would process records twice (KIP-447).
    ///
    /// # Errors
    /// The last error, if it is not retriable or the operation has timed out.
    pub(crate) async fn committed(
        &mut self,
        partitions: Option<&[TopicPartition]>,
    ) -> Result<BTreeMap<TopicPartition, GroupOffset>, ClientError> {
        let deadline = self.deadline();
        loop {
            match self.committed_once(partitions).await {
                Err(error) => self.pause(error, deadline).await?,
                done => {
                    self.succeeded();
                    return done;
                }
            }
        }
    }

    async fn committed_once(
        &mut self,
        partitions: Option<&[TopicPartition]>,
    ) -> Result<BTreeMap<TopicPartition, GroupOffset>, ClientError> {
        let is_stable = partitions.is_some();
        let topics = partitions.map(|partitions| {
            let mut topics: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
            partitions.iter().for_each(|one| topics.entry(&one.topic).or_default().push(one.partition));
            let topic = |(topic, indexes)| {
                OffsetFetchRequestTopic::default().with_name(topic_name(topic)).with_partition_indexes(indexes)
            };
            topics.into_iter().map(topic).collect()
        });
        let request = OffsetFetchRequest::default().with_group_id(group_id(&self.group)).with_topics(topics);
        let wait_max = self.cluster.config().request_timeout;
        let request = |version| request.clone().with_require_stable(is_stable && KNOWS_STABLE <= version);
        let answer = self.ask(request, wait_max).await?;
        let codes = answer.topics.iter().flat_map(|topic| &topic.partitions).map(|one| one.error_code);
        self.check_all(std::iter::once(answer.error_code).chain(codes))?;
        let mut committed = BTreeMap::new();
        for topic in answer.topics {
            for partition in topic.partitions {
                if partition.committed_offset < 0 {
                    continue;
                }
                let offset = GroupOffset {
                    offset: Offset(partition.committed_offset),
                    leader_epoch: LeaderEpoch(partition.committed_leader_epoch),
                    metadata: partition.metadata.map(|metadata| metadata.to_string()).unwrap_or_default(),
                };
                committed.insert(TopicPartition::new(&topic.name, partition.partition_index), offset);
            }
        }
        Ok(committed)
    }
}

/// True if the error means that the member was removed from the group and may rejoin as a new one.
pub(super) fn is_out(code: ErrorCode) -> bool {
    matches!(code, ErrorCode::UnknownMemberId | ErrorCode::IllegalGeneration | ErrorCode::FencedMemberEpoch)
}
