//! Bugs that are found without a power loss, a change of coordinator, rare paths or short intervals.

use std::collections::BTreeSet;

use model::Bug;
use scenarios::Spec;

use super::{find, is_sound};

const DURABLE: &str = "what counts as durable is synced";
const REBUILD: &str = "a coordinator's state equals its rebuild";
const REFUSALS: &str = "repeated refusals have a cause";
const LOOKUPS: &str = "lookups by time find the first record";
const COMPACTION: &str = "compaction acts in time";
const RETENTION: &str = "retention acts in time";

const CLASSIC: &str = include_str!("without_luck/classic.toml");
const COMPACTED: &str = include_str!("without_luck/compacted.toml");
const CONSUMER: &str = include_str!("without_luck/consumer.toml");
const EXPIRED: &str = include_str!("without_luck/expired.toml");
const FILES: &str = include_str!("without_luck/files.toml");
const HANDOVER: &str = include_str!("without_luck/handover.toml");
const OVERSIZED: &str = include_str!("without_luck/oversized.toml");
const SHARE: &str = include_str!("without_luck/share.toml");
const STREAMS: &str = include_str!("without_luck/streams.toml");
const TIERED: &str = include_str!("without_luck/tiered.toml");
const TRANSACTIONS: &str = include_str!("without_luck/transactions.toml");

/// A bug, a scenario, and the invariant that must fail.
const CASES: &[(&str, &str, &str)] = &[
    ("unsynced-directory", FILES, DURABLE),
    ("journal-reused-early", FILES, DURABLE),
    ("journal-counts-late-appends", FILES, DURABLE),
    ("journal-dropped-early", FILES, DURABLE),
    ("journal-name-unsynced", FILES, DURABLE),
    ("journal-marker-unsynced", FILES, DURABLE),
    ("swap-unsynced", FILES, DURABLE),
    ("log-start-unsynced", FILES, DURABLE),
    ("moved-log-not-synced", FILES, DURABLE),
    ("coordinator-stops-writing", CLASSIC, REBUILD),
    ("coordinator-stops-writing", SHARE, REBUILD),
    ("coordinator-stops-writing", TRANSACTIONS, REBUILD),
    ("coordinator-available-late", CLASSIC, REFUSALS),
    ("coordinator-available-late", CONSUMER, REFUSALS),
    ("coordinator-available-late", STREAMS, REFUSALS),
    ("coordinator-available-late", SHARE, REFUSALS),
    ("coordinator-available-late", TRANSACTIONS, REFUSALS),
    ("coordinator-ends-with-handover", HANDOVER, REFUSALS),
    ("short-heartbeat-fenced", CONSUMER, REFUSALS),
    ("time-lookup-skips-equal", CLASSIC, LOOKUPS),
    ("time-lookup-only-local", TIERED, LOOKUPS),
    ("compaction-asleep", COMPACTED, COMPACTION),
    ("log-compacted-once", COMPACTED, COMPACTION),
    ("retention-by-age-asleep", EXPIRED, RETENTION),
    ("retention-by-size-asleep", OVERSIZED, RETENTION),
];

pub(super) fn bugs() -> impl Iterator<Item = Bug> {
    CASES.iter().map(|(name, ..)| Bug::named(name).unwrap())
}

fn scenario(text: &str) -> Spec {
    Spec::parse("planted", text).unwrap()
}

#[test]
fn each_bug_is_found() {
    bugs().zip(CASES).for_each(|(bug, (_, text, invariant))| find(bug, &scenario(text), 1, &[invariant]));
}

#[test]
fn each_scenario_passes_without_a_bug() {
    let texts: BTreeSet<&str> = CASES.iter().map(|(_, text, _)| *text).collect();
    texts.into_iter().for_each(|text| is_sound(&scenario(text), 1..=1));
}

#[test]
fn too_few_brokers_for_the_offsets_topic_explain_refusals() {
    let text = CLASSIC.replace(r#""billing""#, r#""billing", for = "18s""#)
        + r#"cluster.config = { "offsets.topic.replication.factor" = 3 }"#;
    is_sound(&scenario(&text), 1..=1);
}
