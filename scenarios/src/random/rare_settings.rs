//! Random rare settings: in some runs nodes and a topic have settings that are rarely changed, at values that show
//! their effect. In some an operator also sends every describe request.

use proptest::option::weighted;
use proptest::prelude::*;
use proptest::sample::{select, subsequence};
use proptest::strategy::BoxedStrategy;

use super::pace::span;
use super::{CHANGES_FROM, CHANGES_TO, changes, configure_topic};
use crate::change::{Change, ChangeKind};
use crate::cluster::{ConfigValue, Topic};
use crate::scenario::Scenario;

/// Keys of every node's configuration.
const KEYS: &[(&str, &[i64])] = &[
    ("controlled.shutdown.max.wait.ms", &[0, 500]),
    ("default.replication.factor", &[1, 2]),
    ("group.initial.rebalance.delay.ms", &[0, 100, 3_000]),
    ("metadata.log.max.snapshot.interval.ms", &[200, 2_000]),
    ("metadata.max.retention.ms", &[500, 5_000]),
    ("num.partitions", &[3]),
    ("offsets.topic.num.partitions", &[1, 5]),
    ("offsets.topic.segment.bytes", &[1_024, 16_384]),
    ("replica.fetch.max.bytes", &[1_024, 20_000]),
    ("transaction.state.log.num.partitions", &[1, 5]),
    ("transaction.state.log.segment.bytes", &[1_024, 16_384]),
];

/// Settings of a topic.
const SETTINGS: &[(&str, &[&str])] = &[
    ("file.delete.delay.ms", &["0", "1000"]),
    ("flush.messages", &["1", "100"]),
    ("flush.ms", &["10", "1000"]),
    ("index.interval.bytes", &["0", "100", "100000"]),
    ("message.timestamp.type", &["LogAppendTime", "CreateTime"]),
    ("segment.index.bytes", &["4", "1000"]),
    ("segment.ms", &["100", "2000"]),
];

#[derive(Clone, Debug, Default)]
pub(super) struct RareSettings {
    keys: Vec<(&'static str, i64)>,
    settings: Vec<Change>,
    inspects: Option<Change>,
}

pub(super) fn rare_settings(topics: &[Topic]) -> BoxedStrategy<RareSettings> {
    let keys = subsequence(KEYS, 1..=3).prop_flat_map(|keys| {
        let valued = keys.into_iter().map(|(name, values)| (Just(name), select(values)));
        valued.collect::<Vec<_>>()
    });
    let setting = select(SETTINGS).prop_flat_map(|(name, values)| (Just(name), select(values)));
    let setting = (select(topics.to_vec()), setting, span(CHANGES_FROM, CHANGES_TO))
        .prop_map(|(topic, (name, value), at)| vec![configure_topic(&topic.name, at, [(name, value)])]);
    let keys = prop_oneof![3 => Just(Vec::new()), 1 => keys];
    let settings = prop_oneof![5 => Just(Vec::new()), 1 => setting];
    let inspects = (select(topics.to_vec()), span(CHANGES_FROM, CHANGES_TO))
        .prop_map(|(topic, at)| Change { at, kind: ChangeKind::Inspect(topic.name) });
    (keys, settings, weighted(0.1, inspects))
        .prop_map(|(keys, settings, inspects)| RareSettings { keys, settings, inspects })
        .boxed()
}

impl RareSettings {
    /// What the rest of the scenario says of a key stands.
    pub(super) fn add_to(self, scenario: &mut Scenario) {
        for (key, value) in self.keys {
            scenario.cluster.config.entry(key.to_owned()).or_insert(ConfigValue::Number(value));
        }
        changes::add_to(scenario, self.settings.into_iter().chain(self.inspects).collect());
    }
}
