//! The scenario language: parsing, writing, random generation and the catalogue of scenario files.
//!
//! ```text
//! text --Spec::parse--> Spec --to_toml--> text      Spec::random(seed, profile)      catalogue() --> the .toml files
//! ```
//! A [`Spec`] is a whole scenario, and [`Scenario`] is the part of it with the older keys.
//! `course()` are the lessons: scenarios with a question, an explanation and a line to change.
//!
//! A scenario describes a cluster, its clients, its faults and its expectations. The runner chooses values from its
//! ranges and resolves its selectors. This crate runs nothing, and uses no clock or broker. The only files that it
//! reads are those of a teacher's folder.

#![warn(missing_docs)]

mod catalogue;
mod change;
mod released;
#[macro_use]
mod check;
mod cluster;
mod course;
mod document;
mod error;
mod expect;
mod fault;
mod group;
#[cfg(feature = "import")]
mod import;
mod invariants;
mod lab;
mod like;
mod log_dir_moves;
mod nested;
mod old;
mod parse;
mod properties;
mod quiet;
mod quoted;
mod racks;
mod random;
mod scenario;
mod security;
mod set;
mod settings;
mod shrink;
mod spec;
mod streams;
mod words;
mod workload;
mod write;

pub use catalogue::{ScenarioFile, catalogue};
pub use change::{AddPartitions, AlterTopic, Change, ChangeKind, Reassign};
pub use cluster::{Cluster, ConfigValue, FlushPolicy, SERVER_KEYS, ServerKey, Topic};
pub use config::Config;
pub use course::{Advice, Choice, Counted, Lesson, LineChange, Number, course};
#[doc(hidden)]
pub use document::Document;
pub use error::ScenarioError;
pub use evidence::{Excuse, ExcuseKind};
pub use expect::{Claims, Expect, Goal, Isolation, Reach};
pub use fault::{
    Aimed, Api, Atlas, Backup, Bandwidth, Clients, Clock, ClockFault, Condition, Connections, Cut, DamagedFile,
    DeadDisk, Direction, DiskError, DiskFault, Fault, FaultAction, FaultKind, FaultSpec, FileDamage, Flap, FrozenDisk,
    LateRequests, Lies, Lossy, LostVoters, Misconfigure, Moment, NetworkFault, NodeFault, OldDisk, Operation,
    OperatorFault, Reconfigure, Requests, Roll, Scale, Sectors, Slow, SlowDisk, StopKind, StoreFault, Swizzle, Taken,
    Trigger, Unmounted, When, Wiped,
};
pub use group::{Commits, Group, GroupProtocol};
pub use invariants::INVARIANTS;
pub use log_dir_moves::LogDirMove;
pub use model::{Acl, AclOperation, EntityName, PatternType, Permission, QuotaEntity, QuotaKey, ResourceType};
pub use old::Old;
pub use proptest::strategy::Strategy;
pub use quiet::Quiet;
pub use rand_core::Rng;
pub use random::{Generator, Profile, random, scenarios, with_exclusions};
pub use released::*;
pub use scenario::{Format, Phase, Scenario, schema};
pub use security::{SaslMechanism, Security, SecurityAction, SecurityChange};
pub use serde_json::Value as Json;
pub use set::Setting;
pub use shrink::{Happened, Step, unroll};
pub use spec::Spec;
pub use streams::StreamsGroup;
pub use words::{
    Chance, ClockDrift, ClockOffset, LogDir, PartitionName, Place, Range, Rate, Selector, Span, Throughput, WordError,
    nearest,
};
pub use workload::*;

/// The types of the fields of a node's [`Config`].
pub mod node {
    pub use config::groups::GroupConfig;
    pub use config::listeners::Listener;
    pub use config::security::{ListenerSecurity, SaslMechanism, SecurityConfig, SettingError};
    pub use config::shares::ShareConfig;
    pub use config::transactions::TransactionConfig;
    pub use config::{FlushPolicy, LogFormat, LogLevel, ReplicaSelector, Voter};
}

/// For the project's other crates. Not covered by `docs/compatibility.md`.
#[doc(hidden)]
pub mod internal {
    pub use crate::course::differences::kafka_differences;
    pub use crate::course::puzzle::{Puzzle, puzzles};
    pub use crate::course::source::Source;
    pub use crate::course::unit::{AnomalyKind, Unit, units};
    pub use crate::course::walk::{Part, Try, WalkStep};
    pub use crate::expect::Bounds;
    #[cfg(feature = "import")]
    pub use crate::import::{IMPORT_BYTES_MAX, ImportError, import};
    pub use crate::invariants::{INVARIANT_TABLE, InvariantRow};
    pub use crate::lab::{Files, Lab, LabError, RunsOn, Stage, labs};
    pub use crate::properties::Properties;
    pub use crate::random::variation::{vary, with_default_intervals};
    pub use crate::settings::{default_values, node_configs, topics_with};
}
