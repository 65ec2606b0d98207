//! A connection to one broker that knows which versions both sides speak.

use host::{Host, buggify};
use model::Endpoint;
use protocol::messages::{AnyRequest, ApiKey};
use protocol::wire::Key;

use crate::{CallError, Channel, ClientConfig, ClientError, TransactionVersion, features};

/// The oldest and newest supported version of each API. Topics are addressed by name, except for deletion, so Fetch
/// ends at 12.
const SPOKEN: &[(ApiKey, i16, i16)] = &[
    (ApiKey::Produce, 3, 12),
    (ApiKey::Fetch, 4, 12),
    (ApiKey::ListOffsets, 1, 7),
    (ApiKey::Metadata, 4, 12),
    (ApiKey::CreateTopics, 2, 7),
    (ApiKey::DeleteRecords, 0, 2),
    (ApiKey::DeleteTopics, 1, 6),
    (ApiKey::InitProducerId, 0, 5),
    (ApiKey::DescribeConfigs, 1, 4),
    (ApiKey::CreatePartitions, 0, 3),
    (ApiKey::ElectLeaders, 0, 2),
    (ApiKey::IncrementalAlterConfigs, 0, 1),
    (ApiKey::AlterPartitionReassignments, 0, 1),
    (ApiKey::ListPartitionReassignments, 0, 0),
    (ApiKey::AlterReplicaLogDirs, 1, 2),
    (ApiKey::DescribeLogDirs, 1, 4),
    (ApiKey::DescribeQuorum, 0, 2),
    (ApiKey::DescribeCluster, 0, 1),
    (ApiKey::UpdateFeatures, 0, 2),
    (ApiKey::UnregisterBroker, 0, 0),
    (ApiKey::FindCoordinator, 0, 3),
    (ApiKey::JoinGroup, 5, 9),
    (ApiKey::SyncGroup, 3, 5),
    (ApiKey::Heartbeat, 3, 4),
    (ApiKey::LeaveGroup, 3, 5),
    // Version 8 batches several groups.
    (ApiKey::OffsetFetch, 6, 7),
    (ApiKey::OffsetCommit, 7, 9),
    (ApiKey::OffsetDelete, 0, 0),
    (ApiKey::ListGroups, 0, 5),
    (ApiKey::EndTxn, 5, 5),
    (ApiKey::TxnOffsetCommit, 5, 5),
    (ApiKey::ListTransactions, 0, 0),
    (ApiKey::DescribeTransactions, 0, 0),
    (ApiKey::DescribeProducers, 0, 0),
    (ApiKey::WriteTxnMarkers, 1, 1),
    (ApiKey::DescribeGroups, 0, 5),
    (ApiKey::DeleteGroups, 0, 2),
    (ApiKey::ConsumerGroupHeartbeat, 1, 1),
    (ApiKey::ConsumerGroupDescribe, 0, 1),
    (ApiKey::ShareGroupHeartbeat, 1, 1),
    (ApiKey::ShareGroupDescribe, 1, 1),
    (ApiKey::ShareFetch, 2, 2),
    (ApiKey::ShareAcknowledge, 2, 2),
    (ApiKey::DescribeShareGroupOffsets, 0, 1),
    (ApiKey::AlterShareGroupOffsets, 0, 0),
    (ApiKey::DeleteShareGroupOffsets, 0, 0),
    (ApiKey::AddRaftVoter, 0, 0),
    (ApiKey::RemoveRaftVoter, 0, 0),
    (ApiKey::DescribeAcls, 1, 3),
    (ApiKey::CreateAcls, 1, 3),
    (ApiKey::DeleteAcls, 1, 3),
    (ApiKey::DescribeClientQuotas, 0, 1),
    (ApiKey::AlterClientQuotas, 0, 1),
    (ApiKey::DescribeUserScramCredentials, 0, 0),
    (ApiKey::AlterUserScramCredentials, 0, 0),
];

/// The same for the APIs that `ApiKey` lacks.
const SPOKEN_ADDED: &[(Key, i16, i16)] = &[(Key::StreamsGroupHeartbeat, 0, 0), (Key::StreamsGroupDescribe, 0, 0)];

/// Overrides for transaction version 1. From Produce 12 on, leaders add partitions to the transaction implicitly.
const SPOKEN_IN_ONE_EPOCH: &[(ApiKey, i16, i16)] = &[
    (ApiKey::Produce, 3, 11),
    (ApiKey::AddPartitionsToTxn, 0, 3),
    (ApiKey::AddOffsetsToTxn, 0, 3),
    (ApiKey::EndTxn, 0, 4),
    (ApiKey::TxnOffsetCommit, 3, 4),
];

/// For a rare path in the simulator: the oldest version of an API with which this client keeps all its guarantees.
const OLDER: &[(ApiKey, i16)] = &[
    (ApiKey::ListOffsets, 4),
    (ApiKey::Metadata, 10),
    (ApiKey::InitProducerId, 3),
    (ApiKey::FindCoordinator, 1),
    (ApiKey::JoinGroup, 5),
    (ApiKey::SyncGroup, 3),
    (ApiKey::Heartbeat, 3),
    (ApiKey::LeaveGroup, 3),
];
/// The first version with zstd. Transaction version 2 needs the newest.
pub(crate) const OLDER_PRODUCE: (ApiKey, i16) = (ApiKey::Produce, 7);
const OLDER_IN_ONE_EPOCH: &[(ApiKey, i16)] = &[
    OLDER_PRODUCE,
    (ApiKey::AddPartitionsToTxn, 0),
    (ApiKey::AddOffsetsToTxn, 0),
    (ApiKey::EndTxn, 0),
    (ApiKey::TxnOffsetCommit, 3),
];

