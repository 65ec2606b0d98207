//! A scenario that a learner changes, move by move.
//!
//! Each move is written into the scenario, which then runs from its start. A fault does not change a run before it is
//! due, so that is a fork, and the text is all that a replay needs.

mod moves;
mod walk;

use std::ops::Range;
use std::time::Duration;

use invariants::Outcome;
use invariants::internal::RECORDS_SURVIVE;
use miette::{IntoDiagnostic, bail, miette};
use model::Bug;
use reports::Run;
use runner::{Branch, Options, Runner, violated};
use scenarios::internal::{AnomalyKind, Puzzle, Source, Unit};
use scenarios::{ScenarioError, Setting, Spec};
use serde::{Deserialize, Serialize};
use toml::{Table, Value};

pub use self::moves::{Move, SETTINGS};
pub use self::walk::{Scene, Walk};
use crate::workers::{Response, Worker};

const MOVES_MAX: usize = 40;
pub(crate) const RUN_CPU_MAX: Duration = Duration::from_secs(30);

/// The name of a saved result.
const FILE: &str = "played.toml";

/// Where the moves start from.
#[derive(Clone, Default)]
pub struct Game {
    /// The text of a scenario file.
    pub scenario: String,
    pub seed: u64,
    pub plant: Option<Bug>,
    /// Each one's label and scenario. It also removes the planted bug.
    pub fixes: Vec<(String, String)>,
    pub shows: Option<AnomalyKind>,
    /// The invariant that it is about.
    pub invariant: Option<String>,
    /// The limit of a puzzle.
    pub faults_max: Option<usize>,
}

/// A game after some moves.
#[derive(Serialize, Deserialize)]
pub struct Position {
    scenario: String,
    seed: u64,
    plant: Option<Bug>,
    shows: Option<AnomalyKind>,
    invariant: Option<String>,
    is_puzzle: bool,
    moves: Vec<String>,
}

/// The run of a position, for `game.js`.
#[derive(Serialize, Deserialize)]
pub struct Played {
    pub run: serde_json::Value,
    /// The titles of the violated invariants, the game's own first.
    pub violated: Vec<String>,
    /// The settings allow all of those.
    pub is_allowed: bool,
    pub missed: Vec<String>,
    /// It misses only the expectation that its lesson is about. The cluster has behaved correctly.
    pub is_surprise: bool,
    /// None unless it is a puzzle.
    pub is_solved: Option<bool>,
    /// In words.
    pub moves: Vec<String>,
    /// A file that replays it.
    pub scenario: String,
    pub digest: String,
}

fn bug(name: Option<&String>) -> miette::Result<Option<Bug>> {
    name.map(|name| Bug::named(name).ok_or_else(|| miette!("no bug is called {name}"))).transpose()
}

fn with_settings<'a>(scenario: &str, settings: impl IntoIterator<Item = &'a String>) -> miette::Result<String> {
    settings.into_iter().try_fold(scenario.to_owned(), |text, setting| {
        Ok(setting.parse::<Setting>().map_err(|error| miette!("{}", error.message))?.apply(FILE, &text)?)
    })
}

/// The error, at the place in a teacher's file that has caused it.
fn in_file(file: &Source, span: Range<usize>, error: &miette::Report) -> ScenarioError {
    let message = error.downcast_ref::<ScenarioError>().map_or_else(|| error.to_string(), |own| own.message().into());
    file.error(
        span,
        message,
        error.help().map_or("docs/teaching.md describes this key".into(), |help| help.to_string()),
    )
}

impl Game {
    pub fn of_lesson(lesson: &Unit) -> miette::Result<Game> {
        let verb = if lesson.plant.is_some() { "Restore the rule" } else { "Change the line" };
        let fixes = lesson.changes.iter().map(|change| (format!("{verb}: {}", change.becomes), lesson.changed(change)));
        Ok(Game {
            scenario: lesson.scenario.clone(),
            seed: lesson.seeds[0],
            plant: bug(lesson.plant.as_ref())?,
            fixes: fixes.collect(),
            shows: Some(lesson.shows()),
            invariant: lesson.invariant.clone(),
            faults_max: None,
        })
    }

