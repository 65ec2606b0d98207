//! Selects the events that explain a finding: the requests of its record, and what happened nearest to them.

use std::time::Duration;

use model::Time;
use model::sorted::{SortedMap, SortedSet};
use protocol::wire::Key;

use super::LogLine;
use super::timeline::row_of;
use crate::findings::{Finding, Kind, external};
use crate::names::shown;
use crate::traffic::Traffic;
use crate::trail::Trail;

/// How many are shown at most: requests of the record, failed ones, others, lines of the log, and each kind of note.
const OWN_MAX: usize = 30;
const FAILED_MAX: usize = 8;
const OTHERS_MAX: usize = 5;
const LINES_MAX: usize = 40;
const NOTES_MAX: usize = 6;
/// How far the story reaches beyond the requests of its record.
const LEAD: Duration = Duration::from_millis(500);
const TAIL: Duration = Duration::from_secs(3);

pub(super) struct Story<'a> {
    /// When it went wrong. A finding can show much later.
    pub(super) decisive: Time,
    /// The exchanges of its record. For a stall, also the last request of each kind.
    pub(super) own: SortedSet<usize>,
    pub(super) events: Vec<(Time, Event<'a>)>,
}

pub(super) enum Event<'a> {
    /// The brokers' roles are shown as of this time.
    Roles,
    Request(usize),
    Response(usize),
    Fault(String),
    Note(String),
    Log(&'a str),
}

impl<'a> Story<'a> {
    pub(super) fn of(traffic: &Traffic, finding: &Finding, log: &'a [LogLine]) -> Story<'a> {
        let is_stuck = matches!(finding.kind, Kind::Stall | Kind::OpenTransaction);
        let trail = Trail::of(traffic, &finding.subject);
        let (mut own, outside) = (trail.exchanges(traffic), external::facts(traffic, &trail));
        if is_stuck {
            own.extend(last_requests(traffic));
        }
        let failed = own.iter().map(|index| traffic.exchanges[*index].outcome).find(|outcome| outcome.is_failure());
        let fault = finding.fault.map(|index| traffic.faults[index].began);
        let decisive = failed.filter(|_| !is_stuck).and_then(|outcome| outcome.at()).or(fault).unwrap_or(finding.at);
        let mut story = Story { decisive, own: SortedSet::new(), events: Vec::new() };

        let ended = |index: usize| traffic.exchanges[index].outcome.at().unwrap_or(traffic.exchanges[index].sent);
        let times = || {
            own.iter().map(|index| ended(*index)).chain(outside.iter().map(|(at, _)| *at)).chain([decisive, finding.at])
        };
        let first = Time(times().min().unwrap_or(decisive).0.saturating_sub(LEAD.as_nanos() as u64));
        let span = Span { first, decisive, last: times().max().unwrap_or(decisive) + TAIL };
        let select = |count, wanted: &dyn Fn(usize) -> bool| {
            let all = (0..traffic.exchanges.len()).filter(|index| wanted(*index));
            span.nearest(count, all.map(|index| (ended(index), index))).map(|(_, index)| index)
        };
        story.own.extend(select(OWN_MAX, &|index| own.contains(&index)));
        let mut exchanges = story.own.clone();
        let is_work = |index: usize| is_work(traffic.exchanges[index].api) && !own.contains(&index);
        exchanges.extend(select(FAILED_MAX, &|index| traffic.exchanges[index].outcome.is_failure()));
        exchanges.extend(select(OTHERS_MAX, &is_work));
        for index in exchanges {
            story.events.push((traffic.exchanges[index].sent, Event::Request(index)));
            story.events.extend(traffic.exchanges[index].outcome.at().map(|at| (at, Event::Response(index))));
        }
        story.add_notes(traffic, &span);
        story.events.extend(outside.iter().map(|(at, text)| (*at, Event::Note(text.clone()))));
        story.events.extend(span.nearest(LINES_MAX, log.iter().map(|(at, text)| (*at, Event::Log(text)))));
        story.events.sort_by_key(|(at, _)| *at);
        if !traffic.roles.is_empty() {
            story.events.insert(0, (story.events.first().map_or(first, |(at, _)| *at), Event::Roles));
        }
        story
    }

    fn add_notes(&mut self, traffic: &Traffic, span: &Span) {
        let faults = traffic.faults.iter().enumerate().flat_map(|(index, fault)| {
            [(fault.began, "begins"), (traffic.fault_end(index), "ends")]
                .map(|(at, verb)| (at, Event::Fault(format!("Fault {verb}: {}", fault.words))))
        });
        let ends = traffic.processes.keys().filter_map(|process| {
            Some((traffic.gone_since(*process)?, Event::Note(format!("Process {process} has no connection any more"))))
        });
        let assignments = traffic.assignments.iter().map(|one| {
            let partitions = one.partitions.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
            let owned = if partitions.is_empty() { "no partition".into() } else { shown(partitions.as_bytes()) };
            (one.at, Event::Note(format!("{} owns {owned}", traffic.clients[one.client])))
        });
        let changes: SortedSet<Time> = traffic.roles.values().flatten().map(|(at, _)| *at).collect();
        self.events.extend(span.nearest(NOTES_MAX, faults));
        self.events.extend(span.nearest(NOTES_MAX, ends));
        self.events.extend(span.nearest(NOTES_MAX, assignments));
        self.events.extend(span.nearest(NOTES_MAX, changes.into_iter().map(|at| (at, Event::Roles))));
    }
}

struct Span {
    first: Time,
    decisive: Time,
    last: Time,
}

impl Span {
    /// Those with the same time keep their order.
    fn nearest<T>(&self, count: usize, all: impl Iterator<Item = (Time, T)>) -> std::vec::IntoIter<(Time, T)> {
        let mut inside: Vec<_> = all.filter(|(at, _)| (self.first..=self.last).contains(at)).collect();
        inside.sort_by_key(|(at, _)| at.0.abs_diff(self.decisive.0));
        inside.truncate(count);
        inside.into_iter()
    }
}

fn is_work(api: Key) -> bool {
    api == Key::FindCoordinator || row_of(api).is_some() && !matches!(api, Key::Fetch | Key::Heartbeat)
}

/// Of each client that was running at the end: the last request of each kind that it needs for its work.
fn last_requests(traffic: &Traffic) -> SortedSet<usize> {
    use Key::*;
    let apis = [Fetch, ShareFetch, Produce, OffsetCommit, AddPartitionsToTxn, AddOffsetsToTxn, TxnOffsetCommit, EndTxn];
    let mut last = SortedMap::new();
    for (index, one) in traffic.exchanges.iter().enumerate().filter(|(_, one)| Some(one.sent) < traffic.ended) {
        if traffic.gone_early(one.client).is_none() {
            last.insert((one.client, apis.iter().position(|api| *api == one.api)), index);
        }
    }
    last.into_values().collect()
}
