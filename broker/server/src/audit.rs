//! The audit log: denials, failed logins and changes of security, as log lines with the target `audit`.

use std::fmt::Display;
use std::time::Duration;

use model::{SecurityChange, Time};
use parking_lot::Mutex;
use protocol::wire::Key;
use roles::controller::{Action, Verdict};

use crate::counters::Count;

/// A client can cause denials at will, and the log must keep room for other lines. Changes are never left out.
const LINES_PER_WINDOW_MAX: u32 = 100;
const WINDOW: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(crate) struct Audit {
    window: Mutex<Window>,
    pub(crate) denials: Count,
    pub(crate) failed_logins: Count,
}

#[derive(Default)]
struct Window {
    start: Time,
    lines: u32,
    /// Lines that were left out since the last one.
    omitted: u64,
}

impl Audit {
    pub(crate) fn denied(&self, now: Time, api: Key, action: Action<'_>, verdict: Verdict<'_>) {
        self.denials.add(1);
        let Action { principal, host, operation, resource, name } = action;
        if self.has_room(now) {
            tracing::info!(
                target: "audit", principal, host, ?api, ?operation, ?resource, name, "audit: denied: {verdict}"
            );
        }
    }

    pub(crate) fn login_failed(&self, now: Time, listener: &str, host: &str, why: impl Display) {
        self.failed_logins.add(1);
        if self.has_room(now) {
            tracing::warn!(target: "audit", listener, host, "audit: authentication failed: {why}");
        }
    }

    pub(crate) fn changed(&self, principal: &str, host: &str, change: &SecurityChange) {
        tracing::info!(target: "audit", principal, host, "audit: {change}");
    }

    fn has_room(&self, now: Time) -> bool {
        let mut window = self.window.lock();
        if WINDOW <= now.since(window.start) {
            if let omitted @ 1.. = window.omitted {
                tracing::warn!(
                    target: "audit", omitted, "audit: too many denials and failed logins; some were not logged"
                );
            }
            *window = Window { start: now, ..Window::default() };
        }
        let has_room = window.lines < LINES_PER_WINDOW_MAX;
        window.lines += u32::from(has_room);
        window.omitted += u64::from(!has_room);
        has_room
    }
}
