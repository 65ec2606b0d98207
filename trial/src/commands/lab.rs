//! `trial lab`: lists the labs, writes a starter, and grades it. `docs/labs.md` has the format of a lab.
//!
//! ```text
//! start, grade           the two commands
//! folder                 the file that says which lab a student's folder is for, and how its program runs
//! on_test, on_simulation run one stage, on `trial test` or on the lab's own test program
//! running                the limits of builds and test programs, and ctrl-c
//! verdict                a grade as text, JSON and JUnit
//! ```
#![allow(clippy::disallowed_methods, reason = "a student's program is real files and processes")]

mod folder;
mod grade;
mod on_simulation;
mod on_test;
mod running;
mod start;
mod verdict;

use std::path::Path;
use std::time::Duration;

use clap::{Args, Subcommand};
use miette::miette;
use scenarios::internal::{Lab, RunsOn, Stage, labs};

use super::{Exit, print, program};

/// Many times what a short stage takes on a busy machine.
const TIME_LIMIT: Duration = Duration::from_secs(60);

#[derive(Args)]
#[command(after_help = "Without a command: lists the labs.\n\n\
                        Grading builds and runs the student's program without a sandbox, with all your rights.")]
pub(crate) struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Subcommand)]
enum Command {
    /// Write a lab's starter and its instructions into a folder
    Start(start::Arguments),
    /// Build a student's program and grade it, stage by stage. It runs without a sandbox
    Grade(grade::Arguments),
}

pub(crate) fn lab(arguments: &Arguments) -> miette::Result<Exit> {
    match &arguments.command {
        None => list(),
        Some(Command::Start(arguments)) => start::start(arguments),
        Some(Command::Grade(arguments)) => grade::grade(arguments),
    }
}

fn list() -> miette::Result<Exit> {
    let labs = labs()?;
    let width = labs.iter().map(|lab| lab.title.chars().count()).max().unwrap_or(0);
    for lab in &labs {
        let (number, stages, languages) = (lab.number().unwrap_or(0), lab.stages.len(), lab.languages().join(", "));
        let others = if lab.runs_on == RunsOn::Test { ", or any other language" } else { "" };
        print(&format!("{number:>2}  {:width$}  {stages} stages  {languages}{others}\n", lab.title));
    }
    print(&format!("\nThey build on lessons A to G. Begin with:\n  {} lab start 1 my-producer\n", program()));
    Ok(Exit::AsExpected)
}

/// A number is a built-in lab, and anything else a folder whose path starts at `base`. Also returns what finds the lab
/// from any folder.
fn find(name: &str, base: &Path) -> miette::Result<(Lab, String)> {
    let (lab, reference) = match name.parse::<u32>() {
        Ok(number) => {
            let help = format!("`{} lab` lists the labs; for a folder of that name, write ./{name}", program());
            let found = labs()?.into_iter().find(|lab| lab.number() == Some(number));
            (found.ok_or_else(|| miette!(help = help, "there is no lab {number}"))?, number.to_string())
        }
        Err(_) => {
            let folder = base.join(name);
            let absolute = folder.canonicalize().map_err(|error| {
                let help = "give the number of a built-in lab, or the folder of a teacher's lab";
                miette!(help = help, "cannot read the lab {}: {error}", folder.display())
            })?;
            (Lab::load(&folder)?, absolute.display().to_string())
        }
    };
    Ok((checked(lab)?, reference))
}

/// Reads the test of each stage. A mistake in the last one must not wait for the first student who gets there.
pub(super) fn checked(lab: Lab) -> miette::Result<Lab> {
    if lab.runs_on == RunsOn::Test {
        (0..lab.stages.len()).try_for_each(|index| on_test::options(&lab, index, Path::new(""), &[]).map(drop))?;
    }
    Ok(lab)
}

fn time_limit(stage: &Stage) -> Duration {
    stage.time_limit.map_or(TIME_LIMIT, |span| span.0)
}
