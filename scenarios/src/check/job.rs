//! Checks a job.

use super::{Checked, between, known_topic, wrong};
use crate::job::Job;
use crate::parse::Step;
use crate::scenario::Scenario;

const TRANSACTIONS_MAX: u32 = 100;

pub(super) fn check(scenario: &Scenario, place: usize, job: &Job) -> Checked {
    let here = |key: &str| path!["jobs", place, key];
    known_topic(scenario, here("topic"), &job.topic)?;
    if scenario.changes.iter().any(|change| change.loses_topic() && change.topic() == Some(&job.topic)) {
        let message = format!("topic \"{}\" is deleted, but a job uses it", job.topic);
        return wrong(here("topic"), message, "delete another topic, or remove the job");
    }
    if job.every.from.is_zero() {
        return wrong(here("every"), "`every` must be longer than zero", "write a span such as \"5min\"");
    }
    let Some(transactions) = job.transactions else {
        let needs = [
            ("aborts", job.aborts.is_some()),
            ("works", job.works.is_some()),
            ("transaction_version", job.transaction_version.is_some()),
        ];
        return match needs.iter().find(|(_, is_there)| *is_there) {
            Some((key, _)) => wrong(here(key), format!("`{key}` needs transactions"), "write transactions = 1 or more"),
            None => Ok(()),
        };
    };
    between(here("transactions"), "transactions", transactions, 1, TRANSACTIONS_MAX)?;
    between(here("transaction_version"), "transaction_version", job.transaction_version.unwrap_or(2).into(), 1, 2)
}
