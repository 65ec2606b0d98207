//! Traces of a share group on broker 1.

use evidence::{StoredSegment, What};
use model::{
    AcknowledgeType, DeliveryState, Event, LeaderEpoch, Offset, ShareEvent, ShareProgress, ShareStep, StateBatch, Time,
    Timestamp,
};

use super::{P, TraceBuilder};

const LOCK_END: Time = Time(1_000_000_000);

fn progress(start: i64) -> ShareProgress {
    ShareProgress { start: Some(Offset(start)), batches: Vec::new() }
}

/// Offsets 0 and 1 are committed, and member a holds the first.
pub(crate) fn holding() -> TraceBuilder {
    TraceBuilder::replicated()
        .shares(ShareStep::Loaded { progress: progress(0), delivery_limit: 5 })
        .delivers("a", 0, 1)
}

impl TraceBuilder {
    fn shares(self, step: ShareStep) -> TraceBuilder {
        let event =
            ShareEvent { group: "workers".into(), leader_epoch: LeaderEpoch(1), state_epoch: 1, now: Time::ZERO, step };
        self.says(1, Event::Share { partition: P, share: Box::new(event) })
    }

    pub(crate) fn delivers(self, member: &str, offset: i64, delivery_count: i16) -> TraceBuilder {
        let (member, offsets) = (member.into(), Offset(offset)..Offset(offset + 1));
        self.shares(ShareStep::Acquired { member, offsets, delivery_count, until: LOCK_END, read_committed: true })
    }

    pub(crate) fn accepts(self, member: &str) -> TraceBuilder {
        let (member, offsets) = (member.into(), Offset(0)..Offset(1));
        self.shares(ShareStep::Acknowledged { member, offsets, kind: AcknowledgeType::Accept, until: LOCK_END })
    }

    pub(crate) fn stores_start(self, start: i64) -> TraceBuilder {
        self.shares(ShareStep::Stored { progress: progress(start) })
    }

    /// Stores one released record, after which the state log has this many bytes.
    pub(crate) fn stores_range(self, bytes: u64) -> TraceBuilder {
        let released = StateBatch { offsets: Offset(0)..Offset(1), state: DeliveryState::Available, delivery_count: 1 };
        let (directory, clock) = ("data/__share_group_state-0".into(), Timestamp(0));
        let segments = vec![StoredSegment { base: Offset(0), bytes, latest: clock }];
        self.shares(ShareStep::Stored { progress: ShareProgress { batches: vec![released], ..progress(0) } })
            .what(1, What::LogKept { directory, topic: None, clock, segments })
    }

    pub(crate) fn confirms(self) -> TraceBuilder {
        self.shares(ShareStep::Confirmed { offsets: Offset(0)..Offset(1), kind: AcknowledgeType::Accept })
    }

    pub(crate) fn has_lag(self, lag: i64) -> TraceBuilder {
        self.says(9, Event::ShareLagMeasured { partition: P, group: "workers".into(), lag: Some(lag) })
    }
}
