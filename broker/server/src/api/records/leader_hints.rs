//! Names the current leader in the error of a partition, so that the client need not refresh its metadata (KIP-951).

use model::sorted::SortedMap;
use model::{BrokerId, LeaderEpoch, PartitionId};
use protocol::messages::{
    StrBytes, fetch_response, produce_response, share_acknowledge_response, share_fetch_response, string,
};
use roles::controller::Image;

use crate::api::wire_id;

/// The leaders that one response names.
#[derive(Default)]
pub(in crate::api) struct LeaderHints(SortedMap<BrokerId, Address>);

struct Address {
    host: StrBytes,
    port: i32,
    rack: Option<StrBytes>,
}

impl LeaderHints {
    /// The leader of a partition, if it has an address on `listener`, which is then added to the response.
    pub(in crate::api) fn leader_of(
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
}

/// Each response has its own type for an endpoint.
macro_rules! endpoints {
    ($($method:ident: $response:ident),+) => {
        impl LeaderHints {
            $(pub(in crate::api) fn $method(self) -> Vec<$response::NodeEndpoint> {
                let endpoint = |(id, Address { host, port, rack })| {
                    let endpoint = $response::NodeEndpoint::default().with_node_id(wire_id(Some(id)));
                    endpoint.with_host(host).with_port(port).with_rack(rack)
                };
                self.0.into_iter().map(endpoint).collect()
            })+
        }
    };
}

endpoints! {
    for_produce: produce_response,
    for_fetch: fetch_response,
    for_share_fetch: share_fetch_response,
    for_share_acknowledge: share_acknowledge_response
}
