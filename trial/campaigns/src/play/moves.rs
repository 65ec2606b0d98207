//! The moves of a learner, as a URL has them.
//!
//! ```text
//! crash:broker 1@2500ms+3s          also power_loss, pause and cut: at 2.5 s of the workload, for 3 s
//! drop:broker 1>producer 1@2500ms   send:producer 1@2500ms
//! add:consumer@2500ms               add:partition
//! set:producers.*.acks=all          fix:0      calm      seed:3
//! ```
//! A request consists only of these. None has free text or the name of a file.

use std::fmt;
use std::str::FromStr;

use scenarios::Span;
use toml::{Table, Value, toml};

/// The settings that a learner can change: a label, the key for `--set`, and its values.
pub const SETTINGS: [(&str, &str, &[&str]); 5] = [
    ("acks", "producers.*.acks", &["0", "1", "all"]),
    ("idempotence", "producers.*.idempotent", &["false", "true"]),
    ("min.insync.replicas", "topics.*.min_insync_replicas", &["1", "2", "3"]),
    ("flush.policy", "cluster.flush_policy", &["os", "commit"]),
    ("unclean elections", "cluster.config.unclean.leader.election.enable", &["false", "true"]),
];

/// The faults that last, each with its verb.
const FAULTS: [(&str, &str); 4] =
    [("crash", "Crash"), ("power_loss", "Power off"), ("pause", "Pause"), ("cut", "Cut off")];

#[derive(Clone, Debug, PartialEq)]
pub enum Move {
    Fault {
        kind: (&'static str, &'static str),
        node: String,
        at: Span,
        lasts: Span,
    },
    /// TCP cannot lose one message, so the connections between the two nodes break.
    Drop {
        from: String,
        to: String,
        at: Span,
    },
    Send {
        node: String,
        at: Span,
    },
    /// One more like the scenario's last consumer, which starts then.
    AddConsumer {
        at: Span,
    },
    /// To the first topic, from the start of the run.
    AddPartition,
    Set(String),
    /// One of the game's fixes.
    Fix(usize),
    /// Leaves out the scenario's own faults.
    Calm,
    Seed(u64),
}

/// One node, so that a move cannot be several faults.
fn node(text: &str) -> Option<String> {
    let (kind, number) = text.split_once(' ')?;
    let is_known = ["broker", "controller", "producer", "consumer", "pipeline", "worker", "job"].contains(&kind);
    (is_known && number.split('.').all(|part| part.parse::<u16>().is_ok())).then(|| text.into())
}

fn parse(text: &str) -> Option<Move> {
    let (name, rest) = text.split_once(':').unwrap_or((text, ""));
    let (target, time) = rest.split_once('@').unwrap_or_default();
    Some(match name {
        "calm" if rest.is_empty() => Move::Calm,
        "fix" => Move::Fix(rest.parse().ok()?),
        "seed" => Move::Seed(rest.parse().ok()?),
        "set" => {
            let (key, value) = rest.split_once('=')?;
            SETTINGS.iter().find(|(_, known, values)| *known == key && values.contains(&value))?;
            Move::Set(rest.into())
        }
        "add" if rest == "partition" => Move::AddPartition,
        "add" if target == "consumer" => Move::AddConsumer { at: time.parse().ok()? },
        "send" => Move::Send { node: node(target)?, at: time.parse().ok()? },
        "drop" => {
            let (from, to) = target.split_once('>')?;
            Move::Drop { from: node(from)?, to: node(to)?, at: time.parse().ok()? }
        }
        _ => {
            let (kind, (at, lasts)) = (FAULTS.into_iter().find(|(known, _)| *known == name)?, time.split_once('+')?);
            Move::Fault { kind, node: node(target)?, at: at.parse().ok()?, lasts: lasts.parse().ok()? }
        }
    })
}

impl FromStr for Move {
    type Err = String;

    fn from_str(text: &str) -> Result<Move, String> {
        parse(text).ok_or_else(|| format!("\"{text:.60}\" is not a move such as \"crash:broker 1@2500ms+3s\""))
    }
}

