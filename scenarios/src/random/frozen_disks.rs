//! Disks on which every call waits, beside the other faults of a scenario.

use std::time::Duration;

use super::Profile;
use super::dice::Dice;
use crate::fault::{FaultAction, FaultSpec, FrozenDisk, OperatorFault, When};
use crate::spec::Spec;
use crate::words::{LogDir, Range, Selector};

pub(super) fn add_to(scenario: &mut Spec, seed: u64, profile: Profile) {
    let (mut dice, count) = (Dice::new(seed, b"frozen  "), scenario.cluster.log_dirs);
    let is_drawn = dice.draw(proptest::bool::weighted(if count == 1 { 0.03 } else { 0.3 }));
    if !is_drawn || !matches!(profile, Profile::Standard | Profile::Disk) {
        return;
    }
    let frozen = FrozenDisk { of: Selector::RandomBroker, log_dir: Some(LogDir::Number(dice.draw(1..=count))) };
    let [at, lasts] = [0..scenario.length().as_millis() as u64 * 2 / 3 + 1, 100..25_000]
        .map(|millis| Range::exactly(Duration::from_millis(dice.draw(millis))));
    let fault = FaultSpec { lasts: Some(lasts), ..FaultSpec::new(When::At(at), FaultAction::FrozenDisk(frozen)) };
    scenario.set_faults(scenario.all_faults().into_iter().chain([fault]));
    // The frozen disk may be that of the only voter that can outvote an old one.
    let has_old_disk = scenario.operator_faults().any(|fault| matches!(fault, OperatorFault::OldDisk(_)));
    scenario.nested.expect.quorum_may_roll_back = has_old_disk;
}
