//! Compares the output of a declared pipeline with its input, in both directions.

mod order;
mod sources;

use std::time::Duration;

use bytes::Bytes;
use model::Time;
use model::sorted::{SortedMap, SortedSet};
use model::text::counted;

use super::{Finding, Instance, Kind, finding};
use crate::causes::Cause;
use crate::checks::Checks;
use crate::expectation::{Guarantee, Id, Matching, Pipeline};
use crate::logs::{Logs, Records};
use crate::names::shown;
use crate::shares::SharedRecord;
use crate::traffic::{Partition, Read, Send, Traffic};
use crate::trail::Subject;

/// A process that ends this soon after it has fetched a record may have lost it by that.
const PROCESSING_MAX: Duration = Duration::from_secs(15);
/// The places of one input's outputs that a finding lists.
const PLACES_MAX: usize = 4;
const SUBJECT_SENDS_MAX: usize = 12;
const HOW_TO_MATCH: &str = "'by key', 'by header NAME', 'by field NAME' or 'by value'";

#[derive(Default)]
pub(super) struct Judged {
    pub(super) findings: Vec<Finding>,
    /// Says how much input has no output and may still get one.
    pub(super) unprocessed: Option<String>,
    pub(super) note: Option<String>,
    /// Why its order was not checked.
    pub(super) missed: Option<String>,
}

#[derive(Clone, Copy)]
pub(crate) struct Place<'a> {
    partition: &'a Partition,
    offset: i64,
    hash: u64,
    key: Option<&'a Bytes>,
    /// False for an input that its source has not accepted. It may have outputs or not.
    is_owed: bool,
}

/// The places of the records with each id.
type ById<'a> = SortedMap<Bytes, Vec<Place<'a>>>;

/// The inputs and outputs of one pipeline.
pub(crate) struct Matched<'a> {
    pipeline: &'a Pipeline,
    inputs: ById<'a>,
    outputs: ById<'a>,
}

impl<'a> Matched<'a> {
    /// # Errors
    /// If a record has no id.
    pub(crate) fn new(
        pipeline: &'a Pipeline,
        traffic: &Traffic,
        of: &dyn Fn(&str) -> Records<'a>,
    ) -> Result<Self, String> {
        let mut inputs = by_id(of(&pipeline.input), &pipeline.input_id)?;
        for place in inputs.values_mut().flatten() {
            place.is_owed = traffic.external.offer(place.partition, place.offset).is_none_or(|offer| offer.is_owed);
        }
        let outputs = by_id(pipeline.outputs.iter().flat_map(|topic| of(topic)), &pipeline.output_id)?;
        Ok(Matched { pipeline, inputs, outputs })
    }

    /// The inputs that have too few outputs.
    pub(crate) fn missing(&self) -> impl Iterator<Item = (&Bytes, Place<'a>)> {
        self.inputs.iter().flat_map(|(id, places)| {
            let served = self.outputs.get(id).map_or(0, Vec::len).checked_div(*self.pipeline.times.start());
            places
                .iter()
                .filter(|place| place.is_owed)
                .skip(served.unwrap_or(usize::MAX))
                .map(move |place| (id, *place))
        })
    }

    /// The inputs that have too many outputs, with all of those.
    pub(crate) fn duplicates(&self) -> impl Iterator<Item = (&Bytes, Place<'a>, &[Place<'a>])> {
        let judged = self.inputs.iter().filter(|_| self.pipeline.guarantee == Guarantee::ExactlyOnce);
        judged.filter_map(|(id, places)| {
            let outputs = self.outputs.get(id)?;
            (places.len().saturating_mul(*self.pipeline.times.end()) < outputs.len())
                .then(|| (id, places[0], &outputs[..]))
        })
    }

    pub(crate) fn has_unique_ids(&self) -> bool {
        self.inputs.values().all(|places| places.len() == 1)
    }

    /// Says so if different records have one id.
    ///
    /// # Errors
    /// If a duplicate, which the guarantee allows, could then hide most losses.
    fn ambiguity(&self, traffic: &Traffic) -> Result<Option<String>, String> {
        let contents = |places: &Vec<Place<'_>>| places.iter().map(|place| place.hash).collect::<SortedSet<_>>().len();
        let (records, ids) = (self.inputs.values().map(contents).sum::<usize>(), self.inputs.len());
        let Pipeline { input, input_id, guarantee, .. } = self.pipeline;
        let otherwise = if traffic.is_in_process() { "" } else { ", or use --compare" };
        let text = format!(
            "the {input_id} cannot tell the records of {input} apart: {records} records have only {ids} different \
             ones, so a duplicate can hide a loss; match them {HOW_TO_MATCH}{otherwise}"
        );
        match guarantee {
            Guarantee::AtLeastOnce if ids * 2 <= records => Err(text),
            _ => Ok((ids < records).then_some(text)),
        }
    }

    fn label(&self, id: &Bytes, Place { partition, offset, .. }: Place<'_>) -> String {
        format!("{} {} {}", self.pipeline.input_id, shown(id), partition.place(offset))
    }
}

