//! Recognizes the bugs of `docs/client-results.md` and `examples/client-bugs`, by the client library and by what the
//! finding says. An application can cause some of the same signs, so a match is a lead and changes no verdict.

use super::{Finding, Kind};
use crate::traffic::Traffic;

const CURRENT: &str = "docs/client-results.md";
const OLDER: &str = "examples/client-bugs/README.md";
const HANGS: &[Kind] = &[Kind::Stall, Kind::OpenTransaction];

/// What a client has said about itself in ApiVersions.
#[derive(Debug)]
pub(crate) struct Software {
    pub(crate) request_version: i16,
    /// Both are empty before version 3 (KIP-511).
    pub(crate) name: String,
    pub(crate) version: String,
}

#[derive(Clone, Copy, PartialEq)]
enum Library {
    Aiokafka,
    FranzGo,
    KafkaGo,
    KafkaJs,
    KafkaPython,
    Librdkafka,
    Platformatic,
    Sarama,
}

type Version = [u32; 3];

struct Bug {
    name: &'static str,
    library: Library,
    /// From the first faulty release to the one with the fix. None if there is no fix.
    releases: Option<(Version, Version)>,
    kinds: &'static [Kind],
    /// The lines of the finding, with its fault, have a phrase of each list.
    signature: &'static [&'static [&'static str]],
    what: &'static str,
}

const ANY: Version = [0; 3];
const ABORTED: &[&[&str]] = &[&["is listed as aborted", "is a transaction marker"]];
const BUGS: &[Bug] = &[
    Bug {
        name: "librdkafka-coordinator",
        library: Library::Librdkafka,
        releases: None,
        kinds: HANGS,
        signature: &[&["no TxnOffsetCommit followed"]],
        what: "send_offsets_to_transaction can hang after the group coordinator has stopped",
    },
    Bug {
        name: "kafka-go-aborted",
        library: Library::KafkaGo,
        releases: None,
        kinds: &[Kind::UnexpectedOutput],
        signature: ABORTED,
        what: "the reader delivers aborted records and transaction markers",
    },
    Bug {
        name: "kafka-python-coordinator",
        library: Library::KafkaPython,
        releases: None,
        kinds: HANGS,
        signature: &[&["fault: crash "], &["EndTxn", " followed"]],
        what: "a transaction hangs if a coordinator refuses a connection",
    },
    Bug {
        name: "platformatic-restart",
        library: Library::Platformatic,
        releases: None,
        kinds: HANGS,
        signature: &[&["PRODUCER_FENCED"], &["InitProducerId: as producer 0, epoch 0"]],
        what: "a producer is fenced if its transactional id has been used before",
    },
    Bug {
        name: "platformatic-epoch",
        library: Library::Platformatic,
        releases: None,
        kinds: HANGS,
        signature: &[&["ILLEGAL_GENERATION"], &["TxnOffsetCommit: generation 0;"]],
        what: "with the consumer protocol, addOffset always fails",
    },
    Bug {
        name: "platformatic-coordinator",
        library: Library::Platformatic,
        releases: None,
        kinds: HANGS,
        signature: &[&["TxnOffsetCommit"], &["NOT_COORDINATOR", "no TxnOffsetCommit followed"]],
        what: "addOffset never returns if the group coordinator has moved",
    },
    Bug {
        name: "platformatic-leader",
        library: Library::Platformatic,
        releases: None,
        kinds: &[Kind::DuplicateOutput],
        signature: &[&[FETCHED_TWICE], &["in a transaction: committed"]],
        what: "after a leader change the stream can deliver a record twice",
    },
    Bug {
        name: "platformatic-session",
        library: Library::Platformatic,
        releases: None,
        kinds: &[Kind::ReadAfterRevocation],
        signature: &[&["got UNKNOWN_MEMBER_ID"]],
        what: "with the consumer protocol, a member whose session has expired keeps fetching",
    },
    Bug {
        name: "aiokafka 1115",
        library: Library::Aiokafka,
        releases: Some((ANY, [0, 13, 0])),
        kinds: &[Kind::LostSend],
        signature: &[&["KAFKA_STORAGE_ERROR"]],
        what: "a storage error is not retried",
    },
    Bug {
        name: "confluent-kafka-python 1443",
        library: Library::Librdkafka,
        releases: Some(([1, 9, 2], [2, 0, 2])),
        kinds: &[Kind::MissingOutput],
        signature: &[&["fetched it again"], &["no request had an output for it"], &["fault: none"]],
        what: "after a seek(), consume() skips records",
    },
    Bug {
        name: "franz-go 1217",
        library: Library::FranzGo,
        releases: Some((ANY, [1, 20, 7])),
        kinds: &[Kind::ReusedSequence],
        signature: &[],
        what: "a record that timed out was written, and the next one is dropped as its duplicate",
    },
    Bug {
        name: "kafkajs 1005",
        library: Library::KafkaJs,
        releases: Some((ANY, [2, 0, 0])),
        kinds: &[Kind::ReusedSequence],
        signature: &[],
        what: "concurrent sends are all acknowledged, and one is written",
    },
    Bug {
        name: "kafkajs-retry",
        library: Library::KafkaJs,
        releases: None,
        kinds: &[Kind::LostSend],
        signature: &[&["failed with NOT_LEADER_OR_FOLLOWER"]],
        what: "the retry of a send to several partitions skips a broker that has responded, and the send succeeds",
    },
    Bug {
        name: "librdkafka 3020",
        library: Library::Librdkafka,
        releases: Some((ANY, [1, 6, 1])),
        kinds: &[Kind::UnexpectedOutput],
        signature: ABORTED,
        what: "a read_committed consumer gets aborted records if they are compressed",
    },
    Bug {
        name: "librdkafka 4261",
        library: Library::Librdkafka,
        releases: Some(([2, 1, 0], [2, 1, 1])),
        kinds: &[Kind::DuplicateOutput],
        signature: &[&[FETCHED_TWICE]],
        what: "after a leader change, queued records are delivered twice",
    },
    Bug {
        name: "platformatic/kafka 326",
        library: Library::Platformatic,
        releases: Some((ANY, [2, 4, 0])),
        kinds: &[Kind::ReusedSequence],
        signature: &[],
        what: "concurrent sends are all acknowledged, and one is written",
    },
    Bug {
        name: "sarama 1430",
        library: Library::Sarama,
        releases: Some((ANY, [1, 26, 2])),
        kinds: &[Kind::LostSend],
        signature: &[&["OUT_OF_ORDER_SEQUENCE_NUMBER"]],
        what: "after an outage, every send is out of sequence",
    },
];
/// Stands for a record that one client has fetched twice.
const FETCHED_TWICE: &str = "one client fetched it twice";

pub(super) fn of_finding(traffic: &Traffic, found: &Finding) -> Option<String> {
    let mut text: String = found.lines().map(|line| format!("{line}\n")).collect();
    text += &format!("fault: {}\n", found.fault.map_or("none", |index| &traffic.faults[index].words));
    let is_repeated =
        |name: &str| ["\n", " again\n"].iter().all(|end| text.contains(&format!("{name} fetched it{end}")));
    if traffic.clients.iter().any(|client| is_repeated(&client.name)) {
        text += FETCHED_TWICE;
    }
    recognize(traffic, found.kind, &text)
}

impl Traffic {
    /// The documented bug of a client library that explains the sentence of [`Traffic::last_refusal`].
    pub fn bug_behind(&self, refusal: &str) -> Option<String> {
        recognize(self, Kind::Stall, refusal)
    }
}

fn recognize(traffic: &Traffic, kind: Kind, text: &str) -> Option<String> {
    let named = traffic.clients.iter().enumerate().filter(|(_, client)| !client.is_feed && text.contains(&client.name));
    let named: Vec<_> = named.map(|(index, client)| (traffic.positions.software.get(&index), &*client.id)).collect();
    let Bug { name, releases, what, .. } = BUGS.iter().find(|bug| {
        bug.kinds.contains(&kind)
            && bug.signature.iter().all(|phrases| phrases.iter().any(|phrase| text.contains(phrase)))
            && named
                .iter()
                .any(|(software, id)| libraries(*software, id).contains(&bug.library) && bug.is_in(*software))
    })?;
    Some(match releases {
        None => format!("this matches {name}, a bug of the client library: {what}; see {CURRENT}#{name}"),
        Some((_, [major, minor, patch])) => format!(
            "this matches {name}, a bug of the client library that {major}.{minor}.{patch} does not have: {what}; see \
             {OLDER}"
        ),
    })
}

pub(super) fn has_kafkajs(traffic: &Traffic) -> bool {
    let mut clients = traffic.clients.iter().enumerate();
    clients.any(|(index, one)| libraries(traffic.positions.software.get(&index), &one.id) == [Library::KafkaJs])
}

/// A library that does not send its name shows in its default client id, or else in its version of ApiVersions.
fn libraries(software: Option<&Software>, id: &str) -> &'static [Library] {
    let name = software.map(|software| &*software.name).filter(|name| !name.is_empty());
    let has = |part: &str| name.unwrap_or(id).contains(part);
    match software.map(|software| software.request_version) {
        _ if has("rdkafka") || has("confluent-kafka") => &[Library::Librdkafka],
        _ if has("aiokafka") => &[Library::Aiokafka],
        _ if has("kafka-python") => &[Library::KafkaPython],
        _ if has("platformatic") => &[Library::Platformatic],
        _ if has("segmentio/kafka-go") => &[Library::KafkaGo],
        _ if has("kafkajs") => &[Library::KafkaJs],
        _ if has("sarama") => &[Library::Sarama],
        _ if name == Some("kgo") => &[Library::FranzGo],
        Some(0) => &[Library::KafkaGo, Library::Aiokafka],
        Some(2) => &[Library::KafkaJs],
        _ => &[],
    }
}

impl Bug {
    /// True also if the client does not send its version.
    fn is_in(&self, software: Option<&Software>) -> bool {
        let Some((software, (first, fixed))) = software.filter(|one| !one.version.is_empty()).zip(self.releases) else {
            return self.releases.is_none_or(|(first, _)| first == ANY);
        };
        // A binding sends its own version first, as in "2.1.0-rdkafka-2.1.0".
        let own = software.version.rsplit("rdkafka-").next().unwrap_or_default().trim_start_matches('v');
        let numbers: Vec<u32> = own.split(['.', '-']).take(3).map_while(|part| part.parse().ok()).collect();
        Version::try_from(numbers).is_ok_and(|version| (first..fixed).contains(&version))
    }
}
