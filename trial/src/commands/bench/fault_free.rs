//! A run in which nothing goes wrong: what a produce request costs, to three brokers, with acks=all.

use std::time::Duration;

use miette::miette;
use runner::Runner;
use scenarios::Spec;
use sim::Tally;
use trial::Options;

use super::requests;
use super::usage::{Usage, measured};

/// Now and then several records go at once, each to a broker of its own.
const SCENARIO: &str = r#"
title = "Nothing goes wrong"
teaches = "What a run costs."

[cluster]
brokers = 3
duration = "60s"

[[topics]]
name = "orders"
partitions = 3
replicas = 3
min_insync_replicas = 2

[[producers]]
topic = "orders"
acks = "all"
idempotent = false
rate = "200/s"
for = "60s"
"#;

pub(super) struct FaultFree {
    pub(super) requests: u64,
    pub(super) usage: Usage,
    simulated: Duration,
    pub(super) tally: Tally,
}

impl FaultFree {
    pub(super) fn measure(with_trace: bool) -> miette::Result<FaultFree> {
        let scenario = Spec::parse("bench", SCENARIO)?;
        let options = Options { source: "bench".into(), without_trace: !with_trace, ..Options::default() };
        let (finished, usage) = measured(|| Runner::new(&scenario).options(&options).run(1));
        if !finished.is_as_expected() {
            let why = finished.run.disappointments().join("; ");
            return Err(miette!("the fault-free run is not as expected: {why}"));
        }
        let simulated = finished.run.stats.simulated;
        Ok(FaultFree { requests: requests(&finished.tally), usage, simulated, tally: finished.tally })
    }

    pub(super) fn faster(self, other: FaultFree) -> FaultFree {
        if other.usage.cpu < self.usage.cpu { other } else { self }
    }

    /// The CPU time of one request.
    pub(super) fn each(&self) -> Duration {
        self.usage.cpu.div_f64(self.requests.max(1) as f64)
    }

    pub(super) fn simulated_per_real(&self) -> f64 {
        self.simulated.as_secs_f64() / self.usage.wall.as_secs_f64()
    }
}
