//! Outages after which it matters which node returns first. Independent faults hardly ever line up like that, so these
//! vary scenario files: in their times, their workload, and the features that are added later.

use std::time::Duration;

use proptest::option::weighted;
use proptest::sample::select;

use super::dice::Dice;
use super::{Profile, damaged_files};
use crate::fault::When;
use crate::spec::Spec;
use crate::words::{Chance, Range, Rate};

const NEEDED_BATCH: &str = include_str!("../../storage/followers-need-a-damaged-batch.toml");
const FILES: &[&str] = &[
    include_str!("../../storage/intact-copy-returns-last.toml"),
    NEEDED_BATCH,
    include_str!("../../storage/follower-copies-a-restored-marker.toml"),
    include_str!("../../storage/only-copy-of-a-marker-is-damaged.toml"),
    include_str!("../../quorum/old-voter-returns-with-a-stale-one.toml"),
    include_str!("../../replication/unsynced-replica-returns-first.toml"),
    include_str!("../../planted/coordinator-abandons-a-handover.toml"),
    include_str!("../../tiers/old-snapshot-leads-an-emptied-topic.toml"),
];

pub(super) fn add_to(scenario: &mut Spec, seed: u64, profile: Profile) {
    let mut dice = Dice::new(seed, b"returns ");
    let Some(text) = dice.draw(weighted(0.08, select(FILES))).filter(|_| profile == Profile::Standard) else { return };
    *scenario = damaged_files::in_place_of(scenario, text);
    let (delay, mut faults) = (Duration::from_millis(dice.draw(0..1_000_u64)), scenario.all_faults());
    for fault in &mut faults {
        if let When::At(at) = &mut fault.when {
            *at = Range::exactly(at.from + delay);
        }
    }
    scenario.set_faults(faults);
    // A large read goes from the file to the socket, and its damage is found in another way.
    if text == NEEDED_BATCH && dice.draw(proptest::bool::ANY) {
        scenario.base.cluster.config.extend(super::knobs(&[("log.segment.bytes", 1 << 20)]));
        scenario.base.producers[0].large = Some(Chance::percent(100));
    }
    for producer in &mut scenario.base.producers {
        (producer.rate, producer.idempotent) =
            (Rate::per_second(dice.draw(5..100_u32)), dice.draw(proptest::bool::ANY));
    }
}
