//! DescribeTransactions: the state of transactional ids (KIP-664).

use futures_util::future::join_all;
use host::Host;
use model::sorted::SortedMap;
use protocol::ErrorCode;
use protocol::messages::describe_transactions_response::{TopicData, TransactionState};
use protocol::messages::{
    DescribeTransactionsRequest, DescribeTransactionsResponse, WireProducerId, string, topic_name,
};
use roles::group::Name;
use roles::transaction::{Answer, Ask, Described, Transactions};

use crate::api::{Handler, RequestContext};

impl Handler for DescribeTransactionsRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> DescribeTransactionsResponse {
        let services = &context.services;
        let one = |id: protocol::messages::TransactionalId| {
            let reply = services.coordinators.send::<Transactions>(Ask::Describe { id: id.as_str().into() });
            async move {
                let state = TransactionState::default().with_transactional_id(id);
                match reply.await {
                    Ok(Answer::Described(described)) => describe(state, &described),
                    Ok(_) => state.with_error_code(ErrorCode::UnknownServerError.code()),
                    Err(error) => state.with_error_code(error.transaction_code(true)),
                }
            }
        };
        let all: Vec<_> = request.transactional_ids.into_iter().map(one).collect();
        let states = join_all(all).await;
        DescribeTransactionsResponse::default().with_transaction_states(states)
    }
}

fn describe(response: TransactionState, Described(state): &Described) -> TransactionState {
    let mut topics: SortedMap<&Name, Vec<i32>> = SortedMap::new();
    state.partitions.iter().for_each(|(topic, index)| topics.entry(topic).or_default().push(*index));
    let topic = |(name, partitions): (&Name, Vec<i32>)| {
        TopicData::default().with_topic(topic_name(name)).with_partitions(partitions)
    };
    response
        .with_transaction_state(string(state.status.name()))
        .with_transaction_timeout_ms(i32::try_from(state.timeout.as_millis()).unwrap_or(i32::MAX))
        .with_transaction_start_time_ms(state.began.map_or(-1, |began| began.0))
        .with_producer_id(WireProducerId(state.producer.0))
        .with_producer_epoch(state.epoch)
        .with_topics(topics.into_iter().map(topic).collect())
}
