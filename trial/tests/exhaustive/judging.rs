//! Scenarios on which the verdict could go wrong: legal behaviour that looks like a bug, and bugs beside an excuse.

use evidence::What;
use model::{BrokerId, Bug, Event, Time};
use reports::Run;
use runner::Runner;
use scenarios::{Spec, catalogue};
use trial::Options;

const ONE_TOPIC: &str = r#"
    topics = [{ name = "a", assignment = [[1, 2, 3]], min_insync_replicas = 2 }]
    producers = [{ topic = "a", rate = "10/s", config = { "delivery.timeout.ms" = 40000 } }]
    consumers = [{ topics = ["a"], group = "g" }]"#;

fn scenario(text: &str) -> Spec {
    Spec::parse("test.toml", &format!("title = \"A test\"\nteaches = \"Nothing.\"\n{text}")).unwrap()
}

fn run(scenario: &Spec, bug: Option<&str>, seed: u64) -> Run {
    let options = Options { plant: bug.map(|bug| Bug::named(bug).unwrap()), ..Options::default() };
    Runner::new(scenario).options(&options).run(seed).run
}

#[track_caller]
fn passes(text: &str) -> Run {
    let run = run(&scenario(text), None, 1);
    assert_eq!(run.disappointments(), Vec::<String>::new());
    run
}

#[track_caller]
fn finds(scenario: &Spec, bug: &str, invariant: &str) {
    let is_found = |seed| {
        let verdicts = run(scenario, Some(bug), seed).verdicts;
        verdicts.iter().any(|one| one.promise == invariant && one.outcome == invariants::Outcome::Broken)
    };
    assert!((1..=5).any(is_found), "{bug}");
}

#[test]
fn the_edge_probe_alone_finds_wrong_responses() {
    for (bug, name) in [
        ("serve-uncommitted", "leader-crashes-ahead-of-slow-followers"),
        ("undecided-served", "aborted-records-lie-between-others"),
        ("aborted-unlisted", "aborted-records-lie-between-others"),
        ("aborted-listed-by-beginning", "aborted-records-lie-between-others"),
    ] {
        let mut probed = catalogue().iter().find(|file| file.name() == name).unwrap().spec().unwrap();
        probed.traffic.edge_probe_every = Some("5ms".parse().unwrap());
        finds(&probed, bug, "responses agree with the log");
    }
}

#[test]
fn a_leader_with_a_full_disk_must_give_way() {
    let text = format!(
        r#"cluster = {{ like = "kafka", duration = "110s" }}
           faults = [{{ at = "5s", full_disk = "broker 1", for = "100s" }}]{ONE_TOPIC}"#
    );
    passes(&text);
    finds(&scenario(&text), "full-disk-keeps-leading", "a partition with enough intact replicas takes writes");
}

#[test]
fn a_hung_sync_on_the_active_controller_holds_up_no_partition() {
    passes(&format!(
        r#"cluster = {{ duration = "70s" }}
           faults = [{{ at = "5s", stalled_disk = "controller", for = "62s" }}]
           expect = {{ unavailable_at_most = "25s" }}{ONE_TOPIC}"#
    ));
}

#[test]
fn a_broker_that_cannot_apply_metadata_gives_way() {
    // The late group has its topic created during the fault.
    let run = passes(
        r#"cluster = { duration = "70s", config."offsets.topic.num.partitions" = 3 }
           topics = [{ name = "a", assignment = [[2, 3]] }]
           producers = [{ topic = "a", rate = "10/s" }]
           consumers = [{ topics = ["a"], group = "g", starts = "8s" }]
           faults = [{ at = "5s", stalled_disk = "broker 1", for = "62s" }]"#,
    );
    let fenced = What::Witnessed(Event::BrokerFenced { broker: BrokerId(1) });
    let at = run.entries.iter().find(|entry| entry.what == fenced).unwrap().time;
    assert!(at.since(Time::ZERO).as_secs() < 35, "{at:?}");
}

