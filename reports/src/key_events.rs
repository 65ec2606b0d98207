//! The few events that explain a run: its faults, how the cluster reacted, and what producers saw.
//!
//! Only changes count, so the start-up of the cluster and the creation of topics produce nothing. The same change to
//! several partitions is one event. If there are still too many, the kinds take turns, each offering the event that is
//! nearest to the run's first finding. Fifty faults therefore cannot crowd out the leader change that one of them
//! caused.

use std::time::Duration;

use evidence::{Entry, OperatorStep, What};
use invariants::internal::{Figures, Wait};
use model::sorted::{SortedMap, SortedSet};
use model::{BrokerId, Event, PartitionEpoch, PartitionId, Time};

use crate::describe::describe;
use crate::findings::Finding;
use crate::names::Names;
use crate::run::Run;

/// Equal changes this close together are taken to have one cause.
const MERGED_WITHIN: Duration = Duration::from_secs(1);

/// An event names this many partitions or nodes, and counts the others.
const SUBJECTS_MAX: usize = 3;

/// Begins the text of a fault. Its duration is inserted after this word, where a long line does not lose it.
const FAULT: &str = "fault";

/// What an event is about, the most important first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Violation,
    Fault,
    /// A node, a disk or a log failed.
    Failure,
    Leader,
    Producers,
    /// A replica removed records.
    Truncation,
    InSync,
    Restart,
    /// A step of the scenario other than a fault: a phase, an admin request, an operator's action.
    Step,
}

#[derive(Debug)]
pub(crate) struct KeyEvent {
    pub(crate) time: Time,
    kind: Kind,
    text: String,
    /// The partitions or nodes that complete the text.
    subjects: Vec<String>,
}

impl KeyEvent {
    pub(crate) fn sentence(&self) -> String {
        let mut subjects: Vec<&str> = self.subjects.iter().map(String::as_str).collect();
        // Internal topics last.
        subjects.sort_by_key(|subject| (subject.starts_with("__"), *subject));
        let more = match subjects.len().saturating_sub(SUBJECTS_MAX) {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        subjects.truncate(SUBJECTS_MAX);
        format!("{}{}{more}", self.text, subjects.join(", "))
    }
}

/// At most `limit` events in the order of time, and the number that was left out.
pub(crate) fn key_events(run: &Run, figures: &Figures, findings: &[Finding], limit: usize) -> (Vec<KeyEvent>, usize) {
    let names = Names::of(&run.entries, run.topics.clone());
    let mut collector = Collector::new(&names);
    run.entries.iter().for_each(|entry| collector.add(entry));
    let entry = |index: u64| run.entries.iter().find(|entry| entry.index == index);
    match run.first_bad().and_then(entry) {
        Some(entry @ Entry { what: What::Witnessed(_), .. }) => {
            collector.push_described(entry, Kind::Violation, "violation: ");
        }
        Some(entry) => {
            collector.push(entry.time, Kind::Violation, format!("violation, noticed here: {}", collector.what(entry)));
        }
        None => {}
    }
    collector.add_producers(figures);
    let finding = findings.iter().find_map(|finding| finding.event);
    let focus = run.first_bad().or(finding).and_then(entry).map_or(Time::ZERO, |entry| entry.time);
    select(collector.events, focus, limit)
}

fn select(events: Vec<KeyEvent>, focus: Time, limit: usize) -> (Vec<KeyEvent>, usize) {
    let left_out = events.len().saturating_sub(limit);
    let mut events: Vec<(usize, KeyEvent)> = events.into_iter().enumerate().collect();
    events.sort_by_key(|(_, event)| event.time.0.abs_diff(focus.0));
    let mut offered: SortedMap<Kind, usize> = SortedMap::new();
    let with_turn = |(order, event): (usize, KeyEvent)| {
        let count = offered.entry(event.kind).or_default();
        // Faults are the causes, so they offer two events per turn.
        let turn = if event.kind == Kind::Fault { *count / 2 } else { *count };
        *count += 1;
        (turn, order, event)
    };
    let mut events: Vec<(usize, usize, KeyEvent)> = events.into_iter().map(with_turn).collect();
    events.sort_by_key(|(turn, _, event)| (*turn, event.kind));
    events.truncate(limit);
    events.sort_by_key(|(_, order, event)| (event.time, *order));
    (events.into_iter().map(|(.., event)| event).collect(), left_out)
}

/// The newest metadata of a partition that any node has applied.
struct PartitionState<'a> {
    epoch: PartitionEpoch,
    leader: Option<BrokerId>,
    in_sync: &'a [BrokerId],
}

/// Turns the trace into candidates for key events.
struct Collector<'a> {
    names: &'a Names,
    events: Vec<KeyEvent>,
    /// The position in `events` of each fault that has not ended.
    faults: SortedMap<u32, usize>,
    partitions: SortedMap<PartitionId, PartitionState<'a>>,
    controller: Option<&'a str>,
    started: SortedSet<&'a str>,
}

