//! This node as a member of its cluster: the metadata quorum, its registration, and its connections to other nodes.

pub(crate) mod controller_channel;
pub(crate) mod dialer;
pub(crate) mod discovery;
pub(crate) mod errors;
pub(crate) mod failure_detection;
pub(crate) mod metadata;
pub(crate) mod own_voter;
mod peers;
mod producer_ids;
pub(crate) mod registered_settings;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use config::Config;
use host::Host;
use model::{BrokerEpoch, BrokerId, ClusterId, Endpoint, Offset};
use parking_lot::Mutex;
use protocol::ErrorCode;
use roles::controller::Image;
use tokio::sync::{Notify, watch};

use self::controller_channel::ControllerChannel;
use self::dialer::Dialer;
use self::metadata::Metadata;
use self::peers::Peers;
use self::producer_ids::ProducerIds;
use crate::disks::data_directory::DataDirectories;
use crate::failure::Failure;

/// What this node knows of its cluster, and how it reaches the other nodes.
pub(crate) struct Cluster<H: Host> {
    /// As the node was started. For a key that can change while it runs, use [`Cluster::current_config`].
    pub(crate) config: Arc<Config>,
    current_config: watch::Sender<Arc<Config>>,
    /// The effective `memory.state.budget.bytes`.
    pub(crate) state_budget: Arc<AtomicUsize>,
    pub(crate) host: H,
    pub(crate) id: ClusterId,
    pub(crate) metadata: Metadata<H>,
    pub(crate) dialer: Dialer<H>,
    pub(crate) controller: ControllerChannel<H>,
    peers: Peers<H>,
    producer_ids: ProducerIds,
    /// The committed metadata that this node has applied to its partitions.
    pub(crate) applied: watch::Sender<Arc<Image>>,
    /// The metadata offset that the partitions have reached; zero until they are recovered after a start.
    pub(crate) partitions_end: Mutex<Offset>,
    /// The epoch of this process's registration; none before the first.
    pub(crate) broker_epoch: Mutex<Option<BrokerEpoch>>,
    pub(crate) process: Mutex<Process>,
    /// Wakes the task that applies metadata after each registration.
    pub(crate) registered: Notify,
    /// The broker epoch of the previous process, if it shut down cleanly.
    pub(crate) clean_shutdown_epoch: Option<BrokerEpoch>,
    /// The first failure that stops the node.
    pub(crate) failed: watch::Sender<Option<Failure>>,
}

/// This process, as the controller sees it.
#[derive(Default)]
pub(crate) struct Process {
    /// Random, new with each start; none on a node that is no broker.
    pub(crate) incarnation: Option<u128>,
    /// Why the controller refuses its registration, and what the operator can do.
    pub(crate) refusal: Option<String>,
}

impl<H: Host> Cluster<H> {
    pub(crate) fn new(
        config: Arc<Config>,
        host: H,
        directories: &DataDirectories,
        metadata: Metadata<H>,
        dialer: Dialer<H>,
    ) -> Cluster<H> {
        Cluster {
            controller: ControllerChannel::new(dialer.clone(), metadata.clone(), config.request_timeout),
            current_config: watch::Sender::new(config.clone()),
            state_budget: Arc::new(config.state_budget(&Image::default(), host.memory_bytes_max()).into()),
            config,
            host,
            id: directories.cluster_id.clone(),
            metadata,
            dialer,
            peers: Peers::default(),
            producer_ids: ProducerIds::default(),
            applied: watch::Sender::new(Arc::new(Image::default())),
            partitions_end: Mutex::new(Offset::ZERO),
            broker_epoch: Mutex::new(None),
            process: Mutex::default(),
            registered: Notify::new(),
            clean_shutdown_epoch: directories.clean_shutdown_epoch,
            failed: watch::Sender::new(None),
        }
    }

    pub(crate) fn image(&self) -> Arc<Image> {
        self.applied.borrow().clone()
    }

    /// Makes metadata that the partitions have applied visible to the rest of the node.
    pub(crate) fn publish(&self, image: Arc<Image>) {
        if !image.has_broker_configs_of(&self.image()) {
            self.state_budget.store(self.config.state_budget(&image, self.host.memory_bytes_max()), Ordering::Relaxed);
            let config = self.config.with_dynamic_settings(&image);
            if config != *self.current_config() {
                self.current_config.send_replace(Arc::new(config));
            }
        }
        self.applied.send_replace(image);
    }

    /// The configuration with the dynamic settings of this broker and of the cluster.
    pub(crate) fn current_config(&self) -> Arc<Config> {
        self.current_config.borrow().clone()
    }

    pub(crate) fn watch_config(&self) -> watch::Receiver<Arc<Config>> {
        self.current_config.subscribe()
    }

    /// Sleeps for a duration of the configuration. If that changes meanwhile, the new one applies to this sleep.
    pub(crate) async fn sleep_for(&self, duration: fn(&Config) -> Duration) {
        let (start, mut config) = (self.host.now(), self.current_config.subscribe());
        loop {
            let end = start + duration(&config.borrow_and_update());
            tokio::select! {
                biased;
                () = self.host.sleep_until(end) => return,
                Ok(()) = config.changed() => {}
            }
        }
    }

    /// The error for a topic that `image` lacks: `error`, or a retriable one while the metadata may be out of date.
    pub(crate) fn unknown(&self, image: &Image, error: ErrorCode) -> ErrorCode {
        if self.is_caught_up(image) { error } else { ErrorCode::NotLeaderOrFollower }
    }

    /// True once `image` has everything that was committed when this process registered.
    pub(crate) fn is_caught_up(&self, image: &Image) -> bool {
        !self.config.is_broker || self.is_registered_in(image)
    }

    /// True if `image` has the registration of this process, not that of an earlier one.
    pub(crate) fn is_registered_in(&self, image: &Image) -> bool {
        let own = *self.broker_epoch.lock();
        let known = image.brokers.get(&self.config.node_id).map(|registration| registration.epoch);
        own.is_some() && own == known
    }

    /// True while the partitions of the previous process are being opened.
    pub(crate) fn is_recovering(&self) -> bool {
        self.broker_epoch.lock().is_some() && *self.partitions_end.lock() == Offset::ZERO
    }

    pub(crate) fn is_active_controller(&self) -> bool {
        self.metadata.leader().is_some_and(|(leader, _)| leader == self.config.node_id)
    }

    /// The address of a registered broker on this node's inter-broker listener. The broker's own may be another one,
    /// while a rolling restart changes it.
    pub(crate) fn endpoint(&self, broker: BrokerId) -> Option<Endpoint> {
        let image = self.applied.borrow();
        let registration = image.brokers.get(&broker)?;
        Some(registration.endpoint_by(&self.config.listener_name).unwrap_or(&registration.endpoint).clone())
    }

    /// Stops the node. Only the first failure is kept.
    pub(crate) fn fail(&self, failure: Failure) {
        self.failed.send_if_modified(|failed| {
            let is_first = failed.is_none();
            failed.get_or_insert(failure);
            is_first
        });
    }
}
