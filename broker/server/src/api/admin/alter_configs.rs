//! IncrementalAlterConfigs and AlterConfigs: dynamic changes to the configuration of topics, brokers and groups.
//!
//! A node changes its own loggers. Everything else is decided by the active controller.

use std::time::Duration;

use host::Host;
use protocol::messages::alter_configs_response::AlterConfigsResourceResponse;
use protocol::messages::incremental_alter_configs_request::AlterableConfig;
use protocol::messages::incremental_alter_configs_response::AlterConfigsResourceResponse as IncrementalResourceResponse;
use protocol::messages::{
    AlterConfigsRequest, AlterConfigsResponse, IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
    StrBytes, error_message,
};
use protocol::{ErrorCode, NO_ERROR};
use roles::controller::{
    AlterConfigs, Command, ConfigChanges, ConfigOperation, ConfigResource, Refusal, Reply, repeated,
};

use super::config_resource::{BROKER_LOGGER, check_is_own, resource};
use super::{loggers, tls_settings};
use crate::api::forward::{ApiError, forward, wait_until_applied};
use crate::api::{Handler, RequestContext, Services};
use crate::cluster::Cluster;
use crate::cluster::errors::{controller_code, submit_code, submit_message};
use crate::cluster::metadata::SubmitError;

/// The versions in which requests are forwarded.
const INCREMENTAL_VERSION: i16 = 1;
const LEGACY_VERSION: i16 = 2;

/// How long the controller's response waits for its own node to apply the change. Shorter than the timeout of a node
/// that forwarded the request.
const APPLY_WAIT_MAX: Duration = Duration::from_secs(1);

/// The error code and message for one resource.
type Outcome = (i16, Option<StrBytes>);

/// One resource of a request.
enum Change {
    Decided(Outcome),
    ForController(ConfigResource, ConfigChanges),
}

impl Handler for IncrementalAlterConfigsRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> IncrementalAlterConfigsResponse {
        let services = &context.services;
        let twice = repeated(request.resources.iter().map(|one| (one.resource_type, &one.resource_name)));
        let changes = request.resources.iter().map(|one| {
            let (kind, name) = (one.resource_type, &one.resource_name);
            check_is_single(twice.contains(&(kind, name)))?;
            let operations = operations(&one.configs)?;
            if kind == BROKER_LOGGER {
                return alter_loggers(services, name, &operations, request.validate_only);
            }
            for_controller(context, resource(kind, name)?, ConfigChanges::Single(operations))
        });
        let changes: Vec<Change> = changes.map(|change| change.unwrap_or_else(decided)).collect();
        let forwarded = async {
            let rest = request.clone().with_resources(undecided(&request.resources, &changes));
            let response = forward(context, INCREMENTAL_VERSION, &rest).await?;
            Ok(response.responses.into_iter().map(|one| (one.error_code, one.error_message)).collect())
        };
        let outcomes = outcomes(&services.cluster, &changes, request.validate_only, forwarded).await;
        let responses = request.resources.iter().zip(outcomes).map(|(one, (code, message))| {
            IncrementalResourceResponse::default()
                .with_resource_type(one.resource_type)
                .with_resource_name(one.resource_name.clone())
                .with_error_code(code)
                .with_error_message(message)
        });
        IncrementalAlterConfigsResponse::default().with_responses(responses.collect())
    }
}

impl Handler for AlterConfigsRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> AlterConfigsResponse {
        let cluster = &context.services.cluster;
        let twice = repeated(request.resources.iter().map(|one| (one.resource_type, &one.resource_name)));
        let changes = request.resources.iter().map(|one| {
            let (kind, name) = (one.resource_type, &one.resource_name);
            check_is_single(twice.contains(&(kind, name)))?;
            let settings = one.configs.iter().map(|config| {
                let value = not_null(&config.name, config.value.as_ref())?;
                Ok((config.name.to_string(), Some(value)))
            });
            let settings = settings.collect::<Result<_, Refusal>>()?;
            for_controller(context, resource(kind, name)?, ConfigChanges::Whole(settings))
        });
        let changes: Vec<Change> = changes.map(|change| change.unwrap_or_else(decided)).collect();
        let forwarded = async {
            let rest = request.clone().with_resources(undecided(&request.resources, &changes));
            let response = forward(context, LEGACY_VERSION, &rest).await?;
            Ok(response.responses.into_iter().map(|one| (one.error_code, one.error_message)).collect())
        };
        let outcomes = outcomes(cluster, &changes, request.validate_only, forwarded).await;
        let responses = request.resources.iter().zip(outcomes).map(|(one, (code, message))| {
            AlterConfigsResourceResponse::default()
                .with_resource_type(one.resource_type)
                .with_resource_name(one.resource_name.clone())
                .with_error_code(code)
                .with_error_message(message)
        });
        AlterConfigsResponse::default().with_responses(responses.collect())
    }
}

