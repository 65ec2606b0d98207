//! Invariants of what consumers read, beyond the offsets and values that a history has.

mod divergence_is_reported;
mod records_are_unaltered;

pub(super) use divergence_is_reported::DivergenceIsReported;
pub(super) use records_are_unaltered::RecordsAreUnaltered;
