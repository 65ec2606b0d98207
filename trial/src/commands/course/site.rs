//! `trial site`: the course as static pages, with every run made beforehand. Nothing is fetched from elsewhere.
//!
//! ```text
//! DIR/index.html   lesson-A.html …   lesson-1.html …   lesson-P1.html …
//! DIR/runs/lesson-1/seed-1.html      the report of a lesson's first run
//! ```

use std::path::PathBuf;

use campaigns::play::{Game, Player, Walk};
use clap::Args;
use parking_lot::Mutex;
use scenarios::Spec;
use scenarios::internal::Unit;

use super::contents::{Content, Course};
use super::html::{self, Links, Runs};
use super::play;
use super::recorded::Recorded;
use crate::commands::{Exit, print, print_stderr, write_file};

/// Of the moves on offer in a lesson: after its first records, and before its own faults.
const MOMENT: &str = "1500ms";

#[derive(Args)]
pub(crate) struct Arguments {
    /// The folder for the site
    #[arg(value_name = "DIR")]
    folder: PathBuf,
    /// Lessons, puzzles and labs such as A 1 P1 L1, folders with your own, or `all` for the built-in ones
    /// [default: all]
    #[arg(value_name = "LESSON")]
    lessons: Vec<String>,
    /// The maximum number of seeds per lesson
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    seeds: Option<u64>,
}

pub(crate) fn site(arguments: &Arguments) -> miette::Result<Exit> {
    let mut course = Course::built_in()?;
    let mut wanted = Vec::new();
    for argument in &arguments.lessons {
        wanted.extend(course.select(argument)?);
    }
    let mut places = 0..;
    course.pages.retain(|_| places.next().is_some_and(|place| wanted.is_empty() || wanted.contains(&place)));
    let (places, results) = (Mutex::new(0..course.pages.len()), Mutex::new(Vec::new()));
    let work = || {
        let mut player = Player::default();
        for place in std::iter::from_fn(|| places.lock().next()) {
            let result = arguments.write_page(&mut player, &course, place);
            results.lock().push(result);
        }
    };
    std::thread::scope(|scope| (0..campaigns::workers::cores()).for_each(|_| _ = scope.spawn(work)));
    let exits: Vec<Exit> = results.into_inner().into_iter().collect::<miette::Result<_>>()?;
    let index = arguments.folder.join("index.html");
    write_file(&index, html::index(&course).as_bytes())?;
    print(&format!("{} pages: open {}, or publish the folder as it is\n", course.pages.len(), index.display()));
    Ok(exits.into_iter().max().unwrap_or(Exit::AsExpected))
}

impl Arguments {
    fn write_page(&self, player: &mut Player, course: &Course, place: usize) -> miette::Result<Exit> {
        let (page, mut links) = (&course.pages[place], Links::within(course, place));
        links.is_static = true;
        print_stderr(&format!("lesson {}: {}", page.id, page.title()));
        let (html, exit) = match &page.content {
            Content::Lesson(lesson) => self.lesson(player, lesson, links)?,
            Content::Lab(lab) => (html::lab(lab, page, &links), Exit::AsExpected),
            Content::Puzzle(puzzle) => {
                player.check_puzzle(puzzle)?;
                let (game, mut offers) = (Game::of_puzzle(puzzle)?, [&puzzle.solution[..], &puzzle.others].concat());
                offers.sort();
                offers.dedup();
                let runs = Runs::Recorded(Recorded::new(player, &game, &offers, puzzle.goal.faults)?);
                (html::puzzle(puzzle, &game, &runs, &links), Exit::AsExpected)
            }
        };
        write_file(&self.folder.join(page.file()), html.as_bytes()).map(|()| exit)
    }

    fn lesson(&self, player: &mut Player, lesson: &Unit, mut links: Links<'_>) -> miette::Result<(String, Exit)> {
        let (game, id) = (Game::of_lesson(lesson)?, &lesson.id);
        let changes = std::iter::once(None).chain(lesson.changes.iter().map(Some));
        let runs = changes.map(|change| play(lesson, change, game.seed, &format!("lesson-{id}.toml")));
        let runs: Vec<_> = runs.collect::<miette::Result<_>>()?;
        let (first, report) = (&runs[0].finished, format!("runs/lesson-{id}/seed-{}.html", game.seed));
        let page = reports::internal::run_page_with(&first.scenario, (&first.run, &first.history), &first.wire(), &[]);
        write_file(&self.folder.join(&report), page.as_bytes())?;
        let mut exit = Exit::AsExpected;
        if !runner::shows(lesson.invariant.as_deref(), &first.run) || runs[1..].iter().any(|run| !run.is_green()) {
            print_stderr(&format!("lesson {id} does not show its effect with seed {}", game.seed));
            exit = Exit::NotAsExpected;
        }
        let seeds = lesson.seeds.iter().take(self.seeds.map_or(usize::MAX, |seeds| seeds as usize)).skip(1);
        let offers = Vec::from_iter(offers(&first.scenario).chain(seeds.map(|seed| format!("seed:{seed}"))));
        let stage = html::stage(&game, &Runs::Recorded(Recorded::new(player, &game, &offers, 1)?));
        links.report = Some(report);
        Ok((html::lesson(lesson, (&Walk::of(lesson, player)?, stage), &runs, &links)?, exit))
    }
}

fn offers(scenario: &Spec) -> impl Iterator<Item = String> {
    let brokers = scenario.cluster.brokers;
    let others = [
        (1 < brokers, format!("cut:broker 1@{MOMENT}+3s")),
        (!scenario.consumers.is_empty(), format!("pause:consumer 1@{MOMENT}+3s")),
        (!scenario.producers.is_empty(), format!("send:producer 1@{MOMENT}")),
        (!scenario.faults.is_empty(), "calm".into()),
    ];
    let crashes = (1..=brokers.min(3)).map(|id| format!("crash:broker {id}@{MOMENT}+3s"));
    crashes.chain(others.into_iter().filter_map(|(applies, offer)| applies.then_some(offer)))
}
