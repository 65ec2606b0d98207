//! Random failed syncs: in a few runs one broker's syncs fail and its power goes, again and again.
//!
//! The page cache hides what a failed sync lost, so only a power loss soon after shows if the broker relied on it.

use proptest::prelude::*;

use super::Profile;
use super::pace::repeated;
use crate::fault::{DiskError, DiskFault, Fault, FaultKind, NodeFault, Operation};
use crate::words::Selector;

pub(super) fn failed_syncs(profile: Profile) -> BoxedStrategy<Vec<Fault>> {
    if !matches!(profile, Profile::Standard | Profile::Long) {
        return Just(Vec::new()).boxed();
    }
    let faults = (1..=3u32).prop_map(Selector::Broker).prop_flat_map(|broker| {
        let error = DiskError { of: broker.clone(), log_dir: None, on: Operation::Sync, chance: None };
        vec![
            repeated(Just(FaultKind::Disk(DiskFault::Error(error))), (2_000, (100, 300))),
            repeated(Just(FaultKind::Node(NodeFault::PowerLoss(broker))), (2_000, (10, 200))),
        ]
    });
    prop_oneof![19 => Just(Vec::new()), 1 => faults].boxed()
}
