//! Checks the past of an old cluster.

use super::{Checked, between, wrong};
use crate::cluster::RELEASE;
use crate::old::Old;

use crate::scenario::Scenario;

/// Leaves as many offsets as it takes.
const OFFSET_MAX: u64 = 1 << 62;
/// The last epoch that a producer is given.
const EPOCH_MAX: u32 = i16::MAX as u32 - 1;
/// More would make the setup of a run take minutes.
const COUNT_MAX: u32 = 20_000;

pub(super) fn check(scenario: &Scenario) -> Checked {
    let Old { offset, epochs_left, sequences_left, aborted_transactions, expiring_ids } = scenario.old;
    if scenario.old.is_new() {
        return Ok(());
    }
    if scenario.cluster.config.contains_key(RELEASE) || !scenario.late_brokers().is_empty() {
        let message = "an old cluster must start with all its brokers, in the current release";
        return wrong(path!["old"], message, "remove [old], or `release` and the fault `grow`");
    }
    if scenario.topics.is_empty() {
        return wrong(path!["old"], "an old cluster needs a topic", "add a [[topics]] with a name");
    }
    if offset.is_some_and(|offset| OFFSET_MAX < offset) {
        return wrong(path!["old", "offset"], "the offset is too large", format!("write at most {OFFSET_MAX}"));
    }
    let counts = [
        ("epochs_left", epochs_left, 0, EPOCH_MAX),
        ("sequences_left", sequences_left, 1, i32::MAX.unsigned_abs()),
        ("aborted_transactions", aborted_transactions, 1, COUNT_MAX),
        ("expiring_ids", expiring_ids, 1, COUNT_MAX),
    ];
    counts
        .into_iter()
        .try_for_each(|(key, count, min, max)| between(path!["old", key], key, count.unwrap_or(min), min, max))
}
