//! Random old clusters: one scenario in ten starts close to the limits that take years to reach.

use evidence::Excuse;
use proptest::option::weighted;
use proptest::prelude::*;
use proptest::sample::select;

use super::Profile;
use super::exclusions::excluded;
use crate::old::Old;
use crate::scenario::Scenario;

/// Where 32 bits end, signed and unsigned, where a double stops counting exactly, and far beyond.
const BORDERS: &[u64] = &[1 << 31, 1 << 32, 1 << 53, 1 << 62];

pub(super) fn old(profile: Profile) -> BoxedStrategy<Old> {
    match profile {
        Profile::Standard | Profile::Long => prop_oneof![7 => Just(Old::default()), 1 => any_past()].boxed(),
        Profile::Calm | Profile::Nodes | Profile::Network | Profile::Disk | Profile::Steady => {
            Just(Old::default()).boxed()
        }
    }
}

/// Each limit is close enough for a run to cross it.
pub(super) fn any_past() -> impl Strategy<Value = Old> {
    let offset = (select(BORDERS), 1..200_u64).prop_map(|(border, before)| border - before);
    // Each of these is a real transaction, so they take as long as the rest of the run.
    let aborted = weighted(0.15, select(&[1_100, 2_500][..]));
    let drawn = (weighted(0.6, offset), weighted(0.7, 0..40_u32), weighted(0.7, 1..200_u32), aborted);
    (drawn, weighted(0.4, 1..50_u32)).prop_map(
        |((offset, epochs_left, sequences_left, aborted_transactions), expiring_ids)| Old {
            offset,
            epochs_left,
            sequences_left,
            aborted_transactions,
            expiring_ids,
        },
    )
}

pub(super) fn add_to(scenario: &mut Scenario, mut old: Old) {
    if excluded(Excuse::OldRelease, super::has_earlier_release(scenario)) {
        return;
    }
    // A small budget has no room for more producers, and would refuse those of the scenario.
    if super::has_small_budget(scenario) {
        (old.aborted_transactions, old.expiring_ids) = (None, None);
    }
    scenario.old = old;
}
