//! The profile `users`: what people write, and the other profiles avoid because it loses records or takes long.
//!
//! It tests the verdict more than the broker: every run must pass, with each loss explained. It writes the text of a
//! file, so that defaults and the precedence of settings are tested too, and it states no claims.

use super::dice::Dice;
use crate::spec::Spec;

const TOPICS: [&str; 2] = ["orders", "metrics"];

/// Where the simulator's defaults differ from Kafka's.
const KAFKA_TIMEOUTS: &str = "'broker.session.timeout.ms' = 9000, 'replica.lag.time.max.ms' = 30000, \
    'group.min.session.timeout.ms' = 6000, 'group.initial.rebalance.delay.ms' = 3000, \
    'group.consumer.session.timeout.ms' = 45000, 'group.consumer.heartbeat.interval.ms' = 5000";

const SHORT_TIMEOUTS: &str =
    "'broker.heartbeat.interval.ms' = 500, 'broker.session.timeout.ms' = 3000, 'replica.lag.time.max.ms' = 3000";

/// What one node may have differently from the others.
const NODE_SETTINGS: &[&str] = &[
    "'unclean.leader.election.enable' = true",
    "'unclean.leader.election.enable' = false",
    "'log.retention.ms' = 4000",
    "'log.retention.ms' = 600000",
    "'log.retention.check.interval.ms' = 60000",
    "'log.segment.bytes' = 65536",
    "'log.message.timestamp.type' = 'LogAppendTime'",
    "'compression.type' = 'lz4'",
    "'message.max.bytes' = 3000",
    "'replica.lag.time.max.ms' = 5000",
    "'replica.lag.time.max.ms' = 45000",
    "'broker.session.timeout.ms' = 18000",
];

struct Author {
    dice: Dice,
    brokers: u32,
    seconds: u32,
    config: Vec<String>,
    /// Some topic is compacted, so records need keys.
    is_compacted: bool,
    /// Each table, with its header.
    tables: String,
    /// The selectors that its faults can use.
    servers: Vec<String>,
    clients: Vec<String>,
}

pub(super) fn scenario(seed: u64) -> Spec {
    let mut dice = Dice::new(seed, b"users   ");
    let (brokers, seconds) = (dice.pick(&[1, 2, 3, 3, 3, 3, 3, 4]), dice.pick(&[15, 25, 25, 50]));
    let controllers = if brokers == 2 { 1 } else { dice.pick(&[0, 0, 1, 1, 3]) };
    let (flush_policy, topics) = (dice.pick(&["commit", "os"]), &TOPICS[..dice.draw(1..=2_usize)]);
    let servers = ["random broker", "all brokers", "all nodes", "controller"].map(String::from).into();
    let mut author = Author {
        dice,
        brokers,
        seconds,
        config: Vec::new(),
        is_compacted: false,
        tables: String::new(),
        servers,
        clients: Vec::new(),
    };
    author.topics(topics);
    author.settings(topics);
    author.producers(topics);
    author.consumers(topics);
    author.reshape();
    for _ in 0..author.dice.draw(1..=4) {
        author.fault();
    }
    let text = format!(
        "title = 'Random scenario {seed} of the users profile'\n\
         teaches = 'Something that happened to it explains each record that is lost or duplicated.'\n\
         [cluster]\nbrokers = {brokers}\ncontrollers = {controllers}\nflush_policy = '{flush_policy}'\n\
         duration = '{seconds}s'\nconfig = {{ {} }}\n{}",
        author.config.join(", "),
        author.tables
    );
    let mut scenario = Spec::parse("users", &text).unwrap_or_else(|error| panic!("{error}\n{text}"));
    scenario.seed = Some(seed);
    scenario
}

impl Author {
    fn table(&mut self, name: &str, keys: &str) {
        self.tables += &format!("[[{name}]]\n{}\n", keys.replace("; ", "\n"));
    }

    fn topics(&mut self, topics: &[&str]) {
        let inherits = self.dice.one_in(3);
        self.config.extend(inherits.then(|| format!("'min.insync.replicas' = {}", self.dice.draw(1..=2))));
        for name in topics {
            let (partitions, replicas) = (self.dice.draw(1..=3), self.dice.pick(&[1, 2, 3, 3, 3]).min(self.brokers));
            let in_sync = self.dice.pick(&[1, 1, 2, 2, 3]).min(replicas);
            let own = if inherits { String::new() } else { format!("min_insync_replicas = {in_sync}") };
            self.table("topics", &format!("name = '{name}'; partitions = {partitions}; replicas = {replicas}; {own}"));
            let roles = if replicas == 1 {
                &["leader"][..]
            } else {
                &["leader", "leader", "follower", "followers", "replicas"]
            };
            self.servers.extend(roles.iter().map(|role| format!("{role} of {name}/0")));
        }
    }

