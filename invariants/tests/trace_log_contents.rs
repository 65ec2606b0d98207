//! The trace invariants about retention, compaction and producer state, each on a legal and an illegal trace.

use crate::trace_builder::{P, TraceBuilder, outcome};
use evidence::{Harm, What};
use invariants::Outcome;
use model::{Event, LeaderEpoch, LogStartReason, Offset, ProducerId, Timestamp};

#[test]
fn a_log_start_advances_only_for_a_valid_reason() {
    const INVARIANT: &str = "retention takes only what it may";
    let age = |latest, now| LogStartReason::Age { latest: Timestamp(latest), now: Timestamp(now), retention_ms: 100 };
    let size = |kept_bytes| LogStartReason::Size { kept_bytes, retention_bytes: 1_000 };
    let ground = || TraceBuilder::replicated().commits(1, 1, 4);
    ground().advances(1, 4, age(0, 101)).keeps();
    ground().advances(1, 4, age(0, 100)).breaks(INVARIANT);
    ground().appends(1, 1, 4, 12).advances(1, 6, age(0, 101)).breaks(INVARIANT);
    ground().advances(1, 2, size(1_000)).advances(1, 4, size(1_001)).keeps();
    ground().advances(1, 2, size(999)).breaks(INVARIANT);
    ground().advances(1, 4, size(1_000)).advances(1, 2, size(1_000)).breaks(INVARIANT);
    let asked = |below| Event::DeletionAsked { partition: P, below: Offset(below) };
    ground().says(1, asked(3)).advances(1, 3, LogStartReason::Asked).keeps();
    ground().says(1, asked(2)).advances(1, 3, LogStartReason::Asked).breaks(INVARIANT);
    // An order that came again, and took what had come meanwhile.
    let meant = |below| Event::DeletionSent { partition: P, below: Offset(below) };
    ground().says(9, meant(3)).says(1, asked(3)).keeps();
    ground().says(9, meant(3)).says(1, asked(3)).says(1, asked(4)).breaks(INVARIANT);
    let led = ground().advances(1, 2, size(1_000));
    led.advances(2, 2, LogStartReason::Leader).keeps();
    ground().advances(2, 2, LogStartReason::Leader).breaks(INVARIANT);
    let recovers = |log_start| {
        let (log_start, log_end) = (Offset(log_start), Offset(4));
        Event::Recovered { partition: P, log_start, log_end, cut_bytes: 0 }
    };
    let deleted = || ground().advances(1, 2, size(1_000)).crashes(1);
    deleted().says(1, recovers(2)).keeps();
    deleted().says(1, recovers(0)).breaks(INVARIANT);
    // Only the loss of this log explains it.
    deleted().hurts(1, Harm::MovedAway, "orders-0").says(1, recovers(0)).keeps();
    deleted().hurts(1, Harm::MovedAway, "journal").says(1, recovers(0)).breaks(INVARIANT);
    // Its node had let the replica go, and got it again; another node's removal is none of its business.
    let let_go = |n| deleted().says(n, Event::ReplicaRemoved { partition: P });
    let again = Event::Recovered { partition: P, log_start: Offset(0), log_end: Offset(0), cut_bytes: 0 };
    let_go(1).says(1, again).keeps();
    let_go(2).says(1, recovers(0)).breaks(INVARIANT);
    // Records lost in an unclean election may be deleted before it, or by a replica that has not learned of it.
    let whole = || TraceBuilder::unclean().what(1, What::NodeStarted).replicate().syncs(2, 4).commits(1, 1, 4);
    let given_up = |builder: TraceBuilder| builder.state(3, 1, 3, 2, &[3]).leads(3, 2, 0);
    given_up(whole().advances(1, 4, size(1_000)).crashes(1)).says(1, recovers(4)).keeps();
    given_up(whole()).advances(1, 4, size(1_000)).keeps();
    // An unclean election without loss excuses nothing, until the old leader commits more records.
    let complete = || whole().appends(3, 1, 0, 10).appends(3, 1, 2, 11).state(3, 1, 3, 2, &[3]).leads(3, 2, 4);
    let goes_on = || complete().appends(1, 1, 4, 12).appends(2, 1, 4, 12);
    goes_on().commits(1, 1, 6).advances(1, 6, size(1_000)).keeps();
    goes_on().commits(1, 1, 4).advances(1, 6, size(1_000)).breaks(INVARIANT);
}

