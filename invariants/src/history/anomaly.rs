//! The anomalies: their names, their invariants, and the claims that allow them where their cause cannot be observed.
//!
//! | claim | what it allows |
//! |---|---|
//! | acks = 1 or 0 | losses, torn transactions, sends acknowledged out of order, an end below what was acknowledged |
//! | unclean election, or crashes ≥ in-sync replicas | also lost committed records, reused offsets, undone deletions |
//! | not idempotent | duplicates, sends acknowledged out of order |
//! | read_uncommitted | reads of aborted and undecided transactions, cycles through them |
//! | a subscription | skips and repetitions between polls |
//!
//! Kafka lets the writes of transactions interleave, so a cycle that depends on write order is allowed.

use evidence::{Acks, Claims, Isolation};
use serde::Serialize;

/// The severity of a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Gravity {
    /// Worth knowing, but violates no invariant.
    Informational,
    /// The claims permit it.
    Allowed,
    Broken,
}

/// An invariant over the history: its name, and what counts as evidence for it.
#[derive(Debug)]
pub(crate) struct Invariant {
    pub(crate) name: &'static str,
    /// The noun that is counted, and the words after it.
    pub(crate) evidence: (&'static str, &'static str),
}

macro_rules! invariants {
    ($($ident:ident = $name:literal, by $evidence:expr;)+) => {
        $(pub(crate) static $ident: Invariant = Invariant { name: $name, evidence: $evidence };)+
        /// All of them, in the order in which they are reported.
        pub(crate) static INVARIANTS: &[&Invariant] = &[$(&$ident,)+];
    };
}

invariants! {
    SURVIVE = "acknowledged records survive", by ("acknowledged record", "");
    ORDER = "order within a partition", by ("check", " of offsets and client operations");
    INVENTED = "no invented or altered record", by ("record", " read");
    DUPLICATE = "no duplicate when nothing was retried", by ("record", " read");
    REFUSED = "refused records stay away", by ("record", " read");
    OFFSETS = "acknowledged offsets are true", by ("acknowledged record", " read");
    REAL_TIME = "appends keep real-time order", by ("pair", " of adjacent records");
    ENDS = "the end of a log is never stale", by ("end offset lookup", "");
    DELETED = "deleted records stay deleted", by ("check", " of reads and lookups after a deletion");
    WHOLE = "transactions are whole", by ("transaction", "");
    RESULTS = "each input has one result", by ("pipeline input", "");
    CIRCLES = "transactions never depend on each other in a circle", by ("transaction", " that wrote");
    COMMITS = "committed offsets stay committed", by ("offset lookup", " after a commit");
    OWNER = "a partition has one owner in its group", by ("partition assignment", "");
}

/// The key of the invariant that no acknowledged record is lost.
pub const RECORDS_SURVIVE: &str = SURVIVE.name;

/// Invariants that only transactions, group members or administrators give evidence for.
pub const NEEDS_MORE_THAN_SENDS_AND_POLLS: &[&str] =
    &[DELETED.name, WHOLE.name, RESULTS.name, CIRCLES.name, COMMITS.name, OWNER.name];

/// What a history can show. The names are Jepsen's where it has one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Anomaly {
    LostWrite,
    Unseen,
    Duplicate,
    /// A record is read at a different offset than was acknowledged. Jepsen also calls this a duplicate.
    AcknowledgedElsewhere,
    InconsistentOffset,
    AbortedRead {
        in_transaction: bool,
    },
    PrecommittedRead,
    TornTransaction,
    ResultTwice,
    ResultMissing,
    InventedRecord,
    PollSkip {
        in_group: bool,
    },
    IntPollSkip,
    NonmonotonicPoll {
        in_group: bool,
    },
    IntNonmonotonicPoll,
    NonmonotonicSend,
    IntNonmonotonicSend,
    IntSendSkip,
    G0,
    G1c {
        by_order_of_writes: bool,
    },
    RealtimeOrder,
    /// `by_acknowledgement`: it contradicts an acknowledgement, rather than a read or a lookup.
    StaleRead {
        by_acknowledgement: bool,
    },
    DeletedRead,
    CommitRegression,
    AbortedCommit,
    CommittedTooFar,
    DoubleOwnership,
}

