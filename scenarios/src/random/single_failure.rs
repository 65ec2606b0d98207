//! Random single failures: in a few runs there is one long fault and no other, so it is the cause of any outage.

use std::time::Duration;

use evidence::Excuse;
use proptest::option::weighted;
use proptest::prelude::*;
use proptest::strategy::BoxedStrategy;

use super::exclusions::{excluded, keep_faults};
use super::pace::{LENGTH, once};
use super::{Profile, knobs};
use crate::change::{AddPartitions, Change, ChangeKind};
use crate::fault::{Atlas, DiskFault, FaultKind, NodeFault, Sectors};
use crate::quiet::Quiet;
use crate::scenario::Scenario;
use crate::words::{Range, Selector};

const AUTOMATIC: &[(&str, i64)] = &[("offsets.topic.replication.factor", 0)];
const ONE_COPY: &[(&str, i64)] = &[("offsets.topic.replication.factor", 1), ("offsets.topic.num.partitions", 1)];

#[derive(Clone, Debug)]
pub(super) enum SingleFailure {
    /// This broker is down while a topic gets a partition and the first group starts.
    Down(u32),
    /// This broker joins the cluster after the first group has started.
    Joins(u32),
    /// The only copy of the committed offsets is damaged, and its broker restarts at this second.
    Damage(u64),
}

pub(super) fn single_failure(profile: Profile) -> BoxedStrategy<Option<SingleFailure>> {
    let drawn = prop_oneof![
        (1..=3u32).prop_map(SingleFailure::Down),
        (1..=3u32).prop_map(SingleFailure::Joins),
        (6..=9u64).prop_map(SingleFailure::Damage)
    ];
    match profile {
        Profile::Standard | Profile::Long => weighted(0.25, drawn).boxed(),
        Profile::Calm | Profile::Nodes | Profile::Network | Profile::Disk | Profile::Steady => Just(None).boxed(),
    }
}

impl SingleFailure {
    /// Only in a plain cluster of three brokers that has a group.
    pub(super) fn add_to(self, scenario: &mut Scenario) {
        let cluster = &scenario.cluster;
        let is_plain = cluster.brokers == 3
            && cluster.controllers <= 3
            && cluster.voters.is_none()
            && !cluster.config.contains_key("release");
        if !is_plain || scenario.groups.is_empty() || !scenario.pipelines.is_empty() {
            return;
        }
        keep_faults(scenario, 0);
        let seconds = Duration::from_secs;
        let at = |second| Range::exactly(seconds(second));
        let crash =
            |broker, lasts| once(FaultKind::Node(NodeFault::Crash(Selector::Broker(broker))), Duration::ZERO, lasts);
        scenario.changes.retain(|change| matches!(change.kind, ChangeKind::AlterTopic(_)));
        scenario.quiet = Quiet { leave: Vec::new(), within: None };
        let mut members_start = |second| {
            let members = scenario.consumers.iter_mut().filter(|consumer| consumer.group.is_some());
            members.for_each(|member| member.starts = Some(at(second)));
        };
        match self {
            SingleFailure::Down(broker) => {
                members_start(4);
                scenario.faults = vec![crash(broker, LENGTH)];
                let topic = &scenario.topics[0];
                // More partitions would move keys, which a scenario may not do.
                if scenario.producers.iter().all(|producer| producer.topic != topic.name || producer.keys.is_none()) {
                    let more = AddPartitions { topic: topic.name.clone(), to: topic.partitions + 1 };
                    scenario.changes.push(Change { at: at(4), kind: ChangeKind::AddPartitions(more) });
                }
            }
            SingleFailure::Joins(broker) => {
                members_start(6);
                scenario.faults = vec![crash(broker, seconds(10))];
                scenario.changes.push(Change { at: at(1), kind: ChangeKind::UnregisterBroker(broker) });
                scenario.cluster.config.extend(knobs(AUTOMATIC));
            }
            SingleFailure::Damage(second) => {
                let of = Selector::CoordinatorOf(scenario.groups[0].name.clone());
                let rot =
                    Sectors { of: of.clone(), topic: Some("__consumer_offsets".into()), sectors: 1, atlas: Atlas::Off };
                let moment = Duration::from_millis(100);
                scenario.faults = vec![
                    once(FaultKind::Disk(DiskFault::Rot(rot)), seconds(second - 1), moment),
                    once(FaultKind::Node(NodeFault::Restart(of)), seconds(second), moment),
                ];
                // The damage may take the only record of the group's generation. A surviving member would seem to share
                // partitions with the next generation of the same number, although its member id is fenced.
                excluded(Excuse::MembersRestarted, true);
                let members = (1..).zip(&scenario.consumers).filter(|(_, consumer)| consumer.group.is_some());
                let crash = |(member, _)| FaultKind::Node(NodeFault::Crash(Selector::Consumer(member)));
                scenario.faults.extend(members.map(|member| once(crash(member), seconds(second), moment)));
                scenario.cluster.config.extend(knobs(ONE_COPY));
            }
        }
    }
}
