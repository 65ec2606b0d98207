//! A client's cached cluster metadata (brokers, topics, leaders), and how it is refreshed.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::select_ok;
use host::Host;
use model::sorted::{SortedMap, SortedSet};
use model::{BrokerId, Endpoint, LeaderEpoch, Time, TopicId};
use parking_lot::Mutex;
use protocol::messages::{
    AnyRequest, MetadataRequest, MetadataResponse, metadata_request::MetadataRequestTopic,
    metadata_response::MetadataResponseTopic, topic_id, topic_name,
};
use protocol::{ErrorCode, NO_ERROR};

use crate::backoff::Backoff;
use crate::like_java::LikeJava;
use crate::node::Node;
use crate::{CallError, ClientConfig, ClientError, TopicPartition, TransactionVersion};

/// A partition's metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionInfo {
    /// `None` while the partition has no leader.
    pub leader: Option<BrokerId>,
    /// Rises with each leader election.
    pub leader_epoch: LeaderEpoch,
    /// The assigned replicas. The first is the preferred leader.
    pub replicas: Vec<BrokerId>,
    /// The in-sync replicas (ISR).
    pub in_sync: Vec<BrokerId>,
}

/// A topic's metadata. Partitions are numbered from zero.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicInfo {
    /// A topic that is deleted and recreated gets a new id.
    pub id: TopicId,
    /// Indexed by partition number.
    pub partitions: Vec<PartitionInfo>,
}

/// A partition's leader and its address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Leader {
    pub(crate) broker: BrokerId,
    pub(crate) endpoint: Endpoint,
    pub(crate) epoch: LeaderEpoch,
    /// The id of the topic that currently has this name.
    pub(crate) topic: TopicId,
}

#[derive(Default)]
struct View {
    brokers: BTreeMap<BrokerId, Endpoint>,
    controller: Option<BrokerId>,
    /// Addresses that refused what only a broker can do, and that no live broker advertises. They are tried last.
    not_brokers: SortedSet<Endpoint>,
    topics: BTreeMap<Arc<str>, TopicInfo>,
    /// The minimum leader epoch per partition, and when that requirement expires.
    expected: SortedMap<TopicPartition, (LeaderEpoch, Time)>,
}

/// The cluster as one client sees it. Clones share it, and one connection for requests that any broker can serve.
pub struct Cluster<H: Host> {
    inner: Arc<Inner<H>>,
}

struct Inner<H: Host> {
    host: H,
    config: ClientConfig,
    transactions: TransactionVersion,
    view: Mutex<View>,
    /// Taken out during a request, so that a caller that is not being polled does not block the others.
    open: Mutex<Option<(Endpoint, Node<H>)>>,
    like_java: OnceLock<LikeJava<H>>,
}

impl<H: Host> Clone for Cluster<H> {
    fn clone(&self) -> Self {
        Cluster { inner: Arc::clone(&self.inner) }
    }
}

impl<H: Host> Cluster<H> {
    /// Does not connect yet.
    pub fn new(host: H, config: ClientConfig) -> Cluster<H> {
        Cluster::with_transactions(host, config, TransactionVersion::default())
    }

    pub(crate) fn with_transactions(host: H, config: ClientConfig, transactions: TransactionVersion) -> Cluster<H> {
        let (view, open, like_java) = Default::default();
        Cluster { inner: Arc::new(Inner { host, config, transactions, view, open, like_java }) }
    }

    /// Call it before the first request.
    pub(crate) fn imitate_java(&self) {
        self.inner.like_java.get_or_init(LikeJava::new);
    }

    pub(crate) fn like_java(&self) -> Option<&LikeJava<H>> {
        self.inner.like_java.get()
    }

    pub(crate) fn is_like_java(&self) -> bool {
        self.like_java().is_some()
    }

    /// The settings that it was created with.
    pub fn config(&self) -> &ClientConfig {
        &self.inner.config
    }

    /// The host that provides its connections and timers.
    pub fn host(&self) -> &H {
        &self.inner.host
    }

    /// A topic's cached metadata, or `None` if it was never fetched or the topic is gone.
    pub fn topic(&self, topic: &str) -> Option<TopicInfo> {
        self.inner.view.lock().topics.get(topic).cloned()
    }

    /// Every topic that is known, by name.
    pub fn topics(&self) -> BTreeMap<Arc<str>, TopicInfo> {
        self.inner.view.lock().topics.clone()
    }

    /// Every broker that is known to be alive.
    pub fn brokers(&self) -> BTreeMap<BrokerId, Endpoint> {
        self.inner.view.lock().brokers.clone()
    }

    /// The cached id of the topic with this name.
    pub(crate) fn topic_id(&self, topic: &str) -> Option<TopicId> {
        self.inner.view.lock().topics.get(topic).map(|topic| topic.id)
    }

