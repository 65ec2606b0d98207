//! Nobody waits without need: not for a replica whose records others have as well, nor for an idle follower's next fetch.

use std::time::Duration;

use evidence::Action;
use invariants::Outcome;
use scenarios::{Scenario, catalogue};
use trial::Options;

#[test]
fn a_broker_that_never_comes_back_holds_nobody_up_when_all_fell_silent_together() {
    let file = catalogue().iter().find(|file| file.name() == "everybody-falls-silent").unwrap();
    let scenario = file.scenario().unwrap();
    for seed in 1..=6 {
        let run = trial::run(&scenario, seed, &Options::default()).run;
        let verdict = run.verdicts.iter().find(|verdict| verdict.promise == "the cluster converges after healing");
        let verdict = verdict.unwrap();
        assert_eq!(verdict.outcome, Outcome::Kept, "seed {seed}: {}", verdict.detail);
    }
}

#[test]
fn a_member_gets_its_offsets_without_waiting_for_the_fetches_of_idle_followers() {
    let text = r#"
        title = "A job reads from an idle cluster"
        teaches = "A coordinator confirms its leadership in one round trip."
        cluster = { duration = "3min", config = { "replica.fetch.wait.max.ms" = 5000 } }
        topics = [{ name = "orders" }]
        jobs = [{ topic = "orders", every = "30s", reads = "consumer" }]
    "#;
    let history = trial::run(&Scenario::parse("idle.toml", text).unwrap(), 1, &Options::default()).history;
    let (mut subscribed_at, mut waits) = (None, Vec::new());
    for operation in &history.operations {
        match operation.action {
            Action::Subscribe(_) => subscribed_at = operation.time,
            Action::Assigned(_) => waits.extend(subscribed_at.take().map(|at| operation.time.unwrap().since(at))),
            _ => {}
        }
    }
    // The first run also waits for the internal topic.
    assert!(3 <= waits.len() && waits[1..].iter().all(|wait| *wait < Duration::from_millis(500)), "{waits:?}");
}
