//! Each request reads the next invoice number, writes to Kafka, and counts up. The lock is not held in between.

use std::sync::Arc;

use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::sleep;
use trial::client::{Message, Producer};
use trial::machine::SimHost;
use trial::{ApplicationResult, Context, Simulation};

use crate::{SECOND, Version, scenario};

async fn issue(producer: Arc<Producer<SimHost>>, next: Arc<Mutex<u64>>, version: Version) -> ApplicationResult<u64> {
    let mut guard = next.lock().await;
    let number = *guard;
    if version == Version::Corrected {
        *guard += 1;
    }
    drop(guard);
    producer.send(&"invoices".into(), None, Message::new(number.to_string())).await?;
    if version == Version::Mistaken {
        *next.lock().await += 1;
    }
    Ok(number)
}

async fn service(context: Context, version: Version) -> ApplicationResult {
    let (producer, next) = (Arc::new(context.producer()), Arc::new(Mutex::new(context.random() >> 1)));
    let mut requests = JoinSet::new();
    while !context.is_workload_over() {
        requests.spawn(issue(producer.clone(), next.clone(), version));
        sleep(SECOND).await;
    }
    let mut numbers = requests.join_all().await.into_iter().collect::<ApplicationResult<Vec<u64>>>()?;
    numbers.sort_unstable();
    assert!(numbers.is_sorted_by(|one, next| one < next), "two invoices have the same number");
    Ok(())
}

fn simulation(version: Version) -> Simulation {
    scenario("").application("service", move |context| service(context, version))
}

tests!("the same number");