    pub(crate) fn partition_count(&self, topic: &str) -> Option<i32> {
        self.inner.view.lock().topics.get(topic).map(|topic| topic.partitions.len() as i32)
    }

    pub(crate) fn leader(&self, partition: &TopicPartition) -> Option<Leader> {
        let view = self.inner.view.lock();
        let index = usize::try_from(partition.partition).ok()?;
        let topic = view.topics.get(&partition.topic)?;
        let info = topic.partitions.get(index)?;
        if let Some(&(epoch, until)) = view.expected.get(partition)
            && info.leader_epoch < epoch
            && self.inner.host.now() < until
        {
            model::reached!("a client had not heard yet of the leader that somebody else had read from");
            return None;
        }
        let broker = info.leader?;
        let endpoint = view.brokers.get(&broker)?.clone();
        Some(Leader { broker, endpoint, epoch: info.leader_epoch, topic: topic.id })
    }

    /// Ignores leaders older than `epoch`, from which a record was consumed: they may not know that they were replaced
    /// (KIP-320). This expires, since the epoch may be from a deleted topic of the same name.
    pub(crate) fn expect_epoch(&self, partition: &TopicPartition, epoch: LeaderEpoch) {
        let until = self.inner.host.now() + self.inner.config.operation_timeout;
        self.inner.view.lock().expected.insert(partition.clone(), (epoch, until));
    }

    pub(crate) fn endpoint(&self, broker: BrokerId) -> Option<Endpoint> {
        self.inner.view.lock().brokers.get(&broker).cloned()
    }

    /// Drops the metadata of these topics, so that the next response is accepted whatever its leader epochs.
    pub(crate) fn forget(&self, topics: &[Arc<str>]) {
        let mut view = self.inner.view.lock();
        topics.iter().for_each(|topic| drop(view.topics.remove(topic)));
    }

    pub(crate) fn backoff(&self) -> Backoff {
        Backoff::new(&self.inner.config)
    }

    pub(crate) async fn connect(&self, endpoint: &Endpoint) -> Result<Node<H>, CallError> {
        let Inner { host, config, transactions, .. } = &*self.inner;
        Node::connect(host, endpoint, config, *transactions).await
    }

    /// Fetches and caches metadata for `topics`, or for all, without retrying. Returns the per-topic errors.
    ///
    /// # Errors
    /// If no broker responds.
    pub async fn refresh(&self, topics: Option<&[Arc<str>]>) -> Result<Vec<(Arc<str>, ErrorCode)>, ClientError> {
        let request = |version: i16| {
            let names = topics.map(|topics| {
                let topic = |name: &Arc<str>| MetadataRequestTopic::default().with_name(Some(topic_name(name)));
                topics.iter().map(topic).collect()
            });
            assert!(version >= 4, "Metadata versions below 4 are not supported");
            MetadataRequest::default().with_topics(names).with_allow_auto_topic_creation(true)
        };
        let answer = self.ask_any(request).await?;
        Ok(self.learn(topics.is_none(), answer))
    }

    /// Refreshes a topic's metadata until its partitions are known.
    ///
    /// # Errors
    /// The last error, if it is not retriable or the operation has timed out.
    pub async fn find_topic(&self, topic: &str) -> Result<TopicInfo, ClientError> {
        let name: Arc<str> = topic.into();
        self.retry(|| async {
            let errors = self.refresh(Some(std::slice::from_ref(&name))).await?;
            match (self.topic(topic), errors.first()) {
                (Some(info), _) => Ok(info),
                (None, Some((_, code))) => Err(ClientError::Refused { code: *code, message: None }),
                (None, None) => Err(ClientError::Missing),
            }
        })
        .await
    }

    /// Retries until success, a non-retriable error or the operation timeout.
    pub(crate) async fn retry<T, F: Future<Output = Result<T, ClientError>>>(
        &self,
        mut attempt: impl FnMut() -> F,
    ) -> Result<T, ClientError> {
        let host = &self.inner.host;
        let deadline = host.now() + self.inner.config.operation_timeout;
        let mut backoff = self.backoff();
        loop {
            let error = match attempt().await {
                Ok(done) => return Ok(done),
                Err(error) => error,
            };
            let pause = backoff.next(host.entropy());
            if !error.is_retriable() || deadline <= host.now() + pause {
                return Err(error);
            }
            host.sleep(pause).await;
        }
    }

    /// Sends a request to the broker that responded last, or else to each known broker in turn.
    pub(crate) async fn ask_any<R: AnyRequest + Sync>(
        &self,
        request: impl Fn(i16) -> R,
    ) -> Result<R::Response, ClientError> {
        self.ask_any_node(request).await.map(|(_, answer)| answer)
    }

