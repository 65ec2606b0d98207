//! The generated faults. Each is aimed at a partition or a request that the application has used.

use std::time::Duration;

use audit::{Checks, Partition, Usage, topic_name};
use model::sorted::SortedMap;
use scenarios::{Scenario, Span};
use sim::Stream;

use super::timeouts;

/// Longer than the default of `auto.commit.interval.ms`, so that such a commit passes a Produce that is held.
const HOLD: Duration = Duration::from_secs(6);
/// The longer ones outlast the timeouts that services usually put around a send, which the wire does not show.
pub const HOLDS: [Duration; 3] = [HOLD, Duration::from_secs(16), Duration::from_secs(36)];
/// How long an application is given to react to an error that is not retriable, and for its last auto-commit.
pub const REACTION: Duration = HOLD;
/// Longer than the default of `delivery.timeout.ms`, which is two minutes in Java and five in librdkafka.
const OUTAGE: Duration = Duration::from_secs(310);
/// How much longer than its `max.poll.interval.ms` a consumer sleeps.
const OVERSLEEP: Duration = Duration::from_secs(10);
/// Less than the hour by which a broker lets a record's timestamp be ahead.
const CLOCK_JUMP: &str = "-10min";
/// Longer than the default retention of records and of offsets, which is a week.
const SUSPEND: &str = "192h";
pub const CUT: &str = r#"partition { split = "all clients", from = "all brokers" }"#;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    CrashLeader,
    IsolateLeader,
    MoveLeader,
    SlowNetwork,
    CrashGroupCoordinator,
    CrashTransactionCoordinator,
    DropProduceResponse,
    FailProduce,
    RefuseProduce,
    LateProduce,
    DropCommitResponse,
    DropEndTxnResponse,
    KillBeforeCommit,
    KillAfterCommit,
    HoldProduceAndKill,
    Kill,
    Restart,
    Pause,
    Zombie,
    PauseNearTimeout { is_long: bool },
    OutageNearTimeout { is_long: bool },
    JumpClock,
    SleepPastPollInterval,
    Outage,
    Suspend,
}

pub const BROKERS: &[Kind] = &[
    Kind::CrashLeader,
    Kind::IsolateLeader,
    Kind::MoveLeader,
    Kind::SlowNetwork,
    Kind::CrashGroupCoordinator,
    Kind::CrashTransactionCoordinator,
];
pub const REQUESTS: &[Kind] = &[
    Kind::DropProduceResponse,
    Kind::FailProduce,
    Kind::RefuseProduce,
    Kind::LateProduce,
    Kind::DropCommitResponse,
    Kind::DropEndTxnResponse,
];
pub const KILLS: &[Kind] = &[Kind::KillBeforeCommit, Kind::KillAfterCommit, Kind::HoldProduceAndKill, Kind::Kill];
pub const SIGNALS: &[Kind] = &[Kind::Restart, Kind::Pause, Kind::Zombie];
pub const LONG: &[Kind] = &[
    Kind::JumpClock,
    Kind::SleepPastPollInterval,
    Kind::Outage,
    Kind::PauseNearTimeout { is_long: true },
    Kind::OutageNearTimeout { is_long: true },
    Kind::Suspend,
];

impl Kind {
    pub fn ends_process(self) -> bool {
        self == Kind::Restart || KILLS.contains(&self)
    }

    /// Whether the client library gives up on a record, and reports an error to the application.
    pub fn fails_sends(self) -> bool {
        matches!(self, Kind::RefuseProduce | Kind::Outage | Kind::OutageNearTimeout { is_long: true })
    }

    /// Whether it lasts for about as long as one of the application's timeouts.
    pub fn waits_for_timeout(self) -> bool {
        use Kind::*;
        matches!(self, Zombie | PauseNearTimeout { .. } | OutageNearTimeout { .. } | SleepPastPollInterval | Outage)
    }

    /// Whether it makes the application read again what it has not committed.
    pub fn needs_commit(self) -> bool {
        self.fails_sends() || self.waits_for_timeout() || self.ends_process() && self != Kind::KillAfterCommit
    }
}

pub struct Planned {
    pub words: String,
    pub lasts: Duration,
    pub waits_for_request: bool,
}

pub struct Generator<'a> {
    pub scenario: &'a Scenario,
    /// The number of different programs, and of their processes.
    pub services: usize,
    pub copies: u32,
    pub checks: &'a Checks,
    /// Counts from 1. Consecutive rounds hold a Produce for different times.
    pub round: u64,
}

