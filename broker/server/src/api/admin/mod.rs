//! Administrative requests. Those that change metadata are decided by the active controller; other nodes forward them.

mod acls;
pub(crate) mod alter_configs;
pub(crate) mod auto_create;
pub(crate) mod config_resource;
pub(crate) mod create_partitions;
pub(crate) mod create_topics;
pub(crate) mod delete_topics;
pub(crate) mod describe_configs;
pub(crate) mod describe_log_dirs;
pub(crate) mod describe_quorum;
pub(crate) mod elect_leaders;
pub(crate) mod list_config_resources;
pub(crate) mod raft_voters;
pub(crate) mod reassignments;
pub(crate) mod unregister_broker;
pub(crate) mod update_features;
