//! Random compression: in some runs producers compress their batches, and topics require another codec.

use proptest::collection::vec;
use proptest::option::{self, weighted};
use proptest::prelude::*;
use proptest::sample::select;
use proptest::strategy::BoxedStrategy;

use super::pace::span;
use super::{CHANGES_FROM, CHANGES_TO, configure_topic};
use crate::change::Change;
use crate::cluster::Topic;
use crate::scenario::Scenario;
use crate::workload::Codec;

const CODECS: &[Codec] = &[Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd];

/// What a topic may want.
const TYPES: &[&str] = &["gzip", "snappy", "lz4", "zstd", "uncompressed", "producer"];

/// Producers are no more.
const PRODUCERS_MAX: usize = 3;

#[derive(Clone, Debug, Default)]
pub(super) struct Compression {
    codecs: Vec<Option<Codec>>,
    change: Option<Change>,
}

pub(super) fn compression(topics: &[Topic]) -> BoxedStrategy<Compression> {
    let wish = (select(topics.to_vec()), select(TYPES), span(CHANGES_FROM, CHANGES_TO))
        .prop_map(|(topic, wish, at)| configure_topic(&topic.name, at, [("compression.type", wish)]));
    let compression = (vec(weighted(0.8, select(CODECS)), PRODUCERS_MAX), option::of(wish))
        .prop_map(|(codecs, change)| Compression { codecs, change });
    prop_oneof![5 => Just(Compression::default()), 1 => compression].boxed()
}

impl Compression {
    pub(super) fn add_to(self, scenario: &mut Scenario) {
        for (producer, codec) in scenario.producers.iter_mut().zip(self.codecs) {
            producer.compression = codec;
        }
        scenario.changes.extend(self.change);
    }
}
