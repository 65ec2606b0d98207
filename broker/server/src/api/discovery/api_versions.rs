//! ApiVersions: the supported API versions, and the supported and finalized features (KIP-584).

use client::CallError;
use host::Host;
use model::{Endpoint, MetadataVersion, MetadataVersions};
use protocol::messages::api_versions_response::{FinalizedFeatureKey, SupportedFeatureKey};
use protocol::messages::{ApiVersionsRequest, ApiVersionsResponse, string};
use protocol::wire::api;
use protocol::{ErrorCode, api_versions_response};

use super::kafka_levels;
use crate::api::{Handler, RequestContext};
use crate::cluster::Cluster;
use crate::cluster::dialer::Purpose;

/// First version with the client's software name in the request and features in the response.
const FEATURES_VERSION: i16 = 3;

/// First version in which a supported feature can start at level 0. Clients before Kafka 3.9 fail on such a range.
const LEVEL_ZERO_VERSION: i16 = 4;

/// Kafka's other features, which are at their highest level from a `metadata.version` on, and at 0 before it.
pub(crate) const FEATURES: [(&str, i16, MetadataVersion); 6] = [
    ("eligible.leader.replicas.version", 1, MetadataVersion::ELIGIBLE_REPLICAS),
    ("group.version", 1, MetadataVersion::OLDEST),
    ("kraft.version", 1, MetadataVersion::VOTERS),
    ("share.version", 1, MetadataVersion::OLDEST),
    ("streams.version", 1, MetadataVersion::OLDEST),
    ("transaction.version", 2, MetadataVersion::OLDEST),
];

fn features_at(version: MetadataVersion) -> impl Iterator<Item = (&'static str, i16)> {
    FEATURES.into_iter().filter(move |(_, _, since)| *since <= version).map(|(name, level, _)| (name, level))
}

impl Handler for ApiVersionsRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> ApiVersionsResponse {
        let (cluster, version) = (&context.services.cluster, context.version);
        let newest = cluster.config.metadata_version_max;
        let mut served = api_versions_response(newest);
        served
            .api_keys
            .retain(|entry| api(entry.api_key).is_some_and(|api| context.session.listener.serves(api.listeners)));
        if version < FEATURES_VERSION {
            return served;
        }
        // KIP-511: the software name and version must be usable as metric tags.
        if !(is_valid_software_field(&request.client_software_name)
            && is_valid_software_field(&request.client_software_version))
        {
            return ApiVersionsResponse::default().with_error_code(ErrorCode::InvalidRequest.code());
        }
        match protocol::kafka_4_4::expected_node(&request) {
            (None, None) => {}
            (Some(id), Some(node)) if id == cluster.id.0.as_bytes() && node == cluster.config.node_id.0 => {}
            (Some(_), Some(_)) => {
                return ApiVersionsResponse::default().with_error_code(ErrorCode::RebootstrapRequired.code());
            }
            (Some(_), None) | (None, Some(_)) => {
                return ApiVersionsResponse::default().with_error_code(ErrorCode::InvalidRequest.code());
            }
        }
        let reported = |level| kafka_levels::level_for_client(&request.client_software_name, on_the_wire(level));
        let known = MetadataVersions::up_to(newest);
        let others = features_at(newest).filter(|_| LEVEL_ZERO_VERSION <= version);
        let supported = [(MetadataVersion::FEATURE, reported(known.oldest), reported(known.newest))]
            .into_iter()
            .chain(others.map(|(name, level)| (name, 0, level)))
            .map(|(name, min, max)| {
                SupportedFeatureKey::default().with_name(string(name)).with_min_version(min).with_max_version(max)
            });
        let response = served.with_supported_features(supported.collect());
        let image = cluster.image();
        if image.end.0 == 0 {
            // This node has no metadata yet, so it does not know the finalized features.
            return response;
        }
        let current = image.metadata_version();
        let levels = [(MetadataVersion::FEATURE, reported(current))].into_iter().chain(features_at(current));
        let finalized = levels.map(|(name, level)| {
            let feature = FinalizedFeatureKey::default().with_name(string(name));
            feature.with_min_version_level(level).with_max_version_level(level)
        });
        response.with_finalized_features_epoch(image.end.0).with_finalized_features(finalized.collect())
    }
}

/// The metadata versions that a node supports, according to its response.
pub(crate) fn supported_metadata_versions(response: &ApiVersionsResponse) -> MetadataVersions {
    let feature = response.supported_features.iter().find(|feature| feature.name.as_str() == MetadataVersion::FEATURE);
    feature.and_then(|feature| versions(feature.min_version, feature.max_version)).unwrap_or_default()
}

/// Sends ApiVersions to the node at `endpoint`.
pub(crate) async fn query<H: Host>(
    cluster: &Cluster<H>,
    endpoint: &Endpoint,
) -> Result<ApiVersionsResponse, CallError> {
    let wait_max = cluster.config.request_timeout;
    let request = ApiVersionsRequest::default()
        .with_client_software_name(string("broker"))
        .with_client_software_version(string(env!("CARGO_PKG_VERSION")));
    let mut channel = cluster.dialer.connect(Purpose::Controller, endpoint, wait_max).await?;
    channel.call(FEATURES_VERSION, &request, wait_max).await
}

/// Decodes a range of levels; `None` if either end is negative.
pub(crate) fn versions(min: i16, max: i16) -> Option<MetadataVersions> {
    let level = |level: i16| u16::try_from(level).ok().map(MetadataVersion);
    Some(MetadataVersions { oldest: level(min)?, newest: level(max)? })
}

/// Encodes a level for the protocol.
pub(crate) fn on_the_wire(level: MetadataVersion) -> i16 {
    i16::try_from(level.0).unwrap_or(i16::MAX)
}

fn is_valid_software_field(text: &str) -> bool {
    let alphanumeric = |c: char| c.is_ascii_alphanumeric();
    text.starts_with(alphanumeric)
        && text.ends_with(alphanumeric)
        && text.chars().all(|c| alphanumeric(c) || c == '-' || c == '.')
}
