//! What a scenario cannot do on a real cluster, and what such a run cannot check.

use std::time::Duration;

use miette::miette;
use model::sorted::SortedSet;
use scenarios::{
    Atlas, Change, ChangeKind, Condition, DiskFault, Expect, FaultAction, FaultKind, FaultSpec, Goal, Moment,
    NodeFault, Old, OperatorFault, Reach, Reconfigure, Roll, Scenario, Span, Spec, Wiped,
};

use super::Profile;

/// A real run takes as long as its scenario. Those of days are meant for simulated time.
const LENGTH_MAX: Duration = Duration::from_secs(3_600);

/// The key by which the simulator runs a node as an earlier release.
const RELEASE: &str = "release";

/// The keys that a random scenario keeps. The values of others are often outside of the range of a real broker.
const KEYS_OF_RANDOM: &[&str] = &[
    "broker.heartbeat.interval.ms",
    "broker.session.timeout.ms",
    "replica.lag.time.max.ms",
    "unclean.leader.election.enable",
];

/// # Errors
/// Names everything in the scenario that is impossible on real processes.
pub fn check(scenario: &Spec, source: &str) -> miette::Result<()> {
    let Scenario { cluster, old, security, changes, .. } = &scenario.base;
    let is_compacted = cluster.config.get("log.cleanup.policy").is_some_and(|policy| policy.to_string() != "delete")
        || changes.iter().any(Change::compacts_topic);
    let parts = [
        (*old != Old::default(), "[old]"),
        (security.is_some(), "[security]"),
        (!scenario.applications.is_empty(), "[[applications]]"),
        (!scenario.log_dir_moves.is_empty(), "[[log_dir_moves]]"),
        (cluster.has_tiered_storage(), "tiered storage"),
        (cluster.voters.is_some(), "cluster.voters"),
        (cluster.config.contains_key(RELEASE), "an earlier release"),
        (is_compacted, "compaction"),
        (LENGTH_MAX < scenario.length(), "more than an hour"),
    ];
    let mut impossible: SortedSet<String> =
        parts.into_iter().filter(|(is_used, _)| *is_used).map(|(_, name)| name.into()).collect();
    impossible.extend(scenario.all_faults().iter().filter_map(impossible_fault));
    impossible
        .extend(changes.iter().filter_map(|change| Some(format!("the change {}", impossible_change(&change.kind)?))));
    if impossible.is_empty() {
        return Ok(());
    }
    Err(miette!(
        help = "run it without --on, or remove that; docs/real-clusters.md lists what is possible",
        "{source} cannot run on a real cluster, because it needs {}",
        impossible.into_iter().collect::<Vec<_>>().join(", ")
    ))
}

/// What the fault needs that a real cluster lacks.
pub(crate) fn impossible_fault(fault: &FaultSpec) -> Option<String> {
    match &fault.kind {
        FaultAction::Base(FaultKind::Node(NodeFault::Reconfigure(Reconfigure { with, .. })))
            if with.contains_key(RELEASE) =>
        {
            return Some("an earlier release".into());
        }
        // Only the trace says which disks may be lost without losing records.
        FaultAction::Base(FaultKind::Disk(DiskFault::Wiped(Wiped { atlas: Atlas::On, .. }))) => {
            return Some("the fault wiped_disk without atlas = \"off\"".into());
        }
        FaultAction::Base(FaultKind::Disk(DiskFault::Full(_) | DiskFault::Wiped(Wiped { log_dir: None, .. })))
        | FaultAction::Base(FaultKind::Node(_) | FaultKind::Network(_))
        | FaultAction::LateRequests(_)
        | FaultAction::Scale(_)
        | FaultAction::Send(_) => {}
        FaultAction::Base(FaultKind::Operator(OperatorFault::Roll(Roll {
            with,
            voters: None,
            log_dirs: None,
            ..
        }))) if with.is_empty() => {}
        kind @ FaultAction::Base(FaultKind::Clock(_)) if kind.selectors().iter().all(|(_, of)| of.means_clients()) => {}
        kind => return Some(format!("the fault {}", kind.key())),
    }
    match &fault.trigger.as_ref()?.after {
        Condition::Reached(goal) if !is_observable(goal) => Some(format!("a fault after \"{goal}\"")),
        _ => None,
    }
}

/// The quorum is static, and the feature levels are those of our broker.
fn impossible_change(change: &ChangeKind) -> Option<&'static str> {
    match change {
        ChangeKind::AddVoter(_) => Some("add_voter"),
        ChangeKind::RemoveVoter(_) => Some("remove_voter"),
        ChangeKind::UpdateFeatures(_) => Some("update_features"),
        ChangeKind::Refused(change) => impossible_change(change),
        _ => None,
    }
}

/// Whether clients or the metadata show it.
fn is_observable(goal: &Goal) -> bool {
    use Reach::*;
    matches!(
        goal,
        Goal::Seen(
            LeaderChanged
                | ControllerChanged
                | InSyncSetShrank
                | InSyncSetGrew
                | PartitionOffline
                | ProducerRetried
                | SendFailed
                | ClientReturned
                | ConsumerSlept
                | AllRead
                | AckedRecordLost
        )
    )
}

