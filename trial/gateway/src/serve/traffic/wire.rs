//! What the gateway shares with the session: the tap on its traffic, and the faults that wait for a request.

use std::sync::Arc;

use audit::{Logs, Observed, Origin, Tap, Trigger};
use model::sorted::SortedMap;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{mpsc, oneshot, watch};

use super::access::Access;
use crate::serve::Command;
use crate::serve::faults::words::{Action, Interception, Moment};
use crate::serve::feed::Allowance;

/// What the session acts on.
pub(crate) enum Event {
    /// From outside, with the number of its response.
    Command(u32, Command),
    /// A test injects a fault, and gets its id or why it is refused.
    Inject(String, oneshot::Sender<Result<u32, String>>),
    /// A test's faults are over.
    Heal,
    /// The time of the fault with this id, which concerns a user, is over.
    Expired(u32),
    /// An armed fault has met its request. The gateway holds that until it is told what to do with it.
    Triggered(Armed, oneshot::Sender<Option<Interception>>),
}

/// A fault that waits for a request.
#[derive(Clone)]
pub(crate) struct Armed {
    pub(crate) id: u32,
    pub(crate) words: String,
    pub(crate) since: model::Time,
    pub(crate) moment: Moment,
    pub(crate) trigger: Trigger,
    pub(crate) action: Action,
}

#[derive(Clone)]
pub(crate) struct Wire {
    state: Arc<Mutex<State>>,
    pub(crate) events: mpsc::UnboundedSender<Event>,
    /// How much the feeds may write.
    pub(crate) allowance: watch::Sender<Allowance>,
}

pub(crate) struct State {
    pub(crate) tap: Tap,
    pub(crate) armed: Vec<Armed>,
    /// The error for each batch that fails until its client gives up, by process and [`audit::batch_identities`].
    pub(crate) failing: SortedMap<(u32, u64), i16>,
    pub(crate) access: Access,
    /// The application's machine is asleep.
    pub(crate) is_suspended: bool,
    /// How many feeds are writing, or waiting for their results.
    pub(crate) running_feeds: usize,
    /// What the topics held before each sleep that let records expire.
    pub(crate) before_expiry: Vec<Logs>,
}

impl Wire {
    pub(crate) fn new(tap: Tap, users: Vec<String>) -> (Wire, mpsc::UnboundedReceiver<Event>) {
        let (events, received) = mpsc::unbounded_channel();
        (
            Wire {
                state: Arc::new(Mutex::new(State {
                    tap,
                    armed: Vec::new(),
                    failing: SortedMap::new(),
                    access: Access { users, ..Access::default() },
                    is_suspended: false,
                    running_feeds: 0,
                    before_expiry: Vec::new(),
                })),
                events,
                allowance: watch::Sender::default(),
            },
            received,
        )
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Injects the fault that waits for this message, if one does, and returns what to do with the message. If several
    /// wait for it, or `is_possible` rejects one, they wait for the next.
    pub(crate) async fn trigger(
        &self,
        moment: Moment,
        (origin, observed): (Origin, &Observed),
        is_possible: impl Fn(&Action) -> bool,
    ) -> Option<Interception> {
        let mut armed = {
            let all = &mut self.lock().armed;
            let counted = all.iter_mut().enumerate().filter(|(_, armed)| armed.moment == moment);
            let due: Vec<usize> =
                counted.filter_map(|(index, armed)| armed.trigger.count(observed).then_some(index)).collect();
            let first = due.into_iter().find(|index| is_possible(&all[*index].action))?;
            all.remove(first)
        };
        armed.action.aim_at(origin);
        let (done, interception) = oneshot::channel();
        self.events.send(Event::Triggered(armed, done)).ok()?;
        interception.await.ok().flatten()
    }
}
