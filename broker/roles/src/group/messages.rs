//! The requests, responses, records and outputs of all types of groups.

use model::Timestamp;

use super::streams::{StreamsRecord, StreamsRequest, StreamsResponse};
use super::{Answer, Ask, Groups, Moment, Name, Output, Record, Refusal, Viewer};
use crate::controller::Image;
use crate::footprint::Growth;
use crate::replica::Ticket;

#[derive(Clone, Debug)]
#[non_exhaustive]
#[allow(clippy::large_enum_variant, reason = "the coordinator's queue boxes every request")]
pub enum GroupRequest {
    /// With the client, if it may not see every topic.
    Base(Ask, Option<Viewer>),
    Streams(StreamsRequest),
}

#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum GroupResponse {
    Base(Answer),
    Streams(StreamsResponse),
}

#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum GroupRecord {
    Base(Record),
    Streams { group: Name, record: StreamsRecord },
}

/// Exhaustive, because the server must perform every output. New records and responses extend the types above.
#[derive(Clone, Debug, PartialEq)]
pub enum GroupOutput {
    Base(Output),
    Append(GroupRecord),
    /// As [`Output::Reply`].
    Reply {
        ticket: Ticket,
        answer: Result<GroupResponse, Refusal>,
        of: Option<Name>,
    },
}

/// The outputs of a step, in order.
#[derive(Debug, Default)]
pub struct Outputs(pub Vec<GroupOutput>);

impl Outputs {
    pub(super) fn push(&mut self, output: Output) {
        self.0.push(GroupOutput::Base(output));
    }
}

impl From<Ask> for GroupRequest {
    fn from(ask: Ask) -> GroupRequest {
        GroupRequest::Base(ask, None)
    }
}

impl GroupRequest {
    /// See [`Ask::may_write`].
    pub fn may_write(&self) -> bool {
        match self {
            GroupRequest::Base(ask, _) => ask.may_write(),
            GroupRequest::Streams(request) => matches!(request, StreamsRequest::Heartbeat(_)),
        }
    }

    pub fn group(&self) -> Option<&Name> {
        match self {
            GroupRequest::Base(ask, _) => ask.group(),
            GroupRequest::Streams(request) => request.group(),
        }
    }
}

impl GroupRecord {
    pub fn group(&self) -> &Name {
        match self {
            GroupRecord::Base(record) => record.group(),
            GroupRecord::Streams { group, .. } => group,
        }
    }
}

impl Groups {
    /// Replays a record that was written at `at`. Call it in log order, before the first step.
    pub fn replay_record(&mut self, record: GroupRecord, at: Timestamp) {
        match record {
            GroupRecord::Base(record) => self.replay_at(record, at),
            GroupRecord::Streams { group, record } => self.replay_streams(&group, record, at),
        }
    }

    /// Every ticket gets one reply, unless this coordinator stops.
    pub fn on_request(&mut self, moment: Moment<'_>, ticket: Ticket, request: GroupRequest, out: &mut Outputs) {
        match request {
            GroupRequest::Base(ask, viewer) => self.on_ask(viewer, moment, (ticket, ask), out),
            GroupRequest::Streams(request) => {
                let of = request.group().cloned();
                let answer = self.on_streams_request(moment, request, out).map(GroupResponse::Streams);
                out.0.push(GroupOutput::Reply { ticket, answer, of });
            }
        }
    }

    /// What the request would add to [`Groups::footprint`].
    pub fn request_growth(&self, cluster: &Image, request: &GroupRequest) -> Growth {
        match request {
            GroupRequest::Base(ask, _) => self.growth(cluster, ask),
            GroupRequest::Streams(request) => self.streams_growth(cluster, request),
        }
    }
}
