//! Tests of the fetch session cache.

use bytes::Bytes;
use protocol::messages::fetch_request::{FetchTopic, ForgottenTopic};
use protocol::messages::topic_name;
use storage::Records;

use super::*;

const BY_NAME: i16 = 12;
const BY_ID: i16 = 13;
const FOLLOWER: Follower = (BrokerId(2), BrokerEpoch(7));

fn request(id: i32, epoch: i32, named: &[(i32, i64)]) -> FetchRequest {
    let partition = |&(index, offset): &(i32, i64)| {
        FetchPartition::default().with_partition(index).with_fetch_offset(offset).with_current_leader_epoch(5)
    };
    let topic = FetchTopic::default().with_topic(topic_name("orders"));
    let topic = topic.with_partitions(named.iter().map(partition).collect());
    FetchRequest::default().with_session_id(id).with_session_epoch(epoch).with_topics(vec![topic])
}

fn key(index: i32) -> Key {
    Key { topic: Topic::Name(topic_name("orders")), index }
}

fn at(seconds: u64) -> Time {
    Time::ZERO + Duration::from_secs(seconds)
}

fn quiet(high_watermark: i64) -> PartitionResponse {
    PartitionResponse { high_watermark, ..PartitionResponse::default() }
}

/// A cache whose session ids count up from 1.
struct Fixture {
    sessions: FetchSessions,
    entropy: u64,
}

impl Fixture {
    fn new(slots: usize) -> Fixture {
        Fixture { sessions: FetchSessions::new(slots, Duration::from_secs(10), Planted::NONE), entropy: 0 }
    }

    fn end(
        &mut self,
        now: Time,
        SessionFetch { context, requests, .. }: SessionFetch,
        response: impl Fn(i32) -> PartitionResponse,
    ) -> (Result<i32, (ErrorCode, i32)>, Vec<i32>) {
        let results = requests.into_iter().map(|PartitionRequest { key, params, .. }| PartitionResult {
            response: response(key.index),
            key,
            params,
        });
        let mut results: Vec<PartitionResult> = results.collect();
        let entropy = &mut self.entropy;
        let ended = self.sessions.end(now, &context, &mut results, || {
            *entropy += 1;
            *entropy << 33
        });
        (ended, results.iter().map(|results| results.key.index).collect())
    }

    /// Runs one fetch. Returns the session id and the partitions in the response.
    fn fetch(
        &mut self,
        now: Time,
        request: &FetchRequest,
        is_follower: bool,
        response: impl Fn(i32) -> PartitionResponse,
    ) -> Result<(i32, Vec<i32>), ErrorCode> {
        let begun = self.sessions.begin(now, BY_NAME, request, is_follower.then_some(FOLLOWER))?;
        let (ended, sent) = self.end(now, begun, response);
        Ok((ended.unwrap(), sent))
    }

    fn create_session(&mut self, now: Time, size: i32, is_follower: bool) -> i32 {
        let named: Vec<_> = (0..size).map(|index| (index, 0)).collect();
        self.fetch(now, &request(0, 0, &named), is_follower, |_| quiet(0)).unwrap().0
    }

    fn keeps(&self, id: i32) -> bool {
        self.sessions.slots.lock().by_id.contains_key(&id)
    }
}

#[test]
fn unchanged_partitions_are_omitted_and_changes_are_sent_once() {
    let mut fixture = Fixture::new(10);
    let (id, sent) = fixture.fetch(at(0), &request(0, 0, &[(0, 7), (1, 8)]), false, |_| quiet(3)).unwrap();
    assert_eq!((id, sent), (1, vec![0, 1]));
    let high_watermark = |index| quiet(3 + i64::from(index));
    assert_eq!(fixture.fetch(at(0), &request(id, 1, &[]), false, high_watermark), Ok((id, vec![1])));
    assert_eq!(fixture.fetch(at(0), &request(id, 2, &[]), false, high_watermark), Ok((id, vec![])));
    let log_start = |index| PartitionResponse { log_start: 1 - i64::from(index), ..high_watermark(index) };
    assert_eq!(fixture.fetch(at(0), &request(id, 3, &[]), false, log_start), Ok((id, vec![0])));
}

