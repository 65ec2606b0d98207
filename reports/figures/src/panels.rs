//! What both pages show: figures of all systems side by side, and what the differences say.

use crate::measurements::{ACHIEVED_LOAD, ACHIEVED_PERCENT_MIN, Better, Figure, Measurements, System};
use crate::noise::{Difference, chance_allowed, difference, median};
use crate::numbers::ratio;

/// A smaller difference gets no verdict. Two clusters that both hold a fixed rate may show one in every round.
const SHARE_MIN: f64 = 0.005;

/// Figures under one heading.
pub(crate) struct Section<'a> {
    pub(crate) name: &'a str,
    pub(crate) panels: Vec<Panel<'a>>,
}

/// Figures of one name and unit: they share a scale.
pub(crate) struct Panel<'a> {
    pub(crate) name: &'a str,
    pub(crate) unit: &'a str,
    pub(crate) better: Option<Better>,
    pub(crate) cases: Vec<Case<'a>>,
}

pub(crate) struct Case<'a> {
    pub(crate) name: &'a str,
    /// Of each system; none where it has no such figure.
    pub(crate) rounds: Vec<Option<&'a [f64]>>,
    /// The first system beside each of the others, where both have the figure.
    pub(crate) comparisons: Vec<Option<Comparison>>,
}

/// What the first system has beside another one.
pub(crate) struct Comparison {
    pub(crate) verdict: Verdict,
    /// The ratio of the medians in words, and the verdict.
    pub(crate) text: String,
    /// How often equal systems with so many rounds are called different.
    chance: f64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Better,
    Worse,
    /// Different, where neither is better.
    Differs,
    Noise,
    TooFewRounds,
}

/// All that is said of measurements beside the figures themselves.
pub(crate) struct Panels<'a> {
    /// Of the systems, each once.
    pub(crate) names: Vec<String>,
    pub(crate) sections: Vec<Section<'a>>,
}

