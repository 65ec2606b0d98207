//! The keys that limit connections and the memory that they use.

use std::time::Duration;

use roles::controller::Unit;

use super::{INT_MAX, Key, Shape};

pub(super) const KEYS: &[Key] = &[
    Key {
        name: "memory.budget.bytes",
        shape: Shape::Integer {
            unit: Unit::Bytes,
            from: 64 << 10,
            to: i64::MAX,
            get: |config| i64::try_from(config.memory_bytes_max).unwrap_or(i64::MAX),
            set: |config, value| config.memory_bytes_max = usize::try_from(value).unwrap_or(usize::MAX),
        },
        absent: None,
        means: "Memory for requests, responses and producer state together. When it is used up, large requests wait in their sockets and fetched records are sent from their files. An eighth is reserved for replication and the quorum. New idempotent producers are refused while producer state takes half of it: about 280 bytes for each producer in each partition.",
    },
    Key {
        name: "socket.request.max.bytes",
        shape: bytes!(request_bytes_max as usize, 1024),
        absent: None,
        means: "The largest request. If a client announces a larger one, its connection is closed.",
    },
    Key {
        name: "max.connections",
        shape: count!(connections_max as usize, 1, 1_000_000),
        absent: None,
        means: "The largest number of open connections. One more replaces another: first that of a client that has not sent anything, then the one that has been idle for longest. Connections of other nodes are kept.",
    },
    Key {
        name: "connections.max.idle.ms",
        shape: Shape::Integer {
            unit: Unit::Milliseconds,
            from: -1,
            to: i64::MAX,
            get: |config| i64::try_from(config.connection_idle_max.as_millis()).unwrap_or(-1),
            set: |config, value| {
                config.connection_idle_max = u64::try_from(value).map_or(Duration::MAX, Duration::from_millis)
            },
        },
        absent: None,
        means: "A connection is closed after this time without a request, unless it is waiting for a response. -1: never.",
    },
];
