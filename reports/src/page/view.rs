//! A run as the page's script draws it: names once, the rest as numbers. `script/data.js` has the same shape as types.

use std::ops::RangeInclusive;

use evidence::{Entry, History, Table, What};
use model::sorted::{SortedMap, SortedSet};
use model::{Event, PartitionId, Time};
use scenarios::internal::AnomalyKind;
use serde::Serialize;

use super::causes::Causes;
use super::lanes::{State, Stretch, faults, lives, states};
use super::logs::logs;
use super::micros;
use super::rates::Rates;
use super::readers::{Positions, positions};
use super::stage::{Letters, Sources, Stage, Wire};
use crate::conclusion::Conclusion;
use crate::describe::{Description, Importance};
use crate::findings::{Finding, FindingKind, Loss, losses};
use crate::names::Names;
use crate::narrator::Narrator;
use crate::queues::{Queue, queues};
use crate::run::Run;
use crate::service::Service;

/// A page with more events takes seconds to open; what is left out is said on the page.
const EVENTS_MAX: usize = 120_000;
/// Partitions whose logs can be looked at.
const PARTITIONS_MAX: usize = 40;
/// Numbers of all logs together; partitions beyond have none.
const LOG_NUMBERS_MAX: usize = 2_000_000;

/// Microseconds that the timeline shows before a fault, and after its consequence.
const FOCUS_MARGIN_MIN: u64 = 500_000;

