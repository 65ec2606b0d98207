//! The profile `incidents`: what operators ask about their own clusters. As in `users`, every run must pass, with each
//! loss explained, and the scenario is written as text so that the reader is tested too.

use proptest::prelude::{Just, Strategy};

use super::dice::Dice;
use crate::spec::Spec;

const RACKS: [&str; 3] = ["a", "b", "c"];

/// Some rows are left out. Of each other row, one choice is used.
type Choices = &'static [&'static [&'static str]];

const OF_BROKERS: Choices = &[
    &["'replica.selector.class' = 'org.apache.kafka.common.replica.RackAwareReplicaSelector'"],
    &["'min.insync.replicas' = 2"],
    &["'replica.lag.time.max.ms' = 10000", "'broker.session.timeout.ms' = 18000"],
    &["'leader.imbalance.check.interval.seconds' = 10", "'group.initial.rebalance.delay.ms' = 0"],
    &["'log.retention.check.interval.ms' = 2000"],
];

const OF_TOPICS: Choices = &[
    &["'min.insync.replicas' = 2"],
    &["'unclean.leader.election.enable' = true"],
    &["'retention.ms' = 8000, 'segment.ms' = 2000"],
];

const OF_PRODUCERS: Choices = &[
    &[
        "acks = 1",
        "acks = 1, retries = 3",
        "acks = 0",
        "retries = 0",
        "retries = 2",
        "'enable.idempotence' = false",
        "'enable.idempotence' = false, retries = 1",
    ],
    &["'linger.ms' = 0", "'linger.ms' = 100", "'linger.ms' = 2000"],
    &["'batch.size' = 0", "'batch.size' = 500", "'batch.size' = 200000"],
    &["'max.in.flight.requests.per.connection' = 1", "'max.in.flight.requests.per.connection' = 2"],
    &[
        "'request.timeout.ms' = 2000, 'delivery.timeout.ms' = 6000",
        "'request.timeout.ms' = 5000",
        "'request.timeout.ms' = 90000",
    ],
    &["'metadata.max.age.ms' = 3000", "'retry.backoff.ms' = 1000", "'socket.connection.setup.timeout.ms' = 1000"],
    &["'compression.type' = 'lz4'", "'max.request.size' = 3000"],
];

const OF_CONSUMERS: Choices = &[
    &["'auto.offset.reset' = 'earliest'"],
    &["'request.timeout.ms' = 10000", "'metadata.max.age.ms' = 5000", "'default.api.timeout.ms' = 5000"],
    &["'fetch.min.bytes' = 100000, 'fetch.max.wait.ms' = 7000", "'max.partition.fetch.bytes' = 500"],
];

const OF_MEMBERS: Choices = &[
    &[
        "'group.protocol' = 'consumer'",
        "'group.protocol' = 'consumer', 'group.remote.assignor' = 'range'",
        "'partition.assignment.strategy' = 'CooperativeStickyAssignor'",
        "'partition.assignment.strategy' = 'sticky', 'session.timeout.ms' = 10000",
        "'session.timeout.ms' = 6000, 'heartbeat.interval.ms' = 1000",
    ],
    &["'group.instance.id' = 'pod'"],
    &["'enable.auto.commit' = false", "'auto.commit.interval.ms' = 500"],
    &["'max.poll.interval.ms' = 6000", "'max.poll.interval.ms' = 20000"],
    &["'max.poll.records' = 1", "'max.poll.records' = 20"],
];

struct Author {
    dice: Dice,
    text: String,
    brokers: u32,
    racks: &'static [&'static str],
    /// The selectors that its faults can use.
    servers: Vec<String>,
    clients: Vec<String>,
}

pub(super) fn scenario(seed: u64) -> Spec {
    let mut dice = Dice::new(seed, b"incident");
    let (brokers, racks, seconds) =
        (dice.pick(&[3, 3, 4, 6]), &RACKS[..dice.draw(2..=3_usize)], dice.pick(&[25, 40, 70]));
    let text = format!(
        "title = 'Random scenario {seed} of the incidents profile'\n\
         teaches = 'Clients recover from each incident, and their settings explain what is lost.'\n"
    );
    let mut author = Author { dice, text, brokers, racks, servers: Vec::new(), clients: Vec::new() };
    author.cluster(seconds);
    author.topic();
    author.clients();
    for _ in 0..author.dice.draw(1..=3) {
        author.fault(seconds);
    }
    let text = author.text;
    let mut scenario = Spec::parse("incidents", &text).unwrap_or_else(|error| panic!("{error}\n{text}"));
    scenario.seed = Some(seed);
    scenario
}

impl Author {
    fn write(&mut self, lines: &str) {
        self.text += &format!("{}\n", lines.replace("; ", "\n"));
    }

    fn maybe(&mut self, lines: &[&str]) {
        let line = self.dice.pick(&[lines, &[""]].concat());
        self.write(line);
    }

    fn config(&mut self, tables: &[Choices]) {
        let mut rows = tables.concat();
        rows.retain(|_| self.dice.one_in(2));
        let chosen = rows.iter().map(|row| self.dice.pick(row));
        let line = format!("config = {{ {} }}", chosen.collect::<Vec<_>>().join(", "));
        self.write(&line);
    }

