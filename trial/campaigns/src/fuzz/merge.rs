//! Merges the results of several campaigns, as if one machine had run all their seeds.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use miette::miette;
use runner::files::{read_file, write_file};

use super::findings::Findings;
use super::location::Location;
use super::mirror::{self, Mirror};
use super::plan::{NotRun, Plan};
use super::state::{self, Saved};
use crate::exit::Exit;
use crate::points;
use crate::shard::Shard;

/// More missing shards than this are not named one by one.
const MISSING_MAX: usize = 100;

/// The results of one folder.
struct Part {
    folder: PathBuf,
    saved: Saved,
    is_running: bool,
}

/// `print` gets the merged findings and their wall time, before the upload to `out`.
pub fn merge(
    places: &[Location],
    out: Option<&Location>,
    points: Option<&Path>,
    print: impl FnOnce(&Findings, Duration),
) -> miette::Result<Exit> {
    let reached_elsewhere = points.map(points::read).transpose()?.unwrap_or_default();
    let folders = mirror::gather(places)?;
    let mut mirror = out.map_or(Ok(None), Mirror::open)?;
    let out = out.map(|out| out.folder.as_path());
    let parts: Vec<Part> = folders.iter().map(|folder| Part::read(folder)).collect::<miette::Result<_>>()?;
    let Some((first, others)) = parts.split_first() else { return Err(miette!("there is no folder to merge")) };
    for other in others {
        first.belongs_to(other)?;
    }
    let done: BTreeSet<u64> = parts.iter().flat_map(|part| part.saved.runs.keys().copied()).collect();
    let mut left: Vec<NotRun> = parts.iter().flat_map(|part| part.left(&done)).collect();
    left.extend(missing(&parts, &done));
    if let Some(out) = out {
        loses_nothing(first, out, &done)?;
        parts.iter().try_for_each(|part| part.copy_failures(out))?;
    }
    let saved = joined(parts, out)?;
    if let Some(out) = out {
        write_file(&state::file(out), saved.text()?.as_bytes())?;
    }
    let (wall, mut findings) = (saved.wall, saved.findings());
    findings.reached_elsewhere = reached_elsewhere;
    findings.left = left;
    print(&findings, wall);
    mirror.as_mut().map_or(Ok(()), Mirror::upload)?;
    Ok(findings.exit())
}

impl Part {
    fn read(folder: &Path) -> miette::Result<Part> {
        let file = state::file(folder);
        if !file.exists() {
            let what = if folder.exists() { "has no results of `trial fuzz`" } else { "does not exist" };
            let help = "give the folders that `trial fuzz --out` wrote";
            return Err(miette!(help = help, "{} {what}", folder.display()));
        }
        // Whether it runs is asked first: what it writes meanwhile is read, and not missed.
        let is_running = state::is_running(&file);
        Ok(Part { folder: folder.to_owned(), saved: Saved::read(&file)?, is_running })
    }

    /// # Errors
    /// If the two are no parts of one fuzz.
    fn belongs_to(&self, other: &Part) -> miette::Result<()> {
        let (one, two) = (&self.saved.header, &other.saved.header);
        let (here, there) = (self.folder.display(), other.folder.display());
        if one.kind() != two.kind() {
            let help = "merge folders with the same --profile and --plant";
            return Err(miette!(help = help, "{here} has {}, and {there} has {}", one.kind(), two.kind()));
        }
        if one.program != two.program {
            let help = "run every shard with a copy of the same binary: a different build may produce different runs";
            return Err(miette!(help = help, "different builds of trial wrote {here} and {there}"));
        }
        Ok(())
    }

    /// Copies the folders of its failures.
    fn copy_failures(&self, out: &Path) -> miette::Result<()> {
        let canonical = |folder: &Path| folder.canonicalize().ok();
        if canonical(&self.folder) == canonical(out) {
            return Ok(());
        }
        for name in state::files_of_failures(&self.folder)? {
            write_file(&out.join(&name), &read_file(&self.folder.join(&name))?)?;
        }
        Ok(())
    }

    /// What it was asked to run, and did not, or not yet.
    fn left(&self, done: &BTreeSet<u64>) -> Vec<NotRun> {
        let left = self.saved.plans.iter().filter_map(|(plan, end)| {
            let spans = plan.left(done);
            let why = match end {
                Some(_) if spans.is_empty() => return None,
                Some(end) => end.why(),
                None if self.is_running => "it is still running",
                None => "it was cut short, or still runs on another machine",
            };
            Some(NotRun { plan: *plan, folder: Some(self.folder.display().to_string()), spans, why })
        });
        left.collect()
    }
}

/// # Errors
/// If a folder has results, or gets some, that would be lost if the merged ones took their place.
fn loses_nothing(part: &Part, out: &Path, done: &BTreeSet<u64>) -> miette::Result<()> {
    let file = state::file(out);
    if !file.exists() {
        return Ok(());
    }
    if state::is_running(&file) {
        let help = "choose another folder with --out, or wait until that campaign ends";
        return Err(miette!(help = help, "a running fuzz campaign is writing to {}", out.display()));
    }
    let there = Saved::read(&file)?;
    let is_same = there.header == part.saved.header && there.runs.keys().all(|seed| done.contains(seed));
    if is_same {
        return Ok(());
    }
    let help = "choose another folder with --out, or add this one to the folders to merge";
    Err(miette!(help = help, "{} has results that the merge would overwrite", out.display()))
}

/// Shards that no folder has.
fn missing(parts: &[Part], done: &BTreeSet<u64>) -> Vec<NotRun> {
    // One shard may have been given more seeds, or more time, than another.
    let mut shards: BTreeMap<(u64, u64), (Option<u64>, BTreeSet<u64>)> = BTreeMap::new();
    for plan in parts.iter().flat_map(|part| part.saved.plans.keys()) {
        let (last, there) = shards.entry((plan.from, plan.shard.of)).or_default();
        *last = plan.last.max(*last);
        there.insert(plan.shard.number);
    }
    let mut missing = Vec::new();
    for ((from, of), (last, there)) in shards {
        for number in (1..=of).filter(|number| !there.contains(number)).take(MISSING_MAX) {
            let plan = Plan { from, last, shard: Shard { number, of } };
            let spans = plan.left(done);
            if !spans.is_empty() {
                missing.push(NotRun { plan, folder: None, spans, why: "no folder has this shard" });
            }
        }
    }
    missing
}

/// All results as those of one fuzz, whose failures are in `folder`, or else where they were.
fn joined(parts: Vec<Part>, folder: Option<&Path>) -> miette::Result<Saved> {
    let mut parts = parts.into_iter().map(|mut part| {
        part.saved.small.values_mut().for_each(|small| small.moved(folder.unwrap_or(&part.folder)));
        part.saved
    });
    let mut all = parts.next().ok_or_else(|| miette!("there is nothing to merge"))?;
    for part in parts {
        // They ran side by side.
        all.wall = all.wall.max(part.wall);
        for (plan, end) in part.plans {
            let known = all.plans.entry(plan).or_default();
            *known = known.or(end);
        }
        part.runs.into_values().for_each(|outcome| all.add(outcome));
        part.small.into_iter().for_each(|(reason, small)| all.add_shrunk(reason, small));
    }
    Ok(all)
}
