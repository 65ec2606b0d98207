//! ListTransactions: the transactional ids that this broker coordinates (KIP-664).

use futures_util::future::join_all;
use host::Host;
use model::sorted::SortedSet;
use protocol::ErrorCode;
use protocol::messages::list_transactions_response::TransactionState;
use protocol::messages::{ListTransactionsRequest, ListTransactionsResponse, WireProducerId, string, transactional_id};
use regex_lite::Regex;
use roles::transaction::{Answer, Ask, Listed, Status, Transactions};

use crate::api::{Handler, RequestContext};
use crate::coordinator::CoordinatorError;

/// States that Kafka knows and never lists.
const TRANSIENT_STATES: [&str; 2] = ["Dead", "PrepareEpochFence"];

impl Handler for ListTransactionsRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> ListTransactionsResponse {
        let services = &context.services;
        let replies = services.coordinators.send_to_all::<Transactions>(&Ask::List);
        let mut response = ListTransactionsResponse::default();
        let is_known = |filter: &str| {
            Status::ALL.iter().any(|status| status.name() == filter) || TRANSIENT_STATES.contains(&filter)
        };
        let unknown: SortedSet<_> = request.state_filters.iter().filter(|filter| !is_known(filter)).collect();
        response.unknown_state_filters = unknown.into_iter().cloned().collect();
        let pattern = request.transactional_id_pattern.as_deref().filter(|pattern| !pattern.is_empty());
        let pattern = match pattern.map(|pattern| Regex::new(&format!("^(?:{pattern})$"))).transpose() {
            Ok(pattern) => pattern,
            Err(_) => return failure(ErrorCode::InvalidRegularExpression.code()),
        };
        let passes_filters = |one: &Listed| {
            let is_state = |filter: &protocol::messages::StrBytes| filter.as_str() == one.status.name();
            let has_state = request.state_filters.is_empty() || request.state_filters.iter().any(is_state);
            let of_producer = request.producer_id_filters.is_empty()
                || request.producer_id_filters.iter().any(|id| id.0 == one.producer.0);
            // As in Kafka, an id that has had no transaction passes every duration filter.
            let is_long = request.duration_filter < 0 || one.runs_for.is_none_or(|ms| request.duration_filter < ms);
            has_state && of_producer && is_long && pattern.as_ref().is_none_or(|pattern| pattern.is_match(&one.id))
        };
        for reply in join_all(replies).await {
            match reply {
                Ok(Answer::Listed(listed)) => {
                    let to_wire = |one: Listed| {
                        TransactionState::default()
                            .with_transactional_id(transactional_id(&one.id))
                            .with_producer_id(WireProducerId(one.producer.0))
                            .with_transaction_state(string(one.status.name()))
                    };
                    response.transaction_states.extend(listed.into_iter().filter(passes_filters).map(to_wire));
                }
                Ok(_) | Err(CoordinatorError::NotCoordinator) => {}
                Err(error) => return failure(error.transaction_code(true)),
            }
        }
        response
    }
}

fn failure(code: i16) -> ListTransactionsResponse {
    ListTransactionsResponse::default().with_error_code(code)
}
