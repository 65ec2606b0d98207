//! The course of `trial test` and its generated faults, with a billing service that makes one mistake or none.

use audit::Audit;
use serde_json::{Value, json};
use trial::serve::{FaultProfile, Plan, TestPlan};

use super::scripted::{Client, EPOCH, session};

const CLUSTER: &str = "[cluster]\nbrokers = 1\n[[topics]]\nname = 'orders'\nreplicas = 1\nmin_insync_replicas = 1\n\
                       [[topics]]\nname = 'invoices'\nreplicas = 1\nmin_insync_replicas = 1";
const AT_LEAST_ONCE: &str = "orders -> invoices: at-least-once";

#[derive(Clone, Copy, Debug, PartialEq)]
enum Trait {
    Correct,
    /// Checks its connection, and fetches a minute later.
    SlowToStart,
    SwallowsErrors,
    DoesNotAwaitSends,
    /// Goes on fetching, and processes nothing after ten orders.
    Hangs,
    /// The same after an error that is not retriable.
    StopsAtError,
}

struct Billing {
    client: Client,
    connection: u32,
}

impl Billing {
    /// Repeats a request until the value at `error` in its response is `NONE`, or is `accepted`.
    async fn call(&mut self, api: &str, version: i16, request: Value, error: &str, accepted: &str) -> Value {
        loop {
            if !self.client.is_open(self.connection) {
                self.connection = self.client.connect(1);
            }
            let response = self.client.call(self.connection, api, version, request.clone()).await.unwrap_or_default();
            if response.pointer(error).is_some_and(|code| code == "NONE" || code == accepted) {
                return response;
            }
            self.client.sleep(100).await;
        }
    }

    async fn run(client: Client, kind: Trait) {
        let mut billing = Billing { client: client.clone(), connection: 0 };
        billing.call("FindCoordinator", 3, json!({ "key": "billing" }), "/error_code", "").await;
        client.sleep(if kind == Trait::SlowToStart { 60_000 } else { 0 }).await;
        let request = json!({ "group_id": "billing", "topics": [{ "name": "orders", "partition_indexes": [0] }] });
        let committed = billing.call("OffsetFetch", 7, request, "/error_code", "").await;
        let mut position = committed["topics"][0]["partitions"][0]["committed_offset"].as_i64().unwrap().max(0);
        let mut has_stopped = false;
        loop {
            let wanted = json!([{
                "topic": "orders", "partitions": [{ "fetch_offset": position, "partition_max_bytes": 1 << 20 }],
            }]);
            let request = json!({ "max_wait_ms": 500, "min_bytes": 1, "topics": wanted });
            let fetched = billing.call("Fetch", 11, request, "/responses/0/partitions/0/error_code", "").await;
            let end = fetched["responses"][0]["partitions"][0]["high_watermark"].as_i64().unwrap();
            let orders = std::mem::replace(&mut position, end) + 1..=end;
            if orders.is_empty() || has_stopped || kind == Trait::Hangs && 10 < end {
                continue;
            }
            let records: Value =
                orders.map(|number| json!({ "timestamp": EPOCH, "key": format!("orders-{number}") })).collect();
            let data = json!([{ "name": "invoices", "partition_data": [{ "records": [{ "records": records }] }] }]);
            let request = json!({ "acks": -1, "timeout_ms": 30_000, "topic_data": data });
            if kind == Trait::DoesNotAwaitSends {
                client.send(client.connect(1), "Produce", 9, request);
            } else {
                let (error, fatal) = ("/responses/0/partition_responses/0/error_code", "UNKNOWN_SERVER_ERROR");
                let accepted = if matches!(kind, Trait::SwallowsErrors | Trait::StopsAtError) { fatal } else { "" };
                let response = billing.call("Produce", 9, request, error, accepted).await;
                has_stopped = kind == Trait::StopsAtError && response.pointer(error).unwrap() == fatal;
                if has_stopped {
                    continue;
                }
            }
            let offsets = json!([{ "name": "orders", "partitions": [{ "committed_offset": end }] }]);
            let request = json!({ "group_id": "billing", "topics": offsets });
            billing.call("OffsetCommit", 8, request, "/topics/0/partitions/0/error_code", "").await;
        }
    }
}

