//! Random tiered storage: topics keep little on their brokers, and the object store has troubles.

use std::time::Duration;

use evidence::Excuse;
use proptest::bool::weighted;
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;

use super::exclusions::excluded;
use super::retention::CONFIGURED_AT;
use super::{Profile, configure_topic, knobs, sample};
use crate::change::{Change, ChangeKind};
use crate::check::first_mistake;
use crate::cluster::ConfigValue;
use crate::fault::{FaultAction, FaultKind, FaultSpec, NodeFault, StoreFault, Trigger, When};
use crate::spec::Spec;
use crate::words::{Range, Selector, Span};

const ENABLE: &str = "remote.storage.enable";

const LOCAL_RETENTION: &[(&str, &str)] =
    &[("local.retention.bytes", "1"), ("local.retention.bytes", "2048"), ("local.retention.ms", "100")];

/// The default: uploaded records stay on the disks too, where faults can damage them.
const BOTH_TIERS: &[(&str, &str)] = &[("local.retention.bytes", "-2")];

const POINTS: &[&str] = &[
    "an upload was about to be committed",
    "uploaded segments were deleted from a disk",
    "retention deleted records of a tiered partition",
    "a follower adopted the producer state of a tiered partition",
];

pub(super) fn add_to(scenario: &mut Spec, seed: u64, profile: Profile) {
    // Tiered topics cannot be compacted, and a change of the cleanup policy is refused.
    let is_compacted = |name: &str| {
        scenario.changes.iter().any(|change| change.topic() == Some(name) && change.compacts_topic())
            || scenario.cluster.config.contains_key("log.cleanup.policy")
    };
    let topics: Vec<String> =
        scenario.topics.iter().map(|one| one.name.clone()).filter(|one| !is_compacted(one)).collect();
    if !matches!(profile, Profile::Standard | Profile::Long | Profile::Disk)
        || !sample(seed, b"tiered  ", weighted(0.2))
        || topics.is_empty()
        || excluded(Excuse::OldRelease, super::has_earlier_release(scenario))
    {
        return;
    }
    let length = scenario.length().as_millis().max(1) as u64;
    let mut tiered = scenario.clone();
    let config = &mut tiered.cluster.config;
    config.insert("remote.log.storage.system.enable".into(), ConfigValue::Bool(true));
    let segment_bytes = sample(seed, b"segments", select(&[1_024, 4_096, 16_384][..]));
    config.entry("log.segment.bytes".into()).or_insert(ConfigValue::Number(segment_bytes));
    let local = if sample(seed, b"both    ", weighted(0.2)) { BOTH_TIERS } else { LOCAL_RETENTION };
    for (topic, label) in topics.iter().zip(0_u64..) {
        let mut changes = sample(seed, &label.to_le_bytes().map(|byte| byte ^ b't'), changes(topic, local, length));
        if scenario.changes.iter().any(|change| change.topic() == Some(topic) && change.loses_topic()) {
            changes.truncate(1);
            changes[0].at = Range::exactly(CONFIGURED_AT);
        }
        tiered.changes.extend(changes);
    }
    let mut limited = tiered.clone();
    if let Some(bytes) = sample(seed, b"total   ", option::weighted(0.3, select(&[8_192, 32_768][..]))) {
        limited.cluster.config.extend(knobs(&[("log.retention.bytes", bytes)]));
    }
    let faults = sample(seed, b"store   ", (vec(trouble(length), 0..=3), option::of(stop(length))));
    let with_faults = |mut scenario: Spec, stop: Option<FaultSpec>| {
        scenario.set_faults(scenario.all_faults().into_iter().chain(faults.0.clone()).chain(stop));
        scenario
    };
    let candidates = [(&limited, faults.1.clone()), (&limited, None), (&tiered, faults.1.clone()), (&tiered, None)];
    let mut candidates = candidates.into_iter().map(|(scenario, stop)| with_faults(scenario.clone(), stop));
    if let Some(valid) = candidates.find(|candidate| first_mistake(candidate).is_none()) {
        *scenario = valid;
    }
}

/// Mostly a topic is tiered from the start. Some are tiered later, or stop copying, or delete their remote records.
fn changes(topic: &str, local: &'static [(&str, &str)], length: u64) -> impl Strategy<Value = Vec<Change>> {
    let first = prop_oneof![3 => Just(CONFIGURED_AT.as_millis() as u64), 1 => 0..length];
    (first, select(local), 0..length, 0..20_u8, prop_oneof![1..100_u64, 100..5_000_u64]).prop_map(
        move |(first, local, after, kind, pause)| {
            let enable = |at| configure_topic(topic, millis(at), [(ENABLE, "true"), local]);
            let at = (first + 1_000 + after / 2).min(length);
            let disable =
                || configure_topic(topic, millis(at), [(ENABLE, "false"), ("remote.log.delete.on.disable", "true")]);
            let later = match kind {
                0 => vec![disable()],
                1 => vec![disable(), enable((at + pause).min(length))],
                2 => vec![configure_topic(topic, millis(at), [("remote.log.copy.disable", "true"), (local.0, "-2")])],
                3 | 4 => vec![Change { at: millis(at), kind: ChangeKind::DeleteRecords(topic.into()) }],
                _ => Vec::new(),
            };
            std::iter::once(enable(first)).chain(later).collect()
        },
    )
}

const MISTAKES: &[StoreFault] =
    &[StoreFault::Unmounted, StoreFault::Swapped, StoreFault::Unshared, StoreFault::Emptied, StoreFault::Cloned];

fn trouble(length: u64) -> impl Strategy<Value = FaultSpec> {
    let span = |milliseconds| Span(Duration::from_millis(milliseconds));
    let kind = prop_oneof![
        3 => select(&[StoreFault::Down, StoreFault::Hangs, StoreFault::CorruptReads, StoreFault::DeniesDeletions][..]),
        2 => Just(StoreFault::Flaky),
        8 => select(MISTAKES),
        1 => (50..3_000_u64).prop_map(move |by| StoreFault::Slow(span(by))),
        2 => (500..8_000_u64).prop_map(move |by| StoreFault::LateWrites(span(by))),
    ];
    (kind, 0..length, 500..12_000_u64).prop_map(|(kind, at, lasts)| FaultSpec {
        lasts: Some(millis(lasts)),
        ..FaultSpec::new(When::At(millis(at)), FaultAction::ObjectStore(kind))
    })
}

/// Stops the first leader that is between two steps.
fn stop(length: u64) -> impl Strategy<Value = FaultSpec> {
    let kinds: &[fn(Selector) -> NodeFault] = &[NodeFault::Crash, NodeFault::PowerLoss, NodeFault::Pause];
    (select(POINTS), select(kinds), 0..length, 0..10_u64, 100..6_000_u64).prop_map(|(point, stop, at, delay, lasts)| {
        let kind = FaultAction::Base(FaultKind::Node(stop(Selector::AllBrokers)));
        let trigger = point.parse().ok().map(|after| Trigger {
            delay: Some(millis(delay)),
            same_node: true,
            optional: true,
            ..Trigger::new(after)
        });
        FaultSpec { trigger, lasts: Some(millis(lasts)), ..FaultSpec::new(When::At(millis(at)), kind) }
    })
}

fn millis(milliseconds: u64) -> Range {
    Range::exactly(Duration::from_millis(milliseconds))
}
