//! A user who keeps trying what it may do, and records each outcome. It ignores throttle times.
//!
//! Its requests change nothing even if they are allowed, so the other invariants need not know of it.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client::{CallError, Channel, Security};
use evidence::{NodeName, Probe, Seen, What};
use host::Host;
use model::AclOperation::{self, Describe, Read, Write};
use model::ResourceType::{self, Topic};
use model::sorted::SortedMap;
use model::{Endpoint, QuotaKey, Time};
use parking_lot::Mutex;
use protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use protocol::messages::{AnyRequest, FetchRequest, MetadataRequest, ProduceRequest, Uuid, topic_name};
use protocol::{ErrorCode, NO_ERROR};
use server::Mechanism;
use sim::SimHost;

use super::Passwords;
use crate::cluster::security::{FIRST_ADMIN, QUOTA_BURST};

pub(super) const TIMEOUT: Duration = Duration::from_secs(4);
/// Short, so that a guest reaches a broker as soon as that listens again.
const RECONNECT_INTERVAL: Duration = Duration::from_millis(10);
const REQUESTS_PER_CONNECTION_MAX: u64 = 40;
const PAUSE_MS_MAX: u64 = 100;
/// No valid batch, so nothing is appended.
static NO_BATCH: [u8; 1500] = [0; 1500];
const FETCH_BYTES_MAX: i32 = 1500;
const PROBES_AT_ONCE: usize = 6;

#[derive(Clone)]
pub(super) struct Guest {
    pub(super) user: String,
    pub(super) mechanism: Mechanism,
    pub(super) passwords: Passwords,
    pub(super) brokers: Vec<Endpoint>,
    pub(super) topics: Vec<String>,
    /// Those that any guest has been shown.
    pub(super) topic_ids: Arc<Mutex<SortedMap<String, Uuid>>>,
    /// By the number of the password. Reusing them saves salting it again.
    pub(super) known: Arc<Mutex<SortedMap<Option<i32>, Security>>>,
}

/// One visit to a broker.
pub(super) struct Visit<'a> {
    pub(super) guest: &'a Guest,
    pub(super) host: &'a SimHost,
    pub(super) broker: &'a Endpoint,
    /// When the current request was sent.
    pub(super) sent: Time,
    muted_until: Option<Time>,
    /// The topic of the fetch session, its id and its next epoch.
    session: Option<(&'a str, i32, i32)>,
}

impl Guest {
    pub(super) async fn run(self, host: SimHost, end: Time) {
        let visits = async {
            loop {
                let broker = &self.brokers[host.entropy() as usize % self.brokers.len()];
                let mut visit = Visit {
                    guest: &self,
                    host: &host,
                    broker,
                    sent: host.world_time(),
                    muted_until: None,
                    session: None,
                };
                let patience = host.world_time() + TIMEOUT;
                while matches!(visit.run().await, Err(CallError::Refused(_))) && host.world_time() < patience {
                    host.sleep(RECONNECT_INTERVAL).await;
                }
                host.sleep(RECONNECT_INTERVAL).await;
            }
        };
        let _time_is_up: Result<(), _> = host::timeout(&host, end.since(host.world_time()), visits).await;
    }
}

impl<'a> Visit<'a> {
    pub(super) fn below(&self, bound: u64) -> u64 {
        self.host.entropy() % bound
    }

    pub(super) fn record(&self, seen: Seen) {
        let (user, broker) = (self.guest.user.clone(), Some(NodeName(self.broker.host.as_str().into())));
        self.host.note(What::Probed(Box::new(Probe { user, broker, sent: self.sent, seen })));
    }

    async fn run(&mut self) -> Result<(), CallError> {
        if self.guest.user == FIRST_ADMIN {
            return self.try_old_password().await;
        }
        if self.below(5) == 0 {
            return self.misbehave().await;
        }
        let Some(mut channel) = self.log_in().await? else { return Ok(()) };
        for _ in 0..=self.below(REQUESTS_PER_CONNECTION_MAX) {
            let topic = &self.guest.topics[self.below(self.guest.topics.len() as u64) as usize];
            match self.below(10) {
                0 => self.list_topics(&mut channel).await?,
                1..4 => {
                    for _ in 0..PROBES_AT_ONCE {
                        self.probe_an_api(&mut channel, topic).await?;
                    }
                }
                4..7 => self.produce(&mut channel, topic).await?,
                _ => self.fetch(&mut channel, topic).await?,
            }
            self.host.sleep(Duration::from_millis(self.below(PAUSE_MS_MAX))).await;
        }
        Ok(())
    }

