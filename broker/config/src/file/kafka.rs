//! What people have in Kafka's `server.properties` and is no key of ours: said otherwise here, of no effect, or refused with the way on.
//!
//! Where Kafka knows one thing by several keys, the finest unit has the last word, as in Kafka: milliseconds before minutes before hours. What
//! only tunes how Kafka works inside changes nothing that anybody could count on, so it is taken, and the node says so as it starts. What
//! somebody may count on, and would not get, is refused.

use super::entries::{Entries, Entry, Value};

/// What one of Kafka's keys is to us.
enum Meaning {
    /// This key of ours, whose unit has so many in it.
    Is(&'static str, i64),
    /// This key of ours from this number on. Anything else, such as -1 for no limit, has no effect.
    IsFrom(&'static str, i64),
    /// Nothing depends on it.
    NoEffect,
    /// It is always so here; another value would be a promise that nobody keeps.
    Always(bool),
    /// What to do instead.
    Refused(&'static str),
}

use Meaning::{Always, Is, IsFrom, NoEffect, Refused};

const MINUTE: i64 = 60 * 1000;
const HOUR: i64 = 60 * MINUTE;

const ONLY_PLAINTEXT: &str = "remove it: only PLAINTEXT is offered, so run this node in a trusted network";
const NO_ZOOKEEPER: &str =
    "remove it: there is no ZooKeeper; `controller.quorum.voters` names the nodes that keep the metadata";
const NO_REMOTE_STORAGE: &str = "remove it: there is no remote storage; all data is in `log.dirs`";

/// Keys by name. Of those for one thing, the one that has the last word comes first.
const KEYS: &[(&str, Meaning)] = &[
    ("log.retention.minutes", Is("log.retention.ms", MINUTE)),
    ("log.retention.hours", Is("log.retention.ms", HOUR)),
    ("log.roll.hours", Is("log.roll.ms", HOUR)),
    ("log.roll.jitter.hours", Is("log.roll.jitter.ms", HOUR)),
    ("log.dir", Is("log.dirs", 1)),
    ("broker.id", Is("node.id", 1)),
    ("queued.max.request.bytes", IsFrom("memory.budget.bytes", 64 << 10)),
    ("controlled.shutdown.enable", Always(true)),
    ("delete.topic.enable", Always(true)),
    ("log.cleaner.enable", Always(true)),
    ("broker.id.generation.enable", Always(false)),
    ("num.network.threads", NoEffect),
    ("num.io.threads", NoEffect),
    ("num.recovery.threads.per.data.dir", NoEffect),
    ("num.replica.fetchers", NoEffect),
    ("num.replica.alter.log.dirs.threads", NoEffect),
    ("background.threads", NoEffect),
    ("queued.max.requests", NoEffect),
    ("socket.send.buffer.bytes", NoEffect),
    ("socket.receive.buffer.bytes", NoEffect),
    ("socket.listen.backlog.size", NoEffect),
    ("replica.socket.receive.buffer.bytes", NoEffect),
    ("replica.socket.timeout.ms", NoEffect),
    ("replica.fetch.min.bytes", NoEffect),
    ("replica.fetch.backoff.ms", NoEffect),
    ("replica.fetch.response.max.bytes", NoEffect),
    ("replica.high.watermark.checkpoint.interval.ms", NoEffect),
    ("log.flush.scheduler.interval.ms", NoEffect),
    ("log.flush.offset.checkpoint.interval.ms", NoEffect),
    ("log.flush.start.offset.checkpoint.interval.ms", NoEffect),
    ("log.cleaner.io.buffer.size", NoEffect),
    ("log.cleaner.io.buffer.load.factor", NoEffect),
    ("fetch.purgatory.purge.interval.requests", NoEffect),
    ("producer.purgatory.purge.interval.requests", NoEffect),
    ("delete.records.purgatory.purge.interval.requests", NoEffect),
    ("offsets.load.buffer.size", NoEffect),
    ("offsets.commit.timeout.ms", NoEffect),
    ("offsets.topic.compression.codec", NoEffect),
    ("share.coordinator.state.topic.replication.factor", NoEffect),
    ("share.coordinator.state.topic.min.isr", NoEffect),
    ("metric.reporters", Refused("remove it: `metrics.listener` serves metrics to Prometheus")),
    ("log.message.format.version", Refused("remove it: the only record format is that of Kafka 0.11 and later")),
    ("inter.broker.protocol.version", Refused("remove it: `broker features` shows and raises metadata.version")),
    (
        "controller.quorum.bootstrap.servers",
        Refused("name the voters instead: controller.quorum.voters = \"1@host:port\""),
    ),
    ("host.name", Refused("set it together with the port: listeners = \"host:port\"")),
    ("port", Refused("set it together with the host: listeners = \"host:port\"")),
    ("advertised.host.name", Refused("set it together with the port: advertised.listeners = \"host:port\"")),
    ("advertised.port", Refused("set it together with the host: advertised.listeners = \"host:port\"")),
    ("security.inter.broker.protocol", Refused(ONLY_PLAINTEXT)),
    ("authorizer.class.name", Refused(ONLY_PLAINTEXT)),
];

/// Whole families of keys, by how they begin.
const FAMILIES: &[(&str, &str)] = &[
    ("zookeeper.", NO_ZOOKEEPER),
    ("ssl.", ONLY_PLAINTEXT),
    ("sasl.", ONLY_PLAINTEXT),
    ("remote.log.", NO_REMOTE_STORAGE),
];

/// Puts our keys in the place of Kafka's other ones, and takes out what has no effect: the names of that.
pub(super) fn translate(entries: &mut Entries) -> Vec<&'static str> {
    let mut idle = Vec::new();
    for (name, meaning) in KEYS {
        let Some(entry) = entries.get(name) else { continue };
        let meaning = match (meaning, &entry.value) {
            (IsFrom(ours, min), Value::Integer(digits)) if digits.parse().is_ok_and(|bytes: i64| *min <= bytes) => {
                &Is(ours, 1)
            }
            _ => meaning,
        };
        match (meaning, &entry.value) {
            (Is(ours, unit), value) => {
                let Some(value) = in_unit(value, *unit) else { continue };
                let entry = Entry { value, origin: entry.origin.clone() };
                entries.take(name);
                if entries.get(ours).is_none() {
                    entries.put(ours, entry);
                } else {
                    idle.push(*name);
                }
            }
            (Always(always), Value::Boolean(said)) if said == always => drop(entries.take(name)),
            (NoEffect | IsFrom(..), _) => {
                entries.take(name);
                idle.push(*name);
            }
            (Always(_) | Refused(_), _) => {}
        }
    }
    idle
}

/// A time of so many milliseconds a unit; what is below zero means the same in every unit. None if it is no number that could be.
fn in_unit(value: &Value, unit: i64) -> Option<Value> {
    match value {
        value if unit == 1 => Some(value.clone()),
        Value::Integer(digits) => match digits.parse::<i64>().ok()? {
            below @ ..0 => Some(Value::Integer(below.to_string())),
            count => Some(Value::Integer(count.checked_mul(unit)?.to_string())),
        },
        _ => None,
    }
}

/// What is wrong with a key that Kafka has and we do not, and what to write in its place. None of one that we know nothing of.
pub(super) fn why_not(name: &str) -> Option<(String, String)> {
    let unknown = |remedy: &str| (format!("there is no key \"{name}\""), remedy.to_owned());
    match KEYS.iter().find(|(known, _)| *known == name) {
        Some((_, Refused(remedy))) => Some(unknown(remedy)),
        Some((_, Always(always))) => {
            Some((format!("{name} is always {always} here"), format!("remove it, or write {always}")))
        }
        Some((_, Is(ours, _))) => {
            Some((format!("{name} takes a whole number"), format!("write digits only, or use {ours}")))
        }
        Some((_, NoEffect | IsFrom(..))) | None => {
            FAMILIES.iter().find(|(begin, _)| name.starts_with(begin)).map(|(_, remedy)| unknown(remedy))
        }
    }
}
