//! Forks: changes that take effect in the middle of a run. Up to its first fork a run is the same as without any.
//!
//! ```text
//! event 1200: seed 7                             all randomness is reseeded
//! event 1200: seed 7 for disk                    only one kind of it
//! event 1200: no more faults                     the scenario's later faults are dropped
//! event 1200: crash leader of orders/0 for 5s    any fault of a scenario file
//! step 77: power loss                            instead of the workload's 77th write, sync or message
//! ```

use std::fmt;
use std::str::FromStr;

use model::{Bug, Time};
use serde::{Deserialize, Serialize};
use sim::{Randomness, Survivors};

/// One change to a run. An `event` is an index of the trace, and the change follows that event.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum Fork {
    /// Reseeds `only` one kind of randomness, or all kinds.
    Reseed { event: u64, seed: u64, only: Option<Randomness> },
    /// Active faults end as planned, and no other begins.
    NoMoreFaults { event: u64 },
    /// A fault in the syntax of `trial fault`.
    Fault { event: u64, words: String },
    /// Steps are the writes, syncs and messages of all nodes, counted from 1 at the start of the workload.
    Step { step: u64, fault: StepFault },
}

/// A fault that hits the node which takes a step, just before the step takes effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum StepFault {
    /// The process is killed, and its written bytes stay.
    Crash,
    /// The machine stops, and may lose what is not synced.
    PowerLoss,
    /// The write or sync returns an I/O error.
    DiskError,
    /// The message is not delivered, and its connection is reset.
    LostMessage,
    /// The node is partitioned from all others. An application is also paused, and cut off from the other applications.
    Isolation,
}

/// A form of a [`StepFault`] that is placed only in the user's applications.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Variant {
    Plain,
    Keeps(Survivors),
    /// It outlasts the usual timeouts, as the next two do.
    Long,
    Pause,
    /// The instance is cut off from other applications, and still reaches the brokers.
    Split,
}

/// `Fork` and `StepFault` are released and cannot grow. So the top byte of a step is a position here, from 1.
const VARIANTS: [(&str, StepFault, Variant); 8] = [
    ("none-kept power loss", StepFault::PowerLoss, Variant::Keeps(Survivors::None)),
    ("all-kept power loss", StepFault::PowerLoss, Variant::Keeps(Survivors::All)),
    ("names-kept power loss", StepFault::PowerLoss, Variant::Keeps(Survivors::Names)),
    ("half-kept power loss", StepFault::PowerLoss, Variant::Keeps(Survivors::Half)),
    ("long crash", StepFault::Crash, Variant::Long),
    ("long isolation", StepFault::Isolation, Variant::Long),
    ("pause", StepFault::Isolation, Variant::Pause),
    ("split", StepFault::Isolation, Variant::Split),
];
const VARIANT_SHIFT: u32 = 56;

/// A [`Fork::Step`], decoded.
#[derive(Clone, Copy)]
pub(crate) struct Placed {
    pub(crate) step: u64,
    pub(crate) name: &'static str,
    pub(crate) fault: StepFault,
    pub(crate) variant: Variant,
}

impl Variant {
    pub(crate) fn is_long(self) -> bool {
        matches!(self, Variant::Long | Variant::Pause | Variant::Split)
    }
}

impl Fork {
    pub(crate) fn placed(&self) -> Option<Placed> {
        let &Fork::Step { step, fault } = self else { return None };
        let variant = VARIANTS.get(((step >> VARIANT_SHIFT) as usize).wrapping_sub(1));
        Some(match variant.filter(|(_, own, _)| *own == fault) {
            Some(&(name, _, variant)) => Placed { step: step % (1 << VARIANT_SHIFT), name, fault, variant },
            None => Placed { step, name: fault.name(), fault, variant: Variant::Plain },
        })
    }

    /// The forks of this step whose variant is `wanted`.
    pub(crate) fn variants(step: u64, wanted: impl Fn(Placed) -> bool) -> impl Iterator<Item = Fork> {
        let all = (1..)
            .zip(VARIANTS)
            .map(move |(place, (_, fault, _))| Fork::Step { step: step | place << VARIANT_SHIFT, fault });
        all.filter(move |fork| fork.placed().is_some_and(&wanted))
    }
}

/// The forks of a run, and what to observe in it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Branch {
    /// In any order.
    pub forks: Vec<Fork>,
    /// Ends the run at its first event after this time.
    pub until: Option<Time>,
    /// Lists where another fault can be placed, after the last [`Fork::Step`].
    pub list_placements: bool,
    /// Lists only the steps of the user's applications.
    #[serde(default)]
    pub only_applications: bool,
    /// Keeps the state of the coordinators at this event.
    pub inspect_at: Option<u64>,
    /// Lists the changes in the state of coordinators and in metadata images.
    pub list_changes: bool,
    /// Captures the traffic, so that a report can show messages.
    #[serde(default)]
    pub list_messages: bool,
    /// Bugs of the [catalogue](Bug::catalogue) to plant besides that of the options. Replay commands do not name them.
    #[serde(default)]
    pub plant: Vec<Bug>,
}

