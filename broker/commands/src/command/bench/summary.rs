//! The figures and curves of one cluster's rounds.

use figures::{ACHIEVED_LOAD, Better, Curve, Figure, Over, median};

use super::counted::Counted;
use super::latencies::{Latencies, PERCENTILES, PLOTTED};

type Select = fn(&Counted) -> &Latencies;

const LATENCIES: [(&str, Select); 3] = [
    ("time until a record is acknowledged", |round| &round.acknowledged),
    ("time until a record is sent", |round| &round.sent),
    ("end-to-end latency", |round| &round.end_to_end),
];

/// The rounds at one offered load.
pub(super) struct Step {
    /// None at full speed.
    pub(super) rate: Option<u32>,
    pub(super) rounds: Vec<Counted>,
}

impl Step {
    fn values(&self, value: impl Fn(&Counted) -> f64) -> Vec<f64> {
        self.rounds.iter().map(value).collect()
    }

    /// None at full speed, where records mostly wait in the producer.
    fn latencies(&self) -> impl Iterator<Item = (&'static str, Select)> {
        LATENCIES.into_iter().filter(|(_, select)| self.rate.is_some() && !select(&self.rounds[0]).is_empty())
    }

    fn supports(&self, select: Select, percentile: f64) -> bool {
        self.rounds.iter().all(|round| select(round).supports(percentile))
    }

    fn figures(&self) -> Vec<Figure> {
        let mut figures =
            vec![Figure::new("throughput", "MB/s", Some(Better::More), self.values(Counted::megabytes_per_second))];
        for (name, select) in self.latencies() {
            figures.extend(PERCENTILES.into_iter().filter(|(_, one)| self.supports(select, *one)).map(
                |(case, percentile)| Figure {
                    case: case.into(),
                    ..Figure::new(name, "ms", Some(Better::Less), self.values(|round| select(round).millis(percentile)))
                },
            ));
        }
        let achieved: Option<Vec<f64>> = self.rounds.iter().map(|round| round.achieved_percent(self.rate?)).collect();
        figures.extend(achieved.map(|rounds| Figure::new(ACHIEVED_LOAD, "%", Some(Better::More), rounds)));
        figures
    }

    fn curves(&self) -> Vec<Curve> {
        let (rounds, mut curves) = (|| self.rounds.iter(), Vec::new());
        for (name, select) in self.latencies() {
            curves.push(Curve::new(name, "ms", Over::Percentile, Latencies::curve(rounds().map(select))));
            for (index, (case, _)) in PLOTTED.into_iter().enumerate() {
                let name = format!("{name}, {case}");
                curves.extend(
                    rounds().map(|round| Curve::new(&name, "ms", Over::Seconds, select(round).over_time(index))),
                );
            }
        }
        curves.extend(
            rounds().map(|round| Curve::new("throughput", "MB/s", Over::Seconds, round.throughput_over_time())),
        );
        curves
    }
}

/// `system` is the cluster's index in the report.
pub(super) fn summarize(system: usize, steps: &[Step]) -> (Vec<Figure>, Vec<Curve>) {
    let (mut figures, mut curves) = (Vec::new(), Vec::new());
    let mut add = |section: &str, more: Vec<Curve>| {
        for mut curve in more {
            (curve.system, curve.section) = (system, section.into());
            curves.push(curve);
        }
    };
    if 1 < steps.len() {
        add("Against the offered load", against_load(steps));
    }
    for step in steps {
        let section = step.rate.filter(|_| 1 < steps.len()).map(|rate| format!("{rate} records/s"));
        add(&section.as_ref().map_or("In detail".into(), |rate| format!("{rate} in detail")), step.curves());
        let section = section.unwrap_or_default();
        figures.extend(step.figures().into_iter().map(|figure| Figure { section: section.clone(), ..figure }));
    }
    (figures, curves)
}

fn against_load(steps: &[Step]) -> Vec<Curve> {
    let curve = |name: &str, unit, is_shown: &dyn Fn(&Step) -> bool, value: &dyn Fn(&Counted) -> f64| {
        let points = steps
            .iter()
            .filter(|step| is_shown(step))
            .filter_map(|step| Some((f64::from(step.rate?), median(&step.values(value)))));
        Curve::new(name, unit, Over::OfferedLoad, points.collect())
    };
    let mut curves = vec![curve("achieved load", "records/s", &|_| true, &Counted::records_per_second)];
    for (name, select) in steps[0].latencies() {
        for (case, percentile) in PLOTTED {
            curves.push(curve(&format!("{name}, {case}"), "ms", &|step| step.supports(select, percentile), &|round| {
                select(round).millis(percentile)
            }));
        }
    }
    curves
}
