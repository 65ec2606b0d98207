//! The task that pipelines Produce requests to one broker, in order, and reports their outcomes.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use host::{Host, timeout};
use model::sorted::SortedMap;
use model::{Endpoint, Offset, Time};
use protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use protocol::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use protocol::messages::{ProduceRequest, ProduceResponse, topic_name, transactional_id};
use protocol::{ErrorCode, decode_response};
use tokio::sync::mpsc;

use super::batch::{Batch, Outcome};
use super::{Acks, Reason};
use crate::node::{Node, OLDER_PRODUCE};
use crate::{CallError, Cluster};

const LEADER_CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// The batches of one request and their outcomes. Without any, it reports that the connection has ended.
pub(super) struct Done {
    pub(super) endpoint: Endpoint,
    pub(super) outcomes: Vec<(Batch, Outcome)>,
}

pub(super) struct ProduceConnection<H: Host> {
    pub(super) cluster: Cluster<H>,
    pub(super) endpoint: Endpoint,
    pub(super) acks: Acks,
    pub(super) transactional_id: Option<Arc<str>>,
    pub(super) in_flight_max: usize,
    pub(super) done: mpsc::UnboundedSender<Done>,
}

/// A request in flight and its deadline.
struct Unanswered {
    batches: Vec<Batch>,
    version: i16,
    deadline: Time,
}

impl<H: Host> ProduceConnection<H> {
    pub(super) async fn run(self, mut requests: mpsc::UnboundedReceiver<Vec<Batch>>) {
        let mut next = None;
        loop {
            let batches = match next.take() {
                Some(batches) => batches,
                None => match requests.recv().await {
                    Some(batches) => batches,
                    None => return,
                },
            };
            let mut node = match self.connect(&batches).await {
                Ok(node) => node,
                Err(error) => {
                    self.fail(batches, error.clone());
                    while self.cluster.is_like_java()
                        && let Ok(waiting) = requests.try_recv()
                    {
                        self.fail(waiting, error.clone());
                    }
                    continue;
                }
            };
            if self.transactional_id.is_none() {
                node.versions.may_choose_older(self.cluster.host(), &[OLDER_PRODUCE]);
            }
            next = self.serve(node, batches, &mut requests).await;
            // A broker reports an error to such a producer by closing the connection.
            if self.acks == Acks::None {
                self.report(Vec::new());
            }
        }
    }

    /// Java keeps its batches until there is a connection, so a new leader gets them at once.
    async fn connect(&self, batches: &[Batch]) -> Result<Node<H>, CallError> {
        let has_moved =
            |batch: &Batch| self.cluster.leader(&batch.partition).is_none_or(|leader| leader.endpoint != self.endpoint);
        let moved = async {
            while !batches.iter().any(has_moved) {
                self.cluster.host().sleep(LEADER_CHECK_INTERVAL).await;
            }
        };
        tokio::select! {
            biased;
            connected = self.cluster.connect(&self.endpoint) => connected,
            () = moved, if self.cluster.is_like_java() => Err(CallError::Connect("the leader has changed".into())),
        }
    }

    /// Serves requests on one connection until it fails, which leaves all batches in flight in doubt. If the broker
    /// closed it while idle, returns the batches to send on the next connection.
    async fn serve(
        &self,
        mut node: Node<H>,
        first: Vec<Batch>,
        requests: &mut mpsc::UnboundedReceiver<Vec<Batch>>,
    ) -> Option<Vec<Batch>> {
        enum Input {
            Answer(Result<bytes::Bytes, CallError>),
            Request(Option<Vec<Batch>>),
        }

        let mut unanswered = VecDeque::new();
        let mut next = Some(first);
        let error = loop {
            if let Some(batches) = next.take()
                && let Err(error) = self.send(&mut node, batches, &mut unanswered).await
            {
                break error;
            }
            let deadline = unanswered.front().map(|oldest: &Unanswered| oldest.deadline);
            let input = tokio::select! {
                biased;
                answer = node.channel.receive(), if !unanswered.is_empty() => {
                    Input::Answer(answer.map(|(_, frame)| frame))
                }
                batches = requests.recv(), if unanswered.len() < self.in_flight_max => Input::Request(batches),
                () = self.cluster.host().sleep_until(deadline.unwrap_or_default()), if deadline.is_some() => {
                    Input::Answer(Err(CallError::Timeout))
                }
            };
            match input {
                Input::Request(Some(batches)) if unanswered.is_empty() && !node.channel.is_open() => {
                    return Some(batches);
                }
                Input::Request(Some(batches)) => next = Some(batches),
                // The producer was dropped.
                Input::Request(None) => return None,
                Input::Answer(Err(error)) => break error,
                Input::Answer(Ok(frame)) => {
                    let Some(Unanswered { batches, version, .. }) = unanswered.pop_front() else {
                        break CallError::Malformed("no request is in flight".into());
                    };
                    match decode_response::<ProduceRequest>(version, frame) {
                        Ok(answer) => self.answer(batches, answer),
                        Err(error) => {
                            let error = CallError::Malformed(error.to_string());
                            self.fail(batches, error.clone());
                            break error;
                        }
                    }
                }
            }
        };
        for Unanswered { batches, .. } in unanswered {
            self.fail(batches, error.clone());
        }
        None
    }

