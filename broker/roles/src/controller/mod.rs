//! The controller: decides about brokers and partitions, over the image that the metadata log builds (KIP-631).
//!
//! ```text
//!  command ─▶ decide ─▶ records ─▶ the log ─ committed ─▶ reply
//!                          └─▶ apply ─▶ the image that the next command is decided over
//! ```
//! Only the active controller has a `Controller`. It is built from the committed image once the quorum leader has
//! committed its first record, and dropped when that node steps down. Its image includes uncommitted records, which are
//! discarded with it.
//!
//! Invariants: a partition's leader is in its in-sync set; a clean election chooses only a member of that set; an
//! inactive broker leaves the set, unless the set would become empty (then all members stay, since each has every
//! committed record); a new leader bumps the leader epoch, and every change bumps the partition epoch.
//!
//! This module does not access the log or the quorum. Time and randomness are passed in.

mod alter_configs;
mod alter_partition;
mod assign_directories;
mod broker_settings;
mod brokers;
mod chance;
mod command;
mod create_partitions;
mod create_topics;
mod delete_topics;
mod draft;
mod elect_leaders;
mod eligible;
mod facts;
mod features;
mod fields;
mod fold;
mod image;
mod internal_topics;
mod named_settings;
mod omission;
mod placement;
mod places;
mod producer_ids;
mod reassign;
mod record;
mod refusal;
mod remote_logs;
mod repeated;
mod rollback;
mod security;
mod setting_values;
mod snapshot;
mod take_over;
#[cfg(test)]
mod tests;
mod throttled;
mod tiering_rules;
mod topic_settings;

use std::time::Duration;

use model::sorted::{SortedMap, SortedSet};
use model::{BrokerId, MetadataVersion, Planted, Time};

pub use self::broker_settings::{
    BROKER_SETTINGS, BrokerSetting, CLEANER_RATE, CONNECTION_RATE, CONNECTIONS_PER_IP, CONNECTIONS_PER_IP_OVERRIDES,
    COPY_THROTTLE, DIRECTORY_THROTTLE, DYNAMIC_KEYS, FOLLOWER_THROTTLE, LEADER_THROTTLE, REMOTE_FETCH_THROTTLE,
    STATE_BUDGET, dynamic_kind, is_tls_setting,
};
pub use self::command::{
    AlterConfigs, AlterPartition, AssignDirectories, Command, ConfigChanges, ConfigOperation, ConfigResource,
    CreatePartitions, CreateTopics, CreatedTopic, Decision, ElectLeaders, Election, Heartbeat, HeartbeatReply,
    InSyncChange, LevelChange, MorePartitions, NewTopic, PartitionState, Reassign, Reassignment, Registrant, Reply,
    TopicReference, UpdateLevel,
};
pub use self::create_topics::check_topic_name;
use self::draft::Draft;
pub use self::facts::{RegisteredSettings, STORE_ID};
pub use self::image::{Image, Partition, Registration, Topic};
pub use self::internal_topics::{GROUPS_TOPIC, InternalTopics, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC};
pub use self::named_settings::{
    CLIENT_METRICS_SETTINGS, CONSUMER_HEARTBEAT_INTERVAL, CONSUMER_SESSION_TIMEOUT, ConsumerTimers, GROUP_SETTINGS,
    NamedSettings, SHARE_DELIVERY_LIMIT, SHARE_HEARTBEAT_INTERVAL, SHARE_ISOLATION_LEVEL, SHARE_LOCK_DURATION,
    SHARE_LOCKS_MAX, SHARE_MAY_RENEW, SHARE_OFFSET_RESET, SHARE_SESSION_TIMEOUT, STREAMS_HEARTBEAT_INTERVAL,
    STREAMS_INITIAL_DELAY, STREAMS_SESSION_TIMEOUT, STREAMS_STANDBY_REPLICAS, ShareTimers,
};
pub use self::record::{
    BrokerChange, BrokerConfig, FeatureLevel, NamedEndpoint, PartitionChange, PartitionRecord, ProducerIds, Record,
    RecordError, RegisterBroker, RemoveTopic, TopicConfig, TopicRecord, UnregisterBroker,
};
pub use self::refusal::Refusal;
pub use self::remote_logs::commit_remote_log;
pub use self::repeated::repeated;
pub use self::rollback::{DirectoryEpochs, ROLLED_BACK};
pub use self::security::{
    Acls, Action, AlterSecurity, Authorizer, CredentialRecord, QuotaChange, QuotaRecord, Security, SecurityRecord,
    Verdict,
};
pub use self::setting_values::{Kind, Syntax, Unit, address_limits};
pub use self::take_over::{RESTORE_EPOCH_STEP, TakeOver};
pub use self::throttled::is_throttled;
pub use self::topic_settings::{Source, TOPIC_SETTINGS, TopicDefaults, TopicSetting};
use crate::quorum::VoterSet;

