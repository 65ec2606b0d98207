//! Random jobs: in some scenarios transactions write to a compacted topic. Pipelines cannot: their output has no keys.

use evidence::Excuse;
use proptest::option::weighted;
use proptest::prelude::*;
use proptest::sample::select;

use super::Profile;
use super::exclusions::excluded;
use super::pace::span;
use crate::change::Change;
use crate::scenario::Scenario;
use crate::words::Chance;
use crate::workload::Job;

pub(super) fn job(profile: Profile) -> BoxedStrategy<Option<Job>> {
    if !matches!(profile, Profile::Standard | Profile::Long) {
        return Just(None).boxed();
    }
    let drawn =
        (span(200, 1_500), 1..=6_u32, select(&[None, Some(1)][..]), weighted(0.5, span(10, 900)), any::<bool>());
    let job = drawn.prop_map(|(every, transactions, transaction_version, works, new_names)| Job {
        topic: String::new(),
        every,
        transactions: Some(transactions),
        transaction_version,
        works,
        aborts: Some(Chance::percent(40)),
        reads: None,
        new_names,
    });
    weighted(0.4, job).boxed()
}

/// On the first topic, whether it is compacted or not.
pub(super) fn add_beside_operator(scenario: &mut Scenario, job: Option<Job>) {
    if let Some((job, topic)) = job.zip(scenario.topics.first())
        && !excluded(Excuse::OldRelease, super::has_earlier_release(scenario))
    {
        scenario.jobs.push(Job { topic: topic.name.clone(), ..job });
    }
}

pub(super) fn add_to(scenario: &mut Scenario, job: Option<Job>) {
    let changes = || scenario.changes.iter();
    let is_lost = |topic: &&str| changes().any(|change| change.loses_topic() && change.topic() == Some(topic));
    let mut compacted = changes().filter(|change| change.compacts_topic()).filter_map(Change::topic);
    let topic = compacted.find(|topic| !is_lost(topic)).map(str::to_owned);
    // Each run is a new producer, and a small budget refuses those.
    if let Some((job, topic)) = job.zip(topic)
        && !excluded(Excuse::OldRelease, super::has_earlier_release(scenario))
        && !excluded(Excuse::NoClientsPastLimits, super::has_small_budget(scenario))
    {
        scenario.jobs.push(Job { topic, ..job });
    }
}
