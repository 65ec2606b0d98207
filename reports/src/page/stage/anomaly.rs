//! Finds the moment at which the stage opens. This only chooses a picture: the invariants give the verdict.

use std::collections::{BTreeMap, BTreeSet};

use evidence::What;
use invariants::{Outcome, Verdict};
use model::sorted::{SortedMap, SortedSet};
use model::{Event, PartitionId};
use scenarios::internal::AnomalyKind;
use serde::Serialize;

use super::letters::{UNNAMED, listed};
use super::{Kind, Sources, Step};
use crate::findings::losses;
use crate::page::micros;
use crate::titles::title;

#[derive(Serialize)]
pub(super) struct Anomaly {
    kind: AnomalyKind,
    pub(super) time: u64,
    text: String,
    node: usize,
    partition: Option<usize>,
    /// Those to mark.
    records: Vec<(String, i64)>,
}

/// Its step, its sentence and its records.
type Found<'a> = Option<(&'a Step, String, Vec<(String, i64)>)>;

/// Each lettered record of the steps of one kind.
fn records(steps: &[Step], kind: Kind) -> impl Iterator<Item = (&Step, &(String, i64))> {
    let steps = steps.iter().filter(move |step| step.kind == kind);
    steps.flat_map(|step| step.records.iter().filter(|(name, _)| name != UNNAMED).map(move |record| (step, record)))
}

impl Sources<'_> {
    pub(super) fn anomaly(
        &self,
        steps: &[Step],
        groups: &BTreeMap<usize, String>,
        wanted: Option<AnomalyKind>,
    ) -> Option<Anomaly> {
        let is_violated = |one: &Verdict| matches!(one.outcome, Outcome::Allowed | Outcome::Broken);
        if self.run.missed.is_empty() && !self.run.verdicts.iter().any(is_violated) {
            return None;
        }
        // The other kinds are normal in most runs.
        let usual = [AnomalyKind::Lost, AnomalyKind::Violation, AnomalyKind::WrittenTwice];
        wanted.into_iter().chain(usual).find_map(|kind| {
            let (step, text, records) = match kind {
                AnomalyKind::Lost => self.lost(steps),
                AnomalyKind::WrittenTwice => written_twice(steps),
                AnomalyKind::ReadAgain => self.read_again(steps, groups),
                AnomalyKind::Skipped => self.skipped(steps),
                AnomalyKind::OutOfOrder => self.out_of_order(steps, false),
                AnomalyKind::Reordered => self.out_of_order(steps, true),
                AnomalyKind::WrongOffset => wrong_offset(steps),
                AnomalyKind::Retracted => self.retracted(steps),
                AnomalyKind::Outage => outage(steps),
                AnomalyKind::Violation => return self.violation(),
            }?;
            Some(Anomaly { kind, time: step.time, text, node: step.node, partition: step.partition, records })
        })
    }

    fn node(&self, step: &Step) -> &str {
        self.names.nodes.get(step.node).map_or("a node", String::as_str)
    }

    /// Each election of a partition's leader, with its partition, its epoch and the end of the leader's log.
    fn elections<'a>(&self, steps: &'a [Step]) -> impl Iterator<Item = (&'a Step, (PartitionId, i32), i64)> {
        self.run.entries.iter().filter_map(|entry| {
            let What::Witnessed(Event::BecameLeader { partition, epoch, log_end, .. }) = entry.what else {
                return None;
            };
            let later = &steps[steps.partition_point(|step| step.exact < entry.time)..];
            let mut same = later.iter().take_while(|step| step.exact == entry.time);
            let step = same.find(|step| step.kind == Kind::Elect && step.partition == self.place(partition))?;
            Some((step, (partition, epoch.0), log_end.0))
        })
    }

    fn lost<'a>(&self, steps: &'a [Step]) -> Found<'a> {
        let losses: SortedSet<_> =
            losses(&self.run.entries).iter().map(|loss| (loss.partition, loss.epoch.0)).collect();
        self.elections(steps).find_map(|(step, epoch, end)| {
            let earlier = losses.contains(&epoch).then(|| beyond(steps, Kind::Acknowledged, step, end)).flatten();
            let (earlier, later) = (earlier.unwrap_or_default(), of_stale_leader(steps, step));
            let without = format!("{} leads without {}: acknowledged, and lost", self.node(step), listed(&earlier));
            let stale = format!("old leader will still acknowledge {}", listed(&later));
            let text = match (earlier.is_empty(), later.is_empty()) {
                (true, true) => return None,
                (false, true) => without,
                (false, false) => format!("{without}. The {stale}, which the new one never gets"),
                (true, false) => format!("{} leads, but the {stale}, and that is lost", self.node(step)),
            };
            Some((step, text, [earlier, later].concat()))
        })
    }

    fn retracted<'a>(&self, steps: &'a [Step]) -> Found<'a> {
        self.elections(steps).find_map(|(step, _, end)| {
            let gone = beyond(steps, Kind::Read, step, end)?;
            Some((
                step,
                format!("{} leads without {}, which a consumer has read", self.node(step), listed(&gone)),
                gone,
            ))
        })
    }

    fn read_again<'a>(&self, steps: &'a [Step], groups: &BTreeMap<usize, String>) -> Found<'a> {
        let (mut seen, reader) = (BTreeSet::new(), |step: &Step| groups.get(&step.node).ok_or(step.node));
        let mut again =
            records(steps, Kind::Read).filter(|(step, record)| !seen.insert((reader(step), *record))).peekable();
        let first = again.peek()?.0;
        let again =
            Vec::from_iter(again.take_while(|(step, _)| std::ptr::eq(*step, first)).map(|(_, one)| one.clone()));
        Some((first, format!("{} gets {}, delivered for the second time", self.node(first), listed(&again)), again))
    }

    fn skipped<'a>(&self, steps: &'a [Step]) -> Found<'a> {
        let read: SortedSet<&String> = records(steps, Kind::Read).map(|(_, (name, _))| name).collect();
        let unread = Vec::from_iter(records(steps, Kind::Acknowledged).filter(|(_, (name, _))| !read.contains(name)));
        steps.iter().filter(|step| step.kind == Kind::Read).find_map(|step| {
            let last = step.records.last()?.1;
            let passed =
                unread.iter().filter(|(other, (_, offset))| other.partition == step.partition && *offset < last);
            let passed = Vec::from_iter(passed.map(|(_, record)| (*record).clone()));
            (!passed.is_empty()).then(|| (step, format!("{} never gets {}", self.node(step), listed(&passed)), passed))
        })
    }

    fn out_of_order<'a>(&self, steps: &'a [Step], is_within_partition: bool) -> Found<'a> {
        let sent: SortedMap<_, _> = records(steps, Kind::Send).map(|(_, (name, _))| name).zip(0..).collect();
        let (mut previous, mut seen) = (SortedMap::new(), SortedSet::new());
        records(steps, Kind::Read).filter(|(step, (name, _))| seen.insert((step.node, name))).find_map(
            |(step, record)| {
                let before = previous.insert((step.node, step.partition.filter(|_| is_within_partition)), record)?;
                let text = format!("{} gets {} after {}, which was sent later", self.node(step), record.0, before.0);
                (sent.get(&record.0)? < sent.get(&before.0)?)
                    .then(|| (step, text, vec![record.clone(), before.clone()]))
            },
        )
    }

    fn violation(&self) -> Option<Anomaly> {
        let (at, key) = self.run.unexpected_violations().filter_map(|one| Some((one.at?, one.promise))).min()?;
        let entry = self.run.entry(at)?;
        let about = crate::narrator::Narrator::default().describe(entry, self.names);
        Some(Anomaly {
            kind: AnomalyKind::Violation,
            time: micros(entry.time),
            text: format!("{} violates the invariant “{}”", entry.node, title(key)),
            node: self.names.number(&entry.node.0),
            partition: about.partition.and_then(|id| self.place(id)),
            records: Vec::new(),
        })
    }
}

