//! `trial import`: the files of a Kafka cluster, as people save them.

use std::collections::BTreeSet;

use scenarios::Spec;

const SERVER: &str = include_str!("../../examples/cluster/server.properties");
const TOPICS: &str = include_str!("../../examples/cluster/topics.txt");

/// The brokers from 1 are in three racks, in turn.
fn import(files: &[&[u8]], brokers: u32) -> Result<String, String> {
    let files: Vec<_> = (1..).zip(files).map(|(number, bytes)| (format!("file{number}"), bytes.to_vec())).collect();
    let racks = (1..=brokers).zip(["a", "b", "c"].map(String::from).into_iter().cycle()).collect();
    scenarios::internal::import(&files, &racks).map_err(|error| error.to_string())
}

#[test]
fn a_small_cluster_is_copied_without_its_secrets() {
    let client = b"acks=1\ngroup.id=billing\ngroup.instance.id=${POD}\nsession.timeout.ms=45000\nlingr.ms=7\n\
        sasl.jaas.config=Module required\n  password=\"hunter2\";\nhunter.two\nmax.poll.records=${RECORDS}";
    insta::assert_snapshot!(import(&[SERVER.as_bytes(), TOPICS.as_bytes(), client], 6).unwrap());
}

#[test]
fn the_way_in_which_topics_were_saved_or_pasted_changes_nothing() {
    let expected = import(&[TOPICS.as_bytes()], 6).unwrap();
    let pasted = format!("$ kafka-topics --describe\n[12:00] WARN slow\n{}$ ", TOPICS.replace('\t', "\u{a0}  "));
    let windows =
        format!("\u{feff}{}", TOPICS.replace('\n', "\r\n")).encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [pasted.into_bytes(), windows, TOPICS.replace(": ", ":").into_bytes()] {
        assert_eq!(import(&[&bytes], 6).unwrap(), expected);
    }
}

#[test]
fn a_bad_file_is_refused_with_its_line_and_without_its_values() {
    for (text, error) in [
        (TOPICS.trim_end().rsplit_once('\n').unwrap().0, "file1:8: topic payments has 2 partitions, but 1 are listed"),
        (
            &TOPICS.replace("Configs: min.in", "Configs: min.in\n"),
            "file1:2: a partition must follow the line of its topic",
        ),
        (
            &TOPICS.replace("Replicas: 2,3,4", "Replicas: 2,3\n,4"),
            "file1:3: the line lacks a valid Partition, Replicas or Isr",
        ),
        ("node.id=1\nmin.insync.replicas=hunter2", "file1:2: this value of min.insync.replicas is not supported"),
        ("\ngroup.id=billing\\\npassword=hunter2", "file1:2: group.id is not a plain name"),
        ("acks=all\n\ndelivery.timeout.ms=1", "file1:3: delivery.timeout.ms is less than"),
        ("spring:\n  kafka:", "file1:1: the file has no key"),
        ("spring:\n  password: hunter2\n kafka: [hunter2", "file1:3: this is not valid YAML"),
        (&format!("a:\n b: {}", "[".repeat(100_000)), "file1:2: this is not valid YAML, or it exceeds a limit"),
        ("kind: KafkaTopic\nspec:\n  topicName: a\n  partitions: hunter2", "file1:3: a count here is not valid"),
        ("  partition 0, leader 1, replicas: 1,2\nMetadata for all topics", "file1:1: no line before this one names"),
        ("", "file1:1: the file has no key"),
    ] {
        let message = import(&[text.as_bytes()], 0).unwrap_err();
        assert!(message.starts_with(error) && !message.contains("hunter2"), "{message}");
    }
}

#[test]
fn a_large_cluster_keeps_its_one_badly_placed_partition() {
    let mut text = String::new();
    for number in 0..50_000 {
        let (topic, index) = (number / 25, number % 25);
        let broker = |step: u32| (number + step) % 3 + 3 * (number / 7_u32.pow(step) % 10) + 1;
        let replicas =
            if number == 31_415 { "29,26,23".into() } else { format!("{},{},{}", broker(0), broker(1), broker(2)) };
        text.extend((index == 0).then(|| format!("Topic: t{topic} PartitionCount: 25 Configs:\n")));
        text += &format!("Topic: t{topic} Partition: {index} Replicas: {replicas} Isr: {replicas}\n");
    }
    let text = import(&[text.as_bytes()], 30).unwrap();
    assert!(
        text.contains("Reduced from 30 brokers, 2000 topics and 50000 partitions") && text.lines().count() < 80,
        "{text}"
    );
    let scenario = Spec::parse("large", &text).unwrap();
    let racks =
        |replicas: &Vec<u32>| BTreeSet::from_iter(replicas.iter().filter_map(|id| scenario.cluster.rack_of(*id)));
    let placed = scenario.topics.iter().enumerate().flat_map(|(place, topic)| {
        scenario.assignment(place).iter().map(|replicas| (topic.name.as_str(), racks(replicas)))
    });
    assert_eq!(Vec::from_iter(placed.filter(|(_, racks)| racks.len() < 3)), [("t1256", ["b"].into())]);
}

