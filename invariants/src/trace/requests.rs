//! Invariants of request handling: every request gets a response, within the memory budget.

mod memory_stays_within_budget;
mod what_waits_is_answered;

pub(super) use memory_stays_within_budget::MemoryStaysWithinBudget;
pub(super) use what_waits_is_answered::WhatWaitsIsAnswered;
