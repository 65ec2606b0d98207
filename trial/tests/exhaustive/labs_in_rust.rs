//! Labs 5 to 7: the reference solutions pass, and the starters and the wrong solutions fail where they should.
#![allow(unreachable_pub, reason = "a solution is a crate of its own for a student")]

use std::ops::Range;

use trial::lab::{Broker, BrokerId, Failure, File, Lab, Log, Record, Replica};

#[path = "../../../scenarios/labs/05-log"]
mod log {
    #[path = "solutions/reference.rs"]
    pub mod reference;
    #[path = "starters/rust/src/lib.rs"]
    pub mod starter;
    #[path = "solutions/wrong.rs"]
    pub mod wrong;
}

#[path = "../../../scenarios/labs/06-follower"]
mod follower {
    #[path = "solutions/reference.rs"]
    pub mod reference;
    #[path = "starters/rust/src/lib.rs"]
    pub mod starter;
    #[path = "solutions/wrong.rs"]
    pub mod wrong;
}

#[path = "../../../scenarios/labs/07-failover"]
mod failover {
    #[path = "solutions/reference.rs"]
    pub mod reference;
    #[path = "starters/rust/src/lib.rs"]
    pub mod starter;
    #[path = "solutions/wrong.rs"]
    pub mod wrong;
}

/// Those of a student's grading.
const GRADED: Range<u64> = 1..51;

/// For the stages that a solution should pass. `.ci/nightly` asks for more.
fn passing_seeds() -> Range<u64> {
    1..1 + std::env::var("TRIAL_SEEDS").map_or(10, |count| count.parse().unwrap())
}

fn first_failure(lab: &Lab, stage: &str, mut seeds: Range<u64>) -> Option<Failure> {
    seeds.find_map(|seed| lab.grade(stage, seed).err())
}

fn assert_passes(lab: &Lab, stages: &[&str]) {
    for stage in stages {
        if let Some(Failure { seed, sentence, run, .. }) = first_failure(lab, stage, passing_seeds()) {
            panic!("stage {stage}, seed {seed}: {sentence}\n{}", run.join("\n"));
        }
    }
}

/// It passes the earlier stages, and fails this one with a short run.
#[track_caller]
fn assert_fails(lab: Lab, stage: &str, expected: &str) {
    let index = lab.stages().iter().position(|name| *name == stage).unwrap();
    assert_passes(&lab, &lab.stages()[..index]);
    let Failure { sentence, run, page, .. } = first_failure(&lab, stage, GRADED).expect("a false pass");
    assert!(sentence.contains(expected), "{sentence}\n{}", run.join("\n"));
    assert!(run.iter().filter(|line| line.contains("the producer sends") || line.contains("is called")).count() <= 6);
    assert!(page.contains("class=\"stage\""));
}

#[test]
fn the_reference_solutions_pass_the_stages_of_their_labs() {
    for (folder, lab) in [
        ("05-log", Lab::log::<log::reference::FileLog>()),
        ("06-follower", Lab::follower::<follower::reference::MyReplica>()),
        ("07-failover", Lab::failover::<failover::reference::MyReplica>()),
    ] {
        let path = format!("{}/../scenarios/labs/{folder}/lab.toml", env!("CARGO_MANIFEST_DIR"));
        let file: toml::Table = std::fs::read_to_string(path).unwrap().parse().unwrap();
        let stages = file["stages"].as_array().unwrap();
        assert!(stages.iter().map(|stage| stage["name"].as_str().unwrap()).eq(lab.stages().iter().copied()));
        assert!(stages.iter().all(|stage| stage["seeds"].as_integer() == Some(GRADED.count() as i64)));
        assert_passes(&lab, lab.stages());
    }
}

#[test]
fn each_starter_fails_its_first_stage() {
    assert_fails(Lab::log::<log::starter::FileLog>(), "append", "append(A) returned without writing to the file");
    assert_fails(Lab::follower::<follower::starter::MyReplica>(), "copy", "broker 2 has nothing at offset 0");
    assert_fails(Lab::failover::<failover::starter::MyReplica>(), "handover", "has nothing at offset 0");
}

