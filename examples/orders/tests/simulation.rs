//! Two instances of the service, a shop and three brokers, under random faults.

use std::collections::BTreeSet;
use std::time::Duration;

use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::time::{sleep, timeout};
use trial::{ApplicationResult, Context, FailedRun, Observed, Simulation};

const PORT: u16 = 8080;

async fn service(context: Context) -> ApplicationResult {
    let listener = context.listen(PORT).await?;
    let kafka = orders::kafka_config(context.bootstrap());
    orders::serve(context.host().clone(), kafka, context.name().into(), || listener.accept()).await
}

/// Emits the id of each confirmed order. It ends with one, which shows that the service has recovered.
async fn shop(context: Context) -> ApplicationResult {
    loop {
        sleep(Duration::from_millis(300)).await;
        let id = context.random().to_string();
        if let Ok(Ok(StatusCode::CREATED)) = timeout(Duration::from_secs(5), post(&context, &id)).await {
            context.emit(id);
            if context.is_workload_over() {
                return Ok(());
            }
        }
    }
}

async fn post(context: &Context, id: &str) -> ApplicationResult<StatusCode> {
    let stream = context.connect(&format!("orders.{}", 1 + context.random() % 2), PORT).await?;
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    Ok(sender.send_request(Request::post(format!("/orders/{id}")).body("a book".to_owned())?).await?.status())
}

fn confirmed_orders_are_stored(run: &Observed) -> Result<(), String> {
    let stored: BTreeSet<_> = run.records("orders").filter_map(|(_, stored)| stored.record.key.as_deref()).collect();
    run.events::<String>().next().ok_or("no order was confirmed")?;
    let lost = run.events::<String>().find(|confirmed| !stored.contains(confirmed.event.as_bytes()));
    lost.map_or(Ok(()), |lost| Err(format!("order {} is lost", lost.event)))
}

#[test]
fn each_confirmed_order_gets_one_invoice() -> Result<(), FailedRun> {
    Simulation::from_file("scenarios/orders.toml")
        .application("orders", service)
        .application("shop", shop)
        .invariant("confirmed orders are stored", confirmed_orders_are_stored)
        .pipeline("orders -> invoices: exactly-once")
        .fuzz(1..=10)
}
