//! Random scenarios, swarm style: each enables some kinds of fault, at intensities of its own, and omits the others.
//!
//! ```text
//! scenarios(profile): a proptest strategy          random(seed, profile): its sample for a seed, with the seed pinned
//!   cluster    brokers, voters and timeouts
//!   retention  retention and compaction of topics
//!   clients    topics, producers and consumers
//!   changes    admin requests during the run
//!   faults     by family: node, network, disk, clock; `pace` is how often and how long, `aim` is the target
//!   features   features that only some scenarios use:
//!     quorum            voter changes, controller crashes    voters            replacing the whole quorum
//!     handover          a deposed leader returns             stops             clean shutdowns, then crashes
//!     reassignment      throttled reassignments              unclean_election  elections that may lose records
//!     disks             several log directories              releases          rolling upgrades, metadata.version
//!     topic_recreation  while a broker is down               unregistration    unregistering a broker
//!     racks             fetching from followers              compression       codecs
//!     groups            consumer groups                      pipelines         transactional clients
//!     admin_requests    DeleteRecords, elections and more    extra_consumers   small fetches, late starts
//!     short_timers      idle connections, leader rebalance   rare_settings     settings that are rarely changed
//!   single_failure    one long failure, instead of all other faults
//!   outage            all brokers stop, and one does not return
//!   saturation        producers write faster than followers fetch
//!   memory            a small memory budget, and more clients than fit in it
//!   extremes          a client with empty and very long names
//!   operator          one procedure or mistake of an operator, instead of `changes` and the four above
//!   slow_transaction  also instead of those: retention overtakes an open transaction
//!   old               large offsets, epochs and sequence numbers; aborted transactions; ids about to expire
//!   jobs              transactions that write to a compacted topic
//!   workers           a share group
//!   programs          clients that send generated raw requests
//!   failed_syncs      syncs of one broker fail, and then its power
//!   fewer_replicas    a reassignment lowers the replication factor
//!   coordinators      missed markers, early aborts, expiring offsets, lost share state, abandoned groups
//!   streams           some groups become streams groups
//!   log_dir_moves     replicas move between log directories
//!   returns           instead of all that: after an outage, the node that lacks records is back first
//!   long_failure      instead of all other faults: one node is paused, or its disk is full or hangs, for a minute
//!   traffic           fewer records between faults; the probes
//!   modes             flush.policy = os, short expiration times, and whether a loss may be excused
//!   steady            the profile of that name, which uses none of the above but `old`
//! users               the profile of that name: scenario files as people write them
//! incidents           the profile of that name: racks, Kafka's defaults and client properties, deployments
//! variation           changes to a scenario that must not hide its bug
//! ```
//! A correct cluster must pass every generated scenario: no machine is lost permanently, and a loss needs a setting
//! that allows it.

mod added_faults;
mod admin_requests;
mod aim;
mod changes;
mod clients;
mod cluster;
mod compression;
mod coordinators;
mod damaged_files;
mod dice;
mod disks;
mod exclusions;
mod extra_consumers;
mod extremes;
mod failed_syncs;
mod faults;
mod features;
mod fewer_replicas;
mod frozen_disks;
mod groups;
mod handover;
mod incidents;
mod jobs;
mod log_dir_moves;
mod long_failure;
mod memory;
mod modes;
mod old;
mod operator;
mod outage;
mod pace;
mod pipelines;
mod profile;
mod programs;
mod quorum;
mod racks;
mod rare_settings;
mod reassignment;
mod releases;
mod retention;
mod returns;
mod saturation;
mod security;
mod short_timers;
mod single_failure;
mod slow_transaction;
mod steady;
mod stops;
mod streams;
mod tiering;
mod topic_recreation;
mod traffic;
mod unclean_election;
mod unregistration;
mod users;
pub(crate) mod variation;
mod voters;
mod workers;

use std::collections::BTreeMap;

use proptest::prelude::*;
use proptest::strategy::BoxedStrategy;

