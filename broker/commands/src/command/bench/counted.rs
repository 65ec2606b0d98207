//! What one round of a load counted.

use std::time::Duration;

use figures::{Better, Figure};
use serde_json::json;

use crate::command::print;
use crate::failure::Failure;

const MEGABYTE: f64 = 1e6;

#[derive(Default)]
pub(super) struct Counted {
    pub(super) records: u64,
    /// Records that came first and are in no figure.
    pub(super) warmup: u64,
    pub(super) bytes: u64,
    pub(super) time: Duration,
    /// Of each record, sorted.
    pub(super) latencies: Vec<Duration>,
}

impl Counted {
    fn seconds(&self) -> f64 {
        self.time.as_secs_f64().max(f64::MIN_POSITIVE)
    }

    fn byte_rate(&self) -> f64 {
        self.bytes as f64 / self.seconds()
    }

    /// Milliseconds within which these shares of the records were acknowledged; nothing if none was.
    fn latencies_ms(&self) -> Vec<(&'static str, f64)> {
        let at = |share: f64| {
            let place = (self.latencies.len() as f64 * share).ceil() as usize;
            self.latencies.get(place.saturating_sub(1)).map(|latency| latency.as_secs_f64() * 1e3)
        };
        let shares = [("p50", at(0.5)), ("p99", at(0.99)), ("p99.9", at(0.999)), ("max", at(1.0))];
        shares.into_iter().filter_map(|(name, latency)| Some((name, latency?))).collect()
    }

    /// One round's figures. Latencies count only at a steady rate: at full speed, records wait in the producer.
    pub(super) fn figures(&self, is_steady: bool) -> Vec<Figure> {
        let mut figures =
            vec![Figure::new("throughput", "MB/s", Some(Better::More), vec![self.byte_rate() / MEGABYTE])];
        if is_steady {
            figures.extend(self.latencies_ms().into_iter().map(|(share, latency)| Figure {
                case: share.into(),
                ..Figure::new("time until a record is acknowledged", "ms", Some(Better::Less), vec![latency])
            }));
        }
        figures
    }

    /// The round in a line, for those who wait for the last.
    pub(super) fn line(&self) -> String {
        let latencies = self.latencies_ms();
        let p99 = latencies.iter().find(|(name, _)| *name == "p99");
        let p99 = p99.map_or(String::new(), |(_, latency)| format!(", p99 {latency:.2} ms"));
        format!("{:.1} MB/s{p99}", self.byte_rate() / MEGABYTE)
    }

    pub(super) fn print(&self, as_json: bool) -> Result<(), Failure> {
        let (records, seconds) = (self.records, self.seconds());
        let record_rate = records as f64 / seconds;
        let latencies = self.latencies_ms();
        if as_json {
            let mut figures = json!({
                "records": records,
                "warmup_records": self.warmup,
                "bytes": self.bytes,
                "seconds": seconds,
                "records_per_second": record_rate,
                "bytes_per_second": self.byte_rate(),
            });
            if !latencies.is_empty() {
                let latencies: serde_json::Map<_, _> =
                    latencies.into_iter().map(|(name, latency)| (name.to_owned(), json!(latency))).collect();
                figures["latency_ms"] = latencies.into();
            }
            return print(&format!("{figures}\n"));
        }
        let mut text = format!(
            "{records} records in {seconds:.2} s: {record_rate:.0} records/s, {:.1} MB/s\n",
            self.byte_rate() / MEGABYTE
        );
        if !latencies.is_empty() {
            let latencies: Vec<_> = latencies.iter().map(|(name, latency)| format!("{name} {latency:.2} ms")).collect();
            text += &format!("ack latency: {}\n", latencies.join(", "));
        }
        print(&text)
    }
}
