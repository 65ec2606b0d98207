//! What a run has cost each topic and each group. `docs/ledger.md` defines the figures.

use std::collections::BTreeMap;
use std::time::Duration;

use evidence::{History, Table, What};
use invariants::internal as ledger;
use maud::{Markup, html};
use model::Time;
use scenarios::Reach;
use serde::{Deserialize, Serialize};

use crate::conclusion::Harm;
use crate::findings::Analysis;
use crate::key_events::duration;
use crate::rebalances;
use crate::run::Run;

/// Ends the workload in the trace.
const WORKLOAD_ENDS: &str = "the workload ends";

/// Times are only as precise as the gap between two records of a partition.
const RECORD_GAP_MAX: Duration = Duration::from_secs(4);

/// A figure of a topic or a group, in the order in which tables show them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Figure {
    Acknowledged,
    Consumed,
    Lost,
    Skipped,
    Unprocessed,
    Failed,
    Duplicated,
    Reordered,
    ReadTwice,
    WithoutWritesMs,
    WithoutReadsMs,
    WriteP99Ms,
    ReadP99Ms,
    PeakLag,
    Rebalances,
}

impl Figure {
    pub(crate) fn label(self) -> &'static str {
        match self {
            Figure::Acknowledged => "acknowledged",
            Figure::Consumed => "consumed",
            Figure::Lost => "lost",
            Figure::Skipped => "skipped",
            Figure::Unprocessed => "unprocessed",
            Figure::Failed => "failed",
            Figure::Duplicated => "duplicated",
            Figure::Reordered => "reordered",
            Figure::ReadTwice => "read twice",
            Figure::WithoutWritesMs => "no writes",
            Figure::WithoutReadsMs => "no reads",
            Figure::WriteP99Ms => "write p99",
            Figure::ReadP99Ms => "read p99",
            Figure::PeakLag => "peak lag",
            Figure::Rebalances => "rebalances",
        }
    }

    pub(crate) fn is_time(self) -> bool {
        (Figure::WithoutWritesMs..=Figure::ReadP99Ms).contains(&self)
    }

    /// More of it is worse.
    pub(crate) fn is_cost(self) -> bool {
        Figure::Lost <= self
    }

    /// Such as "3 lost" or "no writes for 2.0 s".
    pub fn phrase(self, value: u64) -> String {
        match self {
            Figure::WithoutWritesMs | Figure::WithoutReadsMs => format!("{} for {}", self.label(), self.show(value)),
            Figure::WriteP99Ms | Figure::ReadP99Ms => format!("p99 {}", self.show(value)),
            Figure::PeakLag => format!("peak lag {value}"),
            _ => format!("{value} {}", self.label()),
        }
    }

    pub fn show(self, value: u64) -> String {
        match value {
            _ if !self.is_time() => value.to_string(),
            ..1_000 => format!("{value} ms"),
            _ => duration(Duration::from_millis(value)),
        }
    }
}

/// A figure that was not measured is absent, such as the latency of records with `acks=0`.
pub(crate) type Figures = BTreeMap<Figure, u64>;

/// All figures of one run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Service {
    pub topics: BTreeMap<String, Figures>,
    /// A consumer without a group is here under its own name.
    pub groups: BTreeMap<String, Figures>,
    pub rebalances: Vec<Rebalance>,
    /// Why the figures may be too low, a sentence each.
    pub caveats: Vec<String>,
    /// Its part of the conclusion.
    #[serde(skip)]
    pub(crate) harms: Vec<Harm>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Rebalance {
    pub group: String,
    pub generation: i32,
    /// On the clock of the trace.
    pub at_ms: u64,
    pub length_ms: u64,
    pub reason: String,
}

fn milliseconds(time: Duration) -> u64 {
    time.as_micros().div_ceil(1_000) as u64
}

fn measured<const N: usize>(all: [(Figure, Option<u64>); N]) -> Figures {
    all.into_iter().filter_map(|(figure, value)| Some((figure, value?))).collect()
}

