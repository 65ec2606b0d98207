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

use crate::api::discovery::api_versions;
use crate::api::discovery::kafka_levels;
use crate::api::forward::{Undecided, decide};
use crate::api::{Handler, RequestContext};
use crate::cluster::Cluster;

/// The version in which the request is forwarded.
const VERSION: i16 = 1;

const RAISE: i8 = 1;
const LOWER_WITHOUT_LOSS: i8 = 2;
const LOWER_WITH_LOSS: i8 = 3;

impl Handler for UpdateFeaturesRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> UpdateFeaturesResponse {
        let (cluster, version) = (&context.services.cluster, context.version);
        let features: Vec<_> = request.feature_updates.iter().map(|update| update.feature.clone()).collect();
        let updated = update(cluster, in_newer_words(version, request)).await;
        let answer = UpdateFeaturesResponse::default().with_error_message(None);
        match updated {
            Ok(answer) if version <= VERSION => answer,
            // From version 2, the response has no per-feature results.
            Ok(answer) => match answer.results.iter().find(|result| result.error_code != NO_ERROR).cloned() {
                Some(refused) => UpdateFeaturesResponse::default()
                    .with_error_code(refused.error_code)
                    .with_error_message(refused.error_message),
                None => answer.with_results(Vec::new()),
            },
            Err(Undecided { code, message }) if VERSION < version || is_of_the_request(code) => {
                answer.with_error_code(code).with_error_message(Some(error_message(&message)))
            }
            Err(Undecided { code, message }) => answer.with_results(
                features
                    .into_iter()
                    .map(|feature| result(feature, code).with_error_message(Some(error_message(&message))))
                    .collect(),
            ),
        }
    }
}

/// True for an error that is not about the feature: the client should retry, or use another node.
fn is_of_the_request(code: i16) -> bool {
    code != ErrorCode::InvalidUpdateVersion.code()
}

fn result(feature: protocol::messages::StrBytes, code: i16) -> UpdatableFeatureResult {
    UpdatableFeatureResult::default().with_feature(feature).with_error_code(code).with_error_message(None)
}

/// Converts Kafka's level numbers to ours, and the `allow_downgrade` flag of version 0 to an upgrade type.
fn in_newer_words(version: i16, mut request: UpdateFeaturesRequest) -> UpdateFeaturesRequest {
    for update in &mut request.feature_updates {
        update.max_version_level = kafka_levels::understood(update.max_version_level);
    }
    for update in request.feature_updates.iter_mut().filter(|_| version == 0) {
        update.upgrade_type = if update.allow_downgrade { LOWER_WITHOUT_LOSS } else { RAISE };
        update.allow_downgrade = false;
    }
    request
}

async fn update<H: Host>(
    cluster: &Cluster<H>,
    request: UpdateFeaturesRequest,
) -> Result<UpdateFeaturesResponse, Undecided> {
    let [update] = &request.feature_updates[..] else {
        return Err(invalid("one feature is updated at a time, and there is one: metadata.version".into()));
    };
    let (level, change) = asked(update)?;
    let controllers = if cluster.is_active_controller() { what_voters_know(cluster).await? } else { Vec::new() };
    let command =
        Command::UpdateLevel(UpdateLevel { level, change, controllers, validate_only: request.validate_only });
    decide(cluster, VERSION, &request, command, |reply| match reply {
        Reply::LevelUpdated => {
            let updated = result(update.feature.clone(), NO_ERROR);
            Some(UpdateFeaturesResponse::default().with_error_message(None).with_results(vec![updated]))
        }
        _ => None,
    })
    .await
}

fn asked(update: &FeatureUpdateKey) -> Result<(MetadataVersion, LevelChange), Undecided> {
    let refused = |message| Undecided { code: ErrorCode::InvalidUpdateVersion.code(), message };
    if update.feature.as_str() != MetadataVersion::FEATURE {
        return Err(refused(format!("there is no feature {}: the only one is metadata.version", &*update.feature)));
    }
    let level = u16::try_from(update.max_version_level).ok().filter(|level| 0 < *level);
    let level = level.ok_or_else(|| refused("metadata.version has a level, from 1 on".into()))?;
    let change = match update.upgrade_type {
        RAISE => LevelChange::Raise,
        LOWER_WITHOUT_LOSS => LevelChange::LowerWithoutLoss,
        LOWER_WITH_LOSS => LevelChange::LowerWithLoss,
        other => return Err(invalid(format!("there is no upgrade type {other}"))),
    };
    Ok((MetadataVersion(level), change))
}

fn invalid(message: String) -> Undecided {
    Undecided { code: ErrorCode::InvalidRequest.code(), message }
}

/// The metadata versions that each other voter supports. Brokers report theirs when they register, but a dedicated
/// controller must be asked.
async fn what_voters_know<H: Host>(cluster: &Cluster<H>) -> Result<Vec<(BrokerId, MetadataVersions)>, Undecided> {
    let voters = cluster.metadata.voters();
    let others = voters.iter().filter(|voter| voter.id != cluster.config.node_id);
    let asking = others.map(|voter| async move {
        match api_versions::ask(cluster, &voter.endpoint).await {
            Ok(answer) => Ok((voter.id, api_versions::versions_told(&answer))),
            Err(error) => Err(Undecided {
                code: ErrorCode::RequestTimedOut.code(),
                message: format!(
                    "controller {} does not say what metadata it knows ({error}): start it, or have it vote no more",
                    voter.id
                ),
            }),
        }
    });
    futures_util::future::join_all(asking).await.into_iter().collect()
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
    fn only_the_metadata_has_a_level_and_it_is_one_or_more() {
        let read =
            |feature, level, upgrade_type| asked(&update(feature, level, upgrade_type)).map_err(|refused| refused.code);
        assert_eq!(read("metadata.version", 2, 1), Ok((MetadataVersion(2), LevelChange::Raise)));
        assert_eq!(read("metadata.version", 1, 3), Ok((MetadataVersion(1), LevelChange::LowerWithLoss)));
        let (version, request) = (ErrorCode::InvalidUpdateVersion.code(), ErrorCode::InvalidRequest.code());
        assert_eq!(read("group.version", 1, 1), Err(version));
        assert_eq!(read("metadata.version", 0, 2), Err(version));
        assert_eq!(read("metadata.version", -3, 1), Err(version));
        assert_eq!(read("metadata.version", 2, 9), Err(request));
    }

    #[test]
    fn the_oldest_words_for_a_downgrade_mean_one_without_loss() {
        let old = |allows| update("metadata.version", 1, RAISE).with_allow_downgrade(allows);
        let request = UpdateFeaturesRequest::default().with_feature_updates(vec![old(true), old(false)]);
        let types: Vec<_> =
            in_newer_words(0, request).feature_updates.iter().map(|update| update.upgrade_type).collect();
        assert_eq!(types, [LOWER_WITHOUT_LOSS, RAISE]);
    }
}
