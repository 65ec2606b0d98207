//! Keys and values that the application has written, and that do not decode.
//!
//! Binary data can start with any byte, so it is a finding only where something says that it must have a schema.

use bytes::Bytes;
use model::sorted::SortedSet;
use model::text::counted;

use super::{Finding, Instance, Kind, finding};
use crate::causes::Cause;
use crate::checks::Checks;
use crate::decoding::Part;
use crate::expectation::{Id, Matching};
use crate::logs::{Logs, Records};
use crate::state_topics::has_state_name;
use crate::traffic::{Hashed, Send, Traffic};
use crate::trail::Subject;

/// The first byte of the registry's framing.
const MAGIC: u8 = 0;
const NO_INDEXES: &str = "no message indexes follow its schema id, so only KafkaJS can read it";

pub(super) fn judge(traffic: &Traffic, logs: &Logs, checks: &Checks) -> Vec<Finding> {
    if traffic.schemas.is_empty() {
        return Vec::new();
    }
    // The feed may write a poison pill, and the application may pass it on to a dead-letter topic.
    let fed = traffic.sends.iter().filter(|send| traffic.clients[send.client].is_feed).flat_map(|send| &send.records);
    let fed: SortedSet<&Bytes> = fed.flat_map(|one| Part::ALL.map(|part| part.of(one.raw()))).flatten().collect();
    let has_kafkajs = super::client_bugs::has_kafkajs(traffic);
    let of_topic = |topic: &str| {
        let (records, mut instances) = (logs.committed_records(traffic, topic), Vec::new());
        for part in Part::ALL {
            let must_decode = must_decode(traffic, checks, (topic, part), &records);
            for ((partition, offset), one) in &records {
                let (Some(decoded), Some(bytes)) = (one.decoded(part), part.of(one.raw())) else { continue };
                let cause = match decoded {
                    Err(cause) => cause,
                    Ok(_) if !has_kafkajs && traffic.schemas.registry.lacks_indexes(bytes) => NO_INDEXES,
                    Ok(_) => continue,
                };
                if must_decode(bytes) && !fed.contains(bytes) {
                    let text = format!("the {} {}: {cause}", part.name(), partition.place(*offset));
                    instances.push((one.hash, Instance::new(logs.at, text, Cause::None)));
                }
            }
        }
        // Only the first is explained, so only its send is looked for.
        if let Some((hash, first)) = instances.first_mut() {
            let wrote = |send: &&Send| *send.partition.topic == *topic && send.hashes().any(|own| own == *hash);
            if let Some(send) = traffic.own_sends().find(wrote) {
                (first.at, first.subject) = (send.sent, Subject::written_by(&[send]));
            }
        }
        let instances = instances.into_iter().map(|(_, instance)| instance).collect();
        finding(traffic, Kind::UndecodableValue, instances, |count| {
            format!("{} of {topic} could not be decoded", counted(count, "record"))
        })
    };
    let written: SortedSet<&str> = traffic.written().into_iter().map(|partition| &*partition.topic).collect();
    written.into_iter().filter_map(of_topic).collect()
}

/// Which keys or values of a topic must have a schema.
fn must_decode(
    Traffic { schemas, .. }: &Traffic,
    checks: &Checks,
    (topic, part): (&str, Part),
    records: &Records<'_>,
) -> impl Fn(&Bytes) -> bool + use<> {
    // Kafka Streams appends windows to framed keys, and wraps the values of its state.
    let is_plain = part == Part::Value && !has_state_name(topic) && !schemas.registry.is_empty();
    let must_all =
        schemas.is_declared(topic, part) || is_plain && schemas.registry.has_subject(&format!("{topic}-value"));
    // A subject can also be named after a record's type.
    let needs_field =
        checks.pipelines.iter().any(|one| one.writes(topic) && matches!(one.output_id, Id::Part(Matching::Field(_))));
    let decodes = |one: &&&Hashed| matches!(one.decoded(part), Some(Ok(_)));
    let must_framed = is_plain && (needs_field || records.len() < 2 * records.values().filter(decodes).count());
    move |bytes| must_all || must_framed && bytes.first() == Some(&MAGIC)
}

/// What the declared schemas could not do, a sentence each.
pub(super) fn missed(traffic: &Traffic, logs: &Logs) -> Vec<String> {
    let unused = traffic.schemas.declared_topics().filter(|topic| logs.of_topic(topic).next().is_none());
    let unused = unused.filter(|_| !traffic.is_cut_short).map(|topic| {
        format!("the schema of {topic} was not used: the topic was neither written nor read; check its name")
    });
    traffic.schemas.feed_error.iter().cloned().chain(unused).collect()
}
