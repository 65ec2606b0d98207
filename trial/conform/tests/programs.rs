//! Generated programs, their files, and what they may touch.

use conform::{Case, Options, Versions, generate, programs, read_cases};
use proptest::prelude::*;

use crate::case;

fn disposable() -> Options {
    Options { is_disposable: true, ..Options::new(Versions::all()) }
}

proptest! {
    /// Reading a file encodes each of its requests.
    #[test]
    fn a_generated_program_can_be_encoded_and_round_trips_through_a_file(program in programs(disposable())) {
        let case = Case { name: "any".into(), program, expected: None };
        prop_assert_eq!(read_cases(&case.to_text()).unwrap(), [case]);
    }
}

#[test]
fn a_seed_decides_its_program() {
    assert_eq!(generate(7, &disposable()), generate(7, &disposable()));
    assert_ne!(generate(7, &disposable()), generate(8, &disposable()));
}

#[test]
fn only_a_disposable_cluster_gets_cluster_wide_programs() {
    let count = |options: Options| (0..300).filter(|seed| generate(*seed, &options).is_cluster_wide()).count();
    assert_eq!(count(Options::new(Versions::all())), 0);
    assert!(count(disposable()) > 10);
}

#[test]
fn a_request_that_names_foreign_resources_is_cluster_wide() {
    let is_cluster_wide = |api: &str, version: i16, request: &str| {
        case(&[&format!(r#"{{"api":"{api}","version":{version},"request":{request}}}"#)]).program.is_cluster_wide()
    };
    let own_and_foreign = [
        ("DeleteTopics", 5, r#"{"topic_names":["$a"]}"#, r#"{"topic_names":["$a","orders"]}"#),
        ("DeleteTopics", 5, r#"{"topic_names":[{"pad":"$","to":60}]}"#, r#"{"topic_names":[{"pad":"","to":6}]}"#),
        (
            "DeleteTopics",
            6,
            r#"{"topics":[{"topic_id":"@topic0.id"}]}"#,
            r#"{"topics":[{"topic_id":"11111111-1111-1111-1111-111111111111"}]}"#,
        ),
        ("OffsetCommit", 2, r#"{"group_id":"$g"}"#, "{}"),
        ("InitProducerId", 4, r#"{"transactional_id":null}"#, r#"{"transactional_id":"billing"}"#),
        ("ElectLeaders", 2, "{}", r#"{"topic_partitions":null}"#),
        ("Fetch", 12, r#"{"session_id":"@session0.id"}"#, r#"{"session_id":12345}"#),
        (
            "AlterConfigs",
            2,
            r#"{"resources":[{"resource_type":2,"resource_name":"$a"}]}"#,
            r#"{"resources":[{"resource_type":4,"resource_name":"$a"}]}"#,
        ),
    ];
    for (api, version, own, foreign) in own_and_foreign {
        assert!(!is_cluster_wide(api, version, own), "{api} {own}");
        assert!(is_cluster_wide(api, version, foreign), "{api} {foreign}");
    }
    assert!(is_cluster_wide("AlterClientQuotas", 1, "{}"), "an API that nobody has classified");
}

#[test]
fn a_mistake_in_a_file_is_reported_with_its_line() {
    let error =
        |line: &str| read_cases(&format!("{{\"program\":\"p\",\"format\":1}}\n\n{line}")).unwrap_err().to_string();
    let request = |request: &str| error(&format!(r#"{{"api":"Heartbeat","version":1,"request":{request}}}"#));
    assert_eq!(error("{"), "line 3: not JSON at column 1");
    assert_eq!(error(r#"{"program":"q","format":2}"#), "line 3: the format is 2, and this release reads only format 1");
    assert!(error(r#"{"api":"Hartbeat","version":1,"request":{}}"#).starts_with("line 3: unknown API Hartbeat"));
    assert_eq!(
        request(r#"{"group_instance_id":"a"}"#),
        "line 3: version 1 has no field group_instance_id, only group_id, generation_id, member_id"
    );
    assert_eq!(
        request(r#"{"generation_id":2147483648}"#),
        "line 3: generation_id: expected an integer of 32 bits, found 2147483648"
    );
    assert_eq!(request(r#"{"member_id":"@membre0.id"}"#), "line 3: unknown symbol @membre0.id");
    assert!(request(r#"{"member_id":{"pad":"","to":1e18}}"#).contains("a length up to"));
}

#[test]
fn programs_of_the_streams_theme_have_streams_heartbeats() {
    let themes = ["streams-groups".parse().unwrap()];
    let text = |seed| format!("{:?}", conform::generate_with(seed, &disposable(), &themes));
    assert!((0..10).any(|seed| text(seed).contains("StreamsGroupHeartbeat")));
}
