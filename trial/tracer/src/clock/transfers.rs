//! Finishes a long write, or a read with `MSG_WAITALL`, that an ignored signal has cut short.
//!
//! The kernel discards an ignored signal at once, unless the thread is traced. Then it wakes the thread.

use nix::libc;

use super::call::{Action, Call, is_interrupted};
use super::proc::Status;
use crate::tracee;

/// `done` bytes have been transferred, the last call has returned `result`, and there is more to do.
pub(super) fn goes_on(call: &Call, done: u64, result: i64) -> bool {
    let is_first = done == result.cast_unsigned();
    (0 < result || is_interrupted(result))
        && rest(call, done).is_some()
        && Status::of(call.thread).ignores_pending_signals().unwrap_or(!is_first)
}

/// The call that transfers the next part, if there is one.
pub(super) fn rest(call: &Call, done: u64) -> Option<Action> {
    let [descriptor, buffer, third, fourth, ..] = call.arguments();
    let (number, flags) = match call.number() {
        libc::SYS_write | libc::SYS_writev => (libc::SYS_write, 0),
        libc::SYS_sendto => (libc::SYS_sendto, fourth),
        libc::SYS_sendmsg => (libc::SYS_sendto, third),
        libc::SYS_recvfrom => (libc::SYS_recvfrom, fourth),
        libc::SYS_recvmsg => (libc::SYS_recvfrom, third),
        _ => return None,
    };
    if number == libc::SYS_recvfrom && flags as i32 & (libc::MSG_WAITALL | libc::MSG_PEEK) != libc::MSG_WAITALL {
        return None;
    }
    let parts = match call.number() {
        libc::SYS_writev => parts(call, [buffer, third])?,
        libc::SYS_sendmsg | libc::SYS_recvmsg => {
            parts(call, tracee::read_words(call.thread, buffer + 16).ok()?.map(i64::cast_unsigned))?
        }
        _ => vec![[buffer, third]],
    };
    let mut skipped = done;
    for [address, length] in parts {
        if skipped < length {
            return Some(Action::Replace(number, [descriptor, address + skipped, length - skipped, flags, 0, 0]));
        }
        skipped -= length;
    }
    None
}

/// Reads an array of `iovec`.
fn parts(call: &Call, [address, count]: [u64; 2]) -> Option<Vec<[u64; 2]>> {
    let mut parts = vec![[[0; 8]; 2]; count.min(libc::UIO_MAXIOV as u64) as usize];
    tracee::read(call.thread, address, parts.as_flattened_mut().as_flattened_mut()).ok()?;
    Some(parts.into_iter().map(|part| part.map(u64::from_ne_bytes)).collect())
}
