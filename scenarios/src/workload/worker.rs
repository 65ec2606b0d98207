//! Workers: the members of share groups.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Kind, ReadFrom, Workload, is_false, is_one};
use crate::check::{Checked, between, known_topic, wrong};
use crate::cluster::one;
use crate::expect::Isolation;
use crate::spec::Spec;
use crate::words::{Chance, Range};

/// The brokers create both for the first worker.
pub(crate) const OFFSETS_TOPIC: &str = "__consumer_offsets";
pub(crate) const STATE_TOPIC: &str = "__share_group_state";

/// A member of a share group. It acquires records, processes them one by one, and acknowledges them. After the run it
/// works without delay until its group has finished every record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Worker {
    /// Its share group.
    pub group: String,
    /// The topic that it reads.
    pub topic: String,
    /// Where the group starts: "earliest" or "latest". Default: "earliest".
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<ReadFrom>,
    /// The group's `share.isolation.level`. Default: "read_uncommitted".
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub isolation: Option<Isolation>,
    /// The most records that it acquires at a time. Default: whole batches, until it has 500.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 10_000))]
    pub takes: Option<u32>,
    /// The processing time of each record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub works: Option<Range>,
    /// It renews its locks while it processes records.
    #[serde(default, skip_serializing_if = "is_false")]
    pub renews: bool,
    /// The share of polls after which it sleeps past its locks, and then acknowledges the records anyway.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub oversleeps: Option<Chance>,
    /// The share of deliveries that it releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub releases: Option<Chance>,
    /// The share of deliveries that it rejects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rejects: Option<Chance>,
    /// One record in this many always fails, and is released until it reaches the delivery limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1_000_000))]
    pub poison_every: Option<u32>,
    /// This long after its start it leaves, tries to reset or delete the group's offsets, and joins again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rewinds: Option<Range>,
    /// How long after the run begins.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub starts: Option<Range>,
    /// After this time it leaves the group.
    #[serde(default, rename = "for", skip_serializing_if = "Option::is_none")]
    pub lasts: Option<Range>,
    /// The number of workers like this one.
    #[serde(default = "one", skip_serializing_if = "is_one")]
    #[schemars(range(min = 1, max = 100))]
    pub count: u32,
}

impl Kind for Worker {
    const OPTIONAL_KEYS: &[&str] = &[
        "count",
        "starts",
        "works",
        "takes",
        "renews",
        "oversleeps",
        "releases",
        "rejects",
        "poison_every",
        "rewinds",
    ];

    fn describe(&self, number: usize) -> Workload {
        Workload {
            count: self.count,
            starts: self.starts,
            lasts: self.lasts,
            uses_coordinators: true,
            ..Workload::named("worker", number)
        }
    }

    fn check(&self, scenario: &Spec, place: usize) -> Checked {
        let (here, group) = (|key: &str| path!["workers", place, key], &self.group);
        known_topic(scenario, here("topic"), &self.topic)?;
        if scenario.changes.iter().any(|change| change.loses_topic() && change.topic() == Some(&self.topic)) {
            let message = format!("topic \"{}\" is deleted, but a worker reads it", self.topic);
            return wrong(here("topic"), message, "delete another topic, or remove the worker");
        }
        if group.trim().is_empty() {
            return wrong(here("group"), "the share group has no name", "write a name such as \"workers\"");
        }
        let consumer_groups = scenario.consumers.iter().filter_map(|consumer| consumer.group.as_ref());
        if consumer_groups.chain(scenario.pipelines.iter().map(|pipeline| &pipeline.name)).any(|name| name == group) {
            return wrong(
                here("group"),
                format!("\"{group}\" is a consumer group"),
                "give the share group another name",
            );
        }
        if self.from == Some(ReadFrom::Anywhere) {
            return wrong(here("from"), "a share group cannot start anywhere", "write \"earliest\" or \"latest\"");
        }
        let mut same_group = scenario.workers[..place].iter().filter(|other| other.group == *group);
        if same_group.any(|other| (other.from, other.isolation) != (self.from, self.isolation)) {
            let message = format!("the workers of \"{group}\" differ in `from` or `isolation`");
            return wrong(here("group"), message, "these are settings of the group: write the same for each worker");
        }
        between(here("takes"), "takes", self.takes.unwrap_or(1), 1, 10_000)?;
        between(here("poison_every"), "poison_every", self.poison_every.unwrap_or(1), 1, 1_000_000)
    }
}
