//! The flags for a real cluster, which `run`, `fuzz` and `test` share.

use clap::Args;
use trial::real::{Broker, On, Property};

#[derive(Args, Default)]
// clap names a group after its struct, and the command's own has the same name.
#[group(skip)]
#[command(next_help_heading = "Real cluster")]
pub(crate) struct Arguments {
    /// Use real processes instead of simulated servers: broker, kafka (from KAFKA_HOME), or a file that describes
    /// another broker. Such a run takes real time, and does not replay (see docs/real-clusters.md)
    #[arg(long, value_name = "BROKER")]
    on: Option<String>,
    /// Set a configuration key of every real node, such as log.flush.interval.messages=1
    #[arg(long = "override", value_name = "KEY=VALUE", requires = "on")]
    overrides: Vec<Property>,
    /// Format Apache Kafka with this feature level, such as eligible.leader.replicas.version=0
    #[arg(long = "feature", value_name = "NAME=LEVEL", requires = "on")]
    features: Vec<Property>,
}

impl Arguments {
    pub(crate) fn on(&self) -> Option<On> {
        let mut on = On::new(self.on.as_ref()?);
        (on.overrides, on.features) = (self.overrides.clone(), self.features.clone());
        Some(on)
    }

    /// None for a simulated cluster.
    pub(crate) fn broker(&self) -> miette::Result<Option<Broker>> {
        self.on().as_ref().map(Broker::find).transpose()
    }
}
