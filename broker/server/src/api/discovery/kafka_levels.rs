//! Translates `metadata.version` levels to and from Kafka's numbers.
//!
//! Our levels start at 1. Kafka's tools print the release that introduced a level, and no longer recognize such low
//! numbers. So every program except our own sees the Kafka level with the same capabilities:
//!
//! ```text
//!  ours  Kafka's
//!   1    19, 3.7-IV4    static voters
//!   2    21, 3.9-IV0    dynamic voters (KIP-853)
//!   3    22, 4.0-IV0
//!   4    23, 4.0-IV1
//!   5    29, 4.2-IV1    eligible leader replicas
//!   6    33, 4.4-IV2    ACLs for subnets
//! ```
//! The two ranges do not overlap, so an UpdateFeatures request may use either.

/// Kafka's number for each of our levels. Later ones count on from the last.
const LEVELS: [i16; 6] = [19, 21, 22, 23, 29, 33];
const LAST: i16 = LEVELS[LEVELS.len() - 1];
const LAST_OFFSET: i16 = LAST - LEVELS.len() as i16;

/// The software names (KIP-511) of our own client, and of a controller that queries the voters.
const OURS: [&str; 2] = ["client", "broker"];

/// The number that is reported for `level` to a client with this software name.
pub(crate) fn level_for_client(software: &str, level: i16) -> i16 {
    if OURS.contains(&software) {
        return level;
    }
    let index = usize::try_from(level.saturating_sub(1)).unwrap_or(0);
    LEVELS.get(index).copied().unwrap_or(level.saturating_add(LAST_OFFSET))
}

/// Our number for a level that is given in either numbering. For a level of Kafka between two of ours, an upgrade goes
/// to the one that has its capabilities, and a downgrade to the lower one.
pub(crate) fn normalize(level: i16, is_upgrade: bool) -> i16 {
    match level {
        _ if level < LEVELS[0] => level,
        LAST.. => level - LAST_OFFSET,
        30.. if is_upgrade => 6,
        24.. if is_upgrade => 5,
        _ => LEVELS.iter().filter(|known| **known <= level).count() as i16,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reported_level_normalizes_to_the_original() {
        for level in 1..LEVELS[0] {
            for software in ["apache-kafka-java", "client", "broker"] {
                let reported = level_for_client(software, level);
                assert_eq!([true, false].map(|is_upgrade| normalize(reported, is_upgrade)), [level; 2], "{software}");
            }
        }
        assert_eq!([1, 2, 3, 5].map(|level| level_for_client("apache-kafka-java", level)), [19, 21, 22, 29]);
        assert_eq!([0, 20, 25, 27].map(|level| normalize(level, true)), [0, 1, 5, 5]);
        assert_eq!([0, 20, 25, 27].map(|level| normalize(level, false)), [0, 1, 4, 4]);
    }
}
