//! Settings that change how everything else behaves. Each is drawn by itself, whatever else the scenario has.

use proptest::bool::weighted;

use super::dice::Dice;
use super::{Profile, knobs};
use crate::cluster::FlushPolicy;
use crate::fault::{DiskFault, FaultAction, FaultKind, FaultSpec};
use crate::spec::Spec;

/// Keys, and values at which their timers fire during a run.
const SHORT_TIMES: [(&str, [i64; 2]); 3] = [
    ("producer.id.expiration.ms", [12_000, 25_000]),
    ("transactional.id.expiration.ms", [12_000, 25_000]),
    ("offsets.retention.check.interval.ms", [1_000, 5_000]),
];

pub(super) fn add_to(scenario: &mut Spec, seed: u64, profile: Profile) {
    let mut dice = Dice::new(seed, b"modes   ");
    if profile == Profile::Steady {
        return;
    }
    for (key, values) in SHORT_TIMES {
        let (value, is_drawn) = (dice.pick(&values), dice.draw(weighted(0.15)));
        for (key, value) in knobs(&[(key, value)]).into_iter().filter(|_| is_drawn) {
            scenario.base.cluster.config.entry(key).or_insert(value);
        }
    }
    let is_plain = scenario.operator_faults().next().is_none() && !scenario.all_faults().iter().any(damages_a_file);
    if dice.draw(weighted(0.2)) && is_plain {
        scenario.base.cluster.flush_policy = FlushPolicy::Os;
    }
    // The controller distrusts a replica that has crashed, so the one with the wiped disk may be the last in sync.
    let is_wiped = |fault: &FaultSpec| matches!(fault.kind, FaultAction::Base(FaultKind::Disk(DiskFault::Wiped(_))));
    if scenario.cluster.flush_policy == FlushPolicy::Os && scenario.all_faults().iter().any(is_wiped) {
        scenario.base.claims.unclean_election = Some(true);
    }
    // The generator keeps all other faults within what such a cluster must survive.
    scenario.nested.expect.strict = is_plain
        && scenario.cluster.flush_policy == FlushPolicy::Commit
        && scenario.claims == Default::default()
        && !scenario.to_toml().contains("atlas = \"off\"");
}

fn damages_a_file(fault: &FaultSpec) -> bool {
    matches!(fault.kind, FaultAction::DamagedFile(_))
}