/// The records that a client had seen before an election, beyond the end of the new leader's log.
fn beyond(steps: &[Step], kind: Kind, election: &Step, end: i64) -> Option<Vec<(String, i64)>> {
    let earlier = records(steps, kind).take_while(|(step, _)| step.exact <= election.exact);
    let beyond = earlier.filter(|(step, (_, offset))| step.partition == election.partition && end <= *offset);
    Some(Vec::from_iter(beyond.map(|(_, record)| record.clone()))).filter(|all| !all.is_empty())
}

/// The records that a former leader appends and acknowledges after an election, and that the new one never appends.
fn of_stale_leader(steps: &[Step], election: &Step) -> Vec<(String, i64)> {
    let later = &steps[steps.partition_point(|step| step.exact <= election.exact)..];
    let is_next = |step: &Step| step.kind == Kind::Elect && step.partition == election.partition;
    let term = later.split(is_next).next().unwrap_or_default();
    let own = |kind| records(term, kind).filter(|(step, _)| step.partition == election.partition);
    let sent: SortedSet<_> = own(Kind::Send).map(|(_, (name, _))| name).collect();
    let (kept, others): (Vec<_>, Vec<_>) = own(Kind::Append).partition(|(step, _)| step.node == election.node);
    let [kept, others] = [kept, others].map(|all| SortedSet::from_iter(all.into_iter().map(|(_, (name, _))| name)));
    let is_lost = |(name, _): &&(String, i64)| sent.contains(name) && others.contains(name) && !kept.contains(name);
    own(Kind::Acknowledged).map(|(_, record)| record).filter(is_lost).cloned().collect()
}

fn written_twice(steps: &[Step]) -> Found<'_> {
    let mut offsets = SortedMap::new();
    records(steps, Kind::Read).find_map(|(step, (name, offset))| {
        let first = *offsets.entry((step.partition, name)).or_insert(*offset);
        (first != *offset).then(|| {
            let text = format!("{name} is read at offset {first}, and again at offset {offset}");
            (step, text, vec![(name.clone(), first), (name.clone(), *offset)])
        })
    })
}

fn wrong_offset(steps: &[Step]) -> Found<'_> {
    let told: SortedMap<_, _> = records(steps, Kind::Acknowledged).map(|(_, record)| record.clone()).collect();
    records(steps, Kind::Read).find_map(|(step, record @ (name, offset))| {
        let told = told.get(name).filter(|told| *told != offset)?;
        Some((step, format!("{name} is at offset {offset}, but its acknowledgement said {told}"), vec![record.clone()]))
    })
}

/// The middle of the longest time from one acknowledgement to the next.
fn outage(steps: &[Step]) -> Found<'_> {
    let (mut waiting, mut previous, mut waits) = (None, None, Vec::new());
    for step in steps {
        match step.kind {
            Kind::Send => _ = waiting.get_or_insert(step),
            Kind::Acknowledged => {
                let since = previous.replace(step.time);
                waits.extend(waiting.take().map(|send| (step.time - since.unwrap_or(send.time), send)));
            }
            _ => {}
        }
    }
    let (length, send) = waits.into_iter().max_by_key(|(length, _)| *length)?;
    let step = steps.iter().rfind(|step| step.time <= send.time + length / 2 && step.partition == send.partition)?;
    let text = format!("{} waits, and nothing is acknowledged for {:.1} s", listed(&send.records), length as f64 / 1e6);
    Some((step, text, send.records.clone()))
}
