//! The limits on new connections: their rate, and their rate and number per address and per listener.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use host::Host;
use model::sorted::SortedMap;
use model::{QuotaKey, Time};
use parking_lot::Mutex;
use protocol::Listeners;
use roles::controller::{
    BrokerSetting, CONNECTION_RATE, CONNECTIONS_PER_IP, CONNECTIONS_PER_IP_OVERRIDES, address_limits,
};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::api::{ListenerScope, Services};
use crate::cluster::Cluster;
use crate::quotas::Quota;

const RATE_WINDOW: Duration = Duration::from_secs(1);

/// Shared by all listeners of a node.
#[derive(Default)]
pub(crate) struct Admission {
    open: Mutex<SortedMap<IpAddr, usize>>,
    window: Mutex<Window>,
}

/// The connections that were accepted since `start`.
#[derive(Default)]
struct Window {
    start: Time,
    accepted: u64,
}

/// Counts a connection for its address until it is dropped.
pub(super) struct Admitted(Option<(Arc<Admission>, IpAddr)>);

impl Admission {
    /// Waits for `max.connection.creation.rate`. `None` if the peer has reached `max.connections.per.ip`.
    pub(super) async fn admit<H: Host>(
        self: &Arc<Self>,
        cluster: &Cluster<H>,
        listener: &ListenerScope,
        peer: &str,
    ) -> Option<Admitted> {
        let Cluster { config, host, .. } = cluster;
        if !listener.serves(Listeners::Broker) {
            return Some(Admitted(None));
        }
        let (image, configured) = (cluster.image(), config.added());
        let dynamic = |setting: &BrokerSetting| setting.dynamic(&image, config.node_id);
        let number = |setting| dynamic(setting).and_then(|value| value.parse::<u64>().ok());
        if !is_only_for_nodes(config, listener) {
            let rate = number(&CONNECTION_RATE).unwrap_or(configured.connection_rate_max);
            wait_for_turn(host, &self.window, rate).await;
        }
        let Ok(address) = peer.parse::<SocketAddr>().map(|peer| peer.ip().to_canonical()) else {
            return Some(Admitted(None));
        };
        let overrides = dynamic(&CONNECTIONS_PER_IP_OVERRIDES).unwrap_or(&configured.connections_per_ip_overrides);
        let own = address_limits(overrides).find(|(known, _)| *known == address).map(|(_, max)| max as u64);
        let max = own.or_else(|| number(&CONNECTIONS_PER_IP)).unwrap_or(configured.connections_per_ip_max);
        let mut open = self.open.lock();
        let count = open.get(&address).copied().unwrap_or(0);
        if max <= count as u64 {
            return None;
        }
        open.insert(address, count + 1);
        Some(Admitted(Some((self.clone(), address))))
    }
}

/// The limits of one listener.
pub(super) struct ListenerLimits {
    slots: Option<Arc<Semaphore>>,
    rate: Option<u64>,
    window: Mutex<Window>,
}

impl ListenerLimits {
    pub(super) fn new(config: &config::Config, listener: &str) -> ListenerLimits {
        ListenerLimits {
            slots: config.listener_connections_max(listener).map(|max| Arc::new(Semaphore::new(max as usize))),
            rate: config.listener_connection_rate_max(listener),
            window: Mutex::default(),
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.slots.as_ref().is_some_and(|slots| slots.available_permits() == 0)
    }

    /// Waits until the listener may serve another connection, which counts until the result is dropped.
    pub(super) async fn admit<H: Host>(&self, host: &H) -> Option<OwnedSemaphorePermit> {
        if let Some(rate) = self.rate {
            wait_for_turn(host, &self.window, rate).await;
        }
        // The semaphore is never closed.
        self.slots.clone()?.acquire_owned().await.ok()
    }
}

async fn wait_for_turn<H: Host>(host: &H, window: &Mutex<Window>, rate: u64) {
    let now = host.now();
    let turn = window.lock().take_turn(now, rate);
    if now < turn {
        host.sleep_until(turn).await;
    }
}

fn is_only_for_nodes(config: &config::Config, listener: &ListenerScope) -> bool {
    let has_client_listener =
        config.more_listeners.iter().any(|other| !config.controller_listener_names.contains(&other.name));
    has_client_listener && *listener.name == *config.listener_name
}

/// Applies the `connection_creation_rate` of the peer's address. As in Kafka, a connection waits for up to a second,
/// and is closed if that is not enough (KIP-612).
pub(super) async fn wait_for_quota<H: Host>(services: &Services<H>, listener: &ListenerScope, peer: &str) -> bool {
    let Services { config, host, cluster, quotas, .. } = services;
    let quota = || {
        let image = cluster.metadata.image_if(|image| !image.security.quotas.is_empty())?;
        let found =
            image.security.connection_quota(&peer.parse::<SocketAddr>().ok()?.ip().to_canonical().to_string())?;
        Some(Quota::new(&config.security, QuotaKey::ConnectionCreationRate, found))
    };
    let Some(quota) = quota().filter(|_| listener.serves(Listeners::Broker)) else { return true };
    let wait = quotas.charge(host.now(), &quota, 1.0);
    let is_admitted = wait <= RATE_WINDOW;
    if !is_admitted {
        quotas.charge(host.now(), &quota, -1.0);
    }
    if !wait.is_zero() {
        host.sleep(wait.min(RATE_WINDOW)).await;
    }
    is_admitted
}

impl Window {
    /// When the next connection may be served.
    fn take_turn(&mut self, now: Time, rate: u64) -> Time {
        let end = self.start + RATE_WINDOW;
        if end <= now || rate <= self.accepted {
            *self = Window { start: now.max(end), accepted: 0 };
        }
        self.accepted += 1;
        self.start
    }
}

impl Drop for Admitted {
    fn drop(&mut self) {
        let Some((admission, address)) = &self.0 else { return };
        let mut open = admission.open.lock();
        if let Some(count @ 2..) = open.remove(address) {
            open.insert(*address, count - 1);
        }
    }
}