    pub fn of_puzzle(puzzle: &Puzzle) -> miette::Result<Game> {
        let checked = |key: &str, changed: miette::Result<String>| {
            let valid = changed.and_then(|text| Ok(Spec::parse(FILE, &text).map(|_| text)?));
            valid.map_err(|error| in_file(&puzzle.file, puzzle.file.find(key), &error))
        };
        let title = format!("title={}", Value::from(puzzle.title.as_str()));
        let whole = checked("set =", with_settings(&puzzle.scenario, puzzle.set.iter().chain([&title])))?;
        Ok(Game {
            scenario: checked("weaken", with_settings(&whole, &puzzle.weaken))?,
            seed: 1,
            plant: bug(puzzle.plant.as_ref())?,
            fixes: vec![(format!("Restore the rule: {}", puzzle.rule), whole)],
            shows: Some(puzzle.shows),
            invariant: Some(puzzle.goal.invariant.clone()),
            faults_max: Some(puzzle.goal.faults),
        })
    }

    /// # Errors
    /// If a move is not valid, or not allowed.
    pub fn after(&self, moves: &[String]) -> miette::Result<Position> {
        if MOVES_MAX < moves.len() {
            bail!(help = "undo one, or save the scenario and edit it", "a run has at most {MOVES_MAX} moves");
        }
        let moves: Vec<Move> =
            moves.iter().map(|text| text.parse()).collect::<Result<_, String>>().map_err(miette::Report::msg)?;
        let (mut text, mut seed, mut plant, mut settings) = (&self.scenario, self.seed, self.plant, Vec::new());
        for one in &moves {
            match one {
                Move::Fix(place) if let Some((_, fixed)) = self.fixes.get(*place) => (text, plant) = (fixed, None),
                Move::Fix(_) => bail!("this scenario has no such fix"),
                Move::Set(_) | Move::AddConsumer { .. } | Move::AddPartition if self.faults_max.is_some() => {
                    bail!("a puzzle keeps its settings")
                }
                Move::Set(setting) => settings.push(setting),
                Move::Seed(other) => seed = *other,
                _ => {}
            }
        }
        if self.faults_max.is_some_and(|most| most < moves.iter().filter(|one| one.is_fault()).count()) {
            bail!(help = "undo one first", "this puzzle allows no more faults");
        }
        let scenario = with_faults(&with_settings(text, settings)?, &moves, seed)?;
        // The learner has not seen this file, so a place in it would not help.
        Spec::parse(FILE, &scenario)
            .map_err(|error| miette!(help = error.remedy().unwrap_or_default(), "{}", error.message()))?;
        let (invariant, is_puzzle) = (self.invariant.clone(), self.faults_max.is_some());
        let moves = moves.iter().map(Move::to_string).collect();
        Ok(Position { scenario, seed, plant, shows: self.shows, invariant, is_puzzle, moves })
    }
}

fn with_faults(scenario: &str, moves: &[Move], seed: u64) -> miette::Result<String> {
    let mut file: Table = scenario.parse().into_diagnostic()?;
    for one in moves {
        one.add_to(&mut file).ok_or_else(|| miette!("“{one}” needs a scenario that already has one"))?;
    }
    let mut faults = if let Some(Value::Array(own)) = file.remove("faults") { own } else { Vec::new() };
    if moves.contains(&Move::Calm) {
        // A permanent latency describes the network.
        faults.retain(|fault| fault.get("slow").is_some() && fault.get("for").is_none());
    }
    faults.extend(moves.iter().flat_map(Move::tables).map(Value::from));
    file.extend((!faults.is_empty()).then(|| ("faults".into(), faults.into())));
    file.extend(i64::try_from(seed).map(|seed| ("seed".into(), seed.into())));
    // These say what the original faults must cause.
    if let Some(Value::Table(expect)) = file.get_mut("expect").filter(|_| !moves.is_empty()) {
        expect.retain(|key, _| !["reach", "broken"].contains(&key));
    }
    Ok(file.to_string())
}