impl Service {
    /// Empty if the history is invalid, which its run reports.
    pub fn of(run: &Run, history: &History) -> Service {
        let Ok(table) = Table::of(history) else { return Service::default() };
        let (groups, analysis) = (rebalances::groups(&run.entries), Analysis { run });
        let counted = ledger::Service::of(history, &table, &|group| groups.get(group)?.started());
        let (lost, outages) = (analysis.lost_by_topic(&counted.totals, &table), analysis.outages(&table));
        let mut service = Service { rebalances: listed(&groups), caveats: caveats(run), ..Service::default() };
        service.harms = crate::harms::harms(run, &counted, &service.rebalances, &outages);
        let is_deleted =
            |name: &str| run.scenario.changes.iter().any(|one| one.loses_topic() && one.topic() == Some(name));
        for (name, topic) in counted.topics {
            let checked = |count| Some(count).filter(|_| !is_deleted(&name));
            let own = outages.iter().filter(|(key, _)| key.parts().0 == name).map(|(_, outage)| outage);
            let longest = own.max_by_key(|outage| outage.length());
            if longest.is_some_and(|outage| outage.is_lower_bound && ledger::PAUSE < outage.length()) {
                service.caveats.push(format!("the outage of {name} may be longer: its producers stopped trying"));
            }
            let figures = measured([
                (Figure::Acknowledged, Some(topic.acknowledged)),
                (Figure::Lost, checked(lost.get(&name).copied().unwrap_or(0))),
                (Figure::Failed, Some(topic.failed)),
                (Figure::Duplicated, checked(topic.duplicated)),
                (Figure::Reordered, checked(topic.reordered)),
                (Figure::WithoutWritesMs, longest.map(|outage| milliseconds(outage.length()))),
                (Figure::WriteP99Ms, topic.p99.map(milliseconds)),
            ]);
            service.topics.insert(name, figures);
        }
        for (name, reader) in counted.readers {
            let figures = measured([
                (Figure::Consumed, Some(reader.consumed)),
                (Figure::Lost, Some(reader.lost)),
                (Figure::Skipped, Some(reader.skipped.values().map(|(count, _)| count).sum())),
                (Figure::Unprocessed, Some(reader.unprocessed)),
                (Figure::ReadTwice, Some(reader.duplicated)),
                (Figure::WithoutReadsMs, reader.without_reads.map(|stall| milliseconds(stall.length()))),
                (Figure::ReadP99Ms, reader.p99.map(milliseconds)),
                (Figure::PeakLag, reader.peak_lag),
                (Figure::Rebalances, groups.get(&name).map(|group| group.rebalances().count() as u64)),
            ]);
            service.groups.insert(name, figures);
        }
        service
    }

    /// Counts are added up. Of times and lags, the largest counts.
    pub fn totals(&self) -> BTreeMap<Figure, u64> {
        let of_groups = self.groups.values().flatten().filter(|(figure, _)| **figure != Figure::Lost);
        let mut totals = Figures::new();
        for (&figure, &value) in self.topics.values().flatten().chain(of_groups) {
            let total = totals.entry(figure).or_default();
            *total = if figure.is_time() || figure == Figure::PeakLag { value.max(*total) } else { value + *total };
        }
        totals
    }

    /// Why the total of a figure leaves something out, if it does.
    pub fn gap_in(&self, figure: Figure) -> Option<String> {
        let deleted = self.topics.iter().find(|(_, all)| !all.contains_key(&Figure::Lost));
        if let Some((topic, _)) = deleted.filter(|_| figure != Figure::Skipped) {
            return Some(format!("the topic {topic} was deleted"));
        }
        let lacks_it = |(_, all): &(&String, &Figures)| !all.contains_key(&figure);
        let (name, _) = match figure {
            Figure::Lost | Figure::Duplicated | Figure::WithoutWritesMs => self.topics.iter().find(lacks_it)?,
            _ => self.groups.iter().find(lacks_it)?,
        };
        Some(format!("the clients of {name} do not measure it"))
    }

    /// A label and a line for each topic, group and rebalance. The worst topics and groups come first.
    pub(crate) fn rows(&self) -> Vec<(&'static str, String)> {
        let mut rows = Vec::new();
        for (label, all) in [("topic", &self.topics), ("group", &self.groups)] {
            let mut all = Vec::from_iter(all);
            all.sort_by_cached_key(|(_, figures)| {
                std::cmp::Reverse(Vec::from_iter(figures.range(Figure::Lost..).map(|(_, value)| *value)))
            });
            rows.extend(all.into_iter().map(|(name, figures)| {
                let parts = figures.range(Figure::Lost..).filter_map(|(figure, &value)| match figure {
                    Figure::Rebalances => None,
                    Figure::Failed | Figure::Reordered | Figure::Unprocessed if value == 0 => None,
                    Figure::Lost if value == 0 && label == "group" => None,
                    _ => Some(figure.phrase(value)),
                });
                let (label, name) =
                    name.strip_prefix("consumer ").map_or((label, &**name), |number| ("consumer", number));
                let text = parts.collect::<Vec<_>>().join(", ");
                (label, format!("{name}: {}", if text.is_empty() { "deleted, and so not measured" } else { &text }))
            }));
        }
        rows.sort_by_key(|(label, _)| *label == "consumer");
        rows.extend(self.rebalances.iter().map(|rebalance| ("rebalance", rebalance.to_string())));
        rows.extend(self.caveats.iter().map(|caveat| ("caveat", caveat.clone())));
        rows
    }

    pub(crate) fn html(&self) -> Markup {
        html! {
            @for (heading, all) in [("topic", &self.topics), ("group", &self.groups)] {
                (table(heading, all, |figure, value| html! { (figure.show(*value)) }))
            }
            @for caveat in &self.caveats { p { "Caveat: " (caveat) "." } }
            @if !self.rebalances.is_empty() {
                details { summary { "Rebalances" } ul { @for rebalance in &self.rebalances { li { (rebalance) } } } }
            }
        }
    }
}

impl std::fmt::Display for Rebalance {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (at, length) = (self.at_ms as f64 / 1e3, Figure::WithoutReadsMs.show(self.length_ms));
        write!(f, "{} at {at:.1} s, for {length}: {}", self.group, self.reason)
    }
}

