//! Tests of the sender's batching and timers.

#![allow(clippy::unwrap_used, reason = "what does not hold here fails the test, as it should")]

use std::time::Duration;

use host::real::RealHost;
use protocol::records::Compression;

use super::*;
use crate::ClientConfig;

#[tokio::test]
async fn a_record_without_a_key_that_does_not_fit_goes_to_the_next_partition() {
    let host = RealHost::new(std::env::temp_dir().join("client-sender")).unwrap();
    let config = ProducerConfig { batch_bytes: 35, ..ProducerConfig::new(ClientConfig::new(Vec::new())) };
    let mut sender = Sender::new(Cluster::new(host.clone(), config.client.clone()), config, None, Arc::default());
    sender.sticky.insert("orders".into(), 0);
    for _ in 0..8 {
        let (topic, record, reply) = ("orders".into(), Record::default(), oneshot::channel().0.into());
        sender.place_among(Submitted { topic, partition: None, record, size: 10, deadline: host.now(), reply }, 4);
    }
    let batches = sender.queues.iter().map(|(_, _, queue)| {
        (queue.ready.iter().map(Batch::record_count).collect(), queue.open.as_ref().map(|open| open.size))
    });
    assert_eq!(batches.collect::<Vec<_>>(), [(vec![3], None), (vec![3], None), (vec![], Some(20))]);
}

#[tokio::test]
async fn a_retry_that_falls_due_while_the_sender_works_gets_a_timer() {
    let host = RealHost::new(std::env::temp_dir().join("client-sender")).unwrap();
    let config = ProducerConfig::new(ClientConfig::new(Vec::new()));
    let mut sender = Sender::new(Cluster::new(host.clone(), config.client.clone()), config, None, Arc::default());
    let (began, orders) = (host.now(), TopicPartition::new("orders", 0));
    let mut open = OpenBatch::new(began, began + Duration::from_secs(120));
    open.push(Record::default(), 10, oneshot::channel().0.into());
    let retry_at = began + Duration::from_millis(1);
    let queue = sender.queues.of(&orders);
    queue.ready.push_back(open.close(orders, 0, Compression::None));
    queue.retry_at = retry_at;

    host.sleep_until(retry_at).await;
    assert_eq!(sender.advance(began), Some(retry_at));
}
