//! What every task of one node shares: configuration, host, metadata, partitions.

pub(crate) mod lifecycle;
pub(crate) mod startup;

use std::collections::BTreeMap;
use std::sync::Arc;

use host::Host;
use model::{BrokerEpoch, BrokerId, Bug, ClusterId, Event, Offset, PartitionId, Time};
use parking_lot::Mutex;
use protocol::ErrorCode;
use roles::controller::Image;
use tokio::sync::{Notify, mpsc, watch};

use self::lifecycle::Process;
use crate::Failure;
use crate::api::admin::auto_create::WantedTopics;
use crate::api::records::append_order::Turns;
use crate::api::records::fetch_sessions::FetchSessions;
use crate::cluster::controller_channel::ControllerChannel;
use crate::cluster::metadata::Metadata;
use crate::cluster::peers::Peers;
use crate::cluster::producer_ids::ProducerIds;
use crate::config::Config;
use crate::coordinator::Coordinators;
use crate::disks::data_directory::DataDirectories;
use crate::memory::Memory;
use crate::metrics::Metrics;
use crate::network::limits::Connections;
use crate::replication::high_watermarks::HighWatermarks;
use crate::replication::manager::Holdings;
use crate::replication::partition::Errand;
use crate::replication::throttle::Throttles;

/// One node. Tasks hold it by `Arc`.
pub(crate) struct Node<H: Host> {
    pub(crate) config: Config,
    pub(crate) cluster_id: ClusterId,
    pub(crate) host: H,
    pub(crate) metadata: Metadata<H>,
    pub(crate) controller: ControllerChannel<H>,
    pub(crate) peers: Peers<H>,
    pub(crate) connections: Arc<Connections>,
    pub(crate) memory: Arc<Memory>,
    /// Committed metadata as this node has applied it to its partitions.
    pub(crate) applied: watch::Sender<Arc<Image>>,
    /// Its partitions are as the metadata below says; zero until they are recovered after a start.
    pub(crate) partitions_end: Mutex<Offset>,
    /// This node's registration; none before the first.
    pub(crate) broker_epoch: Mutex<Option<BrokerEpoch>>,
    pub(crate) process: Mutex<Process>,
    /// Tells whoever applies the metadata that there is another one.
    pub(crate) registered: Notify,
    /// The registration under which the process before left every log directory in order; none if it did not.
    pub(crate) left_in_order: Option<BrokerEpoch>,
    pub(crate) errands: mpsc::UnboundedSender<Errand>,
    pub(crate) producer_ids: ProducerIds,
    pub(crate) wanted_topics: WantedTopics,
    pub(crate) fetch_sessions: FetchSessions,
    pub(crate) coordinators: Coordinators,
    pub(crate) throttles: Throttles,
    pub(crate) turns: Turns,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) holdings: Holdings<H>,
    pub(crate) high_watermarks: HighWatermarks,
    /// When each leader that this node follows last answered.
    leaders_heard: Mutex<BTreeMap<BrokerId, Time>>,
    /// What stops the node, as a disk does that failed for good, if it has the metadata or is the last: the first failure is kept.
    pub(crate) failed: watch::Sender<Option<Failure>>,
}

impl<H: Host> Node<H> {
    pub(crate) fn new(
        config: Config,
        directories: &DataDirectories,
        host: H,
        metadata: Metadata<H>,
        errands: mpsc::UnboundedSender<Errand>,
    ) -> Node<H> {
        let controller = ControllerChannel::new(&config, host.clone(), metadata.clone());
        let fetch_sessions =
            FetchSessions::new(config.fetch_session_slots_max, config.replica_lag_time_max, host.planted());
        let holdings = Holdings::new(&config, directories, &host, &metadata);
        Node {
            connections: Arc::new(Connections::new(config.connections_max, config.connection_idle_max)),
            memory: Arc::new(Memory::new(config.memory_bytes_max, host.planted())),
            config,
            cluster_id: directories.cluster_id.clone(),
            host,
            metadata,
            controller,
            peers: Peers::default(),
            applied: watch::Sender::new(Arc::new(Image::default())),
            partitions_end: Mutex::new(Offset::ZERO),
            broker_epoch: Mutex::new(None),
            process: Mutex::default(),
            registered: Notify::new(),
            left_in_order: directories.left_in_order,
            errands,
            producer_ids: ProducerIds::default(),
            wanted_topics: WantedTopics::default(),
            fetch_sessions,
            coordinators: Coordinators::default(),
            throttles: Throttles::default(),
            turns: Turns::default(),
            metrics: Arc::default(),
            holdings,
            high_watermarks: HighWatermarks::default(),
            leaders_heard: Mutex::default(),
            failed: watch::Sender::new(None),
        }
    }

    pub(crate) fn image(&self) -> Arc<Image> {
        self.applied.borrow().clone()
    }

    /// What is said of a topic that the metadata does not have: `error`, if this node can know.
    pub(crate) fn unknown(&self, image: &Image, error: ErrorCode) -> ErrorCode {
        if self.knows_the_cluster(image) { error } else { ErrorCode::NotLeaderOrFollower }
    }

    /// Has this node seen all that the cluster knew when its process came? Until then it may never have heard of a topic that is there.
    pub(crate) fn knows_the_cluster(&self, image: &Image) -> bool {
        !self.config.is_broker || self.is_registered_in(image)
    }

    /// True if a replica of a partition is to be held back where a throttle names it: it is not in sync.
    pub(crate) fn may_hold_back(&self, partition: PartitionId, replica: BrokerId) -> bool {
        if self.host.planted().has(Bug::ThrottleInSync) {
            return true;
        }
        self.applied.borrow().partition(partition).is_some_and(|known| !known.in_sync.contains(&replica))
    }

    /// A throttle has nothing left for this replica now.
    pub(crate) fn held_back(&self, partition: PartitionId, replica: BrokerId) {
        let state = self.applied.borrow().partition(partition).map(|known| known.partition_epoch);
        if let Some(partition_epoch) = state {
            self.host.witness(Event::HeldBack { partition, partition_epoch, replica });
        }
    }

    /// A leader answered what it was asked as a leader.
    pub(crate) fn hear(&self, leader: BrokerId) {
        self.leaders_heard.lock().insert(leader, self.host.now());
    }

    /// True if this leader answered so lately that it may count this node in sync.
    pub(crate) fn has_heard(&self, leader: BrokerId) -> bool {
        let heard = self.leaders_heard.lock().get(&leader).copied();
        heard.is_some_and(|at| self.host.now().since(at) <= self.config.replica_lag_time_max)
    }

    /// Does `image` know the registration of this very process?
    pub(crate) fn is_registered_in(&self, image: &Image) -> bool {
        let own = *self.broker_epoch.lock();
        let known = image.brokers.get(&self.config.node_id).map(|registration| registration.epoch);
        own.is_some() && own == known
    }

    /// Does this process have partitions of a life before it that are not all open yet?
    pub(crate) fn is_recovering(&self) -> bool {
        self.broker_epoch.lock().is_some() && *self.partitions_end.lock() == Offset::ZERO
    }

    /// Where a live broker listens.
    pub(crate) fn endpoint(&self, broker: BrokerId) -> Option<model::Endpoint> {
        self.applied.borrow().brokers.get(&broker).map(|registration| registration.endpoint.clone())
    }
}