impl<'a> Panels<'a> {
    pub(crate) fn of(measurements: &'a Measurements) -> Panels<'a> {
        let systems = &measurements.systems;
        let mut sections: Vec<Section> = Vec::new();
        for (place, system) in systems.iter().enumerate() {
            for figure in &system.figures {
                let section = found_or(
                    &mut sections,
                    |section| section.name == figure.section,
                    || Section { name: &figure.section, panels: Vec::new() },
                );
                let is_same = |panel: &Panel| (panel.name, panel.unit) == (&figure.name, &figure.unit);
                let panel = found_or(&mut section.panels, is_same, || Panel::new(figure));
                let case = found_or(
                    &mut panel.cases,
                    |case| case.name == figure.case,
                    || Case { name: &figure.case, rounds: vec![None; systems.len()], comparisons: Vec::new() },
                );
                case.rounds[place] = Some(&figure.rounds);
            }
        }
        for panel in sections.iter_mut().flat_map(|section| &mut section.panels) {
            for case in &mut panel.cases {
                let [one, others @ ..] = case.rounds.as_slice() else { continue };
                let compare = |other: &Option<&[f64]>| Some(Comparison::of((*one)?, (*other)?, panel.better));
                case.comparisons = others.iter().map(compare).collect();
            }
        }
        Panels { names: names(measurements), sections }
    }

    /// What the differences are, in a sentence for each system that the first is compared with.
    pub(crate) fn summary(&self) -> Vec<String> {
        let [one, others @ ..] = self.names.as_slice() else { return Vec::new() };
        let sentence = |(place, other): (usize, &String)| {
            let verdicts: Vec<Verdict> = self.comparisons(place).map(|comparison| comparison.verdict).collect();
            let parts: Vec<String> = [
                (Verdict::Better, "better"),
                (Verdict::Worse, "worse"),
                (Verdict::Differs, "different"),
                (Verdict::Noise, "no difference beyond noise"),
                (Verdict::TooFewRounds, "too few rounds to tell"),
            ]
            .into_iter()
            .filter_map(|(verdict, words)| {
                let count = verdicts.iter().filter(|each| **each == verdict).count();
                (0 < count).then(|| format!("{words} in {count}"))
            })
            .collect();
            match verdicts.len() {
                0 => format!("{one} and {other} have no measurement in common."),
                1 => format!("{one} vs. {other}, 1 measurement: {}.", parts.join(", ")),
                count => format!("{one} vs. {other}, {count} measurements: {}.", parts.join(", ")),
            }
        };
        others.iter().enumerate().map(sentence).collect()
    }

    /// How differences are told from noise, and how sure that is; nothing if there is nothing to compare.
    pub(crate) fn judgement(&self) -> Option<String> {
        let chances: Vec<f64> =
            (1..self.names.len()).flat_map(|place| self.comparisons(place - 1)).map(|each| each.chance).collect();
        let count = chances.iter().filter(|chance| 0.0 < **chance).count();
        if chances.is_empty() {
            return None;
        }
        let by_chance: f64 = chances.iter().sum();
        Some(format!(
            "Values are medians, with the minimum and maximum over the rounds. A difference is reported if p ≤ 0.05 \
             in an exact two-sided Mann-Whitney rank-sum test, or if p ≤ 0.1 where there are too few rounds to reach \
             0.05, and if it is at least 0.5%. \
             If the systems were equal, about {by_chance:.1} of the {count} comparisons could show a difference \
             by chance."
        ))
    }

    fn comparisons(&self, place: usize) -> impl Iterator<Item = &Comparison> {
        let cases = self.sections.iter().flat_map(|section| &section.panels).flat_map(|panel| &panel.cases);
        cases.filter_map(move |case| case.comparisons.get(place)?.as_ref())
    }
}

impl<'a> Panel<'a> {
    fn new(figure: &'a Figure) -> Panel<'a> {
        Panel { name: &figure.name, unit: &figure.unit, better: figure.better, cases: Vec::new() }
    }

    /// What to wish for, in words.
    pub(crate) fn wish(&self) -> &'static str {
        match self.better {
            Some(Better::More) => "higher is better",
            Some(Better::Less) => "lower is better",
            None => "",
        }
    }
}

impl Comparison {
    fn of(one: &[f64], other: &[f64], better: Option<Better>) -> Comparison {
        let difference = difference(one, other);
        let verdict = match (difference, better) {
            (Difference::Noise, _) => Verdict::Noise,
            (Difference::TooFewRounds, _) => Verdict::TooFewRounds,
            _ if (median(one) - median(other)).abs() < SHARE_MIN * median(other).abs() => Verdict::Noise,
            (Difference::Less | Difference::More, None) => Verdict::Differs,
            (Difference::Less, Some(Better::Less)) | (Difference::More, Some(Better::More)) => Verdict::Better,
            (Difference::Less, Some(Better::More)) | (Difference::More, Some(Better::Less)) => Verdict::Worse,
        };
        let size = ratio(median(one), median(other)).unwrap_or_else(|| {
            let words = if median(one) < median(other) { "less" } else { "more" };
            words.into()
        });
        let text = match verdict {
            Verdict::Better => format!("{size}: better"),
            Verdict::Worse => format!("{size}: worse"),
            Verdict::Differs => size,
            Verdict::Noise => "no difference beyond noise".into(),
            Verdict::TooFewRounds => format!("{size}; too few rounds to tell it from noise"),
        };
        Comparison { verdict, text, chance: chance_allowed(one.len(), other.len()).unwrap_or(0.0) }
    }
}

/// The names of the systems; those that several have with their dates.
fn names(measurements: &Measurements) -> Vec<String> {
    let systems = &measurements.systems;
    let mut names: Vec<String> = Vec::new();
    for system in systems {
        let is_shared = 1 < systems.iter().filter(|other| other.name == system.name).count();
        let name = if is_shared { format!("{} ({})", system.name, system.date) } else { system.name.clone() };
        let numbered = (2..).map(|number| format!("{name} #{number}"));
        names.extend(std::iter::once(name.clone()).chain(numbered).find(|name| !names.contains(name)));
    }
    names
}

pub(crate) fn workload_warnings(measurements: &Measurements) -> Vec<String> {
    let ([one, others @ ..], names) = (measurements.systems.as_slice(), names(measurements)) else { return Vec::new() };
    let only = |name: &str, own: &System, other: &System| {
        let own: Vec<&str> =
            own.method.iter().filter(|line| !other.method.contains(line)).map(String::as_str).collect();
        if own.is_empty() { String::new() } else { format!(" Only {name}: {}", own.join(" ")) }
    };
    let different = others.iter().zip(&names[1..]).filter(|(other, _)| other.method != one.method);
    let warning = |(other, name): (&System, &String)| {
        let (first, second) = (only(&names[0], one, other), only(name, other, one));
        format!("The workloads differ, so the figures may not be comparable.{first}{second}")
    };
    different.map(warning).collect()
}

fn backlog_warnings(measurements: &Measurements) -> Vec<String> {
    let mut warnings = Vec::new();
    for (system, name) in measurements.systems.iter().zip(names(measurements)) {
        for figure in system.figures.iter().filter(|figure| figure.name == ACHIEVED_LOAD) {
            let behind = figure.rounds.iter().filter(|percent| **percent < ACHIEVED_PERCENT_MIN).count();
            if 0 < behind {
                let load = if figure.section.is_empty() { "the offered load" } else { &figure.section };
                warnings.push(format!(
                    "{name} did not keep up with {load} in {behind} of {} rounds, so those latencies may include a \
                     growing backlog.",
                    figure.rounds.len()
                ));
            }
        }
    }
    warnings
}

fn unit_warnings(measurements: &Measurements) -> Vec<String> {
    let ([one, others @ ..], names) = (measurements.systems.as_slice(), names(measurements)) else { return Vec::new() };
    let mut warnings = Vec::new();
    for (other, name) in others.iter().zip(&names[1..]) {
        for figure in &one.figures {
            let key = (&figure.section, &figure.name, &figure.case);
            let same = other.figures.iter().filter(|each| (&each.section, &each.name, &each.case) == key);
            let units: Vec<&str> = same.map(|each| each.unit.as_str()).collect();
            if !units.is_empty() && !units.contains(&figure.unit.as_str()) {
                let (title, units) = (figure.title(), units.join(" and "));
                warnings.push(format!(
                    "\"{title}\" is not compared: {} has it in {}, and {name} in {units}.",
                    names[0], figure.unit
                ));
            }
        }
    }
    warnings
}

/// What may make the figures misleading: a backlog, or runs with different workloads, units, machines or times.
pub(crate) fn warnings(measurements: &Measurements) -> Vec<String> {
    let [one, others @ ..] = measurements.systems.as_slice() else { return Vec::new() };
    let mut warnings = [backlog_warnings, workload_warnings, unit_warnings].map(|find| find(measurements)).concat();
    // `broker bench` adds whose machine it is.
    let machine = |system: &crate::System| system.machine.replace(" (the client's)", "");
    if others.iter().any(|other| machine(other) != machine(one)) {
        warnings.push("The systems were measured on different machines.".into());
    }
    if others.iter().any(|other| other.date != one.date) {
        warnings.push(
            "The systems were measured at different times, so other load on the machine can look like a difference. \
             Alternate the rounds to rule that out."
                .into(),
        );
    }
    warnings
}

/// How systems were measured, told once for those that were measured alike.
pub(crate) struct Method<'a> {
    /// The names of these systems, with commas.
    pub(crate) names: String,
    pub(crate) system: &'a System,
}

