//! Same binary, scenario and seed: same digest, in any process and after any other runs. Another seed: another digest.

use std::collections::BTreeSet;
use std::process::Command;

use runner::Runner;
use scenarios::{Profile, ScenarioFile, Spec, catalogue};

/// The first scenario of each theme. `.ci/simulated` compares all.
fn one_of_each_theme() -> impl Iterator<Item = &'static ScenarioFile> {
    let mut themes = BTreeSet::new();
    catalogue().iter().filter(move |file| themes.insert(file.path.split('/').next()))
}

/// The digest that the binary prints for a scenario.
fn digest_elsewhere(name: &str, seed: u64) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_trial"))
        .args(["run", name, "--json", "--seed", &seed.to_string()])
        .output()
        .unwrap();
    let object: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    object["digest"].as_str().unwrap().to_owned()
}

#[test]
fn a_scenario_has_one_digest_in_two_processes() {
    for file in one_of_each_theme() {
        assert_eq!(digest_elsewhere(file.name(), 7), digest_elsewhere(file.name(), 7), "{}", file.path);
    }
}

#[test]
fn the_binary_itself_compares_event_by_event() {
    let output = Command::new(env!("CARGO_BIN_EXE_trial"))
        .args(["run", "leader-loses-power", "--twice", "--seed", "3"])
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(text.contains("the same digest in another process"), "{text}{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
fn fifty_runs_before_it_in_the_same_process_change_nothing() {
    let scenarios: Vec<_> = one_of_each_theme().map(|file| file.spec().unwrap()).collect();
    let digests =
        || -> Vec<String> { scenarios.iter().map(|scenario| Runner::new(scenario).run(5).run.digest).collect() };
    let before = digests();
    for seed in 100..150 {
        Runner::new(&Spec::random(seed, Profile::Standard)).run(seed);
    }
    assert_eq!(digests(), before);
}

#[test]
fn runs_beside_it_on_other_threads_change_nothing() {
    let scenario = catalogue()[0].spec().unwrap();
    let digests: BTreeSet<String> = std::thread::scope(|scope| {
        let one = || Runner::new(&scenario).run(5).run.digest;
        let threads: Vec<_> = (0..3).map(|_| scope.spawn(one)).collect();
        threads.into_iter().map(|thread| thread.join().unwrap()).collect()
    });
    assert_eq!(digests.len(), 1);
}

#[test]
fn another_seed_gives_another_digest() {
    let scenario = catalogue()[0].spec().unwrap();
    let digests: BTreeSet<String> = (1..=5).map(|seed| Runner::new(&scenario).run(seed).run.digest).collect();
    assert_eq!(digests.len(), 5);
}
