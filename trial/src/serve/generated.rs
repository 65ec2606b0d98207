//! The faults of `trial test`. Each is aimed at a partition or a request that the application has used.

use std::time::Duration;

use audit::Traffic;
use protocol::messages::ApiKey;
use sim::Stream;

use super::FaultProfile;

#[derive(Clone, Copy)]
pub(super) enum Kind {
    CrashLeader,
    IsolateLeader,
    MoveLeader,
    SlowNetwork,
    DropProduceResponse,
    FailProduce,
    DropCommitResponse,
    DropEndTxnResponse,
    KillAfterCommit,
    KillBeforeCommit,
    Restart,
    Pause,
}

const BROKERS: &[Kind] = &[Kind::CrashLeader, Kind::IsolateLeader, Kind::MoveLeader, Kind::SlowNetwork];
const REQUESTS: &[Kind] =
    &[Kind::DropProduceResponse, Kind::FailProduce, Kind::DropCommitResponse, Kind::DropEndTxnResponse];
const KILLS: &[Kind] = &[Kind::KillAfterCommit, Kind::KillBeforeCommit];
const SIGNALS: &[Kind] = &[Kind::Restart, Kind::Pause];

/// Every kind of the profile once, to be taken from the end. Kills come late, because a consumer may then wait for
/// its predecessor's session to time out, which can take the rest of the test.
pub(super) fn deck(profile: FaultProfile, stream: &mut Stream) -> Vec<Kind> {
    let groups = match profile {
        FaultProfile::Standard => vec![SIGNALS.to_vec(), KILLS.to_vec(), [BROKERS, REQUESTS].concat()],
        FaultProfile::Brokers => vec![BROKERS.to_vec()],
        FaultProfile::Requests => vec![REQUESTS.to_vec()],
        FaultProfile::Application => vec![[KILLS, SIGNALS].concat()],
        FaultProfile::None => Vec::new(),
    };
    let shuffled = |mut group: Vec<Kind>| {
        stream.shuffle(&mut group);
        group
    };
    groups.into_iter().flat_map(shuffled).collect()
}

/// The next fault of the deck that can affect this application, and how long it lasts.
pub(super) fn draw(
    deck: &mut Vec<Kind>,
    traffic: &Traffic,
    copies: u32,
    stream: &mut Stream,
) -> Option<(String, Duration)> {
    std::iter::from_fn(|| deck.pop()).find_map(|kind| words(kind, traffic, copies, stream))
}

fn words(kind: Kind, traffic: &Traffic, copies: u32, stream: &mut Stream) -> Option<(String, Duration)> {
    let (written, commits) = (traffic.written(), !(traffic.groups().is_empty() && traffic.share_groups().is_empty()));
    let mut partitions: Vec<_> = written.iter().copied().collect();
    if partitions.is_empty() || !matches!(kind, Kind::IsolateLeader) {
        partitions.extend(traffic.fetched());
    }
    let partition = stream.pick(&partitions).map(|one| format!("{}/{}", one.topic, one.index))?;
    let copy =
        if copies == 1 { "application".into() } else { format!("application {}", 1 + stream.below(copies.into())) };
    let mut lasting = |words: String, tenths: std::ops::Range<u64>| {
        let milliseconds = 100 * stream.between(tenths);
        Some((format!("{words} for {milliseconds}ms"), Duration::from_millis(milliseconds)))
    };
    let once = |words: &str| Some((words.to_owned(), Duration::ZERO));
    match kind {
        Kind::CrashLeader => lasting(format!("crash leader of {partition}"), 10..25),
        // Long enough for another controller, and then another leader, to be elected. Clients still reach the old one.
        Kind::IsolateLeader => lasting(format!("partition {{ split = \"leader of {partition}\" }}"), 45..55),
        Kind::MoveLeader => once(&format!("move leader of {partition}")),
        Kind::SlowNetwork => {
            lasting(format!("slow {{ of = \"leader of {partition}\", latency = \"50ms..200ms\" }}"), 10..20)
        }
        Kind::DropProduceResponse if !written.is_empty() => once("drop the response to the next Produce"),
        Kind::FailProduce if !written.is_empty() => once("fail the next Produce with NOT_ENOUGH_REPLICAS"),
        Kind::DropCommitResponse if commits => once("drop the response to the next commit"),
        Kind::DropEndTxnResponse if traffic.uses(ApiKey::EndTxn) => once("drop the response to the next EndTxn"),
        Kind::KillAfterCommit if commits => lasting("kill application after the next commit".into(), 5..15),
        Kind::KillBeforeCommit if commits => lasting("kill application between a fetch and its commit".into(), 5..15),
        Kind::KillBeforeCommit => lasting(format!("kill {copy}"), 5..15),
        Kind::Restart => lasting(format!("restart {copy}"), 5..15),
        Kind::Pause => lasting(format!("pause {copy}"), 10..40),
        Kind::DropProduceResponse
        | Kind::FailProduce
        | Kind::DropCommitResponse
        | Kind::DropEndTxnResponse
        | Kind::KillAfterCommit => None,
    }
}