#[test]
fn a_log_moves_back_only_after_an_unclean_election() {
    const INVARIANT: &str = "retention takes only what it may";
    const SPARES: &str = "a truncation spares what is committed";
    let size = LogStartReason::Size { kept_bytes: 1_000, retention_bytes: 1_000 };
    let gives_up = |builder: TraceBuilder, epoch, to| {
        let (start, end, to) = (Offset(2), Offset(4), Offset(to));
        builder.says(1, Event::LogGivenUp { partition: P, leader_epoch: LeaderEpoch(epoch), start, end, to })
    };
    let begins = |builder: TraceBuilder, to| builder.says(1, Event::LogBegunAnew { partition: P, to: Offset(to) });
    let recovers = |builder: TraceBuilder, log_start, log_end| {
        let (log_start, log_end) = (Offset(log_start), Offset(log_end));
        builder.says(1, Event::Recovered { partition: P, log_start, log_end, cut_bytes: 0 })
    };
    // Broker 1 leads, and its log begins at 2 where broker 3 has nothing, which leads next.
    let deleted = || {
        let whole =
            TraceBuilder::unclean().what(1, What::NodeStarted).replicate().syncs(1, 4).syncs(2, 4).commits(1, 1, 4);
        whole.advances(1, 2, size)
    };
    let parted = || deleted().state(3, 1, 3, 2, &[3]).leads(3, 2, 0).follows(1, 2, 3);
    let goes_on = || begins(gives_up(parted(), 2, 0), 0).appends(3, 2, 0, 20).appends(1, 2, 0, 20);
    goes_on().keeps();
    // A start finds it so, too; or as it was.
    recovers(begins(gives_up(parted(), 2, 0).crashes(1), 0), 0, 0).keeps();
    recovers(begins(begins(gives_up(parted(), 2, 0), 0).crashes(1), 0), 0, 0).keeps();
    recovers(gives_up(parted(), 2, 0).crashes(1), 2, 4).keeps();
    begins(recovers(gives_up(parted(), 2, 0).crashes(1), 2, 4), 0).breaks(INVARIANT);
    recovers(gives_up(parted(), 2, 0).crashes(1), 0, 4).breaks(INVARIANT);
    // It did not say so, or said another place.
    begins(parted(), 0).breaks(INVARIANT);
    begins(gives_up(parted(), 2, 0), 1).breaks(INVARIANT);
    begins(goes_on(), 0).breaks(INVARIANT);
    // The leader's log begins at 0.
    gives_up(parted(), 2, 1).breaks(INVARIANT);
    // It does not follow that epoch; nobody gave up anything; it leads.
    gives_up(parted(), 3, 0).breaks(INVARIANT);
    gives_up(deleted().state(2, 1, 2, 2, &[2]).leads(2, 2, 4).follows(1, 2, 2), 2, 0).breaks(INVARIANT);
    gives_up(deleted(), 1, 0).breaks(INVARIANT);
    // What it has is its leader's by now, and committed.
    begins(gives_up(goes_on().commits(3, 2, 2), 2, 0), 0).breaks(SPARES);
}

