//! Checks a worker.

use super::{CLIENTS_MAX, Checked, between, known_topic, some_time, starts_in_time, wrong};
use crate::client::ReadFrom;
use crate::parse::Step;
use crate::scenario::Scenario;
use crate::worker::Worker;

pub(super) fn check(scenario: &Scenario, place: usize, worker: &Worker) -> Checked {
    let (here, group) = (|key: &str| path!["workers", place, key], &worker.group);
    known_topic(scenario, here("topic"), &worker.topic)?;
    if scenario.changes.iter().any(|change| change.loses_topic() && change.topic() == Some(&worker.topic)) {
        let message = format!("topic \"{}\" is deleted, but a worker reads it", worker.topic);
        return wrong(here("topic"), message, "delete another topic, or remove the worker");
    }
    if group.trim().is_empty() {
        return wrong(here("group"), "the share group has no name", "write a name such as \"workers\"");
    }
    let consumer_groups = scenario.consumers.iter().filter_map(|consumer| consumer.group.as_ref());
    if consumer_groups.chain(scenario.pipelines.iter().map(|pipeline| &pipeline.name)).any(|name| name == group) {
        return wrong(here("group"), format!("\"{group}\" is a consumer group"), "give the share group another name");
    }
    if worker.from == Some(ReadFrom::Anywhere) {
        return wrong(here("from"), "a share group cannot start anywhere", "write \"earliest\" or \"latest\"");
    }
    let mut same_group = scenario.workers[..place].iter().filter(|other| other.group == *group);
    if same_group.any(|other| (other.from, other.isolation) != (worker.from, worker.isolation)) {
        let message = format!("the workers of \"{group}\" differ in `from` or `isolation`");
        return wrong(here("group"), message, "these are settings of the group: write the same for each worker");
    }
    between(here("takes"), "takes", worker.takes.unwrap_or(1), 1, 10_000)?;
    between(here("poison_every"), "poison_every", worker.poison_every.unwrap_or(1), 1, 1_000_000)?;
    between(here("count"), "count", worker.count, 1, CLIENTS_MAX)?;
    starts_in_time(scenario, here("starts"), None, worker.starts)?;
    some_time(here("for"), worker.lasts)
}
