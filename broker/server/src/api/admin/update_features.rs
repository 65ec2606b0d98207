//! UpdateFeatures (KIP-584, KIP-778): upgrades or downgrades `metadata.version`.
//!
//! The active controller first asks the other voters which versions they support. Other nodes forward the request.

use host::Host;
use model::{BrokerId, MetadataVersion, MetadataVersions};
use protocol::messages::update_features_request::FeatureUpdateKey;
use protocol::messages::update_features_response::UpdatableFeatureResult;
use protocol::messages::{UpdateFeaturesRequest, UpdateFeaturesResponse, error_message};
use protocol::{ErrorCode, NO_ERROR};
use roles::controller::{Command, LevelChange, Reply, UpdateLevel};

use crate::api::discovery::{api_versions, kafka_levels};
use crate::api::forward::{ApiError, submit_or_forward};
use crate::api::{Handler, RequestContext};
use crate::cluster::Cluster;

/// The version in which the request is forwarded.
const VERSION: i16 = 1;

const UPGRADE: i8 = 1;
const SAFE_DOWNGRADE: i8 = 2;
const UNSAFE_DOWNGRADE: i8 = 3;

impl Handler for UpdateFeaturesRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> UpdateFeaturesResponse {
        let version = context.version;
        let features: Vec<_> = request.feature_updates.iter().map(|update| update.feature.clone()).collect();
        let updated = update(context, normalize_request(version, request)).await;
        let response = UpdateFeaturesResponse::default().with_error_message(None);
        match updated {
            // From version 2, the response has no per-feature results.
            Ok(()) if VERSION < version => response,
            Ok(()) => {
                let result = |feature| UpdatableFeatureResult::default().with_feature(feature).with_error_message(None);
                response.with_results(features.into_iter().map(result).collect())
            }
            Err(ApiError { code, message }) => {
                response.with_error_code(code).with_error_message(Some(error_message(&message)))
            }
        }
    }
}

/// Converts Kafka's level numbers to ours, and the `allow_downgrade` flag of version 0 to an upgrade type.
fn normalize_request(version: i16, mut request: UpdateFeaturesRequest) -> UpdateFeaturesRequest {
    for update in request.feature_updates.iter_mut().filter(|_| version == 0) {
        update.upgrade_type = if update.allow_downgrade { SAFE_DOWNGRADE } else { UPGRADE };
        update.allow_downgrade = false;
    }
    for update in request.feature_updates.iter_mut().filter(|update| *update.feature == *MetadataVersion::FEATURE) {
        update.max_version_level = kafka_levels::normalize(update.max_version_level, update.upgrade_type == UPGRADE);
    }
    request
}

async fn update<H: Host>(context: &RequestContext<H>, mut request: UpdateFeaturesRequest) -> Result<(), ApiError> {
    let cluster = &context.services.cluster;
    let requested = request.feature_updates.iter().filter_map(|update| parse_update(update).ok()).next_back();
    let resulting = requested.map_or(cluster.image().metadata_version(), |(level, _)| level);
    request.feature_updates.retain(|update| !follows_from(resulting, update));
    request.feature_updates.iter().try_for_each(|update| parse_update(update).map(drop))?;
    // Of several updates of one feature the last counts, as in Kafka.
    let Some(update) = request.feature_updates.pop() else { return Ok(()) };
    request.feature_updates = vec![update.clone()];
    let (level, change) = parse_update(&update)?;
    let controllers = if cluster.is_active_controller() { voter_versions(cluster).await? } else { Vec::new() };
    let command =
        Command::UpdateLevel(UpdateLevel { level, change, controllers, validate_only: request.validate_only });
    let to_response = |reply| (reply == Reply::LevelUpdated).then(UpdateFeaturesResponse::default);
    let response = submit_or_forward(context, VERSION, &request, command, to_response).await?;
    // A controller of an earlier release reports the error with the feature.
    let of_features = response.results.into_iter().map(|result| (result.error_code, result.error_message));
    let mut results = std::iter::once((response.error_code, response.error_message)).chain(of_features);
    match results.find(|(code, _)| *code != NO_ERROR) {
        Some((code, message)) => Err(ApiError { code, message: message.unwrap_or_default().to_string() }),
        None => Ok(()),
    }
}

