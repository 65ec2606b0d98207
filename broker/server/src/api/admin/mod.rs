//! Administrative requests. Those that change metadata are decided by the active controller; other nodes forward them.

mod alter_configs;
pub(super) mod alter_replica_log_dirs;
pub(super) mod auto_create;
mod config_entries;
pub(super) mod config_resource;
mod create_partitions;
mod create_topics;
mod delete_topics;
mod describe_configs;
mod describe_log_dirs;
mod describe_quorum;
pub(super) mod elect_leaders;
mod list_config_resources;
pub(super) mod loggers;
mod raft_voters;
pub(super) mod reassignments;
mod tls_settings;
mod unregister_broker;
mod update_features;
