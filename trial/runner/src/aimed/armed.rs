//! Faults that wait for a request or its response.

use std::collections::BTreeMap;
use std::time::Duration;

use audit::{Calls, Observed, Origin, Trigger, batch_identities, refuse};
use bytes::Bytes;
use model::Time;

use super::words::{Action, Interception, Moment, ProcessFault};

/// How long a message is held for a signal to reach the application.
const SIGNAL_TIME: Duration = Duration::from_millis(200);

/// A fault that waits for a request.
#[derive(Clone)]
pub struct Armed {
    pub id: u32,
    pub words: String,
    pub since: Time,
    pub moment: Moment,
    pub trigger: Trigger,
    pub action: Action,
}

/// Counts a message, and removes the fault that waits for it. `request` is its frame without the length, or none for a
/// response. If several faults wait for it, or it has no place for an error, they wait for the next.
pub fn take_due(all: &mut Vec<Armed>, origin: Origin, observed: &Observed, request: Option<&Bytes>) -> Option<Armed> {
    let moment = if request.is_some() { Moment::Request } else { Moment::Response };
    let counted = all.iter_mut().enumerate().filter(|(_, armed)| armed.moment == moment);
    let due: Vec<usize> = counted.filter_map(|(index, armed)| armed.trigger.count(observed).then_some(index)).collect();
    let is_possible = |index: &usize| match (&all[*index].action, request) {
        (Action::Intercept(Interception::Fail(code) | Interception::FailAlways(code)), Some(request)) => {
            refuse(request.clone(), *code).is_some()
        }
        _ => true,
    };
    let first = due.into_iter().find(is_possible)?;
    let mut armed = all.remove(first);
    armed.action.aim_at(origin);
    Some(armed)
}

/// The same for a call to a dependency, or for the response to it.
pub fn take_due_call(
    all: &mut Vec<Armed>,
    (origin, moment): (Origin, Moment),
    dependency: &str,
    (request, is_repeat): (&[u8], bool),
) -> Option<Armed> {
    let counted = all.iter_mut().enumerate().filter(|(_, armed)| armed.moment == moment);
    let due: Vec<usize> = counted
        .filter_map(|(index, armed)| armed.trigger.count_call(dependency, request, is_repeat).then_some(index))
        .collect();
    let needs_http = |index: usize| matches!(all[index].action, Action::Intercept(Interception::Fail(_)));
    let mut armed = all.remove(due.into_iter().find(|index| !needs_http(*index) || Calls::is_http(request))?);
    armed.action.aim_at(origin);
    Some(armed)
}

impl Action {
    /// How long the message that has triggered it is held, and what then becomes of that message.
    pub fn treatment(&self) -> (Duration, Option<Interception>) {
        match *self {
            Action::Intercept(interception) => (Duration::ZERO, Some(interception)),
            // The process must not see the connection reset, and retry, before it is killed.
            Action::Application(ProcessFault::Kill { .. }, _) => (SIGNAL_TIME, Some(Interception::Drop)),
            Action::HoldAndKill { holds, .. } => (holds + SIGNAL_TIME, Some(Interception::Drop)),
            Action::HoldAndRestart { holds, .. } => (holds, Some(Interception::Drop)),
            // As if the process had stopped just before it sent or read the message.
            Action::Application(ProcessFault::PauseProcess { lasts, .. }, _) => (lasts, None),
            Action::Application(..) | Action::JumpClock { .. } | Action::Suspend(_) => (SIGNAL_TIME, None),
            Action::Cluster { .. }
            | Action::MoveLeader { .. }
            | Action::Access { .. }
            | Action::Dependency(..)
            | Action::ResetIdle
            | Action::End(_) => (Duration::ZERO, None),
        }
    }
}

/// The error for each batch that fails until its client gives up, by process and [`batch_identities`].
#[derive(Default)]
pub struct FailingBatches(BTreeMap<(u32, u64), i16>);

impl FailingBatches {
    /// Adds the batches of a Produce request.
    pub fn add(&mut self, process: u32, request: &Bytes, code: i16) {
        self.0.extend(batch_identities(request.clone()).into_iter().map(|batch| ((process, batch), code)));
    }

    /// The error for a Produce that retries one of them.
    pub fn error(&self, process: u32, request: &Bytes) -> Option<i16> {
        let batches = if self.0.is_empty() { Vec::new() } else { batch_identities(request.clone()) };
        let code = batches.into_iter().find_map(|batch| self.0.get(&(process, batch)).copied());
        code.filter(|code| refuse(request.clone(), *code).is_some())
    }

    pub fn clear(&mut self) {
        self.0.clear();
    }
}
