//! Unrolls a repeating fault into the single faults that happened, each with its time, duration and target.

use super::{Happened, items, read, with};
use crate::fault::{FaultKind, FaultSpec, When};
use crate::scenario::Scenario;
use crate::spec::Spec;
use crate::words::{Range, Selector};
use model::sorted::SortedMap;
use toml::{Table, Value};

/// The scenario with every fault as it happened. None if there would be more than `most`, or if nothing would change.
pub fn unroll(scenario: &Scenario, happened: &[Happened], most: usize) -> Option<Scenario> {
    Some(Spec::from(scenario.clone()).unroll(happened, most)?.base)
}

impl Spec {
    /// See [`unroll`]. [`Happened::fault`] is an index into [`Spec::all_faults`].
    pub fn unroll(&self, happened: &[Happened], most: usize) -> Option<Spec> {
        if most < happened.len() {
            return None;
        }
        let (table, all) = (self.to_table(), self.all_faults());
        let faults = items(&table, "faults");
        let mut came: Vec<&Happened> = happened.iter().collect();
        came.sort_by_key(|one| one.at);
        let once: Vec<Value> = came.iter().filter_map(|one| single_fault(&all, faults, one)).collect();
        let unrolled = read(with(&table, "faults", Value::Array(once)))?;
        (unrolled != *self).then_some(unrolled)
    }
}

fn single_fault(all: &[FaultSpec], faults: &[Value], one: &Happened) -> Option<Value> {
    let fault = all.get(one.fault)?;
    let mut table = faults.get(one.fault)?.as_table()?.clone();
    if matches!(fault.when, When::Every { .. }) {
        table.remove("every");
        table.remove("between");
    }
    // The moment counts from the begin of the run.
    table.retain(|key, _| !["during", "after", "delay", "same_node", "optional"].contains(&key));
    table.insert("at".into(), Value::String(Range::exactly(one.at).to_string()));
    // A procedure takes longer than its `for`, which is only one of its waits.
    let observed = one.lasts.filter(|_| !matches!(fault.kind.base(), Some(FaultKind::Operator(_))));
    let lasts = observed.or(fault.lasts.map(|lasts| lasts.to)).filter(|_| !fault.kind.is_instant());
    if let Some(lasts) = lasts {
        table.insert("for".into(), Value::String(Range::exactly(lasts).to_string()));
    }
    // Where chance chose one, it is named.
    if let [name] = one.whom.as_slice() {
        let names: SortedMap<Option<&str>, &Selector> = fault.kind.selectors().into_iter().collect();
        let is_drawn = |selector: &Selector| {
            fault.trigger.as_ref().is_some_and(|trigger| trigger.same_node)
                || matches!(
                    selector,
                    Selector::RandomBroker
                        | Selector::RandomMinority
                        | Selector::FollowerOf(_)
                        | Selector::RandomClient
                )
        };
        let named = name.parse::<Selector>().ok().map(|selector| Value::String(selector.to_string()));
        match (fault.kind.selectors().first(), named) {
            (Some((None, selector)), Some(named)) if is_drawn(selector) => {
                table.insert(fault.kind.key().into(), named);
            }
            (Some((Some(key), selector)), Some(named)) if is_drawn(selector) && names.len() == 1 => {
                table.get_mut(fault.kind.key())?.as_table_mut()?.insert((*key).into(), named);
            }
            _ => {}
        }
    }
    // The file's order: when first.
    let mut ordered = Table::new();
    for key in ["at", "every", "between"] {
        if let Some(value) = table.remove(key) {
            ordered.insert(key.into(), value);
        }
    }
    ordered.extend(table);
    Some(Value::Table(ordered))
}
