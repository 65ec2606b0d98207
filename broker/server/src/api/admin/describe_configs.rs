//! DescribeConfigs: the effective configuration of a resource, with its sources (KIP-133, KIP-226, KIP-569).

use host::Host;
use protocol::NO_ERROR;
use protocol::messages::describe_configs_request::DescribeConfigsResource;
use protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult, DescribeConfigsSynonym,
};
use protocol::messages::{DescribeConfigsRequest, DescribeConfigsResponse, error_message, string};
use roles::controller::{ConfigResource, Refusal, check_topic_name};

use super::config_entries::{Describer, Entry};
use super::config_resource::{BROKER_LOGGER, TYPES, check_is_own, resource, unsupported};
use crate::api::{Handler, RequestContext, Services};
use crate::cluster::errors::controller_code;

impl Handler for DescribeConfigsRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> DescribeConfigsResponse {
        let services = &context.services;
        let image = services.cluster.image();
        let describer = Describer { config: &services.config, image: &image };
        // One unknown type fails the whole request, as in Kafka.
        let unknown = request.resources.iter().map(|one| one.resource_type).find(|kind| !TYPES.contains(kind));
        let results = request.resources.iter().map(|resource| {
            let result = DescribeConfigsResult::default()
                .with_resource_type(resource.resource_type)
                .with_resource_name(resource.resource_name.clone());
            let keys = resource.configuration_keys.as_deref().unwrap_or_default();
            let is_requested = |entry: &Entry| keys.is_empty() || keys.iter().any(|key| key.as_str() == entry.name);
            match unknown.map_or_else(|| entries(services, &describer, resource), |kind| Err(unsupported(kind))) {
                Ok(entries) => {
                    let configs = entries.into_iter().filter(is_requested).map(|entry| described(&request, entry));
                    result.with_error_code(NO_ERROR).with_configs(configs.collect())
                }
                Err(refusal) => result
                    .with_error_code(controller_code(&refusal))
                    .with_error_message(Some(error_message(&refusal.to_string()))),
            }
        });
        DescribeConfigsResponse::default().with_results(results.collect())
    }
}

fn entries<H: Host>(
    services: &Services<H>,
    describer: &Describer<'_>,
    requested: &DescribeConfigsResource,
) -> Result<Vec<Entry>, Refusal> {
    let (own, name) = (services.config.node_id, requested.resource_name.as_str());
    if requested.resource_type == BROKER_LOGGER {
        check_is_own(own, name)?;
        return Ok(services.loggers.levels(services.config.log_level).into_iter().map(Entry::logger).collect());
    }
    match resource(requested.resource_type, name)? {
        ConfigResource::Topic(_) => {
            check_topic_name(name)?;
            let topic = describer.image.topic_by_name(name).ok_or(Refusal::UnknownTopicOrPartition)?;
            Ok(describer.topic(topic))
        }
        ConfigResource::Broker(None) => Ok(describer.cluster()),
        ConfigResource::Broker(Some(_)) => check_is_own(own, name).map(|()| describer.broker()),
        ConfigResource::Group(_) | ConfigResource::ClientMetrics(_) if name.is_empty() => {
            Err(Refusal::InvalidRequest("the name of the resource is empty".into()))
        }
        ConfigResource::Group(_) => Ok(describer.group(name)),
        ConfigResource::ClientMetrics(_) => Ok(describer.client_metrics(name)),
    }
}

fn described(request: &DescribeConfigsRequest, entry: Entry) -> DescribeConfigsResourceResult {
    let synonyms = entry.synonyms.iter().filter(|_| request.include_synonyms).map(|synonym| {
        DescribeConfigsSynonym::default()
            .with_name(string(synonym.name))
            .with_value(Some(string(&synonym.value)))
            .with_source(synonym.source)
    });
    DescribeConfigsResourceResult::default()
        .with_name(string(&entry.name))
        .with_is_sensitive(entry.is_sensitive)
        .with_value(entry.value.as_deref().map(string))
        .with_config_source(entry.source)
        .with_config_type(entry.kind)
        .with_read_only(entry.is_read_only)
        .with_documentation(request.include_documentation.then(|| string(entry.means)))
        .with_synonyms(synonyms.collect())
}
