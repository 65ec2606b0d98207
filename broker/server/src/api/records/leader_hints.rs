//! Names the current leader in a Produce or Fetch error, so that the client need not refresh its metadata (KIP-951).

use std::collections::BTreeMap;

use model::{BrokerId, LeaderEpoch, PartitionId};
use protocol::messages::{StrBytes, fetch_response, produce_response, string};
use roles::controller::Image;

use crate::api::wire_id;

/// The leaders that one response names.
#[derive(Default)]
pub(super) struct LeaderHints(BTreeMap<BrokerId, Address>);

struct Address {
    host: StrBytes,
    port: i32,
    rack: Option<StrBytes>,
}

impl LeaderHints {
    /// The leader of a partition, if it has an address on `listener`, which is then added to the response.
    pub(super) fn leader_of(
        &mut self,
        image: &Image,
        listener: &str,
        id: PartitionId,
    ) -> Option<(BrokerId, LeaderEpoch)> {
        let partition = image.partition(id)?;
        let leader = partition.leader?;
        let broker = image.brokers.get(&leader).filter(|broker| !broker.fenced)?;
        let endpoint = broker.endpoint_by(listener)?;
        self.0.entry(leader).or_insert_with(|| Address {
            host: string(&endpoint.host),
            port: i32::from(endpoint.port),
            rack: broker.rack.as_deref().map(string),
        });
        Some((leader, partition.leader_epoch))
    }

    pub(super) fn for_produce(self) -> Vec<produce_response::NodeEndpoint> {
        let endpoint = |(id, Address { host, port, rack })| {
            let endpoint = produce_response::NodeEndpoint::default().with_node_id(wire_id(Some(id)));
            endpoint.with_host(host).with_port(port).with_rack(rack)
        };
        self.0.into_iter().map(endpoint).collect()
    }

    pub(super) fn for_fetch(self) -> Vec<fetch_response::NodeEndpoint> {
        let endpoint = |(id, Address { host, port, rack })| {
            let endpoint = fetch_response::NodeEndpoint::default().with_node_id(wire_id(Some(id)));
            endpoint.with_host(host).with_port(port).with_rack(rack)
        };
        self.0.into_iter().map(endpoint).collect()
    }
}
