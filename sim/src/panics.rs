//! Catches a simulated process's panic, which ends that process like a crash, and reports its message and location.
//!
//! Only a panic hook sees the location, so ours stores it in a thread-local. Other panics go to the previous hook.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind, set_hook, take_hook};
use std::sync::Once;

/// Prefix of the error of a process that panicked.
pub const PANICKED: &str = "panicked at ";

/// Ends the description of a panic that happened while tokio dropped a task.
pub(crate) const IN_DESTRUCTOR: &str = " (while its task was dropped)";

/// What a panic in a simulated process ends.
#[derive(Clone, Copy)]
pub(crate) enum PanicEnds {
    Process,
    Run,
}

thread_local! {
    /// Nesting depth of process polls on this thread.
    static POLLING: Cell<u32> = const { Cell::new(0) };
    static PLACE: RefCell<Option<String>> = const { RefCell::new(None) };
    /// The panics since [`take_seen`], also those that the code has caught itself.
    static SEEN: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

/// The payload of [`stop`].
struct Stop(String);

/// tokio swallows a panic in the destructor of an aborted task, and only the stack shows that. Optimization can remove
/// either of these frames.
fn is_dropping_task() -> bool {
    let stack = std::backtrace::Backtrace::force_capture().to_string();
    ["tokio::runtime::task::harness::cancel_task", "drop_in_place<tokio::runtime::task::core::Stage<"]
        .iter()
        .any(|frame| stack.contains(frame))
}

/// Installs the panic hook, once.
pub(crate) fn watch() {
    static WATCHED: Once = Once::new();
    WATCHED.call_once(|| {
        let before = take_hook();
        set_hook(Box::new(move |panic| {
            if POLLING.get() == 0 {
                return before(panic);
            }
            let place = panic.location().map(|place| format!("{}:{}", place.file(), place.line()));
            let suffix = if crate::guest::is_running() && is_dropping_task() { IN_DESTRUCTOR } else { "" };
            SEEN.with_borrow_mut(|seen| seen.push(describe(place.clone(), panic.payload()) + suffix));
            PLACE.set(place);
        }));
    });
}

/// Polls a task of a simulated process.
///
/// # Errors
/// The location and message of a panic.
pub(crate) fn caught<T>(poll: impl FnOnce() -> T) -> Result<T, String> {
    POLLING.set(POLLING.get() + 1);
    let result = catch_unwind(AssertUnwindSafe(poll));
    POLLING.set(POLLING.get() - 1);
    result.map_err(|payload| match payload.downcast::<Stop>() {
        Ok(stop) => stop.0,
        Err(payload) => describe(PLACE.take(), &*payload),
    })
}

/// The location and message of each panic in a simulated process since the last call.
pub(crate) fn take_seen() -> Vec<String> {
    SEEN.take()
}

/// Ends the calling process with exactly this error.
pub(crate) fn stop(error: String) -> ! {
    resume_unwind(Box::new(Stop(error)))
}

fn describe(place: Option<String>, payload: &(dyn Any + Send)) -> String {
    format!("{PANICKED}{}: {}", place.as_deref().unwrap_or("an unknown place"), message(payload))
}

pub fn message(payload: &(dyn Any + Send)) -> String {
    let text = payload.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| payload.downcast_ref::<String>().cloned()).unwrap_or_else(|| "no panic message".to_owned())
}
