//! A scenario: plain data, a file's whole content.

use std::collections::BTreeSet;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::change::{Change, ChangeKind};
use crate::cluster::{Cluster, RELEASE, Topic};
use crate::expect::{Claims, Expect};
use crate::fault::{Fault, FaultKind, OperatorFault};
use crate::group::Group;
use crate::old::Old;
use crate::quiet::Quiet;
use crate::security::Security;
use crate::spec::Additions;
use crate::words::{Range, Selector, WordError};
use crate::workload::{self, Consumer, Job, Pipeline, Producer, Worker, Workload};

/// The world, who works in it, what goes wrong, and what must come of it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(
    title = "Scenario",
    description = "A simulated run: the cluster, its clients, the faults and the expected outcome."
)]
pub struct Scenario {
    /// The version of this format: 1.
    #[serde(default, skip_serializing_if = "Format::goes_without_saying")]
    pub format: Format,
    /// What happens, in one sentence.
    pub title: String,
    /// What the scenario teaches, in one or two sentences.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub teaches: String,
    /// Pins the seed. Without it, the scenario works with any seed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seed: Option<u64>,
    /// The brokers and controllers, and their configuration.
    #[serde(default)]
    pub cluster: Cluster,
    /// Starts the run with a cluster that has already been in use.
    #[serde(default, skip_serializing_if = "Old::is_new")]
    pub old: Old,
    /// Consecutive phases, from the start of the run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub phases: Vec<Phase>,
    /// Topics that are created before the workload begins.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub topics: Vec<Topic>,
    /// Clients that send numbered records.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub producers: Vec<Producer>,
    /// Clients that read topics, alone or in a group.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub consumers: Vec<Consumer>,
    /// Clients that read one topic and write results to another.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pipelines: Vec<Pipeline>,
    /// Short-lived clients that run repeatedly.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub jobs: Vec<Job>,
    /// Members of share groups.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub workers: Vec<Worker>,
    /// Consumer groups whose settings differ from the defaults.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<Group>,
    /// What goes wrong, when, and for how long.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<Fault>,
    /// Admin requests during the run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<Change>,
    /// Authentication, ACLs and quotas.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub security: Option<Security>,
    /// The cluster's guarantees, where they differ from what the client and topic settings imply.
    #[serde(default, skip_serializing_if = "Claims::is_empty")]
    pub claims: Claims,
    /// The period after the faults, in which the cluster must recover.
    #[serde(default, skip_serializing_if = "Quiet::is_usual")]
    pub quiet: Quiet,
    /// What the run must show to pass.
    #[serde(default, skip_serializing_if = "Expect::is_empty")]
    pub expect: Expect,
}

/// A named part of the run that faults and clients can refer to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Phase {
    /// The name that faults and clients give as `during`.
    pub name: String,
    /// The time until the next phase starts or the run ends.
    #[serde(rename = "for")]
    pub lasts: Range,
}

/// The version of the format that this is: the only one so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Format;

impl Format {
    /// The value of `format` that this release reads.
    pub const VERSION: i64 = 1;

    /// A file that names none is of this one.
    fn goes_without_saying(&self) -> bool {
        true
    }

    /// Why another version is not read.
    pub(crate) fn unknown(version: impl std::fmt::Display) -> WordError {
        WordError::new(
            format!("unsupported format {version}"),
            "this program reads format = 1: write that, or use the release that the file was written for",
        )
    }
}

impl Serialize for Format {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_i64(Format::VERSION)
    }
}

impl<'de> Deserialize<'de> for Format {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Format, D::Error> {
        match i64::deserialize(deserializer)? {
            Format::VERSION => Ok(Format),
            version => Err(serde::de::Error::custom(Format::unknown(version).pack())),
        }
    }
}

impl JsonSchema for Format {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "Format".into()
    }

    fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
        schemars::json_schema!({ "const": Format::VERSION, "description": "The version of this format." })
    }
}

/// Length of a run whose scenario does not say, and whose clients do not either.
const LENGTH_DEFAULT: Duration = Duration::from_secs(30);

impl Scenario {
    /// How long workload and faults last: as `cluster.duration` says, or as long as the longest client and all phases.
    /// What comes after (healing, reading to the end) is the run's own.
    pub fn length(&self) -> Duration {
        if let Some(duration) = self.cluster.duration {
            return duration.0;
        }
        let end = |Workload { during, starts, lasts, .. }| {
            let phase = during.and_then(|name| self.phase(&name)).map_or(Duration::ZERO, |phase| phase.from);
            Some(phase + starts.map_or(Duration::ZERO, |starts| starts.to) + lasts?.to)
        };
        let phases = (!self.phases.is_empty()).then(|| self.phases.iter().map(|phase| phase.lasts.to).sum());
        workload::of_base(self).filter_map(end).chain(phases).max().unwrap_or(LENGTH_DEFAULT)
    }

    /// When the phase of this name begins and ends, if every phase takes as long as it may.
    pub fn phase(&self, name: &str) -> Option<Range> {
        let place = self.phases.iter().position(|phase| phase.name == name)?;
        let from = self.phases[..place].iter().map(|phase| phase.lasts.to).sum();
        Some(Range { from, to: from + self.phases[place].lasts.to })
    }

    /// The procedures and mistakes of the operator.
    pub fn operator_faults(&self) -> impl Iterator<Item = &OperatorFault> {
        self.faults.iter().filter_map(|fault| match &fault.kind {
            FaultKind::Operator(fault) => Some(fault),
            FaultKind::Node(_) | FaultKind::Network(_) | FaultKind::Disk(_) | FaultKind::Clock(_) => None,
        })
    }

    /// The brokers that do not run until a `grow` fault starts them.
    pub fn late_brokers(&self) -> BTreeSet<u32> {
        let growths = self.operator_faults().filter(|fault| matches!(fault, OperatorFault::Grow(_)));
        let named = growths.flat_map(|fault| fault.of().parts());
        named.filter_map(|part| if let Selector::Broker(broker) = part { Some(*broker) } else { None }).collect()
    }

    /// The topic of this name.
    pub fn topic(&self, name: &str) -> Option<&Topic> {
        self.topics.iter().find(|topic| topic.name == name)
    }
}

/// True if some node runs at a `metadata.version` that may have no transactions.
pub(crate) fn has_earlier_release(scenario: &Scenario) -> bool {
    let changes_level = |change: &Change| matches!(change.kind, ChangeKind::UpdateFeatures(_));
    scenario.cluster.config.contains_key(RELEASE) || scenario.changes.iter().any(changes_level)
}

impl Expect {
    fn is_empty(&self) -> bool {
        *self == Expect::default()
    }
}

/// The JSON Schema of scenario files, for editors.
pub fn schema() -> serde_json::Value {
    let mut generator = schemars::SchemaGenerator::default();
    let additions = Additions::json_schema(&mut generator).to_value();
    let nested = crate::nested::schemas(&mut generator);
    let mut schema = generator.into_root_schema_for::<Scenario>().to_value();
    for (key, property) in additions["properties"].as_object().into_iter().flatten() {
        schema["properties"][key] = property.clone();
    }
    for (table, key, property) in nested {
        schema["$defs"][table]["properties"][key] = property;
    }
    schema
}