impl Pipeline {
    /// False if the run has given it nothing to judge: no input, or none that passed its filter.
    pub fn has_input(&self, traffic: &Traffic, logs: &Logs) -> bool {
        let has_records = |topic: &String| !logs.committed_records(traffic, topic).is_empty();
        self.outputs.iter().any(has_records) || 0 < *self.times.start() && has_records(&self.input)
    }
}

fn by_id<'a>(
    records: impl IntoIterator<Item = <Records<'a> as IntoIterator>::Item>,
    id: &Id,
) -> Result<ById<'a>, String> {
    let mut by_id = ById::new();
    for ((partition, offset), one) in records {
        let id = id.of(&one.record).ok_or_else(|| {
            let place = if partition.is_external() { "record" } else { "the record at offset" };
            let obstacle = one.obstacle_to_json().filter(|_| matches!(id, Id::Part(Matching::Field(_))));
            let remedy = obstacle.unwrap_or_else(|| format!("name what input and output share with {HOW_TO_MATCH}"));
            format!("{place} {offset} of {partition} has no {id}; {remedy}")
        })?;
        let place = Place { partition, offset, hash: one.hash, key: one.record.key.as_ref(), is_owed: true };
        by_id.entry(id).or_default().push(place);
    }
    Ok(by_id)
}

/// With `is_under_way`, the application has not read all that it wrote to its own topics, such as a retry topic.
///
/// # Errors
/// Why the pipeline cannot be checked.
pub(super) fn judge(
    (traffic, logs, checks): (&Traffic, &Logs, &Checks),
    pipeline: &Pipeline,
    is_under_way: bool,
) -> Result<Judged, String> {
    let Pipeline { input, input_id, .. } = pipeline;
    if let Some(doubt) = pipeline.outputs.iter().find_map(|name| traffic.external.stream(name)?.doubt.clone()) {
        return Err(doubt);
    }
    let matched = Matched::new(pipeline, traffic, &|topic| logs.committed_records(traffic, topic))?;
    let (inputs, outputs, output) = (&matched.inputs, &matched.outputs, pipeline.outputs.join(" or "));
    let has_source = traffic.external.stream(input).is_some();
    if inputs.is_empty() && has_source {
        return Err(format!("{input} has no records"));
    }
    if inputs.is_empty() {
        let feed = match traffic.is_in_process() {
            true => format!("`producers = [{{ topic = '{input}' }}]` in the scenario"),
            false => format!("`trial test --feed '{input}: 20/s'`"),
        };
        return Err(format!("{input} has no records; the test must write some, as {feed} does"));
    }
    if !outputs.is_empty() && !outputs.keys().any(|id| inputs.contains_key(id)) {
        return Err(format!(
            "no record of {output} has the {input_id} of a record of {input}; name what they share with {HOW_TO_MATCH}"
        ));
    }
    if outputs.is_empty() && *pipeline.times.start() == 0 {
        return Err(format!("{output} has no records; feed input that passes the filter"));
    }
    let mut judged = Judged { note: matched.ambiguity(traffic)?, ..Judged::default() };
    let sends = Sends::new(traffic, pipeline);
    let Lacking { missing, dropped, unprocessed } = lacking(&sends, logs, &matched, is_under_way);
    let is_working = sources::is_working(&sends, pipeline);
    let is_slow = has_source && is_working && 0 < unprocessed;
    judged.missed = is_slow.then(|| sources::too_slow(input, unprocessed));
    let all: usize = inputs.values().map(Vec::len).sum();
    judged.unprocessed = (unprocessed > 0 && !is_slow).then(|| match (unprocessed, all) {
        (1, 1) => format!("the only record of {input} was not processed"),
        (1, _) => format!("1 of the {all} records of {input} was not processed"),
        _ => format!("{unprocessed} of the {all} records of {input} were not processed"),
    });
    let (too_few, too_many) = match (*pipeline.times.start(), *pipeline.times.end()) {
        (..=1, 1) => ("without an output".into(), "one output".into()),
        (min, max) => (format!("with fewer than {}", counted(min.max(1), "output")), counted(max, "output")),
    };
    let findings = [
        finding(traffic, Kind::MissingOutput, missing, |count| {
            let how = match (has_source, logs.committed.is_empty()) {
                (true, _) => "the source accepted",
                (false, true) => "the application went past",
                (false, false) => "offsets were committed past",
            };
            format!("{how} {} of {input} {too_few} in {output}", counted(count, "record"))
        }),
        finding(traffic, Kind::UnprocessedJob, dropped, |count| {
            format!("a share group finished {} of {input} {too_few} in {output}", counted(count, "record"))
        }),
        finding(traffic, Kind::DuplicateOutput, duplicates(&sends, logs, &matched), |count| {
            format!("{} of {input} got more than {too_many} in {output}", counted(count, "record"))
        }),
        finding(traffic, Kind::UnexpectedOutput, unexpected(&sends, logs, checks, &matched), |count| {
            format!("{output} has {} without a committed input in {input}", counted(count, "record"))
        }),
    ];
    judged.findings = findings.into_iter().flatten().collect();
    match pipeline.is_ordered.then(|| order::judge(&sends, &matched)) {
        Some(Ok(finding)) => judged.findings.extend(finding),
        Some(Err(reason)) => judged.missed = Some(format!("the order of '{pipeline}' was not checked: {reason}")),
        None => {}
    }
    Ok(judged)
}

