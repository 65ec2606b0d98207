//! The group coordinator as a [`Role`], with its state in `__consumer_offsets`.

mod consumer_records;
pub(crate) mod records;
mod share_records;
mod stale;
mod streams_records;

use std::pin::Pin;
use std::sync::Arc;

use config::Config;
use config::groups::GroupConfig;
use futures_util::FutureExt;
use host::Host;
use model::{BatchHeader, LeaderEpoch, Marker, Planted, ProducerId, StateField, StateFields, Time};
use protocol::records::Record;
use roles::controller::Image;
use roles::footprint::{Footprint, Growth};
use roles::group::share::{ShareSettings, StateChange};
use roles::group::streams::StreamsResponse;
use roles::group::{
    self, Answer, Ask, GroupOutput, GroupRecord, GroupRequest, GroupResponse, Groups, Input, Name, Output, Outputs,
    Refusal,
};
use roles::replica::Ticket;

use super::role::{Decision, InternalTopic, Kind, Moment, ResultFilter, Role};
use super::{CoordinatorError, Coordinators, GROUPS_TOPIC};

/// The outcome of an [`Ask`].
pub(crate) fn base(outcome: Result<GroupResponse, CoordinatorError>) -> Result<Answer, CoordinatorError> {
    match outcome? {
        GroupResponse::Base(answer) => Ok(answer),
        _ => Err(CoordinatorError::Unavailable),
    }
}

/// The outcome of a [`StreamsRequest`](roles::group::streams::StreamsRequest).
pub(crate) fn streams(outcome: Result<GroupResponse, CoordinatorError>) -> Result<StreamsResponse, CoordinatorError> {
    match outcome? {
        GroupResponse::Streams(response) => Ok(response),
        _ => Err(CoordinatorError::Unavailable),
    }
}

impl<H: Host> Coordinators<H> {
    /// [`Coordinators::send`] for an [`Ask`].
    pub(crate) fn ask_group(&self, ask: Ask) -> impl Future<Output = Result<Answer, CoordinatorError>> + Send + use<H> {
        self.send::<Groups>(ask.into()).map(base)
    }
}

impl Role for Groups {
    const KIND: Kind = Kind {
        topic: GROUPS_TOPIC,
        key_type: 0,
        new_topic: |config| {
            let GroupConfig { partitions, replication_factor, segment_bytes, .. } = config.groups;
            InternalTopic { partitions, replication_factor, segment_bytes, in_sync_min: None }
        },
    };

    type Request = GroupRequest;
    type Response = GroupResponse;
    type Error = Refusal;
    type Event = Input;
    /// A share group, and the change to its state.
    type Effect = (Name, StateChange);
    type ReplayState = records::Names;

    fn new(config: &Config, planted: Planted, now: Time) -> Groups {
        let shares = ShareSettings { session_timeout: config.shares.session_timeout, size_max: config.shares.size_max };
        let groups = Groups::new(config.groups.settings(planted), now).with_share_settings(shares);
        let groups = groups.with_streams_settings(config.added().streams);
        let groups = groups.with_default_assignor(config.added().consumer_assignors[0]);
        if config.security.has_authorizer { groups.with_authorizer() } else { groups }
    }

    fn key(request: &GroupRequest) -> Option<&str> {
        request.group().map(|group| &**group)
    }

    fn topics_deleted(topics: &[Name]) -> Option<Input> {
        Some(Input::TopicsDeleted { topics: topics.to_vec() })
    }

    fn replay(&mut self, batch: &BatchHeader, record: &Record, names: &mut records::Names) -> Result<(), String> {
        match records::decode(record, names)? {
            Some(GroupRecord::Base(record)) if batch.is_transactional() => {
                self.replay_staged(ProducerId(batch.producer_id), record)
            }
            Some(decoded) => self.replay_record(decoded, record.timestamp),
            None => {}
        }
        Ok(())
    }

    fn replay_marker(&mut self, marker: &Marker) {
        self.replay_marker(marker);
    }

