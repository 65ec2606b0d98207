//! The memory budget of a real broker, under clients that send or read too slowly.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use bytes::Bytes;
use client::{ClientConfig, Message, ProducerConfig, TransactionalProducer};
use host::real::RealHost;
use protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use protocol::messages::metadata_request::MetadataRequestTopic;
use protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use protocol::messages::{AnyRequest, FetchRequest, MetadataRequest, ProduceRequest, string, topic_name};
use protocol::records::{Compression, ProducerFields, Record, encode_batch};
use protocol::{ErrorCode, NO_ERROR, decode_response, encode_request};
use tempfile::TempDir;

use super::TIMEOUT;
use crate::support::{Running, printed, resident_bytes, run, single_with};

struct Broker {
    process: Running,
    address: String,
    home: TempDir,
}

impl Broker {
    /// With the compacted topic `orders`.
    fn with_budget(bytes: usize) -> Broker {
        let home = tempfile::tempdir().unwrap();
        let [data, file] = ["data", "broker.toml"].map(|name| home.path().join(name).to_str().unwrap().to_owned());
        std::fs::write(&file, format!("flush.policy = \"os\"\nmemory.budget.bytes = {bytes}\n")).unwrap();
        let (process, address) = single_with(&data, &["--config", &file]);
        printed(run(&["topic", "create", "orders", "--config", "cleanup.policy=compact", "--bootstrap", &address]));
        let broker = Broker { process, address, home };
        eventually(|| broker.produce(&produce(1, None)) == NO_ERROR);
        broker
    }

    fn send(&self, bytes: &[u8]) -> TcpStream {
        connect_and_send(&self.address, bytes)
    }

    fn produce(&self, request: &[u8]) -> i16 {
        produced(&mut self.send(request))
    }

    fn resident_megabytes(&self) -> u64 {
        resident_bytes(self.process.id()) >> 20
    }
}

fn connect_and_send(address: &str, bytes: &[u8]) -> TcpStream {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    stream.write_all(bytes).unwrap();
    stream
}

#[track_caller]
fn eventually(mut holds: impl FnMut() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !holds() {
        assert!(Instant::now() < deadline);
        std::thread::sleep(Duration::from_millis(20));
    }
}

fn frame<R: AnyRequest>(request: &R) -> Vec<u8> {
    encode_request(4, 0, &string("test"), request).unwrap().to_vec()
}

fn response<R: AnyRequest>(stream: &mut TcpStream) -> R::Response {
    let mut length = [0; 4];
    stream.read_exact(&mut length).unwrap();
    let mut frame = vec![0; u32::from_be_bytes(length) as usize];
    stream.read_exact(&mut frame).unwrap();
    decode_response::<R>(4, frame.into()).unwrap()
}

fn produced(stream: &mut TcpStream) -> i16 {
    response::<ProduceRequest>(stream).responses[0].partition_responses[0].error_code
}

fn produce(value_bytes: usize, producer: Option<ProducerFields>) -> Vec<u8> {
    let record =
        Record { key: Some(Bytes::from("key")), value: Some(vec![7; value_bytes].into()), ..Record::default() };
    let batch = encode_batch(&[record], Compression::None, producer.unwrap_or_default());
    let partition = PartitionProduceData::default().with_records(Some(batch));
    let topic = TopicProduceData::default().with_name(topic_name("orders")).with_partition_data(vec![partition]);
    frame(&ProduceRequest::default().with_acks(-1).with_timeout_ms(30_000).with_topic_data(vec![topic]))
}

/// With `read_committed`.
fn fetch(offset: i64, bytes_max: i32) -> Vec<u8> {
    let partition = FetchPartition::default().with_fetch_offset(offset).with_partition_max_bytes(bytes_max);
    let topic = FetchTopic::default().with_topic(topic_name("orders")).with_partitions(vec![partition]);
    frame(&FetchRequest::default().with_isolation_level(1).with_max_bytes(bytes_max).with_topics(vec![topic]))
}

#[test]
fn simultaneous_large_requests_wait_and_idle_connections_keep_nothing() {
    let (broker, request) = (Broker::with_budget(4 << 20), produce(500_000, None));
    let before = broker.resident_megabytes();
    let (address, (most, rest)) = (&broker.address, request.split_at(450_000));
    let send = || {
        let mut stream = connect_and_send(address, most);
        std::thread::sleep(Duration::from_millis(300));
        stream.write_all(rest).unwrap();
        assert_eq!(produced(&mut stream), NO_ERROR);
        stream
    };
    let _idle: Vec<TcpStream> = std::thread::scope(|scope| {
        let producers: Vec<_> = (0..200).map(|_| scope.spawn(send)).collect();
        producers.into_iter().map(|producer| producer.join().unwrap()).collect()
    });
    let grown = broker.resident_megabytes().saturating_sub(before);
    assert!(grown < 50, "{grown} MB for requests of 100 MB");
}

#[test]
#[cfg(all(target_os = "linux", target_env = "gnu"))]
fn threads_share_one_arena_for_each_cpu() {
    let broker = Broker::with_budget(4 << 20);
    let maps = std::fs::read_to_string(format!("/proc/{}/maps", broker.process.id())).unwrap();
    // Each arena but the first reserves an aligned block of 64 MiB, of which this broker uses less than half.
    let is_reserve = |line: &&str| {
        let mut addresses = line.split(['-', ' ']).map(|address| u64::from_str_radix(address, 16).unwrap());
        let (start, end) = (addresses.next().unwrap(), addresses.next().unwrap());
        line.contains(" ---p ") && 32 << 20 < end - start
    };
    let arenas = 1 + maps.lines().filter(is_reserve).count();
    assert!(arenas <= std::thread::available_parallelism().unwrap().get().max(2), "{arenas} arenas");
}

