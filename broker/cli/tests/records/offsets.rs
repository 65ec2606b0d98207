//! ListOffsets and DeleteRecords, and committed offsets of topics that are named by id.

use model::{BATCH_HEADER_LENGTH, BatchHeader};
use protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use protocol::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};

use super::*;

const NOT_FOUND: (i16, i64, i64, i32) = (NO_ERROR, -1, -1, -1);

#[tokio::test]
async fn each_special_timestamp_needs_its_version() {
    let (_home, _node, mut client) = start(&[]).await;
    assert_eq!(client.list_offset(11, -2).await, (NO_ERROR, 0, -1, 0), "an empty log has the leader's epoch");
    client.produce(0, batch_at(&[10, 30, 20], Compression::None, ProducerFields::default())).await;
    let unsupported = (ErrorCode::UnsupportedVersion.code(), -1, -1, -1);
    let cases = [(-3, 7, (NO_ERROR, 1, 30, 0)), (-4, 8, (NO_ERROR, 0, -1, 0)), (-5, 9, NOT_FOUND), (-6, 11, NOT_FOUND)];
    for (timestamp, version, expected) in cases {
        assert_eq!(client.list_offset(version, timestamp).await, expected);
        assert_eq!(client.list_offset(version - 1, timestamp).await, unsupported);
    }
    assert_eq!(client.list_offset(11, -7).await, unsupported);

    let repeated = client.call(11, list_offsets_request(&[-1, -2])).await.topics.remove(0).partitions;
    assert_eq!(repeated.iter().map(|one| one.error_code).collect::<Vec<_>>(), [ErrorCode::InvalidRequest.code()]);
}

#[tokio::test]
async fn a_lookup_by_time_searches_compressed_batches_but_not_below_the_log_start() {
    let (_home, _node, mut client) = start(&[("retention.ms", "-1")]).await;
    client.produce(0, batch_at(&[10, 20, 30, 40], Compression::Gzip, ProducerFields::default())).await;
    assert_eq!(client.list_offset(11, 11).await, (NO_ERROR, 1, 20, 0));
    assert_eq!(client.list_offset(11, 41).await, NOT_FOUND);
    assert_eq!(client.delete_records(2, 60_000).await, (NO_ERROR, 2));
    assert_eq!(client.list_offset(11, 11).await, (NO_ERROR, 2, 30, 0));
}

#[tokio::test]
async fn a_max_timestamp_lookup_skips_the_deleted_records_of_the_first_batch() {
    let (_home, _node, mut client) = start(&[("retention.ms", "-1")]).await;
    for timestamps in [&[90, 30, 40][..], &[20]] {
        client.produce(0, batch_at(timestamps, Compression::None, ProducerFields::default())).await;
    }
    client.delete_records(1, 60_000).await;
    assert_eq!(client.list_offset(11, -3).await, (NO_ERROR, 2, 40, 0));
}

#[tokio::test]
async fn a_lookup_by_time_does_not_assume_the_first_record_has_the_base_timestamp() {
    let (_home, _node, mut client) = start(&[("retention.ms", "-1")]).await;
    let mut bytes = batch_at(&[10], Compression::None, ProducerFields::default()).to_vec();
    // The timestamp delta 5, behind the record's length and attributes.
    bytes[BATCH_HEADER_LENGTH + 2] = 10;
    client.produce(0, BatchHeader::parse(&bytes).unwrap().encode(&bytes[BATCH_HEADER_LENGTH..]).into()).await;
    assert_eq!(client.list_offset(11, 0).await, (NO_ERROR, 0, 15, 0));
}

#[tokio::test]
async fn delete_records_accepts_no_negative_offset_except_minus_one() {
    let (_home, _node, mut client) = start(&[("retention.ms", "-1")]).await;
    client.produce(0, batch(1)).await;
    for offset in [-1001, -5, -2, 2] {
        assert_eq!(client.delete_records(offset, 60_000).await, (ErrorCode::OffsetOutOfRange.code(), -1));
    }
    assert_eq!(client.list_offset(11, -2).await.1, 0);
    assert_eq!(client.delete_records(-1, 60_000).await, (NO_ERROR, 1));
}

#[tokio::test]
async fn offsets_are_committed_and_fetched_by_topic_id() {
    let (_home, _node, mut client) = start(&[]).await;
    let ids = [client.topic_id, Uuid::from_u128(77)];
    let partitions = vec![OffsetCommitRequestPartition::default().with_committed_offset(5)];
    let topic = |id| OffsetCommitRequestTopic::default().with_topic_id(id).with_partitions(partitions.clone());
    let commit = OffsetCommitRequest::default().with_group_id(group_id("billing")).with_topics(ids.map(topic).into());
    let expected = [(ids[1], ErrorCode::UnknownTopicId.code()), (ids[0], NO_ERROR)];
    let deadline = std::time::Instant::now() + TIMEOUT;
    loop {
        client.call(0, FindCoordinatorRequest::default().with_key(string("billing"))).await;
        let topics = client.call(10, commit.clone()).await.topics;
        let mut codes: Vec<_> = topics.iter().map(|topic| (topic.topic_id, topic.partitions[0].error_code)).collect();
        codes.sort();
        if codes == expected {
            break;
        }
        assert!(std::time::Instant::now() < deadline, "the coordinator had time to load: {codes:?}");
        std::thread::sleep(Duration::from_millis(20));
    }

    let topic = |id| OffsetFetchRequestTopics::default().with_topic_id(id).with_partition_indexes(vec![0]);
    let expected = [(ids[1], ErrorCode::UnknownTopicId.code(), -1), (ids[0], NO_ERROR, 5)];
    for (topics, expected) in [(Some(ids.map(topic).into()), &expected[..]), (None, &expected[1..])] {
        let group = OffsetFetchRequestGroup::default().with_group_id(group_id("billing")).with_topics(topics);
        let group = client.call(10, OffsetFetchRequest::default().with_groups(vec![group])).await.groups.remove(0);
        let fetched = group.topics.iter().map(|topic| (topic.topic_id, &topic.partitions[0]));
        let mut fetched: Vec<_> = fetched.map(|(id, one)| (id, one.error_code, one.committed_offset)).collect();
        fetched.sort();
        assert_eq!(fetched, expected);
    }
}
