//! A broker's session with the controller: registration, heartbeats and controlled shutdown (KIP-631).

use std::sync::Arc;
use std::time::Duration;

use host::{Host, buggify};
use model::{BrokerEpoch, Bug, MetadataVersion, MetadataVersions, Time};
use protocol::messages::broker_registration_request::{Feature, Listener};
use protocol::messages::{
    BrokerHeartbeatRequest, BrokerId as WireBrokerId, BrokerRegistrationRequest, Uuid, directory_uuid, string,
};
use protocol::{ErrorCode, NO_ERROR};
use roles::controller::DirectoryEpochs;
use tokio::sync::watch;

use crate::api::discovery::api_versions::on_the_wire;
use crate::cluster::registered_settings;
use crate::disks::directory_epochs;
use crate::failure::Failure;
use crate::replication::ReplicaManager;

/// BrokerRegistration versions: without log directory ids, with them (KIP-858), and after a clean shutdown (KIP-966).
const REGISTRATION_VERSIONS: [i16; 3] = [1, 2, 3];
/// BrokerHeartbeat versions: without offline log directories, and with them.
const HEARTBEAT_VERSIONS: [i16; 2] = [0, 1];
/// How long to wait before a retry if the controller did not respond or is no longer active.
const BACKOFF: Duration = Duration::from_millis(50);
/// The heartbeat interval while fenced or shutting down, when a start or stop is waiting for the response.
const FAST_HEARTBEAT_INTERVAL: Duration = Duration::from_millis(100);
/// How often a process that is refused as a duplicate tries again, and how often it logs the refusal.
const DUPLICATE_BACKOFF: Duration = Duration::from_millis(250);
const REMINDER_INTERVAL: Duration = Duration::from_secs(10);

/// The broker's state, according to the last heartbeat response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BrokerState {
    Fenced,
    /// Unfenced: it may lead partitions.
    Serving,
    /// Controlled shutdown has moved all its leaderships away.
    MayStop,
}

/// Registers and sends heartbeats until the node stops. `stopping` turns true to request a controlled shutdown.
pub(crate) async fn run<H: Host>(
    replicas: Arc<ReplicaManager<H>>,
    broker_state: watch::Sender<BrokerState>,
    mut stopping: watch::Receiver<bool>,
) {
    let incarnation = (u128::from(replicas.host.entropy()) << 64) | u128::from(replicas.host.entropy());
    replicas.cluster.process.lock().incarnation = Some(incarnation);
    let mut epochs = directory_epochs::read(replicas.host.disk(), &replicas.directories);
    loop {
        let epoch = register(&replicas, incarnation, &epochs).await;
        replicas.cluster.process.lock().refusal = None;
        *replicas.cluster.broker_epoch.lock() = Some(epoch);
        replicas.cluster.registered.notify_one();
        send_heartbeats(&replicas, epoch, &mut epochs, &broker_state, &mut stopping).await;
        replicas.resign();
    }
}

async fn register<H: Host>(replicas: &ReplicaManager<H>, incarnation: u128, epochs: &DirectoryEpochs) -> BrokerEpoch {
    // The first one is that of brokers.
    let listeners = replicas.config.listeners_of_clients().map(|listener| {
        let advertised = listener.advertised();
        Listener::default()
            .with_name(string(&listener.name))
            .with_host(string(&advertised.host))
            .with_port(advertised.port)
    });
    let known = MetadataVersions::up_to(replicas.config.metadata_version_max);
    let feature = Feature::default()
        .with_name(string(MetadataVersion::FEATURE))
        .with_min_supported_version(on_the_wire(known.oldest))
        .with_max_supported_version(on_the_wire(known.newest));
    let directories: Vec<Uuid> =
        replicas.directories.online_ids().into_iter().map(|id| directory_uuid(Some(id))).collect();
    let previous = replicas.cluster.clean_shutdown_epoch;
    let version = REGISTRATION_VERSIONS[if previous.is_some() { 2 } else { usize::from(!directories.is_empty()) }];
    let mut request = BrokerRegistrationRequest::default()
        .with_broker_id(WireBrokerId(replicas.config.node_id.0))
        .with_cluster_id(string(&replicas.cluster.id.0))
        .with_incarnation_id(Uuid::from_u128(incarnation))
        .with_listeners(listeners.collect())
        .with_features(vec![feature])
        .with_rack(replicas.config.rack.as_deref().map(string))
        .with_log_dirs(directories)
        .with_previous_broker_epoch(previous.map_or(-1, |epoch| epoch.0))
        .with_unknown_tagged_fields(directory_epochs::to_tagged_fields(epochs));
    registered_settings::attach(&replicas.config, &mut request);
    let mut reminded: Option<Time> = None;
    loop {
        match replicas.cluster.controller.call(version, &request).await {
            Ok(response) if response.error_code == NO_ERROR => return BrokerEpoch(response.broker_epoch),
            Ok(response) if response.error_code == ErrorCode::UnsupportedVersion.code() => {
                replicas.cluster.fail(Failure::Release(format!(
                    "the controller refused the registration: this broker supports metadata.version {known}, and the \
                     cluster uses a different one; run a newer release here"
                )));
                std::future::pending().await
            }
            Ok(response) if response.error_code == ErrorCode::DuplicateBrokerRegistration.code() => {
                let refusal = duplicate_message(replicas);
                if reminded.is_none_or(|at| REMINDER_INTERVAL <= replicas.host.now().since(at)) {
                    reminded = Some(replicas.host.now());
                    tracing::error!("{refusal}");
                }
                replicas.cluster.process.lock().refusal = Some(refusal);
                replicas.host.sleep(DUPLICATE_BACKOFF).await;
                continue;
            }
            Ok(response) => {
                let error = ErrorCode::try_from_code(response.error_code);
                tracing::debug!(?error, "the controller refused the registration; will retry");
                replicas.cluster.controller.disconnect().await;
            }
            Err(error) => tracing::debug!(%error, "cannot register with the controller; will retry"),
        }
        replicas.host.sleep(BACKOFF).await;
    }
}

