//! A whole scenario.
//!
//! `Scenario`, `Fault` and `FaultKind` are released and exhaustive, so newer keys are stored beside them.

use std::ops::{Deref, DerefMut};

use serde::{Deserialize, Serialize};
use toml::Table;

use crate::fault::{FaultAction, FaultSpec, Trigger};
use crate::log_dir_moves::LogDirMove;
use crate::nested::Nested;
use crate::scenario::Scenario;
use crate::streams::StreamsGroup;
use crate::workload::{Application, Traffic};

/// Everything that a scenario file can say.
///
/// It dereferences to its [`base`](Self::base). A function that takes a `&Scenario`, such as `trial::run`, sees only
/// that part: use `trial::Simulation`.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Spec {
    /// Its `faults` are those that have a [`FaultKind`](crate::FaultKind), without their triggers. To remove or reorder
    /// faults, use [`set_faults`](Self::set_faults).
    pub base: Scenario,
    /// Machines that run your own code.
    pub applications: Vec<Application>,
    /// Groups that use the Kafka Streams protocol (KIP-1071).
    pub streams_groups: Vec<StreamsGroup>,
    /// Moves of replicas between the log directories of a broker.
    pub log_dir_moves: Vec<LogDirMove>,
    /// When producers send at their full rate.
    pub traffic: Traffic,
    /// The faults in the order of the file, up to the last one that `base` cannot hold completely.
    slots: Vec<Slot>,
    pub(crate) nested: Nested,
}

#[derive(Clone, Debug, PartialEq)]
enum Slot {
    /// The next fault of `base`.
    Base {
        trigger: Option<Trigger>,
        spare_quorum: bool,
    },
    Added(Box<FaultSpec>),
}

/// The top-level keys of a file that are not left to `Scenario`.
#[derive(Serialize, Deserialize, schemars::JsonSchema)]
pub(crate) struct Additions {
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    applications: Vec<Application>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    streams_groups: Vec<StreamsGroup>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    log_dir_moves: Vec<LogDirMove>,
    #[serde(default, skip_serializing_if = "Traffic::is_default")]
    traffic: Traffic,
    #[schemars(skip)]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    faults: Vec<FaultSpec>,
}

impl Additions {
    pub(crate) const KEYS: &[&str] = &["applications", "streams_groups", "log_dir_moves", "traffic", "faults"];
}

impl Spec {
    pub(crate) fn new(base: Scenario, additions: Additions) -> Spec {
        let mut scenario = Spec::from(base);
        (scenario.applications, scenario.traffic) = (additions.applications, additions.traffic);
        (scenario.streams_groups, scenario.log_dir_moves) = (additions.streams_groups, additions.log_dir_moves);
        scenario.set_faults(additions.faults);
        scenario
    }

    /// The faults of every kind, in the order of the file.
    pub fn all_faults(&self) -> Vec<FaultSpec> {
        let mut base = self.base.faults.iter().cloned().map(FaultSpec::from);
        let slots = self.slots.iter().filter_map(|slot| match slot {
            Slot::Base { trigger, spare_quorum } => {
                Some(FaultSpec { trigger: trigger.clone(), spare_quorum: *spare_quorum, ..base.next()? })
            }
            Slot::Added(fault) => Some((**fault).clone()),
        });
        let mut faults: Vec<FaultSpec> = slots.collect();
        faults.extend(base);
        faults
    }

    /// Those that have no [`FaultKind`](crate::FaultKind).
    pub(crate) fn added_faults(&self) -> impl Iterator<Item = &FaultSpec> {
        self.slots.iter().filter_map(|slot| if let Slot::Added(fault) = slot { Some(&**fault) } else { None })
    }

    /// The brokers of each partition of the topic at this place. Empty if the controller chooses them.
    #[doc(hidden)]
    pub fn assignment(&self, topic: usize) -> &[Vec<u32>] {
        self.nested.topics.get(&topic).map_or(&[], |keys| &keys.assignment)
    }

