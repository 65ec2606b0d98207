//! The configuration keys of a scenario, checked by the broker's own parser and rules.

use std::collections::BTreeMap;

use config::{Config, Severity};
use toml::de::DeTable;

use super::{Checked, Found};
use crate::cluster::{ConfigValue, RELEASE, configure, decided_by_simulator};
use crate::error::{Mistake, ScenarioError};
use crate::fault::{FaultKind, NodeFault, OperatorFault, Reconfigure, Roll};
use crate::parse::{Step, locate};
use crate::scenario::Scenario;
use crate::settings::IN_SYNC_MIN;
use crate::spec::Spec;

pub(super) fn check(scenario: &Spec) -> Checked {
    let first_error = problems(scenario).into_iter().find(|(severity, _)| *severity == Severity::Error);
    first_error.map_or(Ok(()), |(_, found)| Err(found))
}

impl Scenario {
    /// The warnings about its configuration keys, placed in `text`, from which it was parsed. They include settings
    /// that `broker serve` refuses and a scenario may still simulate, such as a session shorter than a heartbeat.
    pub fn config_warnings(&self, file_name: &str, text: &str) -> Vec<ScenarioError> {
        Spec::from(self.clone()).config_warnings(file_name, text)
    }
}

impl Spec {
    /// See [`Scenario::config_warnings`].
    pub fn config_warnings(&self, file_name: &str, text: &str) -> Vec<ScenarioError> {
        let tree = DeTable::parse(text).map(toml::Spanned::into_inner).unwrap_or_default();
        let placed = |(path, mistake): Found| ScenarioError::new(file_name, text, locate(&tree, &path), mistake);
        problems(self)
            .into_iter()
            .map(|(_, found)| found)
            .chain(crate::properties::warnings(self, &tree))
            .map(placed)
            .collect()
    }
}

/// The keys of a fault are checked on top of the cluster's.
fn problems(scenario: &Spec) -> Vec<(Severity, Found)> {
    let mut config = scenario.cluster.default_config();
    let path = path!["cluster", "config"];
    let mut problems = problems_of(&mut config, &path, &scenario.cluster.config);
    for (place, fault) in scenario.all_faults().iter().enumerate() {
        if let Some(
            FaultKind::Node(NodeFault::Reconfigure(Reconfigure { with, .. }))
            | FaultKind::Operator(OperatorFault::Roll(Roll { with, .. })),
        ) = fault.kind.base()
        {
            let path = path!["faults", place, fault.kind.key(), "with"];
            problems.extend(problems_of(&mut config.clone(), &path, with));
            if with.contains_key(IN_SYNC_MIN) && !scenario.topics.is_empty() {
                let message =
                    format!("{IN_SYNC_MIN} has no effect on the scenario's topics here: each is created with its own");
                let mistake = Mistake::new(message, "change it with `alter_topic` under [[changes]]");
                problems.push((Severity::Warning, ([path, vec![Step::Name(IN_SYNC_MIN.into())]].concat(), mistake)));
            }
        }
    }
    problems
}

/// Applies the table of keys at `path` to `config`.
fn problems_of(config: &mut Config, path: &[Step], keys: &BTreeMap<String, ConfigValue>) -> Vec<(Severity, Found)> {
    let here = |step: Step| [path, &[step]].concat();
    for (name, value) in keys {
        if let Some((what, help)) = decided_by_simulator(name) {
            let message = format!("{name} cannot be set here: the simulator decides the {what} of its nodes");
            return vec![(Severity::Error, (here(Step::Name(name.clone())), Mistake::new(message, help)))];
        }
        if name == RELEASE && !matches!(value, ConfigValue::Number(1..)) {
            let mistake = Mistake::new(format!("{RELEASE} cannot be {value}"), "write a whole number of 1 or more");
            return vec![(Severity::Error, (here(RELEASE.into()), mistake))];
        }
    }
    let placed = |problem: config::Problem| {
        let step = if problem.is_about_key { Step::Name } else { Step::Key };
        let path = problem.key.map_or(path.to_vec(), |key| here(step(key)));
        (problem.severity, (path, Mistake::new(problem.message, problem.help)))
    };
    configure(config, keys).into_iter().map(placed).collect()
}
