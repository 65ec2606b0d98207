//! Invariants of coordinators: their state and their responses agree with their log, and with each other.

mod coordinators_know_their_log;
mod coordinators_tell_what_is_committed;
mod refusals_have_a_cause;
mod tasks_have_one_owner;

pub(super) use coordinators_know_their_log::CoordinatorsKnowTheirLog;
pub(super) use coordinators_tell_what_is_committed::CoordinatorsTellWhatIsCommitted;
pub(super) use refusals_have_a_cause::RefusalsHaveACause;
pub(super) use tasks_have_one_owner::TasksHaveOneOwner;
