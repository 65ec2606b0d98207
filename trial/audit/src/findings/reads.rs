//! Consumers that skip records, or read partitions that they no longer own.

use std::time::Duration;

use model::Time;
use model::sorted::{SortedMap, SortedSet};
use model::text::counted;

use super::explanation::result;
use super::{Finding, Instance, Kind, finding};
use crate::causes::Cause;
use crate::logs::Logs;
use crate::names::shown;
use crate::traffic::{Assignment, Partition, Read, Traffic};

/// A client may take a moment to act on a new assignment, and a paused one has fetches queued.
const FOREIGN_FETCHES_MIN: usize = 5;
const FOREIGN_TIME_MIN: Duration = Duration::from_secs(5);

/// Records that lie between where a group began to read and its committed offset, and that it never fetched.
pub(super) fn skipped(traffic: &Traffic, logs: &Logs) -> Option<Finding> {
    let mut reads: SortedMap<&Partition, Vec<&Read>> = SortedMap::new();
    traffic.reads.iter().for_each(|read| reads.entry(&read.partition).or_default().push(read));
    let mut instances = SortedMap::new();
    for (group, offsets) in &logs.committed {
        let clients = clients_of(traffic, group);
        for (partition, committed) in offsets {
            let (Some(log), Some(reads)) = (logs.partitions.get(partition), reads.get(partition)) else { continue };
            let mut own: Vec<&Read> = reads.iter().copied().filter(|read| clients.contains(&read.client)).collect();
            own.sort_by_key(|read| read.offsets.start);
            let Some((mut next, mut before)) = own.first().map(|first| (first.offsets.start, *first)) else { continue };
            for read in own {
                let gap = next..read.offsets.start.min(*committed);
                let records = (!gap.is_empty()).then(|| log.records.range(gap)).into_iter().flatten();
                for (offset, record) in records.filter(|(offset, _)| !logs.has_expired_unread(partition, **offset)) {
                    let (client, when) = (&traffic.clients[read.client], traffic.clock(read.sent));
                    let text = format!(
                        "{} at offset {offset} of {partition}: {client} went on from offset {} at {when}, and group {} \
                         has committed {committed}",
                        record.label(),
                        read.offsets.start,
                        shown(group.as_bytes())
                    );
                    let cause = Cause::Interrupted { client: before.client, from: before.received, to: read.sent };
                    instances.entry((partition, *offset)).or_insert(Instance::new(read.sent, text, cause));
                }
                if next <= read.offsets.end {
                    (next, before) = (read.offsets.end, read);
                }
            }
        }
    }
    finding(traffic, Kind::SkippedRecords, instances.into_values().collect(), |count| {
        format!("a consumer skipped {} and committed past them", counted(count, "record"))
    })
}

/// The clients of a group, including clients with the same client id in processes that exited before a restart.
fn clients_of(traffic: &Traffic, group: &str) -> SortedSet<usize> {
    let committers = traffic.commits.iter().filter(|commit| *commit.group == *group).map(|commit| commit.client);
    let members = traffic.assignments.iter().filter(|one| *one.group == *group).map(|one| one.client);
    let own: SortedSet<usize> = committers.chain(members).collect();
    let is_predecessor = |other: &usize| {
        let mut successors = own.iter().map(|client| &traffic.clients[*client]);
        let earlier = &traffic.clients[*other];
        successors.any(|client| client.id == earlier.id && earlier.process < client.process)
            && traffic.gone_early(*other).is_some()
    };
    (0..traffic.clients.len()).filter(is_predecessor).chain(own.iter().copied()).collect()
}

/// What one client has been assigned.
#[derive(Default)]
struct Ownership<'a> {
    /// By group and member id.
    members: SortedMap<(&'a str, &'a str), &'a SortedSet<Partition>>,
    /// The partitions that it has lost: when, and the fetches that got records from each since then.
    revoked: SortedMap<&'a Partition, (Time, Vec<Time>)>,
}

pub(super) fn after_revocation(traffic: &Traffic) -> Option<Finding> {
    let mut clients: SortedMap<usize, Ownership<'_>> = SortedMap::new();
    let mut assignments = traffic.assignments.iter().peekable();
    let mut instances = SortedMap::new();
    for read in traffic.reads.iter().filter(|read| !read.offsets.is_empty()) {
        while let Some(assignment) = assignments.next_if(|assignment| assignment.at <= read.sent) {
            clients.entry(assignment.client).or_default().assign(assignment);
        }
        let revoked = clients.get_mut(&read.client).and_then(|client| client.revoked.get_mut(&read.partition));
        let Some((since, fetches)) = revoked else { continue };
        fetches.push(read.sent);
        if FOREIGN_FETCHES_MIN <= fetches.len() && fetches[0] + FOREIGN_TIME_MIN <= read.sent {
            let (client, partition) = (&traffic.clients[read.client], &read.partition);
            let [lost, last] = [*since, read.sent].map(|time| traffic.clock(time));
            let text = format!(
                "{client} lost {partition} at {lost}, and fetched from it {} times until {last}",
                fetches.len()
            );
            instances.insert((read.client, partition), Instance::new(*since, text, Cause::At(*since)));
        }
    }
    let mut found = finding(traffic, Kind::ReadAfterRevocation, instances.into_values().collect(), |count| {
        format!("a consumer kept reading {} that it no longer owned", counted(count, "partition"))
    })?;
    // A member that the coordinator has fenced gets no other notice.
    let notice = traffic.exchanges.iter().find(|one| one.outcome.at() == Some(found.at) && one.outcome.is_failure());
    found.wire.extend(notice.map(|one| {
        let (client, error) = (&traffic.clients[one.client], result(traffic, one.outcome, None));
        format!("at {}: {client} got {error} in response to {:?}", traffic.clock(found.at), one.api)
    }));
    Some(found)
}

impl<'a> Ownership<'a> {
    fn assign(&mut self, assignment: &'a Assignment) {
        let key = (&*assignment.group, &*assignment.member);
        let before = self.members.insert(key, &assignment.partitions);
        self.members.retain(|_, partitions| !partitions.is_empty());
        for partition in before.into_iter().flatten() {
            self.revoked.entry(partition).or_insert((assignment.at, Vec::new()));
        }
        // Without a process, a client id may stand for several consumers.
        self.revoked.retain(|partition, _| !self.members.values().any(|owned| owned.contains(*partition)));
    }
}