#[test]
fn compaction_removes_superseded_records_and_expired_tombstones() {
    const INVARIANT: &str = "compaction keeps the last value of each key";
    let ground = |last_is_tombstone| {
        TraceBuilder::replicated()
            .keys(1, 1, 0, &[(1, false), (2, false), (1, false), (3, last_is_tombstone)])
            .commits(1, 1, 4)
    };
    ground(false).compacts(1, 0, 4, &[1, 2, 3]).keeps();
    ground(false).compacts(1, 0, 4, &[0, 1, 3]).breaks(INVARIANT);
    // What only an uncommitted record supersedes stays.
    let ahead = || ground(false).appends(1, 1, 4, 12).keys(1, 1, 4, &[(2, false), (3, false)]);
    ahead().compacts(1, 0, 4, &[2, 3]).breaks(INVARIANT);
    ahead().compacts(1, 0, 6, &[2, 4, 5]).breaks(INVARIANT);
    // The retention of a tombstone starts when the first replica keeps it in a compaction.
    ground(true).compacts(1, 0, 4, &[1, 2]).breaks(INVARIANT);
    ground(true).compacts(1, 0, 4, &[1, 2, 3]).compacts_at(2, 1_100, 0, 4, &[1, 2]).keeps();
    ground(true).compacts(1, 0, 4, &[1, 2, 3]).compacts_at(2, 1_099, 0, 4, &[1, 2]).breaks(INVARIANT);
    // A file that came to nothing took nothing.
    let unfinished = |builder: TraceBuilder| {
        let (base, end, epoch) = (Offset(0), Offset(4), LeaderEpoch(1));
        builder.says(1, Event::BatchCompacted { partition: P, epoch, base, end, crc: 0, kept: Vec::new() }).crashes(1)
    };
    unfinished(ground(false)).compacts(1, 0, 4, &[1, 2, 3]).keeps();
    // Of records whose keys nobody told, nothing is claimed.
    TraceBuilder::replicated().commits(1, 1, 4).compacts(1, 0, 4, &[]).keeps();
    // Broker 1 leads again by an unclean election, and its own records count where its successor had others.
    let older = TraceBuilder::unclean().state(1, 0, 1, 1, &[1]).leads(1, 1, 0).appends(1, 1, 0, 10);
    let older = older.keys(1, 1, 0, &[(1, false), (2, false)]);
    let given_up = older.state(2, 1, 2, 2, &[2]).leads(2, 2, 0).appends(2, 2, 0, 99).commits(2, 2, 2);
    let again = given_up.keys(2, 2, 0, &[(3, false), (4, false)]).state(1, 2, 1, 3, &[1]).leads(1, 3, 2);
    let again = again.appends(1, 3, 2, 11).keys(1, 3, 2, &[(1, false), (2, false)]).commits(1, 3, 4);
    again.compacts(1, 0, 2, &[]).keeps();
}

#[test]
fn compaction_is_judged_by_the_committed_record_and_not_by_a_truncated_one() {
    const INVARIANT: &str = "compaction keeps the last value of each key";
    // Epoch 1 wrote keys 1, 2 | 1, 3. Broker 3 lacks batch two, writes keys 2, 4 there in epoch 2, and is replaced.
    let replaced = || {
        let written =
            TraceBuilder::replicated().keys(1, 1, 0, &[(1, false), (2, false), (1, false), (3, false)]).syncs(2, 4);
        let behind = written.follows(3, 1, 1).appends(3, 1, 0, 10).syncs(3, 2).counts(1, 1, 3, 2);
        let behind = behind.goes_by(1, 1, &[1, 2], &[1, 2, 3]).state(3, 1, 1, 1, &[1, 2, 3]);
        let brief = behind.state(3, 2, 3, 2, &[2, 3]).leads(3, 2, 2).appends(3, 2, 2, 20);
        let brief = brief.keys(3, 2, 2, &[(2, false), (4, false)]);
        brief.state(2, 3, 2, 3, &[2]).leads(2, 3, 4).commits(2, 3, 4)
    };
    replaced().compacts(2, 0, 4, &[1, 2, 3]).keeps();
    // Only the truncated record had the key of offset 1.
    replaced().compacts(2, 0, 4, &[0, 2, 3]).breaks(INVARIANT);
    replaced().compacts(2, 0, 4, &[1, 2]).breaks(INVARIANT);

    // A truncated batch's replacement may report no keys: a marker, or records of a leader that does not compact yet.
    let overwritten = || {
        let written = TraceBuilder::replicated().keys(1, 1, 0, &[(1, false), (2, false), (1, false), (3, false)]);
        let lost = written.loses_power(2).recovers(2, 2).state(2, 1, 2, 2, &[2]).leads(2, 2, 2);
        lost.appends(2, 2, 2, 20).syncs(2, 4).commits(2, 2, 4)
    };
    let (from, to, epoch) = (Offset(2), Offset(4), LeaderEpoch(2));
    overwritten()
        .says(2, Event::BatchCompacted { partition: P, epoch, base: from, end: to, crc: 99, kept: Vec::new() })
        .says(2, Event::Compacted { partition: P, from, to, now: Timestamp(0), delete_retention_ms: 100 })
        .keeps();
    overwritten().compacts(2, 0, 2, &[1]).breaks(INVARIANT);
}

