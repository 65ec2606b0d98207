//! The clean-shutdown file `.kafka_cleanshutdown`, in Kafka's format, with the broker epoch (KIP-966).
//!
//! It is written once all logs are closed and all directory entries are durable, so the next startup need not sync
//! them. Startup durably removes it before any other write. A valid file therefore proves that nothing was written
//! since the shutdown. A damaged file counts as missing.

use std::io;

use host::Disk;
use model::{BrokerEpoch, Bug, Planted};

use crate::checkpoint::{read_file, replace_file};

const FILE_NAME: &str = ".kafka_cleanshutdown";

/// Records a clean shutdown. The directory must not be written afterwards.
///
/// # Errors
/// Disk errors. The shutdown then counts as unclean.
pub async fn leave<D: Disk>(disk: &D, directory: &str, epoch: BrokerEpoch) -> io::Result<()> {
    disk.sync_names_below(directory).await?;
    replace_file(disk, &path(directory), to_text(epoch).as_bytes()).await
}

/// Removes the clean-shutdown file and returns its broker epoch, if any. Afterwards all entries below the directory are
/// durable.
///
/// # Errors
/// Disk errors.
pub async fn take<D: Disk>(disk: &D, directory: &str, planted: Planted) -> io::Result<Option<BrokerEpoch>> {
    let path = path(directory);
    let found = read_file(disk, &path)?;
    let epoch = found.as_ref().and_then(|bytes| std::str::from_utf8(bytes).ok().and_then(from_text));
    if epoch.is_some() && planted.has(Bug::StaleCleanShutdown) {
        return Ok(epoch);
    }
    if found.is_some() {
        disk.remove(&path)?;
    }
    if epoch.is_some() {
        disk.sync_directory(directory).await?;
        return Ok(epoch);
    }
    if found.is_some() {
        tracing::warn!(path, "invalid clean-shutdown file; recovering as after a crash");
    }
    if !planted.has(Bug::UnsyncedDirectory) {
        disk.sync_names_below(directory).await?;
    }
    Ok(None)
}

/// True if the last shutdown was clean. Changes nothing.
pub fn is_left<D: Disk>(disk: &D, directory: &str) -> bool {
    let found = read_file(disk, &path(directory)).ok().flatten();
    found.is_some_and(|bytes| std::str::from_utf8(&bytes).ok().and_then(from_text).is_some())
}

fn path(directory: &str) -> String {
    format!("{directory}/{FILE_NAME}")
}

fn to_text(epoch: BrokerEpoch) -> String {
    format!("{{\"version\":0,\"brokerEpoch\":{epoch}}}\n")
}

fn from_text(text: &str) -> Option<BrokerEpoch> {
    text.strip_prefix("{\"version\":0,\"brokerEpoch\":")?.strip_suffix("}\n")?.parse().ok().map(BrokerEpoch)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_marker_reads_back_and_one_that_is_torn_does_not() {
        let whole = to_text(BrokerEpoch(1812));
        assert_eq!(from_text(&whole), Some(BrokerEpoch(1812)));
        for at in 0..whole.len() {
            assert_eq!(from_text(&whole[..at]), None, "{at} bytes");
        }
        assert_eq!(from_text(&"\0".repeat(whole.len())), None);
    }
}
