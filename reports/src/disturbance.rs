//! Which fault or request a conclusion names as the cause of an outage, a failed send or a repeated read.

use std::collections::BTreeSet;
use std::ops::Range;

use evidence::{Order, What};
use model::Time;
use model::sorted::{SortedMap, SortedSet};

use crate::findings::WAIT_MIN_MS;
use crate::run::Run;

const MARGIN_NANOS: u64 = WAIT_MIN_MS * 1_000_000;

/// Who was harmed.
#[derive(Clone, Copy)]
pub(crate) enum Victim<'a> {
    Writers,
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
        let mut orders = SortedSet::new();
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
                    let pause = begun(format!("{} was paused", entry.node), vec![entry.node.to_string()]);
                    all.push(Disturbance { is_pause: true, ..pause });
                    None
                }
                What::Ordered { id, order } if orders.insert(*id) => request(order).map(|text| {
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
        Disturbance::likeliest(all.collect(), victim, period.start, |one| one.period.start <= period.start)
    }

    /// The cause of an outage. One that began well after it counts only if it hit the waiting readers themselves.
    pub(crate) fn during(run: &Run, victim: Victim<'_>, period: &Range<Time>) -> Option<Disturbance> {
        let overlaps = |one: &Disturbance| {
            one.period.start <= period.end && period.start.0.saturating_sub(MARGIN_NANOS) <= one.period.end.0
        };
        let all = Disturbance::all(run, victim).into_iter().filter(overlaps).collect();
        Disturbance::likeliest(all, victim, period.start, |one| one.hits(victim) || !one.began_after(period.start))
    }

    pub(crate) fn began_after(&self, time: Time) -> bool {
        time.0 + MARGIN_NANOS < self.period.start.0
    }

    /// One that hit the readers themselves, or else the one that began nearest to `time`. Any of the others may be the
    /// cause too, so its text counts them.
    fn likeliest(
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
        let likeliest = candidates.min_by_key(|one| (!one.hits(victim), one.period.start.0.abs_diff(time.0)))?;
        Some(Disturbance { text: likeliest.text + &others, ..likeliest })
    }

    pub(crate) fn after(cause: Option<&Disturbance>) -> String {
        cause.map_or(String::new(), |cause| format!(" after {}", cause.text))
    }
}

/// None for a request that stops no client.
fn request(order: &Order) -> Option<String> {
    Some(match order {
        Order::SetTopic { topic, settings } => {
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
