//! `trial serve --data`: what a kept cluster has after a kill, a stop, or a migration.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::Path;
use std::time::SystemTime;

use bytes::Bytes;
use model::{Marker, Timestamp, batches};
use protocol::messages::*;
use protocol::records::{Compression, ProducerFields, Record, decode_batches, encode_batch};
use protocol::{decode_response, encode_request};

use super::*;

const FIXTURE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/exhaustive/serve/ab046af");

fn call<R: AnyRequest>(port: u16, version: i16, request: &R) -> R::Response {
    let frame = encode_request(version, 7, &string("test"), request).unwrap();
    decode_response::<R>(version, ask(port, &frame[4..]).into()).unwrap()
}

/// Asks one broker after the other until `pick` accepts a response.
fn call_any<R: AnyRequest, T>(site: &Site, version: i16, request: &R, pick: impl Fn(R::Response) -> Option<T>) -> T {
    let attempt = |attempt: u16| {
        std::thread::sleep(Duration::from_millis(u64::from(attempt / 3)));
        pick(call(site.first + 1 + attempt % 3, version, request))
    };
    (0..600).find_map(attempt).unwrap()
}

fn now() -> i64 {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap().as_millis() as i64
}

/// Creates a topic whose records get the broker's time. Returns its id.
fn create(site: &Site, name: &str) -> Uuid {
    let settings = [("message.timestamp.type", "LogAppendTime"), ("file.delete.delay.ms", "0")].map(|(key, value)| {
        create_topics_request::CreatableTopicConfig::default().with_name(string(key)).with_value(Some(string(value)))
    });
    let topic = create_topics_request::CreatableTopic::default().with_name(topic_name(name));
    let topic = topic.with_num_partitions(1).with_replication_factor(3).with_configs(settings.into());
    let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(10_000);
    call_any(site, 7, &request, |response| (response.topics[0].error_code == 0).then_some(response.topics[0].topic_id))
}

fn delete(site: &Site, name: &str) {
    let request = DeleteTopicsRequest::default().with_topic_names(vec![topic_name(name)]).with_timeout_ms(10_000);
    call_any(site, 5, &request, |response| (response.responses[0].error_code == 0).then_some(()));
}

fn produce_request(topic: &str, value: &[u8]) -> ProduceRequest {
    let record =
        Record { timestamp: Timestamp(now()), value: Some(Bytes::copy_from_slice(value)), ..Record::default() };
    let batch = encode_batch(&[record], Compression::None, ProducerFields::default());
    let data = produce_request::PartitionProduceData::default().with_records(Some(batch));
    let topic =
        produce_request::TopicProduceData::default().with_name(topic_name(topic)).with_partition_data(vec![data]);
    ProduceRequest::default().with_acks(-1).with_timeout_ms(10_000).with_topic_data(vec![topic])
}

/// Returns offset and append time.
fn produce(site: &Site, topic: &str, value: &[u8]) -> (i64, i64) {
    call_any(site, 9, &produce_request(topic, value), |response| {
        let result = &response.responses[0].partition_responses[0];
        (result.error_code == 0).then_some((result.base_offset, result.log_append_time_ms))
    })
}

/// A partition from its start, for a reader of committed records.
fn fetch(site: &Site, topic: &str, partition: i32) -> fetch_response::PartitionData {
    let earliest =
        list_offsets_request::ListOffsetsPartition::default().with_partition_index(partition).with_timestamp(-2);
    let listed =
        list_offsets_request::ListOffsetsTopic::default().with_name(topic_name(topic)).with_partitions(vec![earliest]);
    let request = ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(vec![listed]);
    let start = call_any(site, 6, &request, |response| {
        Some(&response.topics[0].partitions[0]).filter(|result| result.error_code == 0).map(|result| result.offset)
    });
    let mut all = fetch_from(site, topic, partition, start);
    // A response ends with its segment, and a marker of today rolls a segment whose records are a week old.
    while let Some((last, _)) = batches(all.records.as_ref().unwrap()).map(Result::unwrap).last()
        && last.end_offset().0 < all.last_stable_offset
    {
        let next = fetch_from(site, topic, partition, last.end_offset().0);
        all.records = Some([all.records.unwrap(), next.records.unwrap()].concat().into());
        let aborted = all.aborted_transactions.get_or_insert_default();
        for one in next.aborted_transactions.into_iter().flatten() {
            if !aborted.contains(&one) {
                aborted.push(one);
            }
        }
    }
    all
}