#[test]
fn replicas_that_were_compacted_at_different_times_agree_and_other_epochs_do_not() {
    const INVARIANT: &str = "replicas agree below the high watermark";
    let leader = || TraceBuilder::replicated().commits(1, 1, 4).compacts(1, 0, 4, &[3]);
    // A new follower gets what is left, with the checksum that it has now.
    let copies = |epoch, crc| {
        let (epoch, base, end) = (LeaderEpoch(epoch), Offset(0), Offset(4));
        Event::Appended { partition: P, epoch, base, end, crc }
    };
    leader().follows(3, 1, 1).says(3, copies(1, 99)).commits(3, 1, 4).keeps();
    leader().follows(3, 1, 1).says(3, copies(2, 99)).breaks(INVARIANT);
}

#[test]
fn producer_state_must_equal_its_rebuild_from_the_log() {
    const INVARIANT: &str = "producer state equals its rebuild";
    let two =
        || TraceBuilder::begin().numbers(1, 0, 0).knows(1, &[(0, 0)]).numbers(1, 2, 2).knows(1, &[(0, 0), (2, 2)]);
    two().keeps();
    // It forgot one, or knows one that is cut, was never there, or stands elsewhere.
    two().knows(1, &[(0, 0)]).breaks(INVARIANT);
    two().knows(1, &[]).breaks(INVARIANT);
    two().truncates(1, 4, 2).knows(1, &[(0, 0), (2, 2)]).breaks(INVARIANT);
    two().loses_power(1).recovers(1, 2).knows(1, &[(0, 0), (2, 2)]).breaks(INVARIANT);
    two().knows(1, &[(0, 0), (2, 2), (4, 4)]).breaks(INVARIANT);
    two().knows(1, &[(0, 0), (3, 2)]).breaks(INVARIANT);
    TraceBuilder::begin().knows(1, &[(0, 0)]).breaks(INVARIANT);
    // Truncated batches are forgotten and their replacements known, per node's log. A wiped disk knows no producer.
    two().truncates(1, 4, 2).knows(1, &[(0, 0)]).numbers(1, 2, 2).knows(1, &[(0, 0), (2, 2)]).keeps();
    two().loses_power(1).recovers(1, 2).knows(1, &[(0, 0)]).knows(2, &[]).keeps();
    two().crashes(1).recovers(1, 4).knows(1, &[(0, 0), (2, 2)]).keeps();
    two().hurts(1, Harm::Wiped, "").recovers(1, 0).knows(1, &[]).keeps();
    // An idle producer expires, and may then restart its sequence.
    let silent = || two().says(1, Event::ProducerForgotten { partition: P, producer: ProducerId(7) });
    silent().knows(1, &[]).numbers(1, 4, 9).knows(1, &[(4, 9)]).keeps();
    silent().knows(1, &[(0, 0), (2, 2)]).breaks(INVARIANT);
    // What it wrote is read again after a restart, and who knows from where on.
    silent().crashes(1).recovers(1, 4).knows(1, &[(0, 0), (2, 2)]).keeps();
    // Nor is anything known of what was there before the trace began.
    TraceBuilder::begin().recovers(1, 4).knows(1, &[(0, 0), (2, 2)]).keeps();
    // A gap is told of a log that has all that was acknowledged.
    let acked =
        || TraceBuilder::replicated().numbers(1, 0, 0).numbers(1, 2, 2).syncs(2, 4).commits(1, 1, 4).acks(1, 1, 2, -1);
    acked().questions(1, 4).refuses(1).keeps();
    acked().questions(2, 4).refuses(2).keeps();
    acked().questions(2, 2).refuses(2).breaks(INVARIANT);
    acked().questions(2, 2).keeps();
    // Only the node that has expired the producer since may have lost its sequence, and then it expects zero.
    let expires =
        |builder: TraceBuilder, n| builder.says(n, Event::ProducerForgotten { partition: P, producer: ProducerId(7) });
    let excused = expires(acked(), 1).questions(1, 0).refuses(1).keeps();
    assert_eq!(outcome(&excused, INVARIANT), Outcome::Allowed);
    expires(acked(), 1).questions(1, 2).refuses(1).breaks(INVARIANT);
    expires(acked(), 1).appends(1, 1, 4, 12).numbers(1, 4, 0).questions(1, 2).refuses(1).keeps();
    expires(acked(), 2).questions(1, 0).refuses(1).breaks(INVARIANT);
    let rewritten =
        expires(acked(), 1).appends(1, 1, 4, 12).numbers(1, 4, 4).syncs(1, 6).appends(2, 1, 4, 12).syncs(2, 6);
    rewritten.commits(1, 1, 6).acks(1, 1, 4, -1).questions(1, 0).refuses(1).breaks(INVARIANT);
    acked().questions(2, 2).crashes(2).questions(2, 4).refuses(2).keeps();
    acked().hurts(2, Harm::Lost, "orders-0").questions(2, 2).refuses(2).keeps();
    // By the time of the answer more may be acknowledged, of the same leader.
    let early = TraceBuilder::replicated().numbers(1, 0, 0).numbers(1, 2, 2).syncs(2, 4).questions(1, 2);
    early.commits(1, 1, 4).acks(1, 1, 2, -1).refuses(1).keeps();
    // What lies below the log's start is not asked for, what lies above is.
    let replicated = || TraceBuilder::replicated().numbers(1, 0, 0).numbers(1, 2, 2);
    let asked = || replicated().says(1, Event::DeletionAsked { partition: P, below: Offset(2) });
    let later = || asked().advances(1, 2, LogStartReason::Asked);
    later().knows_since(2, 1, &[(2, 2)]).keeps();
    later().knows_since(2, 1, &[]).breaks(INVARIANT);
    // Nor does a marker above it tell anything of a producer that goes on in the same epoch.
    let ended = |epoch| {
        let ended = TraceBuilder::replicated().numbers(1, 0, 0).decides(1, epoch, true).ends(1, epoch, 2, true);
        ended.says(1, Event::DeletionAsked { partition: P, below: Offset(2) }).advances(1, 2, LogStartReason::Asked)
    };
    ended(0).knows_since(2, 1, &[]).keeps();
    ended(1).knows_since(2, 1, &[]).breaks(INVARIANT);
}

