//! The broker's types that appear in traces and histories: times, offsets, ids, and the contents of an [`Event`].

pub use model::remote::{RemoteEvent, RemoteLog, RemoteSegment, UploadId};
pub use model::{
    AcknowledgeType, Acl, AclOperation, Admission, BatchError, BatchHeader, BrokerEpoch, BrokerId, DeliveryState,
    Ended, EntityName, EpochStart, Epochs, Event, FatalError, FenceReason, KeySent, LastMarker, LeaderEpoch,
    LogStartReason, Marker, MetadataVersion, MetadataVersions, Offset, Open, PartitionEpoch, PartitionId, PatternType,
    Permission, Producer, ProducerBatch, ProducerId, ProducerStamp, ProducerSummary, Producers, QuotaEntity, QuotaKey,
    Rate, ResourceType, ScramMechanism, SecurityChange, SequenceError, ShareEvent, ShareProgress, ShareStep,
    StateBatch, StateDifference, StateField, Time, Timestamp, TopicId, Transactions,
};
