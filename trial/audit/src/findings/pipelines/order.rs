//! Whether a pipeline keeps the order of the inputs that have the same key. Only the first output of each counts, since
//! an at-least-once pipeline writes older ones again after a restart.

use model::sorted::{SortedMap, SortedSet};
use model::text::counted;

use super::{Matched, Place, Sends};
use crate::causes::Cause;
use crate::findings::{Finding, Instance, Kind, finding};

/// # Errors
/// Why the order cannot be checked.
pub(super) fn judge(sends: &Sends<'_>, matched: &Matched<'_>) -> Result<Option<Finding>, &'static str> {
    if !matched.has_unique_ids() {
        return Err("the records of a key need ids of their own; match them 'by header NAME' or 'by field NAME'");
    }
    let mut inputs: Vec<_> = matched.inputs.iter().map(|(id, places)| (id, places[0])).collect();
    inputs.retain(|(_, input)| input.key.is_some() && input.is_owed);
    if inputs.iter().map(|(_, input)| (input.partition, input.key)).collect::<SortedSet<_>>().len() == inputs.len() {
        return Err("no two inputs of a partition have the same key; feed a template or a file whose keys repeat");
    }
    inputs.sort_by_key(|(_, input)| std::cmp::Reverse(input.offset));
    // By input partition, key and output topic: the later input whose output comes first, with that output.
    let (mut earliest, mut instances) = (SortedMap::<_, [Place<'_>; 2]>::new(), Vec::new());
    let mut is_scattered = false;
    for (id, input) in inputs {
        let outputs = matched.outputs.get(id).map_or(&[][..], Vec::as_slice);
        for output in outputs.chunk_by(|one, other| one.partition.topic == other.partition.topic).map(|all| all[0]) {
            let known =
                earliest.entry((input.partition, input.key, &output.partition.topic)).or_insert([input, output]);
            let [later, ahead] = *known;
            if output.partition == ahead.partition && output.offset <= ahead.offset {
                *known = [input, output];
                continue;
            }
            is_scattered |= output.partition != ahead.partition;
            let [own, other] = [output, ahead].map(|place| format!("{} of {}", place.offset, place.partition));
            let text =
                format!("{}: output at {own}; that of offset {} is at {other}", matched.label(id, input), later.offset);
            let attempts = sends.of(id).first().zip(sends.of(id).last());
            let cause = attempts.map_or(Cause::None, |(first, last)| Cause::Interrupted {
                client: first.client,
                from: first.sent,
                to: last.sent,
            });
            let at = attempts.map_or(sends.traffic.began, |(first, _)| first.sent);
            instances.push(Instance { at, text, cause, subject: sends.subject(id, input) });
        }
    }
    let found = finding(sends.traffic, Kind::ReorderedOutput, instances, |count| {
        let how = if is_scattered { "went to other partitions than" } else { "overtook" };
        format!("later records with the same key {how} {} of {}", counted(count, "record"), matched.pipeline.input)
    });
    let fix = "give each output the key of its input, and use a partitioner that hashes the key";
    Ok(found.map(|found| if is_scattered { Finding { fix, ..found } } else { found }))
}
