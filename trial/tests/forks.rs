//! Forks: a run is the same up to its fork, differs after it, and replays.

use evidence::{Entry, What};
use runner::Runner;
use scenarios::Spec;
use trial::{Branch, Finished, Fork, StepFault};

fn scenario(name: &str) -> Spec {
    scenarios::catalogue().iter().find(|file| file.name() == name).unwrap().spec().unwrap()
}

fn run(name: &str, branch: &Branch) -> Finished {
    Runner::new(&scenario(name)).branch(branch).run(1)
}

fn fork(name: &str, forks: &[&str]) -> Finished {
    run(name, &Branch::of(forks.iter().map(|fork| fork.parse().unwrap()).collect()))
}

/// The number of events that two runs have in common.
fn common(one: &Finished, other: &Finished) -> u64 {
    one.run.entries.iter().zip(&other.run.entries).take_while(|(one, other)| one == other).count() as u64
}

fn first(finished: &Finished, is_it: impl Fn(&What) -> bool) -> Option<&Entry> {
    finished.run.entries.iter().find(|entry| is_it(&entry.what))
}

fn workload_start(finished: &Finished) -> u64 {
    finished.run.entries.iter().find(|entry| finished.zero() <= entry.time).unwrap().index
}

#[test]
fn each_kind_of_randomness_changes_only_what_follows_the_fork() {
    let original = fork("one-election", &[]);
    let event = workload_start(&original) + 5;
    let mut digests = vec![original.run.digest.clone()];
    for change in ["seed 1", "seed 2", "seed 1 for network", "seed 1 for disk", "seed 1 for scheduling"] {
        let text = format!("event {event}: {change}");
        let forked = fork("one-election", &[&text]);
        assert!(event < common(&original, &forked), "{text}");
        assert!(!digests.contains(&forked.run.digest), "{text}");
        assert_eq!(fork("one-election", &[&text]).run.digest, forked.run.digest);
        digests.push(forked.run.digest);
    }
}

#[test]
fn later_faults_can_be_dropped_and_added() {
    let is_crash = |what: &What| matches!(what, What::NodeCrashed);
    let original = fork("one-election", &[]);
    let crash = first(&original, is_crash).unwrap().index;
    let dropped = fork("one-election", &[&format!("event {}: no more faults", crash - 1)]);
    assert_eq!(common(&original, &dropped), crash);
    assert!(first(&dropped, |what| matches!(what, What::FaultBegan { .. })).is_none());

    let added = fork("one-election", &[&format!("event {}: power loss broker 2 for 1s", crash - 3)]);
    let lost = first(&added, |what| matches!(what, What::PowerLost)).unwrap();
    assert!(crash - 3 < common(&original, &added) && &*lost.node.0 == "broker 2");
    assert!(lost.time.since(original.run.entry(crash - 3).unwrap().time).as_millis() == 0);
}

#[test]
fn watching_a_run_does_not_change_it() {
    let mut branch = Branch::default();
    (branch.list_placements, branch.inspect_at) = (true, Some(u64::MAX));
    let watched = run("one-transaction", &branch);
    assert_eq!(watched.run.digest, fork("one-transaction", &[]).run.digest);
    assert!(!watched.branch.placements.forks.is_empty() && !watched.branch.states.is_empty());
}

#[test]
fn a_step_fault_hits_where_it_was_listed() {
    let mut branch = Branch::default();
    branch.list_placements = true;
    let placements = run("one-produce", &branch).branch.placements.forks;
    for kind in StepFault::ALL {
        let placed = placements.iter().find(|fork| matches!(fork, Fork::Step { fault, .. } if *fault == kind)).unwrap();
        let forked = run("one-produce", &Branch::of(vec![placed.clone()]));
        assert_eq!(forked.branch.errors, [""; 0]);
        let is_traced = |what: &What| matches!(what, What::FaultBegan { text, .. } if text.starts_with(kind.name()));
        assert!(first(&forked, is_traced).is_some() && forked.is_as_expected(), "{placed}");
    }
}

#[test]
fn a_fork_that_cannot_take_effect_is_reported() {
    for (text, why) in [
        ("event 99999999: seed 1", "no such event"),
        ("step 99999999: crash", "no such step"),
        ("event 0: crash broker 1", "start and the end of the workload"),
    ] {
        assert!(fork("one-produce", &[text]).branch.errors[0].contains(why), "{text}");
    }
}
