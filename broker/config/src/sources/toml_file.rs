//! A TOML file. `node.id = 1` is a nested table to TOML and `"node.id" = 1` is not; both set the key `node.id`.

use toml::de::{DeTable, DeValue};

use crate::entries::{Entries, Entry, Origin, Value};
use crate::problem::{Problem, Severity};

pub(super) fn read(text: &str) -> Result<Entries, Vec<Problem>> {
    let table = DeTable::parse(text).map_err(|error| {
        let help = "write one `key = value` on each line, with strings in double quotes; for Kafka's syntax, name the \
                    file *.properties";
        vec![Problem::error(format!("this is not TOML: {}", error.message()), help).at(error.span().unwrap_or(0..0))]
    })?;
    let (mut entries, mut problems) = (Entries::new(), Vec::new());
    flatten("", table.get_ref(), &mut entries, &mut problems);
    if problems.is_empty() { Ok(entries) } else { Err(problems) }
}

/// True if a line has a table header, or a quoted key or value. A properties file has none of these.
pub(super) fn has_quotes_or_tables(text: &str) -> bool {
    let is_toml = |part: &str| part.trim_start().starts_with(['"', '\'', '[']);
    let mut lines = text.lines().filter(|line| !line.trim_start().starts_with(['#', '!']));
    lines.any(|line| line.splitn(2, '=').any(is_toml))
}

fn flatten(prefix: &str, table: &DeTable<'_>, entries: &mut Entries, problems: &mut Vec<Problem>) {
    for (key, value) in table {
        let name = format!("{prefix}{}", key.get_ref());
        if let DeValue::Table(inner) = value.get_ref() {
            flatten(&format!("{name}."), inner, entries, problems);
            continue;
        }
        let origin = Origin::File { key: key.span(), value: value.span() };
        let entry = Entry { name: name.clone(), value: convert(value.get_ref()), origin };
        if entries.contains_key(&name) {
            problems.push(entry.key_problem(
                Severity::Error,
                format!("\"{name}\" is set twice"),
                "remove one of the two",
            ));
        }
        entries.insert(name, entry);
    }
}

fn convert(value: &DeValue<'_>) -> Value {
    match value {
        DeValue::Integer(number) => match i128::from_str_radix(number.as_str(), number.radix()) {
            Ok(number) => Value::Integer(number.to_string()),
            Err(_) => Value::Integer(number.as_str().into()),
        },
        DeValue::Boolean(value) => Value::Boolean(*value),
        DeValue::String(text) => Value::Text(text.to_string()),
        // Kafka's lists are strings with commas; an array of strings means the same.
        DeValue::Array(items) => match items.iter().map(|item| item.get_ref().as_str()).collect::<Option<Vec<_>>>() {
            Some(texts) => Value::Text(texts.join(",")),
            None => Value::Other("a list"),
        },
        DeValue::Float(number) => Value::Fraction(number.as_str().into()),
        DeValue::Datetime(_) => Value::Other("a date"),
        DeValue::Table(_) => Value::Other("a table"),
    }
}