    fn settings(&mut self, topics: &[&str]) {
        self.config.extend(self.dice.pick(&[None, Some(KAFKA_TIMEOUTS), Some(SHORT_TIMEOUTS)]).map(String::from));
        if self.dice.one_in(3) {
            self.set(topics, "unclean.leader.election.enable", "", "true");
        }
        if self.dice.one_in(3) {
            self.config.push("'log.segment.bytes' = 8192, 'log.retention.check.interval.ms' = 1000".into());
            let (setting, value) =
                self.dice.pick(&[("retention.ms", "2000"), ("retention.ms", "8000"), ("retention.bytes", "16384")]);
            self.set(topics, setting, "log.", value);
        }
        if self.dice.one_in(6) {
            self.is_compacted = true;
            self.config.push("'log.cleaner.backoff.ms' = 1000".into());
            let settings = "'cleanup.policy' = 'compact', 'segment.ms' = '2000'";
            let topic = self.dice.pick(topics);
            self.table(
                "changes",
                &format!("at = '100ms'; alter_topic = {{ topic = '{topic}', settings = {{ {settings} }} }}"),
            );
        }
        if self.dice.one_in(10) {
            self.set(topics, "message.timestamp.type", "log.", "LogAppendTime");
        }
        if self.dice.one_in(4) {
            let (at, change) = (self.moment(), self.dice.pick(&["elect_unclean", "elect_preferred", "delete_records"]));
            self.table("changes", &format!("at = '{at}ms'; {change} = 'orders'"));
        }
    }

    /// Sets it for one topic, or as the brokers' default, whose key has a prefix.
    fn set(&mut self, topics: &[&str], setting: &str, prefix: &str, value: &str) {
        if self.dice.one_in(2) {
            return self.config.push(format!("'{prefix}{setting}' = '{value}'"));
        }
        let topic = self.dice.pick(topics);
        self.table(
            "changes",
            &format!("at = '100ms'; alter_topic = {{ topic = '{topic}', settings = {{ '{setting}' = '{value}' }} }}"),
        );
    }

    fn producers(&mut self, topics: &[&str]) {
        for number in 1..=self.dice.draw(1..=3) {
            let topic = if number == 1 { topics[0] } else { self.dice.pick(topics) };
            let guarantee = self.dice.pick(&[
                "",
                "idempotent = true",
                "idempotent = true",
                "retries = 0",
                "acks = '1'",
                "acks = '1'; retries = 0",
                "acks = '0'",
            ]);
            let (rate, keys) = (self.dice.pick(&[1, 5, 10, 20, 50]), self.dice.pick(&["", "keys = 10"]));
            let keys = if self.is_compacted { "keys = 10" } else { keys };
            self.table("producers", &format!("topic = '{topic}'; rate = '{rate}/s'; {guarantee}; {keys}"));
            self.clients.push(format!("producer {number}"));
        }
    }

    fn consumers(&mut self, topics: &[&str]) {
        for number in 1..=self.dice.draw(0..=2) {
            let (topic, from) = (self.dice.pick(topics), self.dice.pick(&["earliest", "latest"]));
            let habit =
                self.dice.pick(&["", "", "starts = '8s'", "sleeps = { at = '3s', for = '11s' }", "looks = '1s'"]);
            let mut keys = format!("topics = ['{topic}']; from = '{from}'; {habit}");
            if !habit.starts_with("looks") && !self.dice.one_in(3) {
                let protocol = self.dice.pick(&["classic", "cooperative", "consumer"]);
                let commits = self.dice.pick(&["after", "after", "before", "by_itself"]);
                self.table(
                    "groups",
                    &format!("name = 'group-{number}'; protocol = '{protocol}'; commits = '{commits}'"),
                );
                keys += &format!("; group = 'group-{number}'; count = {}", self.dice.draw(1..=2));
                self.servers.push(format!("coordinator of group-{number}"));
            }
            self.table("consumers", &keys);
            self.clients.push(format!("consumer {number}"));
        }
        if self.dice.one_in(6) {
            let habit = self.dice.pick(&["", "count = 2", "from = 'latest'", "releases = '10%'"]);
            self.table("workers", &format!("group = 'queue'; topic = 'orders'; {habit}"));
            self.clients.push("worker 1".into());
        }
        if let [from, to] = topics
            && self.dice.one_in(3)
        {
            let works =
                self.dice.pick(&["", "works = '500ms'", "count = 2", "aborts = '10%'", "transaction_version = 1"]);
            self.table("pipelines", &format!("name = 'copier'; from = '{from}'; to = '{to}'; {works}"));
            self.clients.push("pipeline 1".into());
        }
    }

