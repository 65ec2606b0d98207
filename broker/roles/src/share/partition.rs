//! A share-partition on the partition's leader: which member holds which records.
//!
//! ```text
//!   Available ── acquire ──▶ Acquired ── accept ──▶ Acknowledged
//!       ▲                     │   └───── reject ──▶ Archived
//!       └── release, expiry ──┴── at the delivery limit ──▲
//! ```
//! A change takes effect at once and raises the [`Version`]; it is never rolled back. The caller stores
//! [`SharePartition::progress`], and confirms an acknowledgement when its version is stored. Locks are not stored.

use std::ops::Range;

use model::{AcknowledgeType, Bug, DeliveryState, Offset, Planted, ShareProgress, StateBatch, Time};
use thiserror::Error;

use super::progress;
use super::window::{InFlight, State, Window};
use crate::group::Name;

/// Counts the changes that must be stored, since the state was loaded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version(pub(super) u64);

#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// `group.share.delivery.count.limit`
    pub deliveries: i16,
    /// `group.share.partition.max.record.locks`: how far delivery may run ahead of the start offset.
    pub locks: i64,
}

/// What a member wants to acquire.
#[derive(Clone, Debug)]
pub struct Demand {
    pub member: Name,
    pub records_max: i64,
    /// The limit may be exceeded to complete a batch. False for `record_limit` (KIP-1206).
    pub takes_whole_batches: bool,
    /// When the locks expire.
    pub until: Time,
}

