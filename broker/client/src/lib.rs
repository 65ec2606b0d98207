//! A Kafka client that runs unchanged on a real machine and in Trial's simulator.
//!
//! | To | Use |
//! |---|---|
//! | write records | [`Producer`] |
//! | read partitions that you choose | [`Consumer`] |
//! | share partitions in a group, and commit offsets | [`GroupConsumer`] |
//! | write records and offsets atomically | [`TransactionalProducer`] |
//! | take records like jobs from a queue | [`ShareConsumer`] |
//! | manage topics, groups and the cluster | [`Admin`] |
//!
//! # Getting started
//!
//! Every client takes a [`Host`](machine::Host), which provides its sockets, clocks and tasks. Keep your service
//! generic over the host, and create a [`RealHost`](machine::RealHost) only in `main`. This service creates a topic:
//!
//! ```no_run
//! use client::machine::{Host, RealHost};
//! use client::{Admin, ClientConfig, ClientError, NewTopic};
//!
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     // The root of `Host::disk`. It is created if it is missing.
//!     let host = RealHost::new("data")?;
//!     service(host, ClientConfig::new(vec!["localhost:9092".parse()?])).await?;
//!     Ok(())
//! }
//!
//! async fn service<H: Host>(host: H, config: ClientConfig) -> Result<(), ClientError> {
//!     let settings = [("retention.ms".into(), "86400000".into())].into();
//!     let topic = NewTopic { name: "orders".into(), partitions: 3, replication_factor: -1, settings };
//!     Admin::new(host, config).create_topic(&topic).await
//! }
//! ```
//!
//! # Producing
//!
//! [`Producer::send`] queues the record at once. To fill batches, send several records before you await their results.
//! A [`SendError`] says whether the record may have been written anyway.
//!
//! ```
//! use client::{ClientConfig, Message, Producer, ProducerConfig, SendError, Sent, machine::Host};
//!
//! async fn produce<H: Host>(host: H, config: ClientConfig) -> Result<Sent, SendError> {
//!     let producer = Producer::new(host, ProducerConfig::new(config));
//!     producer.send(&"orders".into(), None, Message::new("2 apples").with_key("alice")).await
//! }
//! ```
//!
//! # Consuming
//!
//! ```
//! # use std::time::Duration;
//! use client::{ClientConfig, ConsumeError, Consumer, ConsumerConfig, Position, TopicPartition, machine::Host};
//!
//! async fn consume<H: Host>(host: H, config: ClientConfig) -> Result<(), ConsumeError> {
//!     let mut consumer = Consumer::new(host, ConsumerConfig::new(config));
//!     consumer.assign([(TopicPartition::new("orders", 0), Position::Earliest)]);
//!     loop {
//!         for batch in consumer.poll(Duration::from_secs(1)).await? {
//!             for stored in batch.records {
//!                 println!("{}: {:?}", stored.offset.0, stored.record.value);
//!             }
//!         }
//!     }
//! }
//! ```
//!
//! # Consumer groups
//!
//! Commit after processing, so that each record is processed at least once.
//!
//! ```
//! # use std::time::Duration;
//! use client::{ClientConfig, ConsumerConfig, GroupConfig, GroupConsumer, GroupError, machine::Host};
//!
//! async fn bill<H: Host>(host: H, config: ClientConfig) -> Result<(), GroupError> {
//!     let group = GroupConfig { auto_commit: None, ..GroupConfig::new("billing") };
//!     let mut consumer = GroupConsumer::new(host, ConsumerConfig::new(config), group, &["orders".into()]);
//!     loop {
//!         for batch in consumer.poll(Duration::from_secs(1)).await? {
//!             println!("{} records from {}", batch.records.len(), batch.partition);
//!         }
//!         if let Err(error) = consumer.commit().await {
//!             eprintln!("records may be processed again: {error}");
//!         }
//!     }
//! }
//! ```
//!
//! # Transactions
//!
//! The first send after a commit or an abort begins the next transaction. To commit a group's offsets with the records,
//! use [`TransactionalProducer::send_offsets`].
//!
//! ```
//! # use std::time::Duration;
//! use client::{ClientConfig, Message, ProducerConfig, TransactionError, TransactionalProducer, machine::Host};
//!
//! async fn transfer<H: Host>(host: H, config: ClientConfig) -> Result<(), TransactionError> {
//!     let (config, timeout) = (ProducerConfig::new(config), Duration::from_secs(10));
//!     let mut producer = TransactionalProducer::begin(host, config, "transfers", timeout).await?;
//!     // The commit waits for both records, and fails if either does.
//!     drop(producer.send(&"debits".into(), None, Message::new("account 1: 5")));
//!     drop(producer.send(&"credits".into(), None, Message::new("account 2: 5")));
//!     let result = producer.commit().await;
//!     if result == Err(TransactionError::MustAbort) {
//!         producer.abort().await?;
//!     }
//!     result
//! }
//! ```
//!
//! # Share groups
//!
//! ```
//! # use std::time::Duration;
//! use client::{AcknowledgeType, ClientConfig, ConsumeError, ShareConfig, ShareConsumer, machine::Host};
//!
//! async fn pack<H: Host>(host: H, config: ClientConfig) -> Result<(), ConsumeError> {
//!     let mut consumer = ShareConsumer::new(host, ShareConfig::new(config, "packers"), &["orders".into()]);
//!     loop {
//!         for delivery in consumer.poll(Duration::from_secs(1)).await? {
//!             println!("packing {:?}", delivery.record.record.value);
//!             consumer.acknowledge(&delivery, AcknowledgeType::Accept);
//!         }
//!         for (partition, error) in consumer.commit().await {
//!             eprintln!("records of {partition} may be delivered again: {error}");
//!         }
//!     }
//! }
//! ```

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
mod like_java;
mod log_dirs;
mod look_up;
pub mod machine;
#[doc(hidden)]
pub mod marks;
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

