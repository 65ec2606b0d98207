//! The nouns of a replicated log: what every other room speaks of, and nothing that acts.
//!
//! Absent from here: sockets, files, clocks, tasks, wire formats other than the record batch header, and decisions.
//!
//! This crate is internal and not offered as a dependency. `docs/compatibility.md` lists the crates that are.

mod aborted;
mod acl;
mod batch;
mod bug;
pub mod coverage;
mod credentials;
mod endpoint;
mod epochs;
mod event;
mod ids;
mod marker;
mod metadata_version;
mod producers;
mod quota;
pub mod remote;
mod security_change;
mod share;
#[doc(hidden)]
pub mod sorted;
mod state;
pub mod streams;
#[doc(hidden)]
pub mod text;
mod time;
mod transactions;
#[doc(hidden)]
pub mod varint;

pub use acl::{Acl, AclFilter, AclOperation, PatternFilter, PatternType, Permission, ResourceType};
pub use batch::{
    BATCH_CHECKSUM_FROM, BATCH_HEADER_LENGTH, BatchError, BatchHeader, batch_checksum, batches, mark_control,
    mark_transactional, patch_append_time, patch_batch, patch_max_timestamp, stamp_batch,
};
pub use bug::{Bug, OwnBug, Planted, planted_checks, was_checked};
#[doc(hidden)]
pub use bug::{DECLARED_BUGS, OWN_BUGS};
pub use credentials::{ClientAuth, ScramCredential, ScramMechanism, Secret, Store, TlsSettings};
pub use endpoint::Endpoint;
pub use epochs::{EpochStart, Epochs};
pub use event::{Event, FatalError, FenceReason, KeySent, LogStartReason, ProducerSummary};
pub use ids::{
    BrokerEpoch, BrokerId, ClusterId, DirectoryId, LeaderEpoch, Offset, PartitionEpoch, PartitionId, ProducerId,
    SnapshotId, TopicId,
};
pub use marker::Marker;
pub use metadata_version::{MetadataVersion, MetadataVersions};
pub use producers::{
    Admission, PRODUCER_BATCHES_KEPT, Producer, ProducerBatch, ProducerStamp, Producers, SequenceError, sequence_after,
};
pub use quota::{EntityName, QuotaEntity, QuotaKey, Rate};
pub use security_change::SecurityChange;
pub use share::{AcknowledgeType, DeliveryState, ShareEvent, ShareProgress, ShareStep, StateBatch};
pub use state::{StateDifference, StateField, StateFields};
pub use time::{Time, Timestamp};
pub use transactions::{Ended, LastMarker, Open, Transactions};
