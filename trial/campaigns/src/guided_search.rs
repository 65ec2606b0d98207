//! Guided search: keeps and mutates scenarios whose runs reached something new, rare ones more often. It starts with
//! the finds of an earlier fuzz, latest first, because those are the rarest.
//!
//! ```text
//!          ┌─ a fresh scenario, one time in three ───────────────────────┐
//! next() ──┤                                                             ├──▶ run ──▶ learn(): new? then it is kept
//!          └─ one that was kept, with another schedule, or a part of a ──┘
//!             fresh one in the place of its own
//! ```
//! New is a point in the code that no run had passed, or not so often; and two rare ones in the same run.
//!
//! Every other run is a scenario of the catalogue, because they reach situations that the generator does not. Most show
//! a bug with only some seeds, so the catalogue is repeated. Such a scenario is changed only by its seed: it may use
//! settings under which the faults of a random one could legally lose records.

use std::collections::BTreeMap;
use std::time::Duration;

use model::sorted::SortedMap;
use scenarios::{Generator, Spec, catalogue};
use sim::{Stream, Streams};

use crate::replay::without_expectations;

/// A longer scenario of the catalogue takes as long as many random ones, and is left out.
const LENGTH_MAX: Duration = Duration::from_secs(90);

/// A point counts as rare if fewer runs than one in so many passed it.
const RARE: u64 = 10;

/// Rare points of one run that are paired: a run with more is rare in itself.
const PAIRED_MAX: usize = 24;

/// Something that a run did.
type Feature = (u32, u32);

pub(crate) struct GuidedSearch {
    profile: Generator,
    stream: Stream,
    /// Seeds that reached new coverage in an earlier campaign.
    first: Vec<u64>,
    /// The scenarios of the catalogue, and how many runs of them have been started.
    catalogue: Vec<Spec>,
    catalogue_started: usize,
    is_catalogues_turn: bool,
    /// The seed of the last fresh scenario.
    fresh: u64,
    kept: Vec<CorpusEntry>,
    /// The number of each point, and how many runs passed it.
    points: SortedMap<String, (u32, u64)>,
    /// How many runs had each feature.
    features: SortedMap<Feature, u64>,
    runs: u64,
}

/// A scenario that reached something new.
struct CorpusEntry {
    scenario: Spec,
    seed: u64,
    features: Vec<Feature>,
    changed: u64,
}

impl GuidedSearch {
    /// `first` are seeds that reached something new, in their order; `from` is the first seed of a fresh scenario.
    pub(crate) fn new(profile: Generator, first: Vec<u64>, from: u64) -> GuidedSearch {
        let mut stream = Streams::new(from).stream("guide");
        let (kept, points, features) = (Vec::new(), SortedMap::new(), SortedMap::new());
        let catalogue = catalogue().iter().filter_map(|file| file.spec().ok());
        let mut catalogue: Vec<Spec> =
            catalogue.filter(|one| one.length() <= LENGTH_MAX).map(without_expectations).collect();
        stream.shuffle(&mut catalogue);
        GuidedSearch {
            profile,
            stream,
            first,
            catalogue,
            catalogue_started: 0,
            is_catalogues_turn: true,
            fresh: from.wrapping_sub(1),
            kept,
            points,
            features,
            runs: 0,
        }
    }

    /// What to run next, and with which seed.
    pub(crate) fn next(&mut self) -> (Spec, u64) {
        if let Some(seed) = self.first.pop() {
            return (self.profile.scenario(seed), seed);
        }
        self.is_catalogues_turn = !self.is_catalogues_turn;
        if self.is_catalogues_turn {
            let (round, index) =
                (self.catalogue_started / self.catalogue.len(), self.catalogue_started % self.catalogue.len());
            self.catalogue_started += 1;
            let scenario = &self.catalogue[index];
            return (scenario.clone(), scenario.seed.unwrap_or(1) + round as u64);
        }
        if self.kept.is_empty() || self.stream.chance(1.0 / 3.0) {
            let fresh = self.generate();
            return (fresh, self.fresh);
        }
        let best = self.best();
        let (mut scenario, mut seed) = (self.kept[best].scenario.clone(), self.kept[best].seed);
        self.kept[best].changed += 1;
        if self.catalogue.contains(&scenario) {
            return (scenario, self.stream.bits() >> 1);
        }
        for _ in 0..8 {
            let donor = self.generate();
            let mut changed = scenario.clone();
            match self.stream.below(6) {
                0 | 1 => seed = self.stream.bits() >> 1,
                2 => {
                    let mut faults = changed.all_faults();
                    replace_one(&mut faults, donor.all_faults(), &mut self.stream);
                    changed.set_faults(faults);
                }
                3 => replace_one(&mut changed.changes, donor.base.changes, &mut self.stream),
                4 => changed.cluster.config.extend(donor.base.cluster.config),
                _ => changed.set_workloads(donor),
            }
            // Some combinations are not valid scenarios.
            if let Ok(whole) = Spec::parse("changed", &changed.to_toml()) {
                scenario = whole;
                break;
            }
        }
        (scenario, seed)
    }

    fn generate(&mut self) -> Spec {
        self.fresh = self.fresh.wrapping_add(1);
        self.profile.scenario(self.fresh)
    }

    /// The one with the rarest feature, unless it was changed often.
    fn best(&self) -> usize {
        let rarity = |kept: &CorpusEntry| {
            let runs = kept.features.iter().filter_map(|feature| self.features.get(feature)).min();
            runs.copied().unwrap_or(u64::MAX).saturating_mul(1 + kept.changed)
        };
        let all = self.kept.iter().enumerate().map(|(place, kept)| (rarity(kept), place));
        all.min().map_or(0, |(_, place)| place)
    }

    /// Takes in how often a run passed each point.
    pub(crate) fn learn(&mut self, scenario: Spec, seed: u64, passed: &BTreeMap<String, u64>) {
        self.runs += 1;
        let (mut features, mut rare) = (Vec::new(), Vec::new());
        for (point, hits) in passed {
            let next = u32::try_from(self.points.len()).unwrap_or(u32::MAX);
            let (number, runs) = self.points.entry(point.clone()).or_insert((next, 0));
            *runs += 1;
            features.push((*number, u32::MAX - hits.ilog2()));
            if *runs * RARE <= self.runs.max(RARE) {
                rare.push(*number);
            }
        }
        rare.truncate(PAIRED_MAX);
        let pairs =
            rare.iter().enumerate().flat_map(|(place, one)| rare[place + 1..].iter().map(|other| (*one, *other)));
        features.extend(pairs);
        let mut is_new = false;
        for feature in &features {
            let runs = self.features.entry(*feature).or_default();
            *runs += 1;
            is_new |= *runs == 1;
        }
        if is_new {
            self.kept.push(CorpusEntry { scenario, seed, features, changed: 0 });
        }
    }
}

/// One of the donor's in the place of one, or beside the others.
fn replace_one<T>(all: &mut Vec<T>, mut donors: Vec<T>, stream: &mut Stream) {
    if donors.is_empty() {
        return;
    }
    let donor = donors.swap_remove(stream.below(donors.len() as u64) as usize);
    let place = stream.below(all.len() as u64 + 1) as usize;
    match all.get_mut(place) {
        Some(old) => *old = donor,
        None => all.push(donor),
    }
}