/// The attempts to write the outputs of a pipeline, in their order.
struct Sends<'a> {
    traffic: &'a Traffic,
    pipeline: &'a Pipeline,
    by_id: SortedMap<Bytes, Vec<&'a Send>>,
}

impl<'a> Sends<'a> {
    fn new(traffic: &'a Traffic, pipeline: &'a Pipeline) -> Sends<'a> {
        let mut by_id: SortedMap<_, Vec<_>> = SortedMap::new();
        for send in traffic.own_sends().filter(|send| pipeline.writes(&send.partition.topic)) {
            for id in send.records.iter().filter_map(|one| pipeline.output_id.of(&one.record)) {
                by_id.entry(id).or_default().push(send);
            }
        }
        Sends { traffic, pipeline, by_id }
    }

    /// An id that many inputs share can have any number of sends.
    fn subject(&self, id: &Bytes, input: Place<'_>) -> Subject {
        let sends = self.of(id);
        Subject::written_by(&sends[sends.len().saturating_sub(SUBJECT_SENDS_MAX)..])
            .read_at(input.partition, input.offset)
            .known_as(self.pipeline, id)
    }

    fn of(&self, id: &Bytes) -> &[&'a Send] {
        self.by_id.get(id).map_or(&[], Vec::as_slice)
    }
}

#[derive(Default)]
struct Lacking {
    missing: Vec<Instance>,
    dropped: Vec<Instance>,
    unprocessed: usize,
}

