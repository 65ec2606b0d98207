//! Committed offsets stay committed.
//!
//! `commit-regression`: an offset lookup after an acknowledged commit returns a lower offset or none, and no concurrent
//! or later commit has that value. Each group and key is a register whose value may rise or fall. An `info` commit may
//! take effect at any time, a `fail` commit never. An offset without a commit in the history is no violation by itself,
//! because clients auto-commit. A key missing from a response may not have been requested. A lookup that returns the
//! offset of an `info` commit counts as its acknowledgement.
//!
//! `aborted-commit`: after an acknowledged commit, a lookup returns an offset that only a `fail` commit has.

use evidence::Outcome;
use evidence::history::{Detail, Kind};
use model::sorted::SortedMap;

use super::anomaly::{Anomaly, COMMITS};
use super::case::Case;
use crate::ledger::Subject;

#[derive(Default)]
struct Register {
    commits: Vec<Commit>,
    answers: Vec<Answer>,
    /// By offset: the first commit that has failed.
    failed: SortedMap<i64, Commit>,
}

#[derive(Clone, Copy)]
struct Commit {
    offset: i64,
    begins: u64,
    /// `u64::MAX` if there was no response.
    ends: u64,
    operation: u32,
}

struct Answer {
    offset: i64,
    begins: u64,
    ends: u64,
    operation: u32,
}

pub(super) fn judge(case: &mut Case<'_>) {
    for ((group, key), register) in registers(case) {
        check(case, group, key, register);
    }
}

fn registers(case: &Case<'_>) -> SortedMap<(u32, u32), Register> {
    let table = case.table;
    let mut registers: SortedMap<(u32, u32), Register> = SortedMap::new();
    for (operation, row) in (0..).zip(table.rows()) {
        let Some(Detail::Offsets { group, offsets }) = table.detail(row) else { continue };
        let begins = case.when(row.asked);
        let completion = row.told.map(|completion| case.when(completion));
        for &(key, offset) in offsets {
            let register = registers.entry((*group, key)).or_default();
            match (row.kind, row.outcome, completion) {
                (Kind::Commit, Outcome::Ok, Some(ends)) => {
                    register.commits.push(Commit { offset, begins, ends, operation })
                }
                (Kind::Commit, Outcome::Info | Outcome::Invoke, _) => {
                    register.commits.push(Commit { offset, begins, ends: u64::MAX, operation });
                }
                (Kind::Commit, Outcome::Fail, Some(ends)) => {
                    register.failed.entry(offset).or_insert(Commit { offset, begins, ends, operation });
                }
                (Kind::Committed, Outcome::Ok, Some(ends)) => {
                    register.answers.push(Answer { offset, begins, ends, operation });
                }
                _ => {}
            }
        }
    }
    registers
}

fn check(case: &mut Case<'_>, group: u32, key: u32, register: Register) {
    let Register { mut commits, mut answers, failed } = register;
    // By offset: the start time of each commit, and the latest end time of the commits started by then.
    let mut by_offset: SortedMap<i64, Vec<(u64, u64)>> = SortedMap::new();
    commits.sort_by_key(|commit| commit.begins);
    for commit in &commits {
        let list = by_offset.entry(commit.offset).or_default();
        let until = list.last().map_or(0, |&(_, until)| until).max(commit.ends);
        list.push((commit.begins, until));
    }
    commits.extend(confirmed(&commits, &answers));
    let mut offsets: Vec<i64> = by_offset.keys().copied().collect();
    offsets.dedup();
    let mut latest = Latest { tree: vec![None; offsets.len() + 1] };
    answers.sort_by_key(|answer| answer.begins);
    commits.sort_by_key(|commit| commit.ends);
    let mut commits = commits.iter().peekable();
    for answer in &answers {
        while let Some(commit) = commits.next_if(|commit| commit.ends < answer.begins) {
            let rank = offsets.partition_point(|offset| *offset < commit.offset);
            latest.add(offsets.len() - rank, (commit.begins, commit.operation, commit.offset));
        }
        let higher = offsets.len() - offsets.partition_point(|offset| *offset <= answer.offset);
        let any = latest.most(offsets.len());
        case.judged(&COMMITS, u64::from(any.is_some()));
        // The latest end of a commit that could explain the returned offset.
        let until = by_offset.get(&answer.offset).and_then(|list| {
            let begun = list.partition_point(|&(begins, _)| begins <= answer.ends);
            begun.checked_sub(1).map(|last| list[last].1)
        });
        let aborted = failed.get(&answer.offset).filter(|commit| commit.begins <= answer.ends);
        if let (Some(commit), Some(_), None) = (aborted, any, until) {
            report_aborted(case, (group, key), commit, answer);
            continue;
        }
        let Some((begins, by, offset)) = latest.most(higher) else { continue };
        if until.is_some_and(|until| begins <= until) {
            continue;
        }
        let subject = Subject { operations: &[by, answer.operation], group: Some(group), ..Subject::default() };
        case.find_in(Anomaly::CommitRegression, key, subject, |case| {
            let (group, key) = (case.table.groups.get(group), case.key(key));
            let returned = if answer.offset < 0 { "none".to_owned() } else { answer.offset.to_string() };
            let why =
                format!("group {group} committed offset {offset} of {key}, but a later lookup returned {returned}");
            (case.lines([by, answer.operation]), why)
        });
    }
}

/// The commits in doubt that a lookup has returned, as if that had acknowledged them. `commits` are sorted by start.
fn confirmed(commits: &[Commit], answers: &[Answer]) -> Vec<Commit> {
    // Any commit of that offset may be the one, so the earliest is taken.
    let mut first: SortedMap<i64, &Commit> = SortedMap::new();
    commits.iter().for_each(|commit| _ = first.entry(commit.offset).or_insert(commit));
    let confirm = |answer: &Answer| {
        let commit = first.get(&answer.offset).filter(|one| one.ends == u64::MAX && one.begins <= answer.ends)?;
        Some(Commit { ends: answer.ends, ..**commit })
    };
    answers.iter().filter_map(confirm).collect()
}

fn report_aborted(case: &mut Case<'_>, (group, key): (u32, u32), commit: &Commit, answer: &Answer) {
    let operations = [commit.operation, answer.operation];
    let subject = Subject { operations: &operations, group: Some(group), ..Subject::default() };
    case.find_in(Anomaly::AbortedCommit, key, subject, |case| {
        let (group, key, offset) = (case.table.groups.get(group), case.key(key), answer.offset);
        let why = format!("a lookup returned offset {offset} of {key} for group {group}, although its commit failed");
        (case.lines(operations), why)
    });
}

/// A Fenwick tree of maxima over completed commits, highest offset first. Finds the latest start time in a prefix.
struct Latest {
    tree: Vec<Option<(u64, u32, i64)>>,
}

impl Latest {
    fn add(&mut self, mut at: usize, commit: (u64, u32, i64)) {
        while at < self.tree.len() {
            self.tree[at] = self.tree[at].max(Some(commit));
            at += at & at.wrapping_neg();
        }
    }

    fn most(&self, mut count: usize) -> Option<(u64, u32, i64)> {
        let mut most = None;
        while 0 < count {
            most = most.max(self.tree[count]);
            count &= count - 1;
        }
        most
    }
}
