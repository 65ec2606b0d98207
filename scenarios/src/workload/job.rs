//! Jobs: short-lived clients that start again and again, as from cron.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Kind, Workload, is_false};
use crate::check::{Checked, between, known_topic, wrong};
use crate::group::GroupProtocol;
use crate::spec::Spec;
use crate::words::{Chance, Range};

const TRANSACTIONS_MAX: u32 = 100;

/// A client that connects, does a little work and exits. Each run is a new idempotent producer that writes a few keys
/// and deletes one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Job {
    /// The topic that it writes to.
    pub topic: String,
    /// The pause before each run.
    pub every: Range,
    /// Each run then writes this many transactions, with records and offsets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 100))]
    pub transactions: Option<u32>,
    /// As for a pipeline. Default: 2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 2))]
    pub transaction_version: Option<u8>,
    /// How long each transaction stays open after its records are written. The cluster aborts it after 10s.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub works: Option<Range>,
    /// The share of transactions that it aborts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub aborts: Option<Chance>,
    /// Each run then joins a group with this protocol, reads the topic and commits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reads: Option<GroupProtocol>,
    /// Each run has a new transactional id and new groups, and leaves them to expire.
    #[serde(default, skip_serializing_if = "is_false")]
    pub new_names: bool,
}

impl Kind for Job {
    const OPTIONAL_KEYS: &[&str] = &["works", "aborts", "reads", "new_names"];

    fn describe(&self, number: usize) -> Workload {
        Workload {
            uses_coordinators: self.transactions.is_some() || self.reads.is_some(),
            ..Workload::named("job", number)
        }
    }

    fn check(&self, scenario: &Spec, place: usize) -> Checked {
        let here = |key: &str| path!["jobs", place, key];
        known_topic(scenario, here("topic"), &self.topic)?;
        if scenario.changes.iter().any(|change| change.loses_topic() && change.topic() == Some(&self.topic)) {
            let message = format!("topic \"{}\" is deleted, but a job uses it", self.topic);
            return wrong(here("topic"), message, "delete another topic, or remove the job");
        }
        if self.every.from.is_zero() {
            return wrong(here("every"), "`every` must be longer than zero", "write a span such as \"5min\"");
        }
        let Some(transactions) = self.transactions else {
            let needs = [
                ("aborts", self.aborts.is_some()),
                ("works", self.works.is_some()),
                ("transaction_version", self.transaction_version.is_some()),
            ];
            return match needs.iter().find(|(_, is_there)| *is_there) {
                Some((key, _)) => {
                    wrong(here(key), format!("`{key}` needs transactions"), "write transactions = 1 or more")
                }
                None => Ok(()),
            };
        };
        between(here("transactions"), "transactions", transactions, 1, TRANSACTIONS_MAX)?;
        between(here("transaction_version"), "transaction_version", self.transaction_version.unwrap_or(2).into(), 1, 2)
    }
}
