//! Parses a fault of scenario files from one line, for `trial fault` and for forks.

use miette::Diagnostic;
use model::sorted::SortedMap;
use scenarios::{Fault, Scenario, Span, Topic};
use serde_json::json;

pub use crate::aimed::words::{split, without_length};
use crate::view::ClusterView;
use crate::workload::pipeline::transactional_id;

pub(super) const TRANSACTION_COORDINATOR: &str = "transaction coordinator of ";

/// Reads a fault such as `crash leader of orders/0`, or `slow { of = "broker 1", latency = "200ms" }`.
/// `other_faults` ends the message about an unknown fault.
///
/// # Errors
/// What is wrong with it.
pub fn parse(
    words: &str,
    lasts: Option<Span>,
    scenario: &Scenario,
    view: &ClusterView,
    other_faults: &str,
) -> Result<Fault, String> {
    let words = &with_transaction_coordinators(words, scenario, view)?;
    let mut base = Scenario { faults: Vec::new(), changes: Vec::new(), ..scenario.clone() };
    base.topics = topics(view);
    // Nobody here reads what is not there any more.
    (base.producers, base.consumers, base.workers) = Default::default();
    (base.pipelines, base.groups, base.phases) = (Vec::new(), Vec::new(), Vec::new());
    let base = base.to_toml();
    let lasts = lasts.map_or(String::new(), |lasts| format!("for = \"{lasts}\"\n"));
    let blanks = words.trim().match_indices(' ').map(|(blank, _)| blank);
    let mut first = None;
    // A key of several words may be written as such: `power loss broker 1`.
    for blank in blanks.take(3).chain([words.trim().len()]) {
        let (key, rest) = words.trim().split_at(blank);
        let (key, rest) = (key.replace([' ', '-'], "_"), rest.trim());
        let value = if rest.starts_with('{') { rest.parse() } else { Ok(toml::Value::from(rest)) };
        let value = value.map_err(|error| {
            format!("{}; expected an inline table, such as {{ of = \"broker 1\" }}", error.message())
        })?;
        let text = format!("{base}\n[[faults]]\nat = \"0s\"\n{lasts}{} = {value}\n", json!(key));
        match Scenario::parse_ground("the fault", &text) {
            Ok(mut scenario) => {
                return scenario
                    .faults
                    .pop()
                    .ok_or_else(|| "not a fault; for example: crash leader of orders/0".to_owned());
            }
            Err(error) => {
                // The one that knows the key says more than those that do not.
                // What else there is would be a page.
                let help = error.help().map(|help| help.to_string());
                let help = help.as_deref().and_then(|help| help.split(" (").next());
                let help = help.map_or(String::new(), |help| format!("; {help}"));
                let message = error.to_string();
                let message = message.split_once(": ").map_or(message.as_str(), |(_place, what)| what).to_owned();
                let is_known = !message.contains(&format!("unknown key `{key}`"));
                if is_known {
                    return Err(format!("{message}{help}"));
                }
                first.get_or_insert(format!("{message}{help}{other_faults}"));
            }
        }
    }
    Err(first.unwrap_or_else(|| "no fault given; for example: crash leader of orders/0".into()))
}

/// Replaces each `transaction coordinator of ID` by its broker. A scenario can only name those of its pipelines.
fn with_transaction_coordinators(words: &str, scenario: &Scenario, view: &ClusterView) -> Result<String, String> {
    let mut parts = words.split(TRANSACTION_COORDINATOR);
    let first = parts.next().unwrap_or_default().to_owned();
    parts.try_fold(first, |before, part| {
        let (name, rest) = part.split_at(part.find(['"', ' ']).unwrap_or(part.len()));
        let is_pipeline = scenario.pipelines.iter().any(|pipeline| pipeline.name == name);
        let broker = view.transaction_coordinator(&if is_pipeline { transactional_id(name, 1) } else { name.into() });
        let broker =
            broker.ok_or_else(|| format!("{name:?} has no transaction coordinator now; start its producer first"))?;
        Ok(format!("{before}broker {broker}{rest}"))
    })
}

/// The topics that are there now, as a scenario declares them.
fn topics(view: &ClusterView) -> Vec<Topic> {
    let mut topics: SortedMap<String, Topic> = SortedMap::new();
    for (name, state) in view.partitions() {
        let partitions = name.index + 1;
        let replicas = u32::try_from(state.replicas.len()).unwrap_or(1);
        let known = topics.entry(name.topic.clone()).or_insert_with(|| Topic {
            name: name.topic,
            partitions,
            replicas,
            min_insync_replicas: 1,
        });
        known.partitions = known.partitions.max(partitions);
    }
    topics.into_values().collect()
}