impl Anomaly {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Anomaly::LostWrite => "lost-write",
            Anomaly::Unseen => "unseen",
            Anomaly::Duplicate | Anomaly::AcknowledgedElsewhere => "duplicate",
            Anomaly::InconsistentOffset => "inconsistent-offset",
            Anomaly::AbortedRead { .. } => "aborted-read",
            Anomaly::PrecommittedRead => "precommitted-read",
            Anomaly::TornTransaction => "torn-transaction",
            Anomaly::ResultTwice => "result-twice",
            Anomaly::ResultMissing => "result-missing",
            Anomaly::InventedRecord => "invented-record",
            Anomaly::PollSkip { .. } => "poll-skip",
            Anomaly::IntPollSkip => "int-poll-skip",
            Anomaly::NonmonotonicPoll { .. } => "nonmonotonic-poll",
            Anomaly::IntNonmonotonicPoll => "int-nonmonotonic-poll",
            Anomaly::NonmonotonicSend => "nonmonotonic-send",
            Anomaly::IntNonmonotonicSend => "int-nonmonotonic-send",
            Anomaly::IntSendSkip => "int-send-skip",
            Anomaly::G0 => "G0",
            Anomaly::G1c { .. } => "G1c",
            Anomaly::RealtimeOrder => "realtime-order",
            Anomaly::StaleRead { .. } => "stale-read",
            Anomaly::DeletedRead => "deleted-read",
            Anomaly::CommitRegression => "commit-regression",
            Anomaly::AbortedCommit => "aborted-commit",
            Anomaly::CommittedTooFar => "committed-too-far",
            Anomaly::DoubleOwnership => "double-ownership",
        }
    }

    pub(crate) fn invariant(self) -> &'static Invariant {
        match self {
            Anomaly::LostWrite | Anomaly::Unseen => &SURVIVE,
            Anomaly::Duplicate => &DUPLICATE,
            Anomaly::AcknowledgedElsewhere => &OFFSETS,
            Anomaly::AbortedRead { .. } => &REFUSED,
            Anomaly::PrecommittedRead | Anomaly::TornTransaction => &WHOLE,
            Anomaly::ResultTwice | Anomaly::ResultMissing => &RESULTS,
            Anomaly::InventedRecord => &INVENTED,
            Anomaly::InconsistentOffset
            | Anomaly::PollSkip { .. }
            | Anomaly::IntPollSkip
            | Anomaly::NonmonotonicPoll { .. }
            | Anomaly::IntNonmonotonicPoll
            | Anomaly::NonmonotonicSend
            | Anomaly::IntNonmonotonicSend
            | Anomaly::IntSendSkip => &ORDER,
            Anomaly::G0 | Anomaly::G1c { .. } => &CIRCLES,
            Anomaly::RealtimeOrder => &REAL_TIME,
            Anomaly::StaleRead { .. } => &ENDS,
            Anomaly::DeletedRead => &DELETED,
            Anomaly::CommitRegression | Anomaly::AbortedCommit | Anomaly::CommittedTooFar => &COMMITS,
            Anomaly::DoubleOwnership => &OWNER,
        }
    }
}

/// The claims that decide which anomalies are allowed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Terms {
    pub(crate) acks: Acks,
    /// An acknowledgement waits for every replica in sync.
    pub(crate) acks_all: bool,
    /// A retried send leaves one record.
    pub(crate) idempotent: bool,
    pub(crate) read_committed: bool,
    unclean_election: bool,
    beyond_crashes: bool,
}

