//! DescribeCluster: the cluster's identity and its nodes.

use host::Host;
use protocol::messages::describe_cluster_response::DescribeClusterBroker;
use protocol::messages::{DescribeClusterRequest, DescribeClusterResponse, string};
use protocol::{ErrorCode, Listeners};

use super::metadata::some_live_broker;
use crate::api::authorization::OMITTED;
use crate::api::{Handler, RequestContext, wire_id};

/// Endpoint types (KIP-919).
const BROKERS: i8 = 1;
const CONTROLLERS: i8 = 2;

impl Handler for DescribeClusterRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> DescribeClusterResponse {
        let (cluster, version, listener) =
            (&context.services.cluster, context.version, &*context.session.listener.name);
        let endpoint_type = if version < 1 { BROKERS } else { request.endpoint_type };
        let response = DescribeClusterResponse::default()
            .with_cluster_id(string(&cluster.id.0))
            .with_cluster_authorized_operations(if request.include_cluster_authorized_operations {
                context.access.cluster_operations()
            } else {
                OMITTED
            });
        let image = cluster.image();
        match endpoint_type {
            BROKERS if !context.session.listener.serves(Listeners::Broker) => {
                let error = if version < 1 { ErrorCode::InvalidRequest } else { ErrorCode::MismatchedEndpointType };
                DescribeClusterResponse::default()
                    .with_error_code(error.code())
                    .with_error_message(Some(string("this is a controller listener; connect to a broker's listener")))
                    .with_controller_id(wire_id(None))
            }
            BROKERS => {
                let is_included = |fenced: bool| !fenced || request.include_fenced_brokers;
                let brokers = image.brokers.iter().filter(|(_, registration)| is_included(registration.fenced));
                let describe = |(id, registration): (&model::BrokerId, &roles::controller::Registration)| {
                    let endpoint = registration.endpoint_by(listener)?;
                    let broker = DescribeClusterBroker::default()
                        .with_broker_id(wire_id(Some(*id)))
                        .with_host(string(&endpoint.host))
                        .with_port(i32::from(endpoint.port))
                        .with_rack(registration.rack.as_deref().map(string))
                        .with_is_fenced(2 <= version && registration.fenced);
                    Some(broker)
                };
                response
                    .with_endpoint_type(BROKERS)
                    .with_controller_id(wire_id(some_live_broker(cluster, &image)))
                    .with_brokers(brokers.filter_map(describe).collect())
            }
            CONTROLLERS => {
                let describe = |voter: &roles::quorum::Voter| {
                    DescribeClusterBroker::default()
                        .with_broker_id(wire_id(Some(voter.id)))
                        .with_host(string(&voter.endpoint.host))
                        .with_port(i32::from(voter.endpoint.port))
                };
                response
                    .with_endpoint_type(CONTROLLERS)
                    .with_controller_id(wire_id(cluster.metadata.leader().map(|(id, _)| id)))
                    .with_brokers(cluster.metadata.voters().iter().map(describe).collect())
            }
            _ => DescribeClusterResponse::default()
                .with_error_code(ErrorCode::UnsupportedEndpointType.code())
                .with_error_message(Some(string("endpoint type must be 1 (brokers) or 2 (controllers)")))
                .with_controller_id(wire_id(None)),
        }
    }
}
