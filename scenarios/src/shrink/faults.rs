//! Fewer faults and changes: none, half of them, a quarter less, one less.

use toml::{Table, Value};

use super::{drop_key, with, without_parts};

pub(super) fn fewer(table: &Table) -> Vec<Table> {
    let mut tables = without_parts(table, "faults");
    tables.extend(without_parts(table, "changes"));
    tables.extend(without_parts(table, "log_dir_moves"));
    tables.extend(drop_key(table, "security"));
    if let Some(Value::Table(security)) = table.get("security") {
        let simpler = without_parts(security, "changes").into_iter().chain(drop_key(security, "session"));
        tables.extend(simpler.map(|security| with(table, "security", security.into())));
    }
    tables
}