impl Terms {
    pub(crate) fn of(claims: &Claims) -> Terms {
        let beyond_crashes = match (claims.min_insync_replicas, claims.crash_budget) {
            (Some(replicas), Some(crashes)) => replicas <= crashes,
            _ => false,
        };
        Terms {
            acks: claims.acks,
            acks_all: claims.acks == Acks::All,
            idempotent: claims.idempotent,
            read_committed: claims.isolation == Isolation::ReadCommitted,
            unclean_election: claims.unclean_election,
            beyond_crashes,
        }
    }

    pub(crate) fn of_producer(self, acks: Acks, idempotent: bool) -> Terms {
        Terms { acks, acks_all: acks == Acks::All, idempotent, ..self }
    }

    pub(crate) fn without_lost_commits(self) -> Terms {
        Terms { unclean_election: false, beyond_crashes: false, ..self }
    }

    /// Whether committed records may be lost and their offsets reused.
    pub(crate) fn may_vanish(self) -> bool {
        self.unclean_election || self.beyond_crashes
    }

    /// Why an acknowledged record may be gone.
    pub(crate) fn excuse(self) -> Option<&'static str> {
        match self.acks {
            Acks::Leader => Some("acks=1 does not survive the loss of the leader"),
            Acks::None => Some("acks=0 guarantees nothing"),
            Acks::All if self.unclean_election => Some("the claims allow an unclean election"),
            Acks::All if self.beyond_crashes => Some("there were at least as many crashes as in-sync replicas"),
            Acks::All => None,
        }
    }

    /// The claim that allows acknowledged records to be lost, in a few words.
    pub(crate) fn loss_allowed_by(self) -> Option<&'static str> {
        match self.acks {
            Acks::Leader => Some("acks=1"),
            Acks::None => Some("acks=0"),
            Acks::All if self.unclean_election => Some("an unclean election"),
            Acks::All if self.beyond_crashes => Some("a power loss on every in-sync replica"),
            Acks::All => None,
        }
    }

    /// The claim that allows a record to be written twice, in a few words.
    pub(crate) fn duplicates_allowed_by(self) -> Option<&'static str> {
        match self.idempotent {
            false => Some("a producer without idempotence"),
            true if self.may_vanish() => self.loss_allowed_by(),
            true => None,
        }
    }

    pub(crate) fn gravity(self, anomaly: Anomaly) -> Gravity {
        let allowed = match anomaly {
            Anomaly::IntSendSkip | Anomaly::CommittedTooFar => return Gravity::Informational,
            Anomaly::G0 => true,
            Anomaly::LostWrite | Anomaly::Unseen | Anomaly::TornTransaction => self.excuse().is_some(),
            Anomaly::Duplicate | Anomaly::AcknowledgedElsewhere => !self.idempotent || self.may_vanish(),
            Anomaly::NonmonotonicSend | Anomaly::IntNonmonotonicSend => {
                !self.acks_all || !self.idempotent || self.may_vanish()
            }
            Anomaly::AbortedRead { in_transaction } => in_transaction && !self.read_committed,
            Anomaly::PrecommittedRead => !self.read_committed,
            Anomaly::G1c { by_order_of_writes } => by_order_of_writes || !self.read_committed,
            Anomaly::PollSkip { in_group } | Anomaly::NonmonotonicPoll { in_group } => in_group || self.may_vanish(),
            Anomaly::StaleRead { by_acknowledgement } => self.may_vanish() || (by_acknowledgement && !self.acks_all),
            Anomaly::InconsistentOffset
            | Anomaly::IntPollSkip
            | Anomaly::IntNonmonotonicPoll
            | Anomaly::RealtimeOrder
            | Anomaly::DeletedRead
            | Anomaly::AbortedCommit
            | Anomaly::CommitRegression => self.may_vanish(),
            // A `read_uncommitted` consumer sees aborted results.
            Anomaly::ResultTwice | Anomaly::ResultMissing => !self.read_committed || self.may_vanish(),
            Anomaly::InventedRecord | Anomaly::DoubleOwnership => false,
        };
        if allowed { Gravity::Allowed } else { Gravity::Broken }
    }
}