#[test]
fn the_coordinator_probe_alone_finds_wrong_responses() {
    let probed = scenario(
        r#"cluster = { duration = "60s" }
           topics = [{ name = "a" }]
           consumers = [{ topics = ["a"] }]
           traffic = { coordinator_probe_every = "40ms" }"#,
    );
    assert_eq!(run(&probed, None, 1).disappointments(), Vec::<String>::new());
    for bug in [
        "silent-member-stays",
        "zombie-commits",
        "generation-stays",
        "anybody-assigns",
        "heartbeat-unheard",
        "producer-not-fenced",
        "transaction-never-times-out",
    ] {
        finds(&probed, bug, "coordinators respond as the protocol allows");
    }
}

#[test]
fn a_session_is_judged_during_a_fault() {
    let text = format!(
        r#"cluster = {{ controllers = 3, duration = "30s" }}
           faults = [{{ at = "5s", pause = "broker 3", for = "20s" }}]{ONE_TOPIC}"#
    );
    passes(&text);
    finds(&scenario(&text), "never-fence", "a broker is fenced when its session is up");
}

#[test]
fn a_strict_run_allows_no_loss() {
    let lossy = catalogue().iter().find(|file| file.name() == "operator-gives-up-what-is-lost").unwrap();
    assert_eq!(run(&lossy.spec().unwrap(), None, 1).disappointments(), Vec::<String>::new());
    let mut table: toml::Table = lossy.spec().unwrap().to_toml().parse().unwrap();
    table["expect"].as_table_mut().unwrap().insert("strict".into(), true.into());
    let missed = run(&Spec::parse("strict.toml", &table.to_string()).unwrap(), None, 1).disappointments();
    assert!(missed.iter().any(|one| one.contains("expect.strict allows no loss")), "{missed:?}");
}

#[test]
fn an_automatic_commit_must_not_be_lost() {
    let text = r#"cluster = { like = "kafka", duration = "60s" }
        topics = [{ name = "a", partitions = 2, min_insync_replicas = 2 }]
        producers = [{ topic = "a", rate = "10/s" }]
        consumers = [{ topics = ["a"], group = "g", count = 2 }]
        faults = [
          { at = "20s", crash = "consumer 1", for = "25s" },
          { at = "22s", restart = "coordinator of g", for = "5s" },
        ]"#;
    passes(text);
    finds(&scenario(text), "coordinator-begins-empty", "a member goes on where its group had committed");
}

#[test]
fn a_removed_index_does_not_excuse_a_coordinator() {
    let text = r#"cluster = { brokers = 1, config = { "offsets.topic.num.partitions" = 1 } }
        topics = [{ name = "a", replicas = 1, min_insync_replicas = 1 }]
        producers = [{ topic = "a", rate = "10/s" }]
        consumers = [{ topics = ["a"], group = "g", protocol = "consumer" }]
        [[faults]]
        at = "1s"
        damaged_file = { of = "broker 1", file = "__consumer_offsets-0/*index", damage = "remove", atlas = "off" }
        for = "1s""#;
    finds(&scenario(text), "group-epoch-not-written", "a coordinator's state equals its rebuild");
}

#[test]
fn a_replica_that_has_returned_must_keep_its_log() {
    let text = r#"cluster = { brokers = 4, controllers = 3 }
        topics = [{ name = "a", assignment = [[1, 2, 3]], min_insync_replicas = 2 }]
        producers = [{ topic = "a", rate = "30/s", for = "20s" }]
        changes = [
          { at = "3s", reassign = { topic = "a", to = [4, 2, 3] } },
          { at = "5s", reassign = { topic = "a", to = [1, 2, 3] } },
        ]
        faults = [
          { at = "9s", slow = { of = "all brokers", to = "controller", latency = "200ms..400ms" }, for = "8s" },
          { at = "12s", power_loss = "broker 1", for = "40ms" },
        ]"#;
    passes(text);
    finds(&scenario(text), "resume-old-epoch", "logs lie where they were ordered to");
}

#[test]
fn the_operator_does_not_start_a_broker_that_has_no_power() {
    let run = passes(&format!(
        r#"cluster = {{ like = "kafka", duration = "50s" }}
           faults = [
             {{ at = "5s", power_loss = "broker 1", for = "40s" }},
             {{ at = "10s", roll = {{ of = "all brokers" }}, for = "1s" }},
           ]{ONE_TOPIC}"#
    ));
    let last =
        |what: What| run.entries.iter().rfind(|one| &*one.node.0 == "broker 1" && one.what == what).unwrap().time;
    assert!(40 <= last(What::NodeStarted).since(last(What::PowerLost)).as_secs());
}

