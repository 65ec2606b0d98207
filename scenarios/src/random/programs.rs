//! Random programs: in some scenarios, clients send the raw requests that `trial conform` generates.

use proptest::collection::vec;
use proptest::prelude::*;

use super::pace::span;
use super::{CHANGES_FROM, CHANGES_TO, Profile};
use crate::change::{Change, ChangeKind};

pub(super) fn programs(profile: Profile) -> BoxedStrategy<Vec<Change>> {
    if !matches!(profile, Profile::Standard | Profile::Long) {
        return Just(Vec::new()).boxed();
    }
    let program = (span(CHANGES_FROM, CHANGES_TO), any::<u32>())
        .prop_map(|(at, seed)| Change { at, kind: ChangeKind::RunProgram(seed.into()) });
    prop_oneof![7 => Just(Vec::new()), 1 => vec(program, 2..=6)].boxed()
}
