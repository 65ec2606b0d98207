//! `broker-epoch-checkpoint`: the last registration under which a log directory was used. The controller compares it
//! with the metadata to detect a directory that was rolled back (`roles/controller/rollback`).
//!
//! The file has the epoch as a big-endian 64-bit integer after a CRC-32C. BrokerRegistration and BrokerHeartbeat
//! requests carry the epochs in a tagged field, 24 bytes for each directory: its id, then its epoch. Controllers of
//! earlier releases ignore that field.

use std::collections::BTreeMap;

use bytes::{BufMut, Bytes};
use host::Disk;
use model::{BrokerEpoch, DirectoryId};
use roles::controller::DirectoryEpochs;
use storage::StorageError;
use storage::checkpoint::{read_file, replace_file, seal, unseal};

use super::log_directories::LogDirectories;

const FILE: &str = "broker-epoch-checkpoint";

/// Far above the tags that Kafka assigns, which count from zero.
const TAG: i32 = 10_000;

/// The epoch of a directory without the file: lower than that of any registration.
const NEVER_USED: BrokerEpoch = BrokerEpoch(-1);

/// The epochs of the usable log directories. One whose file is damaged is skipped: damage is no evidence of a rollback.
pub(crate) fn read(disk: &impl Disk, directories: &LogDirectories) -> DirectoryEpochs {
    let epochs = files(directories).filter_map(|(number, id, path)| {
        let epoch = read_one(disk, directories.path(number));
        if epoch.is_none() {
            tracing::warn!(
                path,
                "cannot read the broker epoch checkpoint; this start cannot detect a rollback of the log directory"
            );
        }
        Some((id, epoch?))
    });
    epochs.collect()
}

/// None if the file is damaged.
pub(crate) fn read_one(disk: &impl Disk, directory: &str) -> Option<BrokerEpoch> {
    let Some(bytes) = read_file(disk, &format!("{directory}/{FILE}")).ok()? else { return Some(NEVER_USED) };
    unseal(&bytes)?.try_into().ok().map(epoch_from)
}

/// Writes `epoch` to every usable log directory and updates `epochs`. An unwritable directory keeps its older entry.
pub(crate) async fn write(
    disk: &impl Disk,
    directories: &LogDirectories,
    epoch: BrokerEpoch,
    epochs: &mut DirectoryEpochs,
    fail_directory: impl Fn(usize, &str),
) {
    let bytes = seal(&epoch.0.to_be_bytes());
    for (number, id, path) in files(directories).collect::<Vec<_>>() {
        match replace_file(disk, &path, &bytes).await {
            Ok(()) => {
                epochs.retain(|(other, _)| *other != id);
                epochs.push((id, epoch));
            }
            Err(error) if StorageError::of(&path, &error).is_final() => {
                fail_directory(number, &StorageError::of(&path, &error).to_string());
            }
            Err(error) => {
                tracing::warn!(
                    path,
                    %error,
                    "cannot write the broker epoch checkpoint; a rollback to before this start will not be detected"
                );
            }
        }
    }
}

fn files(directories: &LogDirectories) -> impl Iterator<Item = (usize, DirectoryId, String)> {
    let online = directories.online().into_iter();
    online.filter_map(|number| Some((number, directories.id(number)?, format!("{}/{FILE}", directories.path(number)))))
}

fn epoch_from(bytes: [u8; 8]) -> BrokerEpoch {
    BrokerEpoch(i64::from_be_bytes(bytes))
}

/// The tagged fields of a request that reports `epochs`.
pub(crate) fn to_tagged_fields(epochs: &DirectoryEpochs) -> BTreeMap<i32, Bytes> {
    let mut bytes = Vec::new();
    for (directory, epoch) in epochs {
        bytes.put_u128(directory.0);
        bytes.put_i64(epoch.0);
    }
    BTreeMap::from([(TAG, bytes.into())])
}

/// The epochs that a request reports: none if it is from an earlier release.
pub(crate) fn from_tagged_fields(fields: &BTreeMap<i32, Bytes>) -> DirectoryEpochs {
    let entries = fields.get(&TAG).into_iter().flat_map(|bytes| bytes.chunks_exact(24));
    let epochs = entries.filter_map(|entry| {
        Some((DirectoryId(u128::from_be_bytes(*entry.first_chunk()?)), epoch_from(*entry.last_chunk()?)))
    });
    epochs.collect()
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn the_tagged_field_reads_back_and_an_incomplete_entry_is_ignored() {
        let epochs = vec![(DirectoryId(u128::MAX - 1), BrokerEpoch(1812)), (DirectoryId(101), NEVER_USED)];
        let fields = to_tagged_fields(&epochs);
        assert_eq!(from_tagged_fields(&fields), epochs);
        for length in 0..fields[&TAG].len() {
            let cut = BTreeMap::from([(TAG, fields[&TAG].slice(..length))]);
            assert_eq!(from_tagged_fields(&cut), epochs[..length / 24]);
        }
        assert_eq!(from_tagged_fields(&BTreeMap::new()), []);
    }
}
