//! Scenarios that need no lucky seed: faults that wait for a condition, and further seeds for a missed goal.

use std::time::Duration;

use evidence::What;
use model::{Bug, Event};
use runner::Runner;
use scenarios::Spec;
use trial::{Finished, Options};

const CLUSTER: &str = r#"
title = "Broker 3 is down for a while"
teaches = "Other faults can wait for what follows."
topics = [{ name = "orders", partitions = 1 }]
producers = [{ topic = "orders", rate = "10/s", for = "8s" }]

[[faults]]
at = "2s"
crash = "broker 3"
for = "2s"
"#;

fn scenario(fault: &str) -> Spec {
    Spec::parse("triggers.toml", &format!("{CLUSTER}[[faults]]\nfor = '10ms'\n{fault}")).unwrap()
}

fn run(fault: &str) -> Finished {
    Runner::new(&scenario(fault)).run(1)
}

/// When the first such event of the workload happened.
fn first(finished: &Finished, is_meant: impl Fn(&Event) -> bool) -> Duration {
    let mut entries = finished.run.entries.iter().filter(|entry| finished.zero() < entry.time);
    let entry = entries.find(|entry| matches!(&entry.what, What::Witnessed(event) if is_meant(event)));
    entry.unwrap().time.since(finished.zero())
}

#[test]
fn a_fault_waits_for_a_state_and_then_for_its_delay() {
    let finished = run("after = 'orders/0 has 2 in sync'\ndelay = '300ms'\npause = 'broker 1'");
    let shrank =
        first(&finished, |event| matches!(event, Event::PartitionChanged { in_sync, .. } if in_sync.len() == 2));
    assert_eq!((finished.happened()[1].at - shrank).as_millis(), 300);
}

#[test]
fn a_state_that_holds_already_is_not_waited_for() {
    let finished = run("at = '1s'\nafter = 'orders/0 has 3 in sync'\npause = 'broker 1'");
    assert_eq!(finished.happened()[0].at.as_millis(), 1_000);
}

#[test]
fn a_fault_hits_the_node_that_has_the_event() {
    let finished = run("at = '1s'\nafter = 'log recovered'\nsame_node = true\npause = 'all brokers'");
    let [_, pause] = &finished.happened()[..] else { panic!("{:?}", finished.happened()) };
    assert_eq!((pause.at.as_secs(), pause.whom.join(", ").as_str()), (4, "broker 3"));
}

#[test]
fn a_fault_waits_for_a_coverage_point_and_a_saved_run_repeats_it() {
    let finished = run("at = '1s'\nafter = 'a connection was refused'\npause = 'broker 1'");
    assert_eq!(finished.happened()[1].at.as_secs(), 2);
    let mut saved = Vec::new();
    reports::save(&finished.scenario, &finished.run, &finished.history, &mut saved).unwrap();
    let (scenario, ..) = reports::load(&saved[..]).unwrap();
    assert_eq!(Runner::new(&scenario).run(1).run.digest, finished.run.digest);
}

#[test]
fn a_fault_that_is_never_triggered_fails_the_run_unless_it_is_optional() {
    let fault = "at = '1s'\nafter = 'log recovered'\nsame_node = true\npause = 'broker 1'";
    assert_eq!(run(fault).run.disappointments(), ["a fault never began; it waited for: log recovered"]);
    assert!(run(&format!("{fault}\noptional = true")).is_as_expected());
}

#[test]
fn further_seeds_run_until_one_reaches_the_goal_or_violates_an_invariant() {
    let goal = "[expect]\nreach = ['client returned']";
    let [missing, reaching] =
        ["broker 1", "producer 1"].map(|node| scenario(&format!("at = '1s'\npause = '{node}'\n{goal}")));
    let search = |faulty_seed| {
        let run = |seed| {
            let options = Options { plant: (seed == faulty_seed).then_some(Bug::AckWrongOffset), ..Options::default() };
            Runner::new(if seed < 7 { &missing } else { &reaching }).options(&options).run(seed)
        };
        let finished = trial::reach_goals(5, run, |_| {});
        (finished.run.seed, finished.is_as_expected())
    };
    assert_eq!([search(0), search(6)], [(7, true), (6, false)]);
}
