//! The coverage points, and the file of `--points`: those that earlier commands reached, one per line.

use std::collections::BTreeSet;
use std::path::Path;

use miette::miette;
use runner::files::{read_text, write_file};
use scenarios::Reach;

/// Every point that a run may reach, by name.
pub fn all() -> BTreeSet<String> {
    let seen = Reach::ALL.iter().map(|reach| reach.words());
    seen.chain(model::coverage::names()).map(str::to_owned).collect()
}

/// What the file holds.
///
/// # Errors
/// If it cannot be read, or names a point that this build does not have.
pub fn read(path: &Path) -> miette::Result<BTreeSet<String>> {
    let known = all();
    let passed: BTreeSet<String> = read_text(path)?.lines().map(str::to_owned).collect();
    match passed.iter().find(|point| !known.contains(*point)) {
        None => Ok(passed),
        Some(unknown) => Err(miette!(
            help = "delete the file, and create it again with `trial run --points`",
            "{}: unknown coverage point \"{unknown}\"",
            path.display()
        )),
    }
}

/// Adds to the file, or creates it.
///
/// # Errors
/// As for [`read`]; if it cannot be written.
pub fn add(path: &Path, passed: BTreeSet<String>) -> miette::Result<()> {
    let mut points = if path.exists() { read(path)? } else { BTreeSet::new() };
    points.extend(passed);
    let lines: String = points.iter().map(|point| format!("{point}\n")).collect();
    write_file(path, lines.as_bytes())
}