#[test]
fn records_errors_recoveries_and_diverging_epochs_are_always_sent() {
    let mut fixture = Fixture::new(10);
    let id = fixture.create_session(at(0), 1, true);
    let error =
        || PartitionResponse { error_code: 6, high_watermark: -1, log_start: -1, ..PartitionResponse::default() };
    let diverging_epoch = || PartitionResponse { diverging_epoch: Some((LeaderEpoch(1), Offset(2))), ..quiet(0) };
    let records = || PartitionResponse { records: Bytes::from_static(b"records").into(), ..quiet(0) };
    let sent: [(fn() -> PartitionResponse, bool); 11] = [
        (error, true),
        (error, true),
        (|| quiet(0), true),
        (|| quiet(0), false),
        (records, true),
        (records, true),
        (|| quiet(0), false),
        (diverging_epoch, true),
        (diverging_epoch, true),
        (|| quiet(0), true),
        (|| quiet(0), false),
    ];
    for (epoch, (response, is_sent)) in (1..).zip(sent) {
        let (_, sent) = fixture.fetch(at(0), &request(id, epoch, &[]), true, |_| response()).unwrap();
        assert_eq!(!sent.is_empty(), is_sent, "{epoch}");
    }
}

#[test]
fn unlisted_partitions_are_fetched_as_before_until_they_are_forgotten() {
    let mut fixture = Fixture::new(10);
    let (id, _) = fixture.fetch(at(0), &request(0, 0, &[(0, 7), (1, 8)]), true, |_| quiet(0)).unwrap();
    let SessionFetch { requests, .. } =
        fixture.sessions.begin(at(0), BY_NAME, &request(id, 1, &[(1, 5), (2, 9)]), Some(FOLLOWER)).unwrap();
    let params: Vec<_> =
        requests.iter().map(|each| (each.key.index, each.params.offset.0, each.params.leader_epoch.0)).collect();
    assert_eq!(params, [(0, 7, 5), (1, 5, 5), (2, 9, 5)]);
    let topic = ForgottenTopic::default().with_topic(topic_name("orders")).with_partitions(vec![0, 2, 3]);
    let forgets = request(id, 2, &[]).with_forgotten_topics_data(vec![topic]);
    let SessionFetch { requests, .. } = fixture.sessions.begin(at(0), BY_NAME, &forgets, Some(FOLLOWER)).unwrap();
    assert_eq!(requests.iter().map(|each| each.key.index).collect::<Vec<_>>(), [1]);
    assert_eq!(fixture.sessions.slots.lock().partitions, 1);
}

#[test]
fn a_session_without_partitions_is_closed() {
    let mut fixture = Fixture::new(10);
    let id = fixture.create_session(at(0), 1, false);
    let topic = ForgottenTopic::default().with_topic(topic_name("orders")).with_partitions(vec![0]);
    let forgets = request(id, 1, &[]).with_forgotten_topics_data(vec![topic]);
    assert_eq!(fixture.fetch(at(0), &forgets, false, |_| quiet(0)), Ok((NO_SESSION, vec![])));
    assert!(!fixture.keeps(id));
}

#[test]
fn only_the_next_epoch_is_accepted() {
    let mut fixture = Fixture::new(10);
    let id = fixture.create_session(at(0), 1, false);
    let begin = |epoch| fixture.sessions.begin(at(0), BY_NAME, &request(id, epoch, &[]), None).map(drop);
    assert_eq!(begin(2), Err(ErrorCode::InvalidFetchSessionEpoch), "a request was lost");
    assert_eq!(begin(1), Ok(()));
    assert_eq!(begin(1), Err(ErrorCode::InvalidFetchSessionEpoch), "a duplicate request");
    assert_eq!(begin(2), Ok(()));
    let unknown = fixture.sessions.begin(at(0), BY_NAME, &request(id + 1, 3, &[]), None);
    assert_eq!(unknown.map(drop), Err(ErrorCode::FetchSessionIdNotFound));
    let by_id = fixture.sessions.begin(at(0), BY_ID, &request(id, 3, &[]), None);
    assert_eq!(by_id.map(drop), Err(ErrorCode::FetchSessionTopicIdError));
}

#[test]
fn a_fetch_that_the_next_one_overtakes_fails() {
    let mut fixture = Fixture::new(10);
    let id = fixture.create_session(at(0), 1, false);
    let first = fixture.sessions.begin(at(0), BY_NAME, &request(id, 1, &[]), None).unwrap();
    let second = fixture.sessions.begin(at(0), BY_NAME, &request(id, 2, &[]), None).unwrap();
    assert_eq!(fixture.end(at(0), first, |_| quiet(9)).0, Err((ErrorCode::InvalidFetchSessionEpoch, id)));
    assert_eq!(fixture.end(at(0), second, |_| quiet(9)), (Ok(id), vec![0]));
}

