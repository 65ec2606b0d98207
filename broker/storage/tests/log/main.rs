//! What a log promises, tried on a disk in memory.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "tests")]

mod batch;
mod clean_shutdown;
mod compacted_transactions;
mod compaction;
mod consistency;
mod copy;
mod disk;
mod full_disk;
mod histories;
mod holes;
mod indexes;
mod inspect;
mod journal;
mod keyed;
mod producers;
mod recovery;
mod remote;
mod sending;
mod sentences;
mod start;
mod support;
mod times;

use support::*;
