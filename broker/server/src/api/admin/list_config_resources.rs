//! ListConfigResources: the resources that have a configuration (KIP-1142).
//!
//! Version 0 lists only client metrics subscriptions, and there are none.

use host::Host;
use protocol::ErrorCode;
use protocol::messages::list_config_resources_response::ConfigResource;
use protocol::messages::{ListConfigResourcesRequest, ListConfigResourcesResponse, string};

use super::config_resource::{BROKER, TOPIC};
use crate::api::{Handler, RequestContext};

const CLIENT_METRICS: i8 = 16;

impl Handler for ListConfigResourcesRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> ListConfigResourcesResponse {
        let (cluster, version) = (&context.services.cluster, context.version);
        let image = cluster.image();
        let response = ListConfigResourcesResponse::default();
        let types: &[i8] = match (version, request.resource_types.as_slice()) {
            (0, _) => &[CLIENT_METRICS],
            (_, []) => &[TOPIC, BROKER],
            (_, requested) => requested,
        };
        if types.iter().any(|kind| ![TOPIC, BROKER, CLIENT_METRICS].contains(kind)) {
            return response.with_error_code(ErrorCode::UnsupportedVersion.code());
        }
        let named = |kind: i8, name: &str| {
            let resource = ConfigResource::default().with_resource_name(string(name));
            // Version 0 has no types.
            if version == 0 { resource } else { resource.with_resource_type(kind) }
        };
        let topics = image.topic_ids.keys().map(|name| named(TOPIC, name)).filter(|_| types.contains(&TOPIC));
        let brokers = image.brokers.keys().map(|id| named(BROKER, &id.to_string())).filter(|_| types.contains(&BROKER));
        response.with_config_resources(topics.chain(brokers).collect())
    }
}
