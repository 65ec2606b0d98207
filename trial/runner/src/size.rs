//! Refuses a scenario that cannot fit in memory or time, before it runs.
//!
//! A run keeps its whole trace and history. The costs below are the least that `trial run` was measured to need, so a
//! scenario that is refused would not have ended.

use std::time::Duration;

use miette::miette;
use scenarios::{Span, Spec};

/// Bytes and seconds of CPU time.
const PER_RECORD: (f64, f64) = (3_000.0, 15e-6);
const PER_SIMULATED_SECOND: (f64, f64) = (1_000.0, 1e-4);

/// A producer that waits for each response sends fewer records than a high `rate` asks for.
const WAITING_PRODUCER_RATE_MAX: f64 = 500.0;

const CPU_TIME_MAX: Duration = Duration::from_secs(24 * 3_600);

/// # Errors
/// If the run needs more than this process may allocate, or more than a day.
pub fn check_size(name: &str, scenario: &Spec) -> miette::Result<()> {
    check(name, scenario, host::real::memory_bytes_max().unwrap_or(usize::MAX) as f64)
}

fn check(name: &str, scenario: &Spec, memory: f64) -> miette::Result<()> {
    let length = scenario.length();
    let records = scenario.producers.iter().enumerate().map(|(place, producer)| {
        let phase = producer.during.as_ref().and_then(|name| scenario.phase(name)).map(|phase| phase.to - phase.from);
        let available = phase.unwrap_or(length).saturating_sub(producer.starts.map_or(Duration::ZERO, |at| at.to));
        let lasts = producer.lasts.map_or(available, |lasts| lasts.from.min(available));
        let interval = scenario.traffic.between_faults.map(|rate| rate.interval()).max(Some(producer.rate.interval()));
        let rate = 1.0 / interval.unwrap_or_default().as_secs_f64().max(1e-9);
        let rate =
            if scenario.producer_properties(place).is_some() { rate } else { rate.min(WAITING_PRODUCER_RATE_MAX) };
        rate * lasts.as_secs_f64() * f64::from(producer.count)
    });
    let (records, seconds) = (records.sum::<f64>(), length.as_secs_f64());
    let bytes = records * PER_RECORD.0 + seconds * PER_SIMULATED_SECOND.0;
    let cpu = records * PER_RECORD.1 + seconds * PER_SIMULATED_SECOND.1;
    let excess = (bytes / memory).max(cpu / CPU_TIME_MAX.as_secs_f64());
    if excess <= 1.0 {
        return Ok(());
    }
    // Most runs need two or three times the least.
    let fitting = (seconds / excess / 4.0).max(1.0) as u64;
    let unit = [3_600, 60].into_iter().find(|unit| *unit <= fitting).unwrap_or(1);
    let help = format!(
        "lower the producers' `rate`, or shorten the run to about {}; short timeouts and retention reach in minutes \
         what takes days in production",
        Span(Duration::from_secs(fitting / unit * unit))
    );
    Err(miette!(
        help = help,
        "{name} is too large: {records:.0} records in {} need at least {:.1} GB of memory and {:.1} hours, and a run \
         can have {:.1} GB and 24 hours",
        Span(length),
        bytes / 1e9,
        cpu / 3_600.0,
        memory / 1e9
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checked(duration: &str, producer: &str) -> Result<(), String> {
        let text = format!(
            "title = 'T'\ncluster.duration = '{duration}'\ntopics = [{{ name = 'a' }}]\n\
             producers = [{{ topic = 'a', {producer} }}]"
        );
        check("t.toml", &Spec::parse("t.toml", &text).unwrap(), 8e9).map_err(|error| error.to_string())
    }

    #[test]
    fn only_the_time_in_which_producers_send_counts_for_records() {
        assert!(
            checked("30d", "rate = '50/s'").unwrap_err().contains("129600000 records in 720h need at least 391.4 GB")
        );
        assert_eq!(checked("30d", "rate = '50/s', for = '1h'"), Ok(()));
        assert!(checked("365d", "rate = '50/s', for = '1h'").is_err());
    }
}