/// The newest version of each API that both sides speak.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Versions(Vec<(i16, i16)>);

impl Versions {
    /// From what a broker advertises: key, oldest, newest.
    pub(crate) fn agree(
        advertised: impl IntoIterator<Item = (i16, i16, i16)>,
        transactions: TransactionVersion,
    ) -> Versions {
        let first = match transactions {
            TransactionVersion::One => SPOKEN_IN_ONE_EPOCH,
            TransactionVersion::Two => &[],
        };
        let common = advertised.into_iter().filter_map(|(key, min, max)| {
            let base = first.iter().chain(SPOKEN).map(|&(key, min, max)| (key as i16, min, max));
            let added = SPOKEN_ADDED.iter().map(|&(key, min, max)| (key as i16, min, max));
            let (_, our_min, our_max) = base.chain(added).find(|(spoken, _, _)| *spoken == key)?;
            let newest = max.min(our_max);
            (min.max(our_min) <= newest).then_some((key, newest))
        });
        Versions(common.collect())
    }

    /// In some simulated runs, lowers each of these APIs to a random version, as most clients other than Java's speak.
    pub(crate) fn may_choose_older<H: Host>(&mut self, host: &H, oldest: &[(ApiKey, i16)]) {
        if !buggify!(*host, "a client spoke older request versions", 0.8) {
            return;
        }
        for (key, version) in &mut self.0 {
            if let Some((_, oldest)) = oldest.iter().find(|(api, oldest)| *api as i16 == *key && *oldest < *version) {
                *version -= (host.entropy() % (*version - oldest + 1) as u64) as i16;
            }
        }
    }

    /// The negotiated version of a request.
    ///
    /// # Errors
    /// `Version` if there is none.
    pub(crate) fn of<R: AnyRequest>(&self) -> Result<i16, ClientError> {
        let found = self.0.iter().find(|(key, _)| *key == R::KEY);
        found.map(|(_, version)| *version).ok_or(ClientError::Version(short_name::<R>()))
    }
}

pub(crate) fn short_name<R>() -> &'static str {
    let name = std::any::type_name::<R>();
    name.rsplit("::").next().unwrap_or(name)
}

pub(crate) struct Node<H: Host> {
    pub(crate) channel: Channel<H>,
    pub(crate) versions: Versions,
}

impl<H: Host> Node<H> {
    /// Connects and agrees on versions (KIP-35, KIP-511).
    pub(crate) async fn connect(
        host: &H,
        endpoint: &Endpoint,
        config: &ClientConfig,
        transactions: TransactionVersion,
    ) -> Result<Node<H>, CallError> {
        let mut channel = Channel::open(host, endpoint, config).await?;
        let answer = features::api_versions(&mut channel, endpoint, config).await?;
        let ranges = answer.api_keys.iter().map(|api| (api.api_key, api.min_version, api.max_version));
        let mut versions = Versions::agree(ranges, transactions);
        versions.may_choose_older(host, OLDER);
        if transactions == TransactionVersion::One {
            versions.may_choose_older(host, OLDER_IN_ONE_EPOCH);
        }
        Ok(Node { channel, versions })
    }

    /// Sends a request and waits for its response.
    pub(crate) async fn ask<R: AnyRequest + Sync>(
        &mut self,
        request: impl FnOnce(i16) -> R,
        wait_max: std::time::Duration,
    ) -> Result<R::Response, ClientError> {
        let version = self.versions.of::<R>()?;
        Ok(self.channel.call(version, &request(version), wait_max).await?)
    }
}

#[cfg(test)]
mod tests {
    use protocol::messages::{AddPartitionsToTxnRequest, EndTxnRequest, FetchRequest, MetadataRequest, ProduceRequest};

    use super::*;

    #[test]
    fn the_newest_common_version_is_chosen() {
        let versions = Versions::agree([(0, 0, 7), (1, 13, 18), (3, 0, 99)], TransactionVersion::Two);
        assert_eq!(versions.of::<ProduceRequest>(), Ok(7));
        assert_eq!(versions.of::<MetadataRequest>(), Ok(12));
        assert_eq!(versions.of::<FetchRequest>(), Err(ClientError::Version("FetchRequest")));
    }

    #[test]
    fn transaction_version_1_uses_older_request_versions() {
        let advertised = [(0, 0, 13), (24, 0, 5), (26, 0, 5)];
        let versions = Versions::agree(advertised, TransactionVersion::One);
        assert_eq!(versions.of::<ProduceRequest>(), Ok(11));
        assert_eq!((versions.of::<AddPartitionsToTxnRequest>(), versions.of::<EndTxnRequest>()), (Ok(3), Ok(4)));
        let versions = Versions::agree(advertised, TransactionVersion::Two);
        assert_eq!((versions.of::<ProduceRequest>(), versions.of::<EndTxnRequest>()), (Ok(12), Ok(5)));
    }
}