    fn cluster(&mut self, seconds: u32) {
        let (brokers, racks, controllers) = (self.brokers, self.racks, self.dice.pick(&[0, 3]));
        self.write(&format!("[cluster]; brokers = {brokers}; controllers = {controllers}; racks = {racks:?}"));
        self.write(&format!("duration = '{seconds}s'"));
        self.maybe(&["like = 'kafka'", "like = 'kafka'", "like = 'kafka'; flush_policy = 'commit'"]);
        self.maybe(&[
            "rack_latency = '1ms..3ms'",
            "rack_latency = '30ms'",
            "rack_links = [{ between = ['a', 'b'], latency = '100ms' }]",
        ]);
        self.config(&[OF_BROKERS]);
        let others = ["random broker", "leader of orders/0", "coordinator of billing", "controller"];
        self.servers = racks.iter().map(|rack| format!("rack {rack}")).chain(others.map(String::from)).collect();
        self.servers.push(format!("controller {}", brokers + controllers));
    }

    fn topic(&mut self) {
        let (partitions, replicas) = (self.dice.pick(&[1, 3, 6]), self.dice.pick(&[1, 2, 3, 3, 3]));
        let brokers = Just(Vec::from_iter(1..=self.brokers)).prop_shuffle().prop_map(|all| all[..replicas].to_vec());
        let assignment = self.dice.draw(proptest::collection::vec(brokers, partitions));
        self.write("[[topics]]; name = 'orders'");
        let shape = self.dice.pick(&[format!("assignment = {assignment:?}"), format!("partitions = {partitions}")]);
        self.write(&shape);
        self.config(&[OF_TOPICS]);
    }

    fn clients(&mut self) {
        for number in 1..=self.dice.draw(1..=2) {
            let rate = self.dice.pick(&[1, 5, 10, 30]);
            self.write(&format!("[[producers]]; topic = 'orders'; rate = '{rate}/s'"));
            self.maybe(&["rack = 'a'", "rack = 'b'; keys = 10"]);
            self.config(&[OF_PRODUCERS]);
            self.clients.push(format!("producer {number}"));
        }
        let count = self.dice.draw(2..=4);
        self.write(&format!("[[consumers]]; topics = ['orders']; group = 'billing'; count = {count}"));
        self.maybe(&["rack = 'b'", "racks = ['a', 'b']"]);
        self.maybe(&["", "", "works = '10ms..2s'", "works = '1s..12s'", "starts = '0s..15s'"]);
        self.config(&[OF_CONSUMERS, OF_MEMBERS]);
        self.clients.extend(["consumer 1", "consumer 1.1", "consumer 1.2"].map(String::from));
        if self.dice.one_in(3) {
            self.write("[[consumers]]; topics = ['orders']; rack = 'a'");
            self.config(&[OF_CONSUMERS]);
            self.clients.push("consumer 2".into());
        }
    }

    fn fault(&mut self, seconds: u32) {
        let (server, client) = (self.dice.pick(&self.servers), self.dice.pick(&self.clients));
        let stop = self.dice.pick(&["crash", "power_loss", "power_loss", "restart", "pause"]);
        let kind = match self.dice.draw(0..14) {
            0 | 1 => format!("roll = {{ of = '{}' }}", self.dice.pick(&["consumer 1", "consumer 1", "producer 1"])),
            2 => format!("roll = {{ of = '{}' }}", self.dice.pick(&["all brokers", "rack a", "all controllers"])),
            3 | 4 => format!("scale = {{ of = 'consumer 1', to = {} }}", self.dice.draw(0..=6)),
            5 | 6 => format!("{} = '{client}'", self.dice.pick(&["crash", "pause", "restart"])),
            7 | 8 => {
                let clients = self.dice.pick(&["reach both sides", "stay with the others"]);
                format!("partition = {{ split = '{server}', clients = '{clients}' }}")
            }
            9 => format!("{stop} = '{}'", self.dice.pick(&["all nodes", "all controllers"])),
            10 => self
                .dice
                .pick(&[
                    "slow = { of = 'rack a', to = 'rack b', latency = '200ms..1s' }",
                    "lossy = { of = 'rack b', loss = '5%' }",
                    "slow_disk = { of = 'rack a', times = 100 }",
                    "partition = { split = 'consumer 1.1' }",
                ])
                .into(),
            _ => format!("{stop} = '{server}'"),
        };
        let (at, lasts) = (self.dice.draw(0..seconds * 700), self.dice.pick(&[500, 3_000, 12_000, 50_000]));
        self.write(&format!("[[faults]]; at = '{at}ms'; {kind}; for = '{lasts}ms'"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scenarios_read_back_as_they_were_written_and_can_be_shrunk() {
        for scenario in (0..100).map(scenario) {
            assert_eq!(Spec::parse("incidents", &scenario.to_toml()).unwrap(), scenario);
            assert_eq!(Spec::from_table(scenario.to_table()), Some(scenario));
        }
    }
}
