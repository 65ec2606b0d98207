//! A record has one holder at a time, and only the holder's acknowledgement counts. A lock ends neither early nor late.
//!
//! Locks are not stored, so this holds for each leader from the moment that it loads the state.

use std::time::Duration;

use model::sorted::SortedMap;
use model::{AcknowledgeType, LeaderEpoch, Offset, ShareEvent, ShareStep, Time};
use rangemap::RangeMap;

use super::{Leader, Rule, first_common};

/// The delay between the leader's clock read and the trace event.
const SLACK: Duration = Duration::from_millis(10);

#[derive(Clone, Default)]
pub(crate) struct OneHolder {
    /// The holder of each record, and the end of its lock.
    locks: SortedMap<LeaderEpoch, RangeMap<Offset, (String, Time)>>,
}

impl Rule for OneHolder {
    const NAME: &'static str = "a record has one holder at a time";

    fn observe(&mut self, event: &ShareEvent, _: &Leader<'_>) -> Result<bool, String> {
        let (locks, now) = (self.locks.entry(event.leader_epoch).or_default(), event.now);
        let (offsets, deed, actor, next) = match &event.step {
            ShareStep::Loaded { .. } => {
                locks.clear();
                return Ok(false);
            }
            ShareStep::Stored { .. } | ShareStep::Confirmed { .. } => return Ok(false),
            ShareStep::Acquired { member, offsets, until, .. } => (offsets, "delivers", None, Some((member, until))),
            ShareStep::LockExpired { offsets } => (offsets, "ends the lock of", None, None),
            ShareStep::SessionClosed { member, offsets } => (offsets, "releases", Some(member), None),
            ShareStep::Acknowledged { member, offsets, kind, until } => {
                let mut expired = locks.overlapping(offsets).filter(|(_, (_, until))| *until + SLACK < now);
                let unlocked = expired.next().map(|(locked, _)| first_common(locked, offsets));
                if let Some(offset) = unlocked.or(locks.gaps(offsets).next().map(|gap| gap.start)) {
                    return Err(format!("lets member {member} acknowledge offset {offset} without a valid lock"));
                }
                let renewed = (*kind == AcknowledgeType::Renew).then_some((member, until));
                (offsets, "lets another member acknowledge", Some(member), renewed)
            }
        };
        let mut held = locks.overlapping(offsets).filter(|(_, (holder, until))| now < *until && Some(holder) != actor);
        if let Some((locked, (holder, until))) = held.next() {
            let (offset, left_ms) = (first_common(locked, offsets), until.since(now).as_millis());
            return Err(format!("{deed} offset {offset}, which member {holder} holds for another {left_ms} ms"));
        }
        match next {
            Some((member, until)) => locks.insert(offsets.clone(), (member.clone(), *until)),
            None => locks.remove(offsets.clone()),
        }
        Ok(true)
    }
}
