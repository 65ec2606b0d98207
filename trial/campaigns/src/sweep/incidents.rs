//! The incidents that a sweep tries on a scenario without faults.

use std::time::Duration;

use model::sorted::SortedMap;
use scenarios::internal::topics_with;
use scenarios::{Acks, Consumer, FlushPolicy, Setting, Span, Spec, Topic, When};

/// Groups have formed by then.
const WARM_UP: Duration = Duration::from_secs(10);
/// Seconds, as are the next two. Longer than Kafka's default timeouts, so that the figures show whether the cluster
/// recovers by itself.
const OUTAGE: u64 = 55;
/// Of a node that is restarted, or of the whole cluster.
const DOWNTIME: u64 = 5;
/// How long a broker needs to stop and to catch up, and how long the workload goes on after an incident.
const RECOVERY: u64 = 5;
/// Incidents that are aimed at a leader are repeated for this many topics with different settings.
const TOPICS_MAX: usize = 3;

pub(super) struct Incident {
    pub(super) name: String,
    /// They add it to the scenario.
    pub(super) settings: Vec<Setting>,
    pub(super) is_one_broker: bool,
}

/// The incidents of one scenario.
pub(super) struct Incidents<'a> {
    scenario: &'a Spec,
    begin: Duration,
    pub(super) all: Vec<Incident>,
    /// What they leave out, a sentence each.
    pub(super) not_tried: Vec<String>,
}

/// Seconds from the beginning of its incident, the fault's keys, and the seconds that it lasts.
type Fault = (u64, String, u64);

