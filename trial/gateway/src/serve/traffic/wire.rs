//! What the gateway shares with the session: the tap on its traffic, and the faults that wait for a request.

use std::sync::Arc;

use audit::{Logs, Observed, Origin, Tap};
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use runner::aimed::words::Interception;
use runner::aimed::{Armed, FailingBatches, take_due};
use tokio::sync::{Notify, mpsc, oneshot, watch};

use super::access::Access;
use crate::serve::feed::Allowance;
use crate::serve::{Command, edges};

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
    Triggered(Box<Armed>, oneshot::Sender<Option<Interception>>),
}

#[derive(Clone)]
pub(crate) struct Wire {
    state: Arc<Mutex<State>>,
    pub(crate) events: mpsc::UnboundedSender<Event>,
    /// How much the feeds may write.
    pub(crate) allowance: watch::Sender<Allowance>,
    /// Resets the connections to brokers on which no response is awaited.
    pub(crate) idle_reset: Arc<Notify>,
}

pub(crate) struct State {
    pub(crate) tap: Tap,
    pub(crate) armed: Vec<Armed>,
    pub(crate) failing: FailingBatches,
    pub(crate) access: Access,
    pub(crate) edges: edges::State,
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
                    failing: FailingBatches::default(),
                    access: Access { users, ..Access::default() },
                    edges: edges::State::default(),
                    is_suspended: false,
                    running_feeds: 0,
                    before_expiry: Vec::new(),
                })),
                events,
                allowance: watch::Sender::default(),
                idle_reset: Arc::default(),
            },
            received,
        )
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Injects the fault that waits for this message, if one does, and returns what to do with the message.
    /// `request` is as in [`take_due`].
    pub(crate) async fn trigger(
        &self,
        origin: Origin,
        observed: &Observed,
        request: Option<&Bytes>,
    ) -> Option<Interception> {
        let armed = take_due(&mut self.lock().armed, origin, observed, request)?;
        self.begin(armed).await
    }

    /// The same for a fault that has met its message.
    pub(crate) async fn begin(&self, armed: Armed) -> Option<Interception> {
        let (done, interception) = oneshot::channel();
        self.events.send(Event::Triggered(armed.into(), done)).ok()?;
        interception.await.ok().flatten()
    }
}
