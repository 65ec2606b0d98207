//! A member of a share group (KIP-932): it takes records like jobs from a queue, and acknowledges each one.

mod admin;
mod membership;
mod session;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use host::{Host, timeout};
use model::sorted::{SortedMap, SortedSet};
use model::{AcknowledgeType, BrokerId, PartitionId, Time};

pub use self::admin::ShareOffset;
use self::membership::Membership;
use self::session::Session;
use crate::{ClientConfig, ClientError, Cluster, ConsumeError, StoredRecord, TopicPartition};

/// Where a share group starts, and whether it sees aborted records, are settings of the group and not of its members.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ShareConfig {
    /// Bootstrap servers, timeouts and security.
    pub client: ClientConfig,
    /// `group.id`
    pub group: String,
    /// `max.poll.records`
    pub records_max: i32,
    /// True for `share.acquire.mode=batch_optimized`: a poll may exceed `records_max` to complete a batch.
    pub takes_whole_batches: bool,
    /// `fetch.max.wait.ms`. It is divided among the leaders, which are asked in turns.
    pub fetch_wait_max: Duration,
    /// `fetch.max.bytes`
    pub fetch_bytes_max: i32,
}

impl ShareConfig {
    /// Defaults: whole batches up to 500 records per poll, and fetches that wait up to 500 ms.
    pub fn new(client: ClientConfig, group: &str) -> ShareConfig {
        let (group, fetch_wait_max) = (group.into(), Duration::from_millis(500));
        ShareConfig {
            client,
            group,
            records_max: 500,
            takes_whole_batches: true,
            fetch_wait_max,
            fetch_bytes_max: 50 << 20,
        }
    }
}

/// A record that this member holds until it acknowledges it, or its lock expires.
#[derive(Clone, Debug)]
pub struct Delivery {
    /// The partition that the record was read from.
    pub partition: TopicPartition,
    /// The record and its offset.
    pub record: StoredRecord,
    /// 1 for the first delivery.
    pub delivery_count: i16,
    /// How long its lock lasts, from the fetch or the last renewal.
    pub lock_duration: Duration,
    id: PartitionId,
    leader: BrokerId,
}

/// A member of a share group (KIP-932).
///
/// It fetches only during a poll, so it holds no records that the application has not seen.
///
/// ```no_run
/// # use client::{AcknowledgeType, ShareConsumer};
/// # async fn work<H: client::machine::Host>(mut consumer: ShareConsumer<H>) -> Result<(), client::ConsumeError> {
/// for job in consumer.poll(std::time::Duration::from_secs(1)).await? {
///     consumer.acknowledge(&job, AcknowledgeType::Accept);
/// }
/// let unconfirmed = consumer.commit().await;
/// # Ok(()) }
/// ```
pub struct ShareConsumer<H: Host> {
    member: Arc<Member<H>>,
    membership: Membership,
    records_max: i32,
    sessions: SortedMap<BrokerId, Session<H>>,
    last_leader: Option<BrokerId>,
    /// Fetches in a row without records. A fetch waits only once every leader has had none.
    empty_fetches: usize,
    /// When the metadata is to be refreshed.
    refresh_at: Option<Time>,
}

/// What the parts of a share consumer have in common.
struct Member<H: Host> {
    cluster: Cluster<H>,
    config: ShareConfig,
    id: String,
    topics: Vec<Arc<str>>,
}

/// Partitions, with their names.
type Assigned = SortedMap<PartitionId, TopicPartition>;

impl<H: Host> ShareConsumer<H> {
    /// Joins the group in the background.
    pub fn new(host: H, config: ShareConfig, topics: &[String]) -> ShareConsumer<H> {
        let id = format!("{:016x}{:016x}", host.entropy(), host.entropy());
        let (cluster, topics) =
            (Cluster::new(host, config.client.clone()), topics.iter().map(|name| name.as_str().into()).collect());
        let member = Arc::new(Member { cluster, config, id, topics });
        let (membership, refresh_at) = (Membership::start(member.clone()), Some(Time::ZERO));
        ShareConsumer {
            records_max: member.config.records_max,
            member,
            membership,
            sessions: SortedMap::new(),
            last_leader: None,
            empty_fetches: 0,
            refresh_at,
        }
    }

    /// Changes `max.poll.records` for the next polls.
    pub fn set_records_max(&mut self, records_max: i32) {
        self.records_max = records_max;
    }