    pub(super) async fn call<R: AnyRequest>(
        &mut self,
        channel: &mut Channel<SimHost>,
        version: i16,
        request: R,
    ) -> Result<R::Response, CallError> {
        self.sent = self.host.world_time();
        channel.call(version, &request, TIMEOUT).await
    }

    fn saw(&self, request: &str, (operation, resource): (AclOperation, ResourceType), name: &str, code: i16) {
        let (request, name, is_allowed) =
            (request.into(), name.into(), code != ErrorCode::TopicAuthorizationFailed.code());
        self.record(Seen::Access { request, operation, resource, name, is_allowed });
    }

    fn used(&mut self, key: QuotaKey, bytes: usize, throttle_ms: i32) {
        let (throttle_ms, burst_ms) = (throttle_ms.unsigned_abs(), QUOTA_BURST.as_millis() as u32);
        // The throttle time is rounded up, and begins no earlier than the request was sent.
        let next = throttle_ms.checked_sub(1).map(|ms| self.sent + Duration::from_millis(ms.into()));
        let muted_until = std::mem::replace(&mut self.muted_until, next);
        self.record(Seen::Usage { key, bytes: bytes as u64, throttle_ms, burst_ms, muted_until });
    }

    async fn list_topics(&mut self, channel: &mut Channel<SimHost>) -> Result<(), CallError> {
        for topic in self.call(channel, 12, MetadataRequest::default().with_topics(None)).await?.topics {
            let name = topic.name.unwrap_or_default();
            self.saw("the list of all topics", (Describe, Topic), &name, NO_ERROR);
            self.guest.topic_ids.lock().insert(name.to_string(), topic.topic_id);
        }
        Ok(())
    }

    async fn produce(&mut self, channel: &mut Channel<SimHost>, topic: &str) -> Result<(), CallError> {
        let data = vec![PartitionProduceData::default().with_records(Some(Bytes::from_static(&NO_BATCH)))];
        let topics = vec![TopicProduceData::default().with_name(topic_name(topic)).with_partition_data(data)];
        let response = self.call(channel, 9, ProduceRequest::default().with_acks(1).with_topic_data(topics)).await?;
        for partition in response.responses.iter().flat_map(|topic| &topic.partition_responses) {
            self.saw("Produce", (Write, Topic), topic, partition.error_code);
        }
        self.used(QuotaKey::ProducerByteRate, NO_BATCH.len(), response.throttle_time_ms);
        Ok(())
    }

    /// The first fetch of a connection opens a session for the start of a partition. The later ones name nothing.
    async fn fetch(&mut self, channel: &mut Channel<SimHost>, topic: &'a str) -> Result<(), CallError> {
        let (topic, id, epoch) = self.session.take().unwrap_or((topic, 0, 0));
        let partitions = vec![FetchPartition::default().with_partition_max_bytes(FETCH_BYTES_MAX)];
        let topics =
            (epoch == 0).then(|| FetchTopic::default().with_topic(topic_name(topic)).with_partitions(partitions));
        let request =
            FetchRequest::default().with_session_id(id).with_session_epoch(epoch).with_topics(Vec::from_iter(topics));
        let response = self.call(channel, 12, request).await?;
        if response.error_code != NO_ERROR {
            return Ok(());
        }
        // A partition without news is left out, and an error is always news.
        let partition = response.responses.iter().flat_map(|topic| &topic.partitions).next();
        let request = if epoch == 0 { "Fetch" } else { "a later Fetch of its session" };
        self.saw(request, (Read, Topic), topic, partition.map_or(NO_ERROR, |partition| partition.error_code));
        let bytes = partition.and_then(|partition| partition.records.as_ref()).map_or(0, Bytes::len);
        self.used(QuotaKey::ConsumerByteRate, bytes, response.throttle_time_ms);
        self.session = (response.session_id != 0).then_some((topic, response.session_id, epoch + 1));
        Ok(())
    }
}
