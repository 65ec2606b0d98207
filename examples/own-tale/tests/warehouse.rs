//! The warehouse on trial: see the crate's own words for what the environment may say.

use own_tale::forgotten;
use proptest::prelude::*;
use scenarios::{Profile, scenarios};

const SCENARIO: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tales/warehouse.toml");

#[test]
fn the_warehouse_keeps_every_invariant_of_the_log() {
    trial::assert_scenario_seeds(SCENARIO, 1..=3);
}

#[test]
fn no_confirmed_order_is_forgotten() {
    trial::assert_scenario_with(SCENARIO, 1..=3, |finished| {
        let forgotten = forgotten(&finished.history);
        if forgotten.is_empty() { Ok(()) } else { Err(format!("confirmed, and never picked up: {forgotten:?}")) }
    });
}

#[test]
fn an_order_that_has_expired_is_not_forgotten() {
    let scenario = concat!(env!("CARGO_MANIFEST_DIR"), "/tales/short-retention.toml");
    trial::assert_scenario_with(scenario, 1..=1, |finished| {
        let forgotten = forgotten(&finished.history);
        if forgotten.is_empty() { Ok(()) } else { Err(format!("{forgotten:?}")) }
    });
}

#[test]
fn the_invariants_hold_under_any_faults() {
    trial::assert_random(Profile::Nodes, 1..=2);
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 2,
        max_shrink_iters: 20,
        failure_persistence: None,
        rng_seed: proptest::test_runner::RngSeed::Fixed(1),
        ..ProptestConfig::default()
    })]

    /// A property test of one's own over random scenarios, which proptest makes smaller.
    #[test]
    fn no_order_is_forgotten_in_any_network(scenario in scenarios(Profile::Network)) {
        // Compaction may remove an order before it is read.
        prop_assume!(!scenario.to_toml().contains("compact"));
        let run = trial::Simulation::new(scenario.clone()).run(1);
        let finished = run.map_err(|failed| TestCaseError::fail(failed.to_string()))?;
        prop_assert!(forgotten(&finished.history).is_empty(), "{}", scenario.to_toml());
    }
}
