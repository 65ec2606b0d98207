//! Sense in pipelines.

use super::{CLIENTS_MAX, Checked, between, known_phase, known_topic, some_time, starts_in_time, wrong};
use crate::parse::Step;
use crate::pipeline::Pipeline;
use crate::scenario::Scenario;
use crate::words::Span;

pub(super) fn pipeline(scenario: &Scenario, place: usize, pipeline: &Pipeline) -> Checked {
    let here = |key: &str| path!["pipelines", place, key];
    let name = pipeline.name.as_str();
    let is_legal = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    if name.is_empty() || !name.chars().all(is_legal) {
        let help = "use letters, digits, dots, underscores and dashes, such as \"copier\"";
        return wrong(here("name"), format!("\"{name}\" is not a valid pipeline name"), help);
    }
    let earlier = &scenario.pipelines[..place];
    let does_the_same = |other: &Pipeline| {
        (&other.from, &other.to, other.protocol, other.transactions)
            == (&pipeline.from, &pipeline.to, pipeline.protocol, pipeline.transactions)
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
    for (key, topic) in [("from", &pipeline.from), ("to", &pipeline.to)] {
        known_topic(scenario, here(key), topic)?;
        if let Some(change) =
            scenario.changes.iter().position(|change| change.loses_topic() && change.topic() == Some(topic))
        {
            let message = format!("topic \"{topic}\" is deleted, but a pipeline uses it");
            return wrong(path!["changes", change], message, "delete another topic, or remove the pipeline");
        }
    }
    // In the end each pipeline is waited for in turn: what it reads must be complete by then.
    if pipeline.from == pipeline.to || earlier.iter().any(|other| other.from == pipeline.to) {
        let message = format!("writing to \"{}\" feeds this pipeline or an earlier one", pipeline.to);
        return wrong(here("to"), message, "write to another topic, or list the upstream pipeline first");
    }
    if let Some(Span(timeout)) = pipeline.timeout.filter(|timeout| timeout.0.is_zero()) {
        return wrong(
            here("timeout"),
            format!("a transaction timeout of {} is too short", Span(timeout)),
            "write a duration such as \"10s\"",
        );
    }
    if !pipeline.transactions {
        let needs = [
            ("aborts", pipeline.aborts.is_some()),
            ("timeout", pipeline.timeout.is_some()),
            ("shares_id", pipeline.shares_id),
            ("transaction_version", pipeline.transaction_version.is_some()),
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
    between(
        here("transaction_version"),
        "transaction_version",
        pipeline.transaction_version.unwrap_or(2).into(),
        1,
        2,
    )?;
    between(here("count"), "count", pipeline.count, 1, CLIENTS_MAX)?;
    let phase = known_phase(scenario, here("during"), pipeline.during.as_deref())?;
    starts_in_time(scenario, here("starts"), phase, pipeline.starts)?;
    some_time(here("for"), pipeline.lasts)
}