    /// Sends one request. On error, its batches are reported as failed and the connection must be closed.
    async fn send(
        &self,
        node: &mut Node<H>,
        batches: Vec<Batch>,
        unanswered: &mut VecDeque<Unanswered>,
    ) -> Result<(), CallError> {
        let wait_max = self.cluster.config().request_timeout;
        let Ok(version) = node.versions.of::<ProduceRequest>() else {
            let error = CallError::Request("the broker and this client have no version of Produce in common".into());
            self.fail(batches, error.clone());
            return Err(error);
        };
        let id = self.transactional_id.as_deref().map(transactional_id);
        let request = request(&batches, self.acks, wait_max).with_transactional_id(id);
        let host = self.cluster.host();
        let deadline = host.now() + wait_max;
        let sent = async {
            match self.acks {
                Acks::None => node.channel.send_unanswered(version, &request).await,
                Acks::Leader | Acks::All => node.channel.send(version, &request).await.map(|_correlation_id| ()),
            }
        };
        match timeout(host, wait_max, sent).await.unwrap_or(Err(CallError::Timeout)) {
            Err(error) => {
                self.fail(batches, error.clone());
                Err(error)
            }
            Ok(()) if self.acks == Acks::None => {
                self.report(batches.into_iter().map(|batch| (batch, Outcome::Written(None))).collect());
                Ok(())
            }
            Ok(()) => {
                unanswered.push_back(Unanswered { batches, version, deadline });
                Ok(())
            }
        }
    }

    fn answer(&self, batches: Vec<Batch>, answer: ProduceResponse) {
        let mut results: Vec<(&str, &PartitionProduceResponse)> = Vec::with_capacity(batches.len());
        for TopicProduceResponse { name, partition_responses, .. } in &answer.responses {
            results.extend(partition_responses.iter().map(|partition| (name.as_str(), partition)));
        }
        let outcome = |(number, batch): (usize, Batch)| {
            let is_of_batch = |(topic, answer): &&(&str, &PartitionProduceResponse)| {
                (*topic, answer.index) == (&*batch.partition.topic, batch.partition.partition)
            };
            // Fast path: all known brokers respond in request order.
            let found = results.get(number).filter(is_of_batch).or_else(|| results.iter().find(is_of_batch));
            let outcome = match found.map(|(_, answer)| (answer, ErrorCode::try_from_code(answer.error_code))) {
                Some((answer, None)) => Outcome::Written(Some(Offset(answer.base_offset))),
                Some((_, Some(code))) => Outcome::Failed(Reason::Refused(code)),
                None => Outcome::Failed(Reason::Missing),
            };
            (batch, outcome)
        };
        let outcomes = batches.into_iter().enumerate().map(outcome).collect();
        self.report(outcomes);
    }

    fn fail(&self, batches: Vec<Batch>, error: CallError) {
        let outcome = |batch| (batch, Outcome::Failed(Reason::Call(error.clone())));
        self.report(batches.into_iter().map(outcome).collect());
    }

    fn report(&self, outcomes: Vec<(Batch, Outcome)>) {
        // The producer may have been dropped.
        let _ = self.done.send(Done { endpoint: self.endpoint.clone(), outcomes });
    }
}

/// One request; it holds one batch of each partition at most.
fn request(batches: &[Batch], acks: Acks, wait_max: Duration) -> ProduceRequest {
    let mut topics = SortedMap::<_, Vec<_>>::new();
    for batch in batches {
        let data = PartitionProduceData::default()
            .with_index(batch.partition.partition)
            .with_records(Some(batch.bytes.clone()));
        topics.entry(&batch.partition.topic).or_default().push(data);
    }
    let topics = topics.into_iter().map(|(name, partitions)| {
        TopicProduceData::default().with_name(topic_name(name)).with_partition_data(partitions)
    });
    let acks = match acks {
        Acks::None => 0,
        Acks::Leader => 1,
        Acks::All => -1,
    };
    ProduceRequest::default()
        .with_acks(acks)
        .with_timeout_ms(wait_max.as_millis() as i32)
        .with_topic_data(topics.collect())
}
