//! Fewer and simpler clients: without some of them, their copies, their sleeps and habits, and at a lower rate.

use toml::{Table, Value};

use super::{drop_key, items, with, with_items_changed, without, without_parts};
use crate::words::Rate;
use crate::workload::LISTS;

pub(super) fn fewer(table: &Table) -> Vec<Table> {
    let mut tables = Vec::new();
    for list in LISTS.iter().rev().filter(|list| list.is_removable) {
        tables.extend(without_parts(table, list.key));
    }
    for list in LISTS {
        tables.extend(with_items_changed(table, list.key, |client| simpler(client, list.optional_keys)));
    }
    // A group without members is refused, so the two must go in one step.
    for (place, group) in items(table, "groups").iter().enumerate() {
        let is_member = |consumer: usize| items(table, "consumers")[consumer].get("group") == group.get("name");
        tables.push(without(&without(table, "groups", |other| other == place), "consumers", is_member));
    }
    tables.extend(without_parts(table, "streams_groups"));
    tables.extend(with_items_changed(table, "streams_groups", |group| simpler(group, &["stateful", "threads"])));
    // Without `between_faults` a run has more requests.
    let traffic = table.get("traffic").and_then(Value::as_table);
    let probes = ["edge_probe_every", "coordinator_probe_every"].into_iter().filter_map(|key| drop_key(traffic?, key));
    tables.extend(probes.map(|traffic| with(table, "traffic", traffic.into())));
    let lenient = table.get("expect").and_then(Value::as_table).and_then(|expect| drop_key(expect, "strict"));
    tables.extend(lenient.map(|expect| with(table, "expect", expect.into())));
    tables
}

fn simpler(client: &Table, optional_keys: &[&str]) -> Vec<Table> {
    let mut clients: Vec<Table> = optional_keys.iter().filter_map(|key| drop_key(client, key)).collect();
    let rate = client.get("rate").and_then(Value::as_str).and_then(|rate| rate.parse::<Rate>().ok());
    for divisor in [10, 2] {
        if let Some(rate) = rate.filter(|rate| rate.count >= divisor) {
            let slower = Rate { count: rate.count / divisor, ..rate };
            clients.push(with(client, "rate", Value::String(slower.to_string())));
        }
    }
    clients
}
