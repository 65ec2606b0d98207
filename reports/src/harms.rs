//! The sentences of a conclusion that come from the figures of topics and groups, each with its cause.

use std::cmp::Reverse;
use std::ops::Range;

use evidence::{Key, What};
use invariants::internal::{Reading, Service, Skip, Stall};
use model::Time;
use model::sorted::SortedMap;

use crate::conclusion::{Harm, HarmKind};
use crate::findings::{Analysis, WAIT_MIN_MS};
use crate::key_events::duration;
use crate::outage::Outage;
use crate::records::counted;
use crate::run::Run;
use crate::service::Rebalance;

const PAUSED: &str = " was paused";

/// The largest of each kind comes first. Of the times without reads there is only the longest.
pub(crate) fn harms(
    run: &Run,
    service: &Service,
    rebalances: &[Rebalance],
    outages: &SortedMap<Key, Outage>,
) -> Vec<Harm> {
    let mut harms = Vec::new();
    let Service { totals, readers, .. } = service;
    if let Some(most) = totals.failed.first() {
        let amount = totals.failed.iter().map(|failure| failure.records).sum();
        let cause = Disturbance::last_before(run, most.first);
        let (after, mostly) = (Disturbance::after(cause.as_ref()), if amount == most.records { "" } else { "mostly " });
        let what = format!("producers gave up {}{after}, {mostly}with \"{}\"", counted(amount), most.error);
        harms.push(Harm { event: cause.map(|cause| cause.event), ..Harm::new(HarmKind::Failed, amount, what) });
    }
    if 0 < totals.reordered {
        let what = format!("{} overtook the one sent before, in the same partition", counted(totals.reordered));
        harms.push(Harm::new(HarmKind::Reordered, totals.reordered, what));
    }
    for (name, reading) in readers {
        harms.extend(skipped(run, service, name, reading));
        harms.extend(unprocessed(run, name, reading).into_iter().chain(read_twice(run, service, name, reading)));
    }
    let stalls = readers.iter().filter_map(|(name, reading)| Some((name, reading.without_reads.as_ref()?)));
    let longest = stalls.max_by_key(|(_, stall)| stall.length());
    harms.extend(longest.and_then(|(name, stall)| without_reads(run, rebalances, outages, (name, stall))));
    harms.sort_by_key(|harm| (harm.kind, Reverse(harm.amount)));
    harms
}

fn reader(name: &str) -> String {
    if name.starts_with("consumer ") { name.into() } else { format!("group {name}") }
}

fn skipped<'a>(run: &'a Run, service: &'a Service, name: &'a str, reading: &'a Reading) -> impl Iterator<Item = Harm> {
    reading.skipped.iter().map(move |(reason, (amount, topics))| {
        let them = if *amount == 1 { "it" } else { "them" };
        let mut deletion = None;
        let why = match reason {
            Skip::Deleted => {
                deletion = Analysis { run }.deletion(&service.totals, |topic| topics.contains(topic));
                let by = deletion.as_ref().and_then(|(_, by)| by.as_deref()).unwrap_or("retention or a request");
                format!("{by} deleted {them} first")
            }
            Skip::Compacted => format!("compaction removed {them} first"),
            Skip::TopicDeleted => "the topic was deleted".into(),
            Skip::ResetToLatest => "it had no position there, and auto.offset.reset=latest starts at the end".into(),
            Skip::StartedLater => format!("it started or resumed after {them}"),
            Skip::StoppedEarlier => format!("it stopped before it got to {them}"),
        };
        let topics = Vec::from_iter(topics.iter().map(String::as_str)).join(", ");
        let what = format!("{} never read {} of {topics}, because {why}", reader(name), counted(*amount));
        Harm { event: deletion.map(|(event, _)| event), ..Harm::new(HarmKind::Skipped, *amount, what) }
    })
}

fn unprocessed(run: &Run, name: &str, reading: &Reading) -> Option<Harm> {
    let why = match run.scenario.workers.iter().any(|worker| worker.group == name) {
        true => "its workers released them or died until the delivery limit was reached",
        false => "a member committed them, and died before its work was done",
    };
    let what = format!("{} read {} and never processed them: {why}", reader(name), counted(reading.unprocessed));
    (0 < reading.unprocessed).then(|| Harm::new(HarmKind::Unprocessed, reading.unprocessed, what))
}

fn read_twice(run: &Run, service: &Service, name: &str, reading: &Reading) -> Option<Harm> {
    let cause = reading.first_repeat.and_then(|at| Disturbance::last_before(run, at));
    let in_logs: u64 = service.topics.values().map(|topic| topic.duplicated).sum();
    let why = match reading.duplicated {
        0 => return None,
        _ if reading.has_expired => ", after its committed offsets had expired".into(),
        amount if amount <= in_logs => ", and the log has duplicates".into(),
        _ => Disturbance::after(cause.as_ref()),
    };
    let what = format!("{} read {} more than once{why}", reader(name), counted(reading.duplicated));
    Some(Harm { event: cause.map(|cause| cause.event), ..Harm::new(HarmKind::ReadTwice, reading.duplicated, what) })
}