pub use self::exclusions::with_exclusions;
pub use self::profile::{Generator, Profile};
use crate::change::{AlterTopic, Change, ChangeKind};
use crate::cluster::{Cluster, ConfigValue, Topic};
use crate::expect::{Claims, Expect};
use crate::old::Old;
use crate::quiet::Quiet;
use crate::scenario::{Format, Scenario, has_earlier_release};
use crate::spec::Spec;
use crate::words::{Range, Selector};

/// Milliseconds: when the first faults come, and while there is time to see what comes of a change.
const CHANGES_FROM: u32 = 3_000;
const CHANGES_TO: u32 = 22_000;

/// The scenario of a seed: the same on every machine, as long as nothing here changes. Its seed is pinned.
///
/// # Panics
/// Never: no strategy here rejects what it drew.
pub fn random(seed: u64, profile: Profile) -> Scenario {
    let mut scenario = sample(seed, b"scenario", scenarios(profile));
    scenario.title = format!("Random scenario {seed} of the {profile} profile");
    scenario.seed = Some(seed);
    scenario
}

impl Spec {
    /// The scenario that campaigns run for a seed: that of [`random`], and what only this type can hold.
    pub fn random(seed: u64, profile: Profile) -> Spec {
        let mut scenario: Spec = random(seed, profile).into();
        damaged_files::add_to(&mut scenario, seed, profile);
        returns::add_to(&mut scenario, seed, profile);
        coordinators::spare_quorum(&mut scenario);
        long_failure::add_to(&mut scenario, seed, profile);
        traffic::add_to(&mut scenario, seed, profile);
        streams::add_to(&mut scenario, seed, profile);
        log_dir_moves::add_to(&mut scenario, seed, profile);
        tiering::add_to(&mut scenario, seed, profile);
        frozen_disks::add_to(&mut scenario, seed, profile);
        modes::add_to(&mut scenario, seed, profile);
        // A network fault can deliver a request after its client has given it up.
        let versions = scenario.pipelines.iter().map(|pipeline| pipeline.transaction_version);
        let has_version_1 =
            versions.chain(scenario.jobs.iter().map(|job| job.transaction_version)).any(|version| version == Some(1));
        scenario.nested.expect.end_txn_may_be_late = has_version_1;
        scenario
    }
}

/// The value of a strategy for a seed. Each label has a random stream of its own.
fn sample<S: Strategy>(seed: u64, label: &[u8; 8], strategy: S) -> S::Value {
    dice::Dice::new(seed, label).draw(strategy)
}

/// A profile's scenarios, for property tests: `proptest! { fn holds(scenario in scenarios(Profile::Standard)) { … } }`.
pub fn scenarios(profile: Profile) -> impl Strategy<Value = Scenario> {
    if profile == Profile::Steady {
        return steady::scenarios().boxed();
    }
    let drawn = (short_scenarios(profile), coordinators::situation(profile));
    drawn.prop_map(|(scenario, situation)| coordinators::add_to(scenario, situation)).boxed()
}

