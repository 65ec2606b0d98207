//! The `TRIAL_*` variables, and the seeds that follow from them.

use std::ffi::OsString;
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

/// The variables that only this crate interprets. They are kept from the application, so that its environment is the
/// same when `TRIAL_SEED` repeats a run.
pub(crate) const VARIABLES: [&str; 4] = ["TRIAL_SEED", "TRIAL_SEEDS", "TRIAL_BUDGET", "TRIAL_SHRINK"];

/// How long a failure is shrunk, unless the test or `TRIAL_SHRINK` says otherwise.
pub(crate) const SHRINK_DEFAULT: Duration = Duration::from_secs(10);

const NANOSECONDS: [(&str, u64); 7] = [
    ("d", 86_400_000_000_000),
    ("h", 3_600_000_000_000),
    ("min", 60_000_000_000),
    ("s", 1_000_000_000),
    ("ms", 1_000_000),
    ("us", 1_000),
    ("ns", 1),
];

#[derive(Debug, Default)]
pub(crate) struct Overrides {
    pub(crate) seed: Option<u64>,
    seeds: Option<u64>,
    budget: Option<Duration>,
    pub(crate) shrink: Option<Duration>,
}

/// The seeds that are still to be run. None stands for what the file says, or for the default of `trial`.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Seeds {
    pub(crate) first: Option<u64>,
    pub(crate) count: Option<u64>,
    pub(crate) deadline: Option<Instant>,
}

impl Overrides {
    pub(crate) fn from_environment() -> Result<Overrides, String> {
        Overrides::read(&|name| std::env::var_os(name))
    }

    fn read(variable: &dyn Fn(&str) -> Option<OsString>) -> Result<Overrides, String> {
        let get = |name: &str, parse: fn(&str) -> Option<u64>, help: &str| {
            let text = variable(name).map(|text| text.to_string_lossy().into_owned());
            text.map(|text| parse(&text).ok_or_else(|| format!("invalid {name}={text}: write {help}"))).transpose()
        };
        let span = |name| {
            let help = "a whole number and a unit (ms, s, min, h, d), such as 10min";
            get(name, parse_nanoseconds, help).map(|span| span.map(Duration::from_nanos))
        };
        Ok(Overrides {
            seed: get("TRIAL_SEED", |text| text.parse().ok(), "a non-negative integer")?,
            seeds: get("TRIAL_SEEDS", |text| text.parse().ok().filter(|count| 0 < *count), "1 or more")?,
            budget: span("TRIAL_BUDGET")?,
            shrink: span("TRIAL_SHRINK")?,
        })
    }

    /// The budget starts now.
    pub(crate) fn seeds(&self, requested: Option<&RangeInclusive<u64>>) -> Result<Seeds, String> {
        if let Some(range) = requested.filter(|range| range.is_empty()) {
            return Err(format!("the range {range:?} has no seed, so the test would check nothing"));
        }
        if self.seed.is_some() {
            return Ok(Seeds { first: self.seed, count: Some(1), deadline: None });
        }
        let count = requested.map(|range| (range.end() - range.start()).saturating_add(1));
        Ok(Seeds {
            first: requested.map(|range| *range.start()),
            count: self.seeds.or(self.budget.map(|_| u64::MAX)).or(count),
            deadline: self.budget.and_then(|budget| Instant::now().checked_add(budget)),
        })
    }
}

impl Seeds {
    /// What is left after `done` seeds up to `last` have passed.
    pub(crate) fn after(self, done: u64, last: u64) -> Option<Seeds> {
        let count = self.count?.checked_sub(done).filter(|count| 0 < *count)?;
        let has_time = self.deadline.is_none_or(|deadline| Instant::now() < deadline);
        has_time.then_some(Seeds { first: Some(last.checked_add(1)?), count: Some(count), ..self })
    }
}

fn parse_nanoseconds(text: &str) -> Option<u64> {
    let (number, unit) = text.split_at(text.find(|letter: char| !letter.is_ascii_digit())?);
    number.parse::<u64>().ok()?.checked_mul(NANOSECONDS.iter().find(|(name, _)| *name == unit)?.1)
}

/// A duration as the flags of `trial` take it.
pub(crate) fn span(duration: Duration) -> String {
    let nanoseconds = duration.as_nanos();
    let units = NANOSECONDS[3..].iter().map(|(name, size)| (name, u128::from(*size)));
    let mut whole = units.filter(|(_, size)| nanoseconds.is_multiple_of(*size));
    whole.next().map(|(name, size)| format!("{}{name}", nanoseconds / size)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(variables: &[(&str, &str)]) -> Result<Overrides, String> {
        Overrides::read(&|name| variables.iter().find(|(known, _)| *known == name).map(|(_, text)| text.into()))
    }

    /// The first four seeds that run.
    fn seeds(variables: &[(&str, &str)], requested: RangeInclusive<u64>) -> Vec<u64> {
        let (mut left, mut all) = (read(variables).unwrap().seeds(Some(&requested)).ok(), Vec::new());
        while let Some(seeds) = left.filter(|_| all.len() < 4) {
            let seed = seeds.first.unwrap();
            all.push(seed);
            left = seeds.after(1, seed);
        }
        all
    }

    #[test]
    fn the_variables_override_the_seeds_of_a_test() {
        assert_eq!(seeds(&[], 3..=5), [3, 4, 5]);
        assert_eq!(seeds(&[("TRIAL_SEEDS", "2")], 3..=5), [3, 4]);
        assert_eq!(seeds(&[("TRIAL_SEED", "17"), ("TRIAL_SEEDS", "9"), ("TRIAL_BUDGET", "1h")], 3..=5), [17]);
        assert_eq!(seeds(&[("TRIAL_BUDGET", "10min")], 3..=3), [3, 4, 5, 6]);
        assert_eq!(seeds(&[("TRIAL_BUDGET", "10min"), ("TRIAL_SEEDS", "2")], 3..=5), [3, 4]);
        assert_eq!(seeds(&[("TRIAL_BUDGET", "0s")], 3..=5), [3]);
        assert_eq!(seeds(&[("TRIAL_SEEDS", "5")], u64::MAX..=u64::MAX), [u64::MAX]);
    }

    #[test]
    fn an_invalid_variable_is_named() {
        let texts = ["-1", "0", "ten", "99999999999d"];
        for (name, text) in VARIABLES.into_iter().zip(texts).chain(VARIABLES.map(|name| (name, ""))) {
            let error = read(&[(name, text)]).unwrap_err();
            assert!(error.starts_with(&format!("invalid {name}={text}: write")), "{error}");
        }
    }

    #[test]
    fn a_duration_is_written_exactly() {
        let spans = [0, 60_000_000_000, 1_500_000_000, 7].map(|nanoseconds| span(Duration::from_nanos(nanoseconds)));
        assert_eq!(spans, ["0s", "60s", "1500ms", "7ns"]);
    }
}
