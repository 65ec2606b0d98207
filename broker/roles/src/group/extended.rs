//! The companions of the released request, response, record and output types, which are exhaustive.

use model::Timestamp;

use super::streams::{StreamsRecord, StreamsRequest, StreamsResponse};
use super::{Answer, Ask, Groups, Input, Moment, Name, Output, Record, Refusal, Viewer};
use crate::controller::Image;
use crate::footprint::Growth;
use crate::replica::Ticket;

#[derive(Clone, Debug)]
#[non_exhaustive]
#[allow(clippy::large_enum_variant, reason = "the coordinator's queue boxes every request")]
pub enum ExtendedAsk {
    /// With the client, if it may not see every topic.
    Base(Ask, Option<Viewer>),
    Streams(StreamsRequest),
}

#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum ExtendedAnswer {
    Base(Answer),
    Streams(StreamsResponse),
}

#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum ExtendedRecord {
    Base(Record),
    Streams { group: Name, record: StreamsRecord },
}

/// Exhaustive, because the server must perform every output. New records and responses extend the types above.
#[derive(Clone, Debug, PartialEq)]
pub enum ExtendedOutput {
    Base(Output),
    Append(ExtendedRecord),
    /// As [`Output::Reply`].
    Reply {
        ticket: Ticket,
        answer: Result<ExtendedAnswer, Refusal>,
        of: Option<Name>,
    },
}

/// The outputs of a step, in order.
#[derive(Debug, Default)]
pub struct Outputs(pub Vec<ExtendedOutput>);

impl Outputs {
    pub(super) fn push(&mut self, output: Output) {
        self.0.push(ExtendedOutput::Base(output));
    }
}

impl From<Ask> for ExtendedAsk {
    fn from(ask: Ask) -> ExtendedAsk {
        ExtendedAsk::Base(ask, None)
    }
}

impl ExtendedAsk {
    /// See [`Ask::may_write`].
    pub fn may_write(&self) -> bool {
        match self {
            ExtendedAsk::Base(ask, _) => ask.may_write(),
            ExtendedAsk::Streams(request) => matches!(request, StreamsRequest::Heartbeat(_)),
        }
    }

    pub fn group(&self) -> Option<&Name> {
        match self {
            ExtendedAsk::Base(ask, _) => ask.group(),
            ExtendedAsk::Streams(request) => request.group(),
        }
    }
}

impl ExtendedRecord {
    pub fn group(&self) -> &Name {
        match self {
            ExtendedRecord::Base(record) => record.group(),
            ExtendedRecord::Streams { group, .. } => group,
        }
    }
}

impl Groups {
    /// Replays a record that was written at `at`. Call it in log order, before the first step.
    pub fn replay_extended(&mut self, record: ExtendedRecord, at: Timestamp) {
        match record {
            ExtendedRecord::Base(record) => self.replay_at(record, at),
            ExtendedRecord::Streams { group, record } => self.replay_streams(&group, record, at),
        }
    }

    /// Every ticket gets one reply, unless this coordinator stops.
    pub fn on_request(&mut self, moment: Moment<'_>, ticket: Ticket, request: ExtendedAsk, out: &mut Outputs) {
        match request {
            ExtendedAsk::Base(ask, viewer) => self.on_ask(viewer, moment, (ticket, ask), out),
            ExtendedAsk::Streams(request) => {
                let of = request.group().cloned();
                let answer = self.on_streams_request(moment, request, out).map(ExtendedAnswer::Streams);
                out.0.push(ExtendedOutput::Reply { ticket, answer, of });
            }
        }
    }

    /// What the request would add to [`Groups::footprint`].
    pub fn extended_growth(&self, cluster: &Image, request: &ExtendedAsk) -> Growth {
        match request {
            ExtendedAsk::Base(ask, _) => self.growth(cluster, ask),
            ExtendedAsk::Streams(request) => self.streams_growth(cluster, request),
        }
    }

    /// [`Groups::on_input`] for a coordinator without streams groups.
    pub fn step(&mut self, moment: Moment<'_>, input: Input, out: &mut Vec<Output>) {
        base_outputs(out, |all| self.on_input(moment, input, all));
    }

    /// [`Groups::on_request`] for a coordinator without streams groups.
    pub fn request_from(
        &mut self,
        viewer: Option<Viewer>,
        moment: Moment<'_>,
        request: (Ticket, Ask),
        out: &mut Vec<Output>,
    ) {
        base_outputs(out, |all| self.on_ask(viewer, moment, request, all));
    }

    /// [`Groups::resume`] for a coordinator without streams groups.
    pub fn begin_share_groups(&mut self, moment: Moment<'_>, out: &mut Vec<Output>) {
        base_outputs(out, |all| self.resume(moment, all));
    }
}

fn base_outputs(out: &mut Vec<Output>, step: impl FnOnce(&mut Outputs)) {
    let mut all = Outputs::default();
    step(&mut all);
    out.extend(all.0.into_iter().map(|output| match output {
        ExtendedOutput::Base(output) => output,
        _ => panic!("a coordinator with streams groups must be stepped with `Outputs`"),
    }));
}
