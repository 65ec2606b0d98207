//! This node as a member of its cluster.

pub(crate) mod controller_channel;
pub(crate) mod failure_detection;
pub(crate) mod metadata;
pub(crate) mod own_voter;
pub(crate) mod peers;
pub(crate) mod producer_ids;
