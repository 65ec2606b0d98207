//! DescribeQuorum: served by the leader of the metadata quorum. Other nodes forward it.

use host::Host;
use protocol::messages::{DescribeQuorumRequest, DescribeQuorumResponse, directory_uuid, string};

use crate::api::forward::forward;
use crate::api::{Handler, RequestContext};

/// The version in which the request is forwarded.
const VERSION: i16 = 2;
/// First version whose response has the voters' listeners and the replicas' directory ids.
const NODES_VERSION: i16 = 2;

impl Handler for DescribeQuorumRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> DescribeQuorumResponse {
        let (cluster, version) = (&context.services.cluster, context.version);
        let mut response = match cluster.metadata.describe(&request).await {
            Some(response) => response,
            None => forward(context, VERSION, &request).await.unwrap_or_else(|error| {
                DescribeQuorumResponse::default()
                    .with_error_code(error.code)
                    .with_error_message(Some(string(&error.message)))
            }),
        };
        if version < NODES_VERSION {
            response.nodes.clear();
            let partitions = response.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
            for replica in partitions.flat_map(|each| each.current_voters.iter_mut().chain(&mut each.observers)) {
                replica.replica_directory_id = directory_uuid(None);
            }
        }
        response
    }
}
