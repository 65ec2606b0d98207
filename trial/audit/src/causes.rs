//! How long each fault lasted, and which one caused a finding. A finding often shows long after its cause: a duplicate
//! is written only when the successor of a killed process has joined its group.

use std::time::Duration;

use model::Time;

use crate::external::Call;
use crate::traffic::{InjectedFault, Traffic};

/// How long after its end a fault may still disturb a client. A process that is told to stop has ten seconds.
const AFTEREFFECT: Duration = Duration::from_secs(12);

/// Where to look for the fault behind a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// The fault that had its effect at this time.
    At(Time),
    /// The fault that ended or disturbed this client's process between two steps that belong together.
    Interrupted { client: usize, from: Time, to: Time },
    /// The same, but the process went on to the next record at `passed`. An error before that comes first.
    Passed { client: usize, from: Time, passed: Time, to: Time },
    /// The fault that was active at this time, or else the next one.
    After(Time),
    /// The first fault that was active in this span.
    Between(Time, Time),
    /// No fault is needed for it.
    None,
}

impl Traffic {
    /// Returns its index. Without `ends`, it lasts until [`Traffic::end_fault`].
    pub fn add_fault(&mut self, fault: InjectedFault, ends: Option<Time>) -> usize {
        self.fault_ends.insert(self.faults.len(), ends);
        self.faults.push(fault);
        self.faults.len() - 1
    }

    /// Records that the fault at `index` ended, unless it ended earlier.
    pub fn end_fault(&mut self, index: usize, now: Time) {
        self.fault_ends.entry(index).and_modify(|ends| *ends = Some(ends.map_or(now, |ends| ends.min(now))));
    }

    /// The fault with a length that ends last, and when.
    pub fn last_fault_end(&self) -> Option<(Time, &str)> {
        self.fault_ends.iter().filter_map(|(index, ends)| Some(((*ends)?, &*self.faults[*index].words))).max()
    }

    /// When a fault ended. One that never did lasted as long as the session.
    pub(crate) fn fault_end(&self, index: usize) -> Time {
        let began = self.faults[index].began;
        self.fault_ends.get(&index).map_or(began, |ends| ends.or(self.ended).unwrap_or(began).max(began))
    }

    /// The most that one fault has taken of this span, if it was active at its start or began just after that.
    pub(crate) fn longest_fault(&self, from: Time, to: Time) -> Duration {
        let early = self.faults.iter().enumerate().filter(|(_, fault)| fault.began <= from + AFTEREFFECT);
        early.map(|(index, fault)| self.fault_end(index).min(to).since(fault.began.max(from))).max().unwrap_or_default()
    }

    /// The fault that ended this client's process, if one did.
    pub(crate) fn killed_by(&self, client: usize) -> Option<usize> {
        let gone = self.gone_early(client)?;
        let first = self.clients[client].first_request;
        let is_fatal = |index: &usize| {
            let ends = self.fault_end(*index);
            self.faults[*index].ends_process && first <= ends && gone <= ends + AFTEREFFECT
        };
        // A process may be told to stop, and be killed before it has.
        let mut fatal = (0..self.faults.len()).filter(is_fatal);
        // It may have lost its connections before the kill. But if it has a successor by then, it has exited.
        let successor = self.clients.iter().find(|one| !one.is_feed && gone < one.first_request);
        let is_own = |index: &usize| successor.is_none_or(|next| self.faults[*index].began < next.first_request);
        fatal.clone().rfind(|index| self.faults[*index].began <= gone).or_else(|| fatal.find(is_own))
    }

    /// The last fault that began at or before `time`.
    pub(crate) fn fault_before(&self, time: Time) -> Option<usize> {
        self.faults.iter().rposition(|fault| fault.began <= time)
    }

    pub(crate) fn blame(&self, cause: Cause) -> Option<usize> {
        match cause {
            Cause::At(time) => self.fault_at(time),
            Cause::Interrupted { client, from, to } => self.interruption(client, from, to),
            Cause::Passed { client, from, passed, to } => {
                // Only its end can take a record from a process that has gone on.
                let to = if self.gone_early(client).is_some_and(|gone| gone <= to) { to } else { passed };
                self.fault_of_error(client, from, passed).or_else(|| self.interruption(client, from, to))
            }
            Cause::After(time) => (0..self.faults.len()).find(|index| time <= self.fault_end(*index)),
            Cause::Between(from, to) => self.blame(Cause::After(from)).filter(|index| self.faults[*index].began <= to),
            Cause::None => None,
        }
    }

    /// The latest fault that was active at `time`, or else the one that had just ended.
    fn fault_at(&self, time: Time) -> Option<usize> {
        let begun = (0..self.faults.len()).filter(|index| self.faults[*index].began <= time);
        begun
            .max_by_key(|index| self.fault_end(*index).min(time))
            .filter(|index| time <= self.fault_end(*index) + AFTEREFFECT)
    }

    fn interruption(&self, client: usize, from: Time, to: Time) -> Option<usize> {
        if let Some(gone) = self.gone_early(client).filter(|gone| *gone <= to) {
            let of_exit = || self.fault_of_error(client, from, gone).or_else(|| self.fault_at(gone));
            return self.killed_by(client).or_else(of_exit);
        }
        self.fault_of_error(client, from, to).or_else(|| {
            (0..self.faults.len()).find(|index| self.faults[*index].began <= to && from <= self.fault_end(*index))
        })
    }

    /// The fault behind the first call, or else the first request, of this client's process that failed in this span.
    fn fault_of_error(&self, client: usize, from: Time, to: Time) -> Option<usize> {
        let process = self.clients[client].process;
        let own = self.exchanges.iter().filter(|one| self.clients[one.client].process == process);
        let requests = own.filter(|one| one.outcome.is_failure()).filter_map(|one| one.outcome.at());
        let calls = self.external.calls.all.iter().filter(|call| call.process == process).filter_map(Call::failed_at);
        calls.chain(requests).filter(|at| (from..=to).contains(at)).find_map(|at| self.fault_at(at))
    }
}
