//! Random moves between log directories. The switch to the copy takes milliseconds, so some faults wait for it.

use std::time::Duration;

use evidence::Excuse;
use proptest::bool::weighted;
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;

use super::exclusions::excluded;
use super::{Profile, sample};
use crate::check::first_mistake;
use crate::fault::{FaultAction, FaultKind, FaultSpec, NodeFault, Trigger, When};
use crate::log_dir_moves::LogDirMove;
use crate::spec::Spec;
use crate::words::{Range, Selector, Throughput};

const POINTS: &[&str] = &[
    "a copy was about to replace its log",
    "a replica switched to its copy",
    "a replica moved to another log directory",
];

pub(super) fn add_to(scenario: &mut Spec, seed: u64, profile: Profile) {
    let chance = if 1 < scenario.cluster.log_dirs { 0.6 } else { 0.1 };
    if !matches!(profile, Profile::Standard | Profile::Long | Profile::Disk)
        || !sample(seed, b"log dirs", weighted(chance))
        || excluded(Excuse::OldRelease, super::has_earlier_release(scenario))
    {
        return;
    }
    let mut moving = scenario.clone();
    moving.cluster.log_dirs = scenario.cluster.log_dirs.max(2);
    let topics: Vec<String> = scenario.topics.iter().map(|topic| topic.name.clone()).collect();
    let (at, rate) = (0..scenario.length().as_millis().max(1) as u64, option::weighted(0.3, 2_000..100_000_u64));
    let one = (at, select(topics), 1..=moving.cluster.log_dirs, rate).prop_map(|(at, topic, to, rate)| LogDirMove {
        at: millis(at),
        topic,
        to,
        throttle: rate.map(Throughput),
    });
    moving.log_dir_moves = sample(seed, b"moves   ", vec(one, 1..=5));
    let mut crashing = moving.clone();
    crashing.set_faults(scenario.all_faults().into_iter().chain(sample(seed, b"switch  ", option::of(crash()))));
    if let Some(valid) = [crashing, moving].into_iter().find(|candidate| first_mistake(candidate).is_none()) {
        *scenario = valid;
    }
}

/// Stops the first broker that reaches a step of the switch.
fn crash() -> impl Strategy<Value = FaultSpec> {
    (select(POINTS), any::<bool>(), 0..10_u64, 100..4_000_u64).prop_map(|(point, loses_power, delay, lasts)| {
        let stop = if loses_power { NodeFault::PowerLoss } else { NodeFault::Crash };
        let kind = FaultAction::Base(FaultKind::Node(stop(Selector::AllBrokers)));
        let trigger = point.parse().ok().map(|after| Trigger {
            delay: Some(millis(delay)),
            same_node: true,
            optional: true,
            ..Trigger::new(after)
        });
        FaultSpec { trigger, lasts: Some(millis(lasts)), ..FaultSpec::new(When::At(millis(0)), kind) }
    })
}

fn millis(milliseconds: u64) -> Range {
    Range::exactly(Duration::from_millis(milliseconds))
}
