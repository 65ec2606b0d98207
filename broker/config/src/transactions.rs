//! The keys of the transaction coordinator.

use std::time::Duration;

use crate::table::{INT_MAX, SHORT_MAX};

table! {
    /// The configuration of transactions and of `__transaction_state`.
    pub struct TransactionConfig in [transactions] {
        /// The longest `transaction.timeout.ms` that a producer may ask for. An open transaction keeps all
        /// `read_committed` consumers from reading further.
        "transaction.max.timeout.ms" => timeout_max: Duration = Duration::from_secs(900), milliseconds(1, INT_MAX);

        /// A transactional id expires after it has been unused for this time.
        "transactional.id.expiration.ms" => id_expiration: Duration = Duration::from_secs(7 * 86_400),
            milliseconds(1, INT_MAX);

        /// The number of partitions of `__transaction_state`. Their leaders coordinate the transactions. The topic is
        /// created when a producer first looks for its coordinator.
        "transaction.state.log.num.partitions" => partitions: i32 = 50, count(1, 10_000);

        /// The number of replicas of `__transaction_state`. It works like `offsets.topic.replication.factor`.
        "transaction.state.log.replication.factor" => replication_factor: Option<i16> = None, replicas_or_automatic();

        /// The `min.insync.replicas` that `__transaction_state` is created with. 0: that of other topics, but at least
        /// 2 once it has three replicas.
        "transaction.state.log.min.isr" => in_sync_min: Option<i16> = None, replicas_or_automatic();

        /// The segment size of `__transaction_state`.
        "transaction.state.log.segment.bytes" => segment_bytes: i32 = 100 << 20, bytes(1024, INT_MAX);
    }
}

/// Kafka's keys that are accepted with a warning and have no effect. A name that ends with a dot is a prefix.
pub(crate) const NO_EFFECT: &[&str] = &[
    "add.partitions.to.txn.",
    "transaction.abort.timed.out.transaction.cleanup.interval.ms",
    "transaction.partition.verification.enable",
    "transaction.remove.expired.transaction.cleanup.interval.ms",
    "transaction.state.log.load.buffer.size",
    "transaction.two.phase.commit.enable",
];