pub use ::security::{ClientCredentials, ClientSecurity, Mechanism, TokenSource};
pub use access::UserInfo;
pub use admin::{Admin, ClusterInfo, NewTopic, Resource, SettingInfo};
pub use bytes::Bytes;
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
pub use log_dirs::{
    DAMAGED_LOGS_TAG, LogDir, LogInDir, NEAR_LIMITS_TAG, NOTICES_TAG, REMOTE_PROBLEMS_TAG, UNEXPLAINED_OBJECTS_TAG,
};
pub use model::{
    AcknowledgeType, Acl, AclFilter, AclOperation, BatchError, BrokerId, ClientAuth, ClusterId, DirectoryId, Endpoint,
    EntityName, LeaderEpoch, MetadataVersion, MetadataVersions, Offset, PatternFilter, PatternType, Permission,
    ProducerId, QuotaEntity, QuotaKey, ResourceType, ScramMechanism, Secret, Store, Time, Timestamp, TlsSettings,
    TopicId,
};
pub use partition::{TopicPartition, partition_of_key};
pub use placement::{Election, Move, Target};
pub use producer::{
    Acks, EncodedBatch, Message, Producer, ProducerConfig, Reason, SendError, Sent, TransactionError,
    TransactionVersion, TransactionalProducer,
};
pub use protocol::ErrorCode;
pub use protocol::messages::AnyRequest;
pub use protocol::records::{Compression, DecodeError, DecompressError, Record, RecordHeader, StoredRecord};
pub use quorum::{QuorumInfo, QuorumReplica};
pub use security::{Security, http};
pub use share::{Delivery, ShareConfig, ShareConsumer, ShareOffset};
pub use sizes::Sizes;
pub use survey::{BrokerInfo, LogDirectoryInfo, NodeInfo};
pub use transactions::{TransactionInfo, TransactionListing};
