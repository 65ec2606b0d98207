//! Spring Boot's `spring.kafka.*` properties, as Kafka's.

/// Spring's names that are not Kafka's with dashes.
const RENAMED: [(&str, &str); 5] = [
    ("heartbeat.interval", "heartbeat.interval.ms"),
    ("auto.commit.interval", "auto.commit.interval.ms"),
    ("max.poll.interval", "max.poll.interval.ms"),
    ("fetch.max.wait", "fetch.max.wait.ms"),
    ("fetch.min.size", "fetch.min.bytes"),
];

/// In milliseconds or bytes.
const UNITS: [(&str, u64); 7] =
    [("ms", 1), ("s", 1_000), ("m", 60_000), ("h", 3_600_000), ("B", 1), ("KB", 1 << 10), ("MB", 1 << 20)];

pub(super) const PREFIX: &str = "spring.kafka.";
/// That of Spring Cloud Stream.
pub(super) const BINDER: &str = "spring.cloud.stream.kafka.binder.";

/// Kafka's name, still with `producer.` or `consumer.`. None if `name` is not Spring's.
pub(super) fn name(name: &str) -> Option<String> {
    if name.strip_prefix(BINDER).is_some_and(|key| ["required-acks", "requiredAcks"].contains(&key)) {
        return Some("producer.acks".into());
    }
    let mut dotted = String::new();
    for letter in name.strip_prefix(PREFIX)?.chars() {
        match letter {
            '-' | '_' | '[' => dotted.push('.'),
            ']' => {}
            'A'..='Z' => dotted.extend(['.', letter.to_ascii_lowercase()]),
            _ => dotted.push(letter),
        }
    }
    let renamed = RENAMED.iter().find(|(own, _)| dotted.strip_prefix("consumer.") == Some(own));
    Some(
        renamed
            .map_or_else(|| dotted.replace("..", ".").replace("properties.", ""), |(_, it)| format!("consumer.{it}")),
    )
}

/// A duration or a size, without its unit.
pub(super) fn number(text: &str) -> Option<String> {
    let scaled = |(unit, factor): &(&str, u64)| text.strip_suffix(unit)?.parse::<u64>().ok()?.checked_mul(*factor);
    UNITS.iter().find_map(scaled).map(|number| number.to_string())
}
