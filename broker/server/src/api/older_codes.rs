//! Error codes for clients that are older than a code.

use protocol::ErrorCode;
use protocol::messages::ApiKey;

/// Codes that came later than the first versions of their APIs: up to which version clients may not know one, and what they are told in its
/// place. Both have a client look for the leader, and try again; of a code that it does not know it would make an error for its user.
const NEWER_CODES: [(ApiKey, i16, ErrorCode, ErrorCode); 4] = [
    (ApiKey::Produce, 3, ErrorCode::KafkaStorageError, ErrorCode::NotLeaderOrFollower),
    (ApiKey::Fetch, 5, ErrorCode::KafkaStorageError, ErrorCode::NotLeaderOrFollower),
    (ApiKey::ListOffsets, 4, ErrorCode::OffsetNotAvailable, ErrorCode::LeaderNotAvailable),
    (ApiKey::DeleteRecords, 1, ErrorCode::OffsetNotAvailable, ErrorCode::LeaderNotAvailable),
];

/// `code` in words that clients know which ask in this version.
pub(crate) fn known_to(api: ApiKey, version: i16, code: i16) -> i16 {
    let is_newer = |&&(of, last, newer, _): &&(ApiKey, i16, ErrorCode, ErrorCode)| {
        of == api && version <= last && newer.code() == code
    };
    NEWER_CODES.iter().find(is_newer).map_or(code, |(.., older)| older.code())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_are_told_no_code_that_is_younger_than_they_are() {
        let told = |version, code: ErrorCode| known_to(ApiKey::ListOffsets, version, code.code());
        assert_eq!(told(4, ErrorCode::OffsetNotAvailable), ErrorCode::LeaderNotAvailable.code());
        assert_eq!(told(5, ErrorCode::OffsetNotAvailable), ErrorCode::OffsetNotAvailable.code());
        assert_eq!(told(1, ErrorCode::NotLeaderOrFollower), ErrorCode::NotLeaderOrFollower.code());
    }
}