fn fetch_from(site: &Site, topic: &str, partition: i32, start: i64) -> fetch_response::PartitionData {
    let asked = fetch_request::FetchPartition::default().with_partition(partition).with_fetch_offset(start);
    let topic = fetch_request::FetchTopic::default().with_topic(topic_name(topic));
    let topic = topic.with_partitions(vec![asked.with_partition_max_bytes(1 << 20)]);
    let request = FetchRequest::default().with_isolation_level(1).with_topics(vec![topic]);
    call_any(site, 12, &request, |mut response| {
        response.responses.pop()?.partitions.pop().filter(|result| result.error_code == 0)
    })
}

fn values(site: &Site, topic: &str) -> Vec<String> {
    let records = decode_batches(fetch(site, topic, 0).records.unwrap()).unwrap();
    records.iter().map(|stored| text(stored.record.value.as_ref().unwrap())).collect()
}

fn bytes_in(path: &Path) -> u64 {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.map(|entry| bytes_in(&entry.unwrap().path())).sum(),
        Err(_) => path.metadata().unwrap().len(),
    }
}

fn assert_replays(folder: &str) {
    let replayed = trial(&["replay", folder]);
    let printed = text(&[replayed.stdout, replayed.stderr].concat());
    assert!(replayed.status.success() && printed.contains("the same digest"), "{printed}");
}

#[test]
fn acknowledged_records_survive_a_kill_and_the_cluster_resumes_at_the_current_time() {
    let site = Site::new();
    let mut served = site.serve(&["--data", "data"]);
    create(&site, "orders");
    let mut ids = BTreeSet::new();
    for session in 0..3 {
        assert!(ids.insert(create(&site, "passing")), "a topic id is used again");
        delete(&site, "passing");
        assert_eq!(produce(&site, "orders", session.to_string().as_bytes()).0, session);
        drop(served);
        served = site.start("true", &["--data", "data"]);
        assert_eq!(values(&site, "orders"), ["0", "1", "2"][..=session as usize]);
    }
    create(&site, "clock");
    let (before, (_, appended), after) = (now(), produce(&site, "clock", b""), now());
    // A loaded machine lets the simulation fall behind; nothing lets it run ahead.
    assert!(before - 60_000 < appended && appended <= after + 100, "{before} {appended} {after}");
    site.stop(served);
    assert!(!std::fs::read_to_string(site.path("said")).unwrap().contains("misbehaved"));
    assert_replays(&site.path("data"));

    let served = site.start("true", &["--data", "data", "--record", "recording"]);
    assert_eq!(produce(&site, "orders", b"3").0, 3);
    site.stop(served);
    std::fs::remove_dir_all(site.path("data")).unwrap();
    assert_replays(&site.path("recording"));
}

#[test]
fn the_folder_shrinks_with_its_data() {
    let site = Site::new();
    let served = site.serve(&["--data", "data"]);
    let size = || bytes_in(Path::new(&site.path("data")));
    create(&site, "large");
    create(&site, "small");
    (0..8).for_each(|_| _ = produce(&site, "large", &[0; 500_000]));
    produce(&site, "small", b"before");
    assert!(12_000_000 < size(), "three replicas");
    delete(&site, "large");
    wait_for("true", || (size() < 5_000_000).to_string());
    produce(&site, "small", b"after");
    drop(served);
    assert!(text(&trial(&["replay", &site.path("data")]).stderr).contains("--record"));
    let _served = site.serve(&["--data", "data"]);
    assert_eq!(values(&site, "small"), ["before", "after"]);
}

