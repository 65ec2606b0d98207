//! `share.auto.offset.reset`: where a share group starts in a partition that is new to it.

use std::time::Duration;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetReset {
    Earliest,
    Latest,
    /// At the first record that is no older than this (KIP-1106).
    ByDuration(Duration),
}

impl OffsetReset {
    pub fn parse(text: &str) -> Option<OffsetReset> {
        match text {
            "earliest" => Some(OffsetReset::Earliest),
            "latest" => Some(OffsetReset::Latest),
            _ => duration(&text.strip_prefix("by_duration:")?.to_ascii_uppercase()).map(OffsetReset::ByDuration),
        }
    }
}

/// `PnDTnHnMn.nS`, the part of ISO 8601 that Java's `Duration` reads.
fn duration(text: &str) -> Option<Duration> {
    let text = text.strip_prefix('P').filter(|rest| !rest.is_empty() && !rest.ends_with('T'))?;
    let (date, time) = text.split_once('T').unwrap_or((text, ""));
    let total = seconds(date, &[('D', 86_400.0)])? + seconds(time, &[('H', 3_600.0), ('M', 60.0), ('S', 1.0)])?;
    Duration::try_from_secs_f64(total).ok()
}

fn seconds(mut text: &str, units: &[(char, f64)]) -> Option<f64> {
    let mut total = 0.0;
    for &(unit, seconds) in units {
        let Some((number, rest)) = text.split_once(unit) else { continue };
        let is_plain = number.chars().all(|digit| digit.is_ascii_digit() || digit == '.' && unit == 'S');
        total += number.parse::<f64>().ok().filter(|_| is_plain)? * seconds;
        text = rest;
    }
    text.is_empty().then_some(total)
}
