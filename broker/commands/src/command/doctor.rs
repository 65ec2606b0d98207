//! `broker doctor`: finds risks in a running cluster or in the data directories of a stopped node, and their fixes.
//!
//! ```text
//!  cluster/gather ─────▶ Facts ──▶ cluster/{nodes,quorum,partitions} ──┐
//!                                                                      ├──▶ findings ──▶ text or JSON
//!  directories/gather ─▶ Facts ──▶ directories ────────────────────────┘
//! ```
//! Only `gather` touches the network or a disk, and it changes nothing. The checks are pure functions.

mod cluster;
mod directories;
mod finding;

use std::path::PathBuf;

use clap::Args;

use self::finding::Report;
use super::cluster_access::ClusterAccess;
use crate::config_file::{self, Overrides};
use crate::failure::Failure;

/// Check a running cluster or the data of a stopped node, and say what is at risk and what fixes it
///
/// Changes nothing. Exits with 0 if it finds nothing, and with 1 if it does.
///
///     broker doctor --bootstrap broker-1:9092
///     broker doctor --config /etc/broker/broker.toml
///     broker doctor --data /mnt/a,/mnt/b
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Doctor {
    /// Check the data directories of the stopped node that this configuration file describes. Reads every log in full.
    #[arg(long, value_name = "FILE", conflicts_with = "bootstrap")]
    config: Option<PathBuf>,
    /// Check these data directories of one stopped node, separated by commas. With --config, overrides `log.dirs`.
    #[arg(long, value_name = "DIRECTORIES", conflicts_with = "bootstrap")]
    data: Option<String>,
    /// Print one JSON object.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    cluster: ClusterAccess,
}

impl Doctor {
    pub(crate) fn run(self) -> Result<(), Failure> {
        let Doctor { config: file, data, json, cluster } = self;
        let conclude = move |report: Report| {
            super::print(&if json { format!("{}\n", report.to_json()) } else { report.to_text() })?;
            match report.findings.len() {
                0 => Ok(()),
                count => Err(Failure { message: format!("{count} problem(s) found"), code: 1 }),
            }
        };
        if file.is_none() && data.is_none() {
            return cluster
                .run(async move |host, config| conclude(cluster::check(&cluster::gather(host, config).await)));
        }
        let config = config_file::load(file.as_deref(), &Overrides { listen: None, data })?;
        conclude(directories::check(&directories::gather(&config, file.as_deref())?))
    }
}
