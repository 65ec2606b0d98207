//! What a node's configuration says of transactions, by Kafka's keys.

use std::time::Duration;

#[derive(Clone, Debug, PartialEq)]
pub struct TransactionConfig {
    /// `transaction.state.log.num.partitions`
    pub partitions: i32,
    /// `transaction.state.log.replication.factor`; none: automatic.
    pub replication_factor: Option<i16>,
    /// `transaction.state.log.min.isr`; none: automatic.
    pub in_sync_min: Option<i16>,
    /// `transaction.state.log.segment.bytes`
    pub segment_bytes: i32,
    /// `transaction.max.timeout.ms`
    pub timeout_max: Duration,
    /// `transactional.id.expiration.ms`
    pub id_expiration: Duration,
}

impl Default for TransactionConfig {
    fn default() -> TransactionConfig {
        TransactionConfig {
            partitions: 50,
            replication_factor: None,
            in_sync_min: None,
            segment_bytes: 100 << 20,
            timeout_max: Duration::from_secs(900),
            id_expiration: Duration::from_secs(7 * 86_400),
        }
    }
}
