//! The results of a campaign, as a file of JSON lines. An interruption, even by SIGKILL, loses only the current runs.
//!
//! ```text
//! {"fuzz":1,"profile":"standard","plant":null,"program":"…"}        which fuzz it is, and by which program
//! {"plan":{"from":1,"last":100,"shard":"1/1"}}                      what it is asked to run, each time that it begins
//! {"seed":7,"simulated":…,"reason":…}                               a run
//! {"small":…,"reason":…}                                            the first failure of a kind, shrunk
//! {"end":"all_ran","wall_ms":…}                                     why it ended
//! ```
//! Another program gives other runs: then all seeds are run again, those first that failed. As long as a fuzz runs, it
//! holds a lock on its file, which others may share.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};
use std::time::Duration;

use miette::{IntoDiagnostic, WrapErr, miette};
use model::Bug;
use model::sorted::{SortedMap, SortedSet};
use runner::Reason;
use runner::files::{read_text, write_file};
use scenarios::Generator;
use serde::{Deserialize, Serialize};

use super::findings::{Findings, SeedResult, ShrunkFailure};
use super::plan::{End, Plan};
use crate::files::{GENERATED_FILE, StateFile, build_id};

pub(super) const FILE: &str = "fuzz.jsonl";

/// The form of this file.
const VERSION: u32 = 1;

/// Which fuzz it is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Header {
    fuzz: u32,
    profile: String,
    plant: Option<Bug>,
    /// An earlier release has mutated the scenarios, so its runs have numbers instead of seeds.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    guided: bool,
    /// The flags of a real cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    on: Option<String>,
    pub(crate) program: String,
}

#[derive(Serialize, Deserialize)]
struct PlanLine {
    plan: Plan,
}

#[derive(Serialize, Deserialize)]
struct EndLine {
    end: End,
    wall_ms: u64,
}

#[derive(Serialize, Deserialize)]
struct ShrunkLine {
    small: ShrunkFailure,
    reason: Reason,
}

impl EndLine {
    fn new(end: End, wall: Duration) -> EndLine {
        EndLine { end, wall_ms: u64::try_from(wall.as_millis()).unwrap_or(u64::MAX) }
    }
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Line {
    Run(SeedResult),
    Small(ShrunkLine),
    Plan(PlanLine),
    End(EndLine),
}

/// What a fuzz left in its file.
pub(crate) struct Saved {
    pub(crate) header: Header,
    /// What it was asked to run, and why each of that ended; none: it did not say.
    pub(crate) plans: SortedMap<Plan, Option<End>>,
    pub(crate) runs: BTreeMap<u64, SeedResult>,
    pub(crate) small: SortedMap<Reason, ShrunkFailure>,
    /// Failures that were being shrunk when it was interrupted, by their seeds.
    reducing: BTreeMap<Reason, u64>,
    pub(crate) wall: Duration,
}

/// What earlier runs left.
#[derive(Default)]
pub(crate) struct Resumed {
    /// Seeds that failed in another program.
    pub(crate) again: BTreeSet<u64>,
    /// Failures that are still to be shrunk, by their seeds.
    pub(crate) reducing: BTreeMap<Reason, u64>,
    pub(crate) findings: Findings,
    /// The time that it took to get these findings.
    pub(crate) wall: Duration,
}

/// The file, open for appending.
pub(crate) struct State(StateFile);

impl State {
    /// Opens the state of a fuzz in a folder, or begins one.
    ///
    /// # Errors
    /// If nothing can be written there, or another fuzz is there.
    pub(crate) fn open(folder: &Path, header: Header, plan: Plan) -> miette::Result<(State, Resumed)> {
        let path = file(folder);
        let before = if path.exists() { before(&path, &header)? } else { Resumed::default() };
        if before.findings.ran.is_empty() {
            let line = serde_json::to_string(&header).into_diagnostic()?;
            write_file(&path, format!("{line}\n").as_bytes())?;
        }
        let mut state = StateFile::open(path)?;
        // On a file system without locks, a merge cannot tell that this campaign is running.
        let _unlocked = state.file.try_lock_shared();
        // This ends a line that an interruption may have cut short.
        if !before.findings.ran.is_empty() {
            state.write_line("")?;
        }
        state.append(&PlanLine { plan })?;
        Ok((State(state), before))
    }

    pub(crate) fn end(&mut self, end: End, wall: Duration) -> miette::Result<()> {
        self.0.append(&EndLine::new(end, wall))
    }

    pub(crate) fn write(&mut self, outcome: &SeedResult) -> miette::Result<()> {
        self.0.append(outcome)
    }

    pub(crate) fn write_shrunk(&mut self, reason: &Reason, shrunk: &ShrunkFailure) -> miette::Result<()> {
        self.0.append(&ShrunkLine { small: shrunk.clone(), reason: reason.clone() })
    }
}

impl Header {
    /// Of a fuzz by this program.
    pub(crate) fn new(profile: Generator, plant: Option<Bug>, on: Option<String>) -> miette::Result<Header> {
        Ok(Header { fuzz: VERSION, profile: profile.name().into(), plant, guided: false, on, program: build_id()? })
    }

    /// # Errors
    /// If its runs are of scenarios that no seed gives.
    pub(crate) fn has_seeds(&self, folder: &Path) -> miette::Result<()> {
        if self.guided {
            let help = "give the folder of a `trial fuzz` that ran without --guided";
            return Err(miette!(
                help = help,
                "{} holds a guided campaign, whose scenarios cannot be generated from seeds",
                folder.display()
            ));
        }
        Ok(())
    }

    pub(crate) fn profile(&self) -> &str {
        &self.profile
    }