#[test]
fn a_legal_file_is_translated_or_gets_a_note() {
    let offsets = "Topic: __consumer_offsets PartitionCount: 1 Configs: min.insync.replicas=2
        Topic: __consumer_offsets Partition: 0 Replicas: 1,4,2 Isr: 1,4,2";
    for (text, expected) in [
        ("spring.kafka.producer.batch-size=32KB", "\"batch.size\" = 32768"),
        ("spring.kafka.producer.properties[linger.ms]=50", "\"linger.ms\" = 50"),
        ("spring.kafka.consumer.fetchMaxWait=2s", "\"enable.auto.commit\" = false, \"fetch.max.wait.ms\" = 2000"),
        ("auto.offset.reset=none", "CHECK: the value of auto.offset.reset at file1:1 is not simulated"),
        ("message.timeout.ms=5000", "\"request.timeout.ms\" = 4995"),
        ("group.max.session.timeout.ms=30000", "{ \"session.timeout.ms\" = 30000 }"),
        ("log.flush.interval.ms=1000", "CHECK: log.flush.interval.ms is left out"),
        ("node.id=0\nbroker.rack=a", "brokers 1 to 7 are your 0, 1,"),
        (offsets, "CHECK: __consumer_offsets has too few in-sync replicas without rack a,"),
    ] {
        let scenario = import(&[text.as_bytes()], 6).unwrap();
        assert!(scenario.contains(expected), "{scenario}");
    }
}

#[test]
fn aliases_that_multiply_are_refused() {
    let level = |number: usize| format!("l{number}: &l{number} [{}]\n", format!("*l{},", number - 1).repeat(10));
    let text = format!("l0:\n  &l0 [x]\n{}", (1..12).map(level).collect::<String>());
    assert!(import(&[text.as_bytes()], 0).unwrap_err().contains("exceeds a limit"));
}

#[test]
fn a_deployment_is_not_imported_as_safer_than_it_is() {
    let chart = "controller: { replicaCount: 3, persistence: { enabled: false } }
provisioning: { numPartitions: 2, replicationFactor: 2, topics: [{ name: a }] }";
    let scenario = import(&[chart.as_bytes()], 0).unwrap();
    assert!(scenario.contains("[[1, 2], [2, 3]]") && scenario.contains("is not persistent"), "{scenario}");

    for (file, parts) in [
        ("spring.kafka.producer.acks=${ACKS:1}", ["{ acks = 1 }", "its default is used"]),
        ("spring.kafka.producer.acks=${ACKS:-1}", ["config = {}", "is left out"]),
        ("spring.cloud.stream.kafka.binder.required-acks=1", ["{ acks = 1 }", "[[producers]]"]),
        ("node.id=1\nmin.insync.replicas=${IN_SYNC:-2}", ["\"min.insync.replicas\" = 2", "its default is used"]),
        (&include_str!("import/rpk.txt").replace("cleanup.policy", "write.caching"), ["from Redpanda", "[[topics]]"]),
    ] {
        let scenario = import(&[file.as_bytes()], 0).unwrap();
        assert!(parts.iter().all(|part| scenario.contains(part)), "{scenario}");
    }

    let strimzi = include_str!("import/strimzi.yaml");
    let topic = "kind: KafkaTopic\nmetadata: { name: b, labels: { strimzi.io/cluster: staging } }";
    assert!(import(&[strimzi.as_bytes(), topic.as_bytes()], 0).unwrap_err().contains("another cluster"));
    let ephemeral = strimzi.replace("roles: [broker]", "roles: [broker], storage: { type: ephemeral }");
    assert!(import(&[ephemeral.as_bytes()], 0).unwrap().contains("is not persistent"));
}

/// Each file of `tests/import` has `hunter2` wherever it has a secret or an address.
#[test]
fn the_files_of_deployments_and_the_output_of_tools_are_read_without_their_secrets() {
    macro_rules! files {
        ($($name:literal),+) => { vec![$(include_str!(concat!("import/", $name))),+] };
    }
    let in_sync = "\"min.insync.replicas\" = 2";
    let cases: [(Vec<&str>, &[&str]); 9] = [
        (
            files!("strimzi.yaml"),
            &["brokers = 4\ncontrollers = 3", in_sync, "name = \"Orders\"", "[[1, 2], [2, 3], [3, 4]]"],
        ),
        (files!("compose.yml"), &["brokers = 3", "racks = [\"a\", \"b\", \"c\"]", in_sync, "{ acks = 1 }"]),
        (files!("values.yaml"), &["brokers = 5\nvoters = 3", in_sync, "name = \"events\"", "\"retention.ms\" = 60000"]),
        (files!("application.yml"), &["acks = 0", "\"linger.ms\" = 20", "group = \"billing\"", "the profile at"]),
        (files!("quarkus.properties"), &["{ acks = 1 }", "group = \"prices\"", "uses transactions"]),
        (files!("kcat.txt"), &["brokers = 3", "assignment = [[1, 2], [2, 1]]"]),
        (files!("kcat.txt", "kafka-configs.txt"), &[in_sync, "{ \"unclean.leader.election.enable\" = true }"]),
        (files!("kcat.txt", "kafka-consumer-groups.txt"), &["topics = [\"orders\"]\ngroup = \"billing\"\ncount = 2"]),
        (files!("rpk.txt"), &["racks = [\"x\", \"y\", \"z\"", "[[1, 2, 3], [3, 1, 2]]", "\"compact\"", "count = 4"]),
    ];
    for (files, expected) in cases {
        for ending in ["\n", "\r\n"] {
            let files = Vec::from_iter(files.iter().map(|text| text.replace('\n', ending)));
            let scenario = import(&Vec::from_iter(files.iter().map(String::as_bytes)), 0).unwrap();
            assert!(expected.iter().all(|part| scenario.contains(part)), "{expected:?}: {scenario}");
            assert!(!scenario.contains("hunter2"), "{scenario}");
        }
    }
}
