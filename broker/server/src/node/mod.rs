//! One node: opens its directories and listeners, builds its parts, runs their tasks, and shuts them down.

mod lifecycle;
mod startup;

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use config::Config;
use host::{Host, Listener as _, Task, buggify, spawn, timeout};
use model::{Bug, Endpoint, Event};
use roles::controller::Image;
use roles::group::Name;
use thiserror::Error;
use tokio::sync::watch;

use self::lifecycle::BrokerState;
use crate::api::{ListenerScope, Services};
use crate::authentication::{Authentication, certificates, jwks};
use crate::cluster::dialer::Dialer;
use crate::cluster::metadata::{self, Metadata};
use crate::cluster::{Cluster, discovery, failure_detection, own_voter};
use crate::coordinator::{self, Coordinators};
use crate::counters::Counters;
use crate::disks::data_directory::{self, DataDirectories, DataDirectoryError};
use crate::failure::Failure;
use crate::memory::Memory;
use crate::network::admission::Admission;
use crate::network::limits::{self, Connections};
use crate::network::listener;
use crate::replication::producer_expiry::ProducerExpiry;
use crate::replication::{
    ReplicaManager, background, batch_repair, checkpoints, cleaner, directory_assignments, directory_watch,
    failed_replicas, fetcher, high_watermarks, journal, moves, removed_logs, retention, scanner, tiering,
};
use crate::{LATE, metrics};

/// How soon partitions that could not be opened or deleted are retried.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
/// A log that could not be opened is retried sooner at first, because its leader waits for it. The pause then doubles.
const OPEN_BACKOFF_MIN: Duration = Duration::from_millis(50);

