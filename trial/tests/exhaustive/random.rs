//! Random scenarios of each profile.

use scenarios::{Profile, Spec};
use trial::assert_random;

#[test]
fn invariants_hold_without_faults() {
    assert_random(Profile::Calm, 1..=5);
}

#[test]
fn invariants_hold_with_node_faults() {
    assert_random(Profile::Nodes, 1..=7);
}

#[test]
fn invariants_hold_with_network_faults() {
    assert_random(Profile::Network, 1..=7);
}

#[test]
fn invariants_hold_with_all_faults() {
    assert_random(Profile::Standard, 1..=6);
}

#[test]
fn every_random_scenario_is_a_scenario_file() {
    for profile in Profile::ALL {
        for seed in 0..1_200 {
            let scenario = Spec::random(seed, *profile);
            let text = scenario.to_toml();
            match Spec::parse("random.toml", &text) {
                Ok(read) => assert_eq!(read, scenario, "{text}"),
                Err(error) => panic!("{error}\n{text}"),
            }
        }
    }
}
