//! What both pages show: figures of all systems side by side, and what the differences say.

use crate::measurements::{Better, Figure, Measurements, System};
use crate::noise::{Difference, chance_allowed, difference, median, ratio_interval};
use crate::numbers::{number, ratio, times};

/// A smaller difference gets no verdict. Two clusters that both hold a fixed rate may show one in every round.
const SHARE_MIN: f64 = 0.005;
/// Two systems are called alike only if the whole interval of their ratio is this close to 1.
const ALIKE_WITHIN: f64 = 0.05;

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
    Alike,
    Undecided,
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

    /// The figure that answers the reader's question: the last p99, which is that of the highest load, or else the
    /// first figure.
    pub(crate) fn lead(&self) -> Option<(&Section<'a>, &Panel<'a>, &Case<'a>)> {
        let panels = self.sections.iter().flat_map(|section| section.panels.iter().map(move |panel| (section, panel)));
        let all = panels.flat_map(|(section, panel)| panel.cases.iter().map(move |case| (section, panel, case)));
        let mut all = all.filter(|(.., case)| case.rounds.iter().take(2).all(Option::is_some));
        let first = all.clone().find(|(_, panel, _)| panel.better.is_some());
        all.clone().rfind(|(.., case)| case.name == "p99").or(first).or(all.next())
    }

    /// The leading figure of the first system, and its ratio to that of the second.
    pub(crate) fn headline(&self) -> Option<(String, Option<Verdict>)> {
        let (section, panel, case) = self.lead()?;
        let parts = [section.name, panel.name, case.name].into_iter().filter(|part| !part.is_empty());
        let (title, unit) = (parts.collect::<Vec<_>>().join(", "), panel.unit);
        let value = |place: usize| Some(format!("{} {unit}", number(median(case.rounds[place]?))));
        let Some(Some(comparison)) = case.comparisons.first() else {
            return Some((format!("{title}: {}.", value(0)?), None));
        };
        let (one, other, text) = (&self.names[0], &self.names[1], &comparison.text);
        Some((
            format!("{title}: {one} has {}, and {other} {}. That is {text}.", value(0)?, value(1)?),
            Some(comparison.verdict),
        ))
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
                (Verdict::Alike, "within 5%"),
                (Verdict::Undecided, "the rounds cannot tell"),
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
             0.05, and if it is at least 0.5%. The interval has the ratios that this test would not reject. \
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
        let interval = ratio_interval(one, other);
        let is_alike = match interval {
            Some((low, high, _)) => 1.0 - ALIKE_WITHIN <= low && high <= 1.0 + ALIKE_WITHIN,
            None => one.iter().chain(other).all(|value| *value == one[0]),
        };
        let undecided = if is_alike { Verdict::Alike } else { Verdict::Undecided };
        let verdict = match (difference, better) {
            (Difference::Noise, _) => undecided,
            (Difference::TooFewRounds, _) => Verdict::TooFewRounds,
            _ if (median(one) - median(other)).abs() < SHARE_MIN * median(other).abs() => undecided,
            (Difference::Less | Difference::More, None) => Verdict::Differs,
            (Difference::Less, Some(Better::Less)) | (Difference::More, Some(Better::More)) => Verdict::Better,
            (Difference::Less, Some(Better::More)) | (Difference::More, Some(Better::Less)) => Verdict::Worse,
        };
        let size = ratio(median(one), median(other)).unwrap_or_else(|| {
            ["less", "the same", "more"][(median(one).total_cmp(&median(other)) as isize + 1) as usize].into()
        });
        let size = match interval {
            Some((low, high, confidence)) => {
                format!("{size} ({:.0}% interval: {} to {} times)", confidence * 100.0, times(low), times(high))
            }
            None => size,
        };
        let text = match verdict {
            Verdict::Better => format!("{size}: better"),
            Verdict::Worse => format!("{size}: worse"),
            Verdict::Differs => size,
            Verdict::Alike => format!("{size}: alike within 5%"),
            Verdict::Undecided => format!("{size}: these rounds cannot tell"),
            Verdict::TooFewRounds => format!("{size}; too few rounds to tell it from noise"),
        };
        Comparison { verdict, text, chance: chance_allowed(one.len(), other.len()).unwrap_or(0.0) }
    }
}

/// The names of the systems; those that several have with their dates. Two runs of one system are before and after.
pub(crate) fn names(measurements: &Measurements) -> Vec<String> {
    let systems = &measurements.systems;
    if let [one, other] = &systems[..]
        && one.name == other.name
        && one.date != other.date
    {
        return (if one.date < other.date { ["before", "after"] } else { ["after", "before"] })
            .map(String::from)
            .into();
    }
    let mut names: Vec<String> = Vec::new();
    for system in systems {
        let is_shared = 1 < systems.iter().filter(|other| other.name == system.name).count();
        let name = if is_shared { format!("{} ({})", system.name, system.date) } else { system.name.clone() };
        let numbered = (2..).map(|number| format!("{name} #{number}"));
        names.extend(std::iter::once(name.clone()).chain(numbered).find(|name| !names.contains(name)));
    }
    names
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
        assert_eq!([100.2, 101.0].map(verdict), [Verdict::Alike, Verdict::Worse]);
    }
}
