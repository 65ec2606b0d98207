//! A program for release ab046af. Frozen: if it stops compiling or passing, users' programs do too.

use std::time::Duration;

use scenarios::{Scenario, catalogue};
use trial::{Failure, Reason, Seen, ShrinkLimits, Small};

#[test]
fn shrinks_a_scenario() {
    let reason = Reason { promise: None, shape: "it always fails".into(), event: None };
    let seen = Seen { reasons: vec![(reason, String::new())], happened: Vec::new(), ended: None };
    let (failure, limits) =
        (Failure::of(1, seen.clone()).unwrap(), ShrinkLimits { runs: 100, time: Duration::from_secs(600) });
    let run = |_: &Scenario, _| Ok::<_, ()>(seen.clone());
    let Small { scenario, reason: _, runs } =
        trial::shrink(catalogue()[0].scenario().unwrap(), failure, limits, run).unwrap();
    assert!(scenario.faults.is_empty() && 0 < runs);
}

// Exhaustive patterns of the types that have had their shape since this release.
const _: fn(client::Assignor) = |value| {
    use client::Assignor as E;
    let (E::Range | E::RoundRobin | E::Sticky | E::CooperativeSticky) = value;
};
const _: fn(client::Change) = |client::Change { kind: _, generation: _, partitions: _ }| {};
const _: fn(client::ChangeKind) = |value| {
    use client::ChangeKind as E;
    let (E::Assigned | E::Revoked | E::Lost) = value;
};
const _: fn(client::GroupConfig) = |client::GroupConfig {
                                        group: _,
                                        instance: _,
                                        protocol: _,
                                        session_timeout: _,
                                        heartbeat_interval: _,
                                        poll_interval_max: _,
                                        auto_commit: _,
                                    }| {};
const _: fn(client::GroupError) = |value| {
    use client::GroupError as E;
    let (E::Consume(..) | E::Coordinator(..) | E::Refused(..)) = value;
};
const _: fn(client::GroupInfo) = |client::GroupInfo { state: _, assignor: _, members: _ }| {};
const _: fn(client::GroupListing) = |client::GroupListing { name: _, state: _, kind: _ }| {};
const _: fn(client::GroupMember) =
    |client::GroupMember { member: _, instance: _, client_id: _, host: _, partitions: _ }| {};
const _: fn(client::GroupOffset) = |client::GroupOffset { offset: _, leader_epoch: _, metadata: _ }| {};
const _: fn(client::GroupProtocol) = |value| {
    use client::GroupProtocol as E;
    let (E::Classic(..) | E::Consumer(..)) = value;
};
const _: fn(client::Standing) = |client::Standing { member: _, generation: _ }| {};
const _: fn(client::TransactionError) = |value| {
    use client::TransactionError as E;
    let (E::MustAbort | E::Fenced | E::Client(..)) = value;
};
const _: fn(client::TransactionInfo) =
    |client::TransactionInfo { state: _, producer: _, epoch: _, timeout: _, began: _, partitions: _ }| {};
const _: fn(client::TransactionListing) = |client::TransactionListing { id: _, producer: _, state: _ }| {};
const _: fn(client::TransactionVersion) = |value| {
    use client::TransactionVersion as E;
    let (E::One | E::Two) = value;
};
const _: fn(evidence::Action) = |value| {
    use evidence::Action as E;
    let (E::Send(..)
    | E::Poll(..)
    | E::Txn(..)
    | E::Assign(..)
    | E::Subscribe(..)
    | E::Assigned(..)
    | E::Revoked(..)
    | E::Lost(..)
    | E::Commit(..)
    | E::Committed(..)
    | E::End(..)
    | E::Delete(..)
    | E::Crash) = value;
};
const _: fn(evidence::Offsets) = |evidence::Offsets { group: _, offsets: _ }| {};
const _: fn(evidence::Order) = |value| {
    use evidence::Order as E;
    let (E::Configure { .. }
    | E::MakeTopic { .. }
    | E::DeleteTopic { .. }
    | E::GrowTopic { .. }
    | E::SetTopic { .. }
    | E::Place { .. }
    | E::Level { .. }
    | E::Throttle { .. }
    | E::LiftThrottle { .. }
    | E::Vote { .. }
    | E::Unregister { .. }
    | E::Rescue { .. }
    | E::GiveBack { .. }) = value;
};
const _: fn(evidence::StoredBatch) = |evidence::StoredBatch { base: _, end: _, epoch: _, crc: _, codec: _ }| {};
const _: fn(evidence::StoredSegment) = |evidence::StoredSegment { base: _, bytes: _, latest: _ }| {};
const _: fn(scenarios::Advice) = |scenarios::Advice { name: _, text: _ }| {};
const _: fn(scenarios::Choice) = |scenarios::Choice { text: _, is_right: _, feedback: _ }| {};
const _: fn(scenarios::Commits) = |value| {
    use scenarios::Commits as E;
    let (E::After | E::Before | E::ByItself) = value;
};
const _: fn(scenarios::Consumer) = |scenarios::Consumer {
                                        group: _,
                                        protocol: _,
                                        topics: _,
                                        rack: _,
                                        from: _,
                                        during: _,
                                        starts: _,
                                        lasts: _,
                                        works: _,
                                        fetch_bytes: _,
                                        looks: _,
                                        sleeps: _,
                                        count: _,
                                    }| {};
const _: fn(scenarios::Group) = |scenarios::Group { name: _, protocol: _, commits: _, static_members: _ }| {};
const _: fn(scenarios::GroupProtocol) = |value| {
    use scenarios::GroupProtocol as E;
    let (E::Classic | E::Cooperative | E::Consumer) = value;
};
const _: fn(scenarios::Lesson) = |scenarios::Lesson {
                                      name: _,
                                      scenario: _,
                                      title: _,
                                      question: _,
                                      choices: _,
                                      seeds: _,
                                      guarantee: _,
                                      invariant: _,
                                      expectation: _,
                                      number: _,
                                      explanation: _,
                                      incident: _,
                                      source: _,
                                      changes: _,
                                      settings: _,
                                  }| {};
const _: fn(scenarios::LineChange) = |scenarios::LineChange { line: _, becomes: _, why: _, seen: _ }| {};
const _: fn(scenarios::Number) = |scenarios::Number { count: _, what: _ }| {};
const _: fn(scenarios::Pipeline) = |scenarios::Pipeline {
                                        name: _,
                                        from: _,
                                        to: _,
                                        transactions: _,
                                        transaction_version: _,
                                        protocol: _,
                                        works: _,
                                        aborts: _,
                                        timeout: _,
                                        shares_id: _,
                                        during: _,
                                        starts: _,
                                        lasts: _,
                                        count: _,
                                    }| {};
const _: fn(scenarios::ReadFrom) = |value| {
    use scenarios::ReadFrom as E;
    let (E::Earliest | E::Latest | E::Anywhere) = value;
};
const _: fn(trial::Options) =
    |trial::Options { source: _, plant: _, settings: _, record: _, without_trace: _, to_the_end: _ }| {};
const _: fn(trial::Records) = |trial::Records {
                                   acknowledged: _,
                                   gone: _,
                                   unread: _,
                                   written_twice: _,
                                   results_twice: _,
                                   read_again: _,
                                   out_of_order: _,
                                   silence: _,
                               }| {};
const _: fn(trial::Seen) = |trial::Seen { reasons: _, happened: _, ended: _ }| {};
const _: fn(trial::ShrinkLimits) = |trial::ShrinkLimits { runs: _, time: _ }| {};
const _: fn(trial::Small) = |trial::Small { scenario: _, reason: _, runs: _ }| {};