fn lacking(sends: &Sends<'_>, logs: &Logs, matched: &Matched<'_>, is_under_way: bool) -> Lacking {
    let (traffic, mut lacking) = (sends.traffic, Lacking::default());
    let reads = traffic.reads.iter().filter(|read| *read.partition.topic == *matched.pipeline.input);
    let last_fetches: SortedMap<(&Partition, i64), &Read> =
        reads.flat_map(|read| read.records.iter().map(move |(offset, _)| ((&read.partition, *offset), read))).collect();
    let first_sends: SortedMap<(&Partition, i64), &Send> = (matched.inputs.iter())
        .filter_map(|(id, places)| Some(((places[0].partition, places[0].offset), *sends.of(id).first()?)))
        .collect();
    let inputs = traffic.sends.iter().filter(|send| *send.partition.topic == *matched.pipeline.input);
    let written: SortedMap<(&Partition, i64), Time> =
        inputs.filter_map(|send| Some(((&send.partition, send.base_offset?), send.sent))).collect();
    // An attempt to write its output shows that a record has passed the filter.
    let is_filter = *matched.pipeline.times.start() == 0;
    let is_dropped = |id: &Bytes| is_filter && !matched.outputs.contains_key(id) && !sends.of(id).is_empty();
    let dropped = matched.inputs.iter().filter(|(id, places)| places.len() == 1 && is_dropped(id));
    let mut missing: Vec<_> = matched.missing().chain(dropped.map(|(id, places)| (id, places[0]))).collect();
    missing.sort_by_key(|(_, place)| place.offset);
    if traffic.external.stream(&matched.pipeline.input).is_some() {
        return sources::lacking(sends, matched, missing, is_under_way);
    }
    // How far an application has come that keeps its offsets itself.
    let mut served: SortedMap<&Partition, i64> = SortedMap::new();
    let unique = matched.inputs.iter().filter(|(id, places)| places.len() == 1 && matched.outputs.contains_key(*id));
    for place in unique.filter(|_| logs.committed.is_empty()).map(|(_, places)| places[0]) {
        let last = served.entry(place.partition).or_default();
        *last = place.offset.max(*last);
    }
    for (id, place @ Place { partition, offset, .. }) in missing {
        if logs.has_expired_unread(partition, offset) {
            continue;
        }
        // If several groups read the input, the slowest may be the pipeline's.
        let readers = traffic.readers(partition);
        let groups = logs
            .committed
            .iter()
            .filter(|(group, _)| readers.is_empty() || readers.iter().any(|(own, _)| own == group));
        let committed = groups.filter_map(|(group, offsets)| Some((*offsets.get(partition)?, group))).min();
        let passed = committed.map(|(end, _)| end).or_else(|| served.get(partition).copied());
        if passed.is_none_or(|passed| passed <= offset) || is_under_way {
            lacking.unprocessed += usize::from(!is_filter);
            continue;
        }
        let (label, name) = (matched.label(id, place), committed.map(|(_, group)| shown(group.as_bytes())));
        let next = first_sends.range((partition, offset)..(partition, i64::MAX)).next().map(|(_, send)| send.sent);
        let interrupted = |client, from| match (sends.of(id).last(), next) {
            // It was written, and its transaction failed later.
            (Some(send), _) if send.outcome.is_success() && send.transaction.is_some() => {
                Cause::Interrupted { client: send.client, from: send.sent, to: send.sent + PROCESSING_MAX }
            }
            (Some(send), _) => Cause::At(send.outcome.at().unwrap_or(send.sent)),
            (None, Some(passed)) => Cause::Passed { client, from, passed, to: from + PROCESSING_MAX },
            (None, None) => Cause::Interrupted { client, from, to: from + PROCESSING_MAX },
        };
        let subject = sends.subject(id, place);
        let shared = committed.and_then(|(_, group)| traffic.shares.get(&(group.clone(), partition.clone())));
        if let Some((records, name)) = shared.zip(name.as_ref()) {
            let (record, ending) = (records.get(&offset), records.get(&offset).and_then(SharedRecord::ending));
            let how = ending.map_or("never delivered".into(), |(how, at)| format!("{how} at {}", traffic.clock(at)));
            let holder = record.and_then(|record| record.deliveries.last());
            lacking.dropped.push(Instance {
                at: ending.map_or(traffic.began, |(_, at)| at),
                text: format!("{label}: {how} in share group {name}"),
                cause: holder.map_or(Cause::None, |holder| interrupted(holder.client, holder.locked)),
                subject,
            });
            continue;
        }
        let read = last_fetches.get(&(partition, offset));
        let when = read.map_or("never fetched".into(), |read| format!("fetched at {}", traffic.clock(read.received)));
        let before =
            last_fetches.range(..(partition, offset)).next_back().filter(|((other, _), _)| *other == partition);
        let cause = match (read, before) {
            (Some(read), _) => interrupted(read.client, read.received),
            (None, Some((_, read))) => Cause::Interrupted { client: read.client, from: read.received, to: logs.at },
            (None, None) => written.get(&(partition, offset)).map_or(Cause::None, |at| Cause::At(*at)),
        };
        let text = match committed.zip(name) {
            Some(((committed, _), name)) => format!("{label}: {when}; group {name} has committed {committed}"),
            None => format!("{label}: {when}; later records of its partition have their outputs"),
        };
        lacking.missing.push(Instance { at: read.map_or(logs.at, |read| read.received), text, cause, subject });
    }
    lacking
}

