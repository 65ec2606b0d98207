//! Applications: the user's own Rust code on simulated machines.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Kind, Workload, is_one};
use crate::check::{Checked, wrong};
use crate::cluster::one;
use crate::spec::Spec;
use crate::words::{Range, Span};

const DRAIN_DEFAULT: Duration = Duration::from_secs(10);
/// A process that fails is restarted after a second. This leaves time to see whether it fails again.
const DRAIN_MIN: Duration = Duration::from_secs(4);

/// A machine for your own code, which `trial::Simulation::application` supplies.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Application {
    /// Faults select it as "application NAME", and its second instance as "application NAME.2".
    pub name: String,
    /// Time from the start of the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub starts: Option<Range>,
    /// How long it keeps running after the cluster has recovered. Default: 10s.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drain: Option<Span>,
    /// The number of instances, each on its own machine.
    #[serde(default = "one", skip_serializing_if = "is_one")]
    #[schemars(range(min = 1, max = 100))]
    pub count: u32,
}

impl Application {
    /// One instance, which starts with the workload.
    pub fn new(name: &str) -> Application {
        Application { name: name.into(), starts: None, drain: None, count: 1 }
    }

    /// `drain`, or its default.
    pub fn drain_time(&self) -> Duration {
        self.drain.map_or(DRAIN_DEFAULT, |drain| drain.0)
    }
}

impl Kind for Application {
    const OPTIONAL_KEYS: &[&str] = &["starts"];
    // The user's invariants would fail for its absence.
    const IS_REMOVABLE: bool = false;

    fn describe(&self, _: usize) -> Workload {
        Workload {
            count: self.count,
            starts: self.starts,
            uses_coordinators: true,
            has_disk: true,
            ..Workload::named("application", &self.name)
        }
    }

    fn check(&self, scenario: &Spec, place: usize) -> Checked {
        let (here, name) = (|key: &str| path!["applications", place, key], &self.name);
        if name.is_empty() || !name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | '-')) {
            let help = "use letters, digits, underscores and dashes, such as \"billing\"";
            return wrong(here("name"), format!("\"{name}\" is not a valid application name"), help);
        }
        if scenario.applications[..place].iter().any(|other| other.name == *name) {
            return wrong(here("name"), format!("there are two applications \"{name}\""), "use `count` for instances");
        }
        if self.drain_time() < DRAIN_MIN {
            return wrong(here("drain"), "`drain` is too short", format!("write at least {}", Span(DRAIN_MIN)));
        }
        Ok(())
    }
}
