//! A node of the cluster: the I/O around the state machines of `roles`.
//!
//! ```text
//!  node          builds the parts below, starts and stops their tasks
//!  metrics       the HTTP endpoint for metrics, health and readiness
//!  network       incoming connections: frames in, responses out
//!  api           the dispatcher, and one handler for each API
//!  share         share sessions, and the records that share groups hold
//!  coordinator   groups, transactions and share state
//!  replication   partitions, followers' fetches, retention and compaction
//!  remote        the object store of tiered storage
//!  cluster       the metadata quorum, connections to other nodes
//!  disks         log directories and free space
//!  authentication, audit, quotas   certificates and SASL settings, the audit log, clients' usage
//! ```
//! A module imports only from those below it; a test holds that. [`run`] is a whole node, in production and in the
//! simulator: only its `Host` differs, and nothing here reaches the machine in any other way.
//!
//! This crate is internal and not offered as a dependency. `docs/compatibility.md` lists the crates that are.

mod api;
mod audit;
mod authentication;
mod cluster;
mod coordinator;
mod counters;
mod disks;
mod failure;
pub mod inventory;
#[cfg(test)]
mod layers;
mod memory;
mod metrics;
mod network;
mod node;
pub mod offline;
mod quotas;
mod remote;
mod replication;
mod share;
mod throttle;
mod topic_settings;
mod warning;

use std::time::Duration;

pub use config::groups::GroupConfig;
pub use config::listeners::{Listener, ListenerKeys, ListenerProblem};
pub use config::security::SecurityConfig;
pub use config::shares::ShareConfig;
pub use config::transactions::TransactionConfig;
pub use config::{Config, FlushPolicy, LogFormat, LogLevel, ReplicaSelector, Voter};

/// The table of keys, and what their values may be.
pub mod keys {
    pub use roles::controller::{
        BROKER_SETTINGS, BrokerSetting, GROUP_SETTINGS, Kind, TOPIC_SETTINGS, TopicSetting, Unit, dynamic_kind,
    };

    pub use config::keys::{Draft, Key, Roles, Shape, keys};
}

/// Kafka's authorizer, to explain a decision outside a node.
pub mod acls {
    pub use roles::controller::{Acls, Action, Authorizer, Verdict};
}

pub use coordinator::{GROUPS_TOPIC, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC, partition_of_group};
pub use disks::data_directory::DataDirectoryError;
pub use node::{StartError, run};
pub use security::{Mechanism, Protocol};

/// A delay that the simulator injects: longer than a round trip, shorter than any timeout.
const LATE: Duration = Duration::from_millis(300);
