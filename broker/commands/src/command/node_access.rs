//! How the commands that work on a node's data directories find them.

use std::future::Future;
use std::path::{Path, PathBuf};

use clap::Args;
use host::real::RealHost;
use server::Config;
use server::offline::{Mode, OfflineError};

use crate::config_file::{self, Overrides};
use crate::failure::Failure;

#[derive(Args)]
pub(crate) struct NodeAccess {
    /// The node's configuration file, as for `broker serve`.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// The data directories, separated by commas. Overrides `log.dirs`.
    #[arg(long, value_name = "DIRECTORIES")]
    data: Option<String>,
}

/// A procedure on a stopped node.
#[derive(Args)]
pub(crate) struct Procedure {
    #[command(flatten)]
    node: NodeAccess,
    /// Print what would be done, and change nothing.
    #[arg(long)]
    dry_run: bool,
}

impl NodeAccess {
    pub(crate) fn run<T, F: Future<Output = Result<T, OfflineError>>>(
        self,
        act: impl FnOnce(Config, RealHost) -> F,
    ) -> Result<T, Failure> {
        let config = config_file::load(self.config.as_deref(), &Overrides { listen: None, data: self.data })?;
        let directories = config.directories();
        if let Some(missing) = directories.iter().find(|directory| !Path::new(directory).is_dir()) {
            return Err(Failure::bad_input(format!(
                "the data directory {missing} does not exist: specify the node's configuration with --config, or its \
                 directories with --data"
            )));
        }
        super::serve::runtime(1)?.block_on(async {
            let host = RealHost::with_directories(&directories)
                .map_err(|error| Failure::failed(format!("cannot use the data directory {error}")))?;
            act(config, host.with_tls(tls::load)).await.map_err(Failure::failed)
        })
    }
}

impl Procedure {
    /// Runs it, and prints its steps and what the operator does `next`.
    pub(crate) fn run<F: Future<Output = Result<Vec<String>, OfflineError>>>(
        self,
        act: impl FnOnce(Config, RealHost, Mode) -> F,
        next: &str,
    ) -> Result<(), Failure> {
        let mode = if self.dry_run { Mode::DryRun } else { Mode::Apply };
        let steps = self.node.run(|config, host| act(config, host, mode))?;
        let heading = if self.dry_run { "Dry run; nothing was changed. The command would" } else { "Done" };
        super::print(&format!("{heading}:\n  {}\nNext: {next}\n", steps.join("\n  ")))
    }
}