/// Scenarios of a minute at most.
fn short_scenarios(profile: Profile) -> impl Strategy<Value = Scenario> {
    (cluster::clusters(), clients::topics()).prop_flat_map(move |(cluster, topics)| {
        let clients = (clients::producers(&topics), clients::consumers(&topics));
        // What comes last moves no other draw.
        let rest = (
            faults::faults(profile, &topics),
            quiet(profile),
            changes(profile, &cluster, &topics),
            retention::retention(),
        );
        let features = features::features(profile, &cluster, &topics);
        let last = (single_failure::single_failure(profile), memory::memory(profile), operator::operator(profile));
        let newest = (extremes::extremes(profile, &topics), slow_transaction::slow_transaction(profile));
        let drawn = (
            clients,
            rest,
            features,
            last,
            newest,
            (old::old(profile), jobs::job(profile), programs::programs(profile), failed_syncs::failed_syncs(profile)),
            (security::security(profile, &topics), fewer_replicas::fewer_replicas(profile), workers::workers(profile)),
            (outage::outage(profile), saturation::saturation(profile)),
        );
        drawn.prop_map(
            move |(clients, rest, features, last, newest, (old, job, programs, failed_syncs), more, load)| {
                let (outage, is_saturated) = load;
                let (security, fewer_replicas, workers) = more;
                let ((single_failure, memory, operator), (extremes, slow_transaction)) = (last, newest);
                let ((producers, consumers), (faults, quiet, changes, retention)) = (clients, rest);
                let keeps_all = operator.as_ref().is_some_and(operator::Operator::rolls_disks_back);
                let retention = if keeps_all { retention::Retention::default() } else { retention };
                let mut scenario = Scenario {
                    groups: Vec::new(),
                    pipelines: Vec::new(),
                    jobs: Vec::new(),
                    workers: Vec::new(),
                    security: None,
                    old: Old::default(),
                    title: format!("A random scenario of the {profile} profile"),
                    teaches: "The invariants hold under any combination of faults.".into(),
                    format: Format,
                    seed: None,
                    cluster: retention.of(cluster.clone()),
                    phases: Vec::new(),
                    claims: Claims::default(),
                    topics: topics.clone(),
                    producers: retention.producers(producers),
                    consumers,
                    faults,
                    changes: retention.changes(&topics),
                    quiet,
                    expect: Expect::default(),
                };
                if let Some(operator) = operator {
                    let job = job.filter(|_| operator.allows_transactions());
                    operator.add_to(&mut scenario);
                    jobs::add_beside_operator(&mut scenario, job);
                } else if let Some(slow_transaction) = slow_transaction {
                    slow_transaction.add_to(&mut scenario);
                } else {
                    features.add_to(&mut scenario);
                    changes::add_to(&mut scenario, changes.into_iter().chain(extremes).collect());
                    let workers = workers.filter(|_| single_failure.is_none());
                    match single_failure {
                        Some(single_failure) => single_failure.add_to(&mut scenario),
                        None => {
                            scenario.changes.extend(programs);
                            scenario.faults.extend(failed_syncs);
                            outage::add_to(&mut scenario, outage);
                            saturation::add_to(&mut scenario, is_saturated);
                            memory.add_to(&mut scenario);
                            security::add_to(&mut scenario, security);
                            fewer_replicas::add_to(&mut scenario, fewer_replicas);
                        }
                    }
                    old::add_to(&mut scenario, old);
                    jobs::add_to(&mut scenario, job);
                    workers::add_to(&mut scenario, workers);
                }
                if profile == Profile::Long {
                    pace::stretch(&mut scenario);
                }
                scenario
            },
        )
    })
}

/// Only where everything may happen.
fn changes(profile: Profile, cluster: &Cluster, topics: &[Topic]) -> BoxedStrategy<Vec<Change>> {
    match profile {
        Profile::Standard | Profile::Long => changes::changes(cluster.brokers, topics),
        Profile::Calm | Profile::Nodes | Profile::Network | Profile::Disk | Profile::Steady => Just(Vec::new()).boxed(),
    }
}

fn has_small_budget(scenario: &Scenario) -> bool {
    scenario.cluster.config.contains_key("memory.budget.bytes")
}

/// A topic is told these settings.
fn configure_topic<const N: usize>(topic: &str, at: Range, settings: [(&str, &str); N]) -> Change {
    let settings = settings.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    Change { at, kind: ChangeKind::AlterTopic(AlterTopic { topic: topic.to_owned(), settings }) }
}

/// Configuration of every node.
fn knobs(turned: &[(&str, i64)]) -> BTreeMap<String, ConfigValue> {
    turned.iter().map(|&(key, value)| (key.to_owned(), ConfigValue::Number(value))).collect()
}

