//! The controller's rules, each by itself, and under random commands.

mod brokers;
mod cluster;
mod configs;
mod directories;
mod duplicates;
mod eligible;
mod features;
mod in_sync;
mod internal_topics;
mod moves;
mod random;
mod remote_logs;
mod rollback;
mod take_over;
mod topics;
