//! The terminal view: one aligned line a transition, then the verdicts. Stable text: golden tests and `diff` hold it.
//!
//! Each line has the time in seconds, a mark, one column for every broker and controller, who it happened to, what, and
//! the replica's epoch, log end and high watermark after it. A broker's column is about the line's partition (the
//! metadata quorum, if the line has none).

use std::fmt::Write;

use evidence::Entry;
use invariants::{Outcome, Verdict, compare};
use model::{PartitionId, Time};

use crate::describe::Importance;
use crate::names::Names;
use crate::narrator::Narrator;
use crate::run::{Run, Stats};
use crate::snapshot::{Cluster, Life};
use crate::titles::{title, with_title};

const LEGEND: &str = "/ leads  \\ follows  . neither  ~ paused  # down";

/// Which lines are shown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum View {
    /// What changes something: roles, epochs, lives, faults.
    #[default]
    Transitions,
    /// Every append, sync, commit and answer too.
    Everything,
}

/// Writes the lines of a run, entry by entry.
pub struct Terminal {
    names: Names,
    view: View,
    narrator: Narrator,
    cluster: Cluster,
}

impl Terminal {
    pub fn new(names: Names, view: View) -> Terminal {
        Terminal { names, view, narrator: Narrator::default(), cluster: Cluster::default() }
    }

    /// What the columns are.
    pub fn head(&self) -> String {
        let servers = self.names.servers().count().max(1);
        let columns = row(&Cells {
            event: "event",
            time: "seconds",
            mark: ' ',
            strip: &" ".repeat(servers),
            node: "node",
            partition: "partition",
            epoch: "epoch",
            log_end: "log end",
            high_watermark: "high wm",
            what: "description",
        });
        format!("{LEGEND}\n{columns}")
    }

    /// The line of the next entry, if the view shows it.
    pub fn line(&mut self, entry: &Entry) -> Option<String> {
        self.cluster.apply(entry);
        let description = self.narrator.describe(entry, &self.names);
        if self.view == View::Transitions && description.weight == Importance::Flow {
            return None;
        }
        let subject = description.partition.unwrap_or(PartitionId::METADATA);
        let strip: String = self.names.servers().map(|node| self.glyph(node, subject)).collect();
        let now = description.partition.and_then(|partition| self.cluster.open_replica(&entry.node, partition));
        let number = |number: Option<String>| number.unwrap_or_default();
        let epoch = description.epoch.or(now.and_then(|(_, memory)| memory.role).map(|(epoch, _)| epoch.0));
        Some(row(&Cells {
            event: &entry.index.to_string(),
            time: &seconds(entry.time),
            mark: description.mark,
            strip: &strip,
            node: &entry.node.0,
            partition: &number(description.partition.map(|partition| self.names.partition(partition))),
            epoch: &number(epoch.map(|epoch| epoch.to_string())),
            log_end: &number(description.log_end.or(now.map(|(end, _)| end)).map(|end| end.to_string())),
            high_watermark: &number(
                now.and_then(|(_, memory)| memory.high_watermark)
                    .or(description.high_watermark)
                    .map(|high| high.to_string()),
            ),
            what: &description.what,
        }))
    }

    fn glyph(&self, node: &str, partition: PartitionId) -> char {
        let node = evidence::NodeName(node.into());
        match (
            self.cluster.life(&node),
            self.cluster.open_replica(&node, partition).and_then(|(_, memory)| memory.role),
        ) {
            (Life::Down, _) => '#',
            (Life::Paused, _) => '~',
            (Life::Up, Some((_, None))) => '/',
            (Life::Up, Some((_, Some(_)))) => '\\',
            (Life::Up, None) => '.',
        }
    }
}

struct Cells<'a> {
    /// The number by which verdicts speak of it.
    event: &'a str,
    time: &'a str,
    mark: char,
    strip: &'a str,
    node: &'a str,
    partition: &'a str,
    epoch: &'a str,
    log_end: &'a str,
    high_watermark: &'a str,
    what: &'a str,
}

fn row(cells: &Cells<'_>) -> String {
    let Cells { event, time, mark, strip, node, partition, epoch, log_end, high_watermark, what } = cells;
    let line = format!(
        "{event:>7} {time:>12} {mark} {strip} {node:<13} {partition:<12} {epoch:>5} {log_end:>8} \
         {high_watermark:>8}  {what}"
    );
    // A line of the trace is a line here, whatever an error's text holds.
    line.replace(['\n', '\r'], " ").trim_end().to_string()
}

