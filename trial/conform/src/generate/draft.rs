//! A program while it is generated. What it believes to exist only makes valid requests likely: it may be wrong.

use std::ops::RangeInclusive;

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use serde_json::{Value, json};

use super::{Options, mutate};
use crate::program::{Program, Step, scope};
use crate::wire::{overlap, schema};

pub(super) const TOPICS: usize = 3;
/// With a third member, Kafka would choose the next leader of a classic group by chance.
pub(super) const MEMBERS: usize = 2;
pub(super) const PRODUCERS: usize = 2;
/// No program takes so long.
pub(super) const LONG_TIMEOUT_MS: i32 = 120_000;

pub(super) struct Draft<'a> {
    pub(super) options: &'a Options,
    rng: ChaCha8Rng,
    steps: Vec<Step>,
    pub(super) mutation_percent: u32,
    /// Whether producers and members use the newest versions, as the Java client does.
    prefers_newest: bool,
    /// The partition count of each topic; 0 if it does not exist.
    pub(super) partitions: [i32; TOPICS],
    /// About how many offsets the fullest partition has.
    pub(super) offsets: i64,
    pub(super) producers: [Producer; PRODUCERS],
    pub(super) members: [Member; MEMBERS],
    pub(super) has_fetch_session: bool,
    /// Of its streams group.
    pub(super) topology: Value,
}

#[derive(Clone, Copy, Default)]
pub(super) struct Producer {
    pub(super) has_id: bool,
    /// Which transactional id it uses. Two producers with the same one fence each other.
    pub(super) transactional_id: usize,
    /// Transaction version 2 (KIP-890): partitions are added implicitly, and each transaction has its own epoch.
    pub(super) uses_version_2: bool,
    pub(super) has_committed_last: bool,
}