#[test]
fn a_log_that_is_reset_beyond_its_end_knows_a_producer_by_the_next_marker() {
    const INVARIANT: &str = "producer state equals its rebuild";
    // Broker 3 has the first batch of the producer, and the leader deletes both.
    let behind = || {
        let written = TraceBuilder::replicated().follows(3, 1, 1).appends(3, 1, 0, 10).numbers(3, 0, 0).syncs(3, 2);
        let asked =
            written.syncs(2, 4).commits(1, 1, 4).says(1, Event::DeletionAsked { partition: P, below: Offset(4) });
        asked.advances(1, 4, LogStartReason::Asked).decides_in_one_epoch(1, 0, true)
    };
    let recovers_empty = |builder: TraceBuilder, at| {
        let (log_start, log_end) = (Offset(at), Offset(at));
        builder.crashes(3).says(3, Event::Recovered { partition: P, log_start, log_end, cut_bytes: 0 })
    };
    let knows = |builder: TraceBuilder, by_marker: bool| {
        let mut producers = model::Producers::default();
        if by_marker {
            let marker = model::Marker { producer: ProducerId(7), epoch: 0, is_commit: true, coordinator_epoch: 0 };
            producers.end_transaction(&marker, Offset(4), model::Timestamp(0));
        }
        let (start, end, digest) = (Offset(4), Offset(5), producers.digest());
        builder.ends(3, 0, 4, true).says(3, Event::ProducersKnown { partition: P, start, end, digest })
    };
    let reset = || behind().advances(3, 4, LogStartReason::BehindLeader);
    knows(reset(), true).keeps();
    knows(reset(), false).breaks(INVARIANT);
    // A log that had caught up remembers the producer.
    let caught_up = || behind().appends(3, 1, 2, 11).advances(3, 4, LogStartReason::Leader);
    knows(caught_up(), false).keeps();
    knows(caught_up(), true).breaks(INVARIANT);
    // After a crash the trace does not tell these two apart.
    knows(recovers_empty(behind(), 4), true).keeps();
    knows(recovers_empty(caught_up(), 4), false).keeps();
    // A replica that was removed and added again starts from nothing.
    let added_again = || recovers_empty(caught_up().says(3, Event::ReplicaRemoved { partition: P }), 0);
    knows(added_again().advances(3, 4, LogStartReason::BehindLeader), true).keeps();
}

