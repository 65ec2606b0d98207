//! Refuses the options that can have no effect, since a test that ignores one passes for the wrong reason.
//!
//! A flag may switch off what a test file has set, as `--time real` does with its `timer_slack`. That is no mistake.

use audit::Comparison;
use runner::aimed::DependencyFault;
use runner::aimed::words::{self, Action, Order};
use scenarios::Scenario;

use super::TimeMode;
use super::options::{Mistake, Options};
use crate::serve::edges::{Edge, Role};

impl Options {
    pub(super) fn check_effects(&self) -> Result<(), Mistake> {
        let said = self.file.as_ref().map(|(_, said)| &**said);
        let is_from_file = |key: &str| {
            said.is_some_and(|said| match key {
                "timer_slack" => said.timer_slack == self.timer_slack,
                "seeds" => said.seeds == self.seeds,
                "shrink_for" => said.shrink_for == self.shrink_for,
                _ => false,
            })
        };
        let is_blank = |command: &Option<String>| command.as_ref().is_some_and(|line| line.trim().is_empty());
        let shrinks = !self.shrink_for.is_zero() && self.shrink_for != Options::default().shrink_for;
        let security = self.security.as_ref();
        let rules = [
            (
                "timer_slack",
                self.time == TimeMode::Real && !self.timer_slack.is_zero(),
                "--timer-slack needs simulated time",
                "add --time simulated, or time = \"simulated\" to the file",
            ),
            (
                "seeds",
                self.explores && 1 < self.seeds,
                "an exploration uses one seed, so --seeds has no effect",
                "leave out --seeds, and choose the seed with --seed",
            ),
            (
                "shrink_for",
                shrinks && (self.explores || self.keeps_going),
                "nothing is shrunk with --explore or --keep-going, so --shrink-for has no effect",
                "leave out one of them",
            ),
            ("check", is_blank(&self.check), "the check command is empty, so it cannot fail", "write a command"),
            ("setup", is_blank(&self.setup), "the setup command is empty", "write a command, or leave out --setup"),
            (
                "jwks",
                security.is_some_and(|all| all.jwks.is_some() && !all.protocol.has_sasl()),
                "without SASL no client sends a token, so --jwks has no effect",
                "choose SASL_SSL or SASL_PLAINTEXT",
            ),
            (
                "audience",
                security.is_some_and(|all| all.jwks.is_none() && !all.audiences.is_empty()),
                "the audience is checked only for signed tokens",
                "add --jwks",
            ),
        ];
        if let Some((key, _, message, help)) =
            rules.into_iter().find(|(key, is_idle, ..)| *is_idle && !is_from_file(key))
        {
            return Err(Mistake { key, message: message.into(), help: help.into() });
        }
        // A flag replaces the file's comparison of the same topic.
        let added = self.comparisons.strip_prefix(said.map_or(&[][..], |said| &said.comparisons));
        let comparisons = added.unwrap_or(&self.comparisons);
        let is_replaced = |(index, one): &(usize, &Comparison)| {
            comparisons[index + 1..].iter().any(|later| later.topic() == one.topic() && later != *one)
        };
        match comparisons.iter().enumerate().find(is_replaced) {
            Some((_, one)) => Err(Mistake {
                key: "compare",
                message: format!("the comparison '{one}' has no effect, because a later one has the same topic"),
                help: "give one comparison for each topic".into(),
            }),
            None => Ok(()),
        }
    }

    /// The same for what names a part of the whole test, which a file alone need not have.
    pub(super) fn check_names(&self, scenario: &Scenario) -> miette::Result<()> {
        let checks = self.plan().checks;
        if let Some((entry, option)) = self.accepted.iter().find_map(|one| Some((one, one.lacks(&checks)?))) {
            miette::bail!(
                help = format!("add {option}, or remove the entry"),
                "the [[accept]] with {entry} can match nothing"
            );
        }
        for setting in self.settings.iter().map(ToString::to_string) {
            let instead = match setting.split('=').next() {
                Some("seed") => "--seed",
                Some("cluster.duration") if scenario.faults.is_empty() && self.scenario.is_none() => "--for",
                _ => continue,
            };
            miette::bail!(help = format!("use {instead}"), "--set {setting} has no effect on a test");
        }
        for fault in &self.faults {
            let Ok(Order { action, trigger }) = words::parse(&fault.words, None) else { continue };
            let of_call = trigger.and_then(|(moment, trigger)| {
                let is_source =
                    |name: &&str| self.edges().iter().any(|one| one.name == *name && one.can_trigger(moment, &action));
                self.lack_of_dependency(trigger.dependency().filter(|name| !is_source(name))?)
            });
            if let Some((lack, help)) = of_call.or_else(|| self.lack_for(&action, scenario)) {
                miette::bail!(help = help, "the fault '{fault}' cannot be injected: {lack}");
            }
        }
        Ok(())
    }

    /// The tracer names a dependency that is not declared by its address or its path.
    fn lack_of_dependency(&self, name: &str) -> Option<(String, String)> {
        let is_declared = self.edges().iter().any(|edge| edge.has_door() && edge.name == name);
        let is_traced = self.time == TimeMode::Simulated && name.contains([':', '/']) && !name.starts_with("127.");
        let help = "declare it with --dependency; in simulated time you can also write localhost:PORT";
        (!is_declared && !is_traced).then(|| (format!("there is no dependency {name:?}"), help.into()))
    }

    /// What the test does not have for this fault, and the remedy.
    fn lack_for(&self, action: &Action, scenario: &Scenario) -> Option<(String, String)> {
        let choose = |what: &str, name: &str, names: Vec<&str>| {
            (!names.contains(&name))
                .then(|| (format!("there is no {what} {name:?}"), format!("choose from: {}", names.join(", "))))
        };
        match action {
            Action::Application(_, Some(name)) => {
                choose("service", name, self.services.iter().map(|service| &*service.name).collect())
            }
            Action::Application(fault, None) => {
                let copies: u32 = self.services.iter().map(|service| service.copies).sum();
                let copy = fault.copy().filter(|copy| copies < *copy)?;
                Some((format!("the application has no copy {copy}"), "raise --copies".into()))
            }
            Action::Access { fault, .. } => match &self.security {
                None => Some(("the cluster has no users".into(), "add --security-protocol and --user".into())),
                Some(all) => {
                    choose("user", fault.user(), all.users.iter().filter_map(|one| one.split('=').next()).collect())
                }
            },
            Action::Dependency(name, DependencyFault::Restart(_)) => {
                let restarts =
                    |edge: &Edge| edge.name == *name && matches!(edge.role, Role::Dependency { restarts: true, .. });
                let help = "give it a `command` under [[dependencies]], and leave out `restarts = false`";
                (!self.edges().iter().any(restarts)).then(|| (format!("the test does not restart {name}"), help.into()))
            }
            Action::Dependency(name, _) => self.lack_of_dependency(name),
            // A scenario may add brokers.
            Action::Cluster { words, .. } if self.scenario.is_none() => {
                let number =
                    |rest: &str| rest.split(|letter: char| !letter.is_ascii_digit()).next()?.parse::<u32>().ok();
                let brokers = scenario.cluster.brokers;
                let id = words.split("broker ").skip(1).filter_map(number).find(|id| brokers < *id)?;
                Some((format!("there is no broker {id}"), format!("choose from 1 to {brokers}")))
            }
            _ => None,
        }
    }
}
