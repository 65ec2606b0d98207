//! The quorum state on disk (epoch, vote, leader), and the other small metadata files. Each is CBOR with a checksum, so
//! that damage is detected, and is replaced atomically, so that a vote is either stored or was never cast.

use std::io;

use host::Disk;
use minicbor::{Decode, Encode};
use roles::quorum::QuorumState;

use super::OpenError;

const FILE: &str = "quorum-state";

pub(super) fn path(log_directory: &str) -> String {
    format!("{log_directory}/{FILE}")
}

/// The quorum's state; the default if there is no file.
pub(super) fn read<D: Disk>(disk: &D, path: &str) -> Result<QuorumState, OpenError> {
    Ok(read_any(disk, path)?.unwrap_or_default())
}

/// The content of a file that the node can do without.
pub(super) fn read_if_valid<D: Disk, T: for<'b> Decode<'b, ()>>(disk: &D, path: &str) -> Option<T> {
    read_any(disk, path).unwrap_or_else(|_| {
        tracing::warn!(path, "ignoring a file that cannot be read");
        None
    })
}

fn read_any<D: Disk, T: for<'b> Decode<'b, ()>>(disk: &D, path: &str) -> Result<Option<T>, OpenError> {
    let bytes =
        storage::checkpoint::read_file(disk, path).map_err(|source| OpenError::State { path: path.into(), source })?;
    let Some(bytes) = bytes else { return Ok(None) };
    let damaged = |reason: String| OpenError::StateDamaged { path: path.into(), reason };
    let content = storage::checkpoint::unseal(&bytes).ok_or_else(|| damaged("its checksum is wrong".into()))?;
    minicbor::decode(content).map(Some).map_err(|error| damaged(error.to_string()))
}

/// When it returns, the content outlives a loss of power.
pub(super) async fn write<D: Disk>(disk: D, path: String, content: impl Encode<()>) -> io::Result<()> {
    let bytes = minicbor::to_vec(content).map_err(io::Error::other)?;
    storage::checkpoint::replace_file(&disk, &path, &storage::checkpoint::seal(&bytes)).await
}

/// Removes the file `path` of `directory` durably, if there is one.
pub(super) async fn remove<D: Disk>(disk: &D, directory: &str, path: &str) -> io::Result<()> {
    match disk.remove(path) {
        Ok(()) => disk.sync_directory(directory).await,
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
    }
}
