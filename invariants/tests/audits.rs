//! Traces with what the simulator finds on disks and in responses.

use std::time::Duration;

use evidence::audit::{Audit, TimeLookup};
use evidence::{Annotation, What};
use model::{Event, Offset, Timestamp};

use crate::trace_builder::{P, TraceBuilder};

/// A client looks up timestamp 7, which the record at offset 0 has reached, and gets this offset and timestamp.
pub(crate) fn looks_up(found: Option<(i64, i64)>) -> TraceBuilder {
    let mut trace = TraceBuilder::replicated();
    trace.watch.name_topic("orders", P.topic);
    let found = Ok(found.map(|(offset, time)| (Offset(offset), Timestamp(time))));
    let lookup = TimeLookup { time: Timestamp(7), found, first_read: Some(Offset(0)), read_time: None };
    let requested = trace.what(9, Annotation::OffsetsRequested { topic: "orders".into(), index: P.index }.into());
    requested.what(9, Audit::TimeLookedUp(lookup).into())
}

fn refused(request: &str, error: &str) -> What {
    Audit::Refused { key: "billing".into(), request: request.into(), error: error.into() }.into()
}

/// A commit is refused once a second, without a fault.
pub(crate) fn unavailable(seconds: u32) -> TraceBuilder {
    (0..seconds).fold(TraceBuilder::begin(), |trace, _| {
        trace.after(Duration::from_secs(1)).what(9, refused("OffsetCommit", "CoordinatorNotAvailable"))
    })
}

/// A member is fenced so often in a row, during a fault.
pub(crate) fn fenced(request: &str, times: u32) -> TraceBuilder {
    let trace = TraceBuilder::begin().what(9, What::FaultBegan { id: 0, text: String::new() });
    (0..times).fold(trace, |trace, _| trace.what(9, refused(request, "UnknownMemberId")))
}

/// A broker reports a sync, and the simulator may object.
pub(crate) fn syncs(objection: Option<&str>) -> TraceBuilder {
    let trace = TraceBuilder::replicated().says(1, Event::Synced { partition: P, end: Offset(4) });
    match objection {
        Some(reason) => trace.what(1, Audit::NotDurable { partition: P, reason: reason.into() }.into()),
        None => trace,
    }
}
