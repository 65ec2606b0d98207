//! What a run is doing, for the two failures that end the whole program: an endless loop, and a call of `exit`.

use std::cell::{Cell, RefCell};
use std::io::Write;
use std::mem::ManuallyDrop;
use std::sync::{Arc, Once};

use parking_lot::Mutex;

/// The exit code of a test program with a failed test.
const TEST_FAILED: i32 = 101;

/// Shared by the thread of a run and its watchdog.
pub(crate) struct Activity {
    seed: u64,
    /// See [`as_preparation`].
    prepares: Option<u64>,
    /// The name of the thread that started the run. The test harness names each thread after its test.
    test: Option<String>,
    /// The node whose user code is running.
    application: Mutex<Option<Arc<str>>>,
}

thread_local! {
    /// It has no destructor, because `exit` runs those before its handlers.
    static CURRENT: ManuallyDrop<RefCell<Option<Arc<Activity>>>> = const { ManuallyDrop::new(RefCell::new(None)) };
    /// The seed for which this thread starts its runs, if it is not their own.
    static PREPARES: Cell<Option<u64>> = const { Cell::new(None) };
    /// On the watchdog's thread, the run that is stuck.
    static STUCK: RefCell<Option<Arc<Activity>>> = const { RefCell::new(None) };
}

impl Activity {
    pub(crate) fn new(seed: u64) -> Arc<Activity> {
        let test = std::thread::current().name().filter(|name| *name != "main").map(String::from);
        Arc::new(Activity { seed, prepares: PREPARES.get(), test, application: Mutex::new(None) })
    }

    /// Calls `run` with this as the activity of the thread.
    pub(crate) fn during<T>(self: Arc<Self>, run: impl FnOnce() -> T) -> T {
        CURRENT.with(|current| current.replace(Some(self)));
        let result = run();
        CURRENT.with(|current| current.take());
        result
    }

    /// Leaves the details for [`report_stuck`], which gets only a seed.
    pub(crate) fn note_stuck(self: Arc<Self>) {
        STUCK.set(Some(self));
    }

    fn run_name(&self) -> String {
        let test = self.test.as_ref().map(|test| format!(" in test {test}")).unwrap_or_default();
        match self.prepares {
            Some(seed) => format!("the run that prepares seed {seed}{test}"),
            None => format!("the run of seed {}{test}", self.seed),
        }
    }
}

/// The runs that `start` begins only prepare the run of `seed`. Messages name that seed, since the user asked for it.
pub fn as_preparation<T>(seed: u64, start: impl FnOnce() -> T) -> T {
    PREPARES.set(Some(seed));
    let result = start();
    PREPARES.set(None);
    result
}

/// Calls `code`, which is the user's code on this node and must not unwind.
pub(crate) fn as_application<T>(node: &Arc<str>, code: impl FnOnce() -> T) -> T {
    let replace = |node: Option<Arc<str>>| {
        CURRENT.with(|current| std::mem::replace(&mut *current.borrow().as_ref()?.application.lock(), node))
    };
    let outer = replace(Some(node.clone()));
    let result = code();
    replace(outer);
    result
}

pub(crate) fn report_stuck(seed: u64) {
    let activity = STUCK.take();
    let run = activity.as_ref().map_or_else(|| format!("the run of seed {seed}"), |activity| activity.run_name());
    let cause = match activity.and_then(|activity| activity.application.lock().clone()) {
        Some(node) => format!("a task of {node} never yields. Look for a loop without an await, or a blocking lock"),
        None => "a task never yields".into(),
    };
    report(&format!("watchdog: {run} makes no progress: {cause}"));
}

/// From now on, a call of `exit` in the user's code fails the program, whatever its exit code.
#[allow(unsafe_code, reason = "neither function has a precondition")]
pub(crate) fn watch_exits() {
    extern "C" fn on_exit() {
        let Some(activity) = CURRENT.with(|current| current.take()) else { return };
        let node = activity.application.lock().clone();
        let Some(node) = node else { return };
        report(&format!(
            "error: {node} called `std::process::exit` in {}, which ends all tests without a verdict. \
             Return an error from the application instead, and keep the call in `main`",
            activity.run_name()
        ));
        unsafe { libc::_exit(TEST_FAILED) }
    }

    static WATCHED: Once = Once::new();
    WATCHED.call_once(|| _ = unsafe { libc::atexit(on_exit) });
}

/// Not `eprintln!`: `cargo test` captures that, and the exit would discard it.
fn report(line: &str) {
    let _closed = writeln!(std::io::stderr(), "{line}");
}