fn duplicates(sends: &Sends<'_>, logs: &Logs, matched: &Matched<'_>) -> Vec<Instance> {
    let reads = sends.traffic.reads.iter().rev().filter(|read| *read.partition.topic == *matched.pipeline.input);
    let first_reads: SortedMap<(&Partition, i64), Time> = reads
        .flat_map(|read| read.records.iter().map(move |(offset, _)| ((&read.partition, *offset), read.received)))
        .collect();
    let describe = |(id, input, outputs): (&Bytes, Place<'_>, &[Place<'_>])| {
        let places = outputs.iter().take(PLACES_MAX).map(|place| format!("{} of {}", place.offset, place.partition));
        let more = (PLACES_MAX < outputs.len()).then(|| format!("{} more", outputs.len() - PLACES_MAX));
        let text = format!(
            "{}: outputs {} {}",
            matched.label(id, input),
            if outputs[0].partition.is_external() { "in records" } else { "at" },
            places.chain(more).collect::<Vec<_>>().join(" and ")
        );
        // An attempt that was refused or aborted has left no copy.
        let written: Vec<_> = sends.of(id).iter().filter(|send| sends.traffic.may_be_written(send)).collect();
        let again = written.get(*matched.pipeline.times.end()).or(written.last());
        // A sink's writes are not among the sends.
        let read = first_reads.get(&(input.partition, input.offset));
        let at = again.map(|send| send.sent).or(read.copied()).unwrap_or(logs.at);
        let cause = written.first().map_or(read.map_or(Cause::None, |at| Cause::After(*at)), |first| {
            Cause::Interrupted { client: first.client, from: first.sent, to: at }
        });
        Instance { at, text, cause, subject: sends.subject(id, input) }
    };
    matched.duplicates().map(describe).collect()
}

/// The outputs that no pipeline has an input for.
fn unexpected(sends: &Sends<'_>, logs: &Logs, checks: &Checks, matched: &Matched<'_>) -> Vec<Instance> {
    let mut orphans: Vec<_> = matched.outputs.iter().filter(|(id, _)| !matched.inputs.contains_key(*id)).collect();
    for other in checks.pipelines.iter().filter(|other| *other != matched.pipeline) {
        let Ok(Matched { inputs, outputs, .. }) =
            Matched::new(other, sends.traffic, &|topic| logs.committed_records(sends.traffic, topic))
        else {
            continue;
        };
        let explained = outputs.iter().filter(|(id, _)| inputs.contains_key(*id)).flat_map(|(_, places)| places);
        let explained: SortedSet<_> = explained.map(|place| (place.partition, place.offset)).collect();
        orphans.retain(|(_, places)| !explained.contains(&(places[0].partition, places[0].offset)));
    }
    orphans.sort_by_key(|(_, places)| places[0].offset);
    let Pipeline { input, input_id, .. } = matched.pipeline;
    let reads = sends.traffic.reads.iter().rev().filter(|read| *read.partition.topic == **input);
    let hidden: SortedMap<_, _> = reads
        .flat_map(|read| read.hidden.iter().map(move |(offset, record, _)| (record, (&read.partition, *offset))))
        .filter_map(|(record, place)| Some((input_id.of(&sends.traffic.schemas.decoded(input, record))?, place)))
        .collect();
    let describe = |id: &Bytes, &Place { partition, offset, .. }: &Place<'_>| {
        let text = format!("{} {} {}", matched.pipeline.output_id, shown(id), partition.place(offset));
        let at = sends.of(id).first().map_or(logs.at, |send| send.sent);
        let subject = Subject::written_by(sends.of(id).get(..1).unwrap_or_default());
        let subject = subject.known_as(matched.pipeline, id);
        match hidden.get(id) {
            Some((input, offset)) => {
                Instance { at, text, cause: Cause::None, subject: subject.read_at(input, *offset) }
            }
            None => Instance { at, text, cause: Cause::At(at), subject },
        }
    };
    orphans.into_iter().flat_map(|(id, places)| places.iter().map(move |place| describe(id, place))).collect()
}
