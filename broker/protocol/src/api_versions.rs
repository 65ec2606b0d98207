//! The response to ApiVersions.

use model::MetadataVersion;

use crate::apis::{APIS, Key, Listeners};
use crate::errors::{ErrorCode, NO_ERROR};
use crate::messages::{ApiKey, ApiVersionsResponse, api_versions_response::ApiVersion};
use crate::request::Header;
use crate::response::Response;

/// The versions of a release with `metadata.version` up to `newest`. The response lists no features.
pub fn api_versions_response(newest: MetadataVersion) -> ApiVersionsResponse {
    response(newest, NO_ERROR)
}

/// The response to an ApiVersions request of a version that is too new: UNSUPPORTED_VERSION, encoded as version 0, from
/// which the client learns which version to send (KIP-511).
pub fn refuse_api_versions(newest: MetadataVersion, header: &Header) -> (Header, Response) {
    let header = Header { version: 0, ..header.clone() };
    let mut refusal = response(newest, ErrorCode::UnsupportedVersion.code());
    refusal.api_keys.retain(|entry| entry.api_key == ApiKey::ApiVersions as i16);
    (header, Response::ApiVersions(refusal))
}

fn response(newest: MetadataVersion, error_code: i16) -> ApiVersionsResponse {
    let advertised = APIS.iter().filter(|api| api.listeners != Listeners::Controller).filter_map(|api| {
        // librdkafka disables compression unless Produce is advertised from version 0 (KAFKA-18659).
        let min = if api.key == Key::Produce { 0 } else { api.min };
        let max = api.newest(newest)?;
        Some(ApiVersion::default().with_api_key(api.key as i16).with_min_version(min).with_max_version(max))
    });
    ApiVersionsResponse::default().with_error_code(error_code).with_api_keys(advertised.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn produce_is_advertised_from_version_0_and_internal_apis_are_hidden() {
        let response = api_versions_response(MetadataVersion::NEWEST);
        let find = |key: ApiKey| response.api_keys.iter().find(|entry| entry.api_key == key as i16);
        assert_eq!(find(ApiKey::Produce).map(|entry| (entry.min_version, entry.max_version)), Some((0, 13)));
        assert_eq!(find(ApiKey::Vote), None);
        assert_eq!(find(ApiKey::AlterPartition), None);
    }

    #[test]
    fn an_older_level_does_not_advertise_newer_apis() {
        let response = api_versions_response(MetadataVersion(1));
        let newest = |key: ApiKey| {
            response.api_keys.iter().find(|entry| entry.api_key == key as i16).map(|entry| entry.max_version)
        };
        assert_eq!((newest(ApiKey::Fetch), newest(ApiKey::AddRaftVoter)), (Some(16), None));
        assert_eq!(newest(ApiKey::Metadata), Some(13));
    }
}
