//! Which batches a leader accepts, and what it responds.

use model::{BATCH_HEADER_LENGTH, BatchHeader, LeaderEpoch, Offset, patch_batch};

use super::*;

/// A record without a key, with offset delta 0 and the value "v".
const RECORD: &[u8] = b"\x0e\0\0\0\x01\x02v\0";

/// A batch with a valid checksum whose header claims `count` records.
fn batch_of(codec: Compression, count: i32, body: &[u8]) -> Bytes {
    let header = BatchHeader::parse(&batch(0)).unwrap();
    let header = BatchHeader { attributes: codec as i16, record_count: count, last_offset_delta: count - 1, ..header };
    header.encode(body).into()
}

/// An lz4 frame with [`RECORD`] as one stored block. `descriptor` is the flags, the block size and their checksum.
fn lz4(descriptor: &[u8], end: &[u8]) -> Bytes {
    batch_of(Compression::Lz4, 1, &[b"\x04\x22\x4d\x18", descriptor, b"\x08\0\0\x80", RECORD, end].concat())
}

#[tokio::test]
async fn a_batch_that_consumers_could_not_read_is_refused() {
    let (_home, _node, mut client) = start(&[]).await;
    let plain = |count, body: &[u8]| batch_of(Compression::None, count, body);
    let (independent, linked) = (b"\x60\x40\x82", b"\x40\x40\xc0");
    let unreadable = [
        ("too few records", plain(2, RECORD)),
        ("too many records", plain(1, &RECORD.repeat(2))),
        ("repeated offsets", plain(2, &RECORD.repeat(2))),
        ("no records", plain(0, b"")),
        ("a value beyond its record", plain(1, b"\x0e\0\0\0\x01\x08v\0")),
        ("a record longer than its fields", plain(1, b"\x10\0\0\0\x01\x02v\0\0")),
        ("a null header key", plain(1, b"\x10\0\0\0\x01\x01\x02\x01\x01")),
        ("a length of six bytes", plain(1, b"\x8e\x80\x80\x80\x80\0\0\0\0\x01\x02v\0")),
        ("linked lz4 blocks", lz4(linked, &[0; 4])),
        ("an lz4 frame without its end mark", lz4(independent, b"")),
        ("bytes behind an lz4 frame", lz4(independent, &[0; 5])),
    ];
    for (what, batch) in unreadable {
        assert_eq!(client.produce(0, batch).await.error_code, ErrorCode::InvalidRecord.code(), "{what}");
    }
    assert_eq!(client.produce(0, plain(1, RECORD)).await.base_offset, 0);
    assert_eq!(client.produce(0, lz4(independent, &[0; 4])).await.base_offset, 1);
}

#[tokio::test]
async fn a_partition_takes_exactly_one_intact_batch_of_magic_2_from_offset_0() {
    let (_home, _node, mut client) = start(&[("max.message.bytes", "1024")]).await;
    let changed = |change: fn(&mut [u8])| {
        let mut bytes = batch(1).to_vec();
        change(&mut bytes);
        Bytes::from(bytes)
    };
    let refused = [
        (Bytes::new(), ErrorCode::InvalidRecord, -1),
        (batch(1).slice(..BATCH_HEADER_LENGTH), ErrorCode::InvalidRecord, -1),
        (batch(1).repeat(2).into(), ErrorCode::InvalidRecord, -1),
        (changed(|bytes| bytes[16] = 1), ErrorCode::InvalidRecord, -1),
        (changed(|bytes| bytes[16] = 3), ErrorCode::CorruptMessage, -1),
        (changed(|bytes| bytes[60] = 9), ErrorCode::CorruptMessage, -1),
        (changed(|bytes| patch_batch(bytes, Offset(5), LeaderEpoch::NONE)), ErrorCode::InvalidRecord, 0),
        (batch(1024), ErrorCode::MessageTooLarge, -1),
    ];
    for (number, (batch, error, log_start)) in refused.into_iter().enumerate() {
        let response = client.produce(0, batch).await;
        assert_eq!((response.error_code, response.log_start_offset), (error.code(), log_start), "case {number}");
    }
    let zstd = client.produce_request(&[(0, batch_at(&[0], Compression::Zstd, ProducerFields::default()))]);
    let response = client.call(6, zstd).await.responses.remove(0).partition_responses.remove(0);
    assert_eq!(response.error_code, ErrorCode::UnsupportedCompressionType.code());
    let with_partial_batch = [&batch(1)[..], &batch(1)[..30]].concat();
    assert_eq!(client.produce(0, with_partial_batch.into()).await.base_offset, 0);
}

