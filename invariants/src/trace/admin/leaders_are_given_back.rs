//! Preferred leaders are restored: at once on an operator's request (KIP-460), and eventually by the controller
//! (`auto.leader.rebalance.enable`).
//!
//! A requested unclean election also produces a leader.
//!
//! Violated if (a) a preferred election is confirmed, but a partition's first replica has not led since the request;
//! (b) at the end, others have led more than a tenth of an in-sync broker's preferred partitions for longer than twice
//! `leader.imbalance.check.interval.seconds` plus [`SLACK`]; (c) an unclean election is confirmed, but a partition has
//! had no leader since the request.

use std::collections::BTreeMap;
use std::time::Duration;

use evidence::{Entry, Order, What};
use model::sorted::SortedMap;
use model::{BrokerId, Event, LeaderEpoch, PartitionEpoch, PartitionId, Time, TopicId};

use crate::Clue;
use crate::trace::{Invariant, NodeId, World};

const SLACK: Duration = Duration::from_secs(2);

/// A partition's preferred and current leader, and the time of its last change.
#[derive(Clone, Debug, Default)]
struct Led {
    version: (LeaderEpoch, PartitionEpoch),
    placed: PartitionEpoch,
    preferred: Option<BrokerId>,
    leader: Option<BrokerId>,
    in_sync: Vec<BrokerId>,
    since: Time,
    /// When the preferred leader led last, if it does not now.
    last: Option<Time>,
}

#[derive(Clone, Default)]
pub(crate) struct LeadersAreGivenBack {
    partitions: BTreeMap<PartitionId, Led>,
    judged: u64,
}

impl Led {
    fn is_right(&self) -> bool {
        self.leader.is_some() && self.leader == self.preferred
    }

    fn change(&mut self, now: Time, change: impl FnOnce(&mut Led)) {
        if self.is_right() {
            self.last = Some(now);
        }
        change(self);
        self.since = now;
    }
}

impl LeadersAreGivenBack {
    fn answered(&mut self, id: u32, world: &World) -> Result<(), String> {
        let Some(given) = world.orders.get(id) else { return Ok(()) };
        let (topic, partitions, is_rescue) = match &given.order {
            Order::GiveBack { topic, partitions } => (topic, partitions, false),
            Order::Rescue { topic, partitions } => (topic, partitions, true),
            _ => return Ok(()),
        };
        let Some(&id) = world.topics_by_name().get(topic) else { return Ok(()) };
        for &index in partitions {
            let Some(led) = self.partitions.get(&PartitionId { topic: id, index }) else { continue };
            self.judged += 1;
            if is_rescue {
                if led.leader.is_none() && led.since < given.asked {
                    return Err(format!(
                        "{topic}/{index}: an unclean election was reported as done, but the partition has no leader"
                    ));
                }
                continue;
            }
            if !led.is_right() && led.last.is_none_or(|last| last < given.asked) {
                let preferred =
                    led.preferred.map_or("the preferred leader".into(), |broker| format!("broker {broker}"));
                return Err(format!(
                    "{topic}/{index}: a preferred leader election was reported as done, but {preferred} has not been \
                     the leader since the request"
                ));
            }
        }
        Ok(())
    }
}

impl Invariant for LeadersAreGivenBack {
    fn name(&self) -> &'static str {
        "leaders are given back"
    }

    fn needs_all_clients(&self) -> bool {
        true
    }

    fn observe(&mut self, entry: &Entry, _: NodeId, before: &World) -> Result<(), String> {
        match &entry.what {
            What::Witnessed(Event::ReplicasChanged { partition, partition_epoch, replicas, .. }) => {
                let led = self.partitions.entry(*partition).or_default();
                if led.preferred.is_none() || led.placed < *partition_epoch {
                    led.change(entry.time, |led| {
                        (led.placed, led.preferred) = (*partition_epoch, replicas.first().copied())
                    });
                }
            }
            What::Witnessed(Event::PartitionChanged { partition, leader, leader_epoch, partition_epoch, in_sync }) => {
                let led = self.partitions.entry(*partition).or_default();
                let version = (*leader_epoch, *partition_epoch);
                if led.leader.is_none() && led.in_sync.is_empty() || led.version < version {
                    led.change(entry.time, |led| {
                        (led.version, led.leader, led.in_sync) = (version, *leader, in_sync.clone());
                    });
                }
            }
            What::OrderDone { id } => return self.answered(*id, before),
            _ => {}
        }
        Ok(())
    }

    fn at_end(&self, world: &World) -> Result<(), (String, Clue)> {
        let every =
            world.orders.configured("leader.imbalance.check.interval.seconds").and_then(|every| every.parse().ok());
        let Some(every) = every.map(Duration::from_secs).filter(|_| !world.kept.is_empty()) else { return Ok(()) };
        let mut own: SortedMap<BrokerId, (usize, Vec<PartitionId>)> = SortedMap::new();
        let there =
            self.partitions.iter().filter(|(id, _)| id.topic != TopicId::METADATA && !world.is_removed(id.topic));
        for (&id, led) in there {
            let Some(preferred) = led.preferred else { continue };
            let (count, elsewhere) = own.entry(preferred).or_default();
            *count += 1;
            let is_late = 2 * every + SLACK < world.now.since(led.since);
            if !led.is_right() && led.in_sync.contains(&preferred) && is_late {
                elsewhere.push(id);
            }
        }
        for (broker, (count, elsewhere)) in own {
            if let Some(one) = elsewhere.first().filter(|_| count < 10 * elsewhere.len()) {
                let why = format!(
                    "{}: preferred leader {broker} is in sync, but another broker has been the leader for {} s",
                    world.words(*one),
                    world.now.since(self.partitions[one].since).as_secs()
                );
                return Err((why, Clue::Waiting(self.partitions[one].since)));
            }
        }
        Ok(())
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
