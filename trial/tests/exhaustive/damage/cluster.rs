//! A simulated cluster, and what a client does with it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use client::{
    Admin, ClientConfig, Consumer, ConsumerConfig, Message, NewTopic, PartitionInfo, Position, Producer,
    ProducerConfig, TopicPartition,
};
use host::Host;
use model::{BrokerId, ClusterId, Endpoint, Offset};
use parking_lot::Mutex;
use server::{Config, Voter};
use sim::{Node, SimHost, World};
use tokio::sync::{oneshot, watch};

const POLL: Duration = Duration::from_millis(100);

pub(super) struct Cluster {
    pub(super) world: World,
    pub(super) nodes: Vec<Node>,
    stops: Vec<watch::Sender<bool>>,
    has_tiered_storage: bool,
}

pub(super) struct Client {
    pub(super) host: SimHost,
    config: ClientConfig,
    pub(super) admin: Admin<SimHost>,
    producer: Producer<SimHost>,
}

impl Cluster {
    pub(super) fn new(world: World, size: usize) -> Cluster {
        let nodes = (1..=size).map(|id| world.node(&format!("broker {id}"))).collect();
        let stops = (0..size).map(|_| watch::Sender::new(false)).collect();
        Cluster { world, nodes, stops, has_tiered_storage: false }
    }

    pub(super) fn with_tiered_storage(self) -> Cluster {
        Cluster { has_tiered_storage: true, ..self }
    }

    fn endpoints(&self) -> Vec<Endpoint> {
        self.nodes.iter().map(|node| Endpoint::new(node.name(), 9092)).collect()
    }

    pub(super) fn start(&self, index: usize) {
        let voters: Vec<_> =
            (1..).zip(self.endpoints()).map(|(id, endpoint)| Voter { id: BrokerId(id), endpoint }).collect();
        let mut config = Config {
            node_id: voters[index].id,
            listener: voters[index].endpoint.clone(),
            cluster_id: (1 < voters.len()).then(|| ClusterId("damage".into())),
            voters,
            log_directories: vec!["data".into()],
            journal_bytes_max: 128 << 10,
            metadata_snapshot_bytes: 1_500,
            metadata_retention_bytes: 0,
            cleaner_backoff: Duration::from_secs(2),
            ..scenarios::Cluster::default().node_config()
        };
        let tiering = &mut config.topic_defaults.added.tiering;
        (tiering.is_enabled, tiering.task_interval) = (self.has_tiered_storage, Duration::from_secs(1));
        self.stops[index].send_replace(false);
        sim_server::start_server(&self.nodes[index], config, self.stops[index].subscribe());
    }

    pub(super) async fn stop(&self, index: usize) {
        self.stops[index].send_replace(true);
        while self.nodes[index].is_running() {
            self.world.sleep(POLL).await;
        }
    }

    /// Runs `task` on a node of its own. None if it takes longer than a minute.
    pub(super) async fn client<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
        &self,
        task: impl FnOnce(Client) -> F + Send + 'static,
    ) -> Option<T> {
        let (sender, result) = oneshot::channel();
        let (node, once) = (self.world.node("client"), Arc::new(Mutex::new(Some((task, sender, self.endpoints())))));
        node.start(move |host| {
            let (task, sender, bootstrap) = once.lock().take().unwrap();
            async move {
                let config = ClientConfig::new(bootstrap);
                let admin = Admin::new(host.clone(), config.clone());
                let producer = Producer::new(host.clone(), ProducerConfig::new(config.clone()));
                sender.send(task(Client { host, config, admin, producer }).await).map_err(|_| "too late".into())
            }
        });
        let result = tokio::select! {
            biased;
            result = result => result.ok(),
            () = self.world.sleep(Duration::from_secs(60)) => None,
        };
        node.crash();
        result
    }
}

impl Client {
    pub(super) async fn create(&self, name: &str, cleanup_policy: &str) {
        let settings = [("segment.ms", "3000"), ("cleanup.policy", cleanup_policy), ("file.delete.delay.ms", "0")];
        let settings = settings.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        let topic = NewTopic {
            name: name.into(),
            partitions: 1,
            replication_factor: self.config.bootstrap.len() as i16,
            settings,
        };
        self.admin.create_topic(&topic).await.unwrap();
    }

    pub(super) async fn state(&self, topic: &str) -> PartitionInfo {
        loop {
            match self.admin.topics().await.ok().and_then(|mut topics| topics.remove(topic)) {
                Some(mut found) => return found.partitions.remove(0),
                None => self.host.sleep(POLL).await,
            }
        }
    }

    pub(super) async fn until_in_sync(&self, topic: &str) {
        while self.state(topic).await.in_sync.len() < self.config.bootstrap.len() {
            self.host.sleep(POLL).await;
        }
    }

    /// Writes one batch with `acks=all`. The value is also the key, so compaction keeps it.
    pub(super) async fn write(&self, topic: &str, value: String) -> Offset {
        let message = Message::new(value.clone()).with_key(value);
        self.producer.send(&topic.into(), Some(0), message).await.unwrap().offset.unwrap()
    }

    /// The values below `end`, as a consumer gets them that never seeks.
    pub(super) async fn read(&self, topic: &str, end: Offset) -> BTreeMap<Offset, String> {
        let (partition, mut values) = (TopicPartition::new(topic, 0), BTreeMap::new());
        let mut consumer = Consumer::new(self.host.clone(), ConsumerConfig::new(self.config.clone()));
        consumer.assign([(partition.clone(), Position::Earliest)]);
        while consumer.position(&partition) < Some(end) {
            for stored in consumer.poll(POLL).await.into_iter().flatten().flat_map(|polled| polled.records) {
                values.insert(stored.offset, String::from_utf8(stored.record.value.unwrap().to_vec()).unwrap());
            }
        }
        values.split_off(&end);
        values
    }
}
