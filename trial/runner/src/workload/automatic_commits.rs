//! Adds the automatic commits of a group member to the history, one operation for each attempt.
//!
//! They happen during a poll or beside it, so they are the operations of another process of the same client.

use std::sync::Arc;

use client::{ClientError, GroupConsumer};
use evidence::internal::Note;
use evidence::{Action, Offsets, Process, Recorder};
use parking_lot::Mutex;
use protocol::ErrorCode;

use super::{ClientHost, key_of};

/// The coordinator gives these errors for the whole request, before it writes anything.
const REFUSALS: [ErrorCode; 5] = [
    ErrorCode::UnknownMemberId,
    ErrorCode::IllegalGeneration,
    ErrorCode::StaleMemberEpoch,
    ErrorCode::RebalanceInProgress,
    ErrorCode::FencedInstanceId,
];

pub(super) fn record<H: ClientHost>(consumer: &mut GroupConsumer<H>, host: &H, group: &str, recorder: &Recorder) {
    let (host, group, recorder) = (host.clone(), Arc::<str>::from(group), recorder.clone());
    // A process whose operation is open, or has an unknown outcome, cannot begin another.
    let idle = Arc::new(Mutex::new(None));
    consumer.observe_commits(Arc::new(move |offsets| {
        let process = idle.lock().take().unwrap_or_else(|| {
            let process = recorder.process();
            recorder.note(Note::Process { process: Process::Number(process), client: host.name().into() });
            process
        });
        let offsets = offsets.iter().map(|(partition, read)| (key_of(partition), read.offset.0)).collect();
        let action = Action::Commit(Offsets { group: group.clone(), offsets });
        recorder.invoke(host.world_time(), process, action.clone());
        let (host, recorder, idle) = (host.clone(), recorder.clone(), idle.clone());
        Box::new(move |result| {
            let now = host.world_time();
            match result {
                Ok(()) => recorder.ok(now, process, action),
                Err(error) if is_refusal(error) => recorder.fail(now, process, action, error.to_string()),
                Err(error) => recorder.info(now, process, action, error.to_string()),
            };
            if result.as_ref().err().is_none_or(is_refusal) {
                *idle.lock() = Some(process);
            }
        })
    }));
}

fn is_refusal(error: &ClientError) -> bool {
    matches!(error, ClientError::Refused { code, .. } if REFUSALS.contains(code))
}
