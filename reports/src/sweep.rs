//! The result of `trial sweep`: for each combination of values, the median and the worst of its seeds.

mod page;
mod remedy;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use serde::{Deserialize, Serialize};

pub use self::remedy::Remedy;
use crate::conclusion::Conclusion;
use crate::screen::wrapped;
use crate::service::{Figure, Figures, Service};

const NOT_AS_EXPECTED: &str = "NOT AS EXPECTED";

/// One run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SeedResult {
    pub seed: u64,
    /// Why it was not as expected.
    pub disappointments: Vec<String>,
    pub conclusion: Conclusion,
    pub service: Service,
    pub replay: String,
}

/// One figure over the seeds.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
struct Spread {
    /// Of an even number of seeds, halfway between the two in the middle.
    median: u64,
    worst: u64,
    worst_seed: u64,
}

type Spreads = BTreeMap<Figure, Spread>;

/// One combination of values.
#[derive(Debug, Serialize)]
pub struct Cell {
    /// One for each of the sweep's `keys`.
    values: Vec<String>,
    as_expected: bool,
    conclusion: Conclusion,
    /// Of the whole cluster.
    figures: Spreads,
    topics: BTreeMap<String, Spreads>,
    groups: BTreeMap<String, Spreads>,
    /// Of a seed that was not as expected, or else of the worst in the first figure that differs.
    replay: String,
    runs: Vec<SeedResult>,
}

/// All combinations.
#[derive(Debug, Serialize)]
pub struct Sweep {
    pub title: String,
    pub scenario: String,
    /// What varies.
    pub keys: Vec<String>,
    pub cells: Vec<Cell>,
    pub conclusion: Conclusion,
    pub remedies: Vec<Remedy>,
    /// What the incidents leave out, a sentence each.
    pub not_tried: Vec<String>,
}

impl SeedResult {
    /// False if its process died.
    pub fn is_measured(&self) -> bool {
        !self.conclusion.summary.is_empty()
    }
}

/// Such as "Rows 2, 3".
fn rows(numbers: &[usize]) -> String {
    let list = numbers.iter().map(usize::to_string).collect::<Vec<_>>().join(", ");
    format!("{} {list}", if numbers.len() == 1 { "Row" } else { "Rows" })
}

fn spreads(runs: &[SeedResult], figures: impl Fn(&Service) -> Figures) -> Spreads {
    let mut values: BTreeMap<Figure, Vec<(u64, u64)>> = BTreeMap::new();
    for run in runs {
        figures(&run.service)
            .into_iter()
            .for_each(|(figure, value)| values.entry(figure).or_default().push((value, run.seed)));
    }
    let spread = |(figure, mut values): (Figure, Vec<(u64, u64)>)| {
        values.sort_by_key(|(value, _)| if figure.is_cost() { u64::MAX - value } else { *value });
        let median = u64::midpoint(values[(values.len() - 1) / 2].0, values[values.len() / 2].0);
        (figure, Spread { median, worst: values[0].0, worst_seed: values[0].1 })
    };
    values.into_iter().map(spread).collect()
}

impl Spread {
    fn show(self, figure: Figure) -> String {
        match [self.median, self.worst].map(|value| figure.show(value)) {
            [median, worst] if median == worst => median,
            [median, worst] => format!("{median} ({worst})"),
        }
    }
}

impl Cell {
    pub fn new(values: Vec<String>, runs: Vec<SeedResult>) -> Cell {
        let by_name = |of: fn(&Service) -> &BTreeMap<String, Figures>| {
            let names: BTreeSet<&String> = runs.iter().flat_map(|run| of(&run.service).keys()).collect();
            let own = |name: &String| spreads(&runs, |service| of(service).get(name).cloned().unwrap_or_default());
            names.into_iter().map(|name| (name.clone(), own(name))).collect()
        };
        let cost = |run: &&SeedResult| (!run.disappointments.is_empty(), run.service.totals().split_off(&Figure::Lost));
        Cell {
            values,
            conclusion: runs
                .iter()
                .fold(None, |all, run| Some(run.conclusion.after(&format!("seed {}", run.seed), all)))
                .unwrap_or_default(),
            as_expected: runs.iter().all(|run| run.disappointments.is_empty()),
            figures: spreads(&runs, Service::totals),
            topics: by_name(|service| &service.topics),
            groups: by_name(|service| &service.groups),
            replay: runs.iter().rev().max_by_key(cost).map(|run| run.replay.clone()).unwrap_or_default(),
            runs,
        }
    }