/// The whole view: title, lines, verdicts, and how to see it again.
pub fn terminal(run: &Run, view: View) -> String {
    trace(run, view) + &verdicts(run)
}

/// The trace, every invariant and the run's totals: the long form of [`overview`](crate::overview).
pub fn details(run: &Run, view: View) -> String {
    let rebalances = crate::service::listed(&crate::rebalances::groups(&run.entries));
    let rebalances: String = rebalances.iter().map(|rebalance| format!("rebalance {rebalance}\n")).collect();
    format!("{}{}\n{}{rebalances}{}", trace(run, view), invariants(run), reached(run), totals(run))
}

/// The title, and the trace if the run kept one.
fn trace(run: &Run, view: View) -> String {
    let names = Names::of(&run.entries, run.topics.clone());
    let mut lines = Terminal::new(names, view);
    let mut text = format!("{}\nseed {}   {}\n\n", run.scenario.title, run.seed, run.source);
    if run.entries.is_empty() {
        return text;
    }
    let _ = writeln!(text, "{}", lines.head());
    for entry in &run.entries {
        if let Some(line) = lines.line(entry) {
            let _ = writeln!(text, "{line}");
        }
    }
    text.push('\n');
    text
}

/// The verdict table, what was missed, and how to see the run again.
pub fn verdicts(run: &Run) -> String {
    let mut text = format!("{}\n{}{}{}", invariants(run), reached(run), totals(run), run.replay_line());
    let disappointments = run.disappointments();
    if disappointments.is_empty() {
        let _ = writeln!(text, "\nAs expected{}.", run.reservation());
    } else {
        text.push_str("\nNot as expected:\n");
        for sentence in disappointments {
            let _ = writeln!(text, "- {}", with_title(&sentence));
        }
    }
    text
}

fn invariants(run: &Run) -> String {
    let width = run.verdicts.iter().map(|verdict| title(verdict.promise).chars().count()).max().unwrap_or(0).max(9);
    let mut text = format!("{:width$}  {:<8} detail\n", "invariant", "verdict");
    for verdict in &run.verdicts {
        let Verdict { promise, outcome, detail, at } = verdict;
        let place = match at {
            Some(index) if *outcome == Outcome::Broken => format!("event {index}: "),
            _ => String::new(),
        };
        let detail = detail.replace(['\n', '\r'], " ");
        let line = format!("{:width$}  {outcome:<8} {place}{detail}", title(promise));
        let _ = writeln!(text, "{}", line.trim_end());
    }
    for sentence in compare(&run.verdicts).sentences() {
        let _ = writeln!(text, "{}", with_title(&sentence));
    }
    text
}

fn reached(run: &Run) -> String {
    let reached: Vec<String> = run.reached.iter().map(ToString::to_string).collect();
    format!("reached   {}\n", if reached.is_empty() { "nothing".into() } else { reached.join(", ") })
}

/// The run's records and its digest.
pub(crate) fn totals(run: &Run) -> String {
    let mut text = String::new();
    let stats = &run.stats;
    let Stats { acknowledged, consumed, simulated, .. } = stats;
    let (seconds, clock) = (simulated.as_secs_f64(), if run.is_real() { "real" } else { "simulated" });
    let _ =
        writeln!(text, "records   {acknowledged} acknowledged, {consumed} consumed, in {seconds:.3} {clock} seconds");
    let _ = match run.real_cluster() {
        None => writeln!(text, "digest    {}   events {}", run.digest, stats.events),
        Some((broker, left_out)) => {
            let count = run.verdicts.iter().filter(|verdict| verdict.is_not_checked()).count();
            let all = [vec![format!("{count} invariants that need the brokers' trace")], left_out].concat().join(", ");
            writeln!(text, "cluster   real processes of {broker}; this run does not replay\nnot checked  {all}")
        }
    };
    text
}

/// Seconds with microseconds.
pub(crate) fn seconds(time: Time) -> String {
    let micros = time.0 / 1_000;
    format!("{}.{:06}", micros / 1_000_000, micros % 1_000_000)
}