#[test]
fn a_folder_that_cannot_be_served_is_left_as_it_is() {
    let site = Site::new();
    let served = site.serve(&["--data", "data"]);
    create(&site, "first");
    let other = Site::new();
    other.ends(other.serve(&["--record", &site.path("data")]), 2, "another `trial serve` is using");
    other.ends(other.serve(&["--data", &site.path("data")]), 2, "another `trial serve` is using");
    site.stop(served);

    let file = site.path("data/cluster.disks");
    let whole = std::fs::read(&file).unwrap();
    let refused = |content: &[u8], arguments: &[&str], because: &str| {
        std::fs::write(&file, content).unwrap();
        site.ends(site.serve(arguments), 2, because);
        assert!(std::fs::read(&file).unwrap() == content, "{because}, and it was changed");
    };
    refused(&whole, &["--data", "data", "--seed", "5"], "different scenario, seed or address");
    refused(&whole, &["--record", "data"], "holds a stored cluster");
    refused(&whole, &["--data", "data/last-session"], "can only be replayed");
    refused(&[], &["--data", "data"], "damaged at byte 0");

    // The last record, a commit, seems to reach beyond the end of the file.
    let (mut flipped, last) = (whole.clone(), whole.len() - 25);
    flipped[last + 16] ^= 64;
    refused(&flipped, &["--data", "data"], &format!("damaged at byte {last}"));
    std::fs::remove_file(&file).unwrap();
    site.ends(site.serve(&["--data", "data"]), 2, "missing");
}

#[test]
fn a_cluster_that_cannot_be_saved_ends_before_it_acknowledges() {
    let site = Site::new();
    // Blocks of 512 or 1,024 bytes, by the shell.
    let served = site.start("trap '' XFSZ && ulimit -f 1500", &["--data", "data", "--listen", &address(site.first)]);
    create(&site, "orders");
    produce(&site, "orders", b"kept");
    let metadata = call(site.first, 12, &MetadataRequest::default().with_topics(None));
    let mut leader = connect(site.first + u16::try_from(metadata.topics[0].partitions[0].leader_id.0).unwrap());
    leader
        .write_all(&encode_request(9, 7, &string("test"), &produce_request("orders", &[b'x'; 600_000])).unwrap())
        .unwrap();
    let mut response = Vec::new();
    let _end_or_reset = leader.read_to_end(&mut response);
    assert!(response.is_empty());
    site.ends(served, 2, "cannot be saved");

    let _served = site.serve(&["--data", "data"]);
    assert_eq!(values(&site, "orders")[0], "kept");
}

/// Topics, records and committed offsets, in the form of the fixture's `expected.txt`.
fn contents(site: &Site) -> String {
    let mut out = String::new();
    let mut topics = call(site.first, 12, &MetadataRequest::default().with_topics(None)).topics;
    topics.sort_by_key(|topic| topic.name.clone());
    for topic in topics.iter().filter(|topic| !topic.is_internal) {
        let name = topic.name.as_ref().unwrap().as_str();
        write!(out, "topic {name} replicas={}", topic.partitions[0].replica_nodes.len()).unwrap();
        let resource = describe_configs_request::DescribeConfigsResource::default().with_resource_type(2);
        let resource = resource.with_resource_name(string(name)).with_configuration_keys(None);
        let mut settings = call(site.first, 4, &DescribeConfigsRequest::default().with_resources(vec![resource]))
            .results
            .remove(0)
            .configs;
        settings.sort_by_key(|setting| setting.name.clone());
        for own in settings.iter().filter(|setting| setting.config_source == 1) {
            write!(out, " {}={}", own.name, own.value.as_ref().unwrap()).unwrap();
        }
        out.push('\n');
        (0..topic.partitions.len() as i32).for_each(|index| write_partition(&mut out, &fetch(site, name, index)));
    }
    for group in ["pipeline", "readers"] {
        let request = OffsetFetchRequest::default().with_group_id(group_id(group)).with_topics(None);
        let mut topics = call_any(site, 7, &request, |response| (response.error_code == 0).then_some(response.topics));
        topics.sort_by_key(|topic| topic.name.clone());
        for (name, one) in topics.iter().flat_map(|topic| topic.partitions.iter().map(|one| (topic.name.as_str(), one)))
        {
            // confluent-kafka sends the metadata with a final NUL, and does not show it.
            let metadata =
                one.metadata.as_deref().filter(|text| !text.is_empty()).unwrap_or("-").trim_end_matches('\0');
            writeln!(out, "group {group} {name}-{} {} {metadata}", one.partition_index, one.committed_offset).unwrap();
        }
    }
    out
}