impl Branch {
    /// Only these forks.
    pub fn of(forks: Vec<Fork>) -> Branch {
        Branch { forks, ..Branch::default() }
    }

    /// Sets [`Branch::list_messages`].
    pub fn with_messages(self, list_messages: bool) -> Branch {
        Branch { list_messages, ..self }
    }
}

impl StepFault {
    /// Every kind.
    pub const ALL: [StepFault; 5] =
        [StepFault::Crash, StepFault::PowerLoss, StepFault::DiskError, StepFault::LostMessage, StepFault::Isolation];

    /// As a fork writes it.
    pub fn name(self) -> &'static str {
        match self {
            StepFault::Crash => "crash",
            StepFault::PowerLoss => "power loss",
            StepFault::DiskError => "disk error",
            StepFault::LostMessage => "lost message",
            StepFault::Isolation => "isolation",
        }
    }
}

impl FromStr for StepFault {
    type Err = String;

    fn from_str(text: &str) -> Result<StepFault, String> {
        let found = StepFault::ALL.into_iter().find(|fault| fault.name() == text.trim().replace(['-', '_'], " "));
        let names = || StepFault::ALL.map(StepFault::name).join(", ");
        found.ok_or_else(|| format!("{text:?} cannot be placed at a step; choose from: {}", names()))
    }
}

impl FromStr for Fork {
    type Err = String;

    fn from_str(text: &str) -> Result<Fork, String> {
        let usage = || "write, for example: 'event 1200: seed 7' or 'event 1200: crash broker 2 for 5s'".to_owned();
        let number = |text: &str| text.parse::<u64>().map_err(|_| format!("{text:?} is not a number; {}", usage()));
        let (place, change) = text.split_once(':').ok_or_else(usage)?;
        let event = match *place.split_whitespace().collect::<Vec<_>>() {
            ["step", step] => {
                let (step, name) = (number(step)?, change.trim());
                let variant = Fork::variants(step, |placed| placed.name == name).next();
                return variant.map_or_else(|| Ok(Fork::Step { step, fault: name.parse()? }), Ok);
            }
            ["event", event] | [event] => number(event)?,
            _ => return Err(usage()),
        };
        match *change.split_whitespace().collect::<Vec<_>>() {
            ["no", "more", "faults"] => Ok(Fork::NoMoreFaults { event }),
            ["seed", seed] => Ok(Fork::Reseed { event, seed: number(seed)?, only: None }),
            ["seed", seed, "for", kind] => {
                let names = || Randomness::ALL.map(Randomness::name).join(", ");
                let only = Randomness::ALL.into_iter().find(|randomness| randomness.name() == kind);
                let only =
                    only.ok_or_else(|| format!("{kind:?} is not a kind of randomness; choose from: {}", names()))?;
                Ok(Fork::Reseed { event, seed: number(seed)?, only: Some(only) })
            }
            [] | ["seed", ..] => Err(usage()),
            _ => Ok(Fork::Fault { event, words: change.trim().to_owned() }),
        }
    }
}

impl fmt::Display for Fork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Fork::Reseed { event, seed, only: None } => write!(f, "event {event}: seed {seed}"),
            Fork::Reseed { event, seed, only: Some(only) } => {
                write!(f, "event {event}: seed {seed} for {}", only.name())
            }
            Fork::NoMoreFaults { event } => write!(f, "event {event}: no more faults"),
            Fork::Fault { event, words } => write!(f, "event {event}: {words}"),
            Fork::Step { .. } => {
                self.placed().map_or(Ok(()), |Placed { step, name, .. }| write!(f, "step {step}: {name}"))
            }
        }
    }
}

impl TryFrom<String> for Fork {
    type Error = String;

    fn try_from(text: String) -> Result<Fork, String> {
        text.parse()
    }
}

impl From<Fork> for String {
    fn from(fork: Fork) -> String {
        fork.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fork_round_trips() {
        for text in [
            "event 0: seed 7",
            "event 12: seed 7 for disk",
            "event 12: no more faults",
            "event 12: slow { of = \"broker 1\", latency = \"200ms\" } for 5s",
            "step 77: power loss",
            "step 77: names-kept power loss",
            "step 77: pause",
        ] {
            assert_eq!(text.parse::<Fork>().unwrap().to_string(), text);
        }
        assert_eq!("3: seed 1".parse(), Ok(Fork::Reseed { event: 3, seed: 1, only: None }));
    }

    #[test]
    fn a_mistake_gets_a_remedy() {
        for (text, expected) in [
            ("seed 7", "for example"),
            ("event -1: seed 7", "not a number"),
            ("event 1:", "for example"),
            ("event 1: seed 7 for luck", "network, disk"),
            ("step 1: fire", "crash, power loss"),
        ] {
            assert!(text.parse::<Fork>().unwrap_err().contains(expected), "{text}");
        }
    }
}
