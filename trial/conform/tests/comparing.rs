//! What counts as a difference, and how one is confirmed and shrunk.

use conform::{
    Broker, Case, Error, Intended, Pace, Program, Reply, compare, confirm_once, explain, investigate, record,
};
use serde_json::{Value, json};

use crate::case;

const DESCRIBE: &str = r#"{"api":"DescribeGroups","version":5,"request":{"groups":["$group0"]}}"#;
const DELETE: &str = r#"{"api":"DeleteGroups","version":2,"request":{"groups_names":["$group0"]}}"#;
const HEARTBEAT: &str = r#"{"api":"Heartbeat","version":4,"request":{"group_id":"$group0"}}"#;
const LEAVE: &str = r#"{"api":"LeaveGroup","version":2,"request":{"group_id":"$group0"}}"#;
const FETCH: &str = r#"{"api":"Fetch","version":12,"request":{}}"#;

fn replies(bodies: &[Value]) -> Vec<Reply> {
    bodies.iter().map(|body| Reply { body: body.clone(), waited: 0 }).collect()
}

fn signatures(lines: &[&str], expected: &[Value], actual: &[Value]) -> Vec<String> {
    let comparison = compare(&case(lines).program, &replies(expected), &replies(actual), &Intended::default());
    comparison.differences.iter().map(|difference| difference.signature()).collect()
}

/// Responds to each request as a function of the APIs of the requests so far.
struct Scripted<F>(F);

impl<F: FnMut(&[&str]) -> Value> Broker for Scripted<F> {
    fn run(&mut self, program: &Program, _: Pace) -> Result<Vec<Reply>, Error> {
        let apis: Vec<&str> = program.steps.iter().map(|step| step.api()).collect();
        Ok((1..=apis.len()).map(|count| Reply { body: self.0(&apis[..count]), waited: 0 }).collect())
    }
}

#[test]
fn elements_are_paired_by_name_and_a_missing_field_has_its_default() {
    let expected = json!({ "groups": [{ "group_id": "$a" }, { "group_id": "$b", "group_state": "Empty" }] });
    let actual = json!({ "groups": [{ "group_id": "$b", "group_state": "Dead", "authorized_operations": i32::MIN }] });
    assert_eq!(
        signatures(&[DESCRIBE], &[expected], &[actual]),
        ["DescribeGroups groups[]: (present) / (absent)", "DescribeGroups groups[].group_state: a value / a value"]
    );
}

#[test]
fn nothing_is_judged_after_a_request_that_changed_only_one_broker() {
    let (ok, unknown, fenced) =
        (json!({}), json!({ "error_code": "UNKNOWN_MEMBER_ID" }), json!({ "error_code": "FENCED_INSTANCE_ID" }));
    let count = |first: &Value| {
        signatures(&[LEAVE, HEARTBEAT], &[first.clone(), ok.clone()], &[unknown.clone(), unknown.clone()]).len()
    };
    assert_eq!((count(&ok), count(&fenced)), (1, 2));
}

#[test]
fn judging_continues_if_one_broker_lacks_the_topic_in_its_first_metadata_response() {
    let create = r#"{"api":"Metadata","version":12,"request":{"topics":[{"name":"$a"}]}}"#;
    let topic = |code| json!({ "topics": [{ "name": "$a", "error_code": code }] });
    let expected = [topic("UNKNOWN_TOPIC_OR_PARTITION"), json!({})];
    let actual = [topic("NONE"), json!({ "error_code": "NOT_COORDINATOR" })];
    assert_eq!(signatures(&[create, HEARTBEAT], &expected, &actual).len(), 2);
}

#[test]
fn a_fetch_may_end_early_but_not_beyond_the_last_stable_offset() {
    let fetched = |count: i64| {
        let batches: Vec<Value> = (0..count).map(|offset| json!({ "last_offset": offset })).collect();
        json!({ "responses": [{ "topic": "$a", "partitions": [{ "last_stable_offset": 2, "records": batches }] }] })
    };
    let differs = |expected, actual| !signatures(&[FETCH], &[fetched(expected)], &[fetched(actual)]).is_empty();
    assert_eq!([differs(2, 1), differs(1, 2), differs(2, 3), differs(2, 0)], [false, false, true, true]);
}