fn duplicate_message<H: Host>(replicas: &ReplicaManager<H>) -> String {
    let id = replicas.config.node_id;
    let place = replicas.cluster.endpoint(id).map(|endpoint| format!(" at {endpoint}")).unwrap_or_default();
    format!(
        "the controller refused the registration (DUPLICATE_BROKER_REGISTRATION): another process with node.id {id} is \
         registered{place}. If that broker is running, stop this process and give it its own node.id and empty \
         log.dirs. If it has stopped, this process registers when its session expires (broker.session.timeout.ms)"
    )
}

/// Returns when the registration is not the current one any more.
async fn send_heartbeats<H: Host>(
    replicas: &ReplicaManager<H>,
    epoch: BrokerEpoch,
    epochs: &mut DirectoryEpochs,
    broker_state: &watch::Sender<BrokerState>,
    stopping: &mut watch::Receiver<bool>,
) {
    let mut failures = replicas.directories.changes();
    // The controller must see the old directory epochs before they are replaced, and the new before this broker leads.
    let mut has_written_epochs = false;
    loop {
        // A broker that can serve no partition, or apply no metadata, lets its session expire: other replicas take
        // over.
        while replicas.are_all_stalled() || replicas.is_metadata_held_up() {
            replicas.host.sleep(FAST_HEARTBEAT_INTERVAL).await;
        }
        let wants_to_stop = *stopping.borrow_and_update();
        failures.mark_unchanged();
        let is_silent = replicas.host.planted().has(Bug::OfflineDirectoryKeepsLeading);
        let lost = if is_silent { Vec::new() } else { replicas.directories.offline_ids() };
        let lost: Vec<Uuid> = lost.into_iter().map(|id| directory_uuid(Some(id))).collect();
        let version = HEARTBEAT_VERSIONS[usize::from(!lost.is_empty())];
        let request = BrokerHeartbeatRequest::default()
            .with_broker_id(WireBrokerId(replicas.config.node_id.0))
            .with_broker_epoch(epoch.0)
            .with_current_metadata_offset(replicas.cluster.partitions_end.lock().0)
            // The broker stays fenced until the controller knows which replicas are missing.
            .with_want_fence(
                !has_written_epochs
                    || !replicas.directories.missing().is_empty()
                    || !replicas.failed.unreported().is_empty(),
            )
            .with_want_shut_down(wants_to_stop)
            .with_offline_log_dirs(lost)
            .with_unknown_tagged_fields(directory_epochs::to_tagged_fields(epochs));
        let mut interval = BACKOFF;
        match replicas.cluster.controller.call(version, &request).await {
            Ok(response) => match ErrorCode::try_from_code(response.error_code) {
                None => {
                    let now = if response.should_shut_down {
                        BrokerState::MayStop
                    } else if response.is_fenced {
                        BrokerState::Fenced
                    } else {
                        BrokerState::Serving
                    };
                    broker_state.send_replace(now);
                    if !response.is_fenced {
                        replicas.confirm_session();
                    }
                    let is_settled = now == BrokerState::Serving && !wants_to_stop;
                    interval =
                        if is_settled { replicas.config.broker_heartbeat_interval } else { FAST_HEARTBEAT_INTERVAL };
                    // A controller that has lost its metadata gives out low epochs, with which the directories would
                    // later look rolled back. This node accepts no metadata from such a controller.
                    let is_lower = epochs.iter().any(|(_, found)| epoch < *found);
                    let is_trusted = !is_lower || replicas.cluster.is_registered_in(&replicas.cluster.image());
                    if !has_written_epochs && is_trusted {
                        let began = replicas.host.now();
                        let fail = |directory, why: &str| replicas.fail_directory(directory, why);
                        directory_epochs::write(replicas.host.disk(), &replicas.directories, epoch, epochs, fail).await;
                        has_written_epochs = true;
                        interval = interval.saturating_sub(replicas.host.now().since(began));
                    }
                }
                Some(ErrorCode::StaleBrokerEpoch | ErrorCode::BrokerIdNotRegistered) => {
                    model::reached!("a broker learned that its registration is void");
                    return;
                }
                Some(error) => {
                    tracing::debug!(?error, "the controller refused the heartbeat");
                    replicas.cluster.controller.disconnect().await;
                }
            },
            Err(error) => tracing::debug!(%error, "cannot send a heartbeat"),
        }
        if buggify!(replicas.host, "a heartbeat was sent late") {
            interval *= 3;
        }
        tokio::select! {
            biased;
            changed = stopping.changed(), if !wants_to_stop => if changed.is_err() { return },
            changed = failures.changed() => if changed.is_err() { return },
            () = replicas.host.sleep(interval) => {}
        }
    }
}