#[test]
fn a_full_fetch_closes_its_session_and_the_final_epoch_creates_none() {
    let mut fixture = Fixture::new(10);
    let first = fixture.create_session(at(0), 1, false);
    let (second, _) = fixture.fetch(at(0), &request(first, FIRST_EPOCH, &[(0, 0)]), false, |_| quiet(0)).unwrap();
    assert!(second != first && !fixture.keeps(first) && fixture.keeps(second));
    let last = fixture.fetch(at(0), &request(second, LAST_EPOCH, &[(0, 0)]), false, |_| quiet(0));
    assert_eq!(last, Ok((NO_SESSION, vec![0])));
    assert!(!fixture.keeps(second));
    let sessionless = fixture.fetch(at(0), &request(0, LAST_EPOCH, &[(0, 0)]), false, |_| quiet(0));
    assert_eq!(sessionless, Ok((NO_SESSION, vec![0])));
}

#[test]
fn epochs_wrap_around_to_one() {
    assert_eq!((next_epoch(0), next_epoch(41), next_epoch(i32::MAX)), (1, 42, 1));
}

#[test]
fn a_partition_that_returned_records_is_read_last_next_time() {
    let mut fixture = Fixture::new(10);
    let id = fixture.create_session(at(0), 3, false);
    let first_has_records = |index| PartitionResponse {
        records: if index == 0 { Bytes::from_static(b"records").into() } else { Records::default() },
        ..quiet(0)
    };
    fixture.fetch(at(0), &request(id, 1, &[]), false, first_has_records).unwrap();
    let SessionFetch { requests, .. } = fixture.sessions.begin(at(0), BY_NAME, &request(id, 2, &[]), None).unwrap();
    assert_eq!(requests.into_iter().map(|each| each.key).collect::<Vec<_>>(), [key(1), key(2), key(0)]);
}

#[test]
fn a_full_cache_evicts_the_session_with_the_lowest_priority() {
    let mut fixture = Fixture::new(2);
    let (small, large) = (fixture.create_session(at(0), 1, false), fixture.create_session(at(1), 3, false));
    assert_eq!(fixture.create_session(at(60), 2, false), NO_SESSION, "both sessions are new and in use");
    let follower = fixture.create_session(at(60), 1, true);
    assert!(follower != NO_SESSION && !fixture.keeps(small), "a follower's session evicts a consumer's");
    fixture.fetch(at(121), &request(large, 1, &[]), false, |_| quiet(0)).unwrap();
    assert_eq!(fixture.create_session(at(122), 2, false), NO_SESSION, "the old one is larger");
    let larger = fixture.create_session(at(122), 4, false);
    assert!(larger != NO_SESSION && !fixture.keeps(large));
    let next = fixture.create_session(at(181), 1, false);
    assert!(next != NO_SESSION && !fixture.keeps(follower), "it was unused for two minutes");
    assert_eq!(fixture.sessions.slots.lock().partitions, 5);
    assert_eq!(Fixture::new(0).create_session(at(0), 1, true), NO_SESSION);
}

#[test]
fn the_number_of_cached_partitions_is_bounded() {
    let mut fixture = Fixture::new(10);
    let most = i32::try_from(PARTITIONS_MAX).unwrap();
    let id = fixture.create_session(at(0), most, true);
    assert_eq!(fixture.create_session(at(0), 1, true), NO_SESSION);
    let more = fixture.sessions.begin(at(0), BY_NAME, &request(id, 1, &[(most, 0)]), Some(FOLLOWER));
    assert_eq!(more.map(drop), Err(ErrorCode::FetchSessionIdNotFound));
    assert!(!fixture.keeps(id) && fixture.sessions.slots.lock().partitions == 0);
}

#[test]
fn the_planted_bug_drops_the_leader_epoch() {
    let mut fixture = Fixture::new(1);
    fixture.sessions.planted = Planted::NONE.with(model::Bug::SessionWithoutEpoch);
    let id = fixture.create_session(at(0), 1, true);
    let SessionFetch { requests, .. } =
        fixture.sessions.begin(at(0), BY_NAME, &request(id, 1, &[]), Some(FOLLOWER)).unwrap();
    assert_eq!(requests[0].params.leader_epoch, LeaderEpoch::NONE);
}

const NOTHING: [i32; 0] = [];

fn settled(high_watermark: i64) -> PartitionResponse {
    PartitionResponse { is_settled: true, ..quiet(high_watermark) }
}

impl Fixture {
    /// Runs a follower's fetch in which every partition is settled. Returns the partitions that it read.
    fn reads(&mut self, now: Time, follower: Follower, request: &FetchRequest) -> Vec<i32> {
        let begun = self.sessions.begin(now, BY_NAME, request, Some(follower)).unwrap();
        let reads = begun.requests.iter().map(|each| each.key.index).collect();
        self.end(now, begun, |_| settled(0)).0.unwrap();
        reads
    }
}