    /// The key `expect.quorum_may_roll_back`.
    #[doc(hidden)]
    pub fn quorum_may_roll_back(&self) -> bool {
        self.nested.expect.quorum_may_roll_back
    }

    /// The key `expect.end_txn_may_be_late`.
    #[doc(hidden)]
    pub fn end_txn_may_be_late(&self) -> bool {
        self.nested.expect.end_txn_may_be_late
    }

    /// The key `expect.strict`.
    #[doc(hidden)]
    pub fn is_strict(&self) -> bool {
        self.nested.expect.strict
    }

    /// The keys of `[expect]` that bound the figures of topics and groups.
    #[doc(hidden)]
    pub fn bounds(&self) -> &crate::expect::Bounds {
        &self.nested.expect.bounds
    }

    /// True if messages between some racks take longer than those within one.
    #[doc(hidden)]
    pub fn has_rack_latency(&self) -> bool {
        self.nested.cluster.rack_latency.is_some() || !self.nested.cluster.rack_links.is_empty()
    }

    /// Replaces all faults.
    pub fn set_faults(&mut self, faults: impl IntoIterator<Item = FaultSpec>) {
        (self.base.faults, self.slots) = Default::default();
        for fault in faults {
            let base = fault.base();
            self.slots.push(match base {
                Some(_) => Slot::Base { trigger: fault.trigger, spare_quorum: fault.spare_quorum },
                None => Slot::Added(Box::new(fault)),
            });
            self.base.faults.extend(base);
        }
        while self.slots.pop_if(|slot| *slot == Slot::Base { trigger: None, spare_quorum: false }).is_some() {}
    }

    /// Lets a run pass in which a fault waits in vain. For runs with other faults than the author's.
    pub fn make_triggers_optional(&mut self) {
        let mut faults = self.all_faults();
        faults.iter_mut().flat_map(|fault| &mut fault.trigger).for_each(|trigger| trigger.optional = true);
        for fault in &mut faults {
            if let FaultAction::Aimed(aimed) = &mut fault.kind {
                aimed.optional = true;
            }
        }
        self.set_faults(faults);
    }

    /// Whether `base` is the whole scenario.
    pub fn is_base(&self) -> bool {
        self.slots.is_empty()
            && self.applications.is_empty()
            && self.streams_groups.is_empty()
            && self.log_dir_moves.is_empty()
            && self.traffic.is_default()
            && self.nested == Nested::default()
    }

    pub(crate) fn to_table(&self) -> Table {
        // Plain data with text keys always has a TOML form.
        let mut table = Table::try_from(&self.base).unwrap_or_default();
        if !self.is_base() {
            let (applications, traffic) = (self.applications.clone(), self.traffic.clone());
            let additions = Additions {
                applications,
                streams_groups: self.streams_groups.clone(),
                log_dir_moves: self.log_dir_moves.clone(),
                traffic,
                faults: self.all_faults(),
            };
            table.extend(Table::try_from(additions).unwrap_or_default());
        }
        self.nested.put(&mut table);
        crate::like::write(&self.cluster, &mut table);
        crate::properties::write(self, &mut table);
        table
    }

    pub(crate) fn from_table(table: Table) -> Option<Spec> {
        if Nested::is_in(&table) {
            return Spec::parse_ground("", &table.to_string()).ok();
        }
        // Reading the table directly would compile all deserializers of a scenario a second time.
        crate::parse::read_spec(toml::de::DeTable::parse(&table.to_string()).ok()?).ok()
    }
}

impl From<Scenario> for Spec {
    fn from(base: Scenario) -> Spec {
        Spec {
            base,
            applications: Vec::new(),
            streams_groups: Vec::new(),
            log_dir_moves: Vec::new(),
            traffic: Traffic::default(),
            slots: Vec::new(),
            nested: Nested::default(),
        }
    }
}

impl Deref for Spec {
    type Target = Scenario;

    fn deref(&self) -> &Scenario {
        &self.base
    }
}

impl DerefMut for Spec {
    fn deref_mut(&mut self) -> &mut Scenario {
        &mut self.base
    }
}
