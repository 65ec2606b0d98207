//! A billing service stores each order in an outbox on its disk, confirms it, and publishes it later.
//!
//! One version confirms an order before the outbox is synced. It survives every crash, and loses the order only if the
//! power fails between those two steps.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use trial::client::Message;
use trial::machine::Disk;
use trial::{ApplicationResult, Context, Explore, FailedRun, Observed, Simulation, StepFault};

const PORT: u16 = 8080;
/// A directory with an empty file for each order.
const OUTBOX: &str = "outbox";
const PAUSE: Duration = Duration::from_millis(300);
const TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone, Copy)]
enum Confirm {
    BeforeSync,
    AfterSync,
}

async fn billing(context: Context, confirm: Confirm) -> ApplicationResult {
    context.disk().create_directory(OUTBOX)?;
    context.disk().sync_directory("").await?;
    tokio::try_join!(take_orders(&context, confirm), publish(&context))?;
    Ok(())
}

async fn take_orders(context: &Context, confirm: Confirm) -> ApplicationResult {
    let (listener, disk) = (context.listen(PORT).await?, context.disk());
    loop {
        let mut shop = listener.accept().await?;
        let Ok(Ok(order)) = context.timeout(TIMEOUT, shop.read_u32()).await else { continue };
        disk.create(&format!("{OUTBOX}/{order}"))?;
        match confirm {
            Confirm::BeforeSync => {
                shop.write_u32(order).await?;
                disk.sync_directory(OUTBOX).await?;
            }
            Confirm::AfterSync => {
                disk.sync_directory(OUTBOX).await?;
                shop.write_u32(order).await?;
            }
        }
    }
}

async fn publish(context: &Context) -> ApplicationResult {
    let (producer, topic) = (context.producer(), "invoices".into());
    loop {
        context.sleep(PAUSE).await;
        for order in context.disk().list(OUTBOX)? {
            producer.send(&topic, None, Message::new(order.clone())).await?;
            context.disk().remove(&format!("{OUTBOX}/{order}"))?;
        }
    }
}

/// The shop has been told that this order is safe.
#[derive(Serialize, Deserialize)]
struct Confirmed(u32);

/// Continues after the workload until an order is confirmed, so every run shows that billing has recovered.
async fn shop(context: Context) -> ApplicationResult {
    loop {
        context.sleep(PAUSE).await;
        let request = async {
            let mut billing = context.connect("billing", PORT).await?;
            billing.write_u32(context.random() as u32).await?;
            billing.read_u32().await
        };
        if let Ok(Ok(order)) = context.timeout(TIMEOUT, request).await {
            context.emit(Confirmed(order));
            if context.is_workload_over() {
                return Ok(());
            }
        }
    }
}

fn confirmed_orders_are_published(run: &Observed) -> Result<(), String> {
    let published: Vec<_> = run.records("invoices").filter_map(|(_, stored)| stored.record.value.as_ref()).collect();
    let confirmed: Vec<String> = run.events::<Confirmed>().map(|emitted| emitted.event.0.to_string()).collect();
    match confirmed.iter().find(|order| !published.iter().any(|value| value == order)) {
        Some(order) => Err(format!("order {order} was confirmed, but is not in invoices")),
        None if confirmed.is_empty() => Err("no order was confirmed".into()),
        None => Ok(()),
    }
}

fn simulation(confirm: Confirm) -> Simulation {
    Simulation::from_file("scenarios/outbox.toml")
        .application("billing", move |context| billing(context, confirm))
        .application("shop", shop)
        .invariant("confirmed orders are published", confirmed_orders_are_published)
}

#[test]
fn the_service_survives_a_fault_at_every_step() -> Result<(), FailedRun> {
    simulation(Confirm::AfterSync).explore(1).map(|runs| println!("{runs} runs"))
}

/// For more seeds: `TRIAL_SEEDS=200 cargo test`.
#[test]
fn the_service_survives_random_faults() -> Result<(), FailedRun> {
    simulation(Confirm::AfterSync).fuzz(1..=20)
}

#[test]
fn confirming_before_the_sync_loses_an_order_only_to_a_power_loss() {
    let mistaken = simulation(Confirm::BeforeSync);
    mistaken.explore_with(1, Explore::default().faults(&[StepFault::Crash])).unwrap();

    let failed = mistaken.explore(1).unwrap_err();
    println!("{failed}");
    assert!(failed.to_string().contains("was confirmed, but is not in invoices"));
    assert!(failed.forks()[0].ends_with("power loss"));

    let again = mistaken.replay(1, &failed.forks()).unwrap_err();
    assert_eq!(again.finished().run.digest, failed.finished().run.digest);
}