impl Generator<'_> {
    /// Whether such a fault can affect an application that does this, in a way that something would show.
    pub fn applies(&self, kind: Kind, usage: &Usage) -> bool {
        let writes = !usage.written.is_empty();
        match kind {
            Kind::CrashLeader | Kind::SlowNetwork | Kind::Restart | Kind::Pause | Kind::JumpClock | Kind::Suspend => {
                writes || !usage.read.is_empty()
            }
            Kind::IsolateLeader | Kind::MoveLeader => !self.partitions(kind, usage).is_empty(),
            Kind::CrashGroupCoordinator | Kind::CrashTransactionCoordinator => {
                !coordinators(kind, usage).is_empty() && (writes || !usage.read.is_empty())
            }
            Kind::Zombie => {
                usage.commits && self.services.max(1) < self.copies as usize && timeouts::zombie(usage).is_some()
            }
            // A send may expire meanwhile.
            Kind::PauseNearTimeout { is_long } | Kind::OutageNearTimeout { is_long } => {
                let is_judged = if writes { !self.judged_outputs(usage).is_empty() } else { usage.commits };
                is_judged && !timeouts::around(usage, is_long).is_empty()
            }
            Kind::DropProduceResponse | Kind::FailProduce => writes && usage.has_acks,
            Kind::SleepPastPollInterval => usage.poll_interval.is_some_and(|interval| interval <= timeouts::LONG_MAX),
            Kind::RefuseProduce | Kind::Outage => usage.has_acks && !self.judged_outputs(usage).is_empty(),
            Kind::LateProduce | Kind::HoldProduceAndKill => writes,
            Kind::DropCommitResponse | Kind::KillBeforeCommit => usage.commits,
            Kind::DropEndTxnResponse => usage.has_transactions,
            // For results that are records, the held Produce covers this.
            Kind::KillAfterCommit => usage.commits && (!writes || self.checks.has_command),
            Kind::Kill => !(usage.commits || writes || usage.is_early),
        }
    }

    pub fn draw(&self, kind: Kind, usage: &Usage, stream: &mut Stream) -> Option<Planned> {
        let partition = stream.pick(&self.partitions(kind, usage)).map(|one| format!("{}/{}", one.topic, one.index))?;
        let copy = match self.copies {
            1 => "application".into(),
            copies => format!("application {}", 1 + stream.below(copies.into())),
        };
        // Otherwise the busiest service would get every fault.
        let mut aimed = |request: &str, used: &[(Partition, usize)]| match stream.pick(&busy_topics(used)) {
            Some(topic) if 1 < self.services => format!("the next {request} {topic}"),
            _ => format!("the next {}", request.split(' ').next().unwrap_or(request)),
        };
        let (produce, commit) = (aimed("Produce to", &usage.written), aimed("commit of", &usage.read));
        let output = stream.pick(&busy_topics(&self.judged_outputs(usage))).map(|topic| topic.to_string());
        let tenths = match kind {
            Kind::CrashLeader | Kind::CrashGroupCoordinator | Kind::CrashTransactionCoordinator => 10..25,
            // Long enough for a new controller and then a new leader to be elected. Clients still reach the old one.
            Kind::IsolateLeader => 45..55,
            Kind::SlowNetwork | Kind::LateProduce => 10..20,
            Kind::Pause | Kind::JumpClock => 10..40,
            _ => 5..15,
        };
        let milliseconds = 100 * stream.between(tenths);
        let (span, lasts) = (format!("{milliseconds}ms"), Duration::from_millis(milliseconds));
        let at_once = |words: String| Planned { words, lasts, waits_for_request: false };
        let armed = |words: String| Planned { words, lasts, waits_for_request: true };
        Some(match kind {
            Kind::CrashLeader => at_once(format!("crash leader of {partition} for {span}")),
            Kind::CrashGroupCoordinator | Kind::CrashTransactionCoordinator => {
                at_once(format!("crash {} for {span}", stream.pick(&coordinators(kind, usage))?))
            }
            Kind::IsolateLeader => {
                let mut topics = busy_topics(&usage.written);
                topics.retain(|topic| usage.weakly_acked.contains(*topic));
                match stream.pick(&topics) {
                    // The leader acknowledges that record alone, and then loses it.
                    Some(topic) => armed(format!(
                        "partition {{ split = \"the receiver\" }} for {span} before the next Produce to {topic}"
                    )),
                    None => at_once(format!("partition {{ split = \"leader of {partition}\" }} for {span}")),
                }
            }
            Kind::MoveLeader => at_once(format!("move leader of {partition}")),
            Kind::SlowNetwork => {
                at_once(format!("slow {{ of = \"leader of {partition}\", latency = \"50ms..200ms\" }} for {span}"))
            }
            Kind::DropProduceResponse => armed(format!("drop the response to {produce}")),
            Kind::FailProduce => armed(format!("fail {produce} with NOT_ENOUGH_REPLICAS")),
            // Clients give up on this error at once, where a retriable one takes minutes. It says nothing against the
            // record, so no application may drop that.
            Kind::RefuseProduce => Planned {
                lasts: REACTION,
                ..armed(format!("fail the next Produce to {} with UNKNOWN_SERVER_ERROR", output?))
            },
            Kind::LateProduce => armed(format!("deliver {produce} {span} late")),
            Kind::DropCommitResponse => armed(format!("drop the response to {commit}")),
            Kind::DropEndTxnResponse => armed("drop the response to the next EndTxn".into()),
            Kind::KillBeforeCommit if self.services <= 1 => {
                armed(format!("kill application between a fetch and its commit for {span}"))
            }
            Kind::KillBeforeCommit => armed(format!("kill application before {commit} for {span}")),
            Kind::KillAfterCommit => armed(format!("kill application after {commit} for {span}")),
            Kind::HoldProduceAndKill => {
                let hold = self.hold();
                let words = format!("hold {produce} for {}s, then kill application for {span}", hold.as_secs());
                Planned { lasts: hold + lasts, ..armed(words) }
            }
            Kind::Kill => at_once(format!("kill {copy} for {span}")),
            Kind::Restart => at_once(format!("restart {copy} for {span}")),
            Kind::Pause => at_once(format!("pause {copy} for {span}")),
            Kind::Zombie => {
                let lasts = timeouts::zombie(usage)?;
                let request = timeouts::before_transaction(usage, lasts).unwrap_or(commit);
                Planned { lasts, ..armed(format!("pause the sender for {} before {request}", Span(lasts))) }
            }
            Kind::PauseNearTimeout { is_long } | Kind::OutageNearTimeout { is_long } => {
                let lasts = *stream.pick(&timeouts::around(usage, is_long))?;
                let moments = [
                    (!usage.written.is_empty()).then(|| format!("before {produce}")),
                    usage.commits.then(|| format!("before {commit}")),
                    usage.has_transactions.then(|| "before the next EndTxn".into()),
                ];
                let moments: Vec<String> = moments.into_iter().flatten().collect();
                let what = if let Kind::PauseNearTimeout { .. } = kind { "pause the sender" } else { CUT };
                Planned { lasts, ..armed(format!("{what} for {} {}", Span(lasts), stream.pick(&moments)?)) }
            }
            Kind::JumpClock => at_once(format!("jump the clock of application by {CLOCK_JUMP} for {span}")),
            Kind::SleepPastPollInterval => {
                let lasts = usage.poll_interval? + OVERSLEEP;
                Planned { lasts, ..at_once(format!("pause {copy} for {}", Span(lasts))) }
            }
            Kind::Outage => {
                let words = format!("{CUT} for {} before the next Produce to {}", Span(OUTAGE), output?);
                Planned { lasts: OUTAGE, ..armed(words) }
            }
            Kind::Suspend => at_once(format!("suspend application for {SUSPEND}")),
        })
    }

    /// How long a request is held in this round.
    pub fn hold(&self) -> Duration {
        HOLDS[(self.round.wrapping_sub(1) % HOLDS.len() as u64) as usize]
    }

    /// The partitions whose leader such a fault may be aimed at.
    fn partitions<'a>(&self, kind: Kind, usage: &'a Usage) -> Vec<&'a Partition> {
        // An isolated leader matters most to its producers.
        let read = usage.read.iter().filter(|_| kind != Kind::IsolateLeader || usage.written.is_empty());
        let has_followers = |partition: &&Partition| {
            1 < self.scenario.topic(&partition.topic).map_or(self.scenario.cluster.brokers, |topic| topic.replicas)
        };
        let needs_followers = matches!(kind, Kind::IsolateLeader | Kind::MoveLeader);
        let all = usage.written.iter().chain(read).map(|(partition, _)| partition);
        all.filter(|partition| !needs_followers || has_followers(partition)).collect()
    }

    /// The written partitions in which a check would miss a record. Elsewhere the wire cannot tell an error that was
    /// swallowed from one that was handled.
    fn judged_outputs(&self, usage: &Usage) -> Vec<(Partition, usize)> {
        let judged = usage.written.iter().filter(|(partition, _)| self.checks.judges(&partition.topic));
        let judged: Vec<_> = judged.cloned().collect();
        if judged.is_empty() && self.checks.has_command { usage.written.clone() } else { judged }
    }
}

/// The selectors for such a fault. They allow the same characters as the names of topics.
fn coordinators(kind: Kind, usage: &Usage) -> Vec<String> {
    let (role, names): (_, Vec<_>) = match kind {
        Kind::CrashGroupCoordinator => ("coordinator", usage.groups.iter().collect()),
        _ => ("transaction coordinator", usage.transactional_id.iter().collect()),
    };
    names.into_iter().flat_map(|name| topic_name(name)).map(|name| format!("{role} of {name}")).collect()
}

/// Skips topics with few records, such as one for dead letters: a fault could wait long for their next request.
pub fn busy_topics(partitions: &[(Partition, usize)]) -> Vec<&str> {
    let mut records = SortedMap::new();
    partitions.iter().for_each(|(partition, count)| *records.entry(&*partition.topic).or_insert(0) += count);
    let most = records.values().copied().max().unwrap_or(0);
    records.into_iter().filter(|(_, count)| most <= count * 4).map(|(topic, _)| topic).collect()
}
