//! What the invariants allow compaction to do with transactions.

use model::{Event, Offset, ProducerId};

use crate::trace_builder::{P, TraceBuilder};

const KEEPS_THE_LAST: &str = "compaction keeps the last value of each key";

/// Keys 1 and 2 at offsets 0 and 1, and a transaction that writes both again at 2 and 3.
fn open() -> TraceBuilder {
    let leader = TraceBuilder::begin().what(1, evidence::What::NodeStarted).state(1, 0, 1, 1, &[1]).leads(1, 1, 0);
    let keys = [(1, false), (2, false)];
    leader.appends(1, 1, 0, 10).keys(1, 1, 0, &keys).appends(1, 1, 2, 11).writes_in(1, 0, 2).keys(1, 1, 2, &keys)
}

/// Its marker is at offset 4.
fn ended(is_commit: bool) -> TraceBuilder {
    open().decides(1, 1, is_commit).appends(1, 1, 4, 12).ends(1, 1, 4, is_commit).syncs(1, 6).commits(1, 1, 6)
}

#[test]
fn compaction_removes_only_aborted_records_and_those_superseded_by_committed_ones() {
    ended(true).compacts(1, 0, 4, &[2, 3]).keeps();
    ended(true).compacts(1, 0, 4, &[0, 1]).breaks(KEEPS_THE_LAST);
    ended(false).compacts(1, 0, 4, &[0, 1]).keeps();
    ended(false).compacts(1, 0, 4, &[2, 3]).breaks(KEEPS_THE_LAST);
    for kept in [[0, 1], [2, 3]] {
        open().syncs(1, 4).commits(1, 1, 4).compacts(1, 0, 4, &kept).breaks(KEEPS_THE_LAST);
    }
}

#[test]
fn a_marker_outlives_its_records_and_delete_retention() {
    let passed = |is_commit, kept: &[i64]| ended(is_commit).compacts(1, 0, 4, kept).compacts(1, 4, 6, &[4]);
    passed(false, &[0, 1]).compacts_at(1, 1_100, 4, 6, &[]).keeps();
    passed(false, &[0, 1]).compacts_at(1, 1_099, 4, 6, &[]).breaks(KEEPS_THE_LAST);
    passed(true, &[2, 3]).compacts_at(1, 1_100, 4, 6, &[]).breaks(KEEPS_THE_LAST);
}

#[test]
fn a_replica_may_forget_an_aborted_transaction_only_after_its_records() {
    let aborted: Vec<(ProducerId, Offset, Offset)> = Vec::new();
    let knows_none =
        Event::TransactionsKnown { partition: P, start: Offset(0), end: Offset(6), open: Vec::new(), aborted };
    ended(false).compacts(1, 0, 4, &[0, 1]).says(1, knows_none.clone()).keeps();
    ended(false).says(1, knows_none).breaks("transactions are what the log tells");
}
