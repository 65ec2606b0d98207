//! Scenario to text: the form that people write, tables in order, small tables in one line.

use std::fmt::Write;

use toml::{Table, Value};

use crate::scenario::Scenario;
use crate::spec::Spec;

impl Scenario {
    /// The file that `parse` reads back as this scenario.
    pub fn to_toml(&self) -> String {
        Spec::from(self.clone()).to_toml()
    }
}

impl Spec {
    /// The file that `parse` reads back as this scenario.
    pub fn to_toml(&self) -> String {
        let table = self.to_table();
        let mut text = String::new();
        let (scalars, tables): (Vec<_>, Vec<_>) = table.iter().partition(|(_, value)| !is_tables(value));
        for (key, value) in scalars {
            line(&mut text, key, value);
        }
        for (key, value) in tables {
            match value {
                Value::Array(items) => {
                    for item in items.iter().filter_map(Value::as_table) {
                        section(&mut text, &format!("[[{key}]]"), item);
                    }
                }
                Value::Table(table) => {
                    let (inner, own): (Table, Table) =
                        table.clone().into_iter().partition(|(_, value)| value.is_table());
                    section(&mut text, &format!("[{key}]"), &own);
                    for (name, table) in inner.iter().filter_map(|(name, value)| Some((name, value.as_table()?))) {
                        section(&mut text, &format!("[{key}.{name}]"), table);
                    }
                }
                _ => {}
            }
        }
        text
    }
}

/// True for what gets a header of its own.
fn is_tables(value: &Value) -> bool {
    match value {
        Value::Table(_) => true,
        Value::Array(items) => items.iter().any(Value::is_table),
        _ => false,
    }
}

fn section(text: &mut String, header: &str, table: &Table) {
    let _ = writeln!(text, "\n{header}");
    for (key, value) in table {
        line(text, key, value);
    }
}

fn line(text: &mut String, key: &str, value: &Value) {
    // The library quotes the key if it must.
    let written = Table::from_iter([(key.to_owned(), Value::from(0))]).to_string();
    let _ = writeln!(text, "{} = {value}", written.trim_end_matches(" = 0\n"));
}
