//! The values of the broker's keys that its released configuration types have no field for.

use std::collections::BTreeMap;
use std::time::Duration;

use model::remote::StoreSettings;

use crate::group::Assignor;
use crate::group::streams::StreamsSettings;

/// `config::added` has the keys.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AddedSettings {
    pub may_delete_topics: bool,
    pub has_fast_failure_detection: bool,
    pub has_unclean_handover: bool,
    pub fetch_bytes_max: usize,
    /// Zero scales it with the machine.
    pub state_budget_bytes: usize,
    pub described_partitions_max: usize,
    pub connection_rate_max: u64,
    pub connections_per_ip_max: u64,
    /// In the form that [`address_limits`](crate::controller::address_limits) reads.
    pub connections_per_ip_overrides: String,
    /// By their whole keys, such as `listener.name.external.max.connections`.
    pub listener_limits: BTreeMap<String, u64>,
    pub stall_timeout: Duration,
    pub scan_interval: Duration,
    /// Zero turns the scan off.
    pub scan_bytes_per_second: u64,
    pub has_consumer_protocol: bool,
    pub has_streams_protocol: bool,
    /// Never empty. The first is the default.
    pub consumer_assignors: Vec<Assignor>,
    pub streams: StreamsSettings,
    pub tiering: TieringSettings,
}

#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TieringSettings {
    pub is_enabled: bool,
    pub store: StoreSettings,
    pub task_interval: Duration,
    pub timeout: Duration,
    pub copy_bytes_per_second_max: u64,
    pub fetch_bytes_per_second_max: u64,
}

impl Default for AddedSettings {
    fn default() -> AddedSettings {
        AddedSettings {
            may_delete_topics: true,
            has_fast_failure_detection: true,
            has_unclean_handover: true,
            fetch_bytes_max: 55 << 20,
            state_budget_bytes: 0,
            described_partitions_max: 2000,
            connection_rate_max: i32::MAX as u64,
            connections_per_ip_max: i32::MAX as u64,
            connections_per_ip_overrides: String::new(),
            listener_limits: BTreeMap::new(),
            stall_timeout: Duration::from_secs(10),
            scan_interval: Duration::from_secs(24 * 3600),
            scan_bytes_per_second: 8 << 20,
            has_consumer_protocol: true,
            has_streams_protocol: true,
            consumer_assignors: Assignor::ALL.into(),
            streams: StreamsSettings::default(),
            tiering: TieringSettings {
                is_enabled: false,
                store: StoreSettings::default(),
                task_interval: Duration::from_secs(30),
                timeout: Duration::from_secs(60),
                copy_bytes_per_second_max: i64::MAX as u64,
                fetch_bytes_per_second_max: i64::MAX as u64,
            },
        }
    }
}
