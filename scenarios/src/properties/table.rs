//! The properties of Kafka's Java clients: those that a simulated client obeys, with their defaults in Kafka 4.2.

use crate::error::Mistake;

const INT_MAX: u64 = i32::MAX as u64;
/// A run waits for these several times when it ends.
const DELAY_MS_MAX: u64 = 600_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Client {
    Producer,
    Consumer,
}

#[derive(Clone, Copy)]
pub(crate) enum Form {
    /// Both bounds are included.
    Number(u64, u64),
    OneOf(&'static [&'static str]),
    Assignors,
    Name,
}

use Form::{Assignors, Name, Number, OneOf};

const BOOLEAN: Form = OneOf(&["true", "false"]);

/// A name, its default and its values.
pub(crate) type Property = (&'static str, &'static str, Form);

const COMMON: &[Property] = &[
    ("request.timeout.ms", "30000", Number(1, INT_MAX)),
    ("metadata.max.age.ms", "300000", Number(0, u64::MAX >> 1)),
    ("retry.backoff.ms", "100", Number(0, DELAY_MS_MAX)),
    ("retry.backoff.max.ms", "1000", Number(0, DELAY_MS_MAX)),
    ("socket.connection.setup.timeout.ms", "10000", Number(1, INT_MAX)),
];

const OF_PRODUCERS: &[Property] = &[
    ("acks", "all", OneOf(&["all", "-1", "1", "0"])),
    ("enable.idempotence", "true", BOOLEAN),
    ("retries", "2147483647", Number(0, INT_MAX)),
    ("delivery.timeout.ms", "120000", Number(1, INT_MAX)),
    ("linger.ms", "5", Number(0, DELAY_MS_MAX)),
    ("batch.size", "16384", Number(0, INT_MAX)),
    ("max.request.size", "1048576", Number(0, INT_MAX)),
    ("max.in.flight.requests.per.connection", "5", Number(1, INT_MAX)),
    ("compression.type", "none", OneOf(&["none", "gzip", "snappy", "lz4", "zstd"])),
];

const OF_CONSUMERS: &[Property] = &[
    ("group.id", "", Name),
    ("client.rack", "", Name),
    ("auto.offset.reset", "latest", OneOf(&["earliest", "latest"])),
    ("default.api.timeout.ms", "60000", Number(1, INT_MAX)),
    ("fetch.min.bytes", "1", Number(0, INT_MAX)),
    ("fetch.max.bytes", "52428800", Number(0, INT_MAX)),
    ("fetch.max.wait.ms", "500", Number(0, DELAY_MS_MAX)),
    ("max.partition.fetch.bytes", "1048576", Number(0, INT_MAX)),
];

pub(super) const OF_MEMBERS: &[Property] = &[
    ("group.instance.id", "", Name),
    ("group.protocol", "classic", OneOf(&["classic", "consumer"])),
    ("group.remote.assignor", "", OneOf(&["uniform", "range"])),
    ("enable.auto.commit", "true", BOOLEAN),
    ("auto.commit.interval.ms", "5000", Number(0, INT_MAX)),
    ("max.poll.interval.ms", "300000", Number(1, INT_MAX)),
    ("max.poll.records", "500", Number(1, INT_MAX)),
];

pub(super) const OF_CLASSIC_MEMBERS: &[Property] = &[
    ("session.timeout.ms", "45000", Number(1, INT_MAX)),
    ("heartbeat.interval.ms", "3000", Number(1, INT_MAX)),
    ("partition.assignment.strategy", "range,cooperative-sticky", Assignors),
];

/// Each assignor's name in the protocol, and its class.
const ASSIGNORS: [(&str, &str); 4] = [
    ("range", "RangeAssignor"),
    ("roundrobin", "RoundRobinAssignor"),
    ("sticky", "StickyAssignor"),
    ("cooperative-sticky", "CooperativeStickyAssignor"),
];

impl Client {
    pub(crate) const ALL: [Client; 2] = [Client::Producer, Client::Consumer];

    /// Its tables in a scenario.
    pub(crate) fn list(self) -> &'static str {
        match self {
            Client::Producer => "producers",
            Client::Consumer => "consumers",
        }
    }

    pub(crate) fn properties(self) -> impl Iterator<Item = &'static Property> {
        let tables: &[&[Property]] = match self {
            Client::Producer => &[COMMON, OF_PRODUCERS],
            Client::Consumer => &[COMMON, OF_CONSUMERS, OF_MEMBERS, OF_CLASSIC_MEMBERS],
        };
        tables.iter().copied().flatten()
    }

    pub(crate) fn property(self, name: &str) -> Option<&'static Property> {
        self.properties().find(|(known, ..)| *known == name)
    }

    /// The property of which `name` is a misspelling.
    pub(crate) fn meant(self, name: &str) -> Option<&'static str> {
        let name = name.to_lowercase().replace(['_', '-'], ".");
        let is_near = |known: &&str| {
            known.strip_suffix(".ms") == Some(&name)
                || known.len().abs_diff(name.len()) <= 2
                    && strsim::osa_distance(&name, known) <= 1 + usize::from(10 < known.len())
        };
        self.properties().map(|(known, ..)| *known).find(is_near)
    }
}

impl Form {
    /// The value in its one spelling. An error does not repeat it.
    pub(crate) fn read(self, name: &str, text: &str) -> Result<String, Mistake> {
        let text = text.trim();
        let (value, valid) = match self {
            Name => return Ok(text.into()),
            Number(min, max) => {
                let number = text.parse::<u64>().ok().filter(|number| (min..=max).contains(number));
                (number.map(|number| number.to_string()), format!("a whole number from {min} to {max}, without a unit"))
            }
            OneOf(words) => {
                let word = words.iter().find(|word| word.eq_ignore_ascii_case(text));
                (word.map(ToString::to_string), format!("one of {}", words.join(", ")))
            }
            Assignors => {
                let short = |one: &str| {
                    let one = one.trim().trim_start_matches("org.apache.kafka.clients.consumer.");
                    ASSIGNORS.iter().find(|(name, class)| [*name, class].contains(&one)).map(|(name, _)| *name)
                };
                let (names, valid) =
                    (text.split(',').map(short).collect::<Option<Vec<_>>>(), ASSIGNORS.map(|(name, _)| name));
                (names.map(|names| names.join(",")), format!("one or more of {}, or their classes", valid.join(", ")))
            }
        };
        value.ok_or_else(|| Mistake::new(format!("this value of {name} is not supported"), format!("write {valid}")))
    }
}
