//! One processing cycle of an application: its requests from one commit to the next.

use model::Time;
use model::sorted::{SortedMap, SortedSet};
use protocol::wire::Key;

use crate::traffic::Traffic;

/// The requests that move records or decide their fate, apart from fetches and commits.
const WORK: [Key; 6] =
    [Key::Produce, Key::AddPartitionsToTxn, Key::AddOffsetsToTxn, Key::EndTxn, Key::ShareFetch, Key::ShareAcknowledge];

/// An application's requests from one commit to the next.
#[derive(Debug)]
#[non_exhaustive]
pub struct Cycle {
    /// In their order. Without two commits there is no cycle, and it has one request of each kind.
    pub steps: Vec<Step>,
    /// True if a full cycle between two commits was observed.
    pub has_commits: bool,
}

/// One request of a processing cycle.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Step {
    /// As a [`Trigger`](crate::Trigger) calls it.
    pub request: String,
    /// Among the cycle's requests of this kind, from 1.
    pub number: usize,
    /// Only its response shows whether it has records, so no fault can be placed before it.
    pub is_fetch: bool,
}

impl Cycle {
    /// The cycle of median length, among those before the drain.
    pub fn of(traffic: &Traffic) -> Cycle {
        let end = traffic.drain.as_ref().map_or(Time(u64::MAX), |drain| drain.at);
        let mut committed = SortedMap::new();
        let commits = traffic.commits.iter().filter(|commit| {
            let offsets = commit.offsets.iter();
            let steps = offsets.map(|(partition, offset)| {
                committed.insert((&commit.group, partition), *offset).unwrap_or(0) != *offset
            });
            0 < steps.filter(|is_new| *is_new).count() && commit.sent < end
        });
        let commits = commits.map(|commit| (commit.sent, None));
        let fetches: SortedSet<_> = traffic
            .reads
            .iter()
            .filter(|read| !read.offsets.is_empty())
            .map(|read| (read.received, read.connection))
            .collect();
        let others =
            traffic.exchanges.iter().filter(|one| WORK.contains(&one.api) && !traffic.clients[one.client].is_feed);
        let mut requests: Vec<(Time, Option<Key>)> = others.map(|one| (one.sent, Some(one.api))).collect();
        requests.extend(fetches.into_iter().map(|(at, _)| (at, Some(Key::Fetch))).chain(commits));
        requests.sort_by_key(|(at, _)| *at);

        let is_commit = |(_, api): &(Time, Option<Key>)| api.is_none();
        let cycles = requests.split_inclusive(is_commit).skip(1).filter(|cycle| cycle.last().is_some_and(is_commit));
        let mut cycles: Vec<_> = cycles.collect();
        cycles.sort_by_key(|cycle| cycle.len());
        let (median, mut counts) = (cycles.get(cycles.len() / 2).copied(), SortedMap::new());
        let steps = median.unwrap_or(&requests).iter().map(|(_, api)| {
            let request = api.map_or("commit".into(), |api| format!("{api:?}"));
            let number = *counts.entry(request.clone()).and_modify(|count| *count += 1).or_insert(1);
            Step { request, number, is_fetch: matches!(api, Some(Key::Fetch | Key::ShareFetch)) }
        });
        let has_commits = median.is_some();
        Cycle { steps: steps.filter(|step| has_commits || step.number == 1).collect(), has_commits }
    }
}
