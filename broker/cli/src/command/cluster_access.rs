//! How the commands that are clients reach their cluster.

use std::future::Future;
use std::time::Duration;

use clap::Args;
use client::{Admin, ClientConfig, ClientError, TopicInfo};
use host::real::RealHost;
use model::Endpoint;
use protocol::ErrorCode;

use crate::failure::Failure;

/// A person waits: what has not succeeded by now is told.
const PATIENCE: Duration = Duration::from_secs(15);

#[derive(Args, Clone)]
pub(crate) struct ClusterAccess {
    /// The bootstrap servers, as a comma-separated list of host:port. The other brokers are discovered through them.
    #[arg(long, value_name = "ADDRESSES", default_value = "localhost:9092", value_delimiter = ',')]
    bootstrap: Vec<Endpoint>,
}

impl ClusterAccess {
    /// Runs what `act` makes of a host and this cluster, to its end.
    pub(crate) fn run<F: Future<Output = Result<(), Failure>>>(
        self,
        act: impl FnOnce(RealHost, ClientConfig) -> F,
    ) -> Result<(), Failure> {
        let runtime = super::serve::runtime(1)?;
        let result = runtime.block_on(async {
            // A client keeps no files; the directory is only there because every host has one.
            let host =
                RealHost::new(".").map_err(|error| Failure::failed(format!("cannot use this directory: {error}")))?;
            let config = ClientConfig {
                client_id: "broker-cli".into(),
                operation_timeout: PATIENCE,
                ..ClientConfig::new(self.bootstrap)
            };
            act(host, config).await
        });
        runtime.shutdown_background();
        result
    }
}

/// The topic, or how to make it.
pub(crate) async fn find_topic(admin: &Admin<RealHost>, name: &str) -> Result<TopicInfo, Failure> {
    admin.topic(name).await.map_err(|error| match error {
        ClientError::Refused { code: ErrorCode::UnknownTopicOrPartition, .. } => {
            Failure::failed(format!("topic \"{name}\" does not exist: create it with `broker topic create {name}`"))
        }
        error => refused(error),
    })
}

/// The same for a command that reads or writes records, and would otherwise wait in silence for a broker.
pub(crate) async fn find_served_topic(admin: &Admin<RealHost>, name: &str) -> Result<TopicInfo, Failure> {
    admin.reach_broker().await.map_err(refused)?;
    find_topic(admin, name).await
}

pub(crate) fn refused(error: ClientError) -> Failure {
    let hint = match &error {
        ClientError::NoBroker(_) => {
            ". Is a broker running there? `broker serve` starts one; --bootstrap sets the address"
        }
        ClientError::NoBootstrap
        | ClientError::Call(_)
        | ClientError::Version(_)
        | ClientError::Refused { .. }
        | ClientError::NoLeader { .. }
        | ClientError::Unknown(_)
        | ClientError::Missing => "",
    };
    Failure::failed(format!("{error}{hint}"))
}