fn write_partition(out: &mut String, data: &fetch_response::PartitionData) {
    writeln!(out, "  partition {} {}..{}", data.partition_index, data.log_start_offset, data.last_stable_offset)
        .unwrap();
    let mut aborted: Vec<_> = data.aborted_transactions.iter().flatten().collect();
    for (header, batch) in batches(data.records.as_ref().unwrap()).map(Result::unwrap) {
        let open = aborted
            .iter()
            .position(|one| one.producer_id.0 == header.producer_id && one.first_offset <= header.base_offset.0);
        if let (Some(open), Some(_)) = (open, Marker::of(&header, batch)) {
            aborted.remove(open);
        }
        let records = decode_batches(Bytes::copy_from_slice(batch)).unwrap();
        for stored in records.iter().filter(|stored| data.log_start_offset <= stored.offset.0) {
            let Record { timestamp, key, value, .. } = &stored.record;
            let [key, value] = [key, value].map(|bytes| text(bytes.as_deref().unwrap_or(b"-")));
            let state = if open.is_some() { " aborted" } else { "" };
            writeln!(out, "    {} {} {key} {value}{state}", stored.offset.0, timestamp.0).unwrap();
        }
    }
}

/// Under another seed the broker's timing, ids and placement differ from the recorded ones, as in a later build.
#[test]
fn a_folder_of_ab046af_is_migrated_whole_under_any_seed() {
    let recording = std::fs::read(format!("{FIXTURE}/traffic.trial")).unwrap();
    let expected = std::fs::read_to_string(format!("{FIXTURE}/expected.txt")).unwrap();
    let (header, records) = recording.split_at(recording.iter().position(|byte| *byte == b'\n').unwrap());
    for seed in [1, 99] {
        let site = Site::new();
        let mut header: serde_json::Value = serde_json::from_slice(header).unwrap();
        header["seed"] = seed.into();
        header["brokers"] = (1..=3).map(|broker| address(site.first + broker)).collect();
        let old = [header.to_string().as_bytes(), records].concat();
        std::fs::create_dir(site.path("data")).unwrap();
        std::fs::write(site.path("data/traffic.trial"), &old).unwrap();
        std::fs::write(site.path("data/cluster.disks.next"), "left by a migration that was killed").unwrap();

        let served = site.serve(&["--data", "data"]);
        let said = std::fs::read_to_string(site.path("said")).unwrap();
        let warnings: Vec<&str> = said.lines().filter(|line| line.starts_with("warning")).collect();
        // Two were sent with acks=0. The responses to four share their checksum with a Metadata response.
        let unconfirmed =
            ["automatic: the recording confirms no offset for 2", "orders: the recording confirms no offset for 4"];
        assert!(warnings.len() == 2 && unconfirmed.iter().all(|warning| said.contains(warning)), "{said}");
        assert_eq!(contents(&site), expected);
        assert_eq!(produce(&site, "automatic", b"new").0, 5);
        drop(served);

        let _served = site.serve(&["--data", "data"]);
        assert_eq!(values(&site, "automatic").last().unwrap(), "new", "it was migrated again");
        assert!(std::fs::read(site.path("data/traffic.trial")).unwrap() == old);
    }
}
