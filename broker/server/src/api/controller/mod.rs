//! Requests that nodes send to controllers: the metadata quorum, broker sessions, in-sync sets.

mod allocate_producer_ids;
mod alter_partition;
mod assign_replicas_to_dirs;
mod broker_heartbeat;
mod broker_registration;
mod quorum;
