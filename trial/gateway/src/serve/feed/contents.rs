//! What a feed writes: numbered records, those of a template, or those of a file.

use audit::json_lines::{self, InputRecord};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

const PLACEHOLDERS: &str = "write {{number}}, {{number % 10}} or {{random 1..100}}";
/// The records of a template that are tried before a run.
pub(crate) const TRIED: u64 = 1_000;

/// What a feed writes: numbered records, or those of a template or a file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FeedContents {
    pub(crate) source: Source,
    /// None: it goes on for as long as the faults do.
    pub(crate) count: Option<u64>,
    pub(crate) has_aborts: bool,
    /// Gives the records the same timestamps in each run, at the intervals of the rate. None: the time of writing.
    pub(crate) first_timestamp: Option<i64>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Source {
    #[default]
    Numbered,
    /// A record as JSON, with placeholders.
    Template(String),
    /// Records as JSON Lines.
    Lines(String),
}

impl FeedContents {
    /// Ends at a record that is not valid, which [`Source::check`] finds first.
    pub(crate) fn records(&self, topic: &str) -> Box<dyn Iterator<Item = InputRecord> + Send> {
        let template = match &self.source {
            Source::Lines(text) => return Box::new(json_lines::read(text).unwrap_or_default().into_iter()),
            Source::Template(template) => template.clone(),
            // Any of the key, the header and the field can match an output.
            Source::Numbered => r#"{"key":"ID","headers":{"id":"ID"},"value":{"id":"ID","number":{{number}}}}"#
                .replace("ID", &format!("{topic}-{{{{number}}}}")),
        };
        Box::new((1..).map_while(move |number| fill(&template, number).ok()))
    }
}

impl Source {
    /// All records of a file, or the first of a template.
    ///
    /// # Errors
    /// The place and the cause of the first mistake.
    pub(crate) fn check(&self) -> Result<Vec<InputRecord>, String> {
        match self {
            Source::Numbered => Ok(Vec::new()),
            Source::Template(template) => (1..=TRIED).map(|number| fill(template, number)).collect(),
            Source::Lines(text) => json_lines::read(text),
        }
    }
}

/// A record depends only on its number, so that every run gets the same input.
fn fill(template: &str, number: u64) -> Result<InputRecord, String> {
    let (mut text, mut rest) = (String::new(), template);
    while let Some((before, after)) = rest.split_once("{{") {
        let (placeholder, after) =
            after.split_once("}}").ok_or(format!("a placeholder is not closed; {PLACEHOLDERS}"))?;
        let random = xxh3_64_with_seed(&number.to_le_bytes(), after.len() as u64);
        let value = value(placeholder.trim(), number, random);
        let value = value.ok_or_else(|| format!("unknown placeholder {{{{{placeholder}}}}}; {PLACEHOLDERS}"))?;
        text = format!("{text}{before}{value}");
        rest = after;
    }
    match <[InputRecord; 1]>::try_from(json_lines::read(&(text + rest))?) {
        Ok([record]) => Ok(record),
        Err(_) => {
            Err(r#"a template is one record, such as {"key": "user-{{number % 10}}", "value": {{number}}}"#.into())
        }
    }
}

fn value(placeholder: &str, number: u64, random: u64) -> Option<i128> {
    if let Some(range) = placeholder.strip_prefix("random") {
        let (min, max) = range.trim().split_once("..")?;
        let (min, max) = (i128::from(min.parse::<i64>().ok()?), i128::from(max.parse::<i64>().ok()?));
        return (min <= max).then(|| min + i128::from(random) % (max - min + 1));
    }
    match placeholder.strip_prefix("number")?.trim() {
        "" => Some(number.into()),
        rest => number.checked_rem(rest.strip_prefix('%')?.trim().parse().ok()?).map(Into::into),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_numbered_record_has_its_id_as_key_header_and_field() {
        let record = FeedContents::default().records("orders").nth(6).unwrap();
        assert_eq!([record.key, record.headers[0].value.clone()], [(); 2].map(|()| Some("orders-7".into())));
        assert_eq!(record.value.unwrap(), r#"{"id":"orders-7","number":7}"#);
    }

    #[test]
    fn a_template_gets_numbers_remainders_and_random_values_within_their_range() {
        let template = r#"{"key": "user-{{number % 3}}", "value": "{{ number }} {{random -1..1}}"}"#;
        let records = Source::Template(template.into()).check().unwrap();
        assert_eq!(records[3].key.as_deref(), Some(&b"user-1"[..]));
        let text = |record: &InputRecord| String::from_utf8(record.value.clone().unwrap().into()).unwrap();
        let random: std::collections::BTreeSet<String> = (1..)
            .zip(&records)
            .map(|(number, one)| text(one).strip_prefix(&format!("{number} ")).unwrap().into())
            .collect();
        assert_eq!(Vec::from_iter(random), ["-1", "0", "1"]);
        for (template, message) in [
            ("{{uuid}}", "unknown placeholder"),
            ("{{number % 0}}", "unknown"),
            ("{{number", "not closed"),
            ("1 2", "one record"),
        ] {
            assert!(fill(template, 1).unwrap_err().contains(message), "{template}");
        }
    }
}