impl Move {
    /// Whether it counts against the limit of a puzzle.
    pub(super) fn is_fault(&self) -> bool {
        matches!(self, Move::Fault { .. } | Move::Drop { .. })
    }

    /// The node that it is made at.
    pub(super) fn node(&self) -> Option<&str> {
        match self {
            Move::Fault { node, .. } | Move::Send { node, .. } | Move::Drop { from: node, .. } => Some(node),
            _ => None,
        }
    }

    /// Adds its consumer or partition to a scenario. None if the scenario has nothing to copy it from.
    pub(super) fn add_to(&self, scenario: &mut Table) -> Option<()> {
        match self {
            Move::AddConsumer { at } => {
                let consumers = scenario.get_mut("consumers")?.as_array_mut()?;
                let mut added = consumers.last()?.as_table()?.clone();
                added.retain(|key, _| !["sleeps", "count", "during"].contains(&key));
                added.insert("starts".into(), at.to_string().into());
                consumers.push(added.into());
            }
            Move::AddPartition => {
                let topic = scenario.get_mut("topics")?.get_mut(0)?.as_table_mut()?;
                let mut count = topic.get("partitions").map_or(Some(1), Value::as_integer)?;
                if let Some(Value::Array(assignment)) = topic.get_mut("assignment") {
                    // The next broker leads it.
                    let mut replicas = assignment.last()?.as_array().filter(|all| !all.is_empty())?.clone();
                    replicas.rotate_left(1);
                    count = i64::try_from(assignment.len()).ok()?;
                    assignment.push(replicas.into());
                }
                topic.insert("partitions".into(), count.saturating_add(1).into());
            }
            _ => {}
        }
        Some(())
    }

    /// Its entries in `[[faults]]`.
    pub(super) fn tables(&self) -> Vec<Table> {
        let (at, mut tables) = match self.clone() {
            Move::Fault { kind: (kind, _), node, at, lasts } => {
                let mut table = match kind {
                    "cut" => toml! { partition = { split = node } },
                    _ => Table::from_iter([(kind.into(), node.into())]),
                };
                table.insert("for".into(), lasts.to_string().into());
                (at, vec![table])
            }
            // A reset alone would arrive after the message.
            Move::Drop { from, to, at } => {
                let mut hold = toml! { hold = { split = (from.clone()), from = (to.clone()), direction = "out" } };
                hold.insert("for".into(), "1ms".into());
                (at, vec![hold, toml! { reset = { of = from, to = to } }])
            }
            Move::Send { node, at } => (at, vec![toml! { send = node }]),
            Move::AddConsumer { .. }
            | Move::AddPartition
            | Move::Set(_)
            | Move::Fix(_)
            | Move::Calm
            | Move::Seed(_) => {
                return Vec::new();
            }
        };
        tables.iter_mut().for_each(|table| _ = table.insert("at".into(), at.to_string().into()));
        tables
    }
}

impl fmt::Display for Move {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = |at: &Span| format!("at {:.3} s", at.0.as_secs_f64());
        match self {
            Move::Fault { kind: (_, verb), node, at, lasts } => write!(f, "{verb} {node} {} for {lasts}", time(at)),
            Move::Drop { from, to, at } => write!(f, "Drop the messages between {from} and {to} {}", time(at)),
            Move::Send { node, at } => write!(f, "Send a record from {node} {}", time(at)),
            Move::AddConsumer { at } => write!(f, "Add a consumer {}", time(at)),
            Move::AddPartition => f.write_str("Add a partition"),
            Move::Set(setting) => write!(
                f,
                "Set {}",
                SETTINGS.iter().fold(setting.clone(), |text, (label, key, _)| text.replace(key, label))
            ),
            Move::Fix(_) => f.write_str("Apply the fix"),
            Move::Calm => f.write_str("Leave out the scenario's faults"),
            Move::Seed(seed) => write!(f, "Use seed {seed}"),
        }
    }
}
