//! Random traffic. Requests take most of a run's CPU time, and those far from any fault find few bugs. So in most
//! scenarios producers send at their full rate only around faults.

use std::time::Duration;

use evidence::Excuse;
use proptest::option::weighted;
use proptest::sample::select;

use super::exclusions::excluded;
use super::{Profile, has_earlier_release, has_small_budget, sample, saturation};
use crate::change::ChangeKind;
use crate::fault::{Atlas, DiskFault, Fault, FaultKind, OperatorFault, Taken};
use crate::scenario::Scenario;
use crate::spec::Spec;
use crate::words::{Rate, Span};

/// Records per second between faults.
const RATES: &[u32] = &[2, 2, 2, 5, 5, 20];
/// Fills small segments, and exceeds throttles and quotas.
const VOLUME_RATE: u32 = 20;
/// The requests of the edge probe in one run.
const EDGE_PROBES: u32 = 400;
const COORDINATOR_PROBE_INTERVAL: Duration = Duration::from_millis(80);

pub(super) fn add_to(scenario: &mut Spec, seed: u64, profile: Profile) {
    if sample(seed, b"edges   ", proptest::bool::weighted(0.8)) {
        let milliseconds = (scenario.length() / EDGE_PROBES).as_millis().max(1) as u64;
        scenario.traffic.edge_probe_every = Some(Span(Duration::from_millis(milliseconds)));
    }
    // The probe needs current coordinators with free memory. What it leaves behind would grow in a steady run.
    if sample(seed, b"episodes", proptest::bool::weighted(0.6))
        && profile != Profile::Steady
        && !excluded(Excuse::OldRelease, has_earlier_release(scenario))
        && !excluded(Excuse::NoClientsPastLimits, has_small_budget(scenario))
        && !excluded(Excuse::DamageAlone, scenario.faults.iter().any(takes_last_copies))
    {
        scenario.traffic.coordinator_probe_every = Some(Span(COORDINATOR_PROBE_INTERVAL));
    }
    // Each of these is about the load itself, or measures the time between writes.
    if matches!(profile, Profile::Calm | Profile::Steady)
        || saturation::is_in(scenario)
        || scenario.expect.unavailable_at_most.is_some()
    {
        return;
    }
    let rate = sample(seed, b"traffic ", weighted(0.95, select(RATES)));
    let rate_min = if needs_volume(scenario) { VOLUME_RATE } else { 0 };
    scenario.traffic.between_faults = rate.map(|rate| Rate::per_second(rate.max(rate_min)));
}

/// Such a fault is timed so that the scenario's own topics survive it. The logs of coordinators may not.
fn takes_last_copies(fault: &Fault) -> bool {
    match &fault.kind {
        FaultKind::Disk(DiskFault::Wiped(wiped)) => wiped.atlas == Atlas::Off,
        FaultKind::Operator(OperatorFault::OldDisk(old)) => old.taken == Taken::Running && old.outage,
        _ => false,
    }
}

fn needs_volume(scenario: &Scenario) -> bool {
    let Scenario { cluster, old, changes, security, .. } = scenario;
    let removes_records = |key: &String| key.starts_with("log.retention.") || key.starts_with("log.cleaner.");
    let is_throttled = |kind: &ChangeKind| matches!(kind, ChangeKind::Reassign(to) if to.throttle.is_some());
    cluster.config.keys().any(removes_records)
        || changes.iter().any(|change| is_throttled(&change.kind))
        || security.iter().flat_map(|security| &security.changes).any(|change| change.quota.is_some())
        || old.offset.is_some()
        || old.sequences_left.is_some()
        || has_small_budget(scenario)
}
