//! The values of the broker's keys that its released configuration types have no field for.

use crate::group::streams::StreamsSettings;

/// `config::added` has the keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct AddedSettings {
    pub streams: StreamsSettings,
}
