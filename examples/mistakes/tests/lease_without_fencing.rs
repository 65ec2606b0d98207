//! A worker writes under a lease of ten seconds. The store does not check that the lease is still the latest.

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, sleep, timeout};
use trial::machine::Disk;
use trial::{ApplicationResult, Context, Simulation};

use crate::{PORT, SECOND, TICK, Version, scenario};

const ACQUIRE: u64 = 0;
const WRITE: u64 = 1;
/// The token of a worker without a lease.
const NONE: u64 = 0;

/// Grants and renews the lease, and emits the token of each write that it accepts. It has a file for each token.
async fn store(context: Context, version: Version) -> ApplicationResult {
    let (listener, disk) = (context.listen(PORT).await?, context.disk());
    let mut latest = disk.list("")?.len() as u64;
    let mut renewed = (latest != NONE).then(Instant::now);
    loop {
        let mut worker = listener.accept().await?;
        let Ok(Ok(request)) = timeout(SECOND, worker.read_u64()).await else { continue };
        let mut token = request >> 1;
        if request & 1 == WRITE {
            if token == latest || version == Version::Mistaken {
                context.emit(token);
            }
        } else if renewed.is_none_or(|renewed| 10 * SECOND < renewed.elapsed()) {
            latest += 1;
            disk.create(&latest.to_string())?;
            disk.sync_directory("").await?;
            (token, renewed) = (latest, Some(Instant::now()));
        } else if token == latest {
            renewed = Some(Instant::now());
        } else {
            token = NONE;
        }
        let _the_worker_asks_again = worker.write_u64(token).await;
    }
}

async fn call(context: &Context, operation: u64, token: u64) -> u64 {
    let request = async {
        let mut store = context.connect("store", PORT).await?;
        store.write_u64(token << 1 | operation).await?;
        store.read_u64().await
    };
    timeout(SECOND, request).await.ok().and_then(Result::ok).unwrap_or(NONE)
}

async fn worker(context: Context) -> ApplicationResult {
    let mut token = NONE;
    while !context.is_workload_over() {
        token = call(&context, ACQUIRE, token).await;
        sleep(TICK).await;
        if token != NONE {
            call(&context, WRITE, token).await;
        }
    }
    Ok(())
}

fn simulation(version: Version) -> Simulation {
    scenario("applications = [{ name = 'worker', count = 2 }]")
        .application("store", move |context| store(context, version))
        .application("worker", worker)
        .invariant("one writer at a time", |run| {
            let is_ordered = run.events::<u64>().is_sorted_by_key(|write| write.event);
            if is_ordered { Ok(()) } else { Err("a worker wrote after its successor".into()) }
        })
}

tests!("after its successor");
