//! Group members that keep committing old offsets of partitions which another member owns.
//!
//! A coordinator checks the generation of a commit, but not who owns its partitions. These are not reported: an owner
//! that seeks back, a reset by a client that is no member, and a commit that was delayed past a rebalance, whether it
//! was queued, retried or made in the rebalance callback. The last kind does not repeat for seconds.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::Time;
use model::text::counted;

use super::{Finding, Instance, Kind, finding};
use crate::causes::Cause;
use crate::names::shown;
use crate::traffic::{Commit, Partition, Traffic};

/// Between the first and the last commit with which one member has moved an offset back.
const REPEATED_FOR_MIN: Duration = Duration::from_secs(5);

/// A commit that has moved an offset back, and the owner's commit before it, each with its offset.
#[derive(Clone, Copy)]
struct Rewind<'a> {
    stale: (&'a Commit, i64),
    newer: (&'a Commit, i64),
}

pub(super) fn moved_back(traffic: &Traffic) -> Option<Finding> {
    let mut latest: BTreeMap<(&str, &Partition), (&Commit, i64)> = BTreeMap::new();
    let mut rewinds: BTreeMap<_, Vec<Rewind<'_>>> = BTreeMap::new();
    for commit in traffic.commits.iter().filter(|one| traffic.is_confirmed(one.outcome, one.transaction)) {
        for (partition, offset) in &commit.offsets {
            let Some(newer) = latest.insert((&commit.group, partition), (commit, *offset)) else { continue };
            // The wire does not show the order of commits that overlap.
            if *offset < newer.1
                && newer.0.outcome.at() <= Some(commit.sent)
                && commit.generation.is_some()
                && ownership(traffic, newer.0, partition).is_some_and(|(owns, _)| owns)
                && let Some((false, since)) = ownership(traffic, commit, partition)
            {
                let key = (&*commit.group, partition, commit.client, since);
                rewinds.entry(key).or_default().push(Rewind { stale: (commit, *offset), newer });
            }
        }
    }
    rewinds.retain(|_, all| all[0].stale.0.sent + REPEATED_FOR_MIN <= all[all.len() - 1].stale.0.sent);
    let instances = rewinds.iter().map(|((group, partition, client, _), all)| {
        let (client, group, at) = (&traffic.clients[*client], shown(group.as_bytes()), all[0].stale.0.sent);
        let (count, last) = (all.len(), traffic.clock(all[all.len() - 1].stale.0.sent));
        let text = format!("{client} moved {partition} of group {group} back {count} times until {last}");
        Instance::new(at, text, Cause::At(at))
    });
    let mut found = finding(traffic, Kind::StaleCommit, instances.collect(), |count| {
        format!("a member kept committing old offsets of {} that it did not own", counted(count, "partition"))
    })?;
    let ((_, partition, _, lost), all) = rewinds.iter().min_by_key(|(_, all)| all[0].stale.0.sent)?;
    let Rewind { stale, newer } = all[0];
    let step =
        |at, commit: &Commit, what| format!("at {}: {} {what}", traffic.clock(at), traffic.clients[commit.client]);
    found.wire.extend(lost.map(|lost| step(lost, stale.0, format!("lost {partition}"))));
    found.wire.push(step(newer.0.sent, newer.0, format!("owned it, and committed offset {}", newer.1)));
    found.wire.push(step(stale.0.sent, stale.0, format!("committed offset {}: acknowledged", stale.1)));
    Some(found)
}

/// Whether the sender of a commit owned the partition at some time of the exchange, and when it last lost it. None if
/// the wire shows no assignment of the sender. A transactional producer commits for the consumers of its process.
fn ownership(traffic: &Traffic, commit: &Commit, partition: &Partition) -> Option<(bool, Option<Time>)> {
    let process = traffic.clients[commit.client].process;
    let is_own = |client: usize| client == commit.client || process != 0 && traffic.clients[client].process == process;
    let own = traffic.assignments.iter().filter(|one| one.group == commit.group && is_own(one.client));
    let (mut owners, mut lost, mut is_member) = (BTreeSet::new(), None, false);
    for assignment in own.take_while(|one| Some(one.at) <= commit.outcome.at()) {
        is_member = true;
        if assignment.partitions.contains(partition) {
            owners.insert(&assignment.member);
        } else if assignment.at <= commit.sent && owners.remove(&assignment.member) {
            lost = Some(assignment.at);
        }
    }
    is_member.then_some((!owners.is_empty(), lost))
}