#[test]
fn producer_state_may_lack_compacted_batches_after_an_unclean_election() {
    const INVARIANT: &str = "producer state equals its rebuild";
    let whole = || {
        let written = TraceBuilder::unclean().replicate().numbers(1, 0, 0).numbers(1, 2, 2);
        written.syncs(2, 4).commits(1, 1, 4).follows(3, 1, 1).appends(3, 1, 0, 10)
    };
    // Broker 3 has the first batch alone, and leads.
    let cut =
        |builder: TraceBuilder| builder.state(3, 1, 3, 2, &[3]).leads(3, 2, 2).follows(1, 2, 3).truncates(1, 4, 2);
    // A snapshot may have told of the first batch, or nothing does.
    let faded = || cut(whole().compacts(1, 0, 2, &[]));
    faded().knows(1, &[]).keeps();
    faded().knows(1, &[(0, 0)]).keeps();
    faded().crashes(1).recovers(1, 2).knows(1, &[]).keeps();
    faded().numbers(1, 2, 2).knows(1, &[(2, 2)]).keeps();
    // Once it is of no account any more, the others must be known.
    let five = [(2, 2), (4, 4), (6, 6), (8, 8), (10, 10)];
    let later = || five.iter().fold(faded(), |builder, &(base, first)| builder.numbers(1, base, first));
    later().knows(1, &five).keeps();
    later().knows(1, &five[1..]).breaks(INVARIANT);
    // If compaction took nothing, or only the truncated batch, the first stays known; both do while the last remains.
    cut(whole()).knows(1, &[]).breaks(INVARIANT);
    cut(whole().compacts(1, 2, 4, &[])).knows(1, &[]).breaks(INVARIANT);
    cut(whole().compacts(1, 2, 4, &[])).knows(1, &[(0, 0)]).keeps();
    whole().compacts(1, 0, 2, &[]).knows(1, &[(2, 2)]).breaks(INVARIANT);
    whole().compacts(1, 0, 2, &[]).crashes(1).recovers(1, 4).knows(1, &[(0, 0), (2, 2)]).keeps();
}
