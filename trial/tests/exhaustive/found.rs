//! Random scenarios that found a bug, and are too timing-dependent for the catalogue. Each pins its seed.

use runner::Runner;
use scenarios::Spec;

#[track_caller]
fn assert_passes(text: &str) {
    let scenario = Spec::parse("found.toml", text).unwrap();
    let finished = Runner::new(&scenario).run(scenario.seed.unwrap());
    assert!(finished.is_as_expected(), "{:?}", finished.reasons());
}

#[test]
fn a_controller_whose_shutdown_waits_for_a_frozen_disk_no_longer_leads() {
    assert_passes(include_str!("found/elected-during-shutdown.toml"));
}

#[test]
fn a_lookup_by_time_finds_an_uploaded_batch_that_a_repair_has_emptied() {
    assert_passes(include_str!("found/lookup-after-a-repair.toml"));
}

#[test]
fn recovery_elects_a_leader_for_a_new_partition_on_a_wiped_empty_directory() {
    assert_passes(include_str!("found/new-partition-on-a-wiped-directory.toml"));
}
