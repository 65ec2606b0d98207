//! `trial sweep`: one scenario with every combination of some values, and several seeds of each.
//!
//! A combination is only a list of `--set` flags, so `trial run` replays it.

mod incidents;
mod vary;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};

use miette::{WrapErr, miette};
use model::sorted::{SortedMap, SortedSet};
use parking_lot::Mutex;
use reports::internal::{Cell, SeedResult, Sweep};
use runner::files::{parse_with, scenario_text};
use runner::quoted;
use scenarios::{Setting, Spec};

pub use self::vary::Vary;
use crate::workers::{Response, Worker};

/// Nobody reads a longer table.
const COMBINATIONS_MAX: usize = 500;

#[derive(Clone, Default)]
struct Combination {
    values: Vec<String>,
    settings: Vec<Setting>,
    /// The text of the scenario with these.
    scenario: String,
}

/// The runs of a sweep, and their results so far.
pub struct Plan {
    title: String,
    source: String,
    keys: Vec<String>,
    combinations: Vec<Combination>,
    seeds: Range<u64>,
    /// By their messages, so that each is printed once.
    pub warnings: BTreeMap<String, String>,
    next: AtomicU64,
    /// By combination and seed.
    results: Mutex<SortedMap<(usize, u64), miette::Result<SeedResult>>>,
}

impl Plan {
    /// # Errors
    /// If any combination is no valid scenario.
    pub fn new(source: &str, settings: &[Setting], varied: &[Vary], seeds: Range<u64>) -> miette::Result<Plan> {
        let (text, mut warnings, mut title) = (scenario_text(source)?, BTreeMap::new(), String::new());
        let mut keys: Vec<String> = varied.iter().map(|vary| vary.key.clone()).collect();
        let mut read = |combination: &mut Combination| {
            let pairs = keys.iter().zip(&combination.values).map(|(key, value)| format!(" {key}={value}"));
            let parsed = parse_with(Spec::parse, source, text.clone(), &combination.settings);
            let (scenario, found) = match pairs.collect::<String>() {
                pairs if pairs.is_empty() => parsed?,
                pairs => parsed.map_err(|error| error.wrap_err(format!("cannot run{pairs}")))?,
            };
            for warning in found {
                warnings.entry(warning.message().to_owned()).or_insert(warning.to_string());
            }
            (combination.scenario, title) = (scenario.to_toml(), scenario.title.clone());
            Ok::<Spec, miette::Report>(scenario)
        };
        let mut combinations = combinations(settings, varied)?;
        let scenarios: Vec<Spec> = combinations.iter_mut().map(&mut read).collect::<miette::Result<_>>()?;
        if scenarios.iter().all(|scenario| scenario.all_faults().is_empty()) {
            let mut rows = Vec::new();
            for (plain, scenario) in combinations.iter().zip(&scenarios) {
                for (place, (name, settings)) in incidents::of(scenario).into_iter().enumerate() {
                    let mut row = plain.clone();
                    row.settings.extend(settings);
                    read(&mut row).wrap_err_with(|| format!("cannot add the incident \"{name}\""))?;
                    row.values.insert(0, name);
                    rows.push((place, row));
                }
            }
            // The values that are compared are next to each other.
            rows.sort_by_key(|(place, _)| *place);
            combinations = rows.into_iter().map(|(_, row)| row).collect();
            keys.insert(0, "incident".into());
        } else if varied.iter().all(|vary| vary.key != "cluster.duration") {
            for (combination, scenario) in combinations.iter_mut().zip(&scenarios) {
                combination.settings.extend(incidents::room_for_faults(scenario));
                read(combination).wrap_err("cannot extend the run to the end of its faults")?;
            }
        }
        let (next, results) = Default::default();
        Ok(Plan { title, source: source.into(), keys, combinations, seeds, warnings, next, results })
    }

    pub fn runs(&self) -> u64 {
        self.combinations.len() as u64 * (self.seeds.end - self.seeds.start)
    }

    /// Takes runs until none is left, the first seed of every combination first. Each thread has a worker process.
    pub fn work(&self, after_run: impl Fn()) {
        let (mut worker, count) = (Worker::default(), self.combinations.len() as u64);
        let numbers = std::iter::repeat_with(|| self.next.fetch_add(1, Ordering::Relaxed));
        for number in numbers.take_while(|number| *number < self.runs()) {
            let (place, seed) = ((number % count) as usize, self.seeds.start + number / count);
            let Combination { settings, scenario, .. } = &self.combinations[place];
            let flags: String = settings.iter().map(|setting| format!(" --set {}", quoted(setting))).collect();
            let replay = format!("trial run {} --seed {seed}{flags}", quoted(&self.source));
            let result = worker.measure(scenario, seed).map(|response| match response {
                Response::Completed(result) => SeedResult { replay, ..*result },
                Response::Died { how, .. } => {
                    SeedResult { seed, replay, disappointments: vec![how], ..SeedResult::default() }
                }
            });
            if result.is_err() {
                self.next.store(self.runs(), Ordering::Relaxed);
            }
            self.results.lock().insert((place, seed), result);
            after_run();
        }
    }

    /// Takes the results of the seeds that every combination has finished. None if there is no such seed.
    ///
    /// # Errors
    /// If a worker could not be used.
    pub fn finish(&self) -> miette::Result<Option<Sweep>> {
        let results = std::mem::take(&mut *self.results.lock()).into_iter().map(|(key, result)| Ok((key, result?)));
        let mut results: SortedMap<_, _> = results.collect::<miette::Result<_>>()?;
        let is_whole = |seed: &u64| (0..self.combinations.len()).all(|place| results.contains_key(&(place, *seed)));
        let seeds: Vec<u64> = self.seeds.clone().take_while(is_whole).collect();
        let cells = self.combinations.iter().enumerate().map(|(place, combination)| {
            Cell::new(
                combination.values.clone(),
                seeds.iter().filter_map(|seed| results.remove(&(place, *seed))).collect(),
            )
        });
        let (title, scenario, keys) = (self.title.clone(), self.source.clone(), self.keys.clone());
        Ok(Some(Sweep { title, scenario, keys, cells: cells.collect() }).filter(|_| !seeds.is_empty()))
    }
}

fn combinations(settings: &[Setting], varied: &[Vary]) -> miette::Result<Vec<Combination>> {
    let (mut all, mut seen) =
        (vec![Combination { settings: settings.into(), ..Combination::default() }], SortedSet::new());
    for Vary { key, values } in varied {
        if !seen.insert(key.replace('"', "")) {
            return Err(miette!(help = "give all its values to one --vary", "{key} is varied twice"));
        }
        if COMBINATIONS_MAX < all.len() * values.len() {
            return Err(miette!(
                help = "vary fewer keys at a time",
                "there are more than {COMBINATIONS_MAX} combinations"
            ));
        }
        let extended = all.iter().flat_map(|before| {
            values.iter().cloned().map(|(value, setting)| {
                let mut next = before.clone();
                next.values.push(value);
                next.settings.push(setting);
                next
            })
        });
        all = extended.collect();
    }
    Ok(all)
}
