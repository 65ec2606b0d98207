//! Pipelines: clients that read records, and write a result for each in a transaction.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Kind, Workload, is_false, is_one};
use crate::check::{Checked, between, known_topic, wrong};
use crate::cluster::one;
use crate::group::GroupProtocol;
use crate::spec::Spec;
use crate::words::{Chance, Range, Span};

/// A client that reads one topic, writes a result for each record to another one, and commits both together.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Pipeline {
    /// The consumer group of its instances, and the prefix of their transactional ids.
    pub name: String,
    /// The topic that it reads.
    pub from: String,
    /// The topic that it writes to.
    pub to: String,
    /// Results and offsets are committed in one transaction. If false, the results are written first.
    #[serde(default = "yes", skip_serializing_if = "is_true")]
    pub transactions: bool,
    /// With 1, all transactions share one epoch and the client adds their partitions explicitly, as before Kafka 4.
    /// Default: 2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 2))]
    pub transaction_version: Option<u8>,
    /// The group protocol of its instances.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub protocol: Option<GroupProtocol>,
    /// The processing time of each transaction, not counting the brokers' time. Default: 100ms.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub works: Option<Range>,
    /// The share of transactions that it aborts and redoes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub aborts: Option<Chance>,
    /// The transaction timeout, after which the cluster aborts an open transaction. Default: 10s.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout: Option<Span>,
    /// All instances share one transactional id, so the last one to start fences the others.
    #[serde(default, skip_serializing_if = "is_false")]
    pub shares_id: bool,
    /// Runs only during this phase; `starts` counts from the start of the phase.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub during: Option<String>,
    /// How long after the run begins.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub starts: Option<Range>,
    /// After this time it crashes permanently, with a transaction open. Default: it runs until it has processed
    /// everything after the run.
    #[serde(default, rename = "for", skip_serializing_if = "Option::is_none")]
    pub lasts: Option<Range>,
    /// So many clients like this one.
    #[serde(default = "one", skip_serializing_if = "is_one")]
    #[schemars(range(min = 1, max = 100))]
    pub count: u32,
}

fn yes() -> bool {
    true
}

fn is_true(value: &bool) -> bool {
    *value
}

impl Kind for Pipeline {
    const OPTIONAL_KEYS: &[&str] = &["count", "starts", "protocol", "works", "aborts", "shares_id", "timeout"];

    fn describe(&self, number: usize) -> Workload {
        Workload {
            count: self.count,
            during: self.during.clone(),
            starts: self.starts,
            lasts: self.lasts,
            uses_coordinators: true,
            ..Workload::named("pipeline", number)
        }
    }

    fn check(&self, scenario: &Spec, place: usize) -> Checked {
        let here = |key: &str| path!["pipelines", place, key];
        let name = self.name.as_str();
        let is_legal = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
        if name.is_empty() || !name.chars().all(is_legal) {
            let help = "use letters, digits, dots, underscores and dashes, such as \"copier\"";
            return wrong(here("name"), format!("\"{name}\" is not a valid pipeline name"), help);
        }
        let earlier = &scenario.pipelines[..place];
        let does_the_same = |other: &Pipeline| {
            (&other.from, &other.to, other.protocol, other.transactions)
                == (&self.from, &self.to, self.protocol, self.transactions)
        };
        if earlier.iter().any(|other| other.name == name && !does_the_same(other)) {
            let message = format!("two pipelines are named \"{name}\", but their settings differ");
            return wrong(
                here("name"),
                message,
                "use different names, or the same `from`, `to`, `protocol` and `transactions`",
            );
        }
        if scenario.consumers.iter().any(|consumer| consumer.group.as_deref() == Some(name)) {
            return wrong(
                here("name"),
                format!("a consumer group is also named \"{name}\""),
                "rename the pipeline or the group",
            );
        }
        for (key, topic) in [("from", &self.from), ("to", &self.to)] {
            known_topic(scenario, here(key), topic)?;
            if let Some(change) =
                scenario.changes.iter().position(|change| change.loses_topic() && change.topic() == Some(topic))
            {
                let message = format!("topic \"{topic}\" is deleted, but a pipeline uses it");
                return wrong(path!["changes", change], message, "delete another topic, or remove the pipeline");
            }
        }
        // In the end each pipeline is waited for in turn: what it reads must be complete by then.
        if self.from == self.to || earlier.iter().any(|other| other.from == self.to) {
            let message = format!("writing to \"{}\" feeds this pipeline or an earlier one", self.to);
            return wrong(here("to"), message, "write to another topic, or list the upstream pipeline first");
        }
        if let Some(Span(timeout)) = self.timeout.filter(|timeout| timeout.0.is_zero()) {
            return wrong(
                here("timeout"),
                format!("a transaction timeout of {} is too short", Span(timeout)),
                "write a duration such as \"10s\"",
            );
        }
        if !self.transactions {
            let needs = [
                ("aborts", self.aborts.is_some()),
                ("timeout", self.timeout.is_some()),
                ("shares_id", self.shares_id),
                ("transaction_version", self.transaction_version.is_some()),
            ];
            if let Some((key, _)) = needs.iter().find(|(_, is_there)| *is_there) {
                let help = format!("remove `{key}`, or set transactions = true");
                return wrong(
                    here(key),
                    format!("`{key}` needs transactions, but the pipeline has transactions = false"),
                    help,
                );
            }
        }
        between(here("transaction_version"), "transaction_version", self.transaction_version.unwrap_or(2).into(), 1, 2)
    }
}
