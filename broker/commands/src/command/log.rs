//! `broker log`: inspects and repairs the files of a log.

mod dump;
mod lines;
mod read_only;
pub(super) mod read_only_disk;
pub(super) mod replayed;

use clap::{Args, Subcommand};

pub(super) use self::dump::files;
use super::node_access::Procedure;
use crate::failure::Failure;

/// Inspect or repair the files of a partition's log.
#[derive(Args)]
pub(crate) struct Log {
    #[command(subcommand)]
    what: What,
}

#[derive(Subcommand)]
enum What {
    Dump(dump::Dump),
    /// Give up the damaged and unreadable batches of a partition on a stopped node.
    ///
    /// Intact records keep their offsets, and the damaged bytes are set aside. A node does this by itself when it finds
    /// a wrong checksum, but not for sectors that it cannot read.
    Repair {
        /// The name of the partition's directory, such as orders-0.
        partition: String,
        #[command(flatten)]
        procedure: Procedure,
    },
}

impl Log {
    pub(crate) fn run(self) -> Result<(), Failure> {
        match self.what {
            What::Dump(dump) => dump.run(),
            What::Repair { partition, procedure } => procedure.run(
                |config, host, mode| async move { server::offline::repair_log(&config, &host, &partition, mode).await },
                "check the disk, and start the node.",
            ),
        }
    }
}
