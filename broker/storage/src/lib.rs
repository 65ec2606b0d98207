//! The on-disk log: segments of record batches, their indexes, recovery and durability.
//!
//! ```text
//! <directory>/00000000000000000000.log     batches, one after the other, exactly as they travel (Kafka's format)
//!             00000000000000184213.log     the next segment, named by the offset of its first record
//!             00000000000000184213.index   where its batches stand, and how late they are
//!             00000000000000184213.snapshot producer state, at each segment start and at the recovery point
//!             ….log.<id>.journal.tmp       the [journal] of the parent directory may have bytes of this segment
//!             ….log.<…>.synced.tmp         how far this segment is synced beyond the recovery point
//!             leader-epoch-checkpoint      which epoch wrote which stretch
//!             recovery-point-checkpoint    how far the files are known to be synced: what recovery need not check
//!             log-start-offset-checkpoint  records below are gone
//!             ….<offset>.tmp               the same offset, in case that file is lost
//!             ….anew                       the new start offset, while the log is being reset
//!             …184213-0000000007.checkpoint what stands for those records, of the metadata log
//!             cleaner-offset-checkpoint    records below were compacted
//! ```
//! Indexes, leader epochs and producer state are derived from batch headers. Their checksummed files save recovery a
//! scan below the recovery point; a damaged one is rebuilt from the batches.
//!
//! Fault model. A crash of the process keeps all that was written. A loss of power keeps what was synced and any subset
//! of the sectors that were not; creations, renames and removals in one directory happen in their order, up to some
//! point. Data that the log reported as synced survives both. Other data may be lost, but only in whole batches: a torn
//! tail is truncated at its first bad batch. Damage *below* the recovery point or the sync marker is a named error:
//! another replica restores the log, or it needs a [repair]. Bytes that the device lost after a failed sync while the
//! page cache still shows them are written again when the log is opened: no later sync would. [`Log::read`] verifies
//! the checksum, offset and epoch of each batch that it reads from disk. Two faults look like a torn tail and are
//! truncated: corruption above both points, and writes that the device falsely reported as synced. Such a replica is
//! short, and must not count as in sync.
//!
//! Three rules make that hold:
//! 1. *A position of a file is written once*, or again with the same bytes. A truncation, or a partial append, begins a
//!    new segment file; bytes of two histories never mix in one file, in whatever order its sectors reach the device.
//! 2. *A segment ends where the next one begins.* A file that is longer has a truncated tail, which the next file
//!    hides; so a file is never removed while one that it bounds may still be longer on the device.
//! 3. *Nothing intact is overwritten* but the last block of an index, which has its own checksum. Small state files
//!    are replaced whole: temporary file, sync, rename, directory sync.
//!
//! This crate knows nothing of leadership, commits or clocks, and waits only for the disk.
//!
//! This crate is internal and not offered as a dependency. `docs/compatibility.md` lists the crates that are.

mod audit;
pub mod checkpoint;
pub mod clean_shutdown;
mod compaction;
mod config;
mod consumed;
mod copy;
mod epoch_checkpoint;
mod error;
mod files;
pub mod holes;
mod index;
mod index_file;
mod index_windows;
pub mod inspect;
pub mod journal;
mod limited;
mod log;
pub mod log_snapshot;
mod log_start;
mod old_index_files;
mod producer_snapshot;
mod producers;
mod range_checks;
mod recent;
mod records;
mod recovery;
mod recovery_point;
pub mod remote;
mod removal;
pub mod repair;
mod reset;
mod retention;
mod salvage;
mod scan;
mod segment;
mod sent;
mod start;
pub mod stocktaking;
mod sync;
mod sync_marker;
mod timestamps;
mod walk;
mod withheld;

pub use compaction::{Compaction, Due, KeptCompaction, PendingSwap, RewrittenBatch, Step, Swap, fit_to_end};
pub use config::{CleanupPolicy, LogConfig};
pub use copy::{CopyError, CopyStep, FormerFiles, LogCopy, StateFiles};
pub use error::StorageError;
pub use files::is_log_file;
pub use log::Log;
pub use range_checks::RangeCheck;
pub use recent::RecentBatches;
pub use recovery::Recovery;
pub use removal::PendingRemoval;
pub use reset::{AnewKept, PendingAnew, PendingSettling, Settled, give_up, is_reset_pending, kept_start};
pub use retention::{Extent, Retention};
pub use sent::{ReadLimits, Records};
pub use start::{PendingStart, StartKept};
pub use sync::{PendingSync, SyncedTo};
pub use sync_marker::{mark_closed_log, mark_missing_end};
