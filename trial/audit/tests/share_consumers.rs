//! Findings about share consumers, each beside the correct behaviour that looks most like it.

use model::AcknowledgeType::{self, Accept, Renew};
use protocol::messages::metadata_response::MetadataResponseTopic;
use protocol::messages::share_acknowledge_request::{AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch};
use protocol::messages::share_fetch_response::{AcquiredRecords, PartitionData, ShareFetchableTopicResponse};
use protocol::messages::*;
use protocol::records::{Compression, ProducerFields, Record, encode_batch};
use protocol::wire::Response;

use crate::session::Fate::Acknowledged;
use crate::session::Session;

const ORDERS: Uuid = Uuid::from_u128(7);
const NONE: [&str; 0] = [];
const AT_LEAST_ONCE: &[&str] = &["orders -> invoices: at-least-once"];

/// Holds the orders a and b for 30 seconds.
fn holding() -> Session {
    let mut session = Session::new();
    let named = MetadataResponseTopic::default().with_name(Some(topic_name("orders"))).with_topic_id(ORDERS);
    let metadata = Response::Metadata(MetadataResponse::default().with_topics(vec![named]));
    session.feed(&["a", "b"]).exchange(12, &MetadataRequest::default(), Some(metadata));
    let batch = encode_batch(&[Record::default(), Record::default()], Compression::None, ProducerFields::default());
    let data = PartitionData::default().with_acquired_records(vec![AcquiredRecords::default().with_last_offset(1)]);
    let topic = ShareFetchableTopicResponse::default().with_partitions(vec![data.with_records(Some(batch))]);
    let response = ShareFetchResponse::default().with_responses(vec![topic.with_topic_id(ORDERS)]);
    let request = ShareFetchRequest::default().with_group_id(Some(group_id("billing")));
    session.exchange(2, &request, Some(Response::ShareFetch(response.with_acquisition_lock_timeout_ms(30_000))));
    session
}

impl Session {
    fn acknowledge(&mut self, kind: AcknowledgeType) -> &mut Session {
        let batch = AcknowledgementBatch::default().with_last_offset(1).with_acknowledge_types(vec![kind as i8]);
        let partition = AcknowledgePartition::default().with_acknowledgement_batches(vec![batch]);
        let topic = AcknowledgeTopic::default().with_topic_id(ORDERS).with_partitions(vec![partition]);
        let request = ShareAcknowledgeRequest::default().with_group_id(Some(group_id("billing")));
        self.exchange(2, &request.with_topics(vec![topic]), Some(Response::ShareAcknowledge(Default::default())));
        self.committed = kind.is_final().then_some(2);
        self
    }
}

#[test]
fn accepting_before_the_output_loses_a_job() {
    assert_eq!(
        holding()
            .produce("a", Acknowledged)
            .produce("b", Acknowledged)
            .acknowledge(Accept)
            .kill()
            .findings(AT_LEAST_ONCE),
        NONE
    );
    let (audit, _) = holding().acknowledge(Accept).produce("a", Acknowledged).kill().judge(AT_LEAST_ONCE);
    let [finding] = &audit.findings[..] else { panic!("{:?}", audit.findings) };
    assert_eq!((finding.kind.name(), finding.count, finding.fault), ("unprocessed-job", 1, Some(0)));
    assert!(finding.examples[0].contains("offset 1 of orders/0: accepted at"), "{finding:?}");
}

#[test]
fn a_slow_worker_must_renew_its_locks() {
    assert_eq!(holding().wait(40).acknowledge(Accept).findings(&[]), ["expired-lock"]);
    assert_eq!(holding().wait(20).acknowledge(Renew).wait(20).acknowledge(Accept).findings(&[]), NONE);
}
