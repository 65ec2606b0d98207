//! One broker fails for over a minute, in a few runs. Other faults are too short to show whether the rest of the
//! cluster would ever have taken over.

use std::time::Duration;

use super::dice::Dice;
use super::exclusions::keep_faults;
use super::pace::{LENGTH, once};
use super::{Profile, has_earlier_release};
use crate::fault::{DiskFault, FaultKind, NodeFault};
use crate::spec::Spec;
use crate::words::{Range, Selector, Span};

/// Longer than the bound of `a partition with enough intact replicas takes writes` with the usual timeouts.
const LASTS: Duration = Duration::from_secs(65);

pub(super) fn add_to(scenario: &mut Spec, seed: u64, profile: Profile) {
    let mut dice = Dice::new(seed, b"long    ");
    let is_plain = scenario.operator_faults().next().is_none()
        && scenario.all_faults().len() == scenario.faults.len()
        && scenario.phases.is_empty()
        && scenario.expect == Default::default()
        && !has_earlier_release(scenario);
    if !dice.one_in(20) || profile != Profile::Standard || !is_plain {
        return;
    }
    let of = dice.pick(&[Selector::RandomBroker, Selector::Controller]);
    let kind = match dice.draw(0..4) {
        0 => FaultKind::Node(NodeFault::Pause(of)),
        1 => FaultKind::Disk(DiskFault::Full(of)),
        _ => FaultKind::Disk(DiskFault::Stalled(of)),
    };
    let at = Duration::from_millis(dice.draw(3_000..6_000_u64));
    let duration = scenario.length().max(at + LASTS);
    keep_faults(&mut scenario.base, 0);
    scenario.set_faults([once(kind, at, LASTS).into()]);
    scenario.base.cluster.duration = Some(Span(duration));
    for producer in scenario.base.producers.iter_mut().filter(|one| one.lasts == Some(Range::exactly(LENGTH))) {
        producer.lasts = Some(Range::exactly(at + LASTS));
    }
}