    fn label(&self, number: usize) -> String {
        if self.values.is_empty() { "the scenario".into() } else { format!("row {number}, {}", self.values.join(", ")) }
    }

    fn show(&self, figure: Figure) -> String {
        self.figures.get(&figure).map_or("-".into(), |spread| spread.show(figure))
    }

    /// What its row does not show.
    fn remarks(&self) -> BTreeSet<String> {
        let failed = || self.runs.iter().filter_map(|run| run.disappointments.first());
        let failure = failed().next().map(|first| {
            format!(
                "{NOT_AS_EXPECTED} with {} of {} seeds: {}",
                failed().count(),
                self.runs.len(),
                crate::with_title(first)
            )
        });
        let worst = self.figures.get(&Figure::WithoutWritesMs).map_or(0, |spread| spread.worst);
        let uneven = [
            (Figure::Lost, 0, "records are lost in"),
            (Figure::WithoutWritesMs, (worst * 3 / 4).max(2_000), "writes stop longest in"),
        ];
        let uneven = uneven.into_iter().filter_map(|(figure, above, what)| {
            let hit = self.topics.iter().filter(|(_, topic)| topic.get(&figure).is_some_and(|one| above < one.worst));
            let names: Vec<&str> = hit.map(|(name, _)| name.as_str()).collect();
            (1..self.topics.len()).contains(&names.len()).then(|| format!("{what} {}", names.join(", ")))
        });
        self.runs.iter().flat_map(|run| run.service.caveats.clone()).chain(failure).chain(uneven).collect()
    }
}

impl Sweep {
    pub fn new(title: &str, scenario: &str, keys: Vec<String>, cells: Vec<Cell>) -> Sweep {
        let add = |all, (number, cell): (usize, &Cell)| Some(cell.conclusion.after(&cell.label(number), all));
        let conclusion = (1..).zip(&cells).fold(None, add).unwrap_or_default();
        let (title, scenario) = (title.into(), scenario.into());
        Sweep { title, scenario, keys, cells, conclusion, remedies: Vec::new(), not_tried: Vec::new() }
    }

    pub fn is_as_expected(&self) -> bool {
        self.cells.iter().all(|cell| cell.as_expected)
    }

    /// The figures that are worth a column, and those that are zero in every run.
    fn columns(&self) -> (Vec<Figure>, Vec<Figure>) {
        let mut worst = Figures::new();
        for (figure, spread) in self.cells.iter().flat_map(|cell| cell.figures.range(Figure::Lost..)) {
            *worst.entry(*figure).or_default() |= spread.worst;
        }
        worst.keys().partition(|figure| 0 < worst[figure] || **figure == Figure::Lost)
    }

    fn legend(&self) -> String {
        let seeds = self.cells.first().map_or(0, |cell| cell.runs.len());
        let mut text = match seeds {
            1 => "One seed.".to_owned(),
            _ => format!("The median of {seeds} seeds, and (the worst) if it differs."),
        };
        let zero: Vec<&str> = self.columns().1.into_iter().map(Figure::label).collect();
        text.extend((!zero.is_empty()).then(|| format!(" Zero in every run: {}.", zero.join(", "))));
        text
    }

    /// The row with the worst that happened, or one that was not as expected.
    fn worst_row(&self) -> Option<&Cell> {
        let worst = self.conclusion.harms.first().and_then(|harm| harm.run.as_ref());
        let row = (1..).zip(&self.cells).find(|(number, cell)| Some(&cell.label(*number)) == worst);
        self.cells.iter().find(|cell| !cell.as_expected).or(row.map(|(_, cell)| cell)).or(self.cells.first())
    }

