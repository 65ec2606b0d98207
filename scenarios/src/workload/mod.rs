//! A scenario's kinds of clients. Validation, shrinking, generated faults and the runner see each as a [`Workload`].
//!
//! A new kind is a file here, a line in `kinds!`, a field of `Spec`, and a file and a line in the runner's
//! `workload` module.

mod application;
mod consumer;
mod job;
mod pipeline;
mod producer;
mod traffic;
mod worker;

use std::fmt::Display;

pub use self::application::Application;
pub use self::consumer::{Consumer, ReadFrom, Sleep};
pub use self::job::Job;
pub use self::pipeline::Pipeline;
pub use self::producer::{Acks, Codec, Producer};
pub use self::traffic::Traffic;
pub use self::worker::Worker;
pub(crate) use self::worker::{OFFSETS_TOPIC, STATE_TOPIC};
use crate::check::{Checked, between, known_phase, some_time, starts_in_time};
use crate::fault::FaultAction;
use crate::scenario::Scenario;
use crate::spec::Spec;
use crate::words::{Range, Selector};

pub(crate) const COUNT_MAX: u32 = 100;

/// What all tables of clients have in common.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Workload {
    /// Such as `producer`.
    pub kind: &'static str,
    /// Such as `producer 2` or `application billing`.
    pub name: String,
    /// The number of instances.
    pub count: u32,
    /// The phase that it is limited to.
    pub during: Option<String>,
    /// Time from the start of its phase, or of the run.
    pub starts: Option<Range>,
    /// How long it runs: `for` in a file.
    pub lasts: Option<Range>,
    /// It may join groups or write transactions.
    pub uses_coordinators: bool,
    /// It has a disk that faults can hit.
    pub has_disk: bool,
}

/// One kind of table in a scenario file.
trait Kind {
    /// The keys that the shrinker tries to remove.
    const OPTIONAL_KEYS: &[&str];
    /// Whether the shrinker tries to remove the whole table.
    const IS_REMOVABLE: bool = true;

    /// `number` is its position among the tables of its kind, from 1.
    fn describe(&self, number: usize) -> Workload;

    /// Checks the keys that a [`Workload`] does not have. `place` counts from 0.
    fn check(&self, scenario: &Spec, place: usize) -> Checked;
}

/// A kind, for code that works on the TOML form of a scenario.
pub(crate) struct List {
    pub(crate) key: &'static str,
    pub(crate) optional_keys: &'static [&'static str],
    pub(crate) is_removable: bool,
}

/// Before the semicolon are the fields of `Scenario`, and after it those of `Spec`.
macro_rules! kinds {
    ($($base:ident: $base_kind:ty),+; $($added:ident: $added_kind:ty),+) => {
        pub(crate) const LISTS: &[List] =
            &[$(list::<$base_kind>(stringify!($base)),)+ $(list::<$added_kind>(stringify!($added)),)+];

        pub(crate) fn of_base(scenario: &Scenario) -> impl Iterator<Item = Workload> {
            std::iter::empty()$(.chain(describe_all(&scenario.$base)))+
        }

        pub(crate) fn check(scenario: &Spec) -> Checked {
            $(check_all(scenario, stringify!($base), &scenario.$base)?;)+
            $(check_all(scenario, stringify!($added), &scenario.$added)?;)+
            Ok(())
        }

        impl Spec {
            /// The clients of every kind.
            pub fn workloads(&self) -> impl Iterator<Item = Workload> {
                of_base(self)$(.chain(describe_all(&self.$added)))+
            }

            /// Replaces the clients of every kind, and the settings of their groups, by those of `other`.
            pub fn set_workloads(&mut self, other: Spec) {
                self.base.groups = other.base.groups;
                self.streams_groups = other.streams_groups;
                self.nested.clients = other.nested.clients;
                $(self.base.$base = other.base.$base;)+
                $(self.$added = other.$added;)+
            }
        }
    };
}

kinds! {
    producers: Producer,
    consumers: Consumer,
    pipelines: Pipeline,
    jobs: Job,
    workers: Worker;
    applications: Application
}

impl Spec {
    /// The most instances that a workload has at any time: its `count`, or more after a `scale`.
    #[doc(hidden)]
    pub fn instances_max(&self, workload: &Workload) -> u32 {
        let scaled = self.added_faults().filter_map(|fault| match &fault.kind {
            FaultAction::Scale(scale) if scale.of.to_string() == workload.name => Some(scale.to.min(COUNT_MAX)),
            _ => None,
        });
        scaled.fold(workload.count, u32::max)
    }
}

impl Workload {
    fn named(kind: &'static str, name: impl Display) -> Workload {
        Workload { kind, name: format!("{kind} {name}"), count: 1, ..Workload::default() }
    }

    /// Selects all its instances. None for a job, which faults cannot select.
    pub fn selector(&self) -> Option<Selector> {
        self.name.parse().ok()
    }
}

const fn list<K: Kind>(key: &'static str) -> List {
    List { key, optional_keys: K::OPTIONAL_KEYS, is_removable: K::IS_REMOVABLE }
}

fn describe_all(tables: &[impl Kind]) -> impl Iterator<Item = Workload> {
    (1..).zip(tables).map(|(number, table)| table.describe(number))
}

fn check_all(scenario: &Spec, list: &str, tables: &[impl Kind]) -> Checked {
    for (place, table) in tables.iter().enumerate() {
        table.check(scenario, place)?;
        let (here, workload) = (|key: &str| path![list, place, key], table.describe(place + 1));
        between(here("count"), "count", workload.count, 1, COUNT_MAX)?;
        let phase = known_phase(scenario, here("during"), workload.during.as_deref())?;
        starts_in_time(scenario, here("starts"), phase, workload.starts)?;
        some_time(here("for"), workload.lasts)?;
    }
    Ok(())
}

pub(crate) fn is_false(value: &bool) -> bool {
    !*value
}

pub(crate) fn is_one(number: &u32) -> bool {
    *number == 1
}
