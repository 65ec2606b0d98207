//! Commit marks: how a node recognizes metadata that continues its own.
//!
//! Raft assumes that a majority keeps its disks. If most voters are wiped or restored from an older backup, they elect
//! a leader whose log has other records at the same offsets and epochs. So a node remembers the last batch that it saw
//! committed, and sends that mark with every metadata fetch. A leader whose log lacks the batch refuses the fetch, and
//! the node stops with its data untouched.
//!
//! Each log directory has a mark too, written before a partition is created there. If the metadata contains that mark
//! and does not have the partition, the partition was deleted or moved. A broker needs that proof to delete the files.

use std::io;

use host::Disk;
use minicbor::{Decode, Encode};
use model::{LeaderEpoch, Offset};
use protocol::messages::FetchRequest;

use super::state_file;

const FILE: &str = "metadata-mark";
/// The tagged field of a Fetch request that has the mark, far above Kafka's own. Earlier releases ignore it.
const FETCH_TAG: i32 = 10_000;

/// A place in the metadata log that is known to be committed. The default is the start, which every log contains.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub(crate) struct CommitMark {
    /// See [`Image::history`](roles::controller::Image::history).
    #[n(0)]
    pub(super) history: Option<u64>,
    #[n(1)]
    pub(super) end: Offset,
    /// The quorum's epoch when the mark was taken. A leader of an earlier epoch may lack the batch without any fault.
    #[n(2)]
    pub(super) epoch: LeaderEpoch,
    /// Of the batch that ends at `end`. None if the node has that batch only in a snapshot.
    #[n(3)]
    pub(super) checksum: Option<u32>,
}

impl CommitMark {
    /// The mark of a log directory. None if it has none that can be read, which proves nothing.
    pub(crate) fn read<D: Disk>(disk: &D, directory: &str) -> Option<CommitMark> {
        state_file::read_if_valid(disk, &path(directory))
    }

    pub(crate) async fn write<D: Disk>(self, disk: &D, directory: &str) -> io::Result<()> {
        state_file::write(disk.clone(), path(directory), self).await
    }

    pub(crate) async fn remove<D: Disk>(disk: &D, directory: &str) -> io::Result<()> {
        state_file::remove(disk, directory, &path(directory)).await
    }

    pub(super) fn is_of_another_history(self, history: Option<u64>) -> bool {
        self.history.zip(history).is_some_and(|(own, other)| own != other)
    }

    pub(super) fn attach_to(self, request: &mut FetchRequest) {
        if let Ok(bytes) = minicbor::to_vec(self) {
            request.unknown_tagged_fields.insert(FETCH_TAG, bytes.into());
        }
    }

    pub(super) fn attached_to(request: &FetchRequest) -> CommitMark {
        request.unknown_tagged_fields.get(&FETCH_TAG).and_then(|bytes| minicbor::decode(bytes).ok()).unwrap_or_default()
    }
}

fn path(directory: &str) -> String {
    format!("{directory}/{FILE}")
}
