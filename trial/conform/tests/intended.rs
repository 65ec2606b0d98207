//! What an intended difference may excuse, and the table of ours in the docs.
#![allow(clippy::disallowed_methods, reason = "a test reads the page, and rewrites it on request")]

use conform::{Intended, Reply, compare};
use serde_json::{Value, json};

use crate::case;

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/conform.md");

fn entry(keys: &str) -> String {
    format!("[[difference]]\nwhat = 'w'\nreason = 'r'\nclients = 'c'\napis = ['ListOffsets']\n{keys}")
}

/// Whether the entry excuses these results for a partition, in a request with replica id -2.
fn excuses(keys: &str, expected: Value, actual: Value) -> bool {
    let program = case(&[r#"{"api":"ListOffsets","version":7,"request":{"replica_id":-2}}"#]).program;
    let [expected, actual] = [expected, actual].map(|partition| {
        [Reply { body: json!({ "topics": [{ "name": "$a", "partitions": [partition] }] }), waited: 0 }]
    });
    let comparison = compare(&program, &expected, &actual, &Intended::parse(&entry(keys)).unwrap());
    assert_eq!(comparison.differences.len() + comparison.intended.len(), 1);
    comparison.differences.is_empty()
}

#[test]
fn an_entry_excuses_only_the_fields_and_values_that_it_names() {
    let codes = |keys| {
        excuses(keys, json!({ "error_code": "UNKNOWN_SERVER_ERROR" }), json!({ "error_code": "INVALID_REQUEST" }))
    };
    assert!(codes("fields = ['topics[*].error_code']\nreference = ['UNKNOWN_SERVER_ERROR']\nsubject = ['INVALID_*']"));
    assert!(!codes("fields = ['*.error_code']\nsubject = ['INVALID_CONFIG']"));
    assert!(!codes("fields = ['*.leader_epoch']"));
}

#[test]
fn a_failure_or_other_data_is_excused_only_for_named_requests() {
    for (expected, actual) in
        [(json!({}), json!({ "error_code": "INVALID_REQUEST" })), (json!({}), json!({ "offset": 3 }))]
    {
        let with = |keys| excuses(keys, expected.clone(), actual.clone());
        assert!(!with("fields = ['*']"));
        assert!(!with("fields = ['*']\nrequest = { replica_id = ['-1'] }"));
        assert!(with("fields = ['*']\nrequest = { replica_id = ['-2'] }"));
    }
}

#[test]
fn a_condition_can_exclude_values_and_name_several_fields() {
    let with = |request| excuses(&format!("fields = ['*']\nrequest = {request}"), json!({}), json!({ "offset": 3 }));
    assert!(with("{ replica_id = ['!-1'] }") && !with("{ replica_id = ['-*', '!-2'] }"));
    assert!(with("{ 'isolation_level|replica_id' = ['-2'] }") && !with("{ 'isolation_level|api' = ['-2'] }"));
}

#[test]
fn an_entry_about_state_applies_from_its_requests_on_and_ends_the_comparison() {
    let list = r#"{"api":"ListOffsets","version":7,"request":{}}"#;
    let program = case(&[list, r#"{"api":"DeleteRecords","version":2,"request":{}}"#, list, list]).program;
    let [expected, actual] = [1, 2].map(|offset| {
        let listed = json!({ "topics": [{ "name": "$a", "partitions": [{ "offset": offset }] }] });
        [listed.clone(), json!({}), listed.clone(), listed].map(|body| Reply { body, waited: 0 })
    });
    let intended = Intended::parse(&entry("fields = ['*']\nafter = [{ api = ['DeleteRecords'] }]")).unwrap();
    let comparison = compare(&program, &expected, &actual, &intended);
    assert_eq!(comparison.differences.iter().map(|difference| difference.step).collect::<Vec<_>>(), [0]);
    assert_eq!((comparison.intended.len(), comparison.judged), (1, vec![0, 1, 2]));
}

#[test]
fn an_entry_needs_its_reasons() {
    let error = Intended::parse(&entry("fields = ['*']").replace("'c'", "' '")).unwrap_err();
    assert_eq!(error.to_string(), "difference 1: `what`, `reason` and `clients` must not be empty");
    assert!(Intended::parse(&entry("fields = ['*']\nrequest = { version = ['*'] }")).is_err());
}

#[test]
fn the_docs_list_our_intended_differences() {
    let (page, table) = (std::fs::read_to_string(PAGE).unwrap(), Intended::ours().to_markdown());
    let (before, rest) = page.split_once(table.lines().next().unwrap()).unwrap();
    let after: String = rest.split_inclusive('\n').skip(1).skip_while(|line| line.starts_with('|')).collect();
    let current = format!("{before}{table}{after}");
    if std::env::var_os("UPDATE_DOCS").is_some() {
        return std::fs::write(PAGE, current).unwrap();
    }
    assert!(page == current, "run: UPDATE_DOCS=1 cargo test --workspace --test conform docs");
}
