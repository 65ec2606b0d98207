//! Replaces error codes that the client's API version does not know.

use protocol::ErrorCode;
use protocol::messages::ApiKey;

/// Codes that are newer than their API: the API, the last version without the code, the code, and its replacement. Both
/// make a client refresh its metadata and retry, whereas an unknown code would be an error for the application.
const NEWER_CODES: [(ApiKey, i16, ErrorCode, ErrorCode); 4] = [
    (ApiKey::Produce, 3, ErrorCode::KafkaStorageError, ErrorCode::NotLeaderOrFollower),
    (ApiKey::Fetch, 5, ErrorCode::KafkaStorageError, ErrorCode::NotLeaderOrFollower),
    (ApiKey::ListOffsets, 4, ErrorCode::OffsetNotAvailable, ErrorCode::LeaderNotAvailable),
    (ApiKey::DeleteRecords, 1, ErrorCode::OffsetNotAvailable, ErrorCode::LeaderNotAvailable),
];

/// `code`, or its replacement if clients of this version may not know it.
pub(super) fn code_for_version(api: ApiKey, version: i16, code: i16) -> i16 {
    let is_newer = |&&(of, last, newer, _): &&(ApiKey, i16, ErrorCode, ErrorCode)| {
        of == api && version <= last && newer.code() == code
    };
    NEWER_CODES.iter().find(is_newer).map_or(code, |(.., older)| older.code())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_gets_no_code_that_is_newer_than_its_version() {
        let sent = |version, code: ErrorCode| code_for_version(ApiKey::ListOffsets, version, code.code());
        assert_eq!(sent(4, ErrorCode::OffsetNotAvailable), ErrorCode::LeaderNotAvailable.code());
        assert_eq!(sent(5, ErrorCode::OffsetNotAvailable), ErrorCode::OffsetNotAvailable.code());
        assert_eq!(sent(1, ErrorCode::NotLeaderOrFollower), ErrorCode::NotLeaderOrFollower.code());
    }
}
