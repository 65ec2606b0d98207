//! `trial sweep`: one scenario with every combination of some values, and several seeds of each.
//!
//! A combination is only a list of `--set` flags, so `trial run` replays it.

mod incidents;
mod remedies;
mod search;
mod vary;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};

use miette::{WrapErr, miette};
use model::sorted::{SortedMap, SortedSet};
use parking_lot::Mutex;
use reports::internal::{Cell, SeedResult, Sweep};
use runner::files::{check_size, parse_with, scenario_text};
use runner::quoted;
use scenarios::{Setting, Spec};

use self::incidents::{Incident, Incidents};
use self::search::Found;
pub use self::vary::Vary;
use crate::workers::{Response, Worker};

/// Nobody reads a longer table.
const COMBINATIONS_MAX: usize = 500;

#[derive(Clone, Default)]
struct Combination {
    values: Vec<String>,
    settings: Vec<Setting>,
    /// The user's file with these.
    text: String,
    /// The same as workers get it.
    scenario: String,
    /// Its incident takes one broker down.
    is_one_broker: bool,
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
    not_tried: Vec<String>,
    /// Whether to look for remedies. A sweep that varies keys is its user's own search.
    pub seeks_remedies: bool,
    next: AtomicU64,
    /// By combination and seed.
    results: Mutex<SortedMap<(usize, u64), miette::Result<SeedResult>>>,
    /// By combination.
    found: Mutex<SortedMap<usize, Found>>,
    reruns: Mutex<SortedMap<Rerun, SeedResult>>,
}

/// The remedies, the combination and the seed.
type Rerun = (Vec<usize>, usize, u64);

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
            check_size(source, &scenario)?;
            combination.text =
                combination.settings.iter().try_fold(text.clone(), |text, one| one.apply(source, &text))?;
            (combination.scenario, title) = (scenario.to_toml(), scenario.title.clone());
            Ok::<Spec, miette::Report>(scenario)
        };
        let mut combinations = combinations(settings, varied)?;
        let scenarios: Vec<Spec> = combinations.iter_mut().map(&mut read).collect::<miette::Result<_>>()?;
        let mut not_tried = SortedSet::new();
        if scenarios.iter().all(|scenario| scenario.all_faults().is_empty()) {
            let mut rows = Vec::new();
            for (plain, scenario) in combinations.iter().zip(&scenarios) {
                let incidents = Incidents::of(scenario);
                not_tried.extend(incidents.not_tried);
                for Incident { name, settings, is_one_broker } in incidents.all {
                    // The values that are compared are next to each other.
                    let same = rows.iter().find(|(_, row): &&(usize, Combination)| row.values[0] == name);
                    let place = same.map_or(rows.len(), |(place, _)| *place);
                    let mut row = Combination { is_one_broker, ..plain.clone() };
                    row.settings.extend(settings);
                    read(&mut row).wrap_err_with(|| format!("cannot add the incident \"{name}\""))?;
                    row.values.insert(0, name);
                    rows.push((place, row));
                }
            }
            rows.sort_by_key(|(place, _)| *place);
            combinations = rows.into_iter().map(|(_, row)| row).collect();
            keys.insert(0, "incident".into());
        } else if varied.iter().all(|vary| vary.key != "cluster.duration") {
            for (combination, scenario) in combinations.iter_mut().zip(&scenarios) {
                combination.settings.extend(incidents::room_for_faults(scenario));
                read(combination).wrap_err("cannot extend the run to the end of its faults")?;
            }
        }
        let (next, results, found, reruns) = Default::default();
        let (source, not_tried, seeks_remedies) = (source.into(), Vec::from_iter(not_tried), varied.is_empty());
        Ok(Plan {
            title,
            source,
            keys,
            combinations,
            seeds,
            warnings,
            not_tried,
            seeks_remedies,
            next,
            results,
            found,
            reruns,
        })
    }

    pub fn runs(&self) -> u64 {
        self.combinations.len() as u64 * (self.seeds.end - self.seeds.start)
    }

    /// Takes runs until none is left, the first seed of every combination first. Each thread has a worker process. The
    /// thread that completes a combination looks for its remedy.
    pub fn work(&self, after_run: impl Fn()) {
        let (mut worker, count) = (Worker::default(), self.combinations.len() as u64);
        let numbers = std::iter::repeat_with(|| self.next.fetch_add(1, Ordering::Relaxed));
        for number in numbers.take_while(|number| *number < self.runs()) {
            let (place, seed) = ((number % count) as usize, self.seeds.start + number / count);
            let Combination { settings, scenario, .. } = &self.combinations[place];
            let result = self.measure(scenario, settings, seed, &mut worker);
            let runs = self.store(place, seed, result);
            after_run();
            match runs.filter(|_| self.seeks_remedies).map(|runs| self.search(place, &runs, &mut worker)) {
                Some(Ok(found)) => self.found.lock().extend(found.map(|found| (place, found))),
                Some(Err(error)) => _ = self.store(place, seed, Err(error)),
                None => {}
            }
        }
    }

    /// Returns the runs of the combination, if this was its last. An error ends the sweep.
    fn store(&self, place: usize, seed: u64, result: miette::Result<SeedResult>) -> Option<Vec<SeedResult>> {
        if result.is_err() {
            self.next.store(self.runs(), Ordering::Relaxed);
        }
        let mut results = self.results.lock();
        results.insert((place, seed), result);
        self.seeds.clone().rev().all(|seed| results.contains_key(&(place, seed))).then_some(())?;
        self.seeds.clone().map(|seed| results[&(place, seed)].as_ref().ok().cloned()).collect()
    }

    fn measure(
        &self,
        scenario: &str,
        settings: &[Setting],
        seed: u64,
        worker: &mut Worker,
    ) -> miette::Result<SeedResult> {
        let flags: String = settings.iter().map(|setting| format!(" --set {}", quoted(setting))).collect();
        let replay = format!("trial run {} --seed {seed}{flags}", quoted(&self.source));
        Ok(match worker.measure(scenario, seed)? {
            Response::Completed(result) => SeedResult { replay, ..*result },
            Response::Died { how, .. } => {
                SeedResult { seed, replay, disappointments: vec![how], ..SeedResult::default() }
            }
        })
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
        if seeds.is_empty() {
            return Ok(None);
        }
        let of_row = |place| seeds.iter().filter_map(|seed| results.remove(&(place, *seed))).collect();
        let runs: Vec<Vec<SeedResult>> = (0..self.combinations.len()).map(of_row).collect();
        let remedies = self.remedies(&runs);
        let cells = self.combinations.iter().zip(runs).map(|(row, runs)| Cell::new(row.values.clone(), runs));
        let mut sweep = Sweep::new(&self.title, &self.source, self.keys.clone(), cells.collect());
        (sweep.remedies, sweep.not_tried) = (remedies, self.not_tried.clone());
        Ok(Some(sweep))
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
