//! Invariants of what consumers read, beyond the offsets and values that a history has.

mod divergence_is_reported;
mod listed_offsets_are_true;
mod records_are_unaltered;
mod time_lookups_are_right;

pub(super) use divergence_is_reported::DivergenceIsReported;
pub(super) use listed_offsets_are_true::ListedOffsetsAreTrue;
pub(super) use records_are_unaltered::RecordsAreUnaltered;
pub(super) use time_lookups_are_right::TimeLookupsAreRight;
