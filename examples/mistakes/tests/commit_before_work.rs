//! A consumer commits its offsets before it has written the results. The declared pipeline is the only check.

use tokio::time::sleep;
use trial::client::{ConsumerConfig, GroupConfig, GroupConsumer, Message};
use trial::{ApplicationResult, Context, Simulation};

use crate::{SECOND, TICK, Version, scenario};

async fn billing(context: Context, version: Version) -> ApplicationResult {
    let (producer, config) = (context.producer(), ConsumerConfig::new(context.client_config()));
    let group = GroupConfig { auto_commit: None, ..GroupConfig::new("billing") };
    let mut consumer = GroupConsumer::new(context.host().clone(), config, group, &["orders".into()]);
    loop {
        let Ok(batches) = consumer.poll(SECOND).await else { continue };
        if version == Version::Mistaken {
            let _the_next_commit_covers_it = consumer.commit().await;
        }
        sleep(TICK).await;
        for order in batches.into_iter().flat_map(|batch| batch.records) {
            producer
                .send(&"invoices".into(), None, Message { value: order.record.value, ..Message::default() })
                .await?;
        }
        let _the_next_commit_covers_it = consumer.commit().await;
    }
}

fn simulation(version: Version) -> Simulation {
    scenario("producers = [{ topic = 'orders', rate = '3/s', idempotent = true }]")
        .application("billing", move |context| billing(context, version))
        .pipeline("orders -> invoices: at-least-once by value")
}

tests!("missing-output");
