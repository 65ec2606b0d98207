//! The keys of transactions.

use std::time::Duration;

use roles::controller::Unit;

use super::{INT_MAX, Key, Shape};

pub(super) const KEYS: &[Key] = &[
    Key {
        name: "transaction.max.timeout.ms",
        shape: milliseconds!(transactions.timeout_max, 1),
        absent: None,
        means: "The longest `transaction.timeout.ms` that a producer may ask for. An open transaction keeps all `read_committed` consumers from reading further.",
    },
    Key {
        name: "transactional.id.expiration.ms",
        shape: milliseconds!(transactions.id_expiration, 1),
        absent: None,
        means: "A transactional id that nobody has used for this time is forgotten.",
    },
    Key {
        name: "transaction.state.log.num.partitions",
        shape: count!(transactions.partitions as i32, 1, 10_000),
        absent: None,
        means: "The number of partitions of `__transaction_state`. Their leaders coordinate the transactions. The topic is created when a producer first looks for its coordinator.",
    },
    Key {
        name: "transaction.state.log.replication.factor",
        shape: Shape::Integer {
            unit: Unit::Count,
            from: 0,
            to: i16::MAX as i64,
            get: |config| config.transactions.replication_factor.map_or(0, i64::from),
            set: |config, value| {
                config.transactions.replication_factor = Some(value as i16).filter(|factor| 0 < *factor)
            },
        },
        absent: None,
        means: "The number of replicas of `__transaction_state`. It works like `offsets.topic.replication.factor`.",
    },
    Key {
        name: "transaction.state.log.min.isr",
        shape: Shape::Integer {
            unit: Unit::Count,
            from: 0,
            to: i16::MAX as i64,
            get: |config| config.transactions.in_sync_min.map_or(0, i64::from),
            set: |config, value| config.transactions.in_sync_min = Some(value as i16).filter(|min| 0 < *min),
        },
        absent: None,
        means: "The `min.insync.replicas` that `__transaction_state` is created with. 0: that of other topics, but at least 2 once it has three replicas.",
    },
    Key {
        name: "transaction.state.log.segment.bytes",
        shape: bytes!(transactions.segment_bytes as i32, 1_024),
        absent: None,
        means: "The segment size of `__transaction_state`.",
    },
];
