//! The records of a source that have no output. No committed offset says that the application is done with one, so it
//! counts as lost once the application has written the output of a later one, and has stopped writing.

use std::time::Duration;

use bytes::Bytes;
use model::Time;
use model::sorted::SortedMap;
use model::text::counted;

use super::{Lacking, Matched, PROCESSING_MAX, Place, Sends};
use crate::causes::Cause;
use crate::expectation::Pipeline;
use crate::findings::Instance;

/// How long a record may stay in a producer's buffer after a later one has left it.
const LINGER: Duration = Duration::from_secs(1);

pub(super) fn lacking(
    sends: &Sends<'_>,
    matched: &Matched<'_>,
    missing: Vec<(&Bytes, Place<'_>)>,
    is_under_way: bool,
) -> Lacking {
    let (traffic, mut lacking) = (sends.traffic, Lacking::default());
    let served = matched.inputs.iter().filter(|(id, _)| matched.outputs.contains_key(*id));
    let last_served = served.map(|(_, places)| places[0].offset).max();
    let first_sends: SortedMap<i64, Time> =
        matched.inputs.iter().filter_map(|(id, places)| Some((places[0].offset, sends.of(id).first()?.sent))).collect();
    let is_final = !is_under_way && !is_working(sends, matched.pipeline);
    for (id, place) in missing.into_iter().filter(|(_, place)| place.is_owed) {
        let offer = traffic.external.offer(place.partition, place.offset);
        let Some(offer) = offer.filter(|_| is_final && Some(place.offset) <= last_served) else {
            lacking.unprocessed += 1;
            continue;
        };
        // A fault cannot have taken a record that the application had passed over before it.
        let passed =
            first_sends.range(place.offset..).next().map_or(offer.sent + PROCESSING_MAX, |(_, at)| *at + LINGER);
        let cause = match sends.of(id).last() {
            Some(send) => Cause::At(send.outcome.at().unwrap_or(send.sent)),
            None => Cause::Between(offer.sent, passed),
        };
        let text = format!("{}: accepted at {}", matched.label(id, place), traffic.clock(offer.sent));
        lacking.missing.push(Instance { at: offer.sent, text, cause, subject: sends.subject(id, place) });
    }
    lacking
}

/// Whether the pipeline got new outputs late in the drain.
pub(super) fn is_working(sends: &Sends<'_>, pipeline: &Pipeline) -> bool {
    let traffic = sends.traffic;
    let Some((drain, ended)) = traffic.drain.as_ref().zip(traffic.ended) else { return false };
    let of_sinks = pipeline.outputs.iter().filter_map(|name| traffic.external.stream(name)).map(|sink| sink.changed);
    let last = sends.by_id.values().map(|all| all[0].sent).chain(of_sinks).max();
    last.is_some_and(|last| ended <= last + PROCESSING_MAX.min(ended.since(drain.at) / 2))
}

pub(super) fn too_slow(source: &str, unprocessed: usize) -> String {
    format!(
        "the application was still working when the drain ended: {} of {source} had no output; raise --drain, or feed \
         it more slowly",
        counted(unprocessed, "record")
    )
}
