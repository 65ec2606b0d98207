//! A run as a file of JSON lines: everything that its reports show, to be shown again later and elsewhere.
//!
//! ```text
//! {"run":1,"source":…,"seed":…,"digest":…,"scenario":"…","verdicts":[…],…}      what it was, and what came of it
//! {"index":0,"time":…,"node":…,"kind":…}                                        its trace, an entry a line
//! {"history":1,"claims":{…}}                                                    the rest: its history file
//! ```

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Write};

use evidence::{Entry, History, HistoryError};
use invariants::{Outcome, Verdict};
use model::TopicId;
use scenarios::{INVARIANTS, Reach, Spec};
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::run::{Run, Stats};

/// The form of this file.
const VERSION: u32 = 1;

/// Why a run's file cannot be read.
#[derive(Debug, Error)]
pub enum RunError {
    #[error("line {line} cannot be read: {error}")]
    Read { line: usize, error: io::Error },
    #[error("line {line} is invalid: {why}")]
    Line { line: usize, why: String },
    #[error("it has format {0}, and this version of trial reads only format {VERSION}")]
    Version(u32),
    #[error("the file is truncated: it ends before the history")]
    Short,
    #[error("invalid history: {0}")]
    History(#[from] HistoryError),
}

#[derive(Serialize, Deserialize)]
struct Head {
    run: u32,
    source: String,
    seed: u64,
    digest: String,
    replay: String,
    /// As a scenario file has it.
    scenario: String,
    verdicts: Vec<Judged>,
    topics: BTreeMap<TopicId, String>,
    reached: Vec<Reach>,
    points: BTreeMap<String, u64>,
    missed: Vec<String>,
    stats: Stats,
}

#[derive(Serialize, Deserialize)]
struct Judged {
    promise: String,
    outcome: String,
    detail: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    at: Option<u64>,
}

/// Writes a run and its history. [`Run::scenario`] is only the base of `scenario`.
///
/// # Errors
/// Those of the sink.
pub fn save(scenario: &Spec, run: &Run, history: &History, mut sink: impl Write) -> io::Result<()> {
    let judged = run.verdicts.iter().map(|verdict| Judged {
        promise: verdict.promise.into(),
        outcome: verdict.outcome.name().into(),
        detail: verdict.detail.clone(),
        at: verdict.at,
    });
    let head = Head {
        run: VERSION,
        source: run.source.clone(),
        seed: run.seed,
        digest: run.digest.clone(),
        replay: run.replay.clone(),
        scenario: scenario.to_toml(),
        verdicts: judged.collect(),
        topics: run.topics.clone(),
        reached: run.reached.clone(),
        points: run.points.iter().map(|(point, count)| ((*point).to_owned(), *count)).collect(),
        missed: run.missed.clone(),
        stats: run.stats,
    };
    serde_json::to_writer(&mut sink, &head)?;
    writeln!(sink)?;
    for entry in &run.entries {
        serde_json::to_writer(&mut sink, entry)?;
        writeln!(sink)?;
    }
    history.write(sink)
}

/// Reads what [`save`] has written.
///
/// # Errors
/// The first line that is invalid.
pub fn load(source: impl BufRead) -> Result<(Spec, Run, History), RunError> {
    let mut lines = Lines { source, line: 0 };
    let head = lines.head()?;
    let mut entries: Vec<Entry> = Vec::new();
    let first = loop {
        let text = lines.next()?.ok_or(RunError::Short)?;
        if text.starts_with("{\"claims\"") || text.starts_with("{\"history\"") {
            break text;
        }
        entries.push(lines.parse(&text)?);
    };
    let history = History::read(BufReader::new(io::Read::chain(first.as_bytes(), lines.source)))?;
    let (scenario, run) = assemble(head, entries)?;
    Ok((scenario, run, history))
}

/// Reads a run without its trace from the first line of its file.
///
/// # Errors
/// As [`load`].
pub fn read_head(line: &str) -> Result<Run, RunError> {
    assemble(Lines { source: line.as_bytes(), line: 0 }.head()?, Vec::new()).map(|(_, run)| run)
}

fn assemble(head: Head, entries: Vec<Entry>) -> Result<(Spec, Run), RunError> {
    let verdicts = head.verdicts.into_iter().map(verdict).collect::<Result<_, _>>()?;
    let scenario = Spec::parse("the run's scenario", &head.scenario)
        .map_err(|error| RunError::Line { line: 1, why: error.to_string() })?;
    let known = model::coverage::names();
    let run = Run {
        scenario: scenario.base.clone(),
        source: head.source,
        seed: head.seed,
        digest: head.digest,
        replay: head.replay,
        verdicts,
        entries,
        topics: head.topics,
        reached: head.reached,
        // Points that this program does not have say nothing here.
        points: head.points.iter().filter_map(|(point, count)| Some((*known.get(point.as_str())?, *count))).collect(),
        missed: head.missed,
        stats: head.stats,
    };
    Ok((scenario, run))
}

#[derive(Deserialize)]
struct Version {
    run: u32,
}

struct Lines<R> {
    source: R,
    line: usize,
}

impl<R: BufRead> Lines<R> {
    fn head(&mut self) -> Result<Head, RunError> {
        let head = self.next()?.ok_or(RunError::Short)?;
        let version: Version = self.parse(&head)?;
        if version.run != VERSION {
            return Err(RunError::Version(version.run));
        }
        self.parse(&head)
    }

    fn next(&mut self) -> Result<Option<String>, RunError> {
        self.line += 1;
        let mut text = String::new();
        match self.source.read_line(&mut text) {
            Ok(0) => Ok(None),
            Ok(_) => Ok(Some(text)),
            Err(error) => Err(RunError::Read { line: self.line, error }),
        }
    }

    fn parse<T: for<'de> Deserialize<'de>>(&self, text: &str) -> Result<T, RunError> {
        serde_json::from_str(text).map_err(|error| RunError::Line { line: self.line, why: error.to_string() })
    }
}

fn verdict(judged: Judged) -> Result<Verdict, RunError> {
    let wrong = |why: String| RunError::Line { line: 1, why };
    let outcomes = [Outcome::Unknown, Outcome::Kept, Outcome::Allowed, Outcome::Broken];
    let outcome = outcomes.into_iter().find(|outcome| outcome.name() == judged.outcome);
    let promise = INVARIANTS.iter().find(|promise| **promise == judged.promise);
    Ok(Verdict {
        promise: promise.ok_or_else(|| wrong(format!("unknown invariant \"{}\"", judged.promise)))?,
        outcome: outcome.ok_or_else(|| wrong(format!("unknown verdict \"{}\"", judged.outcome)))?,
        detail: judged.detail,
        at: judged.at,
    })
}
