//! The marks of [`sometimes!`](crate::sometimes): rare branches of a service that a simulation should reach.

use std::cell::RefCell;
use std::sync::Arc;

pub use model::coverage::linkme;
use parking_lot::Mutex;

/// Marks a rare branch of your service, so that `Simulation::fuzz` can say whether any seed has reached it.
///
/// With a condition, the mark counts as reached only when the condition is true. The condition is always evaluated.
/// Outside a simulation the macro does nothing else, so it can stay in the code that you ship.
///
/// ```
/// # let (attempt, is_duplicate) = (2, true);
/// client::sometimes!(1 < attempt, "a payment was retried");
/// if is_duplicate {
///     client::sometimes!("an order arrived twice");
/// }
/// ```
#[macro_export]
macro_rules! sometimes {
    ($name:literal $(,)?) => {
        $crate::sometimes!(true, $name)
    };
    ($condition:expr, $name:literal $(,)?) => {{
        #[$crate::marks::linkme::distributed_slice($crate::marks::MARKS)]
        #[linkme(crate = $crate::marks::linkme)]
        static MARK: $crate::marks::Mark = $crate::marks::Mark { name: $name, file: file!(), line: line!() };
        if $condition {
            MARK.reach();
        }
    }};
}

/// Every mark of the program. The linker collects them, so those that never run are known too.
#[linkme::distributed_slice]
#[linkme(crate = linkme)]
#[allow(unsafe_code, reason = "the linker makes a slice of a section of its own")]
pub static MARKS: [Mark];

/// One use of the macro.
#[derive(Debug)]
#[allow(missing_docs)]
pub struct Mark {
    pub name: &'static str,
    pub file: &'static str,
    pub line: u32,
}

/// Collects the marks that a run reaches. Its clones share them.
#[derive(Clone, Default)]
pub struct Reached(Arc<Mutex<Vec<&'static Mark>>>);

thread_local! {
    static REACHED: RefCell<Option<Reached>> = const { RefCell::new(None) };
}

impl Mark {
    /// Records the mark, if this is the thread of a simulation.
    pub fn reach(&'static self) {
        // A destructor may get here while its thread ends.
        let _ended = REACHED.try_with(|reached| {
            if let Some(reached) = reached.borrow().as_ref().filter(|reached| !reached.contains(self)) {
                reached.0.lock().push(self);
            }
        });
    }
}

impl Reached {
    /// From now on collects the marks that this thread reaches. Each run has a thread of its own.
    pub fn collect_on_this_thread(&self) {
        REACHED.set(Some(self.clone()));
    }

    /// Whether a run has reached this mark.
    pub fn contains(&self, mark: &Mark) -> bool {
        self.0.lock().iter().any(|other| std::ptr::eq(*other, mark))
    }
}