/// Why a node did not start, or did not go on.
#[derive(Debug, Error)]
pub enum StartError {
    #[error(transparent)]
    DataDirectory(#[from] DataDirectoryError),
    #[error("cannot listen at {endpoint}: {}", explain(.source))]
    Listen { endpoint: Endpoint, source: std::io::Error },
    #[error("cannot open the metadata log: {0}")]
    Metadata(String),
    #[error("a disk failed, and recent writes to it may be lost: {0}")]
    Storage(String),
    #[error("this release is too old for the cluster: {0}")]
    Release(String),
    /// Going on could lose data. The message names the way out.
    #[error("{0}")]
    Refused(String),
}

fn explain(error: &std::io::Error) -> String {
    match error.kind() {
        std::io::ErrorKind::AddrInUse => {
            "the address is already in use; stop the process that listens there, or choose another port".into()
        }
        std::io::ErrorKind::AddrNotAvailable => "the address does not belong to this machine".into(),
        std::io::ErrorKind::PermissionDenied => "permission denied; choose a port above 1023".into(),
        _ => error.to_string(),
    }
}

/// What a node has taken before it does anything.
struct Opened<H: Host> {
    directories: DataDirectories,
    /// In the order of [`Config::listeners`].
    listeners: Vec<H::Listener>,
    metrics_listener: Option<H::Listener>,
    metadata: Metadata<H>,
}

/// Runs one node until `stop` resolves, which it may at any time, and then shuts down cleanly, moving leaderships away
/// first. `ready` is called once, when clients can write.
///
/// # Errors
/// If the node cannot start, or a disk failed for good.
pub async fn run<H: Host>(
    mut config: Config,
    host: H,
    stop: impl Future<Output = ()> + Send,
    ready: impl FnOnce(&Endpoint) + Send,
) -> Result<(), StartError> {
    let mut stop = pin!(stop);
    config.topic_defaults.set_broker(config.node_id);
    let authentication = Arc::new(Box::pin(Authentication::load(&config, &host)).await.map_err(StartError::Refused)?);
    authentication.warn_of_open_listeners(&config);
    let tiering = &config.added().tiering;
    let objects = (tiering.is_enabled && config.is_broker).then(|| host.open_store(&tiering.store));
    let objects = objects.transpose().map_err(StartError::Refused)?;
    let dialer = Dialer::new(host.clone(), config.node_id, &authentication);
    let Opened { directories, listeners, metrics_listener, metadata } = tokio::select! {
        biased;
        () = &mut stop => {
            model::reached!("a node was stopped before it had opened its metadata");
            return Ok(());
        }
        opened = open(&mut config, &host, dialer.clone(), &authentication) => opened?,
    };
    let config = Arc::new(config);
    let counters = Arc::new(Counters::default());
    let memory = Arc::new(Memory::new(config.memory_bytes_max, host.planted()));
    let cluster = Arc::new(Cluster::new(config.clone(), host.clone(), &directories, metadata, dialer));
    let (to_background, background_tasks) = background::Queues::new(directories.logs.len());
    let internal_topics = coordinator::KINDS.iter().map(|kind| kind.topic).collect();
    let replicas = Arc::new(ReplicaManager::new(
        cluster.clone(),
        &directories,
        counters.clone(),
        internal_topics,
        to_background,
        objects,
    ));
    let coordinators = Arc::new(Coordinators::new(replicas.clone()));
    let services = Arc::new(Services::new(
        replicas.clone(),
        coordinators.clone(),
        authentication.clone(),
        memory.clone(),
        counters,
    ));
    let connections = Arc::new(Connections::new(config.connections_max, config.connection_idle_max));

    for (_, directory, _) in replicas.directories.each().filter(|(_, _, failure)| failure.is_some()) {
        host.witness(Event::LogDirectoryFailed { directory: directory.into(), replicas: Vec::new() });
    }
    let mut tasks: Vec<Task> = Vec::new();
    if !authentication.certificates.is_empty() {
        refresh_certificates(&cluster, &authentication);
        tasks.push(spawn(&host, renew_certificates(cluster.clone(), authentication.clone())));
    }
    let admission = Arc::new(Admission::default());
    for ((configured, bound), own) in config.listeners().zip(listeners).zip(&authentication.listeners) {
        let scope = ListenerScope::new(&config, &configured);
        let accept =
            listener::accept(services.clone(), connections.clone(), admission.clone(), (scope, own.clone()), bound);
        tasks.push(spawn(&host, accept));
        for (mechanism, keys) in own.mechanisms.iter().filter(|(mechanism, _)| jwks::url(mechanism).is_some()) {
            tasks.push(spawn(&host, jwks::keep_up_to_date(host.clone(), mechanism.clone(), keys.clone())));
        }
    }
    tasks.push(spawn(&host, limits::close_inactive(host.clone(), connections.clone(), memory.clone())));
    if let Some(listener) = metrics_listener {
        tasks.push(spawn(&host, metrics::serve(Arc::new(metrics::Sources { services, connections }), listener)));
    }
    tasks.push(spawn(&host, apply_metadata(replicas.clone(), coordinators.clone())));
    tasks.push(spawn(&host, failure_detection::run(cluster.clone())));
    let (readiness, mut is_ready) = watch::channel(false);
    tasks.push(spawn(&host, startup::until_ready(replicas.clone(), readiness)));
    for directory in 0..replicas.free_space.len() {
        tasks.push(spawn(&host, retention::watch_free_space(replicas.clone(), directory)));
        tasks.push(spawn(&host, directory_watch::run(replicas.clone(), directory)));
    }
    let (broker_state, mut broker_state_seen) = watch::channel(BrokerState::Fenced);
    let (stopping, wants_to_stop) = watch::channel(false);
    let producer_expiry = Arc::new(ProducerExpiry::new(replicas.clone(), memory.clone()));
    if config.is_broker {
        tasks.push(spawn(&host, coordinator::share::lost_state::run(coordinators.clone())));
        for queue in background_tasks {
            let coordinators = coordinators.clone();
            let on_leadership_change = move |partition| coordinators.on_leadership_change(partition);
            tasks.push(spawn(&host, background::run(replicas.clone(), queue, on_leadership_change)));
        }
        for directory in replicas.directories.online() {
            tasks.push(spawn(&host, journal::run(replicas.clone(), directory)));
            tasks.push(spawn(&host, checkpoints::run(replicas.clone(), directory)));
            tasks.push(spawn(&host, scanner::run(replicas.clone(), directory)));
        }
        tasks.push(spawn(&host, background::tick(replicas.clone(), memory)));
        tasks.push(spawn(&host, producer_expiry.clone().run()));
        tasks.push(spawn(&host, retention::run(replicas.clone())));
        tasks.push(spawn(&host, tiering::run(replicas.clone())));
        tasks.push(spawn(&host, cleaner::run(replicas.clone())));
        tasks.push(spawn(&host, high_watermarks::run(replicas.clone())));
        tasks.push(spawn(&host, fetcher::run(replicas.clone())));
        tasks.push(spawn(&host, failed_replicas::leave_in_sync_sets(replicas.clone())));
        tasks.push(spawn(&host, batch_repair::run(replicas.clone())));
        tasks.push(spawn(&host, removed_logs::run(replicas.clone())));
        tasks.push(spawn(&host, lifecycle::run(replicas.clone(), broker_state, wants_to_stop)));
        if 1 < config.log_directories.len() {
            tasks.push(spawn(&host, moves::run(replicas.clone())));
        }
        if replicas.directories.have_ids() {
            tasks.push(spawn(&host, directory_assignments::run(replicas.clone())));
        }
    }

    let mut failed = cluster.failed.subscribe();
    let mut metadata_failed = cluster.metadata.failed();
    let end = async {
        let is_ready = tokio::select! {
            biased;
            () = &mut stop => false,
            Ok(_) = is_ready.wait_for(|is_ready| *is_ready) => true,
        };
        if is_ready {
            ready(config.advertised());
            stop.await;
        } else {
            model::reached!("a node was stopped before it was ready");
        }
        stopping.send_replace(true);
        // A broker that never registered leads nothing.
        if cluster.broker_epoch.lock().is_some() {
            let may_stop = async {
                tokio::select! {
                    biased;
                    _ = broker_state_seen.wait_for(|broker_state| *broker_state == BrokerState::MayStop) => {}
                    () = failure_detection::until_no_majority_is_left(&cluster) => {}
                }
            };
            let _ = timeout(&host, config.controlled_shutdown_wait_max, may_stop).await;
        }
        cluster.metadata.resign().await;
    };
    let failure = tokio::select! {
        biased;
        Ok(failure) = failed.wait_for(Option::is_some) => failure.clone(),
        Ok(failure) = metadata_failed.wait_for(Option::is_some) => failure.clone(),
        never = own_voter::keep_up_to_date(&cluster, directories.metadata_id) => match never {},
        () = end => None,
    };
    if failure.is_none() && cluster.is_recovering() {
        // To wait for the end of its recovery would take as long as that: it leaves its logs as a crash does.
        model::reached!("a broker was stopped while it recovered its partitions");
        drop(tasks);
        coordinators.stop();
        cluster.metadata.close().await;
        return Ok(());
    }
    for task in tasks {
        task.end().await;
    }
    coordinators.stop();
    match failure {
        Some(Failure::Disk(failure)) => Err(StartError::Storage(failure)),
        Some(Failure::Release(failure)) => Err(StartError::Release(failure)),
        Some(Failure::Refused(failure)) => Err(StartError::Refused(failure)),
        None => {
            let metadata_is_safe = cluster.metadata.close().await;
            producer_expiry.check().await;
            replicas.close(metadata_is_safe).await;
            high_watermarks::write_last(&replicas).await;
            Ok(())
        }
    }
}

async fn open<H: Host>(
    config: &mut Config,
    host: &H,
    dialer: Dialer<H>,
    authentication: &Authentication,
) -> Result<Opened<H>, StartError> {
    discovery::find_voters(config, host, &dialer).await.map_err(StartError::Refused)?;
    let directories = data_directory::open(config, host).await?;
    let listener = listen(host, &config.listener).await?;
    let mut others = Vec::new();
    for listener in &mut config.more_listeners {
        let bound = listen(host, &listener.endpoint).await?;
        let port = bound.endpoint().port;
        for endpoint in std::iter::once(&mut listener.endpoint).chain(&mut listener.advertised) {
            endpoint.port = if endpoint.port == 0 { port } else { endpoint.port };
        }
        others.push(bound);
    }
    let metrics_listener = match &config.metrics_listener {
        Some(endpoint) => Some(listen(host, endpoint).await?),
        None => None,
    };
    take_free_port(config, listener.endpoint());
    let metadata = metadata::open(config, &directories, host, dialer, authentication.initial_users.clone())
        .await
        .map_err(|error| {
            if error.is_refusal() {
                StartError::Refused(error.to_string())
            } else {
                StartError::Metadata(error.to_string())
            }
        })?;
    let listeners = std::iter::once(listener).chain(others).collect();
    Ok(Opened { directories, listeners, metrics_listener, metadata })
}

async fn listen<H: Host>(host: &H, endpoint: &Endpoint) -> Result<H::Listener, StartError> {
    host.listen(endpoint).await.map_err(|source| StartError::Listen { endpoint: endpoint.clone(), source })
}

/// Replaces port 0, which means any free port, with the bound one in the addresses that are advertised.
fn take_free_port(config: &mut Config, bound: Endpoint) {
    for endpoint in std::iter::once(&mut config.listener)
        .chain(&mut config.advertised)
        .chain(config.voters.iter_mut().filter(|voter| voter.id == config.node_id).map(|voter| &mut voter.endpoint))
    {
        if endpoint.port == 0 {
            endpoint.port = bound.port;
        }
    }
}

async fn renew_certificates<H: Host>(cluster: Arc<Cluster<H>>, authentication: Arc<Authentication>) {
    let mut config = cluster.watch_config();
    loop {
        let is_current = *authentication.certificates.is_current.borrow();
        tokio::select! {
            biased;
            () = cluster.metadata.until_current(), if !is_current => {}
            _ = timeout(&cluster.host, certificates::CHECK_INTERVAL, config.changed()) => {}
        }
        refresh_certificates(&cluster, &authentication);
    }
}

fn refresh_certificates<H: Host>(cluster: &Cluster<H>, Authentication { certificates, .. }: &Authentication) {
    let is_current = cluster.metadata.is_current();
    certificates.refresh(&cluster.config.with_dynamic_settings(&cluster.metadata.newest_known()), &cluster.host);
    certificates.is_current.send_replace(is_current);
}

/// Applies committed metadata to this node's partitions, and then publishes it to the rest of the node.
///
/// Partitions hear nothing from before this process registered: until then metadata may still name it leader of an
/// epoch in which it has written, and lost with its page cache, other records at the same offsets.
async fn apply_metadata<H: Host>(replicas: Arc<ReplicaManager<H>>, coordinators: Arc<Coordinators<H>>) {
    let ReplicaManager { config, host, cluster, .. } = &*replicas;
    let mut images = cluster.metadata.images();
    let (mut applied, mut open_backoff) = (Arc::new(Image::default()), None);
    loop {
        let image = images.borrow_and_update().clone();
        let is_registered = cluster.is_registered_in(&image);
        if is_registered {
            cluster.metadata.set_current();
        }
        let may_lead = is_registered || host.planted().has(Bug::ResumeOldEpoch);
        if config.is_broker && may_lead {
            if buggify!(replicas.host, "metadata came late to partitions", 0.1) {
                host.sleep(LATE).await;
            }
            let deleted = applied.topics.values().filter(|topic| !image.topics.contains_key(&topic.id));
            let deleted: Vec<Name> = deleted.map(|topic| topic.name.as_str().into()).collect();
            if !deleted.is_empty() {
                coordinators.on_topics_deleted(&deleted);
            }
            replicas.apply(&applied, &image).await;
            applied = image.clone();
            *cluster.partitions_end.lock() = image.end;
        } else if cluster.is_registered_in(&applied) {
            replicas.resign();
        }
        let has_new_level = image.metadata_version() != cluster.image().metadata_version();
        cluster.publish(image);
        if has_new_level {
            coordinators.on_level_changed();
        }
        open_backoff = replicas.has_unopened().then(|| open_backoff.unwrap_or(OPEN_BACKOFF_MIN));
        tokio::select! {
            biased;
            changed = images.changed() => if changed.is_err() { return },
            // The registration may have reached the metadata before its response reached this node.
            () = cluster.registered.notified() => {}
            () = replicas.failed.needs_repair.notified() => {}
            () = host.sleep(open_backoff.unwrap_or(RETRY_INTERVAL)), if replicas.has_unfinished() => {
                open_backoff = open_backoff.map(|backoff| RETRY_INTERVAL.min(backoff * 2));
            }
        }
    }
}