    fn has_followers(&self) -> bool {
        self.servers.iter().any(|one| one == "followers of orders/0")
    }

    fn reshape(&mut self) {
        if 2 < self.brokers
            && self.has_followers()
            && !self.tables.contains("min_insync_replicas = 3")
            && self.dice.one_in(6)
        {
            let at = self.moment();
            self.table("changes", &format!("at = '{at}ms'; reassign = {{ topic = 'orders', to = [3, 1] }}"));
        }
        // A scenario cannot add partitions to a topic with keys.
        if !self.tables.contains("keys =") && self.dice.one_in(3) {
            let at = self.moment();
            self.table("changes", &format!("at = '{at}ms'; add_partitions = {{ topic = 'orders', to = 4 }}"));
        }
    }

    fn moment(&mut self) -> u32 {
        self.dice.draw(1_000..self.seconds * 700)
    }

    fn fault(&mut self) {
        let (at, lasts) = (self.moment(), self.dice.pick(&[500, 2_000, 5_000, 12_000, 35_000]));
        let (server, broker) = (self.dice.pick(&self.servers), self.dice.draw(1..=self.brokers));
        let stop = self.dice.pick(&["crash", "power_loss", "power_loss", "restart", "pause"]);
        let kind = match self.dice.draw(0..14) {
            0 => format!("{} = '{}'", self.dice.pick(&["crash", "pause"]), self.dice.pick(&self.clients)),
            1 | 2 => {
                format!("reconfigure = {{ of = 'broker {broker}', with = {{ {} }} }}", self.dice.pick(NODE_SETTINGS))
            }
            3 if 1 < self.brokers => "partition = { split = 'leader of orders/0' }".into(),
            4 if 1 < self.brokers => {
                "slow = { of = 'all brokers', to = 'all brokers', latency = '50ms..200ms' }".into()
            }
            // The leader goes on alone, and is gone when its followers return.
            5 | 6 if self.has_followers() => {
                self.table(
                    "faults",
                    &format!("at = '{}ms'; {stop} = 'leader of orders/0'; for = '15s'", at + lasts.min(5_000) * 3 / 4),
                );
                "crash = 'followers of orders/0'".into()
            }
            7 => return self.table("faults", &format!("every = '7s'; {stop} = '{server}'; for = '1s'")),
            8 => format!("{} = 'broker {broker}'", self.dice.pick(&["full_disk", "stalled_disk"])),
            9 => self
                .dice
                .pick(&[
                    "lossy = { of = 'all brokers', loss = '5%' }",
                    "slow_disk = { of = 'random broker', times = 100 }",
                    "clock = { of = 'random broker', offset = '-1min..+1min' }",
                    "slow = { of = 'all clients', to = 'all brokers', latency = '100ms..2s' }",
                ])
                .into(),
            10 if self.brokers == 3 => format!("replace_disk = 'broker {broker}'"),
            // The second one can undo the truncations that followed the first.
            11 => return self.table("faults", "every = '5s..12s'; power_loss = 'all brokers'; for = '1s'"),
            _ => format!("{stop} = '{server}'"),
        };
        self.table("faults", &format!("at = '{at}ms'; {kind}; for = '{lasts}ms'"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_risky_setting_is_generated_often_and_round_trips() {
        let scenarios: Vec<Spec> = (0..400).map(scenario).collect();
        let files: Vec<String> = scenarios.iter().map(Spec::to_toml).collect();
        for (scenario, text) in scenarios.iter().zip(&files) {
            assert_eq!(&Spec::parse("users", text).unwrap(), scenario);
        }
        for line in [
            "= 45000",
            "\"os\"",
            "acks = \"0\"",
            "acks = \"1\"",
            "unclean",
            "\nreplicas = 1",
            "retention.ms",
            "reconfigure",
        ] {
            let count = files.iter().filter(|text| text.contains(line)).count();
            assert!((60..300).contains(&count), "{line} in {count} of 400");
        }
    }
}
