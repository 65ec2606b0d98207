//! A fault of an [`ExtendedScenario`](crate::ExtendedScenario).

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{DamagedFile, Fault, FaultFile, FaultKind, LateRequests, Moment, StoreFault, Trigger, When};
use crate::words::{Range, Selector};

/// A fault of any kind. Its timing is that of a [`Fault`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "FaultFile", into = "FaultFile")]
#[non_exhaustive]
pub struct ExtendedFault {
    pub when: When,
    /// What it waits for once it is due, before it waits for its `moment`.
    pub trigger: Option<Trigger>,
    pub moment: Option<Moment>,
    pub kind: ExtendedKind,
    pub lasts: Option<Range>,
    pub during: Option<String>,
    /// A `wiped_disk` with `atlas = "off"` still spares a voter that the quorum needs.
    pub spare_quorum: bool,
}

/// What a fault does. New kinds are added here.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ExtendedKind {
    Base(FaultKind),
    DamagedFile(DamagedFile),
    LateRequests(LateRequests),
    ObjectStore(StoreFault),
}

impl ExtendedFault {
    /// A fault that waits for nothing, and lasts to the end of the run.
    pub fn new(when: When, kind: ExtendedKind) -> ExtendedFault {
        ExtendedFault { when, trigger: None, moment: None, kind, lasts: None, during: None, spare_quorum: false }
    }

    /// The fault without its trigger and `spare_quorum`, if a [`FaultKind`] describes it.
    pub fn base(&self) -> Option<Fault> {
        let ExtendedFault { when, moment, lasts, .. } = *self;
        Some(Fault { when, moment, kind: self.kind.base()?.clone(), lasts, during: self.during.clone() })
    }
}

impl From<Fault> for ExtendedFault {
    fn from(Fault { when, moment, kind, lasts, during }: Fault) -> ExtendedFault {
        ExtendedFault { moment, lasts, during, ..ExtendedFault::new(when, ExtendedKind::Base(kind)) }
    }
}

impl ExtendedKind {
    pub fn base(&self) -> Option<&FaultKind> {
        match self {
            ExtendedKind::Base(kind) => Some(kind),
            ExtendedKind::DamagedFile(_) | ExtendedKind::LateRequests(_) | ExtendedKind::ObjectStore(_) => None,
        }
    }

    /// See [`FaultKind::selectors`].
    pub fn selectors(&self) -> Vec<(Option<&'static str>, &Selector)> {
        match self {
            ExtendedKind::Base(kind) => kind.selectors(),
            ExtendedKind::DamagedFile(fault) => vec![(Some("of"), &fault.of)],
            ExtendedKind::LateRequests(fault) => fault.from.iter().map(|from| (Some("from"), from)).collect(),
            ExtendedKind::ObjectStore(_) => Vec::new(),
        }
    }

    /// See [`FaultKind::is_instant`].
    pub fn is_instant(&self) -> bool {
        self.base().is_some_and(FaultKind::is_instant)
    }
}

impl fmt::Display for ExtendedKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ExtendedKind::Base(kind) => kind.fmt(f),
            ExtendedKind::DamagedFile(fault) => fault.fmt(f),
            ExtendedKind::LateRequests(fault) => fault.fmt(f),
            ExtendedKind::ObjectStore(fault) => fault.fmt(f),
        }
    }
}