#[test]
fn a_lost_partition_of_an_internal_topic_can_be_elected() {
    passes(&format!(
        r#"cluster = {{ like = "kafka", controllers = 3, config."offsets.topic.replication.factor" = 1 }}
           faults = [{{ at = "1s", wiped_disk = {{ of = "coordinator of g", atlas = "off" }}, for = "1s" }}]
           changes = [{{ at = "9s", elect_unclean = "__consumer_offsets" }}]{ONE_TOPIC}"#
    ));
}

#[test]
fn a_wipe_of_all_brokers_spares_enough_without_sync_on_commit() {
    passes(&format!(
        r#"cluster = {{ like = "kafka", controllers = 3, duration = "40s" }}
           faults = [{{ at = "10s", wiped_disk = {{ of = "all brokers" }}, for = "10s" }}]{ONE_TOPIC}"#
    ));
}

#[test]
fn the_recovery_lifts_a_throttle_that_is_too_slow_for_it() {
    passes(
        r#"cluster = { brokers = 4, duration = "20s" }
           topics = [{ name = "a", assignment = [[1, 2, 3]] }]
           producers = [{ topic = "a", rate = "50/s", large = "100%" }]
           changes = [{ at = "15s", reassign = { topic = "a", to = [2, 3, 4], throttle = "5KB/s" } }]"#,
    );
}

#[test]
fn the_generations_of_a_group_start_over_when_it_has_expired() {
    passes(
        r#"cluster.duration = "75s"
           topics = [{ name = "idle", partitions = 2 }, { name = "results" }, { name = "a" }]
           producers = [{ topic = "a", rate = "2/s" }]
           pipelines = [{ name = "p", from = "idle", to = "results" }, { name = "p", from = "idle", to = "results" }]
           faults = [
             { at = "45s", pause = "pipeline 1", for = "20s" },
             { at = "45s", pause = "pipeline 2", for = "26s" },
           ]"#,
    );
}

#[test]
fn a_group_commits_an_offset_again_that_a_power_loss_has_taken() {
    let lossy = scenario(
        r#"cluster = { flush_policy = "os", duration = "22s", config."unclean.leader.election.enable" = "true" }
           topics = [{ name = "a", partitions = 3, replicas = 2, min_insync_replicas = 1 }]
           producers = [{ topic = "a", acks = "1", rate = "1/s" }]
           consumers = [{ group = "g", topics = ["a"], from = "earliest" }]
           groups = [{ name = "g", protocol = "consumer", commits = "by_itself" }]
           faults = [
             { at = "6s", power_loss = "all brokers", for = "200ms" },
             { at = "21s", power_loss = "all brokers", for = "10ms" },
           ]"#,
    );
    (1..=20).for_each(|seed| assert_eq!(run(&lossy, None, seed).disappointments(), Vec::<String>::new(), "{seed}"));
}

#[test]
fn a_handover_commits_again_what_an_unclean_election_gave_up() {
    passes(
        r#"topics = [{ name = "a", partitions = 6, min_insync_replicas = 1 }]
           producers = [{ topic = "a", rate = "100/s", for = "7s" }]
           claims.unclean_election = true
           faults = [
             { at = "1s", object_store = "down", for = "20s" },
             { at = "2s", crash = "broker 1", for = "7s" },
             { at = "8s", partition = { split = "broker 3", from = "broker 1 and broker 2" }, for = "11s" },
             { at = "17s", crash = "broker 3", for = "12s" },
           ]
           [[changes]]
           at = "100ms"
           alter_topic.topic = "a"
           alter_topic.settings = { "unclean.leader.election.enable" = "true", "remote.storage.enable" = "true" }
           [cluster]
           controllers = 3
           duration = "30s"
           config."broker.heartbeat.interval.ms" = 200
           config."broker.session.timeout.ms" = 1500
           config."replica.lag.time.max.ms" = 1500
           config."log.segment.bytes" = 1024
           config."remote.log.storage.system.enable" = true"#,
    );
}

