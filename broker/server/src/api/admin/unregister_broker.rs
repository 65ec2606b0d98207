//! UnregisterBroker: the active controller removes a broker from the cluster permanently.

use host::Host;
use model::BrokerId;
use protocol::messages::{UnregisterBrokerRequest, UnregisterBrokerResponse, string};
use roles::controller::{Command, Reply};

use crate::api::forward::decide;
use crate::api::{Handler, RequestContext};

/// The version in which the request is forwarded.
const VERSION: i16 = 0;

impl Handler for UnregisterBrokerRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> UnregisterBrokerResponse {
        let cluster = &context.services.cluster;
        let command = Command::UnregisterBroker(BrokerId(request.broker_id.0));
        let answer = UnregisterBrokerResponse::default().with_error_message(None);
        let decided =
            decide(cluster, VERSION, &request, command, |reply| (reply == Reply::Unregistered).then(|| answer.clone()));
        decided.await.unwrap_or_else(|undecided| {
            answer.clone().with_error_code(undecided.code).with_error_message(Some(string(&undecided.message)))
        })
    }
}
