//! `broker set-aside`: the logs that a node kept because it had no proof that they were meant to be deleted.

mod log_source;
mod object_source;
mod replay;

use std::fmt::Write;

use clap::{Args, Subcommand};
use host::Host;
use serde_json::{Value, json};
use server::offline;

use super::node_access::{NodeAccess, Procedure};
use crate::failure::Failure;

/// List, restore and dismiss what a node has set aside.
///
/// A node deletes records only if its metadata proves that they should be deleted. Otherwise it moves them to
/// `set-aside` in its data directory, where they stay until you remove them.
/// It notes its repairs and losses there too.
#[derive(Args)]
pub(crate) struct SetAside {
    #[command(subcommand)]
    what: What,
}

#[derive(Subcommand)]
enum What {
    /// Show what was set aside, and why. The node may be running.
    List {
        /// Print one JSON array.
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        node: NodeAccess,
    },
    /// Move the logs of an entry back, keeping their offsets. The node must be stopped, and their topics must be in its
    /// metadata again.
    Restore {
        /// The entry, as `list` prints it.
        entry: String,
        #[command(flatten)]
        procedure: Procedure,
    },
    Replay(replay::Replay),
    /// End the reports about entries in `broker doctor`, /ready and the metrics. Their files stay. The node may be
    /// running.
    Dismiss {
        /// The entries, as `list` prints them.
        #[arg(required_unless_present = "all")]
        entries: Vec<String>,
        /// Dismiss every entry of this node.
        #[arg(long, conflicts_with = "entries")]
        all: bool,
        #[command(flatten)]
        node: NodeAccess,
    },
}

impl SetAside {
    pub(crate) fn run(self) -> Result<(), Failure> {
        match self.what {
            What::List { json, node } => {
                let entries = node.run(|config, host| async move {
                    let entries = offline::set_aside(&config, &host).await?.into_iter();
                    Ok(entries.map(|entry| (entry.is_dismissed(host.disk()), entry)).collect::<Vec<_>>())
                })?;
                super::print(&if json { format!("{}\n", to_json(&entries)) } else { to_text(&entries) })
            }
            What::Restore { entry, procedure } => procedure.run(
                |config, host, mode| async move {
                    let entry = as_listed(entry, &offline::set_aside(&config, &host).await?);
                    offline::restore_set_aside(&config, &host, &entry, mode).await
                },
                "start the node.",
            ),
            What::Replay(replay) => replay.run(),
            What::Dismiss { entries, node, .. } => {
                let entries = node.run(|config, host| async move {
                    let listed = offline::set_aside(&config, &host).await?;
                    let entries: Vec<String> = entries.into_iter().map(|path| as_listed(path, &listed)).collect();
                    offline::dismiss(&config, &host, &entries).await
                })?;
                super::print(&entries.iter().map(|entry| format!("dismissed {}\n", entry.path)).collect::<String>())
            }
        }
    }
}

/// The user's path may be relative where `log.dirs` is absolute, or the other way round.
fn as_listed(path: String, entries: &[offline::SetAside]) -> String {
    let Ok(wanted) = std::fs::canonicalize(&path) else { return path };
    let is_wanted = |entry: &&offline::SetAside| std::fs::canonicalize(&entry.path).is_ok_and(|own| own == wanted);
    entries.iter().find(is_wanted).map_or(path, |entry| entry.path.clone())
}

fn to_json(entries: &[(bool, offline::SetAside)]) -> Value {
    let entry = |(is_dismissed, entry): &(bool, offline::SetAside)| {
        let logs: Vec<Value> = entry.logs.iter().map(|(name, bytes)| json!({ "name": name, "bytes": bytes })).collect();
        json!({ "path": entry.path, "reason": entry.reason, "logs": logs, "dismissed": is_dismissed })
    };
    entries.iter().map(entry).collect()
}

fn to_text(entries: &[(bool, offline::SetAside)]) -> String {
    let mut text = String::from(if entries.is_empty() { "nothing is set aside\n" } else { "" });
    for (is_dismissed, entry) in entries {
        let _ = writeln!(text, "{}: {}{}", entry.path, entry.reason, if *is_dismissed { " (dismissed)" } else { "" });
        for (name, bytes) in &entry.logs {
            let _ = writeln!(text, "  {name}  {bytes} bytes");
        }
    }
    text
}
