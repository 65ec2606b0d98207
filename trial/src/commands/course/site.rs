//! `trial site`: the course as static pages, with every run made beforehand. Nothing is fetched from elsewhere.
//!
//! ```text
//! DIR/index.html   lesson-1.html …   style.css   script.js
//! DIR/runs/lesson-1/seed-1.html      the report of a run; seed-1-change-1.html shows it beside the changed run
//! ```
//! Without script the pages show everything; with it a reader chooses an answer first, then changes the line.

mod html;
mod strip;

use std::path::{Path, PathBuf};

use clap::Args;
use miette::miette;
use scenarios::{Lesson, course};

use super::{LessonRun, comparison, play};
use crate::commands::{Exit, print, print_stderr, write_file};

const STYLE: &str = include_str!("site/style.css");
const SCRIPT: &str = include_str!("site/script.js");

#[derive(Args)]
pub(crate) struct Arguments {
    /// The folder for the site
    #[arg(value_name = "DIR")]
    folder: PathBuf,
    /// Only these lessons, by number [default: all]
    #[arg(value_name = "LESSON")]
    lessons: Vec<usize>,
    /// The maximum number of seeds per lesson
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    seeds: Option<u64>,
}

/// One seed of a lesson: the run as it is, and one for each change.
struct Shown {
    seed: u64,
    before: Page,
    after: Vec<Page>,
}

/// A run, and the page about it, seen from that of its lesson: of a changed run it shows the one before, too.
struct Page {
    played: LessonRun,
    link: String,
}

pub(crate) fn site(arguments: &Arguments) -> miette::Result<Exit> {
    let Arguments { folder, lessons: wanted, seeds } = arguments;
    let lessons = course()?;
    if let Some(number) = wanted.iter().find(|number| !(1..=lessons.len()).contains(*number)) {
        return Err(miette!("there is no lesson {number}: the lessons are numbered 1 to {}", lessons.len()));
    }
    let lessons: Vec<(usize, &Lesson)> =
        (1..).zip(&lessons).filter(|(number, _)| wanted.is_empty() || wanted.contains(number)).collect();
    let seeds_max = seeds.map_or(usize::MAX, |seeds| usize::try_from(seeds).unwrap_or(usize::MAX));
    write_file(&folder.join("style.css"), [page::BASE_STYLE, STYLE].concat().as_bytes())?;
    write_file(&folder.join("script.js"), SCRIPT.as_bytes())?;
    let mut exit = Exit::AsExpected;
    for &(number, lesson) in &lessons {
        print_stderr(&format!("lesson {number}: {}", lesson.title));
        let seeds = lesson.seeds.iter().take(seeds_max);
        let shown = seeds.map(|seed| show(folder, number, lesson, *seed)).collect::<miette::Result<Vec<_>>>()?;
        let is_taught = |shown: &Shown| {
            trial::shows_surprise(lesson, shown.before.played.run())
                && shown.after.iter().all(|page| page.played.is_green())
        };
        if let Some(wrong) = shown.iter().find(|shown| !is_taught(shown)) {
            print_stderr(&format!("lesson {number} does not show its effect with seed {}", wrong.seed));
            exit = Exit::NotAsExpected;
        }
        let page = html::lesson(number, lesson, &shown, &lessons);
        write_file(&folder.join(format!("lesson-{number}.html")), page.as_bytes())?;
    }
    let index = folder.join("index.html");
    write_file(&index, html::index(&lessons).as_bytes())?;
    print(&format!("{} lessons: open {}, or publish the folder as it is\n", lessons.len(), index.display()));
    Ok(exit)
}

/// Runs a lesson with one seed, as it is and with each change, and writes the pages about the runs.
fn show(folder: &Path, number: usize, lesson: &Lesson, seed: u64) -> miette::Result<Shown> {
    let source = format!("lesson-{number}.toml");
    let write = |name: &str, html: String| {
        let link = format!("runs/lesson-{number}/seed-{seed}{name}.html");
        write_file(&folder.join(&link), html.as_bytes()).map(|()| link)
    };
    let played = play(lesson, None, seed, &source)?;
    let link = write("", reports::run_page(&played.finished.scenario, played.run(), &played.finished.history))?;
    let before = Page { played, link };
    let after = (1..).zip(&lesson.changes).map(|(place, change)| {
        let played = play(lesson, Some(change), seed, &source)?;
        let link = write(&format!("-change-{place}"), comparison(&before.played, &played))?;
        Ok(Page { played, link })
    });
    let after = after.collect::<miette::Result<Vec<_>>>()?;
    Ok(Shown { seed, before, after })
}