impl<'a> Collector<'a> {
    fn new(names: &'a Names) -> Collector<'a> {
        let (faults, partitions, started) = (SortedMap::new(), SortedMap::new(), SortedSet::new());
        Collector { names, events: Vec::new(), faults, partitions, controller: None, started }
    }

    fn add(&mut self, entry: &'a Entry) {
        let (time, node) = (entry.time, &*entry.node.0);
        let is_server = || self.names.servers().any(|server| server == node);
        match &entry.what {
            What::FaultBegan { id, text } => {
                self.faults.insert(*id, self.events.len());
                self.push(time, Kind::Fault, format!("{FAULT}: {text}"));
            }
            What::FaultEnded { id } => {
                let fault = self.faults.remove(id).and_then(|position| self.events.get_mut(position));
                if let Some(fault) = fault.filter(|fault| fault.time < time) {
                    fault.text.insert_str(FAULT.len(), &format!(" for {}", duration(time.since(fault.time))));
                }
            }
            // A client that sleeps by its own schedule has no fault in the trace.
            What::NodePaused | What::NodeResumed if !is_server() => self.push_described(entry, Kind::Step, ""),
            What::NodeStarted if is_server() && !self.started.insert(node) => {
                self.merge(time, Kind::Restart, "restart of ".into(), node.into());
            }
            What::NodeStopped { error: Some(_) } => self.push_described(entry, Kind::Failure, ""),
            What::Operator(OperatorStep::DisksInspected { .. }) => {}
            What::Operator(_) if is_server() => self.push(time, Kind::Step, format!("{node}: {}", self.what(entry))),
            What::Note { .. } if entry.what.annotation().is_some() => {}
            What::Operator(_) | What::Note { .. } => self.push(time, Kind::Step, self.what(entry)),
            What::Witnessed(event) => self.add_broker_event(entry, event),
            _ => {}
        }
    }

    fn add_broker_event(&mut self, entry: &'a Entry, event: &'a Event) {
        match event {
            Event::QuorumLeader { .. } => {
                let node = &*entry.node.0;
                if self.controller.replace(node).is_some_and(|previous| previous != node) {
                    self.push(entry.time, Kind::Leader, format!("{node} becomes the active controller"));
                }
            }
            Event::PartitionChanged { partition, leader, partition_epoch, in_sync, .. } => {
                let state = PartitionState { epoch: *partition_epoch, leader: *leader, in_sync };
                self.add_partition_state(entry.time, *partition, state);
            }
            Event::Truncated { partition, from, to } if to < from && *partition != PartitionId::METADATA => {
                self.push_described(entry, Kind::Truncation, "");
            }
            Event::LogGivenUp { .. } | Event::DamagedLogGivenUp { .. } => {
                self.push_described(entry, Kind::Truncation, "");
            }
            Event::LogDamaged { .. }
            | Event::NoRoom { .. }
            | Event::LogDirectoryFailed { .. }
            | Event::StorageFailed { .. } => self.push_described(entry, Kind::Failure, ""),
            _ => {}
        }
    }

    fn add_partition_state(&mut self, time: Time, partition: PartitionId, new: PartitionState<'a>) {
        // Every node applies each change, and applies it again after a restart.
        if self.partitions.get(&partition).is_some_and(|known| new.epoch <= known.epoch) {
            return;
        }
        let (leader, in_sync, names) = (new.leader, new.in_sync, self.names);
        let Some(old) = self.partitions.insert(partition, new) else { return };
        let mut change = |kind, text| self.merge(time, kind, text, names.partition(partition));
        match leader {
            _ if leader == old.leader => {}
            Some(leader) => change(Kind::Leader, format!("{} becomes leader of ", names.node(leader))),
            None => change(Kind::Leader, "no leader for ".into()),
        }
        for broker in old.in_sync.iter().filter(|broker| !in_sync.contains(broker)) {
            change(Kind::InSync, format!("{} leaves the ISR of ", names.node(*broker)));
        }
        for broker in in_sync.iter().filter(|broker| !old.in_sync.contains(broker)) {
            change(Kind::InSync, format!("{} joins the ISR of ", names.node(*broker)));
        }
    }

    /// The slowest acknowledgement, and the first send that got none.
    fn add_producers(&mut self, figures: &Figures) {
        if let Some((slowest, median)) = figures.waits.last().zip(Wait::median(&figures.waits)) {
            let (length, median) = (duration(slowest.length), duration(median));
            self.push(
                slowest.ended,
                Kind::Producers,
                format!("slowest acknowledgement: {length} after the record was due (median {median})"),
            );
        }
        if let Some(first) = figures.failed.iter().map(|failure| failure.first).min() {
            self.push(first, Kind::Producers, "the first send fails".into());
        }
    }

    fn what(&self, entry: &Entry) -> String {
        describe(entry, self.names).what
    }

    /// Adds an entry in the words of the full trace.
    fn push_described(&mut self, entry: &Entry, kind: Kind, prefix: &str) {
        let description = describe(entry, self.names);
        let text = format!("{prefix}{} {}", entry.node, description.what);
        match description.partition {
            Some(partition) => self.merge(entry.time, kind, format!("{text}: "), self.names.partition(partition)),
            None => self.push(entry.time, kind, text),
        }
    }

    fn push(&mut self, time: Time, kind: Kind, text: String) {
        self.events.push(KeyEvent { time, kind, text, subjects: Vec::new() });
    }

    /// Adds a subject to a recent event with the same text, or begins a new event.
    fn merge(&mut self, time: Time, kind: Kind, text: String, subject: String) {
        let mut recent = self.events.iter_mut().rev().take_while(|event| time.since(event.time) <= MERGED_WITHIN);
        match recent.find(|event| event.text == text && !event.subjects.contains(&subject)) {
            Some(event) => event.subjects.push(subject),
            None => self.events.push(KeyEvent { time, kind, text, subjects: vec![subject] }),
        }
    }
}

pub(crate) fn duration(duration: Duration) -> String {
    match duration.as_secs_f64() {
        seconds if seconds < 0.01 => format!("{:.1} ms", seconds * 1e3),
        seconds if seconds < 1.0 => format!("{:.0} ms", seconds * 1e3),
        seconds => format!("{seconds:.1} s"),
    }
}
