//! UnregisterBroker: the active controller removes a broker from the cluster permanently.

use host::Host;
use model::BrokerId;
use protocol::messages::{UnregisterBrokerRequest, UnregisterBrokerResponse, string};
use roles::controller::{Command, Reply};

use crate::api::forward::submit_or_forward;
use crate::api::{Handler, RequestContext};

/// The version in which the request is forwarded.
const VERSION: i16 = 0;

impl Handler for UnregisterBrokerRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> UnregisterBrokerResponse {
        let command = Command::UnregisterBroker(BrokerId(request.broker_id.0));
        let response = UnregisterBrokerResponse::default().with_error_message(None);
        let result = submit_or_forward(context, VERSION, &request, command, |reply| {
            (reply == Reply::Unregistered).then(|| response.clone())
        })
        .await;
        result.unwrap_or_else(|error| {
            response.with_error_code(error.code).with_error_message(Some(string(&error.message)))
        })
    }
}
