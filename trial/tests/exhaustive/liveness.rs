//! No needless waits: not for a replica whose records others have as well, nor for an idle follower's next fetch.

use std::time::Duration;

use evidence::Action;
use invariants::Outcome;
use runner::Runner;
use scenarios::{Reach, Spec, catalogue};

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

#[test]
fn producers_leave_a_controller_whose_metadata_disk_is_frozen() {
    let producer = |partition| format!("{{ topic = 'orders', partition = {partition}, acks = '1', rate = '10/s' }}");
    let text = format!(
        "title = 'The metadata disk of the active controller freezes'
        teaches = 'Its broker is fenced and cannot learn that, so it stops serving its other disk too.'
        cluster = {{ log_dirs = 2, duration = '50s' }}
        topics = [{{ name = 'orders', partitions = 6 }}]
        producers = [{}]
        faults = [{{ at = '3s', frozen_disk = {{ of = 'controller', log_dir = '1' }}, for = '45s' }}]",
        (0..6).map(producer).collect::<Vec<_>>().join(", ")
    );
    let finished = Runner::new(&Spec::parse("frozen.toml", &text).unwrap()).run(1);
    assert!(finished.is_as_expected(), "{:?}", finished.reasons());
    // With acks=1, the broker may lose what it acknowledges until its session has expired.
    let lost = finished.records().gone.len();
    assert!(lost < 120, "{lost} records are lost");
}

#[test]
fn followers_stay_in_sync_when_the_disk_of_their_leader_thaws() {
    let text = r#"
        title = "A leader's disk freezes for longer than replica.lag.time.max.ms, but not until it gives way"
        teaches = "The followers do not lag because the leader refuses their fetches."
        cluster = { controllers = 1, log_dirs = 2, config = { "replica.lag.time.max.ms" = 4000 } }
        topics = [{ name = "orders" }]
        producers = [{ topic = "orders", rate = "20/s", for = "20s" }]
        faults = [{ at = "2s", frozen_disk = { of = "leader of orders/0", log_dir = "of orders/0" }, for = "9s" }]
        expect = { reach = ["a log directory was stalled"] }
    "#;
    for seed in 1..=4 {
        let finished = Runner::new(&Spec::parse("thaw.toml", text).unwrap()).run(seed);
        assert!(finished.is_as_expected(), "seed {seed}: {:?}", finished.reasons());
        assert!(!finished.run.reached.contains(&Reach::InSyncSetShrank), "seed {seed}");
    }
}

#[test]
fn the_deletion_delay_of_a_topic_begins_when_its_disk_thaws() {
    let text = r#"
        title = "A topic is deleted while its disk is frozen"
        teaches = "Its files stay for file.delete.delay.ms after the freeze."
        cluster = { log_dirs = 2, duration = "70s" }
        topics = [{ name = "orders" }, { name = "drafts" }]
        producers = [{ topic = "orders", rate = "2/s" }]
        faults = [{ at = "3s", frozen_disk = { of = "broker 1", log_dir = "of drafts/0" }, for = "15s" }]
        changes = [{ at = "7s", delete_topic = "drafts" }]
    "#;
    let finished = Runner::new(&Spec::parse("deleted.toml", text).unwrap()).run(1);
    assert!(finished.is_as_expected(), "{:?}", finished.reasons());
}

#[test]
fn recovery_requests_an_unclean_election_only_for_an_empty_partition() {
    let wiped_with_writes_to = |topic| {
        let text = format!(
            "title = 'The only replica of a partition loses its disk'
            teaches = 'The controller cannot know whether it was empty, so it waits for an unclean election.'
            topics = [{{ name = 'orders' }},
                {{ name = 'drafts', partitions = 3, replicas = 1, min_insync_replicas = 1 }}]
            producers = [{{ topic = '{topic}', rate = '20/s', for = '5s' }}]
            faults = [{{ at = '2s', wiped_disk = {{ of = 'broker 3', atlas = 'off' }}, for = '1s' }}]"
        );
        Runner::new(&Spec::parse("wiped.toml", &text).unwrap()).run(1)
    };
    let empty = wiped_with_writes_to("orders");
    assert!(empty.is_as_expected(), "{:?}", empty.reasons());
    let reasons = wiped_with_writes_to("drafts").reasons();
    assert!(reasons.iter().any(|(_, reason)| reason.contains("its disk was replaced")), "{reasons:?}");
}

#[test]
fn a_member_that_commits_does_not_wait_for_a_coordinator_that_lost_power() {
    let text = r#"
        title = "A coordinator loses power while a JoinGroup is pending"
        teaches = "The connection stays open, so the member sends the request again when a commit fails."
        cluster = { duration = "25s" }
        topics = [{ name = "orders", partitions = 4 }]
        producers = [{ topic = "orders", rate = "20/s" }]
        groups = [{ name = "billing", protocol = "cooperative", commits = "after" }]
        consumers = [
            { group = "billing", topics = ["orders"] },
            { group = "billing", topics = ["orders"], sleeps = { at = "3900ms", for = "1500ms" } },
            { group = "billing", topics = ["orders"], starts = "4s" },
            { group = "billing", topics = ["orders"], starts = "7s" },
        ]
        faults = [{ at = "5s", power_loss = "coordinator of billing", for = "200ms" }]
    "#;
    let finished = Runner::new(&Spec::parse("pending.toml", text).unwrap()).run(1);
    assert!(finished.is_as_expected(), "{:?}", finished.reasons());
    assert!(!finished.history.operations.iter().any(|operation| matches!(operation.action, Action::Lost(_))));
}
