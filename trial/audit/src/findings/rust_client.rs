//! The fixes name Kafka's settings. These are the counterparts in the crate `client`, for `trial::Simulation`.

use super::Finding;

/// A phrase of a fix, and what it means for that client.
const TERMS: &[(&str, &str)] = &[
    ("acks=all", "`ProducerConfig::acks = Acks::All`"),
    ("retries on", "`ProducerConfig::retries = true`"),
    ("enable.idempotence", "`ProducerConfig::idempotent = true`"),
    ("max.in.flight", "`ProducerConfig::in_flight_per_partition_max = 1`"),
    ("delivery.timeout.ms", "`ProducerConfig::delivery_timeout`"),
    ("check the result", "await the future of each `send`"),
    ("check its result", "await the future of each `send`"),
    ("flush the", "`Producer::flush`"),
    ("enable.auto.commit", "`GroupConfig::auto_commit = None`"),
    ("offsets in one transaction", "`TransactionalProducer::send_offsets`"),
    ("offsets to the transaction", "`TransactionalProducer::send_offsets`"),
    ("transactional.id", "the id in `TransactionalProducer::begin`"),
    ("group metadata", "`GroupConsumer::member`"),
    ("seek back", "`GroupConsumer::rewind`"),
    ("revoked", "`GroupConsumer::take_changes` reports revoked and lost partitions"),
    (" auto.offset.reset", "`ConsumerConfig::out_of_range = OutOfRange::Earliest`"),
    ("isolation.level", "`ConsumerConfig::isolation = Isolation::ReadCommitted`"),
    ("share.acknowledgement.mode", "`ShareConsumer::acknowledge`"),
    ("keeps polling", "`drain` under [[applications]] gives it more time"),
];

impl Finding {
    /// What its [`fix`](Self::fix) means for an application that uses the crate `client`.
    pub fn fix_in_rust(&self) -> Vec<&'static str> {
        TERMS.iter().filter(|(phrase, _)| self.fix.contains(phrase)).map(|(_, term)| *term).collect()
    }
}
