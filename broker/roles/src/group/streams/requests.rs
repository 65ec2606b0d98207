//! Routes requests to streams groups, and keeps them apart from the other types.
//!
//! As in Kafka, only an empty group changes its type, and only from or to a classic group. It keeps its offsets.

use model::Timestamp;

use super::{Logged, StreamsEpoch, StreamsGroup, StreamsHeartbeat, StreamsRecord, StreamsRequest, StreamsResponse};
use crate::group::sizes::check_bytes;
use crate::group::{Ask, Group, Groups, Moment, Name, Outputs, Refusal, Step};

impl Groups {
    pub(in crate::group) fn replay_streams(&mut self, name: &Name, record: StreamsRecord, at: Timestamp) {
        let slot = &mut self.groups.entry(name.clone()).or_default().streams;
        slot.get_or_insert_default().apply(record, at);
        if slot.take_if(|streams| streams.logged == Logged::default()).is_some() {
            self.forget_if_gone(name);
        }
    }

    pub(in crate::group) fn resume_streams_groups(&mut self, moment: Moment<'_>, out: &mut Outputs) {
        let names = self.groups.iter().filter(|(_, group)| group.streams.is_some()).map(|(name, _)| name.clone());
        for name in names.collect::<Vec<_>>() {
            // An earlier release skips these records, and may have used the name for another type of group.
            let is_share_group = self.shares.contains(&name);
            self.visit(moment, &name, out, |group, step| match &mut group.streams {
                Some(streams) if !is_share_group && group.classic.is_nothing() && group.consumers.is_nothing() => {
                    streams.resume(step);
                }
                _ => _ = group.delete_streams(step),
            });
            self.forget_if_gone(&name);
        }
    }

    pub(in crate::group) fn on_streams_request(
        &mut self,
        moment: Moment<'_>,
        request: StreamsRequest,
        out: &mut Outputs,
    ) -> Result<StreamsResponse, Refusal> {
        match request {
            StreamsRequest::Heartbeat(heartbeat) => self.streams_heartbeat(moment, *heartbeat, out),
            StreamsRequest::Describe { group } => {
                let streams = self.groups.get(&group).and_then(Group::streams).ok_or(Refusal::GroupIdNotFound)?;
                Ok(StreamsResponse::Described(streams.describe(moment.cluster)))
            }
            StreamsRequest::List => {
                let listed = |(name, group): (&Name, &Group)| Some((name.clone(), group.streams()?.state()));
                Ok(StreamsResponse::Listed(self.groups.iter().filter_map(listed).collect()))
            }
        }
    }

    fn streams_heartbeat(
        &mut self,
        moment: Moment<'_>,
        heartbeat: StreamsHeartbeat,
        out: &mut Outputs,
    ) -> Result<StreamsResponse, Refusal> {
        let name = heartbeat.group.clone();
        check_bytes(heartbeat.bytes())?;
        if self.shares.contains(&name) {
            return Err(Refusal::GroupIdNotFound);
        }
        let is_new = !self.groups.contains_key(&name);
        self.groups.entry(name.clone()).or_default();
        let response = self.with(moment, &name, out, |group, step| match &mut group.streams {
            Some(streams) => streams.heartbeat(step, heartbeat),
            None => group.start_streams(step, heartbeat),
        });
        if is_new && self.groups.get(&name).is_some_and(Group::is_nothing) {
            self.forget(&name);
        }
        response
    }

    /// The error for a request of another protocol that names a streams group.
    pub(in crate::group) fn refusal_by_streams_group(&self, ask: &Ask) -> Option<Refusal> {
        let streams = || self.groups.get(ask.group()?)?.streams();
        match ask {
            Ask::Join(join) if !self.settings.session_timeout.contains(&join.session_timeout) => None,
            Ask::Join(_) => streams().filter(|streams| !streams.is_empty()).map(|_| Refusal::InconsistentGroupProtocol),
            Ask::Guide(_) => streams().map(|_| Refusal::GroupIdNotFound),
            _ => None,
        }
    }
}

impl Group {
    fn start_streams(
        &mut self,
        step: &mut Step<'_>,
        mut heartbeat: StreamsHeartbeat,
    ) -> Result<StreamsResponse, Refusal> {
        if !self.classic.is_empty() || !self.consumers.is_nothing() {
            return Err(Refusal::GroupIdNotFound);
        }
        // Kafka's GROUP_ID_NOT_FOUND is fatal for a member that was paused while its group expired.
        let mut streams = Box::<StreamsGroup>::default();
        if let Err(refused) = streams.check(step, &mut heartbeat) {
            return *refused;
        }
        if !self.classic.is_nothing() {
            model::reached!("a classic group became a streams group");
            let epoch = std::mem::take(&mut self.classic).give_up(step);
            streams.append(step, StreamsRecord::Epoch(Some(StreamsEpoch { epoch, ..StreamsEpoch::default() })));
        }
        self.streams.insert(streams).heartbeat(step, heartbeat)
    }

    /// Deletes the streams group, if this is one, and returns its last epoch.
    pub(in crate::group) fn delete_streams(&mut self, step: &mut Step<'_>) -> i32 {
        self.streams.take().map_or(0, |streams| streams.delete(step))
    }
}
