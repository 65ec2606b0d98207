//! Which combinations of API, version and error code the judged requests reached.

use std::collections::BTreeSet;
use std::fmt::Write;

use model::sorted::{SortedMap, SortedSet};
use serde_json::Value;

use crate::compare::Comparison;
use crate::program::{Program, Reply};
use crate::wire::{NO_ERROR, error_codes};

#[derive(Clone, Debug, Default)]
pub struct Coverage {
    /// Whether the reference and the subject reached it, by API, error code and version.
    reached: SortedMap<(&'static str, String, i16), [bool; 2]>,
}

impl Coverage {
    pub fn add(&mut self, program: &Program, expected: &[Reply], actual: &[Reply], comparison: &Comparison) {
        for &index in &comparison.judged {
            let step = &program.steps[index];
            for (side, replies) in [expected, actual].into_iter().enumerate() {
                let codes = match &replies[index].body {
                    Value::String(outcome) => vec![outcome.split(':').next().unwrap_or_default()],
                    // A normalized response leaves out NONE.
                    body => Some(error_codes(body)).filter(|codes| !codes.is_empty()).unwrap_or(vec![NO_ERROR]),
                };
                for code in codes {
                    self.reached.entry((step.api.name, code.to_owned(), step.version)).or_default()[side] = true;
                }
            }
        }
    }

    /// The APIs and versions that both brokers were sent.
    pub fn versions(&self) -> BTreeSet<(&'static str, i16)> {
        self.reached.keys().map(|(api, _, version)| (*api, *version)).collect()
    }

    pub fn summary(&self) -> String {
        let count = |sides: [bool; 2]| self.reached.values().filter(|reached| **reached == sides).count();
        let on_both = || self.reached.iter().filter(|(_, reached)| **reached == [true; 2]).map(|(key, _)| key);
        let apis = on_both().map(|(api, ..)| api).collect::<SortedSet<_>>().len();
        let codes = on_both().map(|(_, code, _)| code).collect::<SortedSet<_>>().len();
        format!(
            "{} combinations of API, version and error code on both sides ({apis} APIs, {codes} codes), \
             {} only on the reference, {} only on the subject",
            count([true, true]),
            count([true, false]),
            count([false, true]),
        )
    }

    /// A row for each API and error code, with the versions in which it was reached.
    pub fn to_markdown(&self) -> String {
        let mut rows: SortedMap<(&str, &str), [Vec<i16>; 3]> = SortedMap::new();
        for ((api, code, version), reached) in &self.reached {
            let column = [[true, true], [true, false]].iter().position(|sides| sides == reached).unwrap_or(2);
            rows.entry((api, code)).or_default()[column].push(*version);
        }
        let mut text = format!("# Coverage\n\n{}.\n\n", self.summary());
        text += "| API | error code | versions on both sides | only the reference | only the subject |\n\
                 |---|---|---|---|---|\n";
        for ((api, code), versions) in rows {
            let _infallible = writeln!(text, "| {api} | {code} | {} |", versions.map(|of| ranges(&of)).join(" | "));
        }
        text
    }
}

/// `0-3, 5`
fn ranges(versions: &[i16]) -> String {
    let runs = versions.chunk_by(|one, next| one.checked_add(1) == Some(*next)).map(|run| match run {
        [first, .., last] => format!("{first}-{last}"),
        _ => run[0].to_string(),
    });
    runs.collect::<Vec<_>>().join(", ")
}
