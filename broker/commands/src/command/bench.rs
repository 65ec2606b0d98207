//! `broker bench`: measures the throughput and latency of any cluster that speaks Kafka's protocol.

mod batches;
mod consume;
mod counted;
mod delivery;
mod durability;
mod end_to_end;
mod latencies;
mod produce;
mod report;
mod rounds;
mod summary;

use clap::{Args, Subcommand};

use self::consume::Consume;
use self::produce::Produce;
use self::report::Report;
use crate::failure::Failure;

/// Measure the throughput and latency of a cluster by producing to or consuming from a topic.
///
/// With --rounds, --other, --against or --report, it runs several rounds and reports which differences are within
/// noise.
#[derive(Args)]
pub(crate) struct Bench {
    #[command(subcommand)]
    what: What,
}

#[derive(Subcommand)]
enum What {
    Produce(Produce),
    Consume(Consume),
    Report(Report),
}

impl Bench {
    pub(crate) fn run(self) -> Result<(), Failure> {
        match self.what {
            What::Produce(produce) => produce.run(),
            What::Consume(consume) => consume.run(),
            What::Report(report) => report.run(),
        }
    }
}
