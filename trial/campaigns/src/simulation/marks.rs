//! Counts the seeds that reach each "sometimes" mark of a service.

use std::fmt;

use client::marks::{MARKS, Mark, Reached};
use model::text::counted;

/// How many seeds of [`fuzz_with_marks`](super::Simulation::fuzz_with_marks) reached each
/// [`sometimes!`](crate::sometimes) mark of the test program. Its `Display` is a table of them.
#[derive(Clone, Debug)]
pub struct Marks {
    seeds: u64,
    /// By file and line.
    counts: Vec<(&'static Mark, u64)>,
}

impl Marks {
    pub(super) fn new() -> Marks {
        let mut counts: Vec<_> = MARKS.iter().map(|mark| (mark, 0)).collect();
        counts.sort_by_key(|(mark, _)| (mark.file, mark.line));
        Marks { seeds: 0, counts }
    }

    pub(super) fn add_seed(&mut self, reached: &Reached) {
        self.seeds += 1;
        self.counts.iter_mut().for_each(|(mark, seeds)| *seeds += u64::from(reached.contains(mark)));
    }

    /// The names of the marks that no seed reached.
    pub fn unreached(&self) -> Vec<&'static str> {
        self.unreached_marks().map(|mark| mark.name).collect()
    }

    /// How many seeds reached this mark. If several marks have the name, it is the lowest of their counts.
    ///
    /// # Panics
    /// If no mark has this name, so that a misspelled name cannot pass for one that was not reached.
    pub fn seeds(&self, name: &str) -> u64 {
        let counts = self.counts.iter().filter(|(mark, _)| mark.name == name).map(|(_, seeds)| *seeds);
        counts.min().unwrap_or_else(|| panic!("there is no mark {name:?}; the marks are:\n{self}"))
    }

    /// None if every mark was reached.
    pub(super) fn warning(&self) -> Option<String> {
        let lines: String =
            self.unreached_marks().map(|Mark { name, file, line }| format!("\n  {name} ({file}:{line})")).collect();
        let test = std::thread::current().name().filter(|name| *name != "main").map(|name| format!(" of {name}"));
        let subject = counted(self.seeds, "seed");
        (!lines.is_empty())
            .then(|| format!("the {subject}{} did not reach these marks:{lines}", test.unwrap_or_default()))
    }

    fn unreached_marks(&self) -> impl Iterator<Item = &'static Mark> {
        self.counts.iter().filter(|(_, seeds)| *seeds == 0).map(|(mark, _)| *mark)
    }
}

impl fmt::Display for Marks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (Mark { name, file, line }, seeds) in &self.counts {
            writeln!(f, "{seeds:>6} of {} seeds: {name} ({file}:{line})", self.seeds)?;
        }
        Ok(())
    }
}