#[derive(Clone, Debug)]
pub struct Settings {
    /// `num.partitions`
    pub default_partitions: i32,
    /// `default.replication.factor`
    pub default_replication_factor: i16,
    pub internal_topics: InternalTopics,
    /// `broker.session.timeout.ms`
    pub session_timeout: Duration,
    /// `flush.policy = commit` on this node. It stands in for that of a broker which reports none.
    pub answers_after_sync: bool,
    /// Topic defaults from this node's configuration.
    pub topic_defaults: TopicDefaults,
    pub consumer_timers: ConsumerTimers,
    pub share_timers: ShareTimers,
    /// `auto.leader.rebalance.enable`; none: leaders stay where they are.
    pub leader_imbalance: Option<LeaderImbalance>,
    /// The newest metadata version that this release supports.
    pub metadata_version_max: MetadataVersion,
    /// The SCRAM users that a new cluster starts with.
    pub initial_users: Vec<CredentialRecord>,
    pub planted: Planted,
}

/// When partitions are given back to their preferred leaders.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaderImbalance {
    /// `leader.imbalance.check.interval.seconds`
    pub check_interval: Duration,
    /// `leader.imbalance.per.broker.percentage`: the share of a broker's preferred partitions that others may lead.
    pub percentage_max: usize,
}

#[derive(Debug)]
pub struct Controller {
    settings: Settings,
    /// The cluster with all that was decided, committed or not.
    image: Image,
    /// Each broker's last heartbeat or registration. Not logged: a new controller gives every broker a full session.
    heard: SortedMap<BrokerId, Time>,
    /// Brokers that have registered here and are about to be unfenced.
    starting: SortedSet<BrokerId>,
    started: Time,
    /// When leader balance was last checked.
    balanced: Time,
}

impl Controller {
    /// The active controller from `now` on. `image` has all that is in the log.
    pub fn new(settings: Settings, image: Image, now: Time) -> Controller {
        Controller { settings, image, heard: SortedMap::new(), starting: SortedSet::new(), started: now, balanced: now }
    }

    /// Decides, renews sessions and applies the records. The caller must append them as one batch at the image's
    /// previous end offset.
    pub fn step(&mut self, now: Time, chance: u64, command: &Command) -> Result<Decision, Refusal> {
        self.step_with(now, chance, command, RegisteredSettings::default())
    }

    /// The same, with the `settings` of a broker that registers.
    pub fn step_with(
        &mut self,
        now: Time,
        chance: u64,
        command: &Command,
        settings: RegisteredSettings,
    ) -> Result<Decision, Refusal> {
        let is_starting = |&broker: &BrokerId| !self.image.is_active(broker) && now < self.session_ends(broker);
        self.starting = self.starting.iter().copied().filter(is_starting).collect();
        let decision = match command {
            Command::RegisterBroker(registrant) => self.register_broker(now, registrant, settings),
            _ => self.decide(now, chance, command),
        }?;
        if let Command::RegisterBroker(registrant) = command {
            self.starting.insert(registrant.broker);
        }
        match command {
            Command::RegisterBroker(Registrant { broker, .. }) | Command::Heartbeat(Heartbeat { broker, .. }) => {
                self.heard.insert(*broker, now);
            }
            Command::EndSessions(gone) => self.forget_sessions(gone),
            Command::AlterPartition(_)
            | Command::AssignDirectories(_)
            | Command::CreateTopics(_)
            | Command::AlterConfigs(_)
            | Command::AlterSecurity(_)
            | Command::DeleteTopics(_)
            | Command::CreatePartitions(_)
            | Command::AllocateProducerIds { .. }
            | Command::ElectLeaders(_)
            | Command::Reassign(_)
            | Command::UnregisterBroker(_)
            | Command::UpdateLevel(_)
            | Command::TakeOver(_)
            | Command::BalanceLeaders
            | Command::ExpireSessions => {}
        }
        if *command == Command::BalanceLeaders {
            self.balanced = now;
        }
        for record in &decision.records {
            self.image.apply(record);
            self.check(record);
        }
        Ok(decision)
    }