#[test]
fn a_hung_leader_is_found_while_its_producer_waits() {
    let hung = scenario(&format!(
        r#"cluster = {{ controllers = 3, duration = "80s" }}
           faults = [{{ at = "5s", stalled_disk = "broker 1", for = "70s" }}]{ONE_TOPIC}"#
    ));
    finds(&hung, "hung-sync-keeps-leading", "a partition with enough intact replicas takes writes");
}

#[test]
fn expired_segments_must_leave_the_disk() {
    let text = r#"cluster = { duration = "20s", config = { "log.retention.check.interval.ms" = 1000 } }
        topics = [{ name = "a", config = { "retention.ms" = 5000, "segment.ms" = 2000 } }]
        producers = [{ topic = "a", rate = "10/s" }]"#;
    passes(text);
    finds(&scenario(text), "files-below-start-stay", "resource use levels off");
}

#[test]
fn sessions_are_judged_with_the_timeouts_of_kafka() {
    // A commit keeps a classic member alive too, so the members soon have nothing to commit.
    let like_kafka = |protocol: &str, faults: &str| {
        format!(
            r#"cluster = {{ like = "kafka", duration = "130s" }}
               topics = [{{ name = "a", partitions = 4 }}]
               producers = [{{ topic = "a", rate = "5/s", for = "5s" }}]
               faults = [{faults}]
               [[consumers]]
               topics = ["a"]
               group = "g"
               count = 2
               config = {{ "group.protocol" = "{protocol}", "enable.auto.commit" = false }}"#
        )
    };
    let crash = r#"{ at = "10s", crash = "consumer 1.1" }"#;
    for protocol in ["classic", "consumer"] {
        for (bug, faults) in [("silent-member-stays", crash), ("heartbeat-unheard", "")] {
            let text = like_kafka(protocol, faults);
            passes(&text);
            finds(&scenario(&text), bug, "a group settles, and every partition has an owner");
        }
    }
}

#[test]
fn a_group_is_judged_while_its_members_come_and_go() {
    const SETTLES: &str = "a group settles, and every partition has an owner";
    let group = |protocol: &str, more: &str| {
        format!(
            "cluster = {{ like = 'kafka', duration = '60s' }}\ntopics = [{{ name = 'a', partitions = 2 }}]
            producers = [{{ topic = 'a', rate = '5/s' }}]\ngroups = [{{ name = 'g', protocol = '{protocol}' }}]\n{more}"
        )
    };
    let joins = "consumers = [{ topics = ['a'], group = 'g' }, { topics = ['a'], group = 'g', starts = '11s' }]";
    let crashes = "consumers = [{ topics = ['a'], group = 'g', count = 2 }]
        faults = [
            { at = '5s', power_loss = 'broker 1', for = '2s' },
            { at = '40s', crash = 'consumer 1.1', for = '5s' },
        ]";
    let slow = joins.replacen("group = 'g'", "group = 'g', works = '20s'", 1);
    let leave = "consumers = [{ topics = ['a'], group = 'g', count = 3, for = '55s' }]";
    let grows = format!("{leave}\nchanges = [{{ at = '5s', add_partitions = {{ topic = 'a', to = 4 }} }}]");
    for (text, bug) in [
        (group("consumer", &grows), "grown-topic-unnoticed"),
        (group("consumer", joins), "given-before-given-up"),
        (group("consumer", &slow), "given-before-given-up"),
        (group("classic", leave).replace("like = 'kafka', ", ""), "anybody-assigns"),
        (group("consumer", joins), "heartbeat-unheard"),
        (group("classic", crashes), "silent-member-stays"),
    ] {
        passes(&text);
        finds(&scenario(&text), bug, SETTLES);
    }
}

