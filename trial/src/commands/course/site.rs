//! `trial site`: the course as static pages, with every run made beforehand. Nothing is fetched from elsewhere.
//!
//! ```text
//! DIR/index.html   lesson-A.html …   lesson-1.html …   lesson-P1.html …
//! DIR/runs/lesson-1/seed-1.html      the report of a lesson's first run
//! ```

use std::path::PathBuf;

use campaigns::play::{Game, Player};
use clap::Args;
use parking_lot::Mutex;
use scenarios::Spec;
use scenarios::internal::{Unit, puzzles, units};

use super::html::{self, Links};
use super::recorded::Recorded;
use super::{lesson, play};
use crate::commands::{Exit, print, print_stderr, write_file};

/// Of the moves on offer in a lesson: after its first records, and before its own faults.
const MOMENT: &str = "1500ms";

#[derive(Args)]
pub(crate) struct Arguments {
    /// The folder for the site
    #[arg(value_name = "DIR")]
    folder: PathBuf,
    /// Only these lessons and puzzles, such as A 1 P1 [default: all]
    #[arg(value_name = "LESSON")]
    lessons: Vec<String>,
    /// The maximum number of seeds per lesson
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    seeds: Option<u64>,
}

pub(crate) fn site(arguments: &Arguments) -> miette::Result<Exit> {
    let (mut contents, wanted) = (html::contents()?, Vec::from_iter(arguments.lessons.iter().map(|id| lesson::id(id))));
    contents.iter_mut().for_each(|(_, pages)| pages.retain(|(id, _)| wanted.is_empty() || wanted.contains(id)));
    let pages = Vec::from_iter(contents.iter().flat_map(|(_, pages)| pages));
    if let Some(id) = wanted.iter().find(|id| pages.iter().all(|(known, _)| known != *id)) {
        return Err(lesson::unknown(id));
    }
    let index = arguments.folder.join("index.html");
    write_file(&index, html::index(&contents).as_bytes())?;
    let (places, results) = (Mutex::new(0..pages.len()), Mutex::new(Vec::new()));
    let work = || {
        let mut player = Player::default();
        for place in std::iter::from_fn(|| places.lock().next()) {
            let ((id, title), next) = (pages[place], pages.get(place + 1).copied().cloned());
            print_stderr(&format!("lesson {id}: {title}"));
            let result = arguments.write_page(&mut player, id, Links { has_index: true, next, report: None });
            results.lock().push(result);
        }
    };
    std::thread::scope(|scope| (0..campaigns::workers::cores()).for_each(|_| _ = scope.spawn(work)));
    let exits: Vec<Exit> = results.into_inner().into_iter().collect::<miette::Result<_>>()?;
    print(&format!("{} lessons: open {}, or publish the folder as it is\n", pages.len(), index.display()));
    Ok(exits.into_iter().max().unwrap_or(Exit::AsExpected))
}

impl Arguments {
    fn write_page(&self, player: &mut Player, id: &str, links: Links) -> miette::Result<Exit> {
        let (page, exit) = match units()?.iter().find(|lesson| lesson.id == id) {
            Some(lesson) => self.lesson(player, lesson, links)?,
            None => {
                let puzzle = &puzzles()?[id];
                let (game, mut offers) = (Game::of_puzzle(puzzle)?, [&puzzle.solution[..], &puzzle.others].concat());
                offers.sort();
                let recorded = Recorded::new(player, &game, &offers, puzzle.goal.faults)?;
                (html::puzzle(id, puzzle, html::stage(&game, &[], Some(&recorded)), &links), Exit::AsExpected)
            }
        };
        write_file(&self.folder.join(html::file(id)), page.as_bytes()).map(|()| exit)
    }

    fn lesson(&self, player: &mut Player, lesson: &Unit, links: Links) -> miette::Result<(String, Exit)> {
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
        let stage = html::stage(&game, &[], Some(&Recorded::new(player, &game, &offers, 1)?));
        Ok((html::lesson(lesson, stage, &runs, &Links { report: Some(report), ..links }), exit))
    }
}

fn offers(scenario: &Spec) -> impl Iterator<Item = String> {
    let brokers = scenario.cluster.brokers;
    let others = [
        (1 < brokers, format!("cut:broker 1@{MOMENT}+3s")),
        (!scenario.consumers.is_empty(), format!("pause:consumer 1@{MOMENT}+3s")),
        (true, format!("send:producer 1@{MOMENT}")),
        (!scenario.faults.is_empty(), "calm".into()),
    ];
    let crashes = (1..=brokers).map(|id| format!("crash:broker {id}@{MOMENT}+3s"));
    crashes.chain(others.into_iter().filter_map(|(applies, offer)| applies.then_some(offer)))
}