#[derive(Clone, Copy, Default)]
pub(super) struct Member {
    pub(super) protocol: Option<GroupProtocol>,
    pub(super) is_static: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum GroupProtocol {
    Classic,
    Consumer,
    Streams,
}

impl<'a> Draft<'a> {
    pub(super) fn new(options: &'a Options, seed: u64) -> Draft<'a> {
        let mut draft = Draft {
            options,
            rng: ChaCha8Rng::seed_from_u64(seed),
            steps: Vec::new(),
            mutation_percent: 0,
            prefers_newest: false,
            partitions: [0; TOPICS],
            offsets: 0,
            producers: Default::default(),
            members: Default::default(),
            has_fetch_session: false,
            topology: Value::Null,
        };
        draft.prefers_newest = draft.chance(30);
        for index in 0..PRODUCERS {
            draft.producers[index].transactional_id = if draft.chance(60) { index } else { 0 };
            draft.producers[index].uses_version_2 = draft.chance(50);
        }
        for index in 0..MEMBERS {
            draft.members[index].is_static = draft.chance(25);
        }
        draft
    }

    pub(super) fn reseed(&mut self, seed: u64) {
        self.rng = ChaCha8Rng::seed_from_u64(seed);
    }

    /// Puts a few requests out of order, repeats some, and leaves some out.
    pub(super) fn finish(mut self) -> Program {
        for _ in 0..self.pick(&[0, 0, 0, 1, 2]) {
            let at = 1 + self.below(self.steps.len());
            let is_free = |steps: &[Step]| steps.iter().all(|step| !step.is_pipelined);
            if self.steps.get(at - 1..at + 2).is_some_and(is_free) {
                match self.below(3) {
                    0 => self.steps.swap(at, at + 1),
                    1 => self.steps.insert(at, self.steps[at].clone()),
                    _ => _ = self.steps.remove(at),
                }
            }
        }
        if let Some(last) = self.steps.last_mut() {
            last.is_pipelined = false;
        }
        Program { steps: self.steps }
    }

    pub(super) fn below(&mut self, count: usize) -> usize {
        (self.rng.next_u64() % count.max(1) as u64) as usize
    }

    pub(super) fn chance(&mut self, percent: u32) -> bool {
        self.rng.next_u32() % 100 < percent
    }

    pub(super) fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())].clone()
    }

    pub(super) fn weighted<T: Clone>(&mut self, choices: &[(u32, T)]) -> T {
        let mut rest = self.below(choices.iter().map(|(weight, _)| *weight as usize).sum()) as i64;
        let found = choices.iter().position(|(weight, _)| {
            rest -= i64::from(*weight);
            rest < 0
        });
        choices[found.unwrap_or(0)].1.clone()
    }

    /// `usual`, but sometimes one of `rare`.
    pub(super) fn mostly(&mut self, usual: impl Into<Value>, rare: &[Value]) -> Value {
        if self.chance(12) { self.pick(rare) } else { usual.into() }
    }

    /// One to `count_max` values, mostly one.
    pub(super) fn some(&mut self, count_max: usize, mut make: impl FnMut(&mut Self) -> Value) -> Vec<Value> {
        let count = if self.chance(60) { 1 } else { 1 + self.below(count_max) };
        (0..count).map(|_| make(self)).collect()
    }

    /// Mostly one that exists.
    pub(super) fn topic(&mut self) -> usize {
        let existing: Vec<usize> = (0..TOPICS).filter(|topic| self.partitions[*topic] > 0).collect();
        match existing[..] {
            [first, ..] if self.chance(50) => first,
            [_, ..] if self.chance(90) => self.pick(&existing),
            _ => self.below(TOPICS),
        }
    }

    /// Mostly one that exists, and often the first.
    pub(super) fn partition(&mut self, topic: usize) -> i32 {
        let count = self.partitions[topic];
        match self.below(40) {
            0 => count,
            1..20 => 0,
            _ => self.below(count as usize) as i32,
        }
    }

    /// One or two topics with some of their partitions, seldom the same twice. Each has its id and its name under all
    /// keys that APIs use for it, and its partitions under `key`.
    pub(super) fn topics_with(&mut self, key: &str, mut partition: impl FnMut(&mut Self, i32) -> Value) -> Vec<Value> {
        let mut topics = vec![self.topic()];
        let second = self.topic();
        if self.chance(30) && topics[0] != second {
            topics.push(second);
        }
        let with_partitions = |topic: usize| {
            let mut indexes = vec![self.partition(topic)];
            let second = self.partition(topic);
            if self.chance(40) && indexes[0] != second {
                indexes.push(second);
            }
            let mut value = named_topic(topic);
            value[key] = indexes.into_iter().map(|index| partition(self, index)).collect();
            value
        };
        topics.into_iter().map(with_partitions).collect()
    }

    /// Mostly the first.
    pub(super) fn group(&mut self) -> Value {
        json!(if self.chance(94) { "$group0" } else { "$group1" })
    }

    /// A version within `range` that both brokers serve; the nearest one if there is none.
    pub(super) fn version_in(&mut self, api: &str, range: RangeInclusive<i16>) -> i16 {
        let Some(served) = self.options.versions.of(api) else { return *range.start() };
        let Some(range) = overlap(&served, &range) else { return *range.start().clamp(served.start(), served.end()) };
        if self.chance(if self.prefers_newest { 90 } else { 20 }) {
            return *range.end();
        }
        range.start() + self.below(range.len()) as i16
    }

    pub(super) fn version(&mut self, api: &str) -> i16 {
        self.version_in(api, 0..=i16::MAX)
    }

    /// Adds a request in any version. `request` may have the fields of all versions.
    pub(super) fn request(&mut self, api: &str, request: Value) {
        let version = self.version(api);
        self.request_as(None, api, version, request);
    }

    /// Adds a request, and sometimes changes one of its fields.
    pub(super) fn request_as(&mut self, actor: Option<String>, api: &str, version: i16, request: Value) {
        let Some(mut step) = self.step(api, version, request) else { return };
        step.actor = actor;
        if self.chance(self.mutation_percent) {
            step = mutate::mutated(self, &step).unwrap_or(step);
        }
        self.push(step);
    }

    /// Adds a request whose fields must stay as they are.
    pub(super) fn unmutated(&mut self, api: &str, version: i16, request: Value) {
        if let Some(step) = self.step(api, version, request) {
            self.push(step);
        }
    }

    /// None if a broker does not serve the API.
    fn step(&self, api: &str, version: i16, request: Value) -> Option<Step> {
        self.options.versions.of(api)?;
        let mut step = Step::new(schema::api(api)?, version, request);
        schema::visit(&step.api.request, &mut step.request, &mut |fields, object| {
            let is_alias = |name: &str| TOPIC_KEYS.contains(&name) && fields.iter().all(|field| field.name != name);
            object.as_object_mut().into_iter().for_each(|object| object.retain(|name, _| !is_alias(name)));
        });
        schema::minimize(&step.api.request, step.layout(), &mut step.request);
        Some(step)
    }

    /// Adds a request as it is, unless it needs a disposable cluster.
    pub(super) fn push(&mut self, step: Step) {
        if self.options.is_disposable || !scope::is_cluster_wide(&step) {
            self.steps.push(step);
        }
    }

    /// Sends the requests of `episode` without waiting for responses between them.
    pub(super) fn pipelined(&mut self, episode: impl FnOnce(&mut Self)) {
        let first = self.steps.len();
        episode(self);
        if let Some((_, earlier)) = self.steps[first..].split_last_mut() {
            // What is visible right after a produce that does not wait for its commit is a matter of timing.
            let is_final = |step: &Step| step.api.name != "Produce" || step.request["acks"] == -1;
            earlier.iter_mut().for_each(|step| step.is_pipelined = is_final(step));
        }
    }
}

const TOPIC_KEYS: [&str; 3] = ["name", "topic", "topic_id"];

pub(super) fn topic_name(topic: usize) -> Value {
    json!(format!("$topic{topic}"))
}

/// A topic under every key of [`TOPIC_KEYS`]. A request keeps those that its API and version have.
pub(super) fn named_topic(topic: usize) -> Value {
    json!({ "name": topic_name(topic), "topic": topic_name(topic), "topic_id": format!("@topic{topic}.id") })
}

/// `object` with the fields of `more`.
pub(super) fn with(mut object: Value, more: Value) -> Value {
    if let (Value::Object(fields), Value::Object(more)) = (&mut object, more) {
        fields.extend(more);
    }
    object
}

/// A string of this length.
pub(super) fn padded(start: &str, length: usize) -> Value {
    json!({ "pad": start, "to": length })
}
