//! Scenario files: the catalogue reads, is whole and keeps to the schema; every kind of mistake has its message.

use proptest::prelude::*;
use scenarios::{Spec, catalogue};

use crate::schema_check;

/// The scenario that every mistake below spoils in one place.
const GOOD: &str = r#"title = "A test"
teaches = "A lesson."

[cluster]
brokers = 3
duration = "30s"

[[topics]]
name = "orders"
partitions = 3

[[producers]]
topic = "orders"
rate = "200/s"

[[consumers]]
topics = ["orders"]
sleeps = { every = "5s..9s", for = "3s" }

[[faults]]
at = "4s"
crash = "leader of orders/0"
for = "6s"

[expect]
reach = ["leader changed"]
"#;

fn refusal(text: &str) -> String {
    let error = Spec::parse("test.toml", text).expect_err(text);
    let theme = miette::GraphicalTheme::unicode_nocolor();
    let mut shown = String::new();
    miette::GraphicalReportHandler::new_themed(theme).with_width(110).render_report(&mut shown, &error).unwrap();
    let lines: Vec<&str> = shown.lines().map(str::trim_end).collect();
    lines.join("\n")
}

/// Replaces one line's text and shows what is said about it.
fn spoiled(good: &str, bad: &str) -> String {
    assert_eq!(GOOD.matches(good).count(), 1, "{good} is not in the valid scenario exactly once");
    refusal(&GOOD.replace(good, bad))
}