/// A batch that was read from the log.
#[derive(Clone, Debug)]
pub struct LogBatch {
    pub offsets: Range<Offset>,
    /// False for a marker, an empty batch, and aborted records that the group must not see.
    pub is_deliverable: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acquired {
    pub offsets: Range<Offset>,
    pub delivery_count: i16,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acknowledgement {
    pub offsets: Range<Offset>,
    pub kind: AcknowledgeType,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum AcknowledgeError {
    #[error("the member does not hold offset {0}; its lock may have expired")]
    NotHeld(Offset),
    #[error("offset {0} has not been delivered")]
    NotDelivered(Offset),
}

#[derive(Debug)]
pub struct SharePartition {
    window: Window,
    limits: Limits,
    version: Version,
    stored: Version,
    planted: Planted,
}

/// The records that one call of [`SharePartition::acquire`] has chosen so far.
#[derive(Default)]
struct Selection {
    ranges: Vec<Acquired>,
    count: i64,
    /// Set if they have failed repeatedly: how many of them may be delivered together.
    suspects_max: Option<i64>,
}

impl SharePartition {
    pub fn new(start: Offset, batches: &[StateBatch], limits: Limits, planted: Planted) -> SharePartition {
        let mut window = Window::new(start);
        for &StateBatch { ref offsets, state, delivery_count } in batches {
            let gap = window.offsets().end..offsets.start;
            if !gap.is_empty() && planted.has(Bug::ShareGapsFinished) {
                window.update(gap, |record| record.finish(DeliveryState::Archived));
            }
            window.update(offsets.clone(), |record| {
                *record = InFlight { delivery_count, first_delivery_size: length(offsets), ..InFlight::NEW };
                if state.is_finished() {
                    record.finish(state);
                } else if limits.deliveries <= delivery_count {
                    // The limit has been lowered.
                    record.finish(DeliveryState::Archived);
                }
            });
        }
        let mut partition = SharePartition { window, limits, version: Version(0), stored: Version(0), planted };
        partition.advance();
        partition
    }

    /// The offset from which to read the log; `None` while the lock limit leaves nothing to acquire.
    pub fn next_offset(&self) -> Option<Offset> {
        let (window, available) = (self.window.offsets(), self.window.iter().find(|(_, one)| self.is_available(one)));
        available.map(|(offsets, _)| offsets.start).or((length(&window) < self.limits.locks).then_some(window.end))
    }

    /// Locks available records of `batches`, which are what the log has from offset `from` on.
    pub fn acquire(&mut self, demand: &Demand, mut from: Offset, batches: &[LogBatch]) -> Vec<Acquired> {
        let mut selection = Selection::default();
        for LogBatch { offsets, is_deliverable } in batches {
            let first_record = if *is_deliverable { offsets.start } else { offsets.end };
            self.archive_available(from..first_record);
            if !self.select(demand, first_record.max(from)..offsets.end, &mut selection) {
                break;
            }
            from = offsets.end;
        }
        for &Acquired { ref offsets, delivery_count } in &selection.ranges {
            let has_timer = delivery_count == 1 || !self.planted.has(Bug::ShareLockWithoutTimer);
            let until = if has_timer { demand.until } else { Time(u64::MAX) };
            self.window.update(offsets.clone(), |record| {
                record.state = State::Acquired { member: demand.member.clone(), until };
                record.delivery_count = delivery_count;
                if delivery_count == 1 {
                    record.first_delivery_size = selection.count;
                }
            });
        }
        selection.ranges
    }

    /// Adds the available records of one batch. False if no later batch can be added.
    fn select(&self, demand: &Demand, batch: Range<Offset>, selection: &mut Selection) -> bool {
        let (window, locks) = (self.window.offsets(), self.limits.locks);
        let first_new = batch.start.max(window.end);
        let free = locks - length(&(window.start..first_new));
        // As in Kafka, the last batch may exceed the lock limit, but here by no more than that limit.
        let free = if demand.takes_whole_batches && 0 < free { free + locks } else { free };
        let new = first_new..first_new.plus(free.min(length(&(first_new..batch.end))));
        let known = self.window.within(batch.clone()).filter(|(_, record)| self.is_available(record));
        for (offsets, record) in known.chain((!new.is_empty()).then_some((new.clone(), &InFlight::NEW))) {
            let suspects_max = self.suspects_max(record);
            if 0 < selection.count && suspects_max != selection.suspects_max {
                return false;
            }
            selection.suspects_max = suspects_max;
            let records_max = if demand.takes_whole_batches { i64::MAX } else { demand.records_max };
            let count = length(&offsets).min(records_max.min(suspects_max.unwrap_or(i64::MAX)) - selection.count);
            selection.add(offsets.start..offsets.start.plus(count), record.delivery_count + 1);
            if count < length(&offsets) {
                return false;
            }
        }
        selection.count < demand.records_max && batch.end <= new.end.max(window.end)
    }

    /// A record that crashes its worker takes down the records that are delivered with it. So after half of their
    /// attempts records are delivered in ever smaller sets, and for the last attempt alone (KAFKA-17541).
    fn suspects_max(&self, record: &InFlight) -> Option<i64> {
        let threshold = ((self.limits.deliveries + 1) / 2).max(2);
        let halvings = u32::try_from(record.delivery_count - threshold).ok()? + 1;
        let is_last = record.delivery_count + 1 == self.limits.deliveries;
        Some(if is_last { 1 } else { record.first_delivery_size.unbounded_shr(halvings).max(1) })
    }

    fn is_available(&self, record: &InFlight) -> bool {
        matches!(record.state, State::Available { after }
            if after <= self.stored || self.planted.has(Bug::ShareRedeliveredEarly))
    }

    fn archive_available(&mut self, offsets: Range<Offset>) {
        let is_open = |record: &InFlight| matches!(record.state, State::Available { .. });
        let has_new = !offsets.is_empty() && self.window.offsets().end < offsets.end;
        if has_new || self.window.within(offsets.clone()).any(|(_, record)| is_open(record)) {
            self.window.update(offsets, |record| _ = is_open(record).then(|| record.finish(DeliveryState::Archived)));
            self.touch();
            self.advance();
        }
    }

    /// Applies all acknowledgements or none, and returns those that are not below the start offset. As in Kafka, the
    /// others succeed without effect. Renewed locks last `until`.
    ///
    /// # Errors
    /// The first offset that the member does not hold, or names twice.
    pub fn acknowledge(
        &mut self,
        member: &str,
        acknowledgements: &[Acknowledgement],
        until: Time,
    ) -> Result<Vec<Acknowledgement>, AcknowledgeError> {
        let effective = self.check(member, acknowledgements)?;
        for Acknowledgement { offsets, kind } in effective.iter().cloned() {
            match kind {
                AcknowledgeType::Accept => self.finish(offsets, DeliveryState::Acknowledged),
                AcknowledgeType::Reject | AcknowledgeType::Gap => self.finish(offsets, DeliveryState::Archived),
                AcknowledgeType::Release => self.release(offsets, self.limits.deliveries),
                AcknowledgeType::Renew if self.planted.has(Bug::ShareRenewalIgnored) => {}
                AcknowledgeType::Renew => {
                    self.window
                        .update(offsets, |record| record.state = State::Acquired { member: member.into(), until });
                }
            }
        }
        Ok(effective)
    }

    fn check(&self, member: &str, all: &[Acknowledgement]) -> Result<Vec<Acknowledgement>, AcknowledgeError> {
        let (window, mut effective) = (self.window.offsets(), Vec::<Acknowledgement>::new());
        let holds = |record: &InFlight| {
            matches!(&record.state, State::Acquired { member: holder, .. }
                if **holder == *member || self.planted.has(Bug::ShareHolderUnchecked))
        };
        if let Some(past) = all.iter().find(|one| !window.is_empty() && window.end < one.offsets.end) {
            return Err(AcknowledgeError::NotDelivered(window.end.max(past.offsets.start)));
        }
        for Acknowledgement { offsets, kind } in all.iter().filter(|one| window.start < one.offsets.end) {
            let offsets = offsets.start.max(window.start)..offsets.end;
            let has_ended_lock =
                |last: &Acknowledgement| offsets.start < last.offsets.end && last.kind != AcknowledgeType::Renew;
            if window.is_empty() || effective.last().is_some_and(has_ended_lock) {
                return Err(AcknowledgeError::NotHeld(offsets.start));
            }
            if let Some((others, _)) = self.window.within(offsets.clone()).find(|(_, record)| !holds(record)) {
                return Err(AcknowledgeError::NotHeld(others.start));
            }
            effective.push(Acknowledgement { offsets, kind: *kind });
        }
        Ok(effective)
    }

    /// Ends the locks that are due, and returns their offsets.
    pub fn expire(&mut self, now: Time) -> Vec<Range<Offset>> {
        self.end_locks(|_, until| until <= now)
    }

    /// Ends the locks of a member whose session is closed, and returns their offsets.
    pub fn release_member(&mut self, member: &str) -> Vec<Range<Offset>> {
        self.end_locks(|holder, _| holder == member)
    }

    fn end_locks(&mut self, ends: impl Fn(&str, Time) -> bool) -> Vec<Range<Offset>> {
        let ended: Vec<_> = self.locks().filter(|(_, member, until)| ends(member, *until)).map(|lock| lock.0).collect();
        for offsets in &ended {
            let limit = if self.planted.has(Bug::ShareLimitUnchecked) { i16::MAX } else { self.limits.deliveries };
            self.release(offsets.clone(), limit);
        }
        ended
    }

    fn locks(&self) -> impl Iterator<Item = (Range<Offset>, &str, Time)> {
        self.window.iter().filter_map(|(offsets, record)| match &record.state {
            State::Acquired { member, until } => Some((offsets, &**member, *until)),
            State::Available { .. } | State::Finished(_) => None,
        })
    }

    /// When the next lock expires; `None` if no record is held.
    pub fn deadline(&self) -> Option<Time> {
        self.locks().map(|(_, _, until)| until).min()
    }

    /// Gives up the records that the log no longer has.
    pub fn skip_to(&mut self, log_start: Offset) {
        if self.window.offsets().start < log_start {
            model::reached!("records were deleted before a share group had finished them");
            self.finish(Offset::ZERO..log_start, DeliveryState::Archived);
        }
    }

    fn release(&mut self, offsets: Range<Offset>, delivery_limit: i16) {
        let after = self.touch();
        self.window.update(offsets, |record| {
            if record.delivery_count < delivery_limit {
                record.state = State::Available { after };
            } else {
                model::reached!("a record reached its delivery limit");
                record.finish(DeliveryState::Archived);
            }
        });
        self.advance();
    }

    fn finish(&mut self, offsets: Range<Offset>, state: DeliveryState) {
        self.touch();
        self.window.update(offsets, |record| record.finish(state));
        self.advance();
    }

    fn advance(&mut self) {
        self.window.advance(|state| match state {
            State::Finished(_) => true,
            State::Available { after } => Version(0) < *after && self.planted.has(Bug::ShareStartPassesReleased),
            State::Acquired { .. } => false,
        });
    }

    /// Raises the version, so that the state is stored again.
    pub fn touch(&mut self) -> Version {
        self.version.0 += 1;
        self.version
    }

    pub fn version(&self) -> Version {
        self.version
    }

    pub fn is_stored(&self, version: Version) -> bool {
        version <= self.stored
    }

    /// The share coordinator has committed the progress of this version.
    pub fn on_stored(&mut self, version: Version) {
        assert!(version <= self.version);
        self.stored = self.stored.max(version);
    }

    /// The state to store. A held record is stored as it was before it was acquired.
    pub fn progress(&self) -> ShareProgress {
        let mut stored = ShareProgress { start: Some(self.window.offsets().start), batches: Vec::new() };
        for (offsets, record) in self.window.iter() {
            let (state, delivery_count) = match record.state {
                State::Available { .. } => (DeliveryState::Available, record.delivery_count),
                State::Acquired { .. } => (DeliveryState::Available, record.delivery_count - 1),
                State::Finished(state) => (state, record.delivery_count),
            };
            progress::push(&mut stored, StateBatch { offsets, state, delivery_count });
        }
        stored
    }
}

impl Selection {
    fn add(&mut self, offsets: Range<Offset>, delivery_count: i16) {
        self.count += length(&offsets);
        match self.ranges.last_mut() {
            _ if offsets.is_empty() => {}
            Some(last) if (last.offsets.end, last.delivery_count) == (offsets.start, delivery_count) => {
                last.offsets.end = offsets.end;
            }
            _ => self.ranges.push(Acquired { offsets, delivery_count }),
        }
    }
}

fn length(offsets: &Range<Offset>) -> i64 {
    offsets.end.0 - offsets.start.0
}
