//! The replicas on this broker.

pub(crate) mod apply;
pub(crate) mod background;
pub(crate) mod cleaner;
pub(crate) mod directory_assignments;
pub(crate) mod disk_errors;
pub(crate) mod failed_replicas;
pub(crate) mod fetcher;
pub(crate) mod high_watermarks;
pub(crate) mod manager;
pub(crate) mod opening;
pub(crate) mod partition;
pub(crate) mod removing;
pub(crate) mod strays;
pub(crate) mod throttle;
