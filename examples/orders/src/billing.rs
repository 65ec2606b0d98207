//! Reads orders in a consumer group, and commits their invoices and offsets in one transaction.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use client::machine::Host;
use client::{
    ClientConfig, ConsumerConfig, GroupConfig, GroupConsumer, Message, ProducerConfig, TransactionalProducer,
};

use crate::{INVOICES, ORDERS, Result};

const GROUP: &str = "billing";
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) async fn run<H: Host>(host: H, kafka: ClientConfig, instance: String, written: Arc<AtomicU64>) -> Result {
    let group = GroupConfig { auto_commit: None, session_timeout: Duration::from_secs(10), ..GroupConfig::new(GROUP) };
    loop {
        // This ends the last transaction of this instance, so the new consumer starts at the right offsets.
        let config = ProducerConfig::new(kafka.clone());
        let mut producer = TransactionalProducer::begin(host.clone(), config, &instance, TRANSACTION_TIMEOUT).await?;
        let config = ConsumerConfig::new(kafka.clone());
        let mut consumer = GroupConsumer::new(host.clone(), config, group.clone(), &[ORDERS.into()]);
        let error = loop {
            match bill(&mut consumer, &mut producer).await {
                Ok(count) => _ = written.fetch_add(count, Ordering::Relaxed),
                Err(error) => break error,
            }
        };
        tracing::warn!(%error, "a transaction failed; continuing from the committed offsets");
        consumer.close().await;
    }
}

/// Returns the number of invoices.
async fn bill<H: Host>(consumer: &mut GroupConsumer<H>, producer: &mut TransactionalProducer<H>) -> Result<u64> {
    let batches = consumer.poll(Duration::from_secs(1)).await?;
    let mut count = 0;
    for order in batches.into_iter().flat_map(|batch| batch.records) {
        let text = [b"invoice for ", order.record.value.as_deref().unwrap_or_default()].concat();
        // `commit` fails if a send has.
        drop(producer.send(&INVOICES.into(), None, Message { key: order.record.key, ..Message::new(text) }));
        count += 1;
    }
    if 0 < count {
        let (member, offsets) = (consumer.member()?, consumer.uncommitted());
        producer.send_offsets(GROUP, &member.member, member.generation, &offsets).await?;
        producer.commit().await?;
        consumer.note_committed(&offsets);
    }
    Ok(count)
}
