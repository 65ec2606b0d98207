//! `broker group alter`: the settings of a group.

use std::collections::BTreeMap;

use clap::Args;
use client::Admin;
use server::keys::GROUP_SETTINGS;

use crate::command::cluster_access::{ClusterAccess, refused};
use crate::command::print;
use crate::command::topic::setting;
use crate::failure::Failure;

/// Change the settings of a group, which need not exist yet.
#[derive(Args)]
pub(super) struct Alter {
    /// The group.
    name: String,
    /// A setting and its new value, such as share.auto.offset.reset=earliest. May be given more than once.
    #[arg(long = "config", value_name = "KEY=VALUE", value_parser = setting, required_unless_present = "unset")]
    settings: Vec<(String, String)>,
    /// A setting to remove, so that its default applies again. May be given more than once.
    #[arg(long, value_name = "KEY", value_parser = known_key)]
    unset: Vec<String>,
    #[command(flatten)]
    cluster: ClusterAccess,
}

impl Alter {
    pub(super) fn run(self) -> Result<(), Failure> {
        let Alter { name, settings, unset, cluster } = self;
        if let Some((key, _)) = settings.iter().find(|(key, _)| unset.contains(key)) {
            return Err(Failure::bad_input(format!("{key} is in both --config and --unset: choose one")));
        }
        let set = settings.into_iter().map(|(key, value)| (key, Some(value)));
        let changes: BTreeMap<_, _> = set.chain(unset.into_iter().map(|key| (key, None))).collect();
        cluster.run(async move |host, config| {
            Admin::new(host, config).alter_group_settings(&name, &changes).await.map_err(refused)?;
            print(&format!("changed the settings of {name}\n"))
        })
    }
}

/// A broker deletes any key without an error, which would hide a typo.
fn known_key(key: &str) -> Result<String, &'static str> {
    let is_known = GROUP_SETTINGS.settings.iter().any(|known| known.name == key);
    is_known.then(|| key.into()).ok_or("unknown group config: see docs/configuration.md")
}
