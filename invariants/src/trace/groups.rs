//! Invariants of coordinators: their state and their responses agree with their log.

mod coordinators_know_their_log;
mod coordinators_tell_what_is_committed;

pub(super) use coordinators_know_their_log::CoordinatorsKnowTheirLog;
pub(super) use coordinators_tell_what_is_committed::CoordinatorsTellWhatIsCommitted;
