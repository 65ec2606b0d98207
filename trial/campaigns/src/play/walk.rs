//! Finds the steps of a lesson's walk in real runs, so that a sentence which no run bears out is an error.

use model::sorted::SortedMap;
use scenarios::ScenarioError;
use scenarios::internal::{Source, Unit};
use serde::Serialize;
use serde_json::Value;
use toml::Spanned;

use super::{Game, Move, Played, Player, in_file};

/// How many of the next events an error lists.
const LISTED_MAX: usize = 12;

#[derive(Default)]
pub struct Walk {
    /// One for each step of the lesson.
    pub scenes: Vec<Scene>,
    /// By their moves, with commas between.
    pub runs: SortedMap<String, Played>,
}

/// A moment of a run.
#[derive(Clone, Default, Serialize)]
pub struct Scene {
    pub run: String,
    /// A place in the steps of that run's stage.
    pub place: usize,
    /// Of a try: the node at which the learner makes it.
    pub node: Option<String>,
    pub tries: Vec<Scene>,
}

impl Walk {
    /// # Errors
    /// If a move is not valid, or a run disagrees with a step. The error points into the lesson's file.
    pub fn of(lesson: &Unit, player: &mut Player) -> miette::Result<Walk> {
        let mut finder = Finder { game: Game::of_lesson(lesson)?, file: &lesson.file, player, walk: Walk::default() };
        let (mut moves, mut place) = (&[][..], 0);
        for step in &lesson.steps {
            if let Some(own) = &step.moves {
                (moves, place) = (own.as_slice(), 0);
            }
            let mut scene = finder.find(moves, |_| place, &step.at, &step.not_yet)?;
            place = scene.place;
            let now = finder.walk.runs.get(&scene.run).and_then(|run| steps(run).get(place)?["time"].as_u64());
            for one in &step.tries {
                let same_time = |steps: &[Value]| steps.partition_point(|step| step["time"].as_u64() < now);
                let found = finder.find(&[moves, &one.moves].concat(), same_time, &one.at, &one.not_yet)?;
                let first = one.moves.first().and_then(|text| text.get_ref().parse::<Move>().ok());
                scene.tries.push(Scene { node: first.as_ref().and_then(Move::node).map(Into::into), ..found });
            }
            finder.walk.scenes.push(scene);
        }
        Ok(finder.walk)
    }
}

struct Finder<'a> {
    game: Game,
    file: &'a Source,
    player: &'a mut Player,
    walk: Walk,
}

impl Finder<'_> {
    /// The first moment from `start` on at which all of `at` have happened.
    fn find(
        &mut self,
        moves: &[Spanned<String>],
        start: impl Fn(&[Value]) -> usize,
        at: &[Spanned<String>],
        not_yet: &[Spanned<String>],
    ) -> miette::Result<Scene> {
        let (run, file) = (self.run(moves)?, self.file);
        let Some(played) = self.walk.runs.get(&run) else { unreachable!("it has just been run") };
        let (events, start) = (events(played), start(steps(played)));
        let mut place = start;
        for wanted in at {
            let found = events.iter().skip(start).position(|event| mentions(event, wanted.get_ref()));
            place = place.max(start + found.ok_or_else(|| missing(file, wanted, events.iter().skip(start)))?);
        }
        for unwanted in not_yet {
            if let Some(event) = events.iter().take(place + 1).find(|event| mentions(event, unwanted.get_ref())) {
                let message = format!("this has already happened at that step: {event}");
                return Err(file.error(unwanted.span(), message, "change the sentence or the scenario").into());
            }
        }
        Ok(Scene { run, place, ..Scene::default() })
    }

    fn run(&mut self, moves: &[Spanned<String>]) -> miette::Result<String> {
        let texts = Vec::from_iter(moves.iter().map(|one| one.get_ref().clone()));
        let key = texts.join(",");
        if !self.walk.runs.contains_key(&key) {
            for (count, one) in (1..).zip(moves) {
                self.game.after(&texts[..count]).map_err(|error| in_file(self.file, one.span(), &error))?;
            }
            self.walk.runs.insert(key.clone(), self.player.play(&self.game, &texts)?);
        }
        Ok(key)
    }
}

fn missing<'a>(file: &Source, wanted: &Spanned<String>, later: impl Iterator<Item = &'a String>) -> ScenarioError {
    let later = Vec::from_iter(later.filter(|event| !event.contains('→')).take(LISTED_MAX).map(String::as_str));
    let help = format!("write it as the stage does. Apart from messages, the next events are:\n{}", later.join("\n"));
    file.error(wanted.span(), "this does not happen in the run after the previous step", help)
}

/// True if the event has these whole words, so that "offset 1" is not found in "offset 12".
fn mentions(event: &str, words: &str) -> bool {
    let is_edge = |neighbour: Option<char>| neighbour.is_none_or(|letter| !letter.is_alphanumeric());
    event.match_indices(words).any(|(start, _)| {
        is_edge(event[..start].chars().next_back()) && is_edge(event[start + words.len()..].chars().next())
    })
}

fn steps(played: &Played) -> &[Value] {
    played.run["stage"]["steps"].as_array().map_or(&[], Vec::as_slice)
}

/// The caption of each step of the stage. A message is `broker 2 → broker 1: Fetch from 3`.
fn events(played: &Played) -> Vec<String> {
    let node = |number: &Value| number.as_u64().and_then(|place| played.run["nodes"][place as usize].as_str());
    let event = |step: &Value| {
        let text = step["text"].as_str().unwrap_or_default();
        match (node(&step["node"]), node(&step["to"][0])) {
            (Some(from), Some(to)) => format!("{from} → {to}: {text}"),
            _ => text.into(),
        }
    };
    steps(played).iter().map(event).collect()
}