/// With `--for 1s`, so that only the state of the application can make it last.
pub(super) fn test_plan(profile: FaultProfile, faults: &[&str]) -> TestPlan {
    TestPlan {
        lasts: "1s".parse().unwrap(),
        drain_max: "10s".parse().unwrap(),
        profile,
        faults: faults.iter().map(|text| text.parse().unwrap()).collect(),
        feeds: vec!["orders: 20/s".parse().unwrap()],
        copies: 1,
    }
}

fn test(kind: Trait, profile: FaultProfile, pipelines: &[&str], faults: &[&str]) -> Audit {
    let mut plan = Plan::default();
    plan.checks.pipelines = pipelines.iter().map(|text| text.parse().unwrap()).collect();
    plan.test = Some(test_plan(profile, faults));
    let judged = session(CLUSTER, 1, &plan, move |client| Billing::run(client, kind));
    assert!(judged.finished.is_as_expected(), "{}", judged.failures());
    judged.audit.unwrap()
}

/// The words of the fault that the first finding of this kind names.
#[track_caller]
fn blamed<'a>(audit: &'a Audit, kind: &str) -> &'a str {
    let finding = audit.findings.iter().find(|finding| finding.kind.name() == kind);
    let finding = finding.unwrap_or_else(|| panic!("no {kind} in:\n{}", audit::report::text(audit)));
    finding.fault.map_or("none", |index| &audit.traffic.faults[index].words)
}

#[test]
fn a_correct_service_passes_every_fault_that_can_affect_it_however_slowly_it_starts() {
    let audit = test(Trait::SlowToStart, FaultProfile::Standard, &[AT_LEAST_ONCE], &[]);
    assert!(audit.has_passed(), "{}", audit::report::text(&audit));
    let mut verbs: Vec<&str> = audit.traffic.faults.iter().filter_map(|fault| fault.words.split(' ').next()).collect();
    verbs.pop();
    verbs.sort_unstable();
    let last = &audit.traffic.faults.last().unwrap().words;
    assert!(last.contains(" for 27s ") || last.contains(" for 33s "), "its requests have a timeout of 30 s: {last}");
    assert_eq!(
        verbs,
        ["crash", "crash", "deliver", "drop", "drop", "fail", "fail", "hold", "kill", "pause", "restart", "slow"]
    );
}

#[test]
fn default_faults_expose_a_swallowed_error_and_a_send_that_is_not_awaited() {
    let audit = test(Trait::SwallowsErrors, FaultProfile::Standard, &[AT_LEAST_ONCE], &[]);
    assert_eq!(blamed(&audit, "missing-output"), "fail the next Produce to invoices with UNKNOWN_SERVER_ERROR");
    let audit = test(Trait::DoesNotAwaitSends, FaultProfile::Application, &[AT_LEAST_ONCE], &[]);
    assert!(blamed(&audit, "missing-output").starts_with("hold the next Produce for 6s, then kill application"));
}

#[test]
fn a_service_that_stops_at_an_error_is_restarted_although_it_fetches() {
    let audit = test(Trait::StopsAtError, FaultProfile::Requests, &[AT_LEAST_ONCE], &[]);
    let text = audit::report::text(&audit);
    assert!(audit.has_passed() && text.contains("stopped without exiting"), "{text}");
}

#[test]
fn a_service_that_exits_before_the_end_of_its_feed_does_not_pass() {
    let mut plan = Plan::default();
    plan.test = Some(TestPlan { lasts: "1h".parse().unwrap(), ..test_plan(FaultProfile::None, &[]) });
    let judged = session(CLUSTER, 1, &plan, |client| async move {
        let work = Box::pin(Billing::run(client.clone(), Trait::Correct));
        futures_util::future::select(work, Box::pin(client.sleep(5_000))).await;
    });
    let failures = judged.failures();
    assert!(judged.finished.is_as_expected() && failures.contains("before the end of the feed"), "{failures}");
}

#[test]
fn the_first_duplicate_ends_a_run_and_names_its_kill() {
    let audit = test(Trait::Correct, FaultProfile::Application, &["orders -> invoices: exactly-once"], &[]);
    assert!(blamed(&audit, "duplicate-output").starts_with("kill application between a fetch and its commit"));
    assert_eq!((audit.traffic.faults.len(), audit.findings.len()), (1, 1));
}

