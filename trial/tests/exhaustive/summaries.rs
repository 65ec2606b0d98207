//! A summary says what a run did not get to.

use runner::Runner;
use scenarios::Spec;
use trial::Finished;

fn run(text: &str) -> Finished {
    let spec = Spec::parse("test.toml", &format!("title = 'A test'\nteaches = 'Nothing.'\n{text}")).unwrap();
    Runner::new(&spec).run(1)
}

fn summary(Finished { run, history, .. }: &Finished) -> String {
    let findings = reports::findings(run, history);
    let text = reports::overview(run, history, &findings) + &reports::Conclusion::of(run, history).text(run);
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn a_pass_that_ended_early_says_so_and_names_the_fault_that_never_began() {
    let text = summary(&run("topics = [{ name = 'orders' }, { name = 'invoices' }]
        producers = [{ topic = 'orders', rate = '20/s', for = '45s' }]
        consumers = [{ topics = ['invoices'] }]
        pipelines = [{ name = 'p', from = 'orders', to = 'invoices', works = '1500ms', transaction_version = 1 }]
        expect.end_txn_may_be_late = true
        [[faults]]
        every = '7s..8s'
        between = '3s..35s'
        late_requests = { api = 'EndTxn', by = '3500ms', from = 'pipeline 1' }
        for = '2s'
        [[faults]]
        at = '44s'
        crash = 'broker 1'"));
    assert!(text.contains("As expected: an excused violation ended the run early."), "{text}");
    assert!(text.contains("a fault never began: crash of broker 1"), "{text}");
}

#[test]
fn a_fault_that_finds_no_node_has_not_begun() {
    let mut finished = run("topics = [{ name = 'orders' }]
        producers = [{ topic = 'orders', rate = '5/s', for = '5s' }]
        faults = [{ at = '1s', crash = 'broker 2', for = '3s' }, { at = '2s', pause = 'broker 2', for = '1s' }]");
    let (text, expected) = (summary(&finished), "a fault never began: pause of broker 2");
    assert!(text.contains(expected), "{text}");
    assert_eq!(reports::json(&finished.run)["spared"], serde_json::json!([expected]));

    // Without a trace, it is not known which faults began.
    finished.run.entries.clear();
    assert_eq!(reports::json(&finished.run).get("spared"), None);
}

#[test]
fn a_summary_names_a_damaged_file_fault_without_a_node_or_a_file() {
    let text = summary(&run("topics = [{ name = 'orders' }]
        producers = [{ topic = 'orders', rate = '5/s', for = '5s' }]
        faults = [
            { at = '1s', damaged_file = { of = 'broker 2', file = 'typo', damage = 'flip' }, for = '2s' },
            { at = '2500ms', damaged_file = { of = 'broker 2', file = '.log', damage = 'zero' }, for = '1s' },
            { at = '4s', damaged_file = { of = 'broker 3', file = '.log', damage = 'empty' }, for = '9s' },
        ]"));
    assert!(text.contains("broker 3 has no file damaged, because the workload ended before the fault"), "{text}");
    assert!(text.contains("broker 2 has no file \"typo\""), "{text}");
    assert!(text.contains("a fault never began:") && text.matches("spared").count() == 3, "{text}");
}

#[test]
fn a_loss_that_ends_the_run_names_the_rollback_and_calls_the_figures_incomplete() {
    let text = summary(&run("cluster.controllers = 1
        topics = [{ name = 'orders', min_insync_replicas = 1 }]
        producers = [{ topic = 'orders', rate = '20/s', for = '30s' }]
        [[faults]]
        at = '1s'
        old_disk = { of = 'leader of orders/0', after = '2s', taken = 'running', outage = true }
        for = '10s'"));
    assert!(text.contains("was rolled back and returned without"), "{text}");
    assert!(text.contains("a violation ended the run, so the figures may be too low"), "{text}");
}