/// A random scenario without what is impossible, and without the bounds, which depend on the rest.
pub fn possible_part(mut scenario: Spec) -> Spec {
    // The generator relies on the trace to excuse what a lost disk takes with it.
    let needs_simulator = |fault: &FaultSpec| {
        matches!(
            fault.kind.base(),
            Some(FaultKind::Node(NodeFault::Reconfigure(_)) | FaultKind::Disk(DiskFault::Wiped(_)))
        )
    };
    let faults = scenario.all_faults().into_iter();
    scenario.set_faults(faults.filter(|fault| impossible_fault(fault).is_none() && !needs_simulator(fault)));
    scenario.make_triggers_optional();
    scenario.log_dir_moves.clear();
    let Scenario { cluster, old, security, changes, expect, .. } = &mut scenario.base;
    (cluster.voters, *old, *security) = Default::default();
    cluster.config.retain(|key, _| KEYS_OF_RANDOM.contains(&key.as_str()));
    let is_setting = |change: &Change| matches!(change.kind, ChangeKind::AlterTopic(_) | ChangeKind::Refused(_));
    changes.retain(|change| impossible_change(&change.kind).is_none() && !is_setting(change));
    *expect = Expect { allowed: expect.tolerated().cloned().collect(), ..Expect::default() };
    // The simulator runs timeouts that contradict each other, and a real broker refuses them.
    if !scenario.config_warnings("", "").is_empty() {
        scenario.cluster.config.retain(|key, _| !key.ends_with(".ms"));
    }
    scenario
}

/// The scenario with time limits for this broker, and what had to be left out of it.
pub(crate) fn adapt(scenario: &Spec, profile: &Profile) -> (Spec, Vec<String>) {
    let (mut scenario, mut left_out) = (scenario.clone(), Vec::new());
    let mut faults = scenario.all_faults();
    let needs_disk = |moment: &mut Moment| *moment != Moment::LeaderIsNew;
    let moments = faults.iter_mut().filter_map(|fault| fault.moment.take_if(needs_disk)).count();
    scenario.set_faults(faults);
    let Scenario { cluster, quiet, expect, .. } = &mut scenario.base;
    let parts = [
        (!std::mem::take(&mut expect.reach).is_empty(), "expect.reach"),
        // A producer waits for each response, so its rate depends on the machine.
        (expect.acknowledged_at_least.take().is_some(), "expect.acknowledged_at_least"),
        (expect.redelivered_at_most.take().is_some(), "expect.redelivered_at_most"),
        (std::mem::take(&mut expect.levels_off), "expect.levels_off"),
        (!std::mem::take(&mut quiet.leave).is_empty(), "quiet.leave"),
        (0 < moments, "the `when` of faults"),
        (cluster.buggify, "rare paths in brokers"),
    ];
    left_out.extend(parts.into_iter().filter(|(is_used, _)| *is_used).map(|(_, name)| name.to_owned()));
    for name in expect.broken.extract_if(.., |name| invariants::needs_broker_trace(name)) {
        left_out.push(format!("the expected violation of \"{name}\""));
    }
    // A node that is starting counts as down for the first, but as a live leader for the second.
    let longer = |limit: Span| Span(limit.0 + profile.failure_detection);
    expect.unavailable_at_most = expect.unavailable_at_most.map(longer);
    expect.failover_at_most = expect.failover_at_most.map(longer);
    quiet.within = Some(longer(quiet.within.unwrap_or(Span(crate::cluster::CONVERGENCE_DEFAULT))));
    (scenario, left_out)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scenario(rest: &str) -> Spec {
        let head = "title = 'T'\nteaches = 'T'\ntopics = [{ name = 'orders' }]\nproducers = [{ topic = 'orders' }]";
        Spec::parse("test", &format!("{head}\n{rest}")).unwrap()
    }

    #[test]
    fn every_unsupported_feature_is_reported() {
        let faults = "faults = [{ at = '1s', no_inodes = 'broker 1' }, { at = '2s', crash = 'broker 1' }, \
                      { after = 'log truncated', pause = 'broker 2' }]\nchanges = [{ at = '1s', remove_voter = 1 }]";
        assert_eq!(
            check(&scenario(faults), "a.toml").unwrap_err().to_string(),
            "a.toml cannot run on a real cluster, because it needs a fault after \"log truncated\", \
             the change remove_voter, the fault no_inodes"
        );
        check(&scenario("faults = [{ after = 'leader changed', power_loss = 'broker 1' }]"), "a.toml").unwrap();
    }

    #[test]
    fn the_supported_part_of_a_random_scenario_is_valid_and_can_run() {
        for seed in 0..500 {
            let part = possible_part(Spec::random(seed, scenarios::Profile::Standard));
            assert!(part.config_warnings("", "").is_empty(), "seed {seed}");
            check(&Spec::parse(&format!("seed {seed}"), &part.to_toml()).unwrap(), "random").unwrap();
        }
    }
}