#[test]
fn wrong_logs_fail() {
    use log::wrong::*;
    assert_fails(Lab::log::<Wrong<NO_RECOVERY>>(), "restart", "returns None, but record A was acknowledged");
    assert_fails(Lab::log::<Wrong<DROPS_LONGEST_RECORD>>(), "restart", "returns None");
    assert_fails(Lab::log::<Wrong<DROPS_ZEROS>>(), "restart", "returns None");
    assert_fails(Lab::log::<Wrong<NO_SYNC>>(), "sync", "was acknowledged");
    assert_fails(Lab::log::<Wrong<NO_CHECKSUM>>(), "torn", "bytes that are not a record");
    assert_fails(Lab::log::<Wrong<ACCEPTS_ZEROS>>(), "torn", "returns 0 bytes");
    assert_fails(Lab::log::<Wrong<KEEPS_TORN_RECORD>>(), "torn", "was acknowledged");
    assert_fails(Lab::log::<Wrong<REWRITES_IN_OPEN>>(), "torn", "returns None");
    assert_fails(Lab::log::<Wrong<EXPECTS_WHOLE_HEADER>>(), "torn", "half a header");
    assert_fails(Lab::log::<Wrong<SKIPS_LAST_BYTE>>(), "all-faults", "bytes that are not a record");
    assert_fails(Lab::log::<Wrong<NO_SYNC_IN_OPEN>>(), "all-faults", "was read");
}

#[test]
fn wrong_followers_fail() {
    use follower::wrong::*;
    assert_fails(Lab::follower::<Wrong<ACKNOWLEDGES_AT_ONCE>>(), "commit", "acknowledges A, which the in-sync");
    assert_fails(Lab::follower::<Wrong<FASTEST_FOLLOWER>>(), "network", "does not have");
    assert_fails(Lab::follower::<Wrong<COUNTS_WHAT_IT_SENT>>(), "commit", "does not have");
    assert_fails(Lab::follower::<Wrong<APPENDS_EVERY_RESPONSE>>(), "network", "but its offset is");
    assert_fails(Lab::follower::<Wrong<HIGH_WATERMARK_GOES_BACK>>(), "network", "must never go back");
    assert_fails(Lab::follower::<Wrong<COMMITS_AT_START>>(), "all-faults", "below its high watermark");
    assert_fails(Lab::follower::<Wrong<FORGETS_ITS_OFFSET>>(), "all-faults", "but its offset is");
}

#[test]
fn wrong_failovers_fail() {
    use failover::wrong::*;
    assert_fails(Lab::failover::<Wrong<TRUNCATES_TO_HIGH_WATERMARK>>(), "handover", "removes the committed record");
    assert_fails(Lab::failover::<Wrong<WAITS_FOR_ALL>>(), "failover", "the high watermark of broker");
    assert_fails(Lab::failover::<Wrong<COMPARES_LENGTHS>>(), "truncation", "does not have");
    assert_fails(Lab::failover::<Wrong<COUNTS_DIVERGED_FETCH>>(), "truncation", "does not have");
    assert_fails(Lab::failover::<Wrong<OBEYS_OLD_RESPONSE>>(), "all-faults", "removes the committed record");
    assert_fails(Lab::failover::<Wrong<KEEPS_FETCH_OFFSETS>>(), "all-faults", "does not have");
    assert_fails(Lab::failover::<Wrong<SERVES_OLD_FETCH>>(), "all-faults", "does not have");
    assert_fails(Lab::failover::<Wrong<ACCEPTS_OLD_RESPONSE>>(), "all-faults", "removes the committed record");
    assert_fails(Lab::failover::<Wrong<NO_CHECKS>>(), "all-faults", "removes the committed record");
}

/// It does nothing, or panics when it gets a record.
struct Idle<const PANICS: bool>;

impl<const PANICS: bool> Log for Idle<PANICS> {
    async fn open(_: File) -> Self {
        Idle
    }

    async fn append(&mut self, _: &[u8]) -> usize {
        assert!(!PANICS, "a mistake");
        0
    }

    fn read(&self, _: usize) -> Option<Vec<u8>> {
        None
    }
}

impl<const PANICS: bool> Replica for Idle<PANICS> {
    type Message = ();

    fn start(_: &mut Broker<()>) -> Self {
        Idle
    }

    fn on_produce(&mut self, _: &mut Broker<()>, _: Record) {
        assert!(!PANICS, "a mistake");
    }

    fn on_tick(&mut self, _: &mut Broker<()>) {}

    fn on_message(&mut self, _: &mut Broker<()>, _: BrokerId, (): ()) {}
}

#[test]
fn a_solution_that_does_nothing_passes_no_stage() {
    for lab in [Lab::log::<Idle<false>>(), Lab::follower::<Idle<false>>(), Lab::failover::<Idle<false>>()] {
        for stage in lab.stages() {
            assert!(lab.grade(stage, 1).is_err(), "{stage}");
        }
    }
}

#[test]
fn a_panic_is_reported_with_its_place() {
    assert_fails(Lab::log::<Idle<true>>(), "append", "the code panicked at trial/tests/exhaustive/labs_in_rust.rs");
    assert_fails(Lab::follower::<Idle<true>>(), "copy", "a mistake");
}
