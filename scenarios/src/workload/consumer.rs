//! Consumers: clients that read topics, alone or in a group, and may sleep.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Kind, Workload, is_one};
use crate::check::{Checked, in_time, known_phase, known_topic, never_nothing, wrong};
use crate::cluster::one;
use crate::group::GroupProtocol;
use crate::spec::Spec;
use crate::words::{Range, WordError};

/// A client that reads topics.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Consumer {
    /// The consumer group. Without it, this client reads every partition itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// The group protocol of this member, if it differs from the group's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub protocol: Option<GroupProtocol>,
    /// The topics that it reads.
    pub topics: Vec<String>,
    /// Its rack: one of the cluster's `racks`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rack: Option<String>,
    /// Where it starts to read.
    #[serde(default)]
    pub from: ReadFrom,
    /// Reads only during this phase; `starts` counts from the start of the phase.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub during: Option<String>,
    /// Time from the start of the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub starts: Option<Range>,
    /// How long it reads. Default: until it has read everything after the run.
    #[serde(default, rename = "for", skip_serializing_if = "Option::is_none")]
    pub lasts: Option<Range>,
    /// How long a group member processes the records of one poll, while its heartbeats continue. Default: 100ms.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub works: Option<Range>,
    /// The most bytes per partition in one fetch; a larger batch is still returned. Default: the usual limit of
    /// clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub fetch_bytes: Option<u32>,
    /// The interval at which it looks up the start and end offsets of one of its partitions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub looks: Option<Range>,
    /// Suspends the consumer, as when a laptop's lid is closed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sleeps: Option<Sleep>,
    /// The number of identical clients.
    #[serde(default = "one", skip_serializing_if = "is_one")]
    #[schemars(range(min = 1, max = 100))]
    pub count: u32,
}

/// Where a consumer starts to read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ReadFrom {
    /// At the log start offset.
    #[default]
    Earliest,
    /// At the end of the log.
    Latest,
    /// At a random offset of the log, chosen per partition.
    Anywhere,
}

/// When a client is suspended, and for how long.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "SleepFile", into = "SleepFile")]
#[schemars(with = "SleepFile")]
#[allow(missing_docs, reason = "fields are described with their variant")]
pub enum Sleep {
    /// Suspended once, at the time `at`, for `lasts`.
    Once { at: Range, lasts: Range },
    /// Suspended at the interval `every`, each time for `lasts`.
    Repeated { every: Range, lasts: Range },
}

/// How a sleep is written: `{ every = "5s..9s", for = "3s" }` or `{ at = "4s", for = "1h" }`.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Sleep")]
struct SleepFile {
    /// Once, at this time from the start of the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    at: Option<Range>,
    /// Repeatedly, this long after the start or the previous sleep.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    every: Option<Range>,
    #[serde(rename = "for")]
    lasts: Range,
}

impl TryFrom<SleepFile> for Sleep {
    type Error = String;

    fn try_from(file: SleepFile) -> Result<Sleep, String> {
        let lasts = file.lasts;
        match (file.at, file.every) {
            (Some(at), None) => Ok(Sleep::Once { at, lasts }),
            (None, Some(every)) => Ok(Sleep::Repeated { every, lasts }),
            (None, None) => Err(WordError::new("the sleep has neither `at` nor `every`", HOW_TO_SLEEP).pack()),
            (Some(_), Some(_)) => Err(WordError::new("a sleep cannot have both `at` and `every`", HOW_TO_SLEEP).pack()),
        }
    }
}

const HOW_TO_SLEEP: &str = "write at = \"4s\" for one sleep, or every = \"5s..9s\" for many";

impl From<Sleep> for SleepFile {
    fn from(sleep: Sleep) -> SleepFile {
        match sleep {
            Sleep::Once { at, lasts } => SleepFile { at: Some(at), every: None, lasts },
            Sleep::Repeated { every, lasts } => SleepFile { at: None, every: Some(every), lasts },
        }
    }
}

impl Kind for Consumer {
    const OPTIONAL_KEYS: &[&str] =
        &["count", "sleeps", "starts", "protocol", "works", "fetch_bytes", "looks", "group", "rack", "racks", "config"];

    fn describe(&self, number: usize) -> Workload {
        Workload {
            count: self.count,
            during: self.during.clone(),
            starts: self.starts,
            lasts: self.lasts,
            uses_coordinators: self.group.is_some(),
            ..Workload::named("consumer", number)
        }
    }

    fn check(&self, scenario: &Spec, place: usize) -> Checked {
        let here = |key: &str| path!["consumers", place, key];
        if self.topics.is_empty() {
            return wrong(here("topics"), "the consumer has no topic", "write topics = [\"orders\"]");
        }
        for (item, topic) in self.topics.iter().enumerate() {
            known_topic(scenario, path!["consumers", place, "topics", item], topic)?;
        }
        if self.group.as_deref() == Some("") {
            return wrong(here("group"), "the group has no name", "give it one, or leave `group` out");
        }
        let habits = [
            ("from", self.from == ReadFrom::Anywhere),
            ("fetch_bytes", self.fetch_bytes.is_some()),
            ("looks", self.looks.is_some()),
        ];
        if let Some((key, _)) = habits.iter().find(|(_, is_there)| *is_there && self.group.is_some()) {
            let help = format!("remove `{key}` or `group`");
            return wrong(here(key), "this key is not supported for members of a group", help);
        }
        if self.works.is_some() && self.group.is_none() {
            return wrong(here("works"), "`works` needs a group", "name its `group`, or leave `works` out");
        }
        if let Some(own) = self.protocol {
            let of_group = scenario.groups.iter().find(|group| Some(&group.name) == self.group.as_ref());
            let of_group = of_group.map_or(GroupProtocol::default(), |group| group.protocol);
            if self.group.is_none() {
                return wrong(
                    here("protocol"),
                    "`protocol` needs a group",
                    "name its `group`, or leave `protocol` out",
                );
            }
            let members = scenario.consumers.iter().filter(|other| other.group == self.group);
            let mut others = members.map(|other| other.protocol.unwrap_or(of_group));
            if others.any(|other| own != other && ![own, other].contains(&GroupProtocol::Consumer)) {
                let help = "use one of the two for the whole group; `consumer` can be mixed with either";
                return wrong(here("protocol"), "`classic` and `cooperative` members have no assignor in common", help);
            }
        }
        self.rack.iter().try_for_each(|rack| crate::racks::known_rack(scenario, here("rack"), rack))?;
        let phase = known_phase(scenario, here("during"), self.during.as_deref())?;
        match self.sleeps {
            None => Ok(()),
            Some(Sleep::Once { at, .. }) => {
                in_time(scenario, path!["consumers", place, "sleeps", "at"], phase, "the sleep begins", at.to)
            }
            Some(Sleep::Repeated { every, .. }) => never_nothing(path!["consumers", place, "sleeps", "every"], every),
        }
    }
}
