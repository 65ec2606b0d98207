//! A fault of a [`Spec`](crate::Spec).

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{
    Aimed, DamagedFile, Fault, FaultFile, FaultKind, FrozenDisk, LateRequests, Moment, Scale, StoreFault, Trigger, When,
};
use crate::words::{Range, Selector};

/// A fault of any kind. Its timing is that of a [`Fault`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "FaultFile", into = "FaultFile")]
#[non_exhaustive]
pub struct FaultSpec {
    /// When it is due: `at` or `every` in a file.
    pub when: When,
    /// What it waits for once it is due, before it waits for its `moment`.
    pub trigger: Option<Trigger>,
    /// What it waits for last, before it starts: `when` in a file.
    pub moment: Option<Moment>,
    /// What it does, and to which nodes.
    pub kind: FaultAction,
    /// How long it lasts; `None`: until the end of its phase, or of the run.
    pub lasts: Option<Range>,
    /// The phase from whose start its times count.
    pub during: Option<String>,
    /// A `wiped_disk` with `atlas = "off"` still spares a voter that the quorum needs.
    pub spare_quorum: bool,
}

/// What a fault does. New kinds are added here.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum FaultAction {
    /// A kind that a [`Fault`] can hold too.
    Base(FaultKind),
    /// `damaged_file`: nodes go down, and one file of each is damaged before it starts again.
    DamagedFile(DamagedFile),
    /// `late_requests`: the requests of one API that clients send meanwhile arrive late.
    LateRequests(LateRequests),
    /// `object_store`: trouble with the object store of tiered storage.
    ObjectStore(StoreFault),
    /// `scale`: a table of consumers gets another number of instances.
    Scale(Scale),
    /// `send`: producers send one more record.
    Send(Selector),
    /// `frozen_disk`: reads, writes and syncs wait.
    FrozenDisk(FrozenDisk),
    /// `aimed`: a fault of `trial test`, for the user's applications.
    Aimed(Aimed),
}

impl FaultSpec {
    /// A fault that waits for nothing, and lasts to the end of the run.
    pub fn new(when: When, kind: FaultAction) -> FaultSpec {
        FaultSpec { when, trigger: None, moment: None, kind, lasts: None, during: None, spare_quorum: false }
    }

    /// The fault without its trigger and `spare_quorum`, if a [`FaultKind`] describes it.
    pub fn base(&self) -> Option<Fault> {
        let FaultSpec { when, moment, lasts, .. } = *self;
        Some(Fault { when, moment, kind: self.kind.base()?.clone(), lasts, during: self.during.clone() })
    }
}

impl From<Fault> for FaultSpec {
    fn from(Fault { when, moment, kind, lasts, during }: Fault) -> FaultSpec {
        FaultSpec { moment, lasts, during, ..FaultSpec::new(when, FaultAction::Base(kind)) }
    }
}

impl FaultAction {
    /// The [`FaultKind`], unless this kind was added later.
    pub fn base(&self) -> Option<&FaultKind> {
        match self {
            FaultAction::Base(kind) => Some(kind),
            FaultAction::DamagedFile(_)
            | FaultAction::LateRequests(_)
            | FaultAction::ObjectStore(_)
            | FaultAction::Scale(_)
            | FaultAction::FrozenDisk(_)
            | FaultAction::Aimed(_)
            | FaultAction::Send(_) => None,
        }
    }

    /// See [`FaultKind::selectors`].
    pub fn selectors(&self) -> Vec<(Option<&'static str>, &Selector)> {
        match self {
            FaultAction::Base(kind) => kind.selectors(),
            FaultAction::DamagedFile(fault) => vec![(Some("of"), &fault.of)],
            FaultAction::LateRequests(fault) => fault.from.iter().map(|from| (Some("from"), from)).collect(),
            FaultAction::ObjectStore(_) | FaultAction::Aimed(_) => Vec::new(),
            FaultAction::Scale(scale) => vec![(Some("of"), &scale.of)],
            FaultAction::FrozenDisk(fault) => vec![(Some("of"), &fault.of)],
            FaultAction::Send(producers) => vec![(None, producers)],
        }
    }

    /// See [`FaultKind::is_instant`].
    pub fn is_instant(&self) -> bool {
        matches!(self, FaultAction::Send(_)) || self.base().is_some_and(FaultKind::is_instant)
    }
}

impl fmt::Display for FaultAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FaultAction::Base(kind) => kind.fmt(f),
            FaultAction::DamagedFile(fault) => fault.fmt(f),
            FaultAction::LateRequests(fault) => fault.fmt(f),
            FaultAction::ObjectStore(fault) => fault.fmt(f),
            FaultAction::Scale(scale) => scale.fmt(f),
            FaultAction::Aimed(fault) => fault.fmt(f),
            FaultAction::FrozenDisk(FrozenDisk { of, log_dir: None }) => write!(f, "frozen disk of {of}"),
            FaultAction::FrozenDisk(FrozenDisk { of, log_dir: Some(one) }) => {
                write!(f, "frozen log directory {one} of {of}")
            }
            FaultAction::Send(producers) => write!(f, "one more record from {producers}"),
        }
    }
}
