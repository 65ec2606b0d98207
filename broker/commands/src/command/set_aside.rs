//! `broker set-aside`: the logs that a node kept because it had no proof that they were meant to be deleted.

mod log_source;
mod object_source;
mod replay;

use std::fmt::Write;

use clap::{Args, Subcommand};
use serde_json::{Value, json};
use server::offline;

use super::node_access::{NodeAccess, Procedure};
use crate::failure::Failure;

/// List and restore the logs that a node has set aside.
///
/// A node deletes records only if its metadata proves that they should be deleted. Otherwise it moves them to
/// `set-aside` in its data directory, where they stay until you remove them.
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
}

impl SetAside {
    pub(crate) fn run(self) -> Result<(), Failure> {
        match self.what {
            What::List { json, node } => {
                let entries = node.run(|config, host| async move { offline::set_aside(&config, &host).await })?;
                super::print(&if json { format!("{}\n", to_json(&entries)) } else { to_text(&entries) })
            }
            What::Restore { entry, procedure } => procedure.run(
                |config, host, mode| async move { offline::restore_set_aside(&config, &host, &entry, mode).await },
                "start the node.",
            ),
            What::Replay(replay) => replay.run(),
        }
    }
}

fn to_json(entries: &[offline::SetAside]) -> Value {
    let entry = |entry: &offline::SetAside| {
        let logs: Vec<Value> = entry.logs.iter().map(|(name, bytes)| json!({ "name": name, "bytes": bytes })).collect();
        json!({ "path": entry.path, "reason": entry.reason, "logs": logs })
    };
    entries.iter().map(entry).collect()
}

fn to_text(entries: &[offline::SetAside]) -> String {
    let mut text = String::from(if entries.is_empty() { "nothing is set aside\n" } else { "" });
    for entry in entries {
        let _ = writeln!(text, "{}: {}", entry.path, entry.reason);
        for (name, bytes) in &entry.logs {
            let _ = writeln!(text, "  {name}  {bytes} bytes");
        }
    }
    text
}