fn for_controller<H: Host>(
    context: &RequestContext<H>,
    resource: ConfigResource,
    changes: ConfigChanges,
) -> Result<Change, Refusal> {
    tls_settings::check(context, &resource, &changes)?;
    Ok(Change::ForController(resource, changes))
}

fn check_is_single(is_repeated: bool) -> Result<(), Refusal> {
    if is_repeated { Err(Refusal::InvalidRequest("duplicate resource in the request".into())) } else { Ok(()) }
}

fn not_null(name: &str, value: Option<&StrBytes>) -> Result<String, Refusal> {
    let null = || Refusal::InvalidRequest(format!("config \"{name}\" has a null value; only DELETE takes none"));
    value.map(ToString::to_string).ok_or_else(null)
}

fn operations(configs: &[AlterableConfig]) -> Result<Vec<(String, ConfigOperation)>, Refusal> {
    if let Some(name) = repeated(configs.iter().map(|config| config.name.as_str())).first() {
        return Err(Refusal::InvalidRequest(format!("duplicate config key \"{name}\"")));
    }
    let operation = |config: &AlterableConfig| {
        let value = || not_null(&config.name, config.value.as_ref());
        let operation = match config.config_operation {
            0 => ConfigOperation::Set(value()?),
            1 => ConfigOperation::Delete,
            2 => ConfigOperation::Append(value()?),
            3 => ConfigOperation::Subtract(value()?),
            other => {
                return Err(Refusal::InvalidRequest(format!(
                    "unknown config operation {other}; use 0 (SET), 1 (DELETE), 2 (APPEND) or 3 (SUBTRACT)"
                )));
            }
        };
        Ok((config.name.to_string(), operation))
    };
    configs.iter().map(operation).collect()
}

fn alter_loggers<H: Host>(
    services: &Services<H>,
    node: &str,
    operations: &[(String, ConfigOperation)],
    validate_only: bool,
) -> Result<Change, Refusal> {
    check_is_own(services.config.node_id, node)?;
    let changes = loggers::parse(operations)?;
    if !validate_only {
        services.loggers.apply(&changes, |directives| services.host.set_log_filter(directives));
    }
    Ok(Change::Decided((NO_ERROR, None)))
}

fn decided(refusal: Refusal) -> Change {
    Change::Decided(refused(refusal))
}

fn refused(refusal: Refusal) -> Outcome {
    (controller_code(&refusal), Some(error_message(&refusal.to_string())))
}

/// The resources of a request that are for the controller.
fn undecided<T: Clone>(resources: &[T], changes: &[Change]) -> Vec<T> {
    let paired = resources.iter().zip(changes);
    paired.filter(|(_, change)| matches!(change, Change::ForController(..))).map(|(one, _)| one.clone()).collect()
}

/// The outcome of each change. `forwarded` gets those of the undecided ones if another node is the controller.
async fn outcomes<H: Host>(
    cluster: &Cluster<H>,
    changes: &[Change],
    validate_only: bool,
    forwarded: impl Future<Output = Result<Vec<Outcome>, ApiError>>,
) -> Vec<Outcome> {
    let resources = changes.iter().filter_map(|change| match change {
        Change::Decided(_) => None,
        Change::ForController(resource, changes) => Some((resource.clone(), changes.clone())),
    });
    let command = AlterConfigs { resources: resources.collect(), validate_only };
    let results = if command.resources.is_empty() { Ok(Vec::new()) } else { submit(cluster, command, forwarded).await };
    let (results, failure) = match results {
        Ok(results) => (results, (ErrorCode::UnknownServerError.code(), None)),
        Err(error) => (Vec::new(), (error.code, Some(error_message(&error.message)))),
    };
    let mut results = results.into_iter();
    let outcome = |change: &Change| match change {
        Change::Decided(outcome) => outcome.clone(),
        Change::ForController(..) => results.next().unwrap_or_else(|| failure.clone()),
    };
    changes.iter().map(outcome).collect()
}

async fn submit<H: Host>(
    cluster: &Cluster<H>,
    command: AlterConfigs,
    forwarded: impl Future<Output = Result<Vec<Outcome>, ApiError>>,
) -> Result<Vec<Outcome>, ApiError> {
    match cluster.metadata.submit(Command::AlterConfigs(command)).await {
        Ok(Reply::ConfigsAltered(results)) => {
            let committed = cluster.metadata.images().borrow().end;
            wait_until_applied(cluster, APPLY_WAIT_MAX, |image| committed <= image.end).await;
            Ok(results.into_iter().map(|result| result.map_or_else(refused, |()| (NO_ERROR, None))).collect())
        }
        Ok(_) => Ok(Vec::new()),
        Err(SubmitError::NotController) => forwarded.await,
        Err(error) => Err(ApiError { code: submit_code(&error), message: submit_message(&error) }),
    }
}