/// A follower's session with three idle partitions.
fn settled_session() -> (Fixture, i32) {
    let mut fixture = Fixture::new(10);
    let (id, _) = fixture.fetch(at(0), &request(0, 0, &[(0, 0), (1, 0), (2, 0)]), true, |_| settled(0)).unwrap();
    assert_eq!(fixture.reads(at(9), FOLLOWER, &request(id, 1, &[])), [0, 1, 2], "no partition has settled yet");
    assert_eq!(fixture.reads(at(9), FOLLOWER, &request(id, 2, &[])), NOTHING);
    (fixture, id)
}

#[test]
fn a_settled_partition_is_read_when_it_is_listed_or_changes() {
    let (mut fixture, id) = settled_session();
    assert_eq!(fixture.reads(at(9), FOLLOWER, &request(id, 3, &[(1, 5), (3, 0)])), [1, 3]);
    let SessionFetch { changes, context, requests } =
        fixture.sessions.begin(at(9), BY_NAME, &request(id, 4, &[]), Some(FOLLOWER)).unwrap();
    assert!(requests.is_empty());
    changes.notify(1, true);
    changes.notify(9, true);
    assert_eq!(changes.take(), [1, 9].into());
    assert_eq!(
        context.request_for(1).map(|each| (each.number, each.key, each.params.offset)),
        Some((1, key(1), Offset(5)))
    );
    assert_eq!(context.request_for(9), None, "there is no such partition");
    let seen =
        SessionFetch { requests: context.request_for(1).into_iter().collect(), context, changes: changes.clone() };
    assert_eq!(fixture.end(at(9), seen, |_| quiet(0)), (Ok(id), vec![]));
    changes.notify(3, false);
    changes.notify(0, true);
    assert_eq!(
        fixture.reads(at(9), FOLLOWER, &request(id, 5, &[])),
        [0, 1, 3],
        "one had not settled, two changed since"
    );
    assert_eq!(fixture.reads(at(9), FOLLOWER, &request(id, 6, &[])), NOTHING);
}

#[test]
fn all_partitions_are_read_periodically_and_after_a_new_broker_epoch() {
    let (mut fixture, id) = settled_session();
    let (before, after) = (Duration::from_millis(499), Duration::from_millis(500));
    assert_eq!(fixture.reads(at(9) + before, FOLLOWER, &request(id, 3, &[])), NOTHING);
    assert_eq!(fixture.reads(at(9) + after, FOLLOWER, &request(id, 4, &[])), [0, 1, 2]);
    let again = (FOLLOWER.0, BrokerEpoch(FOLLOWER.1.0 + 1));
    assert_eq!(fixture.reads(at(9) + after, again, &request(id, 5, &[])), [0, 1, 2]);
    assert_eq!(fixture.reads(at(9) + after, again, &request(id, 6, &[])), NOTHING);
    let short_lag = FetchSessions::new(1, Duration::from_millis(800), Planted::NONE);
    assert_eq!(short_lag.scan_interval, Duration::from_millis(100), "a short lag limit shortens the interval");
}

#[test]
fn all_partitions_are_read_after_an_abandoned_fetch() {
    let (fixture, id) = settled_session();
    let abandoned = fixture.sessions.begin(at(9), BY_NAME, &request(id, 3, &[]), Some(FOLLOWER)).unwrap();
    let next = fixture.sessions.begin(at(9), BY_NAME, &request(id, 4, &[]), Some(FOLLOWER)).unwrap();
    assert_eq!(next.requests.len(), 3);
    assert!(!Arc::ptr_eq(&abandoned.changes, &next.changes), "the fetches do not share changes");
}

#[test]
fn a_forgotten_partition_is_not_read_until_it_is_listed_again() {
    let (mut fixture, id) = settled_session();
    let topic = ForgottenTopic::default().with_topic(topic_name("orders")).with_partitions(vec![0, 1]);
    let forgets = request(id, 3, &[]).with_forgotten_topics_data(vec![topic]);
    assert_eq!(fixture.reads(at(10), FOLLOWER, &forgets), [2]);
    // As in Kafka, a partition that is added goes to the end.
    assert_eq!(fixture.reads(at(11), FOLLOWER, &request(id, 4, &[(0, 0)])), [2, 0]);
}

#[test]
fn a_consumer_fetch_reads_all_partitions() {
    let mut fixture = Fixture::new(10);
    let (id, _) = fixture.fetch(at(0), &request(0, 0, &[(0, 0), (1, 0)]), false, |_| settled(0)).unwrap();
    for epoch in 1..4 {
        let begun = fixture.sessions.begin(at(0), BY_NAME, &request(id, epoch, &[]), None).unwrap();
        assert_eq!(
            begun.requests.iter().map(|each| (each.number, each.key.index)).collect::<Vec<_>>(),
            [(0, 0), (1, 1)]
        );
        fixture.end(at(0), begun, |_| settled(0)).0.unwrap();
    }
}
