//! A short scenario for each feature, a few random ones, and planted bugs. The exhaustive tier has all of them.

use scenarios::Profile;
use trial::{Bug, Explore, Simulation, StepFault};

fn path(name: &str) -> String {
    format!("{}/../scenarios/{name}.toml", env!("CARGO_MANIFEST_DIR"))
}

macro_rules! features {
    ($($feature:ident: $name:literal,)*) => {$(
        #[test]
        fn $feature() {
            trial::assert_scenario_seeds(path($name), 1..=1);
        }
    )*};
}

features! {
    elections: "explore/one-election",
    reassignments: "explore/one-reassignment",
    log_directory_moves: "explore/one-move",
    consumer_groups: "explore/one-rebalance",
    transactions: "explore/one-transaction",
    compaction: "explore/one-compaction",
    retention: "storage/records-are-too-old",
    power_losses: "nodes/power-fails-while-they-write",
    network_partitions: "network/bridge",
    clocks: "clocks/clocks-jump-and-drift",
    idempotence: "producers/retry-is-written-once",
    metadata_quorum: "quorum/controller-is-back-at-once",
    quorum_recovery: "operating/recover-a-lost-majority",
    share_groups: "queues/workers-crash-holding-records",
    streams_groups: "groups/streams-tasks-move-between-threads",
    acls: "security/acls-change-while-brokers-restart",
    quotas: "security/quotas-are-set-and-removed",
    tiered_storage: "tiers/store-is-not-mounted",
}

#[test]
fn random_scenarios() {
    trial::assert_random(Profile::Standard, 1..=2);
}

#[test]
fn a_planted_bug_violates_its_invariant() {
    let simulation = Simulation::from_file(path("explore/one-election")).plant(Bug::LeaderWithoutNewEpoch);
    let failed = simulation.run(1).unwrap_err();
    assert_eq!(failed.finished().violation.as_ref().unwrap().promise, "one leader an epoch");
}

#[test]
fn exploring_all_nodes_adds_the_steps_of_the_brokers() {
    let text = r#"
        title = "One record"
        teaches = "A disk error can come at any write."
        cluster = { brokers = 1 }
        topics = [{ name = "orders", replicas = 1, min_insync_replicas = 1 }]
        producers = [{ topic = "orders", rate = "1/s", for = "1s" }]
    "#;
    // The application has no step of its own.
    let idle = Simulation::new(scenarios::Spec::parse("one.toml", text).unwrap()).application("idle", async |_| Ok(()));
    assert!(0 < idle.explore_with(1, Explore::default().faults(&[StepFault::DiskError]).all_nodes()).unwrap());
}
