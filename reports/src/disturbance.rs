//! Which fault or request a conclusion names as the cause of an outage, a failed send or a repeated read.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use evidence::{Key, Order, What};
use model::sorted::{SortedMap, SortedSet};
use model::{Event, Time};

use crate::findings::WAIT_MIN_MS;
use crate::names::Names;
use crate::run::Run;

const MARGIN_NANOS: u64 = WAIT_MIN_MS * 1_000_000;

/// Who was harmed.
#[derive(Clone, Copy)]
pub(crate) enum Victim<'a> {
    /// Those of this partition.
    Writers(&'a Key),
    /// The clients of one group, or one consumer.
    Readers(&'a BTreeSet<String>),
}

/// A fault, the sleep of a client, or an administrator's request.
pub(crate) struct Disturbance {
    pub(crate) event: u64,
    /// Completes "after".
    pub(crate) text: String,
    pub(crate) period: Range<Time>,
    /// Empty for a request.
    nodes: Vec<String>,
    is_pause: bool,
}

impl Disturbance {
    /// Those that can have harmed the victim.
    fn all(run: &Run, victim: Victim<'_>) -> Vec<Disturbance> {
        let (mut all, mut faults, mut pauses) = (Vec::<Disturbance>::new(), SortedMap::new(), SortedMap::new());
        // A request that was only refused has changed nothing.
        let done = |entry: &evidence::Entry| if let What::OrderDone { id } = entry.what { Some(id) } else { None };
        let mut orders: SortedSet<u32> = run.entries.iter().filter_map(done).collect();
        // The results of a pipeline depend on its input too.
        let is_input =
            |topic: &str, to: &str| run.scenario.pipelines.iter().any(|one| one.from == topic && one.to == to);
        let concerns = |topic: &str| match victim {
            Victim::Writers(key) => key.parts().0 == topic || is_input(topic, key.parts().0) || topic.starts_with("__"),
            Victim::Readers(_) => true,
        };
        for entry in &run.entries {
            let period = entry.time..Time(u64::MAX);
            let begun = |text, nodes| Disturbance { event: entry.index, text, period, nodes, is_pause: false };
            let ended = match &entry.what {
                What::FaultBegan { id, text } if !text.ends_with(crate::spared::NO_NODE) => {
                    faults.insert(*id, all.len());
                    let (kind, list) = text.rsplit_once(": ").unwrap_or((text, ""));
                    let nodes = Vec::from_iter(list.split(", ").map(String::from));
                    let short = if 2 < nodes.len() || kind.contains(list) { kind } else { text };
                    all.push(begun(format!("the fault \"{short}\""), nodes));
                    None
                }
                What::NodePaused => {
                    pauses.insert(&entry.node, all.len());
                    let pause = begun(format!("the pause of {}", entry.node), vec![entry.node.to_string()]);
                    all.push(Disturbance { is_pause: true, ..pause });
                    None
                }
                What::Ordered { id, order } if orders.remove(id) => request(order, &concerns).map(|text| {
                    all.push(begun(text, Vec::new()));
                    all.len() - 1
                }),
                What::FaultEnded { id } => faults.remove(id),
                What::NodeResumed | What::NodeStarted => pauses.remove(&entry.node),
                _ => None,
            };
            ended.into_iter().for_each(|place| all[place].period.end = entry.time);
        }
        // A fault that pauses a node follows that pause in the trace.
        all.reverse();
        all.dedup_by(|pause, fault| pause.period.start == fault.period.start && pause.is_pause);
        all.reverse();
        let only_reads = |node: &String| node.starts_with("consumer ") || node.starts_with("worker ");
        all.retain(|one| one.nodes.is_empty() || !one.nodes.iter().all(only_reads) || one.hits(victim));
        all
    }

    fn hits(&self, victim: Victim<'_>) -> bool {
        matches!(victim, Victim::Readers(clients) if self.nodes.iter().any(|node| clients.contains(node)))
    }

    /// The cause of what happened first at the start of `period`, and last at its end.
    pub(crate) fn before(run: &Run, victim: Victim<'_>, period: &Range<Time>) -> Option<Disturbance> {
        let all = Disturbance::all(run, victim).into_iter().filter(|one| one.period.start <= period.end);
        Disturbance::likeliest(run, all.collect(), victim, period.start, |one| one.period.start <= period.start)
    }

    /// The fault that stopped this producer next after `time`, if a fault did.
    pub(crate) fn stop_of(run: &Run, producer: &str, time: Time) -> Option<Disturbance> {
        let is_stop = |what: &What| matches!(what, What::NodeCrashed | What::PowerLost | What::NodeStopped { .. });
        let stop = run.entries.iter().find(|one| time <= one.time && *one.node.0 == *producer && is_stop(&one.what))?;
        let clients = BTreeSet::from([producer.to_owned()]);
        let faults = Disturbance::overlapping(run, Victim::Readers(&clients), &(stop.time..stop.time));
        faults.into_iter().rfind(|one| one.hits(Victim::Readers(&clients)))
    }

    /// The cause of an outage. One that began well after it counts only if it hit the waiting readers themselves.
    pub(crate) fn during(run: &Run, victim: Victim<'_>, period: &Range<Time>) -> Option<Disturbance> {
        let all = Disturbance::overlapping(run, victim, period);
        Disturbance::likeliest(run, all, victim, period.start, |one| one.hits(victim) || !one.began_after(period.start))
    }

    /// For an outage without such a cause: the first that may have made it longer.
    pub(crate) fn within(run: &Run, victim: Victim<'_>, period: &Range<Time>) -> Option<Disturbance> {
        Disturbance::likeliest(run, Disturbance::overlapping(run, victim, period), victim, period.start, |_| true)
    }

    fn overlapping(run: &Run, victim: Victim<'_>, period: &Range<Time>) -> Vec<Disturbance> {
        let overlaps = |one: &Disturbance| {
            one.period.start <= period.end && period.start.0.saturating_sub(MARGIN_NANOS) <= one.period.end.0
        };
        Disturbance::all(run, victim).into_iter().filter(overlaps).collect()
    }

    pub(crate) fn began_after(&self, time: Time) -> bool {
        time.0 + MARGIN_NANOS < self.period.start.0
    }

    /// One that hit the victim itself, or else the one that began nearest to `time`. A fault of brokers without a
    /// replica of the victim's partition comes last. Any of the others may be the cause too, so the text counts them.
    fn likeliest(
        run: &Run,
        all: Vec<Disturbance>,
        victim: Victim<'_>,
        time: Time,
        is_candidate: impl Fn(&Disturbance) -> bool,
    ) -> Option<Disturbance> {
        let others = match all.len().checked_sub(1)? {
            0 => String::new(),
            1 => " and 1 other disturbance".into(),
            count => format!(" and {count} other disturbances"),
        };
        let candidates = all.into_iter().rev().filter(is_candidate);
        let replicas = if let Victim::Writers(key) = victim { Some(replicas_of(run, key)) } else { None };
        let is_elsewhere = |one: &Disturbance| {
            let is_other = |node: &String| replicas.as_ref().is_some_and(|replicas| !replicas.contains(node));
            !one.nodes.is_empty() && one.nodes.iter().all(|node| node.starts_with("broker ") && is_other(node))
        };
        let likeliest =
            candidates.min_by_key(|one| (!one.hits(victim), is_elsewhere(one), one.period.start.0.abs_diff(time.0)))?;
        Some(Disturbance { text: likeliest.text + &others, ..likeliest })
    }

    pub(crate) fn after(cause: Option<&Disturbance>) -> String {
        cause.map_or(String::new(), |cause| format!(" after {}", cause.text))
    }
}

/// The brokers that were in sync for this partition at any time.
fn replicas_of(run: &Run, key: &Key) -> SortedSet<String> {
    let (names, (topic, index)) = (Names::of(&run.entries, BTreeMap::new()), key.parts());
    let in_sync = run.entries.iter().filter_map(|entry| match &entry.what {
        What::Witnessed(Event::PartitionChanged { partition, in_sync, .. })
            if Some(partition.index) == index && run.topics.get(&partition.topic).is_some_and(|name| name == topic) =>
        {
            Some(in_sync)
        }
        _ => None,
    });
    in_sync.flatten().map(|id| names.node(*id)).collect()
}

/// None for a request that stops no client, or is about a topic that does not concern the victim.
fn request(order: &Order, concerns: &dyn Fn(&str) -> bool) -> Option<String> {
    /// Settings that only say when a broker rolls or deletes segments.
    const HARMLESS: [&str; 5] = ["retention.", "local.retention.", "segment.", "delete.retention.", "file.delete."];
    let is_harmless = |key: &str| HARMLESS.iter().any(|prefix| key.starts_with(prefix));
    Some(match order {
        Order::SetTopic { topic, .. }
        | Order::DeleteTopic { topic }
        | Order::GrowTopic { topic, .. }
        | Order::Place { topic, .. }
            if !concerns(topic) =>
        {
            return None;
        }
        Order::SetTopic { topic, settings } if !settings.iter().all(|(key, _)| is_harmless(key)) => {
            let settings = Vec::from_iter(settings.iter().map(|(key, value)| format!("{key}={value}")));
            format!("a request to set {} for {topic}", settings.join(", "))
        }
        Order::DeleteTopic { topic } => format!("a request to delete {topic}"),
        Order::GrowTopic { topic, .. } => format!("a request to add partitions to {topic}"),
        Order::Place { topic, .. } => format!("a request to reassign {topic}"),
        Order::Unregister { broker } => format!("a request to unregister broker {}", broker.0),
        _ => return None,
    })
}