    /// Sends the pending acknowledgements, and returns the next records; none if `wait_max` passes first.
    ///
    /// # Errors
    /// Only those that a retry cannot fix, such as a missing permission.
    ///
    /// # Cancel safety
    /// Dropping the future during a request closes the connection to that leader, which releases all records that the
    /// member holds there. They are delivered again, which counts toward the group's delivery limit, so prefer a short
    /// `wait_max` to frequent cancellation.
    pub async fn poll(&mut self, wait_max: Duration) -> Result<Vec<Delivery>, ConsumeError> {
        let host = self.member.cluster.host().clone();
        let deadline = host.now() + wait_max;
        loop {
            let leaders = self.leaders().await?;
            let is_ready = |leader: &&BrokerId| self.sessions.get(leader).is_none_or(|one| one.retry_at <= host.now());
            let later = leaders.keys().filter(|leader| self.last_leader < Some(**leader));
            let next = later.chain(leaders.keys()).find(is_ready).copied();
            for (leader, session) in &mut self.sessions {
                // Only a fetch that does not wait takes acknowledgements along, and it cannot take renewals.
                if Some(*leader) != next || session.has_renewals() || leaders.len() <= self.empty_fetches {
                    session.acknowledge().await;
                }
            }
            let remaining = deadline.since(host.now());
            let deliveries = match next {
                Some(leader) => self.fetch(leader, &leaders, remaining).await?,
                None => {
                    let pause = remaining.min(self.member.config.client.retry_backoff);
                    let _or_the_pause_is_over = timeout(&host, pause, self.membership.changed()).await;
                    Vec::new()
                }
            };
            if !deliveries.is_empty() || deadline <= host.now() {
                return Ok(deliveries);
            }
        }
    }

    async fn fetch(
        &mut self,
        leader: BrokerId,
        leaders: &SortedMap<BrokerId, Assigned>,
        remaining: Duration,
    ) -> Result<Vec<Delivery>, ConsumeError> {
        let share = self.member.config.fetch_wait_max / leaders.len() as u32;
        let wait = if self.empty_fetches < leaders.len() { Duration::ZERO } else { share.min(remaining) };
        self.last_leader = Some(leader);
        let session = self.sessions.entry(leader).or_insert_with(|| Session::new(self.member.clone(), leader));
        let fetched = session.fetch(&leaders[&leader], self.records_max, wait).await?;
        if fetched.has_failures {
            self.refresh_soon();
        }
        self.empty_fetches = if fetched.deliveries.is_empty() { self.empty_fetches + 1 } else { 0 };
        Ok(fetched.deliveries)
    }

    /// The assigned partitions that have a known leader.
    async fn leaders(&mut self) -> Result<SortedMap<BrokerId, Assigned>, ClientError> {
        let Member { cluster, topics, .. } = &*self.member.clone();
        if self.refresh_at.take_if(|at| *at <= cluster.host().now()).is_some() {
            cluster.refresh(Some(topics)).await.err().filter(|error| !error.is_retriable()).map_or(Ok(()), Err)?;
        }
        let assigned: SortedSet<PartitionId> = self.membership.assignment()?;
        let names: SortedMap<_, _> = topics.iter().filter_map(|name| Some((cluster.topic_id(name)?, name))).collect();
        let mut leaders: SortedMap<BrokerId, Assigned> = SortedMap::new();
        for id in assigned {
            let partition =
                names.get(&id.topic).map(|&name| TopicPartition { topic: name.clone(), partition: id.index });
            match partition.and_then(|partition| Some((cluster.leader(&partition)?, partition))) {
                Some((leader, partition)) => _ = leaders.entry(leader.broker).or_default().insert(id, partition),
                None => self.refresh_soon(),
            }
        }
        Ok(leaders)
    }

    fn refresh_soon(&mut self) {
        self.refresh_at.get_or_insert(self.member.cluster.host().now() + self.member.config.client.retry_backoff);
    }

    /// Records the acknowledgement of a record. The next poll or commit sends it.
    pub fn acknowledge(&mut self, delivery: &Delivery, kind: AcknowledgeType) {
        if let Some(session) = self.sessions.get_mut(&delivery.leader) {
            session.note(delivery, kind);
        }
    }

    /// Sends the pending acknowledgements. Returns the partitions in which any has failed since the last commit; their
    /// records may be delivered again. All others are durable.
    ///
    /// # Cancel safety
    /// Dropping the future closes a connection, as for [`poll`](ShareConsumer::poll). The next commit reports the
    /// unconfirmed acknowledgements as failed.
    pub async fn commit(&mut self) -> BTreeMap<TopicPartition, ClientError> {
        for session in self.sessions.values_mut() {
            session.acknowledge().await;
        }
        // Taken after the last wait, so that a cancelled commit leaves them for the next one.
        self.sessions.values_mut().flat_map(|session| std::mem::take(&mut session.failures)).collect()
    }

    /// Commits, releases the records that are still held, and leaves the group. Returns what the commit returns.
    pub async fn close(mut self) -> BTreeMap<TopicPartition, ClientError> {
        for session in self.sessions.values_mut() {
            session.close().await;
        }
        let failures = self.commit().await;
        self.membership.leave(self.member.cluster.host(), self.member.config.client.request_timeout).await;
        failures
    }
}