#[tokio::test]
async fn compressed_records_with_wrong_offset_deltas_are_numbered_again() {
    let (_home, _node, mut client) = start(&[]).await;
    let frame = [&b"\x04\x22\x4d\x18\x60\x40\x82\x18\0\0\x80"[..], &RECORD.repeat(3), &[0; 4]].concat();
    assert_eq!(client.produce(0, batch_of(Compression::Lz4, 3, &frame)).await.error_code, NO_ERROR);
    let request = client.fetch_request(&[(0, 0, 1 << 20)]);
    assert_eq!(offsets_in(&client.fetch(request).await[0]), [0, 1, 2]);
}

#[tokio::test]
async fn the_response_lists_the_records_that_failed_the_batch() {
    let (_home, _node, mut client) = start(&[("cleanup.policy", "compact")]).await;
    let (keyed, keyless) = (Record { key: Some("key".into()), ..Record::default() }, Record::default());
    let late = Record { timestamp: Timestamp(i64::MAX), ..keyed.clone() };
    let cases = [
        (vec![keyed.clone(), keyless.clone(), keyed.clone()], ErrorCode::InvalidRecord, vec![1]),
        (vec![keyless, keyed, late], ErrorCode::InvalidTimestamp, vec![0, 2]),
    ];
    for (records, error, failed) in cases {
        let response = client.produce(0, encode_batch(&records, Compression::Gzip, ProducerFields::default())).await;
        let listed: Vec<i32> = response.record_errors.iter().map(|error| error.batch_index).collect();
        assert_eq!((response.error_code, listed), (error.code(), failed));
    }
}

#[tokio::test]
async fn a_record_within_max_message_bytes_is_accepted_compressed() {
    let huge = Record { timestamp: Timestamp(7), value: Some(vec![0; 129 << 20].into()), ..Record::default() };
    let small = Record { timestamp: Timestamp(9), ..Record::default() };
    let batch = encode_batch(&[huge, small], Compression::Zstd, ProducerFields::default());

    let (_home, _node, mut client) = start(&[]).await;
    assert_eq!(client.produce(0, batch.clone()).await.error_code, ErrorCode::MessageTooLarge.code());
    let (_home, _node, mut client) = start(&[("max.message.bytes", "200000000")]).await;
    assert_eq!(client.produce(0, batch).await.error_code, NO_ERROR);
    assert_eq!(client.list_offset(11, 8).await, (NO_ERROR, 1, 9, 0), "the broker can read it too");
}

#[tokio::test]
async fn version_13_identifies_topics_by_id() {
    let (_home, _node, mut client) = start(&[]).await;
    let request = client.produce_request(&[(0, batch(1)), (2, batch(1))]);
    let topic = client.call(13, request).await.responses.remove(0);
    let codes: Vec<i16> = topic.partition_responses.iter().map(|partition| partition.error_code).collect();
    assert_eq!((topic.topic_id, codes), (client.topic_id, vec![NO_ERROR, ErrorCode::UnknownTopicOrPartition.code()]));
    for unknown in [Uuid::nil(), Uuid::from_u128(77)] {
        client.topic_id = unknown;
        assert_eq!(client.produce(0, batch(1)).await.error_code, ErrorCode::UnknownTopicId.code());
    }
}

#[tokio::test]
async fn a_retried_batch_gets_the_append_time_of_the_original() {
    let (_home, _node, mut client) = start(&[("message.timestamp.type", "LogAppendTime")]).await;
    let batch = batch_at(&[5], Compression::None, ProducerFields { id: 3, epoch: 0, base_sequence: 0 });
    let first = client.produce(0, batch.clone()).await;
    std::thread::sleep(Duration::from_millis(5));
    assert!(5 < first.log_append_time_ms);
    assert_eq!(client.produce(0, batch).await, first);
}

#[tokio::test]
async fn a_timeout_of_zero_is_enough_without_followers() {
    let (_home, _node, mut client) = start(&[]).await;
    for acks in [1, -1] {
        let request = client.produce_request(&[(0, batch(1))]).with_acks(acks).with_timeout_ms(0);
        assert_eq!(client.call(13, request).await.responses[0].partition_responses[0].error_code, NO_ERROR);
    }
    assert_eq!(client.delete_records(1, 0).await, (NO_ERROR, 1));
}
