//! What one round of a load counted.

use std::time::Duration;

use serde_json::json;

use super::latencies::{Latencies, PERCENTILES};
use crate::command::print;
use crate::failure::Failure;

const MEGABYTE: f64 = 1e6;

#[derive(Default)]
pub(super) struct Counted {
    pub(super) records: u64,
    /// Records that came first and are in no figure.
    pub(super) warmup: u64,
    /// Records that were sent with acks=0 and did not reach the log, including those of the warm-up.
    pub(super) missing: u64,
    pub(super) acknowledged: Latencies,
    /// With acks=0, in place of `acknowledged`.
    pub(super) sent: Latencies,
    pub(super) end_to_end: Latencies,
    /// How long after its scheduled end the warm-up was acknowledged. The plot follows the schedule, as latencies do.
    pub(super) warmup_overrun: Duration,
    /// Until the last record.
    time: Duration,
    plotted_time: Duration,
    bytes_by_second: Vec<u64>,
}

impl Counted {
    /// `at` is the time since the end of the warm-up.
    pub(super) fn add(&mut self, at: Duration, records: u64, bytes: u64) {
        self.records += records;
        self.time = self.time.max(at);
        let plotted = self.warmup_overrun + at;
        self.plot_at_least(plotted);
        self.bytes_by_second[plotted.as_secs() as usize] += bytes;
    }

    pub(super) fn last_at_least(&mut self, time: Duration) {
        self.time = self.time.max(time);
        self.plot_at_least(time);
    }

    /// The last response came `late`, beyond the lowest latency. Without this, a stall from the warm-up until after the
    /// round would look like the full rate, because all responses arrive together.
    pub(super) fn account_for_lateness(&mut self, scheduled: Duration, late: Duration) {
        let share = self.records as f64 / (self.warmup + self.records) as f64;
        self.time = self.time.max(scheduled + late.mul_f64(share));
        // Only whole seconds are plotted, and the last one may have most of the records.
        if Duration::from_secs(1) < late {
            self.plot_at_least(Duration::from_secs(self.plotted_time.as_secs() + 1));
        }
    }

    fn plot_at_least(&mut self, time: Duration) {
        self.plotted_time = self.plotted_time.max(time);
        self.bytes_by_second.resize(self.plotted_time.as_secs() as usize + 1, 0);
    }

    fn seconds(&self) -> f64 {
        self.time.as_secs_f64().max(f64::MIN_POSITIVE)
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes_by_second.iter().sum()
    }

    pub(super) fn records_per_second(&self) -> f64 {
        self.records as f64 / self.seconds()
    }

    /// Of the offered `rate`. None for a round under a second, where the last response alone would lower it much.
    pub(super) fn achieved_percent(&self, rate: u32) -> Option<f64> {
        (1.0 <= self.seconds()).then(|| 100.0 * self.records_per_second() / f64::from(rate))
    }

    pub(super) fn megabytes_per_second(&self) -> f64 {
        self.bytes() as f64 / MEGABYTE / self.seconds()
    }

    /// MB/s in each whole second.
    pub(super) fn throughput_over_time(&self) -> Vec<(f64, f64)> {
        let seconds = (1..=self.plotted_time.as_secs()).zip(&self.bytes_by_second);
        seconds.map(|(second, bytes)| (second as f64, *bytes as f64 / MEGABYTE)).collect()
    }

    /// The round in a line, for those who wait for the last.
    pub(super) fn line(&self) -> String {
        let p99 = self.acknowledged.supports(99.0).then(|| format!(", p99 {:.2} ms", self.acknowledged.millis(99.0)));
        format!(
            "{:.0} records/s, {:.1} MB/s{}",
            self.records_per_second(),
            self.megabytes_per_second(),
            p99.unwrap_or_default()
        )
    }

    pub(super) fn print(&self, as_json: bool) -> Result<(), Failure> {
        let (records, seconds, record_rate) = (self.records, self.seconds(), self.records_per_second());
        let mut figures = json!({
            "records": records,
            "warmup_records": self.warmup,
            "bytes": self.bytes(),
            "seconds": self.time.as_secs_f64(),
            "records_per_second": record_rate,
            "bytes_per_second": self.bytes() as f64 / seconds,
        });
        let mut text = format!(
            "{records} records in {seconds:.2} s: {record_rate:.0} records/s, {:.1} MB/s\n",
            self.megabytes_per_second()
        );
        for (key, title, latencies) in [
            ("latency_ms", "ack", &self.acknowledged),
            ("latency_ms", "send", &self.sent),
            ("end_to_end_latency_ms", "end-to-end", &self.end_to_end),
        ] {
            if !latencies.is_empty() {
                let all = PERCENTILES
                    .map(|(name, percentile)| (name, latencies.millis(percentile), latencies.supports(percentile)));
                // Released programs read every key.
                figures[key] = all.into_iter().map(|(name, ms, _)| (name, ms)).collect();
                let shown = all.into_iter().filter(|(.., is_supported)| *is_supported);
                text += &format!(
                    "{title} latency: {}\n",
                    Vec::from_iter(shown.map(|(name, ms, _)| format!("{name} {ms:.2} ms"))).join(", ")
                );
            }
        }
        print(&if as_json { format!("{figures}\n") } else { text })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stall_at_the_end_of_the_warm_up_is_plotted_in_its_own_seconds() {
        let mut counted = Counted { warmup_overrun: Duration::from_millis(2_500), ..Counted::default() };
        counted.add(Duration::ZERO, 3, 3_000_000);
        counted.add(Duration::from_secs(1), 1, 1_000_000);
        counted.last_at_least(Duration::from_secs(4));
        assert_eq!(counted.throughput_over_time(), [(1.0, 0.0), (2.0, 0.0), (3.0, 3.0), (4.0, 1.0)]);
        assert_eq!(counted.megabytes_per_second(), 1.0);
    }

    #[test]
    fn a_stall_from_the_warm_up_until_after_the_round_lowers_the_throughput() {
        let mut counted = Counted { warmup: 5, warmup_overrun: Duration::from_millis(9_500), ..Counted::default() };
        counted.add(Duration::ZERO, 5, 5_000_000);
        counted.account_for_lateness(Duration::from_secs(5), Duration::from_secs(6));
        assert_eq!(counted.achieved_percent(1), Some(62.5));
        assert_eq!(counted.throughput_over_time().last(), Some(&(10.0, 5.0)));
    }
}
