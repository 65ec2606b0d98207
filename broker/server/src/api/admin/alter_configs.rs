//! IncrementalAlterConfigs and AlterConfigs: dynamic changes to the configuration of topics and brokers.

use host::Host;
use protocol::messages::alter_configs_response::AlterConfigsResourceResponse;
use protocol::messages::incremental_alter_configs_request::AlterableConfig;
use protocol::messages::incremental_alter_configs_response::AlterConfigsResourceResponse as IncrementalResourceResponse;
use protocol::messages::{
    AlterConfigsRequest, AlterConfigsResponse, IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
    StrBytes, error_message,
};
use protocol::{ErrorCode, NO_ERROR};
use roles::controller::{AlterConfigs, Command, ConfigChanges, ConfigOperation, ConfigResource, Refusal, Reply};

use super::config_resource::resource;
use crate::api::forward::submit_or_forward;
use crate::api::{Handler, RequestContext};
use crate::cluster::errors::controller_code;

/// The versions in which requests are forwarded.
const INCREMENTAL_VERSION: i16 = 1;
const LEGACY_VERSION: i16 = 2;

/// One resource of a request: its type and name, and its changes or the reason why they are invalid.
struct ResourceChange {
    kind: i8,
    name: StrBytes,
    change: Result<(ConfigResource, ConfigChanges), (i16, String)>,
}

/// The result for one resource: type, name, error code, error message.
type Outcome = (i8, StrBytes, i16, Option<StrBytes>);

impl Handler for IncrementalAlterConfigsRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> IncrementalAlterConfigsResponse {
        let cluster = &context.services.cluster;
        let requested = request.resources.iter().map(|requested| ResourceChange {
            kind: requested.resource_type,
            name: requested.resource_name.clone(),
            change: resource(requested.resource_type, &requested.resource_name)
                .and_then(|resource| Ok((resource, ConfigChanges::Single(operations(&requested.configs)?)))),
        });
        let requested: Vec<ResourceChange> = requested.collect();
        let command = command(&requested, request.validate_only);
        let result = submit_or_forward(cluster, INCREMENTAL_VERSION, &request, command, |reply| {
            Some(incremental_response(outcomes(&requested, reply)?))
        })
        .await;
        match result {
            Ok(response) => response,
            Err(error) => incremental_response(refuse_all(&requested, error.code, &error.message)),
        }
    }
}

impl Handler for AlterConfigsRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> AlterConfigsResponse {
        let cluster = &context.services.cluster;
        let requested = request.resources.iter().map(|requested| {
            let configs = requested.configs.iter();
            let settings =
                configs.map(|config| (config.name.to_string(), config.value.as_ref().map(ToString::to_string)));
            ResourceChange {
                kind: requested.resource_type,
                name: requested.resource_name.clone(),
                change: resource(requested.resource_type, &requested.resource_name)
                    .map(|resource| (resource, ConfigChanges::Whole(settings.collect()))),
            }
        });
        let requested: Vec<ResourceChange> = requested.collect();
        let command = command(&requested, request.validate_only);
        let result = submit_or_forward(cluster, LEGACY_VERSION, &request, command, |reply| {
            Some(legacy_response(outcomes(&requested, reply)?))
        })
        .await;
        match result {
            Ok(response) => response,
            Err(error) => legacy_response(refuse_all(&requested, error.code, &error.message)),
        }
    }
}

fn operations(configs: &[AlterableConfig]) -> Result<Vec<(String, ConfigOperation)>, (i16, String)> {
    let operation = |config: &AlterableConfig| {
        let value = || {
            let value = config.value.as_ref().map(ToString::to_string);
            value.ok_or_else(|| {
                (
                    ErrorCode::InvalidRequest.code(),
                    format!("config \"{}\" has a null value; only DELETE takes none", config.name),
                )
            })
        };
        let operation = match config.config_operation {
            0 => ConfigOperation::Set(value()?),
            1 => ConfigOperation::Delete,
            2 => ConfigOperation::Append(value()?),
            3 => ConfigOperation::Subtract(value()?),
            other => {
                let message =
                    format!("unknown config operation {other}; use 0 (SET), 1 (DELETE), 2 (APPEND) or 3 (SUBTRACT)");
                return Err((ErrorCode::InvalidRequest.code(), message));
            }
        };
        Ok((config.name.to_string(), operation))
    };
    configs.iter().map(operation).collect()
}

/// The controller command for the resources that are valid.
fn command(requested: &[ResourceChange], validate_only: bool) -> Command {
    let resources = requested.iter().filter_map(|requested| requested.change.as_ref().ok().cloned()).collect();
    Command::AlterConfigs(AlterConfigs { resources, validate_only })
}

fn outcomes(requested: &[ResourceChange], reply: Reply) -> Option<Vec<Outcome>> {
    let Reply::ConfigsAltered(results) = reply else { return None };
    let mut results = results.into_iter();
    let outcome = |requested: &ResourceChange| {
        let (code, message) = match &requested.change {
            Ok(_) => results.next()?.map_or_else(refused, |()| (NO_ERROR, None)),
            Err((code, message)) => (*code, Some(error_message(message))),
        };
        Some((requested.kind, requested.name.clone(), code, message))
    };
    requested.iter().map(outcome).collect()
}

fn refused(refusal: Refusal) -> (i16, Option<StrBytes>) {
    (controller_code(&refusal), Some(error_message(&refusal.to_string())))
}

fn refuse_all(requested: &[ResourceChange], code: i16, message: &str) -> Vec<Outcome> {
    requested
        .iter()
        .map(|requested| (requested.kind, requested.name.clone(), code, Some(error_message(message))))
        .collect()
}

fn incremental_response(outcomes: Vec<Outcome>) -> IncrementalAlterConfigsResponse {
    let response = |(kind, name, code, message): Outcome| {
        IncrementalResourceResponse::default()
            .with_resource_type(kind)
            .with_resource_name(name)
            .with_error_code(code)
            .with_error_message(message)
    };
    IncrementalAlterConfigsResponse::default().with_responses(outcomes.into_iter().map(response).collect())
}

fn legacy_response(outcomes: Vec<Outcome>) -> AlterConfigsResponse {
    let response = |(kind, name, code, message): Outcome| {
        AlterConfigsResourceResponse::default()
            .with_resource_type(kind)
            .with_resource_name(name)
            .with_error_code(code)
            .with_error_message(message)
    };
    AlterConfigsResponse::default().with_responses(outcomes.into_iter().map(response).collect())
}
