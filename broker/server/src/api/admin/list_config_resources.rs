//! ListConfigResources: the resources that have a configuration (KIP-1142). Version 0 lists only client metrics
//! subscriptions.

use host::Host;
use protocol::ErrorCode;
use protocol::messages::list_config_resources_response::ConfigResource;
use protocol::messages::{ListConfigResourcesRequest, ListConfigResourcesResponse, string};
use roles::controller::{CLIENT_METRICS_SETTINGS, GROUP_SETTINGS, Image};

use super::config_resource::{BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP, TOPIC, TYPES};
use crate::api::{Handler, RequestContext};

impl Handler for ListConfigResourcesRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> ListConfigResourcesResponse {
        let (image, version) = (context.services.cluster.image(), context.version);
        let response = ListConfigResourcesResponse::default();
        let types: &[i8] = match (version, request.resource_types.as_slice()) {
            (0, _) => &[CLIENT_METRICS],
            (_, []) => &TYPES,
            (_, requested) => requested,
        };
        if types.iter().any(|kind| !TYPES.contains(kind)) {
            return response.with_error_code(ErrorCode::UnsupportedVersion.code());
        }
        let resources = TYPES.into_iter().rev().filter(|kind| types.contains(kind)).flat_map(|kind| {
            names(&image, kind).into_iter().map(move |name| {
                let resource = ConfigResource::default().with_resource_name(string(&name));
                // Version 0 has no types.
                if version == 0 { resource } else { resource.with_resource_type(kind) }
            })
        });
        response.with_config_resources(resources.collect())
    }
}

fn names(image: &Image, kind: i8) -> Vec<String> {
    match kind {
        TOPIC => image.topic_ids.keys().cloned().collect(),
        BROKER | BROKER_LOGGER => image.brokers.keys().map(ToString::to_string).collect(),
        GROUP => GROUP_SETTINGS.names(image).into_iter().map(Into::into).collect(),
        CLIENT_METRICS => CLIENT_METRICS_SETTINGS.names(image).into_iter().map(Into::into).collect(),
        _ => Vec::new(),
    }
}
