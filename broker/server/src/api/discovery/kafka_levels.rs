//! Levels of the metadata in Kafka's numbers, for programs that know no others.
//!
//! Ours count from 1, and say nothing to Kafka's tools, which print the release that each of theirs came with and know none of those first
//! numbers any more. So everybody but our own programs is told the level of Kafka whose metadata can do as much:
//!
//! ```text
//!  ours  Kafka's
//!   1    19, 3.7-IV4    voters are those that are configured
//!   2    21, 3.9-IV0    voters come and go (KIP-853)
//!   3    22, 4.0-IV0    and so on
//! ```
//! The two do not overlap, so whoever asks for another level may say either.

/// The first of Kafka's that we have a name for, and the one that stands for our second.
const FIRST: i16 = 19;
const SECOND: i16 = 21;

/// How our own programs name themselves (KIP-511): clients, and controllers that ask what voters know.
const OURS: [&str; 2] = ["client", "broker"];

/// Which number a program of this name is told.
pub(crate) fn told_to(software: &str, level: i16) -> i16 {
    match level {
        _ if OURS.contains(&software) => level,
        ..=1 => FIRST,
        level => level.saturating_add(SECOND - 2),
    }
}

/// Our number for a level, in whosever words it is.
pub(crate) fn understood(level: i16) -> i16 {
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
    fn a_level_is_understood_as_it_was_told() {
        for level in 1..FIRST {
            for software in ["apache-kafka-java", "client", "broker"] {
                assert_eq!(understood(told_to(software, level)), level, "{software}");
            }
        }
        assert_eq!([1, 2, 3].map(|level| told_to("apache-kafka-java", level)), [19, 21, 22]);
        assert_eq!(understood(0), 0);
    }
}
