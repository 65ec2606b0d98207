//! The bytes that a broker writes for one operation are bounded, and do not grow with its state.

use evidence::Outcome;
use evidence::history::Kind;
use runner::Runner;
use scenarios::Spec;
use sim::digest::Kind::DiskWrote;
use trial::Options;

/// The journal pads each sync to a block of this size.
const BLOCK: u64 = 4096;

/// Successful operations of this kind, and all bytes written, in a run of one node.
fn measure(clients: &str, kind: Kind, seconds: u64) -> (u64, u64) {
    let text = format!(
        "title = 'Write cost'\nteaches = 'Bytes per operation.'\ncluster = {{ brokers = 1, duration = '{seconds}s' }}\n\
         topics = [{{ name = 'orders', replicas = 1, min_insync_replicas = 1 }}]\n{clients}"
    );
    let options = Options { record: true, without_trace: true, ..Options::default() };
    let finished = Runner::new(&Spec::parse("write cost", &text).unwrap()).options(&options).run(1);
    assert_eq!(finished.reasons(), []);
    let operations = finished.history.operations.iter();
    let count = operations.filter(|one| one.outcome == Outcome::Ok && one.action.kind() == kind).count();
    let writes = finished.recording.unwrap().records.into_iter().filter(|record| record.kind == DiskWrote);
    (count as u64, writes.map(|write| write.numbers[1]).sum())
}

/// Differences between runs leave out what a start writes. `syncs` is the number that one operation needs.
fn assert_cost(clients: &str, kind: Kind, syncs: u64) {
    let [short, usual, long] = [5, 25, 250].map(|seconds| measure(clients, kind, seconds));
    let [early, late] = [(short, usual), (usual, long)].map(|(from, to)| (to.1 - from.1) / (to.0 - from.0));
    let costs = format!("{early} bytes per operation, and {late} with ten times the state");
    assert!(early <= 2 * syncs * BLOCK && late <= early * 5 / 4, "{costs}");
}

#[test]
fn a_record_has_a_bounded_cost() {
    assert_cost("producers = [{ topic = 'orders', rate = '20/s', idempotent = true }]", Kind::Send, 1);
}

#[test]
fn a_new_transactional_id_has_a_bounded_cost() {
    assert_cost("jobs = [{ topic = 'orders', every = '500ms', transactions = 1, new_names = true }]", Kind::Txn, 9);
}

#[test]
fn a_new_group_has_a_bounded_cost() {
    assert_cost(
        "jobs = [{ topic = 'orders', every = '500ms', reads = 'consumer', new_names = true }]",
        Kind::Commit,
        5,
    );
}