#[test]
fn consumers_that_do_not_read_hold_little_and_get_everything_later() {
    let (broker, request) = (Broker::with_budget(4 << 20), produce(500_000, None));
    (0..20).for_each(|_| assert_eq!(broker.produce(&request), NO_ERROR));
    let before = broker.resident_megabytes();
    let fetch = fetch(0, 50 << 20);
    let mut consumers: Vec<TcpStream> = (0..20).map(|_| broker.send(&fetch)).collect();
    consumers.iter().for_each(|consumer| assert_eq!(consumer.peek(&mut [0]).unwrap(), 1));
    let grown = broker.resident_megabytes().saturating_sub(before);
    assert!(grown < 50, "{grown} MB for responses of 200 MB");
    assert_eq!(broker.produce(&request), NO_ERROR);
    let fetched = response::<FetchRequest>(&mut consumers[0]);
    assert_eq!(model::batches(fetched.responses[0].partitions[0].records.as_ref().unwrap()).count(), 21);
}

#[test]
fn stalled_requests_hold_up_no_small_ones_and_are_closed_for_large_ones() {
    let (broker, request) = (Broker::with_budget(256 << 10), produce(50_000, None));
    let mut announcers: Vec<TcpStream> = (0..20).map(|_| broker.send(&request[..100])).collect();
    // Four of them leave less than one more needs.
    let mut stalled: Vec<TcpStream> = (0..4).map(|_| broker.send(&request[..49_000])).collect();
    assert_eq!(broker.produce(&produce(1, None)), NO_ERROR);
    assert_eq!(broker.produce(&produce(900_000, None)), NO_ERROR, "larger than the whole budget");

    // This request fits, and its response does not.
    let name = |number| MetadataRequestTopic::default().with_name(Some(topic_name(&format!("{number}"))));
    let topics = MetadataRequest::default().with_allow_auto_topic_creation(false);
    let mut query = broker.send(&frame(&topics.with_topics(Some((0..3_000).map(name).collect()))));
    assert_eq!(broker.produce(&request), NO_ERROR);
    assert_eq!(response::<MetadataRequest>(&mut query).topics.len(), 3_000);

    stalled.iter_mut().for_each(|stream| assert_eq!(stream.read(&mut [0]).unwrap(), 0, "it is closed"));
    announcers[0].write_all(&request[100..]).unwrap();
    assert_eq!(produced(&mut announcers[0]), NO_ERROR);
}

#[test]
fn new_producers_are_refused_while_producer_state_fills_its_share() {
    let broker = Broker::with_budget(64 << 10);
    let send = |id, base_sequence| broker.produce(&produce(1, Some(ProducerFields { id, epoch: 0, base_sequence })));
    (0..100).for_each(|id| assert_eq!(send(id, 0), NO_ERROR));
    let mut ids = 100..;
    eventually(|| send(ids.next().unwrap(), 0) == ErrorCode::NotEnoughReplicas.code());
    assert_eq!(send(0, 1), NO_ERROR, "known producers continue");
    assert_eq!(broker.produce(&produce(1, None)), NO_ERROR);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fetch_lists_only_the_aborted_transactions_among_its_records() {
    let broker = Broker::with_budget(64 << 10);
    let host = RealHost::new(broker.home.path().join("client")).unwrap();
    let config = ProducerConfig::new(ClientConfig::new(vec![broker.address.parse().unwrap()]));
    let mut producer = TransactionalProducer::begin(host, config, "billing", TIMEOUT).await.unwrap();
    for _ in 0..10 {
        let message = Message::new(vec![7; 20_000]).with_key("key");
        producer.send(&"orders".into(), Some(0), message).await.unwrap();
        producer.abort().await.unwrap();
    }
    let listed = |offset, bytes_max| -> Vec<i64> {
        let fetched = response::<FetchRequest>(&mut broker.send(&fetch(offset, bytes_max)));
        fetched.responses[0].partitions[0].aborted_transactions.iter().flatten().map(|one| one.first_offset).collect()
    };
    // Offset 0 has a segment of its own, since its timestamp is old.
    eventually(|| listed(1, 1 << 20).len() == 10);
    assert_eq!(listed(0, 1), [0_i64; 0], "only the record before the first transaction");
    assert_eq!(listed(3, 1), [3], "from memory");
    assert_eq!(listed(3, 70_000), [3, 5, 7], "from the file");
}

#[test]
fn requests_without_a_response_are_all_processed_however_many_arrive_at_once() {
    let broker = Broker::with_budget(4 << 20);
    let (acknowledged, mut unacknowledged) = (produce(1, None), produce(1, None));
    // Behind the length, the header, the client id and the absent transactional id.
    unacknowledged[20..22].fill(0);
    let mut stream = broker.send(&[unacknowledged.repeat(70), acknowledged].concat());
    assert_eq!(response::<ProduceRequest>(&mut stream).responses[0].partition_responses[0].base_offset, 71);
}