    /// Lost records can make a group rebalance or read records again, but never skip any.
    fn replay_gap(&mut self) {}

    fn risks(&self) -> Vec<String> {
        let risk = "groups of this partition may resume from older committed offsets, or have none, and \
                    process records again, including those of committed transactions; \
                    check them with `broker group describe`";
        vec![risk.into()]
    }

    fn begin(&mut self, moment: Moment<'_>, out: &mut Vec<Decision<Groups>>) {
        self.begin(moment.now, moment.cluster);
        decide(moment, out, |moment, outputs| self.resume(moment, outputs));
    }

    fn deadline(&self) -> Option<Time> {
        Some(self.deadline())
    }

    fn may_write(request: &GroupRequest) -> bool {
        request.may_write()
    }

    fn needs_confirmation(request: &GroupRequest) -> ResultFilter<Self> {
        stale::needs_confirmation(request)
    }

    fn on_request(
        &mut self,
        moment: Moment<'_>,
        ticket: Ticket,
        request: Box<GroupRequest>,
        out: &mut Vec<Decision<Groups>>,
    ) {
        decide(moment, out, |moment, outputs| self.on_request(moment, ticket, *request, outputs));
    }

    fn on_event(&mut self, moment: Moment<'_>, event: Input, out: &mut Vec<Decision<Groups>>) {
        step(self, moment, event, out);
    }

    fn tick(&mut self, moment: Moment<'_>, out: &mut Vec<Decision<Groups>>) {
        step(self, moment, Input::Tick, out);
    }

    fn matches_replay(&self, replayed: &Groups) -> bool {
        self.is_as_told(replayed)
    }

    fn footprint(&self) -> Footprint {
        self.footprint()
    }

    fn growth(&self, cluster: &Image, request: &GroupRequest) -> Growth {
        self.request_growth(cluster, request)
    }

    fn fields(&self) -> StateFields {
        self.fields()
    }

    fn is_logged(&self, field: &StateField) -> bool {
        self.is_logged(field)
    }

    fn perform<H: Host>(
        coordinators: Arc<Coordinators<H>>,
        _: LeaderEpoch,
        (group, change): (Name, StateChange),
    ) -> Pin<Box<dyn Future<Output = Input> + Send>> {
        Box::pin(async move {
            coordinators.change_share_state(&group, change).await;
            Input::ShareStateChanged { group }
        })
    }
}

fn step(groups: &mut Groups, moment: Moment<'_>, input: Input, out: &mut Vec<Decision<Groups>>) {
    decide(moment, out, |moment, outputs| groups.on_input(moment, input, outputs));
}

fn decide(moment: Moment<'_>, out: &mut Vec<Decision<Groups>>, act: impl FnOnce(group::Moment<'_>, &mut Outputs)) {
    let Moment { now, clock, chance, cluster } = moment;
    let mut outputs = Outputs::default();
    act(group::Moment { now, clock, chance, cluster }, &mut outputs);
    let append = |record: GroupRecord, writer| Decision::Append {
        of: record.group().clone(),
        record: records::encode(&record, clock),
        writer,
    };
    out.extend(outputs.0.into_iter().map(|output| match output {
        GroupOutput::Append(record) => append(record, None),
        GroupOutput::Reply { ticket, answer, of } => Decision::Reply { ticket, response: answer, of },
        GroupOutput::Base(output) => match output {
            Output::Append(record) => append(GroupRecord::Base(record), None),
            Output::Stage { producer, epoch, record } => append(GroupRecord::Base(record), Some((producer, epoch))),
            Output::End { marker, groups } => Decision::End { of: groups, marker },
            Output::ChangeShareState { group, change } => {
                Decision::Perform { of: group.clone(), effect: (group, change) }
            }
            Output::Reply { ticket, answer, of } => {
                Decision::Reply { ticket, response: answer.map(GroupResponse::Base), of }
            }
        },
    }));
}