    /// As `ask_any`, with the address that responded. A bootstrap server may be a node that is only a controller.
    pub(crate) async fn ask_any_node<R: AnyRequest + Sync>(
        &self,
        request: impl Fn(i16) -> R,
    ) -> Result<(Endpoint, R::Response), ClientError> {
        if let Some(like_java) = self.like_java() {
            return like_java.ask_any(self, request).await;
        }
        let wait_max = self.inner.config.request_timeout;
        let open = self.inner.open.lock().take();
        let open = open.filter(|(endpoint, _)| !self.inner.view.lock().not_brokers.contains(endpoint));
        if let Some((endpoint, mut node)) = open
            && node.channel.is_open()
            && let Ok(answer) = node.ask(&request, wait_max).await
        {
            *self.inner.open.lock() = Some((endpoint.clone(), node));
            return Ok((endpoint, answer));
        }
        let mut last = ClientError::NoBootstrap;
        for endpoint in self.candidates() {
            let mut node = match self.connect(&endpoint).await {
                Ok(node) => node,
                Err(error) => {
                    last = ClientError::NoBroker(error);
                    continue;
                }
            };
            match node.ask(&request, wait_max).await {
                Ok(answer) => {
                    *self.inner.open.lock() = Some((endpoint.clone(), node));
                    return Ok((endpoint, answer));
                }
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    /// The node at `endpoint` refused what only a broker can do. Unless it is a live broker, later requests go to one.
    pub(crate) fn prefer_brokers_to(&self, endpoint: Endpoint) {
        let mut view = self.inner.view.lock();
        if !view.brokers.values().any(|broker| *broker == endpoint) {
            view.not_brokers.insert(endpoint);
        }
    }

    /// The addresses of the live brokers, from fresh metadata.
    ///
    /// # Errors
    /// `NoBroker` also if only controllers are up: an empty list must not suggest there are no groups or transactions.
    pub(crate) async fn live_brokers(&self) -> Result<Vec<Endpoint>, ClientError> {
        self.refresh(Some(&[])).await?;
        let brokers: Vec<Endpoint> = self.brokers().into_values().collect();
        if brokers.is_empty() {
            let why = "the bootstrap server responds, but knows of no live broker";
            return Err(ClientError::NoBroker(CallError::Connect(why.into())));
        }
        Ok(brokers)
    }

    /// Waits until a broker accepts a connection at the address that it advertises.
    pub(crate) async fn reach_broker(&self) -> Result<(), ClientError> {
        self.retry(|| async {
            let brokers = self.live_brokers().await?;
            let connections = brokers.iter().map(|endpoint| Box::pin(self.connect(endpoint)));
            select_ok(connections).await.map(drop).map_err(ClientError::NoBroker)
        })
        .await
    }

    /// Sends a request to the controller if one is known, or else to any broker.
    pub(crate) async fn ask_controller<R: AnyRequest + Sync>(
        &self,
        request: impl Fn(i16) -> R,
        wait_max: Duration,
    ) -> Result<R::Response, ClientError> {
        let endpoint = {
            let view = self.inner.view.lock();
            view.controller.and_then(|id| view.brokers.get(&id).cloned())
        };
        let Some(endpoint) = endpoint else {
            return self.ask_any(request).await;
        };
        self.connect(&endpoint).await?.ask(request, wait_max).await
    }

    /// The known brokers and bootstrap servers, without duplicates, starting at a random one.
    pub(crate) fn candidates(&self) -> Vec<Endpoint> {
        let mut candidates: Vec<Endpoint> = self.inner.view.lock().brokers.values().cloned().collect();
        for endpoint in &self.inner.config.bootstrap {
            if !candidates.contains(endpoint) {
                candidates.push(endpoint.clone());
            }
        }
        if !candidates.is_empty() {
            let start = self.inner.host.entropy() % candidates.len() as u64;
            candidates.rotate_left(start as usize);
        }
        let view = self.inner.view.lock();
        candidates.sort_by_key(|endpoint| view.not_brokers.contains(endpoint));
        candidates
    }

    pub(crate) fn learn(&self, whole: bool, answer: MetadataResponse) -> Vec<(Arc<str>, ErrorCode)> {
        let mut view = self.inner.view.lock();
        let endpoint = |host: &str, port: i32| Some(Endpoint::new(host, u16::try_from(port).ok()?));
        let brokers = answer.brokers.iter();
        let brokers: BTreeMap<_, _> = brokers
            .filter_map(|broker| Some((BrokerId(broker.node_id.0), endpoint(&broker.host, broker.port)?)))
            .collect();
        // A broker that has just started may know no brokers yet.
        if !brokers.is_empty() {
            view.not_brokers.retain(|endpoint| !brokers.values().any(|broker| broker == endpoint));
            view.brokers = brokers;
        }
        view.controller = (answer.controller_id.0 >= 0).then_some(BrokerId(answer.controller_id.0));
        let mut errors = Vec::new();
        let mut named = BTreeMap::new();
        for topic in answer.topics {
            let Some(name) = topic.name.as_ref().map(|name| Arc::<str>::from(name.as_str())) else { continue };
            match ErrorCode::try_from_code(topic.error_code) {
                None => {
                    let info = newer(view.topics.get(&name), &topic);
                    named.insert(name, info);
                }
                Some(code) => {
                    if code == ErrorCode::UnknownTopicOrPartition {
                        view.topics.remove(&name);
                    }
                    errors.push((name, code));
                }
            }
        }
        if whole && answer.error_code == NO_ERROR {
            view.topics = named;
        } else {
            view.topics.extend(named);
        }
        errors
    }
}

/// Merges a topic's metadata, keeping cached partitions with a later leader epoch, since brokers can lag (KIP-320).
fn newer(known: Option<&TopicInfo>, reported: &MetadataResponseTopic) -> TopicInfo {
    let id = topic_id(reported.topic_id);
    let known = known.filter(|known| known.id == id);
    let mut partitions: Vec<_> = reported.partitions.iter().collect();
    partitions.sort_by_key(|partition| partition.partition_index);
    let partitions = partitions.into_iter().enumerate().map(|(index, reported)| {
        let reported = PartitionInfo {
            leader: (reported.leader_id.0 >= 0).then_some(BrokerId(reported.leader_id.0)),
            leader_epoch: LeaderEpoch(reported.leader_epoch),
            replicas: reported.replica_nodes.iter().map(|id| BrokerId(id.0)).collect(),
            in_sync: reported.isr_nodes.iter().map(|id| BrokerId(id.0)).collect(),
        };
        match known.and_then(|known| known.partitions.get(index)) {
            Some(known) if reported.leader_epoch < known.leader_epoch && reported.leader_epoch != LeaderEpoch::NONE => {
                known.clone()
            }
            _ => reported,
        }
    });
    TopicInfo { id, partitions: partitions.collect() }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "what does not hold here fails the test, as it should")]

    use host::real::RealHost;
    use protocol::messages::string;
    use protocol::messages::{
        BrokerId as NodeId, metadata_response::MetadataResponseBroker, metadata_response::MetadataResponsePartition,
    };

    use super::*;

    /// The Metadata response for one partition from a broker that knows the leaders up to `epoch`.
    fn metadata_response(leader: i32, epoch: i32) -> MetadataResponse {
        let broker = |id| MetadataResponseBroker::default().with_node_id(NodeId(id)).with_host(string("localhost"));
        let partition = MetadataResponsePartition::default().with_leader_id(NodeId(leader)).with_leader_epoch(epoch);
        let topic = MetadataResponseTopic::default().with_name(Some(topic_name("orders")));
        MetadataResponse::default()
            .with_brokers((1..=2).map(broker).collect())
            .with_topics(vec![topic.with_partitions(vec![partition])])
    }

    fn cluster(operation_timeout: Duration) -> Cluster<RealHost> {
        let host = RealHost::new(std::env::temp_dir().join("client-cluster")).unwrap();
        Cluster::new(host, ClientConfig { operation_timeout, ..ClientConfig::new(Vec::new()) })
    }

    fn leader(cluster: &Cluster<RealHost>) -> Option<BrokerId> {
        cluster.leader(&TopicPartition::new("orders", 0)).map(|leader| leader.broker)
    }

    #[tokio::test]
    async fn a_leader_older_than_the_expected_epoch_is_not_used() {
        let (cluster, orders) = (cluster(Duration::from_secs(3600)), TopicPartition::new("orders", 0));
        cluster.learn(true, metadata_response(1, 4));
        cluster.expect_epoch(&orders, LeaderEpoch(4));
        assert_eq!(leader(&cluster), Some(BrokerId(1)), "that is the leader they read from, too");
        cluster.expect_epoch(&orders, LeaderEpoch(5));
        assert_eq!(leader(&cluster), None);
        cluster.learn(true, metadata_response(1, 4));
        assert_eq!(
            leader(&cluster),
            None,
            "a broker that has not heard of the next leader does not bring the old one back"
        );
        cluster.learn(true, metadata_response(2, 5));
        assert_eq!(leader(&cluster), Some(BrokerId(2)));
    }

    #[tokio::test]
    async fn the_expected_epoch_of_a_deleted_topic_expires() {
        let cluster = cluster(Duration::ZERO);
        cluster.learn(true, metadata_response(1, 0));
        cluster.expect_epoch(&TopicPartition::new("orders", 0), LeaderEpoch(7));
        assert_eq!(leader(&cluster), Some(BrokerId(1)));
    }
}
