//! Admin requests (orders), and which of them may be in force.

use std::collections::BTreeMap;
use std::time::Duration;

use evidence::Order;
use model::Time;
use model::sorted::{SortedMap, SortedSet};

/// All orders of a run, by id.
#[derive(Clone, Debug, Default)]
pub(crate) struct Orders(SortedMap<u32, Given>);

/// An order, with the times of its first request and its confirmation.
#[derive(Clone, Debug)]
pub(crate) struct Given {
    pub(crate) order: Order,
    pub(crate) asked: Time,
    pub(crate) done: Option<Time>,
}

impl Orders {
    pub(super) fn ordered(&mut self, id: u32, order: &Order, now: Time) {
        let asked = self.0.get(&id).map_or(now, |given| given.asked);
        self.0.insert(id, Given { order: order.clone(), asked, done: None });
    }

    pub(super) fn done(&mut self, id: u32, now: Time) {
        if let Some(given) = self.0.get_mut(&id) {
            given.done = Some(now);
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Order> {
        self.0.values().map(|given| &given.order)
    }

    pub(crate) fn unconfirmed(&self) -> impl Iterator<Item = &Order> {
        self.0.values().filter(|given| given.done.is_none()).map(|given| &given.order)
    }

    pub(crate) fn get(&self, id: u32) -> Option<&Given> {
        self.0.get(&id)
    }

    /// The matching orders that may be in force: all except those confirmed before another confirmed one was requested.
    /// An unconfirmed order may still have taken effect.
    pub(crate) fn in_force<'a, T>(&'a self, pick: impl Fn(&'a Order) -> Option<T>) -> Vec<(&'a Given, T)> {
        let all: Vec<(&Given, T)> = self.0.values().filter_map(|given| Some((given, pick(&given.order)?))).collect();
        let last = all.iter().filter(|(given, _)| given.done.is_some()).map(|(given, _)| given.asked).max();
        let is_over = |given: &Given| given.done.zip(last).is_some_and(|(done, last)| done < last);
        all.into_iter().filter(|(given, _)| !is_over(given)).collect()
    }

    /// The matching order, if only one may be in force and it is confirmed.
    pub(crate) fn only<'a, T>(&'a self, pick: impl Fn(&'a Order) -> Option<T>) -> Option<(&'a Given, T)> {
        let mut all = self.in_force(pick);
        let only = all.pop().filter(|(given, _)| given.done.is_some());
        if all.is_empty() { only } else { None }
    }

    /// Every name that a topic ever had.
    pub(crate) fn topics(&self) -> SortedSet<&str> {
        self.0.values().filter_map(|given| given.order.topic()).collect()
    }

    /// Whether an administrator has ever asked to create the topic.
    pub(crate) fn creates(&self, name: &str) -> bool {
        self.0.values().any(|given| matches!(&given.order, Order::MakeTopic { topic, .. } if topic == name))
    }

    /// The possible current values of a topic setting, and the time of its last change.
    pub(crate) fn setting(&self, topic: &str, name: &str) -> Option<(SortedSet<&str>, Time)> {
        let said = self.in_force(|order| match order {
            Order::MakeTopic { topic: of, settings, .. } | Order::SetTopic { topic: of, settings } if of == topic => {
                settings.get(name).map(String::as_str)
            }
            _ => None,
        });
        let since = said.iter().map(|(given, _)| given.done.unwrap_or(given.asked)).max()?;
        Some((said.into_iter().map(|(_, value)| value).collect(), since))
    }

    /// The fewest in-sync replicas that any order has allowed this topic to commit with.
    pub(crate) fn in_sync_min(&self, topic: &str) -> Option<usize> {
        let of = |settings: &BTreeMap<String, String>| Some(settings.get("min.insync.replicas")?.parse().unwrap_or(1));
        let orders = self.0.values().map(|given| &given.order).filter(|order| order.topic() == Some(topic));
        let (mut created, mut changed) = (None, usize::MAX);
        for order in orders {
            match order {
                Order::MakeTopic { replicas, settings, .. } => created = Some(of(settings).unwrap_or(1).min(*replicas)),
                Order::SetTopic { settings, .. } => changed = changed.min(of(settings).unwrap_or(changed)),
                Order::Place { replicas, .. } => changed = changed.min(replicas.len()),
                _ => {}
            }
        }
        created.map(|created| changed.min(created))
    }

    /// Like [`Orders::configured`], for a key in milliseconds. Timeouts are traced only if they are not the default.
    pub(crate) fn configured_duration(&self, key: &str) -> Option<Duration> {
        self.configured(key)?.parse().ok().map(Duration::from_millis)
    }

    /// The value of a key in every broker's configuration, if traced.
    pub(crate) fn configured(&self, key: &str) -> Option<&str> {
        let mut all = self.in_force(|order| match order {
            Order::Configure { settings } => settings.get(key).map(String::as_str),
            _ => None,
        });
        all.pop().map(|(_, value)| value)
    }
}
