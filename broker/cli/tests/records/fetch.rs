//! How much a fetch returns, and when. A fetch that waits wrongly fails its test with a timeout.

use std::time::Instant;

use super::*;

/// Longer than [`TIMEOUT`].
const FOR_EVER_MS: i32 = 600_000;

#[tokio::test]
async fn a_backlog_is_returned_at_once_even_if_its_batches_fall_short_of_min_bytes() {
    let (_home, _node, mut client) = start(&[]).await;
    for _ in 0..3 {
        client.produce(0, batch(1_000)).await;
    }
    let limited_by_partition = client.fetch_request(&[(0, 0, 2_500)]).with_min_bytes(2_500);
    let limited_by_request = client.fetch_request(&[(0, 0, 1 << 20)]).with_max_bytes(2_500).with_min_bytes(1 << 20);
    for request in [limited_by_partition, limited_by_request] {
        assert_eq!(offsets_in(&client.fetch(request.with_max_wait_ms(FOR_EVER_MS)).await[0]), [0, 1]);
    }

    let (began, request) = (Instant::now(), client.fetch_request(&[(0, 1, 2_500)]).with_min_bytes(2_500));
    assert_eq!(offsets_in(&client.fetch(request.with_max_wait_ms(200)).await[0]), [1, 2]);
    assert!(Duration::from_millis(200) <= began.elapsed(), "the end of the log waits for more");
}

#[tokio::test]
async fn a_fetch_from_an_older_segment_does_not_wait() {
    let (_home, _node, mut client) = start(&[("segment.bytes", "1048576")]).await;
    for _ in 0..2 {
        client.produce(0, batch(600_000)).await;
    }
    let request = client.fetch_request(&[(0, 0, 8 << 20)]).with_min_bytes(8 << 20).with_max_wait_ms(FOR_EVER_MS);
    assert_eq!(offsets_in(&client.fetch(request).await[0]), [0]);
}

#[tokio::test]
async fn only_the_first_batch_of_a_response_may_exceed_the_limits() {
    let (_home, _node, mut client) = start(&[]).await;
    for partition in [0, 1] {
        client.produce(partition, batch(1_000)).await;
    }
    for (partition_bytes_max, bytes_max) in [(0, 0), (10, 1 << 20), (1 << 20, 1_500)] {
        let request = client.fetch_request(&[(1, 0, partition_bytes_max), (0, 0, partition_bytes_max)]);
        let fetched = client.fetch(request.with_max_bytes(bytes_max)).await;
        assert_eq!((offsets_in(&fetched[0]), offsets_in(&fetched[1])), (vec![0], vec![]));
    }
}

#[tokio::test]
async fn an_unknown_partition_ends_the_wait_only_if_there_is_no_other() {
    let (_home, _node, mut client) = start(&[]).await;
    let alone = client.fetch_request(&[(9, 0, 100)]).with_min_bytes(1).with_max_wait_ms(FOR_EVER_MS);
    assert_eq!(client.fetch(alone).await[0].error_code, ErrorCode::UnknownTopicOrPartition.code());
    let (began, both) = (Instant::now(), client.fetch_request(&[(0, 0, 100), (9, 0, 100)]).with_min_bytes(1));
    assert_eq!(client.fetch(both.with_max_wait_ms(200)).await.len(), 2);
    assert!(Duration::from_millis(200) <= began.elapsed());
}

#[tokio::test]
async fn a_repeated_partition_is_read_once_with_its_last_parameters() {
    let (_home, _node, mut client) = start(&[]).await;
    client.produce(0, batch(1)).await;
    let request = client.fetch_request(&[(0, 99, 100), (0, 0, 100)]);
    assert_eq!(client.fetch(request).await.iter().map(offsets_in).collect::<Vec<_>>(), [[0]]);
}
