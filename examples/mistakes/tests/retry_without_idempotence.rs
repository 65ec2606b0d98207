//! A producer retries without idempotence. No invariant is needed: its requests show the duplicate.

use tokio::time::sleep;
use trial::client::{Message, Producer, ProducerConfig};
use trial::{ApplicationResult, Context, Simulation};

use crate::{TICK, Version, scenario};

async fn shop(context: Context, version: Version) -> ApplicationResult {
    let config =
        ProducerConfig { idempotent: version == Version::Corrected, ..ProducerConfig::new(context.client_config()) };
    let producer = Producer::new(context.host().clone(), config);
    while !context.is_workload_over() {
        producer.send(&"orders".into(), None, Message::new(context.random().to_string())).await?;
        sleep(TICK).await;
    }
    Ok(())
}

fn simulation(version: Version) -> Simulation {
    scenario("").application("shop", move |context| shop(context, version))
}

tests!("retry-duplicate");
