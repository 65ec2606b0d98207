//! Invariants of request handling: every request gets a response, within the memory budget.

mod fatal_errors_have_a_cause;
mod memory_stays_within_budget;
mod what_waits_is_answered;

pub(super) use fatal_errors_have_a_cause::FatalErrorsHaveACause;
pub(super) use memory_stays_within_budget::MemoryStaysWithinBudget;
pub(super) use what_waits_is_answered::WhatWaitsIsAnswered;