#[test]
fn a_fault_lasts_its_whole_length_or_the_test_is_incomplete() {
    let audit = test(Trait::Correct, FaultProfile::None, &[AT_LEAST_ONCE], &["pause application for 60s"]);
    assert!(audit.has_passed() && 60 <= audit.traffic.ended.unwrap().since(audit.traffic.began).as_secs());
    let audit = test(Trait::Correct, FaultProfile::None, &[AT_LEAST_ONCE], &["pause application for 1h"]);
    assert_eq!(audit.missed, ["the fault 'pause application for 1h' was cut short; raise --for"]);
}

#[test]
fn a_late_request_reaches_the_broker_after_its_retry() {
    let audit = test(Trait::Correct, FaultProfile::None, &[], &["deliver the next Produce 300ms late"]);
    assert_eq!(blamed(&audit, "retry-duplicate"), "deliver the next Produce 300ms late");
}

#[test]
fn a_produce_fails_at_every_retry_until_its_client_gives_up() {
    let fault = "fail the next Produce with NOT_ENOUGH_REPLICAS until the client gives up";
    let audit = test(Trait::Correct, FaultProfile::None, &[AT_LEAST_ONCE], &[fault]);
    let failures = audit::report::page("", &audit, &[]).matches("NOT_ENOUGH_REPLICAS</title>").count();
    assert!(audit.has_passed() && 5 < failures, "{failures} failures: {}", audit::report::text(&audit));
}

#[test]
fn a_consumer_that_only_fetches_has_stalled_and_a_fault_that_it_skips_is_reported() {
    let audit = test(Trait::Hangs, FaultProfile::None, &[], &[]);
    assert_eq!(blamed(&audit, "stall"), "none");
    assert!(audit.findings[0].what.starts_with("group billing did not commit the last"), "{:?}", audit.findings);
    let audit = test(Trait::Hangs, FaultProfile::Requests, &[], &[]);
    assert!(audit.missed.concat().contains("met no work in progress"), "{:?}", audit.missed);
}

#[test]
fn a_producer_that_is_refused_for_good_or_never_sends_again_does_not_pass() {
    let produce = |has_gap: bool| {
        let mut plan = Plan::default();
        plan.test = Some(TestPlan {
            feeds: Vec::new(),
            ..test_plan(FaultProfile::None, &["at 500ms: pause broker 1 for 100ms"])
        });
        let application = move |client: Client| async move {
            for sequence in [0].into_iter().chain(std::iter::repeat(7)) {
                let batch = json!({
                    "producer_id": 1,
                    "producer_epoch": 0,
                    "base_sequence": sequence,
                    "records": [{ "timestamp": EPOCH, "key": sequence.to_string() }],
                });
                let data = json!([{ "name": "orders", "partition_data": [{ "records": [batch] }] }]);
                client
                    .call(
                        client.connect(1),
                        "Produce",
                        9,
                        json!({ "acks": -1, "timeout_ms": 30_000, "topic_data": data }),
                    )
                    .await;
                client.sleep(if has_gap { 100 } else { 1 << 40 }).await;
            }
        };
        audit::report::text(&session(CLUSTER, 1, &plan, application).audit.unwrap())
    };
    let refused = produce(true);
    assert!(
        refused.contains("stall: every send to orders/0 has failed")
            && refused.contains("OUT_OF_ORDER_SEQUENCE_NUMBER"),
        "{refused}"
    );
    assert!(produce(false).contains("incomplete: the application neither fetched nor wrote a record after the fault"));
}

#[test]
fn a_cycle_has_the_requests_between_two_commits_and_a_fault_can_be_placed_in_one() {
    let cycle = audit::Cycle::of(&test(Trait::Correct, FaultProfile::None, &[AT_LEAST_ONCE], &[]).traffic);
    let steps: Vec<_> = cycle.steps.iter().map(|step| (step.request.as_str(), step.number)).collect();
    assert_eq!((steps, cycle.has_commits), (vec![("Fetch", 1), ("Produce", 1), ("commit", 1)], true));

    // The first Produce comes before any commit.
    let audit =
        test(Trait::Correct, FaultProfile::None, &[], &["drop the response to the next Produce following a commit"]);
    assert!(audit.findings[0].examples[0].contains("orders-2"), "{}", audit::report::text(&audit));
}
