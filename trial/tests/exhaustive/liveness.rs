//! No needless waits: not for a replica whose records others have as well, nor for an idle follower's next fetch.

use std::time::Duration;

use evidence::Action;
use invariants::Outcome;
use runner::Runner;
use scenarios::{Spec, catalogue};

#[test]
fn a_broker_that_never_returns_does_not_block_recovery_from_a_full_outage() {
    let file = catalogue().iter().find(|file| file.name() == "everybody-falls-silent").unwrap();
    let scenario = file.spec().unwrap();
    for seed in 1..=6 {
        let run = Runner::new(&scenario).run(seed).run;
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
    let history = Runner::new(&Spec::parse("idle.toml", text).unwrap()).run(1).history;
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
