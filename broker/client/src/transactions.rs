//! Transactions as an operator sees them.

use std::time::Duration;

use host::Host;
use model::{ProducerId, Timestamp};
use protocol::ErrorCode;
use protocol::messages::describe_transactions_response::TransactionState;
use protocol::messages::{
    DescribeTransactionsRequest, InitProducerIdRequest, ListTransactionsRequest, WireProducerId, transactional_id,
};

use crate::group::{Coordinator, Discovered};
use crate::{Admin, ClientError, TopicPartition};

/// A transactional id, as its coordinator lists it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionListing {
    /// `transactional.id`
    pub id: String,
    /// The producer id that the coordinator has assigned to it.
    pub producer: ProducerId,
    /// In Kafka's words, such as `Ongoing`.
    pub state: String,
}

/// What a coordinator knows of a transactional id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionInfo {
    /// Kafka's name of the state, such as `Ongoing` or `CompleteCommit`.
    pub state: String,
    /// The producer id that the coordinator has assigned to it.
    pub producer: ProducerId,
    /// The producer epoch.
    pub epoch: i16,
    /// `transaction.timeout.ms`
    pub timeout: Duration,
    /// Start time of the open or most recent transaction.
    pub began: Option<Timestamp>,
    /// The partitions of the current transaction.
    pub partitions: Vec<TopicPartition>,
}

impl TransactionInfo {
    /// True if there is a transaction to abort.
    pub fn is_open(&self) -> bool {
        self.state == "Ongoing"
    }
}

impl<H: Host> Admin<H> {
    /// All transactional ids, sorted. Each broker lists those that it coordinates.
    ///
    /// # Errors
    /// If a broker does not respond, or is still loading its transactions.
    pub async fn transactions(&self) -> Result<Vec<TransactionListing>, ClientError> {
        self.cluster.retry(|| self.transactions_once()).await
    }

    async fn transactions_once(&self) -> Result<Vec<TransactionListing>, ClientError> {
        let brokers = self.cluster.live_brokers().await?;
        let wait_max = self.cluster.config().request_timeout;
        let mut found = Vec::new();
        for endpoint in brokers {
            let mut node = self.cluster.connect(&endpoint).await.map_err(ClientError::NoBroker)?;
            let answer = node.ask(|_version| ListTransactionsRequest::default(), wait_max).await?;
            if let Some(error) = ClientError::from_code(answer.error_code, None) {
                return Err(error);
            }
            found.extend(answer.transaction_states.into_iter().map(|one| TransactionListing {
                id: one.transactional_id.to_string(),
                producer: ProducerId(one.producer_id.0),
                state: one.transaction_state.to_string(),
            }));
        }
        found.sort_unstable_by(|one, other| one.id.cmp(&other.id));
        Ok(found)
    }

    /// Describes a transactional id. `None` if it does not exist.
    ///
    /// # Errors
    /// The last error, if it is not retriable or the operation has timed out.
    pub async fn transaction(&self, id: &str) -> Result<Option<TransactionInfo>, ClientError> {
        let mut coordinator = Coordinator::of_transactions(self.cluster.clone(), id, Discovered::default());
        let (deadline, wait_max) = (coordinator.deadline(), self.cluster.config().request_timeout);
        let request = DescribeTransactionsRequest::default().with_transactional_ids(vec![transactional_id(id)]);
        loop {
            let answer = coordinator.ask(|_version| request.clone(), wait_max).await;
            let described =
                answer.and_then(|answer| answer.transaction_states.into_iter().next().ok_or(ClientError::Missing));
            let error = match described {
                Ok(state) if state.error_code == ErrorCode::TransactionalIdNotFound.code() => return Ok(None),
                Ok(state) => match coordinator.check(state.error_code) {
                    Ok(()) => return Ok(Some(info(state))),
                    Err(error) => error,
                },
                Err(error) => error,
            };
            coordinator.pause(error, deadline).await?;
        }
    }

    /// Aborts this id's open transaction, if any, and fences its producer.
    ///
    /// # Errors
    /// As [`transaction`](Admin::transaction).
    pub async fn abort_transaction(&self, id: &str, timeout: Duration) -> Result<(), ClientError> {
        let mut coordinator = Coordinator::of_transactions(self.cluster.clone(), id, Discovered::default());
        let (deadline, wait_max) = (coordinator.deadline(), self.cluster.config().request_timeout);
        let request = InitProducerIdRequest::default()
            .with_transactional_id(Some(transactional_id(id)))
            .with_transaction_timeout_ms(i32::try_from(timeout.as_millis()).unwrap_or(i32::MAX))
            .with_producer_id(WireProducerId(-1))
            .with_producer_epoch(-1);
        loop {
            let answer = coordinator.ask(|_version| request.clone(), wait_max).await;
            match answer.and_then(|answer| coordinator.check(answer.error_code)) {
                Ok(()) => return Ok(()),
                Err(error) => coordinator.pause(error, deadline).await?,
            }
        }
    }
}

fn info(state: TransactionState) -> TransactionInfo {
    let partitions = state
        .topics
        .iter()
        .flat_map(|topic| topic.partitions.iter().map(|&partition| TopicPartition::new(&topic.topic, partition)));
    TransactionInfo {
        partitions: partitions.collect(),
        state: state.transaction_state.to_string(),
        producer: ProducerId(state.producer_id.0),
        epoch: state.producer_epoch,
        timeout: Duration::from_millis(u64::try_from(state.transaction_timeout_ms).unwrap_or(0)),
        began: Some(Timestamp(state.transaction_start_time_ms)).filter(|began| 0 <= began.0),
    }
}
