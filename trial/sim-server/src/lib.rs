//! The broker, compiled for the simulated host.
//!
//! `server` is generic over its host, so its machine code is generated in the crate that names the host. Nothing here
//! is generic or inlined. That keeps the code in this crate, and an edit of the harness does not compile it again.

use std::pin::Pin;

use server::Config;
use server::offline::{self, Mode, OfflineError};
use sim::{Node, SimHost};
use tokio::sync::watch;

/// Runs a server on `node` until `stop` is true.
#[inline(never)]
pub fn start_server(node: &Node, config: Config, stop: watch::Receiver<bool>) {
    node.start(move |host| {
        let (config, mut stop) = (config.clone(), stop.clone());
        let stopped = async move { _ = stop.wait_for(|stop| *stop).await };
        async move { server::run(config, host, stopped, |_| {}).await.map_err(|error| error.to_string()) }
    });
}

/// A command that an operator runs on a stopped node.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum OfflineCommand {
    Restore,
    RecoverQuorum,
    ResetMetadata,
    /// Of everything that is set aside.
    RestoreSetAside,
}

impl OfflineCommand {
    pub fn name(self) -> &'static str {
        match self {
            OfflineCommand::Restore => "broker restore",
            OfflineCommand::RecoverQuorum => "broker quorum recover",
            OfflineCommand::ResetMetadata => "broker quorum reset",
            OfflineCommand::RestoreSetAside => "broker set-aside restore",
        }
    }

    #[inline(never)]
    pub fn run(self, config: Config, host: SimHost) -> Pin<Box<dyn Future<Output = Result<(), String>> + Send>> {
        Box::pin(async move { self.apply(&config, &host).await.map_err(|error| error.to_string()) })
    }

    async fn apply(self, config: &Config, host: &SimHost) -> Result<(), OfflineError> {
        match self {
            OfflineCommand::Restore => offline::restore(config, host, Mode::Apply).await.map(drop),
            OfflineCommand::RecoverQuorum => offline::recover_quorum(config, host, Mode::Apply).await.map(drop),
            OfflineCommand::ResetMetadata => offline::reset_metadata(config, host, Mode::Apply).await.map(drop),
            OfflineCommand::RestoreSetAside => {
                // The command refuses the former log of a move, and tells the operator to restore its successor.
                let entries = offline::set_aside(config, host).await?;
                for entry in entries.iter().filter(|entry| offline::successor(entry, &entries).is_none()) {
                    offline::restore_set_aside(config, host, &entry.path, Mode::Apply).await?;
                }
                Ok(())
            }
        }
    }
}
