//! Racks: which node is in which, and the latency between them.

use std::collections::BTreeSet;
use std::time::Duration;

use model::sorted::SortedSet;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::check::{Checked, words, wrong};
use crate::cluster::Cluster;
use crate::parse::Step;
use crate::spec::Spec;
use crate::words::{Range, Span, nearest};

/// The invariants expect a cluster without faults to commit within a second.
const LATENCY_MAX: Duration = Duration::from_millis(100);

/// The latency between two racks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct RackLink {
    /// The two racks.
    between: [String; 2],
    /// One way, in both directions.
    latency: Range,
}

impl Cluster {
    /// The rack of the broker or controller with this id.
    pub fn rack_of(&self, node: u32) -> Option<&str> {
        in_turn(&self.racks, node)
    }
}

fn in_turn(racks: &[String], number: u32) -> Option<&str> {
    Some(&racks[(number.checked_sub(1)? as usize).checked_rem(racks.len())?])
}

#[doc(hidden)]
impl Spec {
    /// The rack of a client. `table` counts those of its kind from 0, and `instance` counts from 1.
    pub fn client_rack(&self, kind: &str, table: usize, instance: u32) -> Option<&str> {
        let own =
            self.nested.client(kind, table).and_then(|keys| keys.rack.as_deref().or(in_turn(&keys.racks, instance)));
        own.or(self.consumers.get(table).filter(|_| kind == "consumer").and_then(|consumer| consumer.rack.as_deref()))
    }

    /// The one-way latency between two racks, if it is not that within one.
    pub fn rack_latency(&self, one: &str, other: &str) -> Option<Range> {
        let keys = &self.nested.cluster;
        let link = keys.rack_links.iter().find(|link| link.between == [one, other] || link.between == [other, one]);
        link.map(|link| link.latency).or(keys.rack_latency).filter(|_| one != other)
    }

    /// The racks that have a server or a client.
    pub fn occupied_racks(&self) -> BTreeSet<&str> {
        let servers = 1..=self.cluster.brokers + self.cluster.controllers;
        let of_clients = self.nested.clients.values().flat_map(|keys| keys.rack.iter().chain(&keys.racks));
        let of_clients = of_clients.chain(self.consumers.iter().flat_map(|consumer| &consumer.rack));
        servers.filter_map(|node| self.cluster.rack_of(node)).chain(of_clients.map(String::as_str)).collect()
    }
}

pub(crate) fn check(scenario: &Spec) -> Checked {
    let keys = &scenario.nested.cluster;
    if let Some(range) = keys.rack_latency {
        let here = path!["cluster", "rack_latency"];
        if scenario.cluster.racks.is_empty() {
            return wrong(here, "the cluster has no racks", "write racks = [\"a\", \"b\"] under [cluster]");
        }
        latency(here, range)?;
    }
    let mut pairs = SortedSet::new();
    for (place, link) in keys.rack_links.iter().enumerate() {
        let here = |key: &str| path!["cluster", "rack_links", place, key];
        link.between.iter().try_for_each(|rack| known_rack(scenario, here("between"), rack))?;
        let [one, other] = &link.between;
        if one == other || !pairs.insert((one.min(other), one.max(other))) {
            return wrong(here("between"), "this is not a new pair of racks", "name two racks, and each pair once");
        }
        latency(here("latency"), link.latency)?;
    }
    for (&(list, place), keys) in &scenario.nested.clients {
        let here = |key: &str| path![list, place, key];
        keys.rack.iter().try_for_each(|rack| known_rack(scenario, here("rack"), rack))?;
        keys.racks.iter().try_for_each(|rack| known_rack(scenario, here("racks"), rack))?;
        let of_consumer =
            scenario.consumers.get(place).filter(|_| list == "consumers").and_then(|one| one.rack.as_ref());
        if keys.rack.as_ref().or(of_consumer).is_some() && !keys.racks.is_empty() {
            return wrong(here("racks"), "the client has both a rack and `racks`", "remove one of the two");
        }
    }
    Ok(())
}

fn latency(path: Vec<Step>, range: Range) -> Checked {
    if range.to <= LATENCY_MAX {
        return Ok(());
    }
    let message = format!("the latency between racks is at most {}, one way", Span(LATENCY_MAX));
    wrong(path, message, "for more, write a fault: slow = { of = \"rack a\", to = \"rack b\", latency = \"300ms\" }")
}

pub(crate) fn known_rack(scenario: &Spec, path: Vec<Step>, rack: &str) -> Checked {
    let racks: SortedSet<&str> = scenario.cluster.racks.iter().map(String::as_str).collect();
    if racks.contains(rack) {
        return Ok(());
    }
    let help = match nearest(rack, racks.iter().copied()) {
        Some(meant) => format!("did you mean \"{meant}\"?"),
        None if racks.is_empty() => format!("write racks = [\"{rack}\", …] under [cluster]"),
        None => format!("the racks are: {}", words(racks.into_iter())),
    };
    wrong(path, format!("no broker is in rack \"{rack}\""), help)
}

pub(crate) fn occupied_rack(scenario: &Spec, path: Vec<Step>, rack: &str) -> Checked {
    known_rack(scenario, path.clone(), rack)?;
    if scenario.occupied_racks().contains(rack) {
        return Ok(());
    }
    wrong(path, format!("rack \"{rack}\" is empty"), "racks go to the brokers in turn, so add brokers or name another")
}