macro_rules! mistakes {
    ($($name:ident: $good:literal => $bad:literal;)+) => {
        $(#[test] fn $name() { insta::assert_snapshot!(spoiled($good, $bad)); })+
    };
}

mistakes! {
    a_rack_without_brokers: "topics = [\"orders\"]\n" => "topics = [\"orders\"]\nrack = \"north\"\n";
    a_misspelled_key_gets_a_suggestion: "brokers = 3" => "brokrs = 3";
    an_unknown_key_gets_the_list_of_keys: "brokers = 3" => "xyzzy = 3";
    an_unknown_table_is_refused: "[expect]" => "[expects]";
    a_misspelled_fault_gets_a_suggestion: "crash = " => "crsh = ";
    an_unknown_key_of_an_inline_table_is_refused: "sleeps = { every" => "sleeps = { evry";
    a_missing_key_is_named: "title = \"A test\"\n" => "";
    a_number_where_a_time_belongs: "at = \"4s\"" => "at = 4";
    a_time_without_a_unit: "at = \"4s\"" => "at = \"4\"";
    a_range_that_goes_backward: "5s..9s" => "9s..5s";
    a_zero_rate: "200/s" => "0/s";
    a_misspelled_selector: "leader of orders/0" => "leadr of orders/0";
    an_unknown_selector: "leader of orders/0" => "the big one";
    an_unknown_partition: "leader of orders/0" => "leader of orders/3";
    an_unknown_topic: "leader of orders/0" => "leader of order/0";
    an_unknown_broker: "leader of orders/0" => "broker 4";
    more_replicas_than_brokers: "partitions = 3" => "replicas = 5";
    more_in_sync_than_replicas: "partitions = 3" => "replicas = 1";
    a_fault_after_the_end: "at = \"4s\"" => "at = \"31s\"";
    a_fault_without_a_time: "at = \"4s\"\n" => "";
    a_fault_with_two_times: "at = \"4s\"" => "at = \"4s\"\nevery = \"5s\"";
    a_fault_with_bounds_and_one_time: "at = \"4s\"" => "at = \"4s\"\nbetween = \"4s..5s\"";
    a_fault_without_a_kind: "crash = \"leader of orders/0\"\n" => "";
    a_fault_with_two_kinds: "for = \"6s\"" => "pause = \"broker 1\"\nfor = \"6s\"";
    a_fault_with_a_zero_interval: "at = \"4s\"" => "every = \"0s..5s\"";
    a_split_with_an_empty_side: "crash = \"leader of orders/0\"" => "partition = { split = \"all brokers\" }";
    an_unknown_direction: "crash = \"leader of orders/0\"" => "hold = { split = \"broker 1\", direction = \"bth\" }";
    a_client_has_no_disk: "crash = \"leader of orders/0\"" => "full_disk = \"consumer 1\"";
    a_sleep_without_a_time: "every = \"5s..9s\", " => "";
    a_wrong_acks: "rate = \"200/s\"" => "acks = \"some\"";
    idempotence_without_acks_all: "rate = \"200/s\"" => "acks = \"1\"\nidempotent = true";
    a_producer_of_an_unknown_topic: "topic = \"orders\"" => "topic = \"ordrs\"";
    two_ways_to_choose_a_partition: "rate = \"200/s\"" => "keys = 3\npartition = 0";
    a_misspelled_configuration_key: "duration = \"30s\"" => "[cluster.config]\n\"replica.lag.time.ms\" = 3000";
    a_configuration_key_without_quotes: "duration = \"30s\"" => "config.replica.lag.time.max.ms = 3000";
    a_configuration_value_of_the_wrong_kind: "duration = \"30s\"" => "config.\"max.connections\" = \"many\"";
    an_unknown_expectation: "leader changed" => "leader chnged";
    an_unknown_invariant: "reach = [\"leader changed\"]" => "broken = [\"acknowledged records survived\"]";
    a_run_of_zero_duration: "30s" => "0s";
    a_duplicate_topic: "[[producers]]" => "[[topics]]\nname = \"orders\"\n\n[[producers]]";
    an_invalid_topic_name: "name = \"orders\"" => "name = \"orders/eu\"";
    broken_toml: "partitions = 3" => "partitions = ";
    another_format: "title = \"A test\"" => "format = 2\ntitle = \"A test\"";
    a_non_numeric_format: "title = \"A test\"" => "format = \"one\"\ntitle = \"A test\"";
    an_unknown_phase: "at = \"4s\"" => "at = \"4s\"\nduring = \"storm\"";
    a_misspelled_phase: "crash = \"leader of orders/0\"\nfor = \"6s\""
        => "during = \"strom\"\ncrash = \"broker 1\"\n[[phases]]\nname = \"storm\"\nfor = \"9s\"";
    a_duplicate_phase: "[expect]"
        => "[[phases]]\nname = \"storm\"\nfor = \"9s\"\n[[phases]]\nname = \"storm\"\nfor = \"9s\"\n[expect]";
    a_phase_of_zero_duration: "[expect]" => "[[phases]]\nname = \"storm\"\nfor = \"0s\"\n[expect]";
    phases_that_outlast_the_run: "[expect]" => "[[phases]]\nname = \"storm\"\nfor = \"20s..31s\"\n[expect]";
    a_fault_after_the_end_of_its_phase: "at = \"4s\"\ncrash = \"leader of orders/0\"\nfor = \"6s\""
        => "at = \"9s\"\nduring = \"storm\"\ncrash = \"broker 1\"\n[[phases]]\nname = \"storm\"\nfor = \"9s\"";
    a_bandwidth_without_a_unit: "crash = \"leader of orders/0\"" => "bandwidth = { of = \"broker 1\", rate = \"100\" }";
    a_reset_with_a_duration: "crash = \"leader of orders/0\"" => "reset = { of = \"broker 1\" }";
    a_ring_of_three: "crash = \"leader of orders/0\"" => "ring = \"all brokers\"";
    a_bridge_of_clients: "crash = \"leader of orders/0\"" => "bridge = \"consumer 1\"";
    a_flap_that_is_too_fast: "crash = \"leader of orders/0\""
        => "flap = { of = \"broker 1\", up = \"1ms\", down = \"1s\" }";
    a_swizzle_without_steps: "crash = \"leader of orders/0\"" => "swizzle = { of = \"all brokers\" }";
    a_misspelled_selector_in_a_list: "leader of orders/0" => "broker 1 and brokr 2";
    an_unknown_broker_in_a_list: "leader of orders/0" => "broker 1 and broker 9";
    more_brokers_than_there_are: "leader of orders/0" => "any 4 brokers";
    an_invariant_both_broken_and_allowed: "reach = [\"leader changed\"]"
        => "broken = [\"metadata agrees\"]\nallowed = [\"metadata agrees\"]";
    a_zero_failover_bound: "reach = [\"leader changed\"]" => "failover_at_most = \"0s\"";
    a_voter_that_is_not_a_controller: "[expect]" => "[[changes]]\nat = \"1s\"\nadd_voter = 9\n[expect]";
    an_election_that_the_claims_forbid: "[expect]"
        => "[[changes]]\nat = \"1s\"\nelect_unclean = \"orders\"\n[claims]\nunclean_election = false\n[expect]";
    an_unknown_claim: "[expect]" => "[claims]\nunclean_elections = true\n[expect]";
    an_unknown_isolation_level: "[expect]" => "[claims]\nisolation = \"read_comitted\"\n[expect]";
    a_table_instead_of_an_array: "[[producers]]" => "[producers]";
    an_array_instead_of_a_table: "[cluster]" => "[[cluster]]";
    the_second_fault_without_a_time: "[expect]" => "[[faults]]\ncrash = \"broker 1\"\nfor = \"1s\"\n[expect]";
    a_number_that_is_not_whole: "partitions = 3" => "partitions = 3.5";
    a_duplicate_key: "brokers = 3" => "brokers = 3\nbrokers = 4";
}

#[test]
fn a_scenario_without_clients_is_refused() {
    insta::assert_snapshot!(refusal("title = \"t\"\nteaches = \"l\"\n[[topics]]\nname = \"orders\"\n"));
}

#[test]
fn an_empty_file_is_refused() {
    insta::assert_snapshot!(refusal(""));
}

#[test]
fn a_huge_file_is_refused_before_it_is_read() {
    insta::assert_snapshot!(refusal(&"#".repeat(2 << 20)));
}

#[test]
fn an_integer_may_have_a_decimal_point() {
    let written = GOOD.replace("partitions = 3", "partitions = 3.0");
    assert_eq!(Spec::parse("test.toml", &written).unwrap(), Spec::parse("test.toml", GOOD).unwrap());
}

#[test]
fn values_may_be_written_as_in_kafkas_files() {
    let with = |keys: &str| GOOD.replace("rate = ", &format!("{keys}\nrate = ")).replace("orders", "7");
    let quoted = with("acks = 'ALL'\nidempotent = 'true'\nretries = \"5\"").replace("= 3", "= '3'");
    let parse = |text: &str| Spec::parse("first.toml", text).unwrap();
    assert_eq!(parse(&quoted), parse(&with("idempotent = true\nretries = 5")));
    assert!(refusal(&with("retries = 'five'")).contains("write a whole number"));
}

#[test]
fn acks_may_be_a_number_as_in_kafka() {
    for (number, word) in [("-1", "all"), ("1", "1"), ("0", "0")] {
        let with = |acks: &str| GOOD.replace("rate = ", &format!("acks = {acks}\nrate = "));
        let parse = |text: String| Spec::parse("first.toml", &text).unwrap();
        assert_eq!(parse(with(number)), parse(with(&format!("\"{word}\""))));
        schema_check::check(&toml::from_str(&with(number)).unwrap()).unwrap();
    }
}

#[test]
fn an_error_has_its_line_and_column() {
    let error = Spec::parse("test.toml", &GOOD.replace("at = \"4s\"", "at = \"4\"")).unwrap_err();
    assert_eq!(error.place(), (21, 6));
    assert_eq!(error.to_string(), "test.toml:21:6: \"4\" is not a duration");
}

#[test]
fn a_misspelled_newer_table_gets_a_suggestion() {
    let error = Spec::parse("test.toml", &GOOD.replace("[expect]", "[trafic]")).unwrap_err();
    let help = miette::Diagnostic::help(&error).unwrap().to_string();
    assert!(help.starts_with("did you mean `traffic`?") && help.ends_with("log_dir_moves, traffic)"), "{help}");
}

#[test]
fn every_scenario_of_the_catalogue_parses_and_round_trips() {
    for file in catalogue() {
        let scenario = file.spec().unwrap_or_else(|error| panic!("{error}"));
        let text = scenario.to_toml();
        assert_eq!(Spec::parse(file.path, &text).unwrap(), scenario, "{text}");
        assert!(!scenario.expect.reach.is_empty(), "{} needs a goal in `expect.reach`", file.path);
    }
}

#[test]
#[allow(clippy::disallowed_methods, reason = "the test looks at the project's own files")]
fn every_file_is_in_the_catalogue() {
    let room = std::path::Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut files = Vec::new();
    for theme in std::fs::read_dir(room).unwrap().map(|entry| entry.unwrap().path()).filter(|path| path.is_dir()) {
        for file in std::fs::read_dir(&theme).unwrap().map(|entry| entry.unwrap().path()) {
            if file.extension().is_some_and(|ending| ending == "toml") {
                files.push(file.strip_prefix(room).unwrap().to_str().unwrap().to_string());
            }
        }
    }
    let mut listed: Vec<String> = catalogue().iter().map(|file| file.path.to_string()).collect();
    files.sort();
    listed.sort();
    assert!(files == listed, "after adding a folder, run: touch scenarios/build.rs");
}

#[test]
fn the_schema_refuses_what_the_reader_refuses() {
    for (good, bad) in [
        ("brokers = 3", "brokrs = 3"),
        ("brokers = 3", "brokers = 99"),
        ("at = \"4s\"", "at = 4"),
        ("at = \"4s\"", "at = \"4\""),
        ("leader of orders/0", "leadr of orders/0"),
        ("5s..9s", "5s..9"),
        ("title = \"A test\"\n", ""),
    ] {
        let value: serde_json::Value = toml::from_str(&GOOD.replace(good, bad)).unwrap();
        schema_check::check(&value).expect_err(bad);
    }
}

#[test]
fn a_scenario_is_serialized_as_idiomatic_toml() {
    insta::assert_snapshot!(Spec::parse("test.toml", GOOD).unwrap().to_toml());
}

#[test]
fn the_short_name_of_an_invariant_means_the_invariant() {
    let text = GOOD.replace("reach = [\"leader changed\"]", "broken = [\"acked records survive\"]");
    assert_eq!(Spec::parse("test.toml", &text).unwrap().expect.broken, ["acknowledged records survive"]);
}

#[test]
fn a_run_is_as_long_as_its_longest_client() {
    let length = |from: &str, to: &str| Spec::parse("test.toml", &GOOD.replace(from, to)).unwrap().length().as_secs();
    assert_eq!(length("", ""), 30);
    assert_eq!(length("duration = \"30s\"", ""), 30);
    let text =
        GOOD.replace("duration = \"30s\"", "").replace("\"200/s\"", "\"1/s\"\nstarts = \"2s\"\nfor = \"9s..11s\"");
    assert_eq!(Spec::parse("test.toml", &text).unwrap().length().as_secs(), 13);
}

proptest! {
    /// Whatever is put anywhere into a file, it is read or refused with a message that can be shown.
    #[test]
    fn no_text_makes_the_reader_or_its_message_panic(at in 0..GOOD.len(), cut in 0..40_usize, put in "[\\PC\n]{0,12}") {
        let start = (0..=at).rev().find(|place| GOOD.is_char_boundary(*place)).unwrap();
        let text = format!("{}{put}{}", &GOOD[..start], GOOD.get(start + cut..).unwrap_or(""));
        if Spec::parse("test.toml", &text).is_err() {
            prop_assert!(refusal(&text).contains("test.toml"));
        }
    }
}

/// A fault's description names its random stream. If it changes, users' seeds no longer replay their runs.
#[test]
fn fault_descriptions_are_stable() {
    let faults = catalogue().iter().flat_map(|file| file.spec().unwrap().all_faults());
    let descriptions: std::collections::BTreeSet<String> = faults.map(|fault| fault.kind.to_string()).collect();
    for pinned in include_str!("fault_descriptions.txt").lines() {
        assert!(descriptions.contains(pinned), "no fault of the catalogue is described as {pinned:?} any more");
    }
}

#[test]
fn a_trigger_that_cannot_work_is_refused() {
    for (keys, message) in [
        ("delay = '1s'", "go with `after`"),
        ("after = 'leader chagned'", "did you mean"),
        ("after = 'all read'", "only at the end"),
        ("after = 'orders/3 has no leader'", "partition"),
        ("after = 'orders/0 has 4 in sync'", "can have 4 replicas"),
        ("after = 'orders/0 is sad'", "not a state"),
        ("after = 'orders/0 has no leader'\nsame_node = true", "remove `same_node`"),
        ("spare_quorum = true", "remove `spare_quorum`"),
        ("after = 'log truncated'\nsame_node = true\nwhen = 'a leader is new'", "cannot have both"),
    ] {
        let shown = refusal(&GOOD.replace("[[faults]]", &format!("[[faults]]\n{keys}")));
        assert!(shown.contains(message), "{shown}");
    }
}

#[test]
fn the_released_type_refuses_a_key_that_it_would_lose() {
    let text = GOOD.replace("[[faults]]", "[[faults]]\nafter = 'leader changed'");
    assert_eq!(scenarios::Scenario::parse("a.toml", &text).unwrap_err().message(), "`after` is not supported here");
}
