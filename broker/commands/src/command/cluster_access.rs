//! How the commands that are clients reach their cluster.

use std::future::Future;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use client::{Admin, CallError, ClientConfig, ClientError, Security, TopicInfo};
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
    /// A Kafka client properties file with security.protocol and the keys of TLS and SASL. Other keys are ignored.
    #[arg(long, value_name = "FILE")]
    command_config: Option<PathBuf>,
}

impl ClusterAccess {
    /// Runs what `act` makes of a host and this cluster, to its end.
    pub(crate) fn run<F: Future<Output = Result<(), Failure>>>(
        self,
        act: impl FnOnce(RealHost, ClientConfig) -> F,
    ) -> Result<(), Failure> {
        let file = self.command_config.as_deref().map(crate::config_file::read_file).transpose()?;
        let security = file
            .map(|(name, bytes)| {
                config::security::client_security_with(&crate::config_file::sources(None)?, &name, &bytes)
            })
            .transpose()?;
        let runtime = super::serve::runtime(1)?;
        let result = runtime.block_on(async {
            // A client keeps no files; the directory is only there because every host has one.
            let host =
                RealHost::new(".").map_err(|error| Failure::failed(format!("cannot use this directory: {error}")))?;
            let host = host.with_tls(tls::load);
            let config = ClientConfig {
                client_id: "broker-cli".into(),
                operation_timeout: PATIENCE,
                security: Security::load(&host, security.unwrap_or_default()).map_err(Failure::bad_input)?,
                ..ClientConfig::new(self.bootstrap)
            };
            act(host, config).await
        });
        runtime.shutdown_background();
        result
    }

    /// The same with an admin client.
    pub(crate) fn administer(
        self,
        act: impl AsyncFnOnce(Admin<RealHost>) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        self.run(|host, config| act(Admin::new(host, config)))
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
        ClientError::NoBroker(CallError::Authentication(_)) => "",
        ClientError::NoBroker(CallError::Connect(why)) if why.contains("closed") || why.contains("malformed") => {
            ". If the listener uses TLS or SASL, pass its client settings with --command-config"
        }
        ClientError::Call(CallError::Closed) => {
            ". If the listener uses SASL, pass its client settings with --command-config"
        }
        ClientError::Refused { code: ErrorCode::SecurityDisabled, .. } => ". Set authorizer.class.name on every node",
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
