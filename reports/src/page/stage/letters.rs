//! Names the records in the order in which they were sent: A, B, … Z, A1, … in a short run, and #0, #1, … in a long
//! one. A pipeline's result for A is A′.

use evidence::{Action, History, MicroOperation, Value};
use model::sorted::SortedMap;

use super::Wire;
use super::clients::operations;

/// Any other record, such as a probe at the end of a run.
pub(super) const UNNAMED: &str = "·";

const LISTED_MAX: usize = 4;
/// Up to Z9. Nobody can tell the order of F32 and I31 at a glance.
const LETTERED_MAX: usize = 260;

pub(crate) struct Letters<'a> {
    by_value: SortedMap<String, String>,
    wire: &'a Wire,
}

impl<'a> Letters<'a> {
    pub(crate) fn new(history: &'a History, wire: &'a Wire) -> Letters<'a> {
        let short = Letters::named(history, wire, name);
        let count = short.by_value.values().filter(|name| !name.ends_with('′')).count();
        if count <= LETTERED_MAX { short } else { Letters::named(history, wire, |number| format!("#{number}")) }
    }

    fn named(history: &'a History, wire: &'a Wire, name: fn(usize) -> String) -> Letters<'a> {
        let (mut by_value, mut read, mut names) = (SortedMap::new(), SortedMap::new(), (0..).map(name));
        for (_, _, operation) in operations(history) {
            let (Action::Send(parts) | Action::Poll(parts) | Action::Txn(parts)) = &operation.action else { continue };
            for part in parts {
                match part {
                    MicroOperation::Send { value, .. } if !by_value.contains_key(value) => {
                        let own = match input_of(value).and_then(|place| read.get(&place)) {
                            Some(input) => by_value.get(input).map(|input| format!("{input}′")),
                            None => names.next(),
                        };
                        by_value.extend(own.map(|own| (value, own)));
                    }
                    MicroOperation::Send { key, value, offset: Some(offset) } => {
                        read.insert((key.to_string(), *offset), value);
                    }
                    MicroOperation::Polled(lists) => {
                        for (key, list) in lists {
                            read.extend(list.iter().map(|(offset, value)| ((key.to_string(), *offset), value)));
                        }
                    }
                    _ => {}
                }
            }
        }
        Letters { by_value: by_value.into_iter().map(|(value, name)| (value.to_string(), name)).collect(), wire }
    }

    pub(super) fn of(&self, value: &impl ToString) -> String {
        self.by_value.get(&value.to_string()).map_or(UNNAMED, String::as_str).into()
    }

    pub(super) fn of_records(&self, records: &[(i64, impl ToString)]) -> Vec<(String, i64)> {
        records.iter().map(|(offset, value)| (self.of(value), *offset)).collect()
    }

    /// Empty if no captured message had the batch.
    pub(crate) fn of_batch(&self, base: i64, crc: u32) -> Vec<(String, i64)> {
        self.wire
            .batches
            .get(&crc)
            .into_iter()
            .flatten()
            .map(|(delta, value)| (self.of(value), base.saturating_add(*delta)))
            .collect()
    }
}

fn name(number: usize) -> String {
    let letter = char::from(b'A' + (number % 26) as u8);
    if number < 26 { letter.into() } else { format!("{letter}{}", number / 26) }
}

/// The partition and offset of which a pipeline has made this result.
fn input_of(value: &Value) -> Option<(String, i64)> {
    let Value::Json(text) = value else { return None };
    let result: serde_json::Value = serde_json::from_str(text).ok()?;
    Some((result["of"][0].as_str()?.into(), result["of"][1].as_i64()?))
}

/// For a sentence.
pub(super) fn listed(records: &[(String, i64)]) -> String {
    let named: Vec<&str> = records.iter().map(|(name, _)| name.as_str()).filter(|name| *name != UNNAMED).collect();
    match &named[..] {
        [] if records.is_empty() => "a batch".into(),
        [] => "a probe of the simulator".into(),
        [only] => (*only).into(),
        [first @ .., last] if named.len() <= LISTED_MAX => format!("{} and {last}", first.join(", ")),
        _ => format!("{} and {} more", named[..LISTED_MAX - 1].join(", "), named.len() + 1 - LISTED_MAX),
    }
}
