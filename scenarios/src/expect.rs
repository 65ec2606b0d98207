//! The expectations of a run: what it must reach, how long it may be unavailable, which invariants it must violate.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::cluster::FlushPolicy;
use crate::words::{Span, WordError, nearest, word};
use crate::workload::Acks;

/// What is expected of the run, in addition to the invariants.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Expect {
    /// What must happen at least once. A run that misses one of these fails.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub reach: Vec<Goal>,
    /// While no fault is active, every partition accepts writes again within this time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unavailable_at_most: Option<Span>,
    /// The longest time that a partition may be without a live leader.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failover_at_most: Option<Span>,
    /// The number of leader elections, over all partitions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub elections_at_most: Option<u32>,
    /// The number of acknowledged records.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub acknowledged_at_least: Option<u64>,
    /// The maximum number of acknowledged records that no consumer receives.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unread_at_most: Option<u64>,
    /// The maximum number of duplicates that a consumer or its group receives.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub read_again_at_most: Option<u64>,
    /// The maximum number of records that a consumer receives out of their producer's order.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub out_of_order_at_most: Option<u64>,
    /// The maximum number of records that a share group delivers more than once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub redelivered_at_most: Option<u64>,
    /// The workload is constant, so disk use, accounted memory and the logs of coordinators must stop growing within
    /// the first quarter of the run.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub levels_off: bool,
    /// The names of the invariants that the run must violate. A violation that the claims allow counts too.
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "invariants")]
    pub broken: Vec<String>,
    /// The invariants that it may violate.
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "invariants")]
    pub allowed: Vec<String>,
}

impl Expect {
    /// The invariants whose violation is expected or allowed.
    pub fn tolerated(&self) -> impl Iterator<Item = &String> {
        self.broken.iter().chain(&self.allowed)
    }
}

/// The keys of `[expect]` that bound the figures of topics and groups.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct Bounds {
    /// The most records that may be lost, in all topics together, even if the settings allow it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost_at_most: Option<u64>,
    /// The most records that may be in a log more than once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub duplicated_at_most: Option<u64>,
    /// The most records that groups and consumers may never read although they were not lost, in all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub skipped_at_most: Option<u64>,
    /// The most records that groups may read and never process.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unprocessed_at_most: Option<u64>,
    /// The longest time that a partition may take no writes, also during a fault.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub without_writes_at_most: Option<Span>,
    /// The longest time that a group or consumer may get nothing from a partition in which a record is waiting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub without_reads_at_most: Option<Span>,
    /// The most acknowledged records that a group or consumer may be behind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag_at_most: Option<u64>,
}

impl Bounds {
    /// True if it bounds nothing.
    pub fn is_empty(&self) -> bool {
        *self == Bounds::default()
    }
}

/// The guarantees to check, if they differ from those that follow from clients, topics and flush policy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Claims {
    /// When a producer counts a record as safe.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub acks: Option<Acks>,
    /// A retried send leaves one record.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub idempotent: Option<bool>,
    /// Which records of transactions a consumer sees.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub isolation: Option<Isolation>,
    /// A replica that is not in sync may be elected, and the records that it lacks are lost.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unclean_election: Option<bool>,
    /// How many replicas must be in sync for a write with acks=all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_insync_replicas: Option<u32>,
    /// When an append counts as durable.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub flush_policy: Option<FlushPolicy>,
    /// How many power losses acknowledged records survive.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub crash_budget: Option<u32>,
}

impl Claims {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Claims::default()
    }
}

/// Which records of transactions a consumer sees.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Isolation {
    /// Skips aborted transactions, and stops before the first open one.
    ReadCommitted,
    /// All records, including those of open and aborted transactions.
    ReadUncommitted,
}