/// In the order of time.
pub(crate) fn listed(groups: &BTreeMap<String, rebalances::Group<'_>>) -> Vec<Rebalance> {
    let mut all = Vec::new();
    for (name, group) in groups {
        all.extend(group.rebalances().map(|one| Rebalance {
            group: name.clone(),
            generation: one.generation,
            at_ms: milliseconds(one.from.since(Time::ZERO)),
            length_ms: milliseconds(one.to.since(one.from)),
            reason: one.reason(),
        }));
    }
    all.sort_by_key(|rebalance| rebalance.at_ms);
    all
}

fn caveats(run: &Run) -> Vec<String> {
    let end = run
        .entries
        .iter()
        .position(|entry| matches!(&entry.what, What::Note { text } if text.starts_with(WORKLOAD_ENDS)));
    let (cluster, faults) = (&run.scenario.cluster, || run.scenario.faults.iter().map(|fault| fault.kind.key()));
    let is_done = |entry: &evidence::Entry| entry.what == What::Operator(evidence::OperatorStep::Done);
    let stops_producer = |entry: &evidence::Entry| {
        matches!(entry.what, What::NodeCrashed | What::PowerLost) && entry.node.0.starts_with("producer")
    };
    let is_cut = |fault: &scenarios::Fault| match (fault.when, fault.lasts) {
        (scenarios::When::At(at), Some(lasts)) => run.scenario.length() < at.from + lasts.from,
        _ => false,
    };
    let is_sparse = |producer: &scenarios::Producer| {
        let partitions = run.scenario.topic(&producer.topic).map_or(1, |topic| topic.partitions);
        RECORD_GAP_MAX < producer.rate.interval().saturating_mul(partitions)
    };
    let is_prediction = cluster.is_like_kafka();
    let has_been_offline =
        run.reached.contains(&Reach::PartitionOffline) && !run.excuses().contains(&evidence::Excuse::UncleanElection);
    let caveats = [
        (run.ended_early(), "a violation ended the run, so the figures may be too low: add --keep-going"),
        (
            run.excuses().contains(&evidence::Excuse::RolledBackQuorum),
            "the rollback of the quorum ended the run, so the figures miss the records that it loses",
        ),
        (
            run.excuses().contains(&evidence::Excuse::LateEndTxn),
            "a late EndTxn ended the run, so the figures miss the records that it loses",
        ),
        (
            is_prediction && run.excuses().contains(&evidence::Excuse::NotSynced),
            "a power loss here takes all that is not synced; on Linux, expect up to the last 30 s",
        ),
        (
            is_prediction && run.entries.iter().any(stops_producer),
            "a producer was down, which does not count as time without writes",
        ),
        (
            is_prediction && run.scenario.producers.iter().any(is_sparse),
            "a partition gets so few records that an outage may fall between them: raise `rate`",
        ),
        (
            is_prediction && run.scenario.faults.iter().any(is_cut),
            "a fault ended early, with the workload: raise `duration`",
        ),
        (
            is_prediction && faults().any(|key| ["full_disk", "disk_quota", "no_inodes"].contains(&key)),
            "a broker of Kafka shuts down when its only log directory is full, so expect the outage of a crash; this \
             one hands its partitions over sooner, and recovers by itself",
        ),
        (
            is_prediction && run.reached.contains(&Reach::DiskWiped) && has_been_offline,
            "Kafka elects the last leader of an offline partition even if it returns with an empty disk, and loses its \
             records; with several replicas, this broker waits for one that has them",
        ),
        (
            faults().any(|key| key == "roll") && end.is_some_and(|end| run.entries[end..].iter().any(is_done)),
            "the roll outlasted the workload, so the figures miss its end: raise `duration`",
        ),
        (
            cluster.flush_policy == scenarios::FlushPolicy::Os
                && faults().any(|key| ["slow_disk", "stalled_disk"].contains(&key)),
            "a simulated disk delays only syncs; a real one also blocks writes once the page cache is full",
        ),
    ];
    caveats.into_iter().filter(|(applies, _)| *applies).map(|(_, text)| text.into()).collect()
}

/// A row for each topic or group, with a column for each figure that any has.
pub(crate) fn table<T>(
    heading: &str,
    rows: &BTreeMap<String, BTreeMap<Figure, T>>,
    cell: impl Fn(Figure, &T) -> Markup,
) -> Markup {
    let columns: std::collections::BTreeSet<Figure> = rows.values().flat_map(|row| row.keys().copied()).collect();
    html! {
        @if !rows.is_empty() {
            div.scroll tabindex="0" role="region" aria-label={ "Figures of each " (heading) } { table.figures {
                thead { tr { th { (heading) } @for column in &columns { th { (column.label()) } } } }
                tbody { @for (name, row) in rows { tr {
                    th { (name) }
                    @for column in &columns {
                        td { @if let Some(value) = row.get(column) { (cell(*column, value)) } @else { "–" } }
                    }
                } } }
            } }
        }
    }
}
