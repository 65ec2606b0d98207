//! Compares the output of a declared pipeline with its input.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use model::Time;

use super::{Finding, Instance, Kind, finding};
use crate::expectation::{Expectation, Guarantee};
use crate::logs::Logs;
use crate::names::{counted, shown};
use crate::shares::SharedRecord;
use crate::traffic::{Partition, Traffic};

/// A process that is killed this soon after it fetched a record may have lost it by that.
const PROCESSING_MAX: Duration = Duration::from_secs(10);

pub(super) struct Judged {
    pub(super) findings: Vec<Finding>,
    /// Says how much input has neither an output nor a committed offset beyond it.
    pub(super) unprocessed: Option<String>,
}

/// The places of the records with each id.
type ById<'a> = BTreeMap<Bytes, Vec<(&'a Partition, i64)>>;

/// # Errors
/// Why the expectation cannot be checked.
pub(super) fn judge(traffic: &Traffic, logs: &Logs, expectation: &Expectation) -> Result<Judged, String> {
    let Expectation { input, output, guarantee, matching } = expectation;
    let (inputs, outputs) = (by_id(logs, input, expectation)?, by_id(logs, output, expectation)?);
    if inputs.is_empty() {
        return Err(format!(
            "{input} has no records; the test must write some, as `trial test --feed '{input}: 20/s'` does"
        ));
    }
    if !outputs.is_empty() && !outputs.keys().any(|id| inputs.contains_key(id)) {
        return Err(format!(
            "no record of {output} has the {matching} of a record of {input}; name what they share with 'by header \
             NAME' or 'by field NAME'"
        ));
    }
    let fetched = first_fetches(traffic, input);
    let (mut missing, mut dropped, mut repeated, mut unprocessed) = (Vec::new(), Vec::new(), Vec::new(), 0);
    for (id, places) in &inputs {
        let made = outputs.get(id).map_or(&[][..], Vec::as_slice);
        let label = |(partition, offset): (&Partition, i64)| {
            format!("{matching} {} at offset {offset} of {partition}", shown(id))
        };
        for &(partition, offset) in places.iter().skip(made.len()) {
            let committed =
                logs.committed.iter().filter_map(|(group, offsets)| Some((*offsets.get(partition)?, group)));
            let Some((committed, group)) = committed.max().filter(|(committed, _)| offset < *committed) else {
                unprocessed += 1;
                continue;
            };
            if let Some(records) = traffic.shares.get(&(group.clone(), partition.clone())) {
                let ending = records.get(&offset).and_then(SharedRecord::ending);
                let how =
                    ending.map_or("never delivered".into(), |(how, at)| format!("{how} at {}", traffic.clock(at)));
                let text = format!("{}: {how} in share group {}", label((partition, offset)), shown(group.as_bytes()));
                dropped.push(Instance { at: ending.map_or(traffic.began, |(_, at)| at), text });
                continue;
            }
            let at = fetched.get(&(partition, offset)).copied();
            let when = at.map_or("never fetched".into(), |at| format!("fetched at {}", traffic.clock(at)));
            let text = format!(
                "{}: {when}; group {} has committed {committed}",
                label((partition, offset)),
                shown(group.as_bytes())
            );
            missing.push(Instance { at: at.unwrap_or(logs.at), text });
        }
        if *guarantee == Guarantee::ExactlyOnce && places.len() < made.len() {
            let outputs: Vec<String> =
                made.iter().map(|(partition, offset)| format!("{offset} of {partition}")).collect();
            repeated.push((made[places.len()], format!("{}: outputs at {}", label(places[0]), outputs.join(" and "))));
        }
    }
    let written = write_times(traffic, repeated.iter().map(|(place, _)| *place).collect());
    let repeated = repeated
        .into_iter()
        .map(|(place, text)| Instance { at: written.get(&place).copied().unwrap_or(logs.at), text });
    let mut missing = finding(traffic, Kind::MissingOutput, missing, |count| {
        format!("offsets were committed past {} of {input} without an output in {output}", counted(count, "record"))
    });
    let mut dropped = finding(traffic, Kind::UnprocessedJob, dropped, |count| {
        format!("a share group finished {} of {input} without an output in {output}", counted(count, "record"))
    });
    for missing in missing.iter_mut().chain(&mut dropped) {
        let soon = missing.at..missing.at + PROCESSING_MAX;
        missing.fault =
            traffic.faults.iter().position(|fault| fault.ends_process && soon.contains(&fault.began)).or(missing.fault);
    }
    let repeated = finding(traffic, Kind::DuplicateOutput, repeated.collect(), |count| {
        format!("{} of {input} got more than one output in {output}", counted(count, "record"))
    });
    let all: usize = inputs.values().map(Vec::len).sum();
    let unprocessed =
        (unprocessed > 0).then(|| format!("{unprocessed} of the {all} records of {input} were not processed"));
    Ok(Judged { findings: missing.into_iter().chain(dropped).chain(repeated).collect(), unprocessed })
}

fn by_id<'a>(logs: &'a Logs, topic: &'a str, expectation: &Expectation) -> Result<ById<'a>, String> {
    if logs.of_topic(topic).any(|(_, log)| !log.is_complete()) {
        return Err(format!("{topic} is compacted, or records of it were deleted; keep all records during the test"));
    }
    let mut by_id = ById::new();
    for (partition, offset, record) in logs.records(topic) {
        let id = expectation.matching.id(record).ok_or_else(|| {
            format!(
                "the record at offset {offset} of {partition} has no {}; name what input and output share with 'by key', \
                 'by header NAME' or 'by field NAME'",
                expectation.matching
            )
        })?;
        by_id.entry(id).or_default().push((partition, offset));
    }
    Ok(by_id)
}

/// When each record of a topic was first fetched.
fn first_fetches<'a>(traffic: &'a Traffic, topic: &str) -> BTreeMap<(&'a Partition, i64), Time> {
    let reads = traffic.reads.iter().rev().filter(|read| *read.partition.topic == *topic);
    reads
        .flat_map(|read| read.records.iter().map(move |(offset, _)| ((&read.partition, *offset), read.received)))
        .collect()
}

/// When the records at these places were sent, if they were acknowledged.
fn write_times<'a>(traffic: &'a Traffic, places: BTreeSet<(&Partition, i64)>) -> BTreeMap<(&'a Partition, i64), Time> {
    let written = traffic.sends.iter().flat_map(|send| {
        let offsets = send.base_offset.into_iter().flat_map(|base| (base..).take(send.records.len()));
        offsets.map(move |offset| ((&send.partition, offset), send.sent))
    });
    written.filter(|(place, _)| places.contains(place)).collect()
}
