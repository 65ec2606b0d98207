//! The cluster's `metadata.version`, and the levels that its brokers support (KIP-584, KIP-778).

use std::collections::BTreeMap;

use host::Host;
use model::{BrokerId, Endpoint, MetadataVersion, MetadataVersions};
use protocol::messages::update_features_request::FeatureUpdateKey;
use protocol::messages::{ApiVersionsRequest, ApiVersionsResponse, UpdateFeaturesRequest, string};
use protocol::{ErrorCode, NO_ERROR};

use crate::{Admin, CallError, Channel, ClientConfig, ClientError};

/// The levels that the brokers report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FeaturesInfo {
    /// The cluster's level, according to the broker with the newest metadata.
    pub finalized: MetadataVersion,
    /// The levels that each live broker supports, or `None` if it did not respond.
    pub brokers: BTreeMap<BrokerId, Option<MetadataVersions>>,
}

/// How the level is to change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LevelUpdate {
    /// Raises the level.
    Upgrade,
    /// Only if nothing is lost.
    Downgrade,
    /// Drops metadata that the lower level cannot represent.
    UnsafeDowngrade,
}

impl LevelUpdate {
    fn on_the_wire(self) -> i8 {
        match self {
            LevelUpdate::Upgrade => 1,
            LevelUpdate::Downgrade => 2,
            LevelUpdate::UnsafeDowngrade => 3,
        }
    }
}

/// Requests a broker's supported API versions and features.
pub(crate) async fn api_versions<H: Host>(
    channel: &mut Channel<H>,
    endpoint: &Endpoint,
    config: &ClientConfig,
) -> Result<ApiVersionsResponse, CallError> {
    let request = ApiVersionsRequest::default()
        .with_client_software_name(string(env!("CARGO_PKG_NAME")))
        .with_client_software_version(string(env!("CARGO_PKG_VERSION")));
    let unsent = |error: CallError| match error {
        CallError::Authentication(why) => CallError::Authentication(format!("{endpoint}: {why}")),
        other => CallError::Connect(format!("{endpoint}: {other}")),
    };
    let answer = channel.call(3, &request, config.connect_timeout).await.map_err(unsent)?;
    // An UNSUPPORTED_VERSION response still lists version ranges.
    if answer.error_code != NO_ERROR && answer.error_code != ErrorCode::UnsupportedVersion.code() {
        return Err(CallError::Connect(format!(
            "{endpoint} rejected ApiVersions with error code {}",
            answer.error_code
        )));
    }
    Ok(answer)
}

impl<H: Host> Admin<H> {
    /// The cluster's metadata level, and the levels that each live broker supports.
    ///
    /// # Errors
    /// After the operation timeout.
    pub async fn describe_features(&self) -> Result<FeaturesInfo, ClientError> {
        let brokers = self.describe_cluster().await?.brokers;
        let mut info = FeaturesInfo { finalized: MetadataVersion::OLDEST, brokers: BTreeMap::new() };
        let mut newest = -1;
        for (broker, endpoint) in brokers {
            let versions = match self.features_of(&endpoint).await {
                Ok(answer) => {
                    if let Some(level) = finalized(&answer)
                        && newest < answer.finalized_features_epoch
                    {
                        (newest, info.finalized) = (answer.finalized_features_epoch, level);
                    }
                    Some(known(&answer))
                }
                Err(_gone) => None,
            };
            info.brokers.insert(broker, versions);
        }
        Ok(info)
    }

    async fn features_of(&self, endpoint: &Endpoint) -> Result<ApiVersionsResponse, CallError> {
        let (host, config) = (self.cluster.host(), self.cluster.config());
        let mut channel = Channel::open(host, endpoint, config).await?;
        api_versions(&mut channel, endpoint, config).await
    }

    /// Changes the metadata level and waits for the commit, or only checks the change if `validate_only`. An upgrade to
    /// the current level succeeds.
    ///
    /// # Errors
    /// `Refused` with the reason; others after the operation timeout: it may have been done.
    pub async fn update_level(
        &self,
        level: MetadataVersion,
        update: LevelUpdate,
        validate_only: bool,
    ) -> Result<(), ClientError> {
        let feature = FeatureUpdateKey::default()
            .with_feature(string(MetadataVersion::FEATURE))
            .with_max_version_level(i16::try_from(level.0).unwrap_or(i16::MAX))
            .with_upgrade_type(update.on_the_wire());
        let request = UpdateFeaturesRequest::default()
            .with_timeout_ms(self.cluster.config().request_timeout.as_millis() as i32)
            .with_feature_updates(vec![feature])
            .with_validate_only(validate_only);
        let attempt = || async {
            let answer = self.cluster.ask_any(|_version| request.clone()).await?;
            let of_feature = answer.results.into_iter().next();
            let (code, message) = match of_feature {
                Some(result) if answer.error_code == NO_ERROR => (result.error_code, result.error_message),
                _ => (answer.error_code, answer.error_message),
            };
            ClientError::from_code(code, message.as_deref()).map_or(Ok(()), Err)
        };
        self.cluster.retry(attempt).await
    }
}

fn is_metadata(name: &str) -> bool {
    name == MetadataVersion::FEATURE
}

fn level(number: i16) -> Option<MetadataVersion> {
    u16::try_from(number).ok().map(MetadataVersion)
}

/// The cluster's level, if the node knows it.
pub(crate) fn finalized(answer: &ApiVersionsResponse) -> Option<MetadataVersion> {
    let feature = answer.finalized_features.iter().find(|feature| is_metadata(&feature.name))?;
    level(feature.max_version_level)
}

/// The levels that a broker supports. One that reports no features predates them.
pub(crate) fn known(answer: &ApiVersionsResponse) -> MetadataVersions {
    let supported = answer.supported_features.iter().find(|feature| is_metadata(&feature.name));
    supported
        .and_then(|supported| {
            Some(MetadataVersions { oldest: level(supported.min_version)?, newest: level(supported.max_version)? })
        })
        .unwrap_or_default()
}
