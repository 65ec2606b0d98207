//! The sentences of a conclusion that come from the figures of topics and groups, each with its cause.

use std::cmp::Reverse;

use evidence::Key;
use invariants::internal::{Reading, Service, Skip, Stall};
use model::sorted::SortedMap;
use scenarios::{Commits, Reach};

use crate::conclusion::{Harm, HarmKind};
use crate::disturbance::{Disturbance, Victim};
use crate::findings::{Analysis, WAIT_MIN_MS};
use crate::key_events::duration;
use crate::outage::Outage;
use crate::records::counted;
use crate::run::Run;
use crate::service::Rebalance;

/// Parts of the names of errors that no fault causes.
const REFUSALS: [&str; 4] = ["TooLarge", "Authorization", "InvalidRecord", "InvalidTimestamp"];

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
        let is_refused = REFUSALS.iter().any(|error| most.error.contains(error));
        let key = Key::from(most.key.as_str());
        let cause = match &most.stopped_producer {
            Some(producer) => Disturbance::stop_of(run, producer, most.first),
            None if is_refused => None,
            None => Disturbance::during(run, Victim::Writers(&key), &(most.first_sent..most.first))
                .or_else(|| Disturbance::before(run, Victim::Writers(&key), &(most.first..most.first))),
        };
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
        harms.extend(unprocessed(run, name, reading).into_iter().chain(read_twice(
            run,
            service,
            rebalances,
            (name, reading),
        )));
    }
    let stalls = readers.iter().filter_map(|(name, reading)| Some((name, reading, reading.without_reads.as_ref()?)));
    let longest = stalls.max_by_key(|(.., stall)| stall.length());
    harms.extend(
        longest.and_then(|(name, reading, stall)| without_reads(run, rebalances, outages, (name, reading, stall))),
    );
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
            Skip::OffsetReused => format!("a loss gave {them} offsets that it had read already"),
            Skip::Compacted => format!("compaction removed {them} first"),
            Skip::TopicDeleted if run.reached.contains(&Reach::LeaderChanged) => {
                "the topic was deleted, unless a change of leader had lost them before".into()
            }
            Skip::TopicDeleted => "the topic was deleted".into(),
            Skip::ResetToLatest => {
                "it had no valid position there, and auto.offset.reset=latest starts at the end".into()
            }
            Skip::NeverAssigned => "it chose its partitions itself, and left out one with records".into(),
            Skip::StartedLater => format!("it started or resumed after {them}"),
            Skip::StoppedEarlier if run.reached.contains(&Reach::AckedRecordLost) => {
                format!("it stopped before it got to {them}, or a loss had left its position beyond {them}")
            }
            Skip::StoppedEarlier => format!("it stopped before it got to {them}"),
        };
        let topics = Vec::from_iter(topics.iter().map(String::as_str)).join(", ");
        let what = format!("{} never read {} of {topics}, because {why}", reader(name), counted(*amount));
        Harm { event: deletion.map(|(event, _)| event), ..Harm::new(HarmKind::Skipped, *amount, what) }
    })
}

fn unprocessed(run: &Run, name: &str, reading: &Reading) -> Option<Harm> {
    let scenario = &run.scenario;
    let why = if scenario.workers.iter().any(|worker| worker.group == name) {
        "its workers rejected them, or released them or died until the delivery limit was reached"
    } else if scenario.pipelines.iter().any(|pipeline| pipeline.name == name) {
        "their transaction did not commit, and they were not read again"
    } else if scenario.groups.iter().any(|group| group.name == name && group.commits == Commits::Before) {
        "a member committed them, and died before its work was done"
    } else {
        "a member died during its work, and they were not read again"
    };
    let what = format!("{} read {} and never processed them: {why}", reader(name), counted(reading.unprocessed));
    (0 < reading.unprocessed).then(|| Harm::new(HarmKind::Unprocessed, reading.unprocessed, what))
}

fn read_twice(
    run: &Run,
    service: &Service,
    rebalances: &[Rebalance],
    (name, reading): (&str, &Reading),
) -> Option<Harm> {
    let first_ms = reading.repeats.as_ref().map_or(0, |when| when.start.0 / 1_000_000);
    let rebalance = rebalances.iter().rfind(|one| one.group == name && one.at_ms <= first_ms);
    let cause =
        reading.repeats.as_ref().and_then(|when| Disturbance::before(run, Victim::Readers(&reading.clients), when));
    let in_logs: u64 = service.topics.values().map(|topic| topic.duplicated).sum();
    let why = match reading.duplicated {
        0 => return None,
        _ if reading.has_expired => ", after its committed offsets had expired".into(),
        amount if amount <= in_logs => ", and the log has duplicates".into(),
        _ if let (None, Some(rebalance)) = (&cause, rebalance) => format!(" after a rebalance ({})", rebalance.reason),
        _ => Disturbance::after(cause.as_ref()),
    };
    let what = format!("{} read {} more than once{why}", reader(name), counted(reading.duplicated));
    Some(Harm { event: cause.map(|cause| cause.event), ..Harm::new(HarmKind::ReadTwice, reading.duplicated, what) })
}

fn without_reads(
    run: &Run,
    rebalances: &[Rebalance],
    outages: &SortedMap<Key, Outage>,
    (name, reading, stall): (&str, &Reading, &Stall),
) -> Option<Harm> {
    let (length, Stall { key, period, open_transaction }) = (stall.length(), stall);
    let amount = length.as_micros().div_ceil(1_000) as u64;
    let from_ms = period.start.0 / 1_000_000;
    let explains = |one: &&Rebalance| {
        let overlap = (one.at_ms + one.length_ms).min(from_ms + amount).saturating_sub(one.at_ms.max(from_ms));
        one.group == name && amount <= 2 * overlap
    };
    let is_most = |outage: &Outage| length * 3 <= outage.to.min(period.end).since(outage.from.max(period.start)) * 4;
    let readers = Victim::Readers(&reading.clients);
    let cause = Disturbance::during(run, readers, period);
    let why = match (open_transaction, &cause, rebalances.iter().find(explains)) {
        _ if outages.get(&Key::from(key.as_str())).is_some_and(is_most) => ", while it took no writes".into(),
        (.., Some(rebalance)) => {
            format!("{}, mostly during a rebalance ({})", Disturbance::after(cause.as_ref()), rebalance.reason)
        }
        (Some(client), ..) => format!(", while a transaction of {client} was open"),
        (None, Some(cause), _) if cause.began_after(period.start) => format!(", partly because of {}", cause.text),
        (None, None, _) if let Some(later) = Disturbance::within(run, readers, period) => {
            format!(", a time that includes {}", later.text)
        }
        _ => Disturbance::after(cause.as_ref()),
    };
    let what = format!("{} read nothing from {key} for {}{why}", reader(name), duration(length));
    let harm = Harm { event: cause.map(|cause| cause.event), ..Harm::new(HarmKind::WithoutReads, amount, what) };
    (WAIT_MIN_MS <= amount).then_some(harm)
}
