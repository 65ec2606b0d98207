//! The latencies of one round, in memory that does not grow with the number of records.

use std::time::Duration;

use hdrhistogram::Histogram;

/// The percentiles that are printed.
pub(super) const PERCENTILES: [(&str, f64); 4] = [("p50", 50.0), ("p99", 99.0), ("p99.9", 99.9), ("max", 100.0)];
/// Those that are plotted over time and against the offered load.
pub(super) const PLOTTED: [(&str, f64); 2] = [PERCENTILES[0], PERCENTILES[1]];

/// So p99 needs 200 records, and p99.9 needs 2,000.
const SLOWER_RECORDS_MIN: f64 = 2.0;

const SIGNIFICANT_DIGITS: u8 = 3;
/// Points of a percentile curve from 90 to 99, from 99 to 99.9, and so on.
const POINTS_PER_NINE: f64 = 20.0;

/// The histograms count microseconds.
pub(super) struct Latencies {
    all: Histogram<u64>,
    /// The current second, and the latencies that ended in it.
    second: u64,
    recent: Histogram<u64>,
    earlier: Vec<(u64, [Option<f64>; PLOTTED.len()])>,
}

impl Default for Latencies {
    fn default() -> Latencies {
        let Ok(all) = Histogram::new(SIGNIFICANT_DIGITS) else { unreachable!("a histogram can have five digits") };
        Latencies { recent: all.clone(), all, second: 0, earlier: Vec::new() }
    }
}

impl Latencies {
    /// `at` is when the latency ended, since the end of the warm-up.
    pub(super) fn record(&mut self, at: Duration, latency: Duration) {
        if self.second < at.as_secs() {
            self.earlier.extend(self.current());
            self.second = at.as_secs();
            self.recent.reset();
        }
        self.all += latency.as_micros() as u64;
        self.recent += latency.as_micros() as u64;
    }

    fn current(&self) -> Option<(u64, [Option<f64>; PLOTTED.len()])> {
        let value = |(_, percentile)| {
            (percentile == 50.0 || is_supported(self.recent.len(), percentile))
                .then(|| millis(&self.recent, percentile))
        };
        (!self.recent.is_empty()).then(|| (self.second, PLOTTED.map(value)))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Whether enough records were slower than this percentile to tell it from the maximum.
    pub(super) fn supports(&self, percentile: f64) -> bool {
        [50.0, 100.0].contains(&percentile) || is_supported(self.all.len(), percentile)
    }

    pub(super) fn millis(&self, percentile: f64) -> f64 {
        millis(&self.all, percentile)
    }

    /// `PLOTTED[index]` at the end of each second that had a response.
    pub(super) fn over_time(&self, index: usize) -> Vec<(f64, f64)> {
        // A round usually ends a moment into another second, with too few records for percentiles.
        let last = self.current().filter(|_| self.all.len() <= 4 * (self.second + 1) * self.recent.len());
        let seconds = self.earlier.iter().copied().chain(last);
        seconds.filter_map(|(second, plotted)| Some(((second + 1) as f64, plotted[index]?))).collect()
    }

    /// The percentiles of several rounds together, as far as the number of records can tell them.
    pub(super) fn curve<'a>(rounds: impl Iterator<Item = &'a Latencies>) -> Vec<(f64, f64)> {
        let all: Histogram<u64> = rounds.map(|round| round.all.clone()).sum();
        let steps = ((all.len() as f64).log10() * POINTS_PER_NINE) as u32 + 1;
        let percentiles = (0..=steps).map(|step| 100.0 - 100.0 / 10_f64.powf(f64::from(step) / POINTS_PER_NINE));
        percentiles.map(|percentile| (percentile, millis(&all, percentile))).collect()
    }
}

fn is_supported(records: u64, percentile: f64) -> bool {
    SLOWER_RECORDS_MIN <= records as f64 * (100.0 - percentile) / 100.0 + 1e-6
}

fn millis(histogram: &Histogram<u64>, percentile: f64) -> f64 {
    // 99.9 / 100 is a little more than 0.999, which would select the next record.
    histogram.value_at_quantile((percentile / 100.0 - 1e-12).max(0.0)) as f64 / 1e3
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_second_has_its_own_percentiles_and_the_curve_ends_at_the_maximum() {
        let mut latencies = Latencies::default();
        for micros in 1..=1_000 {
            latencies.record(Duration::from_secs(if micros <= 900 { 0 } else { 3 }), Duration::from_micros(micros));
        }
        assert_eq!(PERCENTILES.map(|(_, percentile)| latencies.millis(percentile)), [0.5, 0.99, 0.999, 1.0]);
        assert_eq!(PERCENTILES.map(|(_, percentile)| latencies.supports(percentile)), [true, true, false, true]);
        assert_eq!(latencies.over_time(1), [(1.0, 0.891)]);
        assert_eq!(latencies.over_time(0), [(1.0, 0.45), (4.0, 0.95)]);
        let curve = Latencies::curve([&latencies, &latencies].into_iter());
        assert_eq!((curve[0], curve[20], curve[curve.len() - 1].1), ((0.0, 0.001), (90.0, 0.9), 1.0));
    }
}