impl<'a> Incidents<'a> {
    pub(super) fn of(scenario: &'a Spec) -> Incidents<'a> {
        let starts = scenario.workloads().filter_map(|workload| Some(workload.starts?.to));
        let none = Incident { name: "none".into(), settings: Vec::new(), is_one_broker: false };
        let begin = WARM_UP + starts.max().unwrap_or_default();
        let mut incidents = Incidents { scenario, begin, all: vec![none], not_tried: Vec::new() };
        incidents.add_of_machines();
        let topics = incidents.weakest_topics();
        topics.iter().for_each(|topic| incidents.add_of_replicas(topic));
        topics.first().into_iter().for_each(|topic| incidents.add_of_disks(topic));
        incidents.add_of_consumers();
        incidents
    }

    /// `seconds` is how long clients may need to get over it.
    fn add(&mut self, name: &str, faults: &[Fault], seconds: u64) {
        let after = |seconds| self.begin + Duration::from_secs(seconds);
        let table =
            |(at, keys, lasts): &Fault| format!("{{ at = \"{}\", {keys}, for = \"{lasts}s\" }}", Span(after(*at)));
        let faults = format!("faults=[{}]", faults.iter().map(table).collect::<Vec<_>>().join(", "));
        let settings = parsed(std::iter::once(faults).chain(lasting(self.scenario, after(seconds + RECOVERY))));
        self.all.push(Incident { name: name.into(), settings, is_one_broker: false });
    }

    fn add_of_machines(&mut self) {
        let (scenario, power_loss) = (self.scenario, |of: &str| format!("power_loss = {}", toml::Value::from(of)));
        for broker in (1..=scenario.cluster.brokers).map(|id| format!("broker {id}")) {
            self.add(&format!("{broker} loses power"), &[(0, power_loss(&broker), OUTAGE)], OUTAGE);
            self.all.last_mut().into_iter().for_each(|incident| incident.is_one_broker = true);
        }
        for rack in scenario.occupied_racks().into_iter().map(|rack| format!("rack {rack}")) {
            self.add(&format!("{rack} loses power"), &[(0, power_loss(&rack), OUTAGE)], OUTAGE);
        }
        self.add("all nodes lose power", &[(0, power_loss("all nodes"), DOWNTIME)], OUTAGE);
        self.add("a broker crashes", &[(0, r#"crash = "random broker""#.into(), OUTAGE)], OUTAGE);
        let roll = (0, r#"roll = { of = "all brokers" }"#.into(), DOWNTIME);
        self.add("rolling restart", &[roll], (DOWNTIME + RECOVERY) * u64::from(scenario.cluster.brokers));
        // Otherwise it is one of the brokers.
        if 0 < scenario.cluster.controllers {
            self.add("the controller loses power", &[(0, power_loss("controller"), 20)], 20);
        }
    }

    /// One for each combination of the settings that decide about losses, the weakest first.
    fn weakest_topics(&mut self) -> Vec<&'a Topic> {
        let scenario = self.scenario;
        let unclean = topics_with(scenario, "unclean.leader.election.enable", "true");
        let mut by_strength = SortedMap::new();
        for topic in &scenario.topics {
            let producers = scenario.producers.iter().filter(|producer| producer.topic == topic.name);
            let of_producers =
                producers.map(|one| (one.acks == Acks::All, one.acks == Acks::One, one.idempotent)).min();
            let is_written = of_producers.is_some() || scenario.pipelines.iter().any(|one| one.to == topic.name);
            let strength = (topic.replicas.min(3), topic.min_insync_replicas.min(2), !unclean.contains(&topic.name));
            if is_written {
                by_strength.entry((strength, of_producers.unwrap_or((true, false, true)))).or_insert(topic);
            }
        }
        let mut topics: Vec<&Topic> = by_strength.into_values().collect();
        let others = topics.split_off(TOPICS_MAX.min(topics.len()));
        self.not_tried.extend(others.iter().map(|topic| {
            format!("no incident is aimed at the leader of {}, or of a topic with its settings", topic.name)
        }));
        topics
    }

    fn add_of_replicas(&mut self, topic: &Topic) {
        if topic.replicas == 1 {
            return;
        }
        let partition = format!("{}/0", topic.name);
        let [leader, followers, follower, in_sync] =
            ["leader", "followers", "follower", "followers in sync"].map(|role| format!("{role} of {partition}"));
        let power_loss = |at| (at, format!("power_loss = \"{leader}\""), 15);
        let cut_off = (0, format!("partition = {{ split = \"{leader}\" }}"), 20);
        self.add(&format!("{partition}: leader is cut off"), &[cut_off], 30);
        let lag = (0, format!("slow = {{ of = \"{leader}\", to = \"{followers}\", latency = \"500ms\" }}"), 5);
        self.add(&format!("{partition}: followers lag, leader fails"), &[lag, power_loss(4)], 35);
        let alone = (0, format!("crash = \"{followers}\""), 20);
        self.add(&format!("{partition}: followers down, leader fails"), &[alone, power_loss(17)], 50);
        let (behind, rest) = (format!("crash = \"{follower}\""), format!("crash = \"{leader} and {in_sync}\""));
        self.add(&format!("{partition}: only a stale replica is up"), &[(0, behind, 20), (15, rest, 25)], 45);
        let cluster = &self.scenario.cluster;
        let voters = cluster.voters.unwrap_or(cluster.brokers);
        if cluster.controllers == 0 && voters <= 2 * (topic.replicas - 1) {
            let name = &topic.name;
            self.not_tried.push(format!(
                "the brokers are also the controllers, so stopping the followers of {name} may stop the quorum too, \
                 and a weak min.insync.replicas or an unclean election may not show"
            ));
        }
    }

    fn add_of_disks(&mut self, topic: &Topic) {
        let (cluster, partition) = (&self.scenario.cluster, format!("{}/0", topic.name));
        let of = format!("of = \"leader of {partition}\"");
        let mut not_tried = |why: &str| self.not_tried.push(format!("no disk is lost, because {why}"));
        if cluster.controllers == 0 && cluster.voters.unwrap_or(cluster.brokers) < 3 {
            not_tried("the metadata would be lost with it");
        } else if topic.replicas == 1 && !cluster.is_like_kafka() {
            not_tried(&format!("{} has one replica: all its records would be lost with it", topic.name));
        } else {
            let wiped = (0, format!("wiped_disk = {{ {of}, atlas = \"off\" }}"), DOWNTIME);
            self.add(&format!("{partition}: leader loses its disk"), &[wiped], 35);
        }
        let full = (0, format!("full_disk = \"leader of {partition}\""), 20);
        self.add(&format!("{partition}: leader's disk is full"), &[full], 25);
        self.add(&format!("{partition}: leader's disk hangs"), &[(0, format!("frozen_disk = {{ {of} }}"), 35)], 35);
        // Otherwise no response waits for a sync.
        if self.scenario.cluster.flush_policy == FlushPolicy::Commit {
            self.add("a disk is slow", &[(0, r#"slow_disk = { of = "random broker", times = 250 }"#.into(), 20)], 20);
        }
    }

    fn add_of_consumers(&mut self) {
        let tables = || (1..).zip(&self.scenario.consumers).filter(|(_, table)| table.group.is_some());
        let Some(most) = tables().map(|(_, table)| u64::from(table.count)).max() else { return };
        let roll = |(number, _)| (0, format!("roll = {{ of = \"consumer {number}\" }}"), DOWNTIME);
        let crash = |(number, table): (u32, &Consumer)| {
            (0, format!("crash = \"consumer {number}{}\"", if table.count == 1 { "" } else { ".1" }), DOWNTIME)
        };
        let (rolls, crashes) = (Vec::from_iter(tables().map(roll)), Vec::from_iter(tables().map(crash)));
        self.add("consumers are deployed", &rolls, (DOWNTIME + RECOVERY) * most);
        self.add("a consumer crashes", &crashes, OUTAGE);
    }
}

/// The settings that make room for faults which would otherwise end early, with the workload.
pub(super) fn room_for_faults(scenario: &Spec) -> Vec<Setting> {
    let ends = scenario.all_faults().into_iter().filter_map(|fault| match fault.when {
        When::At(at) if scenario.phases.is_empty() => Some(at.to + fault.lasts?.to),
        _ => None,
    });
    parsed(
        ends.max()
            .filter(|end| scenario.length() < *end)
            .into_iter()
            .flat_map(|end| lasting(scenario, end + Duration::from_secs(RECOVERY))),
    )
}

fn parsed(settings: impl Iterator<Item = String>) -> Vec<Setting> {
    settings.map(|text| text.parse().unwrap_or_else(|error| unreachable!("{text}: {error}"))).collect()
}

/// The settings that keep the run and its clients going until `end`. An outage is measured only while clients try.
fn lasting(scenario: &Spec, end: Duration) -> Vec<String> {
    let short = scenario.workloads().filter(|workload| workload.lasts.is_some_and(|lasts| lasts.from < end));
    let longer = short.filter_map(|workload| {
        let number: usize = workload.name.rsplit(' ').next()?.parse().ok()?;
        Some(format!("{}s.{}.for={}", workload.kind, number - 1, Span(end)))
    });
    longer.chain((scenario.length() < end).then(|| format!("cluster.duration={}", Span(end)))).collect()
}
