//! `broker restore`: makes a restored backup safe for clients that kept running.

use clap::Args;
use server::offline;

use super::node_access::Procedure;
use crate::failure::Failure;

/// Prepare a stopped node whose data directories were replaced by a backup.
///
/// Run it on every node after a whole cluster was restored, before any of them starts. The cluster then continues with
/// leader epochs and producer ids above those that running clients have seen. To restore a single node, start it with
/// empty directories instead.
#[derive(Args)]
pub(crate) struct Restore {
    #[command(flatten)]
    procedure: Procedure,
}

impl Restore {
    pub(crate) fn run(self) -> Result<(), Failure> {
        self.procedure.run(
            |config, host, mode| async move { offline::restore(&config, &host, mode).await },
            "do the same on the other nodes, then start them all.",
        )
    }
}