    /// The table, and then the conclusion, so that it stays on the screen.
    pub fn text(&self) -> String {
        let mut text = format!("{}\n", self.title);
        let (columns, _) = self.columns();
        let short = |key: &String| key.rsplit("config.").next().unwrap_or(key).replace('"', "");
        let head = self.keys.iter().map(short).chain(columns.iter().map(|figure| figure.label().into())).collect();
        let rows = self
            .cells
            .iter()
            .map(|cell| cell.values.iter().cloned().chain(columns.iter().map(|figure| cell.show(*figure))).collect());
        let rows: Vec<Vec<String>> = std::iter::once(head).chain(rows).collect();
        let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
        let widths: Vec<usize> = (0..rows[0].len()).map(width).collect();
        for (number, row) in rows.iter().enumerate() {
            let _ = write!(text, "\n{:>3}", if number == 0 { String::new() } else { number.to_string() });
            for (column, (cell, width)) in row.iter().zip(&widths).enumerate() {
                let padding = " ".repeat(width - cell.chars().count());
                text.extend(if column < self.keys.len() { ["  ", cell, &padding] } else { ["  ", &padding, cell] });
            }
        }
        let _ = writeln!(text, "\n\n{}", self.legend());
        self.remarks().iter().for_each(|remark| _ = writeln!(text, "{}", wrapped(remark, "", "  ")));
        let heading = if self.conclusion.worst().is_some() { "The worst of each kind:\n" } else { "" };
        let _ = write!(text, "\n{heading}{}", self.conclusion.lines());
        let mut row = |label: &str, sentence: &str| _ = writeln!(text, "{}", wrapped(sentence, label, &" ".repeat(10)));
        self.not_tried.iter().for_each(|sentence| row("not tried ", sentence));
        self.remedies.iter().for_each(|remedy| row("remedy    ", &remedy.text()));
        text.extend(self.worst_row().map(|cell| format!("replay    {}\n", cell.replay)));
        text
    }

    fn remarks(&self) -> Vec<String> {
        let mut by_remark: BTreeMap<String, Vec<usize>> = BTreeMap::new();
        for (number, cell) in (1..).zip(&self.cells) {
            cell.remarks().into_iter().for_each(|remark| by_remark.entry(remark).or_default().push(number));
        }
        let mut remarks = Vec::from_iter(by_remark);
        remarks.sort_by_key(|(_, numbers)| numbers[0]);
        let line = |(remark, numbers): (String, Vec<usize>)| format!("{}: {remark}.", rows(&numbers));
        let idle = self.keys.iter().enumerate().filter(|(place, _)| self.changes_nothing(*place));
        let idle = idle.map(|(_, key)| format!("{key} changed no figure. Check that no other key overrides it."));
        remarks.into_iter().map(line).chain(idle).collect()
    }

    fn changes_nothing(&self, key: usize) -> bool {
        let mut by_others = BTreeMap::new();
        let is_same = self.cells.iter().all(|cell| {
            *by_others.entry((&cell.values[..key], &cell.values[key + 1..])).or_insert(&cell.figures) == &cell.figures
        });
        is_same && by_others.len() < self.cells.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_are_added_over_topics_and_times_are_not_and_the_worst_seed_is_replayed() {
        let run = |(seed, lost, waited): (u64, u64, u64)| {
            let figures = Figures::from([(Figure::Lost, lost), (Figure::WithoutWritesMs, waited)]);
            let topics = ["a", "b"].map(|name| (name.into(), figures.clone())).into();
            let service =
                Service { topics, groups: [("g".into(), [(Figure::Lost, lost)].into())].into(), ..Service::default() };
            SeedResult { seed, service, replay: format!("seed {seed}"), ..SeedResult::default() }
        };
        let cell = Cell::new(Vec::new(), [(1, 0, 9_000), (2, 5, 10), (3, 1, 20), (4, 0, 30)].map(run).into());
        assert_eq!(cell.figures[&Figure::Lost], Spread { median: 1, worst: 10, worst_seed: 2 });
        assert_eq!((cell.show(Figure::WithoutWritesMs).as_str(), cell.replay.as_str()), ("25 ms (9.0 s)", "seed 2"));
    }
}