#[test]
fn what_differs_between_runs_of_the_reference_is_not_judged() {
    let mut calls = 0;
    let mut reference = Scripted(|apis: &[&str]| {
        calls += 1;
        match apis.len() {
            1 => json!({ "error_code": "UNKNOWN_MEMBER_ID", "throttle_time_ms": calls }),
            2 if calls > 3 => json!({ "error_code": "UNKNOWN_MEMBER_ID" }),
            _ => json!({}),
        }
    });
    let recorded = record(&mut reference, &case(&[HEARTBEAT, LEAVE, HEARTBEAT]).program, 2).unwrap();
    let one_field = json!({ "error_code": "UNKNOWN_MEMBER_ID", "throttle_time_ms": "(varies)" });
    assert_eq!(recorded, replies(&[one_field, json!("(varies)"), json!("(varies)")]));
}

/// What `investigate` makes of the first difference from a reference that never fails.
fn investigated(case: &Case, mut subject: impl Broker) -> Option<conform::Finding> {
    let (mut reference, none) = (Scripted(|_: &[&str]| json!({})), Intended::default());
    let [expected, actual] =
        [&mut reference as &mut dyn Broker, &mut subject].map(|broker| broker.run(&case.program, Pace::Fast).unwrap());
    let suspected = compare(&case.program, &expected, &actual, &none).differences.remove(0);
    investigate(&mut reference, &mut subject, &none, case, &suspected).unwrap()
}

#[test]
fn a_difference_is_shrunk_to_the_requests_that_cause_it() {
    let case = case(&[DESCRIBE, LEAVE, FETCH, DELETE, DESCRIBE, LEAVE, FETCH, HEARTBEAT, DESCRIBE]);
    let subject = Scripted(|apis: &[&str]| match apis {
        [earlier @ .., "Heartbeat"] if earlier.contains(&"DeleteGroups") => json!({ "error_code": "NOT_COORDINATOR" }),
        _ => json!({}),
    });
    let expected = "   1. DeleteGroups v2 {groups_names: [$group0]}  -> ok
   2. Heartbeat v4 {group_id: $group0}  -> differs

      field       reference  subject
    * error_code  NONE       NOT_COORDINATOR
";
    assert_eq!(explain(&investigated(&case, subject).unwrap()), expected);
}

#[test]
fn a_difference_that_does_not_repeat_is_dismissed() {
    let mut errors = vec![json!({ "error_code": "COORDINATOR_LOAD_IN_PROGRESS" })];
    let subject = Scripted(|_: &[&str]| errors.pop().unwrap_or(json!({})));
    assert!(investigated(&case(&[HEARTBEAT]), subject).is_none());
}

#[test]
fn a_difference_that_occurred_once_is_kept_unless_the_reference_varies_too() {
    let (case, none) = (case(&[HEARTBEAT]), Intended::default());
    let actual = replies(&[json!({ "error_code": "NOT_COORDINATOR" })]);
    let suspected = compare(&case.program, &replies(&[json!({})]), &actual, &none).differences.remove(0);
    let is_kept = |mut errors: Vec<Value>| {
        let mut reference = Scripted(|_: &[&str]| errors.pop().unwrap_or(json!({})));
        confirm_once(&mut reference, &none, &case, &actual, &suspected).unwrap().is_some()
    };
    assert!(is_kept(Vec::new()));
    assert!(!is_kept(vec![actual[0].body.clone(), json!({})]));
}

#[test]
fn a_broken_rule_is_a_difference_unless_the_reference_breaks_it_too() {
    let throttled = |ms: i32| [json!({ "(rule: no throttle without a quota)": format!("throttle_time_ms is {ms}") })];
    assert_eq!(
        signatures(&[HEARTBEAT], &[json!({})], &throttled(5)),
        ["Heartbeat (rule: no throttle without a quota): kept / broken"]
    );
    assert!(signatures(&[HEARTBEAT], &throttled(7), &throttled(5)).is_empty());
    assert!(signatures(&[HEARTBEAT], &throttled(7), &[json!({})]).is_empty());
}
