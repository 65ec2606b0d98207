//! Random workers: in a fifth of the scenarios a share group reads a topic, preferably one with transactions.

use std::time::Duration;

use evidence::Excuse;
use proptest::option::weighted;
use proptest::prelude::*;
use proptest::sample::select;

use super::exclusions::excluded;
use super::pace::{repeated, span};
use super::{Profile, knobs};
use crate::expect::Isolation;
use crate::fault::{Fault, FaultKind, NodeFault};
use crate::scenario::Scenario;
use crate::words::{Chance, Range, Selector};
use crate::workload::{ReadFrom, Worker};

#[derive(Clone, Debug)]
pub(super) struct Workers {
    workers: [Worker; 2],
    fault: Option<Fault>,
    settings: [(&'static str, i64); 4],
}

pub(super) fn workers(profile: Profile) -> BoxedStrategy<Option<Workers>> {
    if !matches!(profile, Profile::Standard | Profile::Long) {
        return Just(None).boxed();
    }
    let group = (
        weighted(0.3, Just(ReadFrom::Latest)),
        weighted(0.7, Just(Isolation::ReadCommitted)),
        weighted(0.6, select(&[17, 101][..])),
        weighted(0.3, (3..15_u64).prop_map(|seconds| Range::exactly(Duration::from_secs(seconds)))),
    );
    let kinds = [NodeFault::Crash, NodeFault::Pause].map(|kind| FaultKind::Node(kind(Selector::Worker(1))));
    let fault = weighted(0.7, repeated(select(kinds.to_vec()), (5_000, (200, 4_000))));
    let setting = |key, values: &'static [i64]| (Just(key), select(values));
    let settings = [
        setting("group.share.record.lock.duration.ms", &[300, 1_000, 3_000]),
        setting("group.share.delivery.count.limit", &[2, 3, 5]),
        setting("group.share.partition.max.record.locks", &[100, 2_000]),
        setting("share.coordinator.state.topic.segment.bytes", &[16 << 10, 1 << 20]),
    ];
    let drawn = (group, [worker(), worker()], fault, settings).prop_map(|(group, workers, fault, settings)| {
        let (from, isolation, poison_every, rewinds) = group;
        Workers {
            workers: workers.map(|one| Worker { from, isolation, poison_every, rewinds, ..one }),
            fault,
            settings,
        }
    });
    weighted(0.3, drawn).boxed()
}

pub(super) fn worker() -> impl Strategy<Value = Worker> {
    let chance = |percent| weighted(0.5, Just(Chance::percent(percent)));
    let pace = (weighted(0.6, select(&[1, 5, 40][..])), span(10, 150), any::<bool>(), 1..=2_u32);
    (pace, chance(10), chance(20), chance(5)).prop_map(
        |((takes, works, renews, count), oversleeps, releases, rejects)| Worker {
            group: "workers".into(),
            topic: String::new(),
            from: None,
            isolation: None,
            takes,
            works: Some(works),
            renews,
            oversleeps,
            releases,
            rejects,
            poison_every: None,
            rewinds: None,
            starts: None,
            lasts: None,
            count,
        },
    )
}

pub(super) fn add_to(scenario: &mut Scenario, workers: Option<Workers>) {
    let is_kept = |topic: &&String| !scenario.changes.iter().any(|one| one.loses_topic() && one.topic() == Some(topic));
    let transactional = scenario.jobs.iter().map(|job| &job.topic).chain(scenario.pipelines.iter().map(|one| &one.to));
    let topic = transactional.chain(scenario.topics.iter().map(|topic| &topic.name)).find(is_kept).cloned();
    let Some((Workers { workers, fault, settings }, topic)) = workers.zip(topic) else { return };
    if !excluded(Excuse::OldRelease, super::has_earlier_release(scenario)) {
        scenario.workers.extend(workers.map(|worker| Worker { topic: topic.clone(), ..worker }));
        scenario.faults.extend(fault);
        scenario.cluster.config.extend(knobs(&settings));
    }
}