#[derive(Serialize)]
pub(super) struct View {
    /// Scenario and seed.
    name: String,
    /// Microseconds.
    end: u64,
    /// The interval that the timeline shows first, in microseconds.
    focus: (u64, u64),
    nodes: Vec<String>,
    faults: Vec<Stretch>,
    lives: SortedMap<usize, Vec<Stretch>>,
    partitions: Vec<Partition>,
    marks: Vec<Mark>,
    rates: Option<Rates>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    queues: Vec<Queue>,
    events: Events,
    stage: Stage,
    /// The event at which the page opens.
    pub(super) opens_at: Option<u64>,
    #[serde(skip)]
    pub(super) omitted: Vec<String>,
    #[serde(skip)]
    pub(super) records: Vec<(&'static str, String)>,
    #[serde(skip)]
    pub(super) service: Service,
    #[serde(skip)]
    pub(super) conclusion: Conclusion,
}

#[derive(Serialize)]
struct Partition {
    name: String,
    states: Vec<State>,
    /// See `logs.rs`.
    log: Vec<i64>,
    letters: SortedMap<String, String>,
    /// Acknowledged records that are gone: from, to, and the leader epoch that began without them.
    lost: Vec<(i64, i64, i32)>,
    /// See `readers.rs`.
    read: Vec<Positions>,
}

/// A moment that the time line marks.
#[derive(Serialize)]
struct Mark {
    time: u64,
    /// `lost`, `duplicated`, `violated` or `elected`.
    kind: &'static str,
    label: String,
    event: u64,
    partition: Option<usize>,
}

/// Events in columns.
#[derive(Default, Serialize)]
struct Events {
    /// Each as the difference to the one before.
    index: Vec<u64>,
    time: Vec<u64>,
    node: Vec<usize>,
    /// A place in `partitions`, or one more than their number: none of them.
    partition: Vec<usize>,
    /// A digit each: 0 something changes, 1 the run speaks, 2 records flow.
    weight: String,
    /// How many events before stands the one that led to it; 0: none is known.
    cause: Vec<i64>,
    what: Vec<String>,
}

impl View {
    pub(super) fn of(
        run: &Run,
        history: &History,
        findings: &[Finding],
        wire: &Wire,
        wanted: Option<AnomalyKind>,
    ) -> View {
        let names = Names::of(&run.entries, run.topics.clone());
        let end = Time(u64::try_from(run.stats.simulated.as_nanos()).unwrap_or(u64::MAX));
        let end = run.entries.last().map_or(end, |entry| entry.time.max(end)).max(Time(1));
        let healed = run.entries.iter().find(|entry| matches!(entry.what, What::QuietBegan { .. }));
        let healed = healed.map(|entry| entry.time);
        let mut omitted = Vec::new();
        let healed = micros(healed.unwrap_or(end));
        let figures = invariants::internal::Figures::of(history);
        // Without times nothing can be drawn.
        let table = Table::of(history).ok().filter(Table::is_timed);
        let letters = &Letters::new(history, wire);
        let (mut partitions, ids) = partitions(run, &names, letters, &mut omitted);
        let named = ids.iter().map(|id| (*id, names.partition(*id))).collect();
        let stage = Sources { run, history, wire, letters, names: &names, partitions: named }.stage(wanted);
        let mut read = table.as_ref().map(|table| positions(table, healed)).unwrap_or_default();
        for (key, positions) in &mut read {
            if let Some(partition) = partitions.iter_mut().find(|partition| *partition.name == *key.0) {
                partition.read = std::mem::take(positions);
            }
        }
        let opens_at = findings.iter().find_map(|finding| finding.event).or_else(|| run.first_bad());
        let events = events(run, &names, &ids, opens_at, &mut omitted);
        let service = Service::of(run, history);
        View {
            name: format!("{}, seed {}", run.source, run.seed),
            end: micros(end),
            focus: focus(run, opens_at, micros(end)),
            faults: faults(&run.entries, end),
            lives: lives(&run.entries, &names, end),
            marks: marks(run, &names, &ids, findings),
            conclusion: Conclusion::of_parts(run, history, findings, &service),
            service,
            records: [crate::spared::rows(run), crate::records::rows(&figures)].concat(),
            rates: table.and_then(|_| Rates::of(&figures, &run.entries, micros(end) / 1_000, healed)),
            queues: queues(&run.entries, &names, &mut omitted),
            opens_at,
            nodes: names.nodes,
            partitions,
            events,
            stage,
            omitted,
        }
    }
}

/// A failed run opens on the time around `event`, from the last fault before it, or else from the first record.
fn focus(run: &Run, event: Option<u64>, end: u64) -> (u64, u64) {
    let Some(entry) = event.and_then(|event| run.entry(event)).filter(|_| !run.disappointments().is_empty()) else {
        return (0, end);
    };
    let (at, mut earlier) = (micros(entry.time), run.entries.iter().take_while(|other| other.time <= entry.time));
    let fault = earlier.clone().filter(|other| matches!(other.what, What::FaultBegan { .. })).last();
    let first_record = earlier.find(|other| matches!(other.what, What::Witnessed(Event::BatchSent { .. })));
    let from = fault.or(first_record).map_or(0, |other| micros(other.time));
    let margin = ((at - from) / 4).max(if fault.is_some() { FOCUS_MARGIN_MIN } else { 2_000 });
    (from.saturating_sub(margin), (at + margin).min(end))
}

/// The partitions that the page shows, those with losses first, then those of users, and who they are.
fn partitions(
    run: &Run,
    names: &Names,
    letters: &Letters<'_>,
    omitted: &mut Vec<String>,
) -> (Vec<Partition>, Vec<PartitionId>) {
    let mut lost: SortedMap<PartitionId, Vec<(i64, i64, i32)>> = SortedMap::new();
    for Loss { partition, from, to, epoch, .. } in losses(&run.entries) {
        lost.entry(partition).or_default().push((from.0, to.0, epoch.0));
    }
    let (mut states, mut logs) = (states(&run.entries, names), logs(&run.entries, names));
    let known: SortedSet<PartitionId> = states.keys().chain(logs.keys()).copied().collect();
    let mut ids: Vec<PartitionId> = known.into_iter().collect();
    let rank = |id: &PartitionId| {
        let name = names.partition(*id);
        (!lost.contains_key(id), *id == PartitionId::METADATA, name.starts_with("__"), name)
    };
    ids.sort_by_cached_key(rank);
    if PARTITIONS_MAX < ids.len() {
        omitted.push(format!("This page shows the logs of {PARTITIONS_MAX} of {} partitions.", ids.len()));
        ids.truncate(PARTITIONS_MAX);
    }
    let mut numbers = 0;
    let partition = |id: &PartitionId| {
        let log = logs.remove(id).unwrap_or_default();
        let (letters, log) = (log.letters(letters), log.numbers);
        numbers += log.len();
        let is_too_much = LOG_NUMBERS_MAX < numbers;
        if is_too_much {
            omitted.push(format!("The log of {} is too long for this page.", names.partition(*id)));
        }
        Partition {
            name: names.partition(*id),
            states: states.remove(id).unwrap_or_default(),
            log: if is_too_much { Vec::new() } else { log },
            letters: if is_too_much { SortedMap::new() } else { letters },
            lost: lost.get(id).cloned().unwrap_or_default(),
            read: Vec::new(),
        }
    };
    (ids.iter().map(partition).collect(), ids)
}

fn marks(run: &Run, names: &Names, ids: &[PartitionId], findings: &[Finding]) -> Vec<Mark> {
    let entry = |index: u64| usize::try_from(index).ok().and_then(|place| run.entries.get(place));
    let place = |id: PartitionId| ids.iter().position(|known| *known == id);
    let mut marks = Vec::new();
    for finding in findings {
        let kind = match finding.kind {
            FindingKind::Lost => "lost",
            FindingKind::Duplicated => "duplicated",
            FindingKind::Violated => "violated",
            FindingKind::Expired | FindingKind::Unavailable => continue,
        };
        if let Some(entry) = finding.event.and_then(entry) {
            let label = finding.what.clone();
            marks.push(Mark { time: micros(entry.time), kind, label, event: entry.index, partition: None });
        }
    }
    for entry in &run.entries {
        let (id, epoch) = match &entry.what {
            What::Witnessed(Event::BecameLeader { partition, epoch, .. }) => (*partition, epoch),
            What::Witnessed(Event::QuorumLeader { epoch, .. }) => (PartitionId::METADATA, epoch),
            _ => continue,
        };
        let Some(partition) = place(id) else { continue };
        let label = format!("{} leads {}, epoch {epoch}", entry.node, names.partition(id));
        let (time, event) = (micros(entry.time), entry.index);
        marks.push(Mark { time, kind: "elected", label, event, partition: Some(partition) });
    }
    marks
}

/// The events that the page carries, and a sentence on those that it does not.
fn events(run: &Run, names: &Names, ids: &[PartitionId], center: Option<u64>, omitted: &mut Vec<String>) -> Events {
    let flow = flow_that_fits(run, names, center);
    let places: SortedMap<PartitionId, usize> = ids.iter().copied().zip(0..).collect();
    let (mut narrator, mut causes) = (Narrator::default(), Causes::new(names));
    let mut events = Events::default();
    let (mut last, mut cut) = ((0, 0), 0_u64);
    for entry in &run.entries {
        let description = narrator.describe(entry, names);
        let cause = causes.of(entry);
        if matches!(entry.what, What::FaultBegan { .. }) {
            events.blame(entry, micros(entry.time) - last.1);
        }
        if description.weight == Importance::Flow && !flow.contains(&entry.index) || 2 * EVENTS_MAX <= events.what.len()
        {
            cut += 1;
            continue;
        }
        let now = (entry.index, micros(entry.time));
        events.index.push(now.0 - last.0);
        events.time.push(now.1 - last.1);
        last = now;
        events.node.push(names.number(&entry.node.0));
        let place = description.partition.and_then(|partition| places.get(&partition));
        events.partition.push(place.copied().unwrap_or(ids.len()));
        events.weight.push(match description.weight {
            Importance::Transition => '0',
            Importance::Narration => '1',
            Importance::Flow => '2',
        });
        events.cause.push(cause.map_or(0, |cause| entry.index as i64 - cause as i64));
        events.what.push(sentence(&description, names, place.is_some()));
    }
    if 0 < cut {
        omitted.push(format!(
            "This run has {} events, too many for one page: {cut} are left out. They are appends, syncs, commits and \
             acknowledgements far from the event at which the page opens.",
            run.entries.len()
        ));
    }
    events
}

/// Of the flow of records as much as the page has room for beside everything else: what comes before the event that the
/// page opens at, for the most part.
fn flow_that_fits(run: &Run, names: &Names, center: Option<u64>) -> RangeInclusive<u64> {
    if run.entries.len() <= EVENTS_MAX {
        return 0..=u64::MAX;
    }
    let mut narrator = Narrator::default();
    let flow: Vec<u64> = run
        .entries
        .iter()
        .filter(|entry| narrator.describe(entry, names).weight == Importance::Flow)
        .map(|entry| entry.index)
        .collect();
    let room = EVENTS_MAX.saturating_sub(run.entries.len() - flow.len()).max(1);
    let middle = flow.partition_point(|index| *index <= center.unwrap_or(u64::MAX));
    let first = middle.saturating_sub(room / 4 * 3).min(flow.len().saturating_sub(room));
    match (flow.get(first), flow.get((first + room - 1).min(flow.len().saturating_sub(1)))) {
        (Some(first), Some(last)) => *first..=*last,
        _ => 0..=u64::MAX,
    }
}

impl Events {
    /// A fault is told right after what it did: it is the cause of what befell nodes in the same moment.
    fn blame(&mut self, fault: &Entry, passed: u64) {
        if passed != 0 {
            return;
        }
        let mut back = 0;
        for place in (0..self.what.len()).rev() {
            let what = &self.what[place];
            if ["crashes", "loses power", "is paused", "stops", "gets an empty disk"].iter().any(|one| what == one) {
                let index: u64 = self.index[..=place].iter().sum();
                self.cause[place] = index as i64 - fault.index as i64;
            }
            back += 1;
            if self.time[place] != 0 || 50 < back {
                return;
            }
        }
    }
}

/// What happened, with the numbers that the terminal has in columns.
fn sentence(description: &Description, names: &Names, is_shown: bool) -> String {
    let mut text = description.what.clone();
    if let Some(partition) = description.partition.filter(|_| !is_shown) {
        text = format!("{}: {text}", names.partition(partition));
    }
    if description.weight == Importance::Transition {
        if let Some(epoch) = description.epoch {
            text.push_str(&format!(", epoch {epoch}"));
        }
        if let Some(end) = description.log_end {
            text.push_str(&format!(", log end {end}"));
        }
    }
    if let Some(high_watermark) = description.high_watermark {
        text.push_str(&format!(", high watermark {high_watermark}"));
    }
    text
}