    /// What a fuzz is, but for the program.
    pub(crate) fn kind(&self) -> String {
        let planted = self.plant.map_or(String::new(), |bug| format!(" and {} planted", bug.name()));
        let guided = if self.guided { "a guided campaign" } else { "a campaign" };
        let on = self.on.as_ref().map_or(String::new(), |flags| format!(", {flags}"));
        format!("{guided} with the {} profile{planted}{on}", self.profile)
    }
}

impl Saved {
    /// Reads what a fuzz left in a folder.
    ///
    /// # Errors
    /// If there is nothing, or something else.
    pub(crate) fn read(path: &Path) -> miette::Result<Saved> {
        let text = read_text(path)?;
        let header = text.lines().next().and_then(|first| serde_json::from_str(first).ok());
        let header: Header = header.filter(|header: &Header| header.fuzz == VERSION).ok_or_else(|| {
            let help = "remove it, or choose another folder";
            miette!(help = help, "{} is not a results file of `trial fuzz`", path.display())
        })?;
        let mut saved = Saved {
            header,
            plans: SortedMap::new(),
            runs: BTreeMap::new(),
            small: SortedMap::new(),
            reducing: BTreeMap::new(),
            wall: Duration::ZERO,
        };
        let mut current = None;
        for line in text.lines().skip(1) {
            match serde_json::from_str(line) {
                Ok(Line::Run(outcome)) => {
                    saved
                        .reducing
                        .extend(outcome.reason.clone().filter(|_| outcome.reducing).map(|it| (it, outcome.seed)));
                    saved.add(outcome);
                }
                Ok(Line::Small(ShrunkLine { small, reason })) => {
                    saved.reducing.remove(&reason);
                    saved.add_shrunk(reason, small);
                }
                Ok(Line::Plan(PlanLine { plan })) => {
                    saved.plans.insert(plan, None);
                    current = Some(plan);
                }
                Ok(Line::End(EndLine { end, wall_ms })) => {
                    saved.plans.extend(current.map(|plan| (plan, Some(end))));
                    // What failed to be shrunk would fail again.
                    if end == End::Failed {
                        saved.reducing.clear();
                    }
                    saved.wall += Duration::from_millis(wall_ms);
                }
                // A line that was cut short: its run is done again.
                Err(_) => {}
            }
        }
        Ok(saved)
    }

    pub(crate) fn add(&mut self, outcome: SeedResult) {
        match self.runs.entry(outcome.seed) {
            Entry::Vacant(entry) => _ = entry.insert(outcome),
            Entry::Occupied(mut entry) => entry.get_mut().join(outcome),
        }
    }

    /// Keeps the one with the lowest seed.
    pub(crate) fn add_shrunk(&mut self, reason: Reason, small: ShrunkFailure) {
        let is_earlier = |other: &ShrunkFailure| other.generated() <= small.generated();
        if !self.small.get(&reason).is_some_and(is_earlier) {
            self.small.insert(reason, small);
        }
    }

    pub(crate) fn findings(&self) -> Findings {
        let mut findings = Findings::default();
        self.runs.values().cloned().for_each(|outcome| findings.take(outcome));
        self.small.iter().for_each(|(reason, small)| findings.add_shrunk(reason, small.clone()));
        findings
    }

    /// The same as a file.
    pub(crate) fn text(&self) -> miette::Result<String> {
        let mut lines = vec![serde_json::to_string(&self.header)];
        let mut wall = self.wall;
        for (&plan, end) in &self.plans {
            lines.push(serde_json::to_string(&PlanLine { plan }));
            lines.extend(end.map(|end| serde_json::to_string(&EndLine::new(end, std::mem::take(&mut wall)))));
        }
        lines.extend(self.runs.values().map(serde_json::to_string));
        for (reason, small) in &self.small {
            lines.push(serde_json::to_string(&ShrunkLine { small: small.clone(), reason: reason.clone() }));
        }
        let lines: Vec<String> = lines.into_iter().collect::<Result<_, _>>().into_diagnostic()?;
        Ok(lines.join("\n") + "\n")
    }
}

/// The file of a fuzz.
pub(crate) fn file(folder: &Path) -> PathBuf {
    folder.join(FILE)
}

/// The files in the folders of its failures, relative to the folder of the fuzz.
pub(super) fn files_of_failures(folder: &Path) -> miette::Result<Vec<PathBuf>> {
    let mut names = Vec::new();
    for failure in entries(folder)?.into_iter().filter(|failure| failure.join(GENERATED_FILE).exists()) {
        let files = entries(&failure)?.into_iter().filter(|file| file.is_file());
        names.extend(files.filter_map(|file| Some(file.strip_prefix(folder).ok()?.to_owned())));
    }
    Ok(names)
}

/// What a folder has, in the order of the names.
fn entries(folder: &Path) -> miette::Result<SortedSet<PathBuf>> {
    let entries = folder.read_dir().and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    entries.into_diagnostic().wrap_err_with(|| format!("cannot read {}", folder.display()))
}

/// True if a fuzz is writing this file, as far as this machine can tell.
pub(crate) fn is_running(path: &Path) -> bool {
    // Some shared folders lock only what is open for writing.
    let file = File::options().append(true).open(path);
    file.is_ok_and(|file| matches!(file.try_lock(), Err(TryLockError::WouldBlock)))
}

fn before(path: &Path, header: &Header) -> miette::Result<Resumed> {
    let saved = Saved::read(path)?;
    if saved.header.kind() != header.kind() {
        return Err(miette!(
            help = "choose another folder with --out",
            "{} belongs to {}",
            path.display(),
            saved.header.kind()
        ));
    }
    let findings = saved.findings();
    if saved.header.program != header.program {
        return Ok(Resumed { again: findings.failed, ..Resumed::default() });
    }
    Ok(Resumed { again: BTreeSet::new(), reducing: saved.reducing, findings, wall: saved.wall })
}
