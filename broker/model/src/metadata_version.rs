//! What the records of the metadata may say, and what nodes may ask each other, by levels (KIP-584, KIP-778).
//!
//! ```text
//! 1  brokers, topics, settings, producer ids; voters are those that are configured
//! 2  who votes is changed by records, and voters are told apart by their disks (KIP-853);
//!    a partition that nobody leads remembers who led it last (KIP-966)
//! 3  a log directory may have a journal, which earlier releases would not replay
//! 4  ACLs, SCRAM credentials, quotas and dynamic TLS settings; forwarded requests carry their principal
//! 5  a replica that leaves the in-sync set may still be elected until the leader releases it;
//!    `__share_group_state` may have updates, which earlier releases would skip
//! 6  the host of an ACL may be a subnet, which earlier releases would ignore
//! ```
//! A cluster has one finalized level, stored in a record. Nothing newer is written or requested until an operator
//! raises it, which needs every node to support the next one. So nodes can be upgraded one at a time, and rolled back
//! until the level is raised. A log without a level record is at the first level.

use std::fmt;

use minicbor::{Decode, Encode};
use serde::{Deserialize, Serialize};

/// One level (`metadata.version`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Encode, Decode)]
#[serde(transparent)]
#[cbor(transparent)]
pub struct MetadataVersion(#[n(0)] pub u16);

impl MetadataVersion {
    /// The name of the feature.
    pub const FEATURE: &'static str = "metadata.version";
    /// The first level.
    pub const OLDEST: MetadataVersion = MetadataVersion(1);
    /// The first whose records may say who votes.
    pub const VOTERS: MetadataVersion = MetadataVersion(2);
    /// The first with ACLs, users and quotas.
    pub const SECURITY: MetadataVersion = MetadataVersion(4);
    /// The first with eligible leader replicas.
    pub const ELIGIBLE_REPLICAS: MetadataVersion = MetadataVersion(5);
    /// The first at which every node enforces ACLs for subnets.
    pub const SUBNETS: MetadataVersion = MetadataVersion(6);
    /// What this program knows.
    pub const NEWEST: MetadataVersion = MetadataVersion(6);

    /// Records may say who votes, and requests of the quorum which disk speaks (KIP-853).
    pub fn has_voters(self) -> bool {
        MetadataVersion::VOTERS <= self
    }

    /// Records may say who led a partition last that nobody leads.
    pub fn has_last_leaders(self) -> bool {
        MetadataVersion(2) <= self
    }

    /// Acknowledged records may be durable in the journal only.
    pub fn has_journal(self) -> bool {
        MetadataVersion(3) <= self
    }

    /// Records may have ACLs, users and quotas, and the controller serves Envelope.
    pub fn has_security(self) -> bool {
        MetadataVersion::SECURITY <= self
    }

    /// A share coordinator may write only what has changed.
    pub fn has_share_updates(self) -> bool {
        MetadataVersion(5) <= self
    }
}

impl Default for MetadataVersion {
    fn default() -> MetadataVersion {
        MetadataVersion::OLDEST
    }
}

impl fmt::Display for MetadataVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The levels that a node knows. One that tells none is of before there were any, and knows the first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, Encode, Decode)]
#[cbor(map)]
pub struct MetadataVersions {
    /// The lowest supported level.
    #[n(0)]
    pub oldest: MetadataVersion,
    /// The highest supported level, inclusive.
    #[n(1)]
    pub newest: MetadataVersion,
}

impl MetadataVersions {
    /// All levels from the first to `newest`.
    pub fn up_to(newest: MetadataVersion) -> MetadataVersions {
        MetadataVersions { oldest: MetadataVersion::OLDEST, newest }
    }

    /// True if `version` is supported.
    pub fn contains(self, version: MetadataVersion) -> bool {
        self.oldest <= version && version <= self.newest
    }
}

impl fmt::Display for MetadataVersions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} to {}", self.oldest, self.newest)
    }
}
