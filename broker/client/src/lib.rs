//! The Rust client: producer, consumer and admin, and the connection type that they and the brokers use.
//!
//! This crate uses only the Host's sockets, clocks and tasks, and knows nothing of broker internals.

#![warn(missing_docs)]

mod access;
mod admin;
mod backoff;
mod channel;
mod cluster;
mod config;
mod consumer;
mod deletion;
mod error;
mod fatal;
mod features;
mod fetch_session;
mod group;
mod groups;
mod hanging;
mod log_dirs;
mod look_up;
mod node;
mod partition;
mod placement;
mod producer;
mod quorum;
mod security;
mod share;
mod sizes;
mod survey;
mod throttle;
mod transactions;

pub use ::security::{ClientCredentials, ClientSecurity, TokenSource};
pub use access::UserInfo;
pub use admin::{Admin, ClusterInfo, NewTopic, Resource, SettingInfo};
pub use channel::{CallError, Channel};
pub use cluster::{Cluster, PartitionInfo, TopicInfo};
pub use config::ClientConfig;
pub use consumer::{ConsumeError, Consumer, ConsumerConfig, Isolation, OutOfRange, Polled, Position};
pub use error::ClientError;
pub use features::{FeaturesInfo, LevelUpdate};
pub use fetch_session::{Ask, FetchSession};
pub use group::{
    Assignor, Change, ChangeKind, GroupConfig, GroupConsumer, GroupError, GroupOffset, GroupProtocol, Standing,
    StreamsEvent, StreamsThread,
};
pub use groups::{GroupInfo, GroupListing, GroupMember};
pub use hanging::HangingTransaction;
pub use log_dirs::{DAMAGED_LOGS_TAG, LogDir, LogInDir, NEAR_LIMITS_TAG, REMOTE_PROBLEMS_TAG, UNEXPLAINED_OBJECTS_TAG};
pub use model::AcknowledgeType;
pub use partition::{TopicPartition, partition_of_key};
pub use placement::{Election, Move, Target};
pub use producer::{
    Acks, EncodedBatch, Message, Producer, ProducerConfig, Reason, SendError, Sent, TransactionError,
    TransactionVersion, TransactionalProducer,
};
pub use protocol::records::{Compression, Record, RecordHeader, StoredRecord};
pub use quorum::{QuorumInfo, QuorumReplica};
pub use security::{Security, http};
pub use share::{Delivery, ShareConfig, ShareConsumer, ShareOffset};
pub use sizes::Sizes;
pub use survey::{BrokerInfo, LogDirectoryInfo, NodeInfo};
pub use transactions::{TransactionInfo, TransactionListing};
