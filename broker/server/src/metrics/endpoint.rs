//! Serves `/metrics`, `/health` and `/ready` over plain HTTP on `metrics.listener`.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::future::join;
use host::{Connection, Host, Listener, Reader, Writer, timeout};

use super::catch_up::{self, CatchUp};
use super::request::{self, Page, Request};
use super::{Sources, lag, scrape};
use crate::failure::Failure;
use crate::replication::ReplicaManager;

/// Scrapers and probes connect only every few seconds, so connections beyond this are closed.
const CONNECTIONS_MAX: usize = 32;
/// The time allowed for reading a request and writing its response.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

const PLAIN: &str = "text/plain; charset=utf-8";
const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// Serves requests until the node stops.
pub(crate) async fn serve<H: Host>(sources: Arc<Sources<H>>, listener: H::Listener) {
    let replicas = &sources.services.replicas;
    let catch_up = Arc::new(CatchUp::new(replicas.host.now()));
    join(catch_up.watch(replicas), accept(&sources, &catch_up, listener)).await;
}

async fn accept<H: Host>(sources: &Arc<Sources<H>>, catch_up: &Arc<CatchUp>, listener: H::Listener) {
    let open = Arc::new(AtomicUsize::new(0));
    loop {
        let Ok(connection) = listener.accept().await else {
            sources.services.host.sleep(Duration::from_millis(100)).await;
            continue;
        };
        if CONNECTIONS_MAX <= open.fetch_add(1, Ordering::Relaxed) {
            open.fetch_sub(1, Ordering::Relaxed);
            continue;
        }
        let (sources, catch_up, open) = (sources.clone(), catch_up.clone(), open.clone());
        sources.services.host.clone().spawn_detached(async move {
            // A scraper that hung up is not worth a log line: it will retry.
            let _gone =
                timeout(&sources.services.host, REQUEST_TIMEOUT, serve_connection(&sources, &catch_up, connection))
                    .await;
            open.fetch_sub(1, Ordering::Relaxed);
        });
    }
}

async fn serve_connection<H: Host>(
    sources: &Arc<Sources<H>>,
    catch_up: &CatchUp,
    connection: H::Connection,
) -> std::io::Result<()> {
    let (mut reader, mut writer) = connection.split();
    let mut buffer = BytesMut::new();
    let parsed = loop {
        if let Some(parsed) = request::parse(&buffer) {
            break parsed;
        }
        if reader.read(&mut buffer).await? == 0 {
            return Ok(());
        }
    };
    writer.write(&[Bytes::from(respond(sources, catch_up, &parsed).await)]).await?;
    writer.shutdown().await
}

async fn respond<H: Host>(sources: &Arc<Sources<H>>, catch_up: &CatchUp, parsed: &Request) -> String {
    let plain = |status, body: &str| request::response(status, PLAIN, body, parsed.wants_body);
    let status = |result: Result<String, String>| match result {
        Ok(body) => plain("200 OK", &format!("{body}\n")),
        Err(why) => plain("503 Service Unavailable", &format!("{why}\n")),
    };
    match parsed.page {
        Ok(Page::Metrics) => match scrape::text(sources, lag::collect(&sources.services).await) {
            Ok(text) => request::response("200 OK", OPEN_METRICS, &text, parsed.wants_body),
            Err(error) => plain("500 Internal Server Error", &format!("cannot write the metrics: {error}\n")),
        },
        Ok(Page::Health) => status(health(&sources.services.replicas).map(|()| "ok".into())),
        Ok(Page::Readiness) => status(ready(&sources.services.replicas, catch_up).await),
        Err(refused) => plain(refused.status, refused.remedy),
    }
}

/// The body of `/ready`.
///
/// # Errors
/// What the node waits for.
async fn ready<H: Host>(replicas: &ReplicaManager<H>, catch_up: &CatchUp) -> Result<String, String> {
    health(replicas)?;
    readiness(replicas)?;
    catch_up.check(replicas).await?;
    let count = replicas.failed.damaged_count();
    let damaged = (0 < count).then(|| format!("{count} damaged logs are waiting to be restored from another replica"));
    let offline = catch_up::without_leader(&replicas.cluster.image(), replicas.config.node_id);
    let offline = offline.map(|partitions| format!("there is no leader for {partitions}"));
    let stalled = (0 < replicas.stalled_count()).then(|| "the disk of a log directory is stalled".to_owned());
    let failed = (0 < replicas.directories.offline_count()).then(|| "a log directory is offline".to_owned());
    let count = replicas.notices().len();
    let notices = (0 < count).then(|| format!("{count} repairs, losses or logs are listed by `broker set-aside list`"));
    let remarks: Vec<String> = [damaged, offline, stalled, failed, notices].into_iter().flatten().collect();
    Ok(if remarks.is_empty() { "ok".into() } else { format!("ok, but {}", remarks.join(", and ")) })
}

/// Fails if something happened that only a restart can fix.
fn health<H: Host>(replicas: &ReplicaManager<H>) -> Result<(), String> {
    match &*replicas.cluster.failed.borrow() {
        Some(Failure::Disk(failure)) => Err(format!("a disk failed: {failure}")),
        Some(Failure::Release(failure)) => Err(failure.clone()),
        Some(Failure::Refused(why)) => Err(why.clone()),
        None => Ok(()),
    }
}

/// Whether clients can use the node: it knows its controller and, as a broker, has recovered its partitions, has free
/// space, and is registered and not fenced. Its replicas may still be catching up.
///
/// # Errors
/// What it waits for.
pub(crate) fn readiness<H: Host>(replicas: &ReplicaManager<H>) -> Result<(), String> {
    if replicas.cluster.metadata.leader().is_none() {
        let voters: Vec<_> =
            replicas.cluster.metadata.voters().iter().map(|voter| format!("{}@{}", voter.id, voter.endpoint)).collect();
        return Err(format!(
            "no controller is known: a majority of the voters must be up ({}); if most are permanently lost, see \
             `broker quorum recover`",
            voters.join(", ")
        ));
    }
    if !replicas.config.is_broker {
        return Ok(());
    }
    if let Some(refusal) = replicas.cluster.process.lock().refusal.clone() {
        return Err(refusal);
    }
    if replicas.cluster.is_recovering() {
        return Err("this broker is recovering its partitions".into());
    }
    if replicas.are_all_stalled() {
        return Err("the disks of all log directories are stalled".into());
    }
    if replicas.are_all_hung() {
        return Err("the disks of all log directories have stopped finishing syncs".into());
    }
    if replicas.is_metadata_held_up() {
        return Err("new metadata waits for a disk that does not finish a sync".into());
    }
    if replicas.has_stale_metadata() {
        return Err("the disk of the metadata log is stalled, and this broker may be fenced".into());
    }
    if let Some(space) = replicas.free_space.iter().find(|space| space.is_full()) {
        return Err(format!(
            "the disk of {} is full; writes to it are rejected until space is freed",
            space.directory()
        ));
    }
    let image = replicas.cluster.image();
    let is_fenced = || image.brokers.get(&replicas.config.node_id).is_none_or(|registration| !registration.is_active());
    match replicas.cluster.is_registered_in(&image) {
        false => Err("this broker is not registered yet".into()),
        true if is_fenced() => Err("this broker is fenced or shutting down".into()),
        true => Ok(()),
    }
}