/// Mostly some are left broken while the rest must find itself.
fn quiet(profile: Profile) -> impl Strategy<Value = Quiet> {
    let minority = || vec![Selector::RandomMinority];
    let leave = match profile {
        Profile::Calm => Just(Vec::new()).boxed(),
        _ => prop_oneof![
            2 => Just(Vec::new()),
            4 => Just(minority()),
            1 => Just(vec![Selector::Controller]),
            1 => Just([minority(), vec![Selector::Controller]].concat()),
        ]
        .boxed(),
    };
    leave.prop_map(|leave| Quiet { leave, within: None })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use std::time::Duration;

    use proptest::test_runner::Config;

    use super::*;
    use crate::fault::{Fault, FaultKind, NodeFault};

    #[test]
    fn a_seed_always_generates_the_same_scenario() {
        insta::assert_snapshot!(random(7, Profile::Standard).to_toml());
    }

    #[test]
    fn every_kind_in_a_profile_is_generated_sometimes_but_not_always() {
        for profile in Profile::ALL.iter().filter(|profile| **profile != Profile::Steady) {
            let mut with: BTreeMap<&str, usize> = BTreeMap::new();
            for seed in 0..1_200 {
                let Scenario { faults, cluster, .. } = random(seed, *profile);
                // Of one disk of several more can be said.
                let faults = faults.iter().filter(|_| cluster.log_dirs == 1);
                let faults = faults.filter(|fault| !matches!(fault.kind, FaultKind::Operator(_)));
                let kinds: BTreeSet<&str> = faults.map(|fault| fault.kind.key()).collect();
                kinds.into_iter().for_each(|kind| *with.entry(kind).or_default() += 1);
            }
            let kinds = faults::kinds(*profile);
            assert_eq!(with.len(), kinds, "{profile}: {with:?}");
            let is_fair = |count: &usize| *count >= 16 && (*count <= 900 || kinds == 1);
            assert!(with.values().all(is_fair), "{profile}: {with:?}");
        }
    }

    #[test]
    fn only_the_calm_profile_generates_runs_without_faults() {
        for profile in Profile::ALL {
            let is_calm = |seed| random(seed, *profile).faults.is_empty();
            assert!((0..100).all(|seed| is_calm(seed) == (*profile == Profile::Calm)), "{profile}");
        }
    }

    #[test]
    fn the_standard_profile_averages_four_clients_and_three_brokers() {
        // The few runs under memory pressure or saturation have many more producers by design.
        let is_usual =
            |one: &Scenario| !has_small_budget(one) && one.producers.iter().all(|producer| producer.count < 8);
        let drawn = (0..).map(|seed| random(seed, Profile::Standard));
        // The situations of `coordinators` bring their own clients.
        let drawn = drawn.filter(|one| one.topics.iter().all(|topic| topic.name != coordinators::TOPIC));
        let drawn: Vec<Scenario> = drawn.filter(is_usual).take(400).collect();
        let mean = |of: &dyn Fn(&Scenario) -> u32| drawn.iter().map(|one| f64::from(of(one))).sum::<f64>() / 400.0;
        let brokers = mean(&|one| one.cluster.brokers);
        let clients = mean(&|one| {
            let producers = one.producers.iter().map(|producer| producer.count);
            producers.chain(one.consumers.iter().map(|consumer| consumer.count)).sum()
        });
        let rate = mean(&|one| one.producers.iter().map(|producer| producer.rate.count * producer.count).sum());
        assert!((3.0..3.5).contains(&brokers), "{brokers} brokers");
        assert!((3.7..4.5).contains(&clients), "{clients} clients");
        assert!((250.0..450.0).contains(&rate), "{rate} records a second");
    }

    #[test]
    fn most_scenarios_but_not_all_have_less_traffic_between_faults() {
        let rates = (0..400).map(|seed| Spec::random(seed, Profile::Standard).traffic.between_faults);
        let full = rates.filter(Option::is_none).count();
        assert!((15..80).contains(&full), "{full} of 400");
    }

    #[test]
    fn every_operator_fault_is_generated() {
        let faults = (0..1_200).flat_map(|seed| random(seed, Profile::Standard).faults);
        let faults = faults.filter(|fault| matches!(fault.kind, FaultKind::Operator(_)));
        let kinds: BTreeSet<&str> = faults.map(|fault| fault.kind.key()).collect();
        assert_eq!(kinds.len(), 12, "{kinds:?}");
    }

    fn is_stop_of_all(fault: &Fault) -> bool {
        matches!(&fault.kind, FaultKind::Node(NodeFault::Restart(Selector::AllBrokers)))
    }

    fn is_of_one_directory(fault: &Fault) -> bool {
        matches!(&fault.kind, FaultKind::Disk(fault) if fault.log_dir().is_some())
    }

    #[test]
    fn a_long_run_is_a_standard_run_of_twice_the_duration() {
        for seed in 0..100 {
            let (short, long) = (random(seed, Profile::Standard), random(seed, Profile::Long));
            // Only the standard profile has slow transactions and the situations of `coordinators`.
            if short.pipelines.iter().any(|pipeline| pipeline.name == "reporter")
                || short.topics.iter().any(|topic| topic.name == coordinators::TOPIC)
            {
                continue;
            }
            assert_eq!(long.length() - short.length(), Duration::from_secs(30), "some start a little later");
            let kinds =
                |scenario: &Scenario| -> Vec<_> { scenario.faults.iter().map(|fault| fault.kind.key()).collect() };
            assert_eq!(kinds(&short), kinds(&long));
            for (one, other) in short.changes.iter().zip(&long.changes) {
                assert_eq!((one.at.from * 2, one.at.to * 2), (other.at.from, other.at.to));
            }
        }
    }

    #[test]
    fn only_the_standard_and_long_profiles_use_optional_features() {
        let counts = |profile| {
            let drawn: Vec<Scenario> = (0..400).map(|seed| random(seed, profile)).collect();
            let count = |has: &dyn Fn(&Scenario) -> bool| drawn.iter().filter(|one| has(one)).count();
            let changes = |is: fn(&ChangeKind) -> bool| count(&|one| one.changes.iter().any(|change| is(&change.kind)));
            [
                ("voters change", changes(|kind| matches!(kind, ChangeKind::AddVoter(_) | ChangeKind::RemoveVoter(_)))),
                ("only some vote", count(&|one| one.cluster.voters.is_some())),
                ("readers stand in racks", count(&|one| one.consumers.iter().any(|consumer| consumer.rack.is_some()))),
                (
                    "producers compress",
                    count(&|one| one.producers.iter().any(|producer| producer.compression.is_some())),
                ),
                ("a throttle is lifted", changes(|kind| matches!(kind, ChangeKind::LiftThrottle(_)))),
                ("claims forgive a loss", count(&|one| one.claims.unclean_election == Some(true))),
                ("brokers have several log directories", count(&|one| one.cluster.log_dirs > 1)),
                ("one directory is lost", count(&|one| one.faults.iter().any(is_of_one_directory))),
                ("levels change", changes(|kind| matches!(kind, ChangeKind::UpdateFeatures(_)))),
                ("nodes are of two releases", count(&|one| one.cluster.config.contains_key("release"))),
                ("a topic is made again", changes(|kind| matches!(kind, ChangeKind::RemakeTopic(_)))),
                ("a program is run", changes(|kind| matches!(kind, ChangeKind::RunProgram(_)))),
                ("all brokers stop in order", count(&|one| one.faults.iter().any(is_stop_of_all))),
                ("an operator is at work", count(&|one| one.operator_faults().next().is_some())),
                ("the cluster is old", count(&|one| !one.old.is_new() && !one.expect.levels_off)),
                ("a quorum is replaced whole", count(&|one| one.cluster.controllers == 6)),
            ]
        };
        for (what, count) in counts(Profile::Standard) {
            // The rarest are drawn for one in twenty of the scenarios without an operator.
            assert!((12..=100).contains(&count), "{what} in {count} of 400");
        }
        let others = Profile::ALL.iter().filter(|profile| !matches!(profile, Profile::Standard | Profile::Long));
        for profile in others {
            assert!(counts(*profile).iter().all(|(_, count)| *count == 0), "{profile}");
        }
    }

    proptest! {
        #![proptest_config(Config { cases: 64, failure_persistence: None, ..Config::default() })]

        #[test]
        fn every_scenario_from_a_property_test_round_trips(scenario in scenarios(Profile::Standard)) {
            let text = scenario.to_toml();
            prop_assert_eq!(Scenario::parse("drawn.toml", &text).map_err(|error| error.to_string()), Ok(scenario));
        }
    }
}
