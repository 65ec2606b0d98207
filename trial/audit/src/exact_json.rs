//! Parses JSON without rounding, so that two ids or amounts that differ only in their last digits stay different.

use std::collections::BTreeMap;

use serde_json::Value;
use serde_json::value::RawValue;

/// A number that fits neither a 64-bit integer nor a double becomes a string with its text.
pub(crate) fn parse(bytes: &[u8]) -> Option<Value> {
    // This limits the depth of the recursion below.
    let mut value = serde_json::from_slice(bytes).ok()?;
    restore_digits(&mut value, serde_json::from_slice(bytes).ok()?);
    Some(value)
}

fn restore_digits(value: &mut Value, text: &RawValue) {
    if !has_double(value) {
        return;
    }
    let text = text.get();
    match value {
        Value::Object(fields) => {
            for (name, text) in serde_json::from_str::<BTreeMap<String, &RawValue>>(text).unwrap_or_default() {
                fields.get_mut(&name).into_iter().for_each(|field| restore_digits(field, text));
            }
        }
        Value::Array(elements) => {
            let texts = serde_json::from_str::<Vec<&RawValue>>(text).unwrap_or_default();
            elements.iter_mut().zip(texts).for_each(|(element, text)| restore_digits(element, text));
        }
        _ if text.parse().is_ok_and(|double: f64| digits(&format!("{double:e}")) == digits(text)) => {}
        _ => *value = text.into(),
    }
}

fn has_double(value: &Value) -> bool {
    match value {
        Value::Object(fields) => fields.values().any(has_double),
        Value::Array(elements) => elements.iter().any(has_double),
        _ => value.is_f64(),
    }
}

/// The significant digits of a number.
fn digits(number: &str) -> String {
    let all: String = number.chars().take_while(|c| !matches!(c, 'e' | 'E')).filter(char::is_ascii_digit).collect();
    all.trim_matches('0').into()
}