macro_rules! reaches {
    ($($(#[doc = $doc:literal])+ $name:ident = $word:literal,)+) => {
        /// Something that a run may reach, counted from when the workload begins.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
        pub enum Reach { $($(#[doc = $doc])+ #[serde(rename = $word)] $name,)+ }

        impl Reach {
            /// Every event that can be a goal.
            pub const ALL: &'static [Reach] = &[$(Reach::$name,)+];

            /// The words for it in files and reports.
            pub fn words(self) -> &'static str {
                match self { $(Reach::$name => $word,)+ }
            }
        }
    };
}

reaches! {
    /// A partition's leader changed.
    LeaderChanged = "leader changed",
    /// The leader of the metadata quorum changed.
    ControllerChanged = "controller changed",
    /// A replica left the in-sync set of a partition.
    InSyncSetShrank = "in-sync set shrank",
    /// A replica came back into the in-sync set of a partition.
    InSyncSetGrew = "in-sync set grew",
    /// A partition had no leader.
    PartitionOffline = "partition offline",
    /// The controller fenced a broker.
    BrokerFenced = "broker fenced",
    /// A broker's memory budget was used up, and a request or response had to wait.
    WaitedForMemory = "waited for memory",
    /// A replica truncated its log to match its leader's.
    LogTruncated = "log truncated",
    /// Recovery cut a torn tail.
    TornTailCut = "torn tail cut",
    /// A log was opened again after its broker went down.
    LogRecovered = "log recovered",
    /// Records at a log's start were deleted: by retention, or because a client asked.
    RecordsDeleted = "records deleted",
    /// Compaction replaced some segments.
    LogCompacted = "log compacted",
    /// A follower's whole log was below its leader's log start offset, so it was reset to that offset.
    LogBegunAnew = "log begun anew",
    /// A follower's log was reset because it was damaged, or because its leader had none of it after an unclean
    /// election.
    LogGivenUp = "log given up",
    /// A node took a snapshot of the metadata.
    SnapshotTaken = "snapshot taken",
    /// A node got a snapshot of the metadata from its leader.
    SnapshotInstalled = "snapshot installed",
    /// Metadata records that a snapshot covers were deleted.
    MetadataLogCut = "metadata log cut",
    /// A producer sent a record again.
    ProducerRetried = "producer retried",
    /// A producer gave up on a record after an error or a timeout.
    SendFailed = "send failed",
    /// A client that was paused or dead came back.
    ClientReturned = "client returned",
    /// A consumer slept, and woke.
    ConsumerSlept = "consumer slept",
    /// Every consumer read all that was acknowledged for it.
    AllRead = "all read",
    /// A bit flipped in what was stored.
    BitRotted = "bit rotted",
    /// A sector cannot be read any more.
    SectorUnreadable = "sector unreadable",
    /// A disk lied about a write.
    WriteLost = "write lost",
    /// A disk misdirected a write.
    WriteMisdirected = "write misdirected",
    /// An operator moved a damaged log away, so that it was replicated again.
    LogMovedAway = "log moved away",
    /// A node got an empty disk.
    DiskWiped = "disk wiped",
    /// A broker noticed that a log cannot be written, read or trusted.
    DiskFailureNoticed = "disk failure noticed",
    /// A broker took a log directory offline and continued with the others.
    LogDirectoryFailed = "log directory failed",
    /// A node stopped with an error.
    NodeGaveUp = "node gave up",
    /// The simulator undid corruption that had hit the last good copy.
    HarmUndone = "harm undone",
    /// The operator put an earlier state of a node's disk back.
    DiskPutBack = "disk put back",
    /// The operator restored all nodes from a backup.
    BackupRestored = "backup restored",
    /// The operator completed a procedure, or corrected a mistake.
    ProcedureDone = "procedure done",
    /// A node or the cluster refused what the scenario expects it to refuse.
    OperatorRefused = "operator refused",
    /// An acknowledged record is on no replica.
    AckedRecordLost = "acked record lost",
}

impl std::fmt::Display for Reach {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(self.words())
    }
}

/// What a run must reach: an observable event, or a coverage point by its sentence (`model::reached!`).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Goal {
    /// An observable event.
    Seen(Reach),
    /// A coverage point, by its sentence.
    Point(String),
}

word!(Goal, "what must have happened, as \"leader changed\", or a point in the code by its sentence", Goal::pattern());

impl Goal {
    /// Of a word, or of a sentence.
    fn pattern() -> String {
        let words: Vec<&str> = Reach::ALL.iter().map(|reach| reach.words()).collect();
        format!("^({}|[^ ]+( [^ ]+){{3,}})$", words.join("|"))
    }
}

impl From<Reach> for Goal {
    fn from(reach: Reach) -> Goal {
        Goal::Seen(reach)
    }
}

impl std::fmt::Display for Goal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Goal::Seen(reach) => reach.fmt(f),
            Goal::Point(sentence) => f.pad(sentence),
        }
    }
}

/// Coverage points of earlier releases, each with the point that has replaced it.
const RENAMED_POINTS: &[(&str, &str)] =
    &[("a start overlooked what is left of a partition", "a start could not remove what is left of a partition")];

impl std::str::FromStr for Goal {
    type Err = WordError;

    fn from_str(text: &str) -> Result<Goal, WordError> {
        if let Some(reach) = Reach::ALL.iter().find(|reach| reach.words() == text) {
            return Ok(Goal::Seen(*reach));
        }
        let text = RENAMED_POINTS.iter().find(|(old, _)| *old == text).map_or(text, |(_, new)| *new);
        let points = model::coverage::names();
        // A program that does not link the broker cannot know its points, so it accepts any sentence.
        let may_be_one = !model::coverage::is_complete() && model::coverage::is_sentence(text);
        if points.contains(text) || may_be_one {
            return Ok(Goal::Point(text.to_owned()));
        }
        let words: Vec<&str> = Reach::ALL.iter().map(|reach| reach.words()).collect();
        let meant = [nearest(text, words.iter().copied()), nearest(text, points)];
        let meant: Vec<String> = meant.into_iter().flatten().map(|word| format!("\"{word}\"")).collect();
        let help = if meant.is_empty() {
            format!("write one of {}, or the sentence of a coverage point", words.join(", "))
        } else {
            format!("did you mean {}?", meant.join(" or "))
        };
        Err(WordError::new(format!("there is no event or coverage point \"{text}\""), help))
    }
}

/// People say it shorter.
const SHORT: [(&str, &str); 1] = [("acked records survive", "acknowledged records survive")];

fn invariants<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    let mut invariants = Vec::<String>::deserialize(deserializer)?;
    for invariant in &mut invariants {
        if let Some((_, full)) = SHORT.iter().find(|(short, _)| short == invariant) {
            *invariant = (*full).into();
        }
    }
    Ok(invariants)
}
