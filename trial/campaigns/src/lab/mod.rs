//! The labs in which a student writes a replicated log: a [`Log`] in lab 5, and a [`Replica`] in labs 6 and 7.
//!
//! A seed gives a plan of records and faults. The plan runs in a [`Simulation`](crate::Simulation), while the lab
//! checks what the student's code does. A plan that fails is shrunk, and drawn on the course's stage.

mod log;
mod replication;
mod shrink;
mod story;

use std::ops::Range;
use std::path::{Path, PathBuf};

use reports::internal::lab_page;
use runner::files::write_file;
use serde_json::json;

pub use self::log::{File, Log, checksum};
pub use self::replication::{Broker, BrokerId, Record, Replica};
use self::story::Story;
use crate::assert::{fail, runs_folder};

/// The seeds of each stage in a plain `cargo test`. Each `lab.toml` has the same number.
const SEEDS: Range<u64> = 1..51;
const PICTURE: &str = "stage.html";
const UNFINISHED: &str = "the program did not finish this seed: look for an endless loop or recursion";

/// A lab together with a student's solution.
pub struct Lab {
    title: &'static str,
    stages: Vec<&'static str>,
    /// From the index of a stage and a seed to the smallest run that fails, if one does.
    check: fn(usize, u64) -> Option<Story>,
}

/// Why a solution has failed a stage.
#[derive(Debug)]
#[non_exhaustive]
pub struct Failure {
    /// The first seed that fails.
    pub seed: u64,
    /// What went wrong.
    pub sentence: String,
    /// The smallest run that was found, with a line for each step.
    pub run: Vec<String>,
    /// That run on the course's stage, as an HTML page.
    pub page: String,
}

impl Lab {
    /// Lab 5: a log that survives power losses.
    pub fn log<L: Log>() -> Lab {
        let stages = log::STAGES.iter().map(|stage| stage.name).collect();
        Lab { title: "Lab 5", stages, check: |stage, seed| log::check::<L>(&log::STAGES[stage], seed) }
    }

    /// Lab 6: followers and a high watermark, with one leader for good.
    pub fn follower<R: Replica>() -> Lab {
        use replication::{FOLLOWER_STAGES, check};
        let stages = FOLLOWER_STAGES.iter().map(|stage| stage.name).collect();
        Lab { title: "Lab 6", stages, check: |stage, seed| check::<R>(&FOLLOWER_STAGES[stage], seed) }
    }

    /// Lab 7: failover with leader epochs and truncation.
    pub fn failover<R: Replica>() -> Lab {
        use replication::{FAILOVER_STAGES, check};
        let stages = FAILOVER_STAGES.iter().map(|stage| stage.name).collect();
        Lab { title: "Lab 7", stages, check: |stage, seed| check::<R>(&FAILOVER_STAGES[stage], seed) }
    }

    /// The names of the stages, from no faults to all.
    pub fn stages(&self) -> &[&'static str] {
        &self.stages
    }

    /// Runs one seed of a stage.
    ///
    /// # Errors
    /// If the solution breaks a rule of the lab, or panics.
    ///
    /// # Panics
    /// If the lab has no such stage.
    pub fn grade(&self, stage: &str, seed: u64) -> Result<(), Failure> {
        let Some(story) = (self.check)(self.index_of(stage), seed) else { return Ok(()) };
        let (subject, sentence) = (format!("{}, stage {stage}, seed {seed}", self.title), story.sentence());
        let page = lab_page(&subject, &sentence, &command(stage, seed), &story.events());
        Err(Failure { seed, sentence, run: story.lines(), page })
    }

    /// The body of a lab's `tests/grade.rs`. It runs the stages in order, and stops at the first failure.
    ///
    /// | variable | meaning | default |
    /// |---|---|---|
    /// | `TRIAL_LAB_STAGE` | the name of the only stage to run | all stages |
    /// | `TRIAL_LAB_SEEDS` | `FIRST..END`, where the end is exclusive | `1..51` |
    /// | `TRIAL_LAB_OUT` | the folder for `result.json` and the picture | `target/trial/lab` |
    ///
    /// # Panics
    /// If a stage fails, a variable is invalid, or a file cannot be written.
    pub fn test(&self) {
        let variable = |name| std::env::var(name).ok();
        let stages = match variable("TRIAL_LAB_STAGE") {
            Some(stage) => vec![self.stages[self.index_of(&stage)]],
            None => self.stages.clone(),
        };
        let seeds = variable("TRIAL_LAB_SEEDS").map_or(SEEDS, |text| {
            parse_seeds(&text).unwrap_or_else(|| panic!("TRIAL_LAB_SEEDS is {text:?}; write a range such as 1..51"))
        });
        let out = std::env::var_os("TRIAL_LAB_OUT").map_or_else(|| runs_folder().join("lab"), PathBuf::from);
        for stage in stages {
            if let Err(Failure { seed, sentence, run, .. }) = self.grade_into(&out, stage, seeds.clone()) {
                panic!(
                    "stage {stage} failed: {sentence}\n\nThe smallest run that shows it:\n  {}\n\n\
                     picture  {}\nrepeat   {}\n",
                    run.join("\n  "),
                    out.join(PICTURE).display(),
                    command(stage, seed)
                );
            }
            println!("stage {stage} passed");
        }
    }

    fn grade_into(&self, out: &Path, stage: &str, seeds: Range<u64>) -> Result<(), Failure> {
        let write = |name: &str, text: &str| write_file(&out.join(name), text.as_bytes()).unwrap_or_else(fail);
        let report = |end: u64, failure: serde_json::Value| {
            let result = json!({ "passed": failure.is_null(), "seeds_run": end - seeds.start, "failure": failure });
            write("result.json", &result.to_string());
        };
        for seed in seeds.clone() {
            // The watchdog or a stack overflow ends the process at once, and then this result stays.
            report(seed + 1, json!({ "sentence": UNFINISHED, "seed": seed, "run": [], "picture": null }));
            self.grade(stage, seed).inspect_err(|Failure { sentence, run, page, .. }| {
                write(PICTURE, page);
                report(seed + 1, json!({ "sentence": sentence, "seed": seed, "run": run, "picture": PICTURE }));
            })?;
        }
        report(seeds.end, serde_json::Value::Null);
        Ok(())
    }

    fn index_of(&self, stage: &str) -> usize {
        let index = self.stages.iter().position(|name| *name == stage);
        index.unwrap_or_else(|| panic!("there is no stage {stage:?}; choose from: {}", self.stages.join(", ")))
    }
}

fn command(stage: &str, seed: u64) -> String {
    format!("TRIAL_LAB_STAGE={stage} TRIAL_LAB_SEEDS={seed}..{} cargo test --test grade", seed.saturating_add(1))
}

/// An empty range is refused, because any solution would pass it.
fn parse_seeds(text: &str) -> Option<Range<u64>> {
    let (first, end) = text.split_once("..")?;
    Some(first.parse().ok()?..end.parse().ok()?).filter(|seeds| !seeds.is_empty())
}
