//! `broker features`: the level that the cluster's metadata is at.

use std::fmt::Write;

use clap::{Args, Subcommand};
use client::{Admin, ClientConfig, FeaturesInfo, LevelUpdate};
use host::real::RealHost;
use model::MetadataVersion;
use serde_json::{Value, json};

use super::cluster_access::{ClusterAccess, refused};
use crate::failure::Failure;

/// Show metadata.version, and change it after an upgrade or before a downgrade of the nodes.
#[derive(Args)]
pub(crate) struct Features {
    #[command(subcommand)]
    what: What,
}

#[derive(Subcommand)]
enum What {
    /// Show the cluster's metadata.version, and the versions that each broker supports.
    Describe {
        /// Print one JSON object.
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        cluster: ClusterAccess,
    },
    /// Raise metadata.version. Every node must support the new version.
    ///
    /// Nodes of an older release can no longer run in the cluster until the version is lowered again.
    Upgrade {
        /// The new metadata.version. Default: the newest that every broker supports.
        #[arg(long, value_name = "LEVEL", value_parser = clap::value_parser!(u16).range(1..=32767))]
        to: Option<u16>,
        /// Only check whether the change is possible.
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        cluster: ClusterAccess,
    },
    /// Lower metadata.version, so that nodes of an older release can run in the cluster again.
    Downgrade {
        /// The new metadata.version.
        #[arg(long, value_name = "LEVEL", value_parser = clap::value_parser!(u16).range(1..=32767))]
        to: u16,
        /// Downgrade even if this loses metadata that the lower version cannot represent.
        #[arg(long)]
        r#unsafe: bool,
        /// Only check whether the change is possible.
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        cluster: ClusterAccess,
    },
}

impl Features {
    pub(crate) fn run(self) -> Result<(), Failure> {
        match self.what {
            What::Describe { json, cluster } => cluster.run(|host, config| describe(host, config, json)),
            What::Upgrade { to, dry_run, cluster } => {
                cluster.run(|host, config| update(host, config, to, LevelUpdate::Upgrade, dry_run))
            }
            What::Downgrade { to, r#unsafe, dry_run, cluster } => {
                let kind = if r#unsafe { LevelUpdate::UnsafeDowngrade } else { LevelUpdate::Downgrade };
                cluster.run(|host, config| update(host, config, Some(to), kind, dry_run))
            }
        }
    }
}

async fn describe(host: RealHost, config: ClientConfig, as_json: bool) -> Result<(), Failure> {
    let info = Admin::new(host, config).describe_features().await.map_err(refused)?;
    super::print(&if as_json { format!("{}\n", to_json(&info)) } else { to_text(&info) })
}

async fn update(
    host: RealHost,
    config: ClientConfig,
    to: Option<u16>,
    kind: LevelUpdate,
    dry_run: bool,
) -> Result<(), Failure> {
    let admin = Admin::new(host, config);
    let level = match to {
        Some(level) => MetadataVersion(level),
        None => newest_of_all(&admin.describe_features().await.map_err(refused)?)?,
    };
    admin.update_level(level, kind, dry_run).await.map_err(refused)?;
    let done = if dry_run { "can be set to" } else { "is" };
    super::print(&format!("metadata.version {done} {level}\n"))
}

/// The newest level that every broker knows.
fn newest_of_all(info: &FeaturesInfo) -> Result<MetadataVersion, Failure> {
    let known = info.brokers.iter().map(|(broker, versions)| {
        versions.map(|versions| versions.newest).ok_or_else(|| {
            Failure::failed(format!("broker {broker} does not respond: restart it, or specify the version with --to"))
        })
    });
    let known = known.collect::<Result<Vec<_>, _>>()?;
    known.into_iter().min().ok_or_else(|| Failure::failed("the cluster has no live broker"))
}

fn to_json(info: &FeaturesInfo) -> Value {
    let brokers: Vec<Value> = info
        .brokers
        .iter()
        .map(|(broker, versions)| {
            json!({
                "id": broker.0,
                "oldest": versions.map(|versions| versions.oldest.0),
                "newest": versions.map(|versions| versions.newest.0),
            })
        })
        .collect();
    json!({ "feature": MetadataVersion::FEATURE, "finalized": info.finalized.0, "brokers": brokers })
}

fn to_text(info: &FeaturesInfo) -> String {
    let mut text = format!("{} is {}\n", MetadataVersion::FEATURE, info.finalized);
    for (broker, versions) in &info.brokers {
        let supports = versions.map_or("does not respond".into(), |versions| format!("supports {versions}"));
        let _ = writeln!(text, "broker {broker} {supports}");
    }
    text
}

#[cfg(test)]
mod tests {
    use model::{BrokerId, MetadataVersions};

    use super::*;

    fn info(third: Option<u16>) -> FeaturesInfo {
        let up_to = |newest| MetadataVersions::up_to(MetadataVersion(newest));
        let brokers = [(1, Some(2)), (2, Some(2)), (3, third)];
        FeaturesInfo {
            finalized: MetadataVersion(1),
            brokers: brokers.map(|(id, newest)| (BrokerId(id), newest.map(up_to))).into(),
        }
    }

    #[test]
    fn text_output_shows_the_level_and_what_each_node_supports() {
        let text = to_text(&info(None));
        let lines: Vec<_> = text.lines().collect();
        assert_eq!(
            lines,
            [
                "metadata.version is 1",
                "broker 1 supports 1 to 2",
                "broker 2 supports 1 to 2",
                "broker 3 does not respond"
            ]
        );
    }

    #[test]
    fn json_output_has_numbers_and_null_for_unreachable_nodes() {
        let json = to_json(&info(None));
        assert_eq!((&json["finalized"], &json["brokers"][0]["newest"]), (&json!(1), &json!(2)));
        assert_eq!(json["brokers"][2], json!({"id": 3, "oldest": null, "newest": null}));
    }

    #[test]
    fn an_upgrade_defaults_to_the_highest_level_that_all_brokers_support() {
        assert_eq!(newest_of_all(&info(Some(1))).ok(), Some(MetadataVersion(1)));
        assert_eq!(newest_of_all(&info(Some(2))).ok(), Some(MetadataVersion(2)));
        assert!(newest_of_all(&info(None)).is_err());
    }
}
