//! The replicas on this broker: their logs, and the tasks that replicate, sync, compact and delete them.

mod apply;
pub(crate) mod background;
pub(crate) mod batch_repair;
pub(crate) mod checkpoints;
pub(crate) mod cleaner;
pub(crate) mod directory_assignments;
pub(crate) mod directory_watch;
mod disk_errors;
pub(crate) mod end_offsets;
pub(crate) mod errors;
pub(crate) mod failed_replicas;
pub(crate) mod fetcher;
pub(crate) mod high_watermarks;
mod incomplete_logs;
pub(crate) mod intact_copies;
mod isr_updates;
pub(crate) mod journal;
mod last_copies;
pub(crate) mod leadership;
mod lost_ends;
mod manager;
pub(crate) mod moves;
mod opening;
pub(crate) mod partition;
pub(crate) mod producer_expiry;
pub(crate) mod removed_logs;
mod removing;
pub(crate) mod retention;
pub(crate) mod scanner;
mod stalls;
mod strays;
mod throttle;
pub(crate) mod tiering;
mod write_times;

pub(crate) use self::manager::ReplicaManager;
