//! Invariants of admin operations: what an operator requests takes effect.

mod leaders_are_given_back;
mod levels_are_as_ordered;
mod lifted_throttles_hold_nobody_back;
mod logs_lie_where_ordered;
mod nodes_come_and_go_as_ordered;
mod reassignments_complete_in_sync;
mod restores_reuse_nothing;

pub(super) use leaders_are_given_back::LeadersAreGivenBack;
pub(super) use levels_are_as_ordered::LevelsAreAsOrdered;
pub(super) use lifted_throttles_hold_nobody_back::LiftedThrottlesHoldNobodyBack;
pub(super) use logs_lie_where_ordered::LogsLieWhereOrdered;
pub(super) use nodes_come_and_go_as_ordered::NodesComeAndGoAsOrdered;
pub(super) use reassignments_complete_in_sync::ReassignmentsCompleteInSync;
pub(super) use restores_reuse_nothing::RestoresReuseNothing;
