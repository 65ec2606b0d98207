//! Random streams groups: some of the groups of consumers and pipelines use the streams protocol instead of theirs.

use std::collections::BTreeSet;

use evidence::Excuse;
use proptest::bool::weighted;
use proptest::sample::select;

use super::exclusions::excluded;
use super::{Profile, knobs, sample};
use crate::change::{Change, ChangeKind};
use crate::check::first_mistake;
use crate::extended::ExtendedScenario;
use crate::streams::StreamsGroup;
use crate::workload::STATE_TOPIC;

pub(super) fn add_to(scenario: &mut ExtendedScenario, seed: u64, profile: Profile) {
    if !matches!(profile, Profile::Standard | Profile::Long) {
        return;
    }
    let drawn = (weighted(0.25), weighted(0.7), select(&[1, 2, 2][..]), select(&[0, 1, 1, 2][..]));
    let (is_used, stateful, threads, standby_replicas) = sample(seed, b"streams ", drawn);
    let of_consumers = scenario.consumers.iter().filter_map(|consumer| consumer.group.clone());
    let names: BTreeSet<String> = of_consumers.chain(scenario.pipelines.iter().map(|one| one.name.clone())).collect();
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
}

fn with_group(mut scenario: ExtendedScenario, group: StreamsGroup) -> ExtendedScenario {
    let (name, base) = (&group.name, &mut scenario.base);
    for consumer in base.consumers.iter_mut().filter(|one| one.group.as_ref() == Some(name)) {
        consumer.protocol = None;
    }
    base.pipelines.iter_mut().filter(|one| one.name == *name).for_each(|pipeline| pipeline.protocol = None);
    for settings in base.groups.iter_mut().filter(|one| one.name == *name) {
        (settings.protocol, settings.static_members) = Default::default();
    }
    // The lost disk may also have had the only replica of an internal topic.
    let accepts_loss = ChangeKind::ElectUnclean(STATE_TOPIC.into());
    if let Some(at) = base.changes.iter().find(|change| change.kind == accepts_loss).map(|change| change.at) {
        let topics = group.internal_topics(base).into_iter();
        base.changes.extend(topics.map(|topic| Change { at, kind: ChangeKind::ElectUnclean(topic) }));
    }
    scenario.streams_groups.push(group);
    scenario
}
