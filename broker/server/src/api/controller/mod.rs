//! Requests that nodes send to controllers: the metadata quorum, broker sessions, in-sync sets.

pub(crate) mod allocate_producer_ids;
pub(crate) mod alter_partition;
pub(crate) mod assign_replicas_to_dirs;
pub(crate) mod broker_heartbeat;
pub(crate) mod broker_registration;
pub(crate) mod quorum;
