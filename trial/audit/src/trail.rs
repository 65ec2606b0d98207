//! The requests that have fetched, written and committed the record of a finding.

use model::sorted::{SortedMap, SortedSet};

use crate::traffic::{Commit, Hidden, Partition, Read, Send, Traffic};

/// Of a commit that a process repeats without success.
const COMMIT_ATTEMPTS_MAX: usize = 3;

/// A record, as far as a finding knows it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Subject {
    /// Where the application was to read it.
    input: Option<(Partition, i64)>,
    /// The exchange and the partition of each attempt to write it, or its output.
    sends: SortedSet<(Option<usize>, Partition)>,
}

pub(crate) struct Trail<'a> {
    pub(crate) input: Option<&'a (Partition, i64)>,
    pub(crate) reads: Vec<&'a Read>,
    pub(crate) sends: Vec<&'a Send>,
    /// How each process that has fetched the input first committed past it.
    pub(crate) commits: Vec<&'a Commit>,
}

impl Subject {
    pub(crate) fn written_by(sends: &[&Send]) -> Subject {
        Subject { input: None, sends: sends.iter().map(|send| (send.exchange, send.partition.clone())).collect() }
    }

    pub(crate) fn read_at(self, partition: &Partition, offset: i64) -> Subject {
        Subject { input: Some((partition.clone(), offset)), ..self }
    }
}

impl<'a> Trail<'a> {
    pub(crate) fn of(traffic: &'a Traffic, subject: &'a Subject) -> Trail<'a> {
        let sends = traffic.own_sends().filter(|send| subject.sends.contains(&(send.exchange, send.partition.clone())));
        let mut trail =
            Trail { input: subject.input.as_ref(), reads: Vec::new(), sends: sends.collect(), commits: Vec::new() };
        let Some((partition, offset)) = trail.input else { return trail };
        trail
            .reads
            .extend(traffic.reads.iter().filter(|one| one.partition == *partition && one.offsets.contains(offset)));
        let process = |client: usize| traffic.clients[client].process;
        let mut left: SortedMap<_, _> =
            trail.reads.iter().map(|one| (process(one.client), COMMIT_ATTEMPTS_MAX)).collect();
        for commit in &traffic.commits {
            if commit.offsets.iter().any(|(own, next)| own == partition && offset < next)
                && let Some(left @ 1..) = left.get_mut(&process(commit.client))
            {
                *left = if traffic.is_confirmed(commit.outcome, commit.transaction) { 0 } else { *left - 1 };
                trail.commits.push(commit);
            }
        }
        trail
    }

    /// Why its input is not committed, if the first fetch has shown that.
    pub(crate) fn hidden(&self) -> Option<Hidden> {
        let (_, input) = self.input?;
        self.reads.first()?.hidden.iter().find(|(offset, ..)| offset == input).map(|(.., why)| *why)
    }

    /// Those of its requests, and of the ends of their transactions.
    pub(crate) fn exchanges(&self, traffic: &Traffic) -> SortedSet<usize> {
        let sends = self.sends.iter().map(|send| (send.exchange, send.transaction));
        let mut exchanges: SortedSet<usize> = self.reads.iter().map(|read| read.exchange).collect();
        for (exchange, transaction) in sends.chain(self.commits.iter().map(|one| (Some(one.exchange), one.transaction)))
        {
            exchanges.extend(exchange);
            exchanges.extend(transaction.iter().flat_map(|index| &traffic.transactions[*index].ends));
        }
        exchanges
    }
}
