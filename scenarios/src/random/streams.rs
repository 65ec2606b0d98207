//! Random streams groups: some of the groups of consumers and pipelines use the streams protocol instead of theirs.

use std::time::Duration;

use evidence::Excuse;
use model::sorted::SortedSet;
use proptest::bool::weighted;
use proptest::option;
use proptest::sample::select;

use super::exclusions::excluded;
use super::pace::once;
use super::{Profile, knobs, sample};
use crate::change::{Change, ChangeKind};
use crate::check::first_mistake;
use crate::fault::{Clients, Cut, Direction, FaultKind, NetworkFault};
use crate::spec::Spec;
use crate::streams::StreamsGroup;
use crate::words::{Range, Selector};
use crate::workload::{Consumer, STATE_TOPIC};

pub(super) fn add_to(scenario: &mut Spec, seed: u64, profile: Profile) {
    if !matches!(profile, Profile::Standard | Profile::Long) {
        return;
    }
    let drawn = (weighted(0.25), weighted(0.7), select(&[1, 2, 2][..]), select(&[0, 1, 1, 2][..]));
    let (is_used, stateful, threads, standby_replicas) = sample(seed, b"streams ", drawn);
    let of_consumers = scenario.consumers.iter().filter_map(|consumer| consumer.group.clone());
    let names: SortedSet<String> = of_consumers.chain(scenario.pipelines.iter().map(|one| one.name.clone())).collect();
    if !is_used || names.is_empty() || excluded(Excuse::OldRelease, super::has_earlier_release(scenario)) {
        return;
    }
    for name in names {
        // The scenario's changes may allow only a stateless group, or none.
        let mut candidates = [stateful, false]
            .into_iter()
            .map(|stateful| with_group(scenario.clone(), StreamsGroup { name: name.clone(), stateful, threads }));
        if let Some(valid) = candidates.find(|candidate| first_mistake(candidate).is_none()) {
            *scenario = valid;
            scenario.cluster.config.extend(knobs(&[("group.streams.num.standby.replicas", standby_replicas)]));
        }
    }
    let drawn = (option::weighted(0.5, (1..=3_u32, 40..95_u32)), weighted(0.3));
    let (visit, loses_response) = sample(seed, b"visitors", drawn);
    let is_valid = |candidate: &Spec| first_mistake(candidate).is_none();
    if let Some(valid) = visit.and_then(|(count, percent)| with_visitors(scenario, count, percent)).filter(is_valid) {
        *scenario = valid;
    }
    if let Some(valid) = loses_response.then(|| with_lost_response(scenario)).flatten().filter(is_valid) {
        *scenario = valid;
    }
}

fn first_member(scenario: &Spec) -> Option<&Consumer> {
    let is_member =
        |one: &&Consumer| scenario.streams_groups.iter().any(|group| one.group.as_ref() == Some(&group.name));
    scenario.consumers.iter().find(is_member)
}

/// Slow members join a group of consumers, and leave at `percent` of the run. So tasks move between processes and
/// threads.
fn with_visitors(scenario: &Spec, count: u32, percent: u32) -> Option<Spec> {
    let (second, at) =
        (Duration::from_secs(1), Duration::from_secs(scenario.length().as_secs() * u64::from(percent) / 100));
    let mut visited = scenario.clone();
    visited.base.consumers.push(Consumer {
        starts: Some(Range::exactly(second)),
        lasts: Some(Range::exactly(at.checked_sub(second)?)),
        works: Some(Range::exactly(second)),
        sleeps: None,
        count,
        ..first_member(scenario)?.clone()
    });
    Some(visited)
}

/// A member misses the response that has its new tasks, without losing its session. Any later rebalance would send
/// them again, so this happens in a group of its own, after most other faults.
fn with_lost_response(scenario: &Spec) -> Option<Spec> {
    const NAME: &str = "tally";
    let at = scenario.length().checked_sub(Duration::from_secs(4))?;
    let stays = Consumer {
        group: Some(NAME.into()),
        count: 1,
        starts: None,
        lasts: None,
        works: None,
        sleeps: None,
        ..first_member(scenario)?.clone()
    };
    let leaves = Consumer { lasts: Some(Range::exactly(at)), ..stays.clone() };
    let (split, from) = (Selector::Consumer(scenario.consumers.len() as u32 + 1), Some(Selector::AllBrokers));
    let cut = Cut { split, from, direction: Direction::In, clients: Clients::ReachBoth };
    let mut changed = scenario.clone();
    changed.base.consumers.extend([stays, leaves]);
    changed.base.faults.push(once(FaultKind::Network(NetworkFault::Partition(cut)), at, Duration::from_secs(3)));
    changed.cluster.config.extend(knobs(&[("group.streams.session.timeout.ms", 10_000)]));
    changed.streams_groups.push(StreamsGroup { name: NAME.into(), stateful: false, threads: 1 });
    Some(changed)
}

fn with_group(mut scenario: Spec, group: StreamsGroup) -> Spec {
    let loses_any_disk = scenario.all_faults().iter().any(|fault| fault.spare_quorum);
    let near_end = loses_any_disk.then(|| Range::exactly(scenario.length() * 9 / 10));
    let (name, base) = (&group.name, &mut scenario.base);
    for consumer in base.consumers.iter_mut().filter(|one| one.group.as_ref() == Some(name)) {
        consumer.protocol = None;
    }
    base.pipelines.iter_mut().filter(|one| one.name == *name).for_each(|pipeline| pipeline.protocol = None);
    for settings in base.groups.iter_mut().filter(|one| one.name == *name) {
        (settings.protocol, settings.static_members) = Default::default();
    }
    // A lost disk may have had the only replica of an internal topic, which stays offline until the loss is accepted.
    let accepts_loss = ChangeKind::ElectUnclean(STATE_TOPIC.into());
    if let Some(at) =
        base.changes.iter().find(|change| change.kind == accepts_loss).map(|change| change.at).or(near_end)
    {
        let topics = group.internal_topics(base).into_iter();
        base.changes.extend(topics.map(|topic| Change { at, kind: ChangeKind::ElectUnclean(topic) }));
    }
    scenario.streams_groups.push(group);
    scenario
}