impl Position {
    /// Runs it in this process.
    pub fn run(self) -> miette::Result<Played> {
        let Position { scenario, seed, plant, shows, invariant, is_puzzle, moves } = self;
        let options = Options { source: FILE.into(), plant, to_the_end: true, ..Options::default() };
        let branch = Branch::default().with_messages(true);
        let finished = Runner::new(&Spec::parse(FILE, &scenario)?).options(&options).branch(&branch).run(seed);
        let run = &finished.run;
        let is_violated = violated(run).any(|key| invariant.as_deref() == Some(key));
        let mut data = reports::internal::stage_data(run, &finished.history, &finished.wire(), shows);
        // The bug of a puzzle may violate another invariant before any move.
        if is_puzzle && !is_violated {
            data["stage"]["anomaly"].take();
        }
        let violated = Vec::from_iter(worth_naming(run, invariant.as_deref()).map(|key| reports::title(key).into()));
        let missed = Vec::from_iter(run.disappointments().into_iter().filter(|one| !one.starts_with("violated: ")));
        let is_about_expectation = shows.is_some() && invariant.is_none();
        Ok(Played {
            run: data,
            is_surprise: is_about_expectation && violated.is_empty() && missed.len() == 1 && missed == run.missed,
            violated,
            is_allowed: run.verdicts.iter().all(|verdict| verdict.outcome != Outcome::Broken),
            missed,
            is_solved: is_puzzle.then_some(is_violated),
            moves,
            scenario: format!("# To replay it: {}\n{scenario}", run.replay),
            digest: run.digest.clone(),
        })
    }
}

/// The violated invariants, without those that only repeat another one's finding. The game's `own` is the first.
fn worth_naming<'a>(run: &'a Run, own: Option<&str>) -> impl Iterator<Item = &'a str> {
    // After a loss, other records get the same offsets, which these take for a change of order.
    const ORDER: [&str; 2] = ["order within a partition", "appends keep real-time order"];
    let has_loss = violated(run).any(|key| key == RECORDS_SURVIVE);
    let mut keys = Vec::from_iter(violated(run).filter(|key| own == Some(key) || !(has_loss && ORDER.contains(key))));
    keys.sort_by_key(|key| (own != Some(key), *key != RECORDS_SURVIVE));
    // What the settings allow is one event, however many invariants notice it.
    let is_broken = |key: &str| run.verdicts.iter().any(|one| one.promise == key && one.outcome == Outcome::Broken);
    keys.into_iter().enumerate().filter(move |(place, key)| *place == 0 || is_broken(key)).map(|(_, key)| key)
}

/// Runs positions in another process, which a planted bug or the limit on CPU time may end.
#[derive(Default)]
pub struct Player(Worker);

impl Player {
    /// # Errors
    /// If a move of the puzzle is not valid, or its solution does not solve it.
    pub fn check_puzzle(&mut self, puzzle: &Puzzle) -> miette::Result<()> {
        let (game, file) = (Game::of_puzzle(puzzle)?, &puzzle.file);
        for one in puzzle.solution.iter().chain(&puzzle.others) {
            game.after(std::slice::from_ref(one)).map_err(|error| in_file(file, file.find(one), &error))?;
        }
        let span = file.find("solution");
        let played = self.play(&game, &puzzle.solution).map_err(|error| in_file(file, span.clone(), &error))?;
        if played.is_solved != Some(true) {
            let help = "find the moves with `trial play`, and copy them from its URL";
            return Err(file.error(span, "these moves do not violate the invariant of the goal", help).into());
        }
        Ok(())
    }

    pub fn play(&mut self, game: &Game, moves: &[String]) -> miette::Result<Played> {
        match self.0.play(game.after(moves)?)? {
            Response::Completed(played) => Ok(*played),
            Response::Died { how, .. } => {
                let help =
                    format!("a run may use {} s of CPU time; lower its rates or its duration", RUN_CPU_MAX.as_secs());
                Err(miette!(help = help, "{how}"))
            }
        }
    }
}
