//! Responses to the edge probe. Broker 1 leads epoch 1 with the batches 0..2 and 2..4, and has committed the first.

use evidence::audit::{Audit, EdgeKind, EdgeRequest, EdgeResponse, Fetched};
use evidence::{Annotation, StoredBatch};
use model::remote::{RemoteEvent, RemoteLog};
use model::{BrokerId, Event, LeaderEpoch, LogStartReason, Offset, ProducerId};

use crate::trace_builder::{P, TraceBuilder, brokers};

const NAME: &str = "responses agree with the log";

fn request(broker: i32, epoch: i32, kind: EdgeKind) -> EdgeRequest {
    EdgeRequest {
        broker: BrokerId(broker),
        partition: P,
        epoch: LeaderEpoch(epoch),
        read_committed: true,
        kind,
        wait: Default::default(),
        wants_all: false,
    }
}

fn exchange(trace: TraceBuilder, request: EdgeRequest, response: EdgeResponse) -> TraceBuilder {
    let sent = trace.after(std::time::Duration::from_secs(2)).what(9, Audit::EdgeRequested(request).into());
    sent.what(9, Audit::EdgeResponded(response).into())
}

fn batch(base: i64, crc: u32) -> StoredBatch {
    StoredBatch { base: Offset(base), end: Offset(base + 2), epoch: LeaderEpoch(1), crc, codec: None }
}

/// A fetch at offset 1, whose correct response is changed first.
pub(crate) fn fetches(change: fn(&mut Fetched)) -> TraceBuilder {
    let (log_start, last_stable, high_watermark) = (Offset(0), Offset(2), Offset(2));
    let mut fetched = Fetched { log_start, last_stable, high_watermark, aborted: vec![], batches: vec![batch(0, 10)] };
    change(&mut fetched);
    exchange(TraceBuilder::replicated(), request(1, 1, EdgeKind::Fetch(Offset(1))), EdgeResponse::Fetched(fetched))
}

#[test]
fn each_field_of_a_fetch_is_judged() {
    type Change = fn(&mut Fetched);
    let changes: [(Change, &str); 8] = [
        (|one| one.log_start = Offset(1), "the log start offset must be 0"),
        (|one| one.high_watermark = Offset(4), "the high watermark must be 2"),
        (|one| one.high_watermark = Offset(0), "the high watermark must be 2"),
        (|one| one.last_stable = Offset(0), "the last stable offset must be 2"),
        (|one| one.batches.clear(), "the records below 2 are missing"),
        (|one| one.batches.push(batch(2, 11)), "only offsets below 2 are readable"),
        (|one| one.batches[0].crc = 12, "is where the log has"),
        (|one| one.aborted.push((ProducerId(7), Offset(0))), "producer 7 is listed"),
    ];
    for (change, why) in changes {
        let violation = fetches(change).breaks(NAME);
        assert!(violation.why.contains(why), "{violation}");
    }
}

#[test]
fn offsets_epochs_and_error_codes_are_judged() {
    let offset = |offset, epoch| EdgeResponse::Offset { offset: Offset(offset), epoch: LeaderEpoch(epoch) };
    let refused = |error: &str| EdgeResponse::Refused(error.into());
    let described = |in_sync| EdgeResponse::Described {
        leader: Some(BrokerId(1)),
        epoch: LeaderEpoch(1),
        in_sync: brokers(in_sync),
        replicas: Vec::new(),
        offline: Vec::new(),
    };
    let fetch = |offset| EdgeKind::Fetch(Offset(offset));
    for (request, right, wrong) in [
        (request(1, 1, EdgeKind::Latest), offset(2, 1), offset(4, 1)),
        (request(1, -1, EdgeKind::Latest), offset(2, 1), offset(2, 0)),
        (request(1, 1, EdgeKind::Latest), offset(2, 1), refused("OffsetNotAvailable")),
        (request(1, 1, EdgeKind::Earliest), offset(0, 1), offset(2, 1)),
        (request(1, 1, EdgeKind::EndOf(LeaderEpoch(1))), offset(4, 1), offset(2, 1)),
        (request(1, 1, EdgeKind::EndOf(LeaderEpoch(2))), offset(-1, -1), offset(4, 1)),
        (request(1, 0, EdgeKind::Latest), refused("FencedLeaderEpoch"), offset(2, 1)),
        (request(1, 2, EdgeKind::Latest), refused("UnknownLeaderEpoch"), refused("FencedLeaderEpoch")),
        (request(2, 1, EdgeKind::Latest), refused("NotLeaderOrFollower"), offset(2, 1)),
        (request(1, 1, fetch(5)), refused("OffsetOutOfRange"), refused("NotLeaderOrFollower")),
        (request(1, 1, EdgeKind::Metadata), described(&[1, 2]), described(&[1])),
    ] {
        exchange(TraceBuilder::replicated(), request.clone(), right).keeps();
        exchange(TraceBuilder::replicated(), request, wrong).breaks(NAME);
    }
    exchange(TraceBuilder::replicated(), request(1, 1, fetch(4)), refused("OffsetOutOfRange")).breaks(NAME);
}

#[test]
fn only_a_follower_that_has_not_heard_of_tiering_may_refuse_a_remote_offset() {
    let refuses = |informed: &[i32]| {
        let log = RemoteLog::parse("1 1 true 0 2 0 0 0 1@0").unwrap();
        let applied = || Annotation::Remote(RemoteEvent::Applied { partition: P, log: log.clone() });
        let uploaded = TraceBuilder::replicated().what(1, crate::catalogue::object(0, true));
        let tiered = informed.iter().fold(uploaded, |trace, node| trace.what(*node, applied().into()));
        let name = format!("cluster/{}/{:020}_0_1_1_0_0_0_90_150.segment", P.remote_name(), 2);
        let listed = || Annotation::Remote(RemoteEvent::Listed { name: name.clone() }).into();
        let tiered = tiered.what(1, listed()).what(2, listed());
        let deleted = tiered.advances(1, 2, LogStartReason::Size { kept_bytes: 0, retention_bytes: 0 }).advances(
            2,
            2,
            LogStartReason::Leader,
        );
        exchange(deleted, request(2, 1, EdgeKind::Fetch(Offset(1))), EdgeResponse::Refused("OffsetOutOfRange".into()))
    };
    refuses(&[1]).keeps();
    refuses(&[1, 2]).breaks(NAME);
}

#[test]
fn metadata_lists_a_fenced_replica_as_offline() {
    let described = |replicas, offline| {
        let trace = TraceBuilder::begin().assigns(1, 0, &[1, 2]).state(1, 0, 1, 1, &[1]);
        let trace = trace.says(1, Event::BrokerFenced { broker: BrokerId(2) });
        let (leader, epoch, in_sync) = (Some(BrokerId(1)), LeaderEpoch(1), brokers(&[1]));
        let (replicas, offline) = (brokers(replicas), brokers(offline));
        let response = EdgeResponse::Described { leader, epoch, in_sync, replicas, offline };
        exchange(trace, request(1, 1, EdgeKind::Metadata), response)
    };
    described(&[1, 2], &[2]).keeps();
    assert!(described(&[1], &[]).breaks(NAME).why.contains("the replicas 1 2"));
    assert!(described(&[1, 2], &[]).breaks(NAME).why.contains("must be offline"));
}