    /// What to do about `command`; `chance` is 64 random bits.
    pub fn decide(&self, now: Time, chance: u64, command: &Command) -> Result<Decision, Refusal> {
        let decision = match command {
            Command::Heartbeat(heartbeat) => self.heartbeat(heartbeat).map(|decision| self.with_growth(decision)),
            Command::RegisterBroker(registrant) => self.register_broker(now, registrant, RegisteredSettings::default()),
            Command::AlterPartition(request) => self.alter_partition(request),
            Command::AssignDirectories(request) => self.assign_directories(request),
            Command::CreateTopics(request) => self.create_topics(chance, request),
            Command::AlterConfigs(request) => Ok(self.alter_configs(request)),
            Command::AlterSecurity(request) => self.alter_security(request),
            Command::DeleteTopics(topics) => Ok(self.delete_topics(topics)),
            Command::CreatePartitions(request) => Ok(self.create_partitions(chance, request)),
            Command::AllocateProducerIds { broker, broker_epoch } => self.allocate_producer_ids(*broker, *broker_epoch),
            Command::ElectLeaders(request) => Ok(self.elect_leaders(request)),
            Command::Reassign(request) => Ok(self.reassign(request)),
            Command::UnregisterBroker(broker) => self.unregister_broker(*broker),
            Command::UpdateLevel(request) => self.update_level(request),
            Command::TakeOver(request) => Ok(self.take_over(chance, *request)),
            Command::BalanceLeaders => Ok(self.balance_leaders()),
            Command::ExpireSessions => Ok(self.expire_sessions(now)),
            Command::EndSessions(gone) => Ok(self.end_sessions(gone)),
        }?;
        Ok(omission::without_what_is_omitted(self.settings.planted, command, decision))
    }

    /// Applies a voters record that the quorum itself appended at the image's end offset.
    pub fn take_voters(&mut self, voters: &VoterSet) {
        self.image.apply(&Record::Voters(voters.clone()));
    }

    /// The next session expiry or leader balance check. None if no broker has a session.
    pub fn deadline(&self) -> Option<Time> {
        self.next_session_end().map(|end| self.next_balance().map_or(end, |next| next.min(end)))
    }

    /// What is due by now.
    pub fn due(&self, now: Time) -> Option<Command> {
        if self.next_session_end().is_some_and(|end| end <= now) {
            return Some(Command::ExpireSessions);
        }
        self.next_balance().filter(|next| *next <= now).map(|_| Command::BalanceLeaders)
    }

    fn next_session_end(&self) -> Option<Time> {
        let unfenced = self.image.brokers.iter().filter(|(_, registration)| !registration.fenced);
        unfenced.map(|(&broker, _)| self.session_ends(broker)).min()
    }

    fn next_balance(&self) -> Option<Time> {
        self.settings.leader_imbalance.map(|imbalance| self.balanced + imbalance.check_interval)
    }

    /// The cluster as decided so far.
    pub fn image(&self) -> &Image {
        &self.image
    }

    fn draft(&self) -> Draft {
        Draft::new(&self.image, &self.settings)
    }

    fn check(&self, record: &Record) {
        let id = match record {
            Record::Partition(record) => (record.topic, record.index),
            Record::PartitionChange(change) => (change.topic, change.index),
            Record::NoOp
            | Record::RegisterBroker(_)
            | Record::BrokerChange(_)
            | Record::Topic(_)
            | Record::TopicConfig(_)
            | Record::BrokerConfig(_)
            | Record::RemoveTopic(_)
            | Record::UnregisterBroker(_)
            | Record::Voters(_)
            | Record::ProducerIds(_)
            | Record::Security(_)
            | Record::FeatureLevel(_) => return,
        };
        let Some(partition) = self.image.partition(model::PartitionId { topic: id.0, index: id.1 }) else { return };
        assert!(!partition.in_sync.is_empty());
        assert!(partition.in_sync.iter().all(|member| partition.replicas.contains(member)));
        assert!(partition.leader.is_none_or(|leader| partition.in_sync.contains(&leader)));
        assert!(partition.leader.is_none_or(|leader| self.image.brokers.contains_key(&leader)));
    }
}