/// One for each way of measuring.
pub(crate) fn methods<'a>(measurements: &'a Measurements, names: &[String]) -> Vec<Method<'a>> {
    let mut methods: Vec<Method> = Vec::new();
    let about = |system: &'a System| (&system.date, &system.machine, &system.versions, &system.command, &system.method);
    for (system, name) in measurements.systems.iter().zip(names) {
        match methods.iter_mut().find(|method| about(method.system) == about(system)) {
            Some(method) => method.names += &format!(", {name}"),
            None => methods.push(Method { names: name.clone(), system }),
        }
    }
    methods
}

impl Method<'_> {
    pub(crate) fn versions(&self) -> String {
        let versions = self.system.versions.iter().map(|(name, version)| format!("{name} {version}"));
        versions.collect::<Vec<_>>().join(", ")
    }
}

/// The element that is meant, made at the end if there is none.
pub(crate) fn found_or<T>(all: &mut Vec<T>, is_it: impl Fn(&T) -> bool, make: impl FnOnce() -> T) -> &mut T {
    let place = all.iter().position(is_it).unwrap_or_else(|| {
        all.push(make());
        all.len() - 1
    });
    &mut all[place]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_negligible_difference_gets_no_verdict_even_if_every_round_has_it() {
        let verdict = |other| Comparison::of(&[100.0; 5], &[other; 5], Some(Better::More)).verdict;
        assert_eq!([100.2, 101.0].map(verdict), [Verdict::Noise, Verdict::Worse]);
    }
}