fn without_reads(
    run: &Run,
    rebalances: &[Rebalance],
    outages: &SortedMap<Key, Outage>,
    (name, stall): (&str, &Stall),
) -> Option<Harm> {
    let (length, Stall { key, period, open_transaction }) = (stall.length(), stall);
    let amount = length.as_micros().div_ceil(1_000) as u64;
    let from_ms = period.start.0 / 1_000_000;
    let explains = |one: &&Rebalance| {
        let overlap = (one.at_ms + one.length_ms).min(from_ms + amount).saturating_sub(one.at_ms.max(from_ms));
        one.group == name && amount <= 2 * overlap
    };
    let is_most = |outage: &Outage| length * 3 <= outage.to.min(period.end).since(outage.from.max(period.start)) * 4;
    let cause = Disturbance::during(run, period);
    let why = match (open_transaction, &cause, rebalances.iter().find(explains)) {
        _ if outages.get(&Key::from(key.as_str())).is_some_and(is_most) => ", while it took no writes".into(),
        (Some(client), ..) => format!(", while a transaction of {client} was open"),
        (None, None, Some(rebalance)) => format!(", during a rebalance ({})", rebalance.reason),
        _ => Disturbance::after(cause.as_ref()),
    };
    let what = format!("{} read nothing from {key} for {}{why}", reader(name), duration(length));
    let harm = Harm { event: cause.map(|cause| cause.event), ..Harm::new(HarmKind::WithoutReads, amount, what) };
    (WAIT_MIN_MS <= amount).then_some(harm)
}

/// A fault, or the sleep of a client.
pub(crate) struct Disturbance {
    pub(crate) event: u64,
    /// Completes "after".
    pub(crate) text: String,
    period: Range<Time>,
}

impl Disturbance {
    fn all(run: &Run) -> Vec<Disturbance> {
        let (mut all, mut faults, mut pauses) = (Vec::<Disturbance>::new(), SortedMap::new(), SortedMap::new());
        for entry in &run.entries {
            let begun = |text| Disturbance { event: entry.index, text, period: entry.time..Time(u64::MAX) };
            let ended = match &entry.what {
                What::FaultBegan { id, text } if !text.ends_with(crate::spared::NO_NODE) => {
                    faults.insert(*id, all.len());
                    // Without the list of its nodes, if that is long.
                    let short = text.rsplit_once(": ").filter(|(_, nodes)| 1 < nodes.matches(", ").count());
                    all.push(begun(format!("the fault \"{}\"", short.map_or(text.as_str(), |(kind, _)| kind))));
                    None
                }
                What::NodePaused => {
                    pauses.insert(&entry.node, all.len());
                    all.push(begun(format!("{}{PAUSED}", entry.node)));
                    None
                }
                What::FaultEnded { id } => faults.remove(id),
                What::NodeResumed | What::NodeStarted => pauses.remove(&entry.node),
                _ => None,
            };
            ended.into_iter().for_each(|place| all[place].period.end = entry.time);
        }
        // A fault that pauses a node follows that pause in the trace.
        all.reverse();
        all.dedup_by(|pause, fault| pause.period.start == fault.period.start && pause.text.ends_with(PAUSED));
        all.reverse();
        all
    }

    fn last_before(run: &Run, time: Time) -> Option<Disturbance> {
        Disturbance::nearest(Disturbance::all(run).into_iter().filter(|one| one.period.start <= time).collect(), time)
    }

    /// Of those that were in effect when the period began, the one that began nearest to it.
    pub(crate) fn during(run: &Run, period: &Range<Time>) -> Option<Disturbance> {
        let (start, margin) = (period.start.0, WAIT_MIN_MS * 1_000_000);
        let is_in_effect = |one: &Disturbance| {
            one.period.start.0 <= (start + margin).min(period.end.0) && start.saturating_sub(margin) <= one.period.end.0
        };
        Disturbance::nearest(Disturbance::all(run).into_iter().filter(is_in_effect).collect(), period.start)
    }

    /// Any of the others may be the cause too, so its text counts them.
    fn nearest(candidates: Vec<Disturbance>, time: Time) -> Option<Disturbance> {
        let others = match candidates.len().checked_sub(1)? {
            0 => String::new(),
            1 => " and 1 other fault".into(),
            count => format!(" and {count} other faults"),
        };
        let nearest = candidates.into_iter().rev().min_by_key(|one| one.period.start.0.abs_diff(time.0))?;
        Some(Disturbance { text: nearest.text + &others, ..nearest })
    }

    fn after(cause: Option<&Disturbance>) -> String {
        cause.map_or(String::new(), |cause| format!(" after {}", cause.text))
    }
}
