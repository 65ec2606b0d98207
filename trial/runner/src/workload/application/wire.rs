//! What the applications of a run share: the tap on their Kafka requests, and the faults that wait for one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use audit::{InjectedFault, Key, Observed, Origin, Tap, Traffic};
use bytes::Bytes;
use evidence::{Entry, NodeName, What};
use host::{OnSendError, SentRecord};
use model::{Endpoint, Time};
use parking_lot::{Mutex, MutexGuard};
use protocol::records::Record;
use sim::{ClientObserver, Interceptor, Node, World};
use tokio::sync::Notify;

use super::connection::Connection;
use crate::aimed::words::{Action, Interception};
use crate::aimed::{Armed, FailingBatches, take_due};

/// How long a message is held at least, so that the fault which it has triggered begins first.
const HEAD_START: Duration = Duration::from_micros(1);

/// The traffic of all applications of a run. It has none before [`Wire::begin`].
#[derive(Clone, Default)]
pub(crate) struct Wire(Arc<(Mutex<State>, Notify)>);

#[derive(Default)]
pub(super) struct State {
    pub(super) tap: Tap,
    processes: u32,
    connections: u32,
    armed: Vec<Armed>,
    pub(super) failing: FailingBatches,
    /// By process: the API of a request that is held until the process is killed, and until when. Its retries are held
    /// too, since a client's request timeout may be shorter than the hold.
    held: BTreeMap<u32, (Key, Time)>,
    hits: Vec<Hit>,
    /// The index of each fault in the traffic, by its id in the trace.
    faults: BTreeMap<u32, usize>,
}

/// An armed fault that has met its request, and is yet to begin.
pub(crate) struct Hit {
    pub(crate) armed: Armed,
    /// The name of the instance.
    pub(crate) sender: String,
}

/// Until when a message is held, and what then becomes of it.
pub(super) type Treatment = (Time, Option<Interception>);

/// One process of an application.
#[derive(Clone)]
pub(super) struct Process {
    pub(super) wire: Wire,
    pub(super) world: World,
    pub(super) node: Node,
    number: u32,
}

impl Wire {
    pub(super) fn begin(&self) {
        self.lock().tap = Tap::keeping_fetched_records();
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        self.0.0.lock()
    }

    pub(super) fn new_process(&self, world: &World, node: &Node) -> Process {
        let state = &mut *self.lock();
        state.processes += 1;
        Process { wire: self.clone(), world: world.clone(), node: node.clone(), number: state.processes }
    }

    /// Takes the next trace event. The findings are explained, and some are excused, by the faults among them.
    pub(crate) fn observe(&self, entry: &Entry) {
        let (What::FaultBegan { id, .. } | What::FaultEnded { id }) = &entry.what else { return };
        let (State { tap, faults, .. }, now) = (&mut *self.lock(), entry.time);
        let Some(traffic) = tap.traffic_mut() else { return };
        if let What::FaultBegan { text, .. } = &entry.what {
            let fault = InjectedFault { words: text.clone(), armed: now, began: now, ends_process: false };
            faults.insert(*id, traffic.add_fault(fault, None));
        } else if let Some(index) = faults.remove(id) {
            traffic.end_fault(index, now);
        }
    }

    pub(crate) fn arm(&self, armed: Armed) {
        self.lock().armed.push(armed);
    }

    /// No further message is intercepted.
    pub(crate) fn disarm(&self) {
        let state = &mut *self.lock();
        (state.armed, state.failing, state.held) = Default::default();
    }

    /// Waits until [`Wire::take_hits`] may have something.
    pub(crate) async fn next_hit(&self) {
        self.0.1.notified().await;
    }

    pub(crate) fn take_hits(&self) -> Vec<Hit> {
        std::mem::take(&mut self.lock().hits)
    }

    pub(crate) fn with_traffic<T>(&self, look: impl FnOnce(&Traffic) -> T) -> Option<T> {
        self.lock().tap.traffic().map(look)
    }

    pub(super) fn change_traffic(&self, change: impl FnOnce(&mut Traffic)) {
        if let Some(traffic) = self.lock().tap.traffic_mut() {
            change(traffic);
        }
    }

    /// Ends the recording.
    pub(crate) fn take(&self, now: Time) -> Option<Traffic> {
        let mut traffic = self.lock().tap.take_traffic()?;
        traffic.ended.get_or_insert(now);
        Some(traffic)
    }
}

impl Process {
    /// It has ended before its work was done, so it is not to blame for the sends that it did not retry.
    pub(super) fn note_death(&self, how: &str) {
        let (words, now) = (format!("{} {how}", self.node.name()), self.world.now());
        let fault = InjectedFault { words, armed: now, began: now, ends_process: true };
        self.wire.change_traffic(|traffic| traffic.faults.push(fault));
    }

    pub(super) fn note_finished(&self) {
        self.wire.change_traffic(|traffic| traffic.note_finished(self.number));
    }

    /// Shows a request to the tap and to the faults. `body` is its frame without the length.
    pub(super) fn request(&self, origin: Origin, body: &Bytes) -> (Option<Observed>, Option<Treatment>) {
        let (state, now) = (&mut *self.wire.lock(), self.world.now());
        let Some(observed) = state.tap.request(origin, body.clone(), now) else { return (None, None) };
        let treatment = match (state.failing.error(self.number, body), state.held.get(&self.number)) {
            (Some(code), _) => Some((now, Some(Interception::Fail(code)))),
            (None, Some(&(api, until))) if api == observed.api && now < until => {
                Some((until, Some(Interception::Drop)))
            }
            (None, _) => self.trigger(state, origin, &observed, Some(body)),
        };
        (Some(observed), treatment)
    }

    /// Shows a response to the faults.
    pub(super) fn response(&self, origin: Origin, body: &Bytes) -> Option<Treatment> {
        let state = &mut *self.wire.lock();
        let observed = if state.armed.is_empty() { None } else { state.tap.peek(origin.connection, body) }?;
        self.trigger(state, origin, &observed, None)
    }

    fn trigger(
        &self,
        state: &mut State,
        origin: Origin,
        observed: &Observed,
        body: Option<&Bytes>,
    ) -> Option<Treatment> {
        let armed = take_due(&mut state.armed, origin, observed, body)?;
        let (delay, interception) = armed.action.treatment();
        let until = self.world.now() + delay.max(HEAD_START);
        if let Action::HoldAndKill { .. } = armed.action {
            state.held.insert(self.number, (observed.api, until));
        }
        state.hits.push(Hit { armed, sender: self.node.name().trim_start_matches(NodeName::APPLICATION).into() });
        self.wire.0.1.notify_one();
        Some((until, interception))
    }
}

impl ClientObserver for Process {
    fn intercept(&self, endpoint: &Endpoint) -> Option<Arc<dyn Interceptor>> {
        if NodeName::is_of_application(&endpoint.host) {
            return None;
        }
        let broker = endpoint.host.trim_start_matches(|letter: char| !letter.is_ascii_digit()).parse().unwrap_or(0);
        let state = &mut *self.wire.lock();
        state.connections += 1;
        let origin = Origin { connection: state.connections, process: self.number, broker };
        Some(Arc::new(Connection::new(self.clone(), origin)))
    }

    fn witness_send(&self, SentRecord { topic, timestamp, key, value }: SentRecord<'_>) -> OnSendError {
        let record = Record { timestamp, key: key.cloned(), value: value.cloned(), headers: Vec::new() };
        let (wire, process, topic) = (self.wire.clone(), self.number, topic.clone());
        Box::new(move || wire.change_traffic(|traffic| traffic.note_reported_error(process, topic, &record)))
    }
}