#[test]
fn a_member_at_the_limit_of_its_own_settings_may_be_removed() {
    let with = |more: &str| {
        passes(&format!(
            "cluster.duration = '40s'\ntopics = [{{ name = 'a', partitions = 5 }}]
            producers = [{{ topic = 'a', rate = '2/s' }}]\n{more}"
        ))
    };
    let deaf =
        "topics = ['a'], group = 'g', config = { 'max.poll.interval.ms' = 5000, 'heartbeat.interval.ms' = 15000 }";
    with(&format!("consumers = [{{ {deaf} }}, {{ {deaf}, starts = '10s' }}]"));
    with("consumers = [{ topics = ['a'], group = 'g', count = 3, works = '8s', protocol = 'consumer' }]");
    with(
        "consumers = [{ topics = ['a'], group = 'g', count = 3, works = '8s', for = '34s' }]
        groups = [{ name = 'g', static_members = true, commits = 'before' }]
        changes = [{ at = '3111ms', add_partitions = { topic = 'a', to = 7 } }]",
    );
}

#[test]
fn a_member_that_dies_in_a_rebalance_holds_its_group_up_for_a_second_session() {
    passes(
        "cluster = { like = 'kafka', duration = '30s' }\ntopics = [{ name = 'a', partitions = 3 }]
        producers = [{ topic = 'a', rate = '2/s' }]
        consumers = [{ topics = ['a'], group = 'g', count = 3, config = { 'session.timeout.ms' = 120000 } }]
        faults = [
            { at = '10s', crash = 'consumer 1.1', for = '2s' },
            { at = '20s', crash = 'consumer 1.2', for = '2s' },
        ]",
    );
}

#[test]
fn a_new_coordinator_has_no_reason_to_refuse_requests() {
    let text = format!("faults = [{{ at = '5s', crash = 'coordinator of g', for = '2s' }}]{ONE_TOPIC}");
    let text = format!("cluster.duration = '30s'\n{text}");
    passes(&text);
    finds(&scenario(&text), "coordinator-available-late", "repeated refusals have a cause");
}

#[test]
fn a_consumer_finds_new_partitions_with_its_next_metadata() {
    passes(
        r#"cluster = { like = "kafka", duration = "30s" }
           topics = [{ name = "a", partitions = 2 }]
           producers = [{ topic = "a", rate = "10/s" }]
           changes = [{ at = "5s", add_partitions = { topic = "a", to = 4 } }]
           [[consumers]]
           topics = ["a"]
           group = "g"
           config = { "max.poll.interval.ms" = 30000, "auto.offset.reset" = "earliest" }"#,
    );
}

#[test]
fn a_follower_waits_on_a_dead_connection_for_its_request_timeout() {
    let stranded = scenario(
        r#"cluster = { like = "kafka", duration = "60s" }
           topics = [{ name = "orders", min_insync_replicas = 2 }]
           producers = [{ topic = "orders", rate = "5/s" }]
           faults = [
               { at = "10s", frozen_disk = { of = "broker 2" }, for = "7s" },
               { at = "16s", strand = { of = "broker 2" } },
           ]"#,
    );
    (1..=10).for_each(|seed| assert_eq!(run(&stranded, None, seed).disappointments(), Vec::<String>::new()));
}

#[test]
fn the_probes_know_the_limits_of_a_broker() {
    for limit in [r#""offset.metadata.max.bytes" = 0"#, r#""max.connection.creation.rate" = 1"#] {
        passes(&format!(
            r#"cluster = {{ duration = "20s", config = {{ {limit} }} }}
               traffic = {{ edge_probe_every = "100ms", coordinator_probe_every = "30ms" }}{ONE_TOPIC}"#
        ));
    }
}

#[test]
fn a_share_group_misses_the_lost_records_and_not_those_in_their_place() {
    let lossy = scenario(
        r#"cluster = { like = "kafka", duration = "50s", config = { "log.retention.check.interval.ms" = 1000 } }
           topics = [{ name = "orders", config = { "retention.ms" = 10000, "segment.ms" = 2000 } }]
           producers = [{ topic = "orders", rate = "10/s" }]
           workers = [{ group = "w", topic = "orders", starts = "8s" }]
           faults = [{ at = "5s", power_loss = "all brokers", for = "1s" }]"#,
    );
    let figures = invariants::internal::Figures::of(&Runner::new(&lossy).run(1).history);
    let lost: u64 = figures.lost.iter().map(|loss| loss.records).sum();
    assert!(0 < lost);
    assert_eq!(figures.unread[0].lost, lost);
}