/// True if `update` sets another feature to the level that it has anyway at this `metadata.version`.
fn follows_from(version: MetadataVersion, update: &FeatureUpdateKey) -> bool {
    let feature = api_versions::FEATURES.iter().find(|(name, ..)| *name == update.feature.as_str());
    let level = feature.map(|&(_, level, since)| if since <= version { level } else { 0 });
    level == Some(update.max_version_level) && (UPGRADE..=UNSAFE_DOWNGRADE).contains(&update.upgrade_type)
}

fn parse_update(update: &FeatureUpdateKey) -> Result<(MetadataVersion, LevelChange), ApiError> {
    let refused = |message| ApiError { code: ErrorCode::InvalidUpdateVersion.code(), message };
    if update.feature.as_str() != MetadataVersion::FEATURE {
        return Err(refused(format!(
            "feature {} cannot be updated by itself; its level follows from metadata.version",
            &*update.feature
        )));
    }
    let level = u16::try_from(update.max_version_level).ok().filter(|level| 0 < *level);
    let level = level.ok_or_else(|| refused("metadata.version must be at least 1".into()))?;
    let change = match update.upgrade_type {
        UPGRADE => LevelChange::Raise,
        SAFE_DOWNGRADE => LevelChange::LowerWithoutLoss,
        UNSAFE_DOWNGRADE => LevelChange::LowerWithLoss,
        other => {
            return Err(refused(format!(
                "unknown upgrade type {other}; use 1 (upgrade), 2 (safe downgrade) or 3 (unsafe downgrade)"
            )));
        }
    };
    Ok((MetadataVersion(level), change))
}

/// The metadata versions that each other voter supports. Brokers report theirs when they register, but a dedicated
/// controller must be asked.
async fn voter_versions<H: Host>(cluster: &Cluster<H>) -> Result<Vec<(BrokerId, MetadataVersions)>, ApiError> {
    let voters = cluster.metadata.voters();
    let others = voters.iter().filter(|voter| voter.id != cluster.config.node_id);
    let queries = others.map(|voter| async move {
        match api_versions::query(cluster, &voter.endpoint).await {
            Ok(response) => Ok((voter.id, api_versions::supported_metadata_versions(&response))),
            Err(error) => Err(ApiError {
                code: ErrorCode::RequestTimedOut.code(),
                message: format!(
                    "cannot get the supported metadata versions of controller {} ({error}); start it, or \
                     remove it from the voters",
                    voter.id
                ),
            }),
        }
    });
    futures_util::future::join_all(queries).await.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use protocol::messages::string;

    use super::*;

    fn update(feature: &str, level: i16, upgrade_type: i8) -> FeatureUpdateKey {
        FeatureUpdateKey::default()
            .with_feature(string(feature))
            .with_max_version_level(level)
            .with_upgrade_type(upgrade_type)
    }

    #[test]
    fn only_metadata_version_with_a_positive_level_is_accepted() {
        let read = |feature, level, upgrade_type| {
            parse_update(&update(feature, level, upgrade_type)).map_err(|refused| refused.code)
        };
        assert_eq!(read("metadata.version", 2, 1), Ok((MetadataVersion(2), LevelChange::Raise)));
        assert_eq!(read("metadata.version", 1, 3), Ok((MetadataVersion(1), LevelChange::LowerWithLoss)));
        let version = ErrorCode::InvalidUpdateVersion.code();
        assert_eq!(read("group.version", 1, 1), Err(version));
        assert_eq!(read("metadata.version", 0, 2), Err(version));
        assert_eq!(read("metadata.version", -3, 1), Err(version));
        assert_eq!(read("metadata.version", 2, 9), Err(version));
    }

    #[test]
    fn other_features_follow_metadata_version() {
        let eligible = |level| update("eligible.leader.replicas.version", level, UPGRADE);
        assert_eq!([4, 5].map(|version| follows_from(MetadataVersion(version), &eligible(1))), [false, true]);
        assert_eq!([4, 5].map(|version| follows_from(MetadataVersion(version), &eligible(0))), [true, false]);
    }

    #[test]
    fn allow_downgrade_in_version_0_means_a_safe_downgrade() {
        let old = |allows| update("metadata.version", 1, UPGRADE).with_allow_downgrade(allows);
        let request = UpdateFeaturesRequest::default().with_feature_updates(vec![old(true), old(false)]);
        let types: Vec<_> =
            normalize_request(0, request).feature_updates.iter().map(|update| update.upgrade_type).collect();
        assert_eq!(types, [SAFE_DOWNGRADE, UPGRADE]);
    }
}
