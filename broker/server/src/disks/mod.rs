//! Log directories and their contents: identity, locks, partition directories, free space, and records set aside.

pub(crate) mod data_directory;
pub(crate) mod directory_epochs;
pub(crate) mod free_space;
pub(crate) mod incomplete;
pub(crate) mod journal_replay;
pub(crate) mod log_directories;
pub(crate) mod log_repair;
mod meta_backup;
pub(crate) mod moved_logs;
pub(crate) mod partition_directories;
pub(crate) mod set_aside;
