//! Translates `metadata.version` levels to and from Kafka's numbers.
//!
//! Our levels start at 1. Kafka's tools print the release that introduced a level, and no longer recognize such low
//! numbers. So every program except our own sees the Kafka level with the same capabilities:
//!
//! ```text
//!  ours  Kafka's
//!   1    19, 3.7-IV4    static voters
//!   2    21, 3.9-IV0    dynamic voters (KIP-853)
//!   3    22, 4.0-IV0    and so on
//! ```
//! The two ranges do not overlap, so an UpdateFeatures request may use either.

/// The Kafka levels that correspond to our levels 1 and 2.
const FIRST: i16 = 19;
const SECOND: i16 = 21;

/// The software names (KIP-511) of our own client, and of a controller that queries the voters.
const OURS: [&str; 2] = ["client", "broker"];

/// The number that is reported for `level` to a client with this software name.
pub(crate) fn level_for_client(software: &str, level: i16) -> i16 {
    match level {
        _ if OURS.contains(&software) => level,
        ..=1 => FIRST,
        level => level.saturating_add(SECOND - 2),
    }
}

/// Our number for a level that is given in either numbering.
pub(crate) fn normalize(level: i16) -> i16 {
    match level {
        ..FIRST => level,
        FIRST..SECOND => 1,
        SECOND.. => level - (SECOND - 2),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reported_level_normalizes_to_the_original() {
        for level in 1..FIRST {
            for software in ["apache-kafka-java", "client", "broker"] {
                assert_eq!(normalize(level_for_client(software, level)), level, "{software}");
            }
        }
        assert_eq!([1, 2, 3].map(|level| level_for_client("apache-kafka-java", level)), [19, 21, 22]);
        assert_eq!(normalize(0), 0);
    }
}
