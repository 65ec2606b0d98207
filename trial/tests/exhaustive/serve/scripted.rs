//! External clients that are async functions of a test. They run in simulated time, so minutes take a moment.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use futures_util::future::BoxFuture;
use model::Timestamp;
use parking_lot::Mutex;
use scenarios::Spec;
use serde_json::Value;
use trial::Options;
use trial::serve::{Command, Gate, Input, Judged, Output, Outside, Plan, Signal, run_session};

/// The time at which each session begins.
pub(super) const EPOCH: i64 = 1_800_000_000_000;
/// In a test, the number of a connection begins with that of its process.
const SERIAL_BITS: u32 = 20;
const RESPONSE_MILLISECONDS_MAX: u64 = 30_000;

/// One process of the application. A millisecond is a tick.
#[derive(Clone, Default)]
pub(super) struct Client(Arc<Mutex<Sockets>>);

#[derive(Default)]
struct Sockets {
    tick: u64,
    process: u32,
    serial: u32,
    inputs: Vec<Input>,
    /// What each open connection has received.
    open: BTreeMap<u32, BytesMut>,
}

impl Client {
    pub(super) fn connect(&self, broker: u32) -> u32 {
        let sockets = &mut *self.0.lock();
        sockets.serial += 1;
        let connection = sockets.process << SERIAL_BITS | sockets.serial;
        sockets.open.insert(connection, BytesMut::new());
        sockets.inputs.push(Input::Opened { connection, door: broker });
        connection
    }

    pub(super) fn is_open(&self, connection: u32) -> bool {
        self.0.lock().open.contains_key(&connection)
    }

    pub(super) fn close(&self, connection: u32) {
        let sockets = &mut *self.0.lock();
        sockets.inputs.extend(sockets.open.remove(&connection).map(|_| Input::Gone { connection }));
    }

    pub(super) fn write(&self, connection: u32, bytes: Bytes) {
        self.0.lock().inputs.push(Input::Bytes { connection, bytes });
    }

    /// `request` is written as in the programs of `trial conform`.
    pub(super) fn send(&self, connection: u32, api: &str, version: i16, request: Value) {
        self.write(connection, conform::encode_for_version(api, version, 1, request).unwrap());
    }

    /// None if the connection closes first, or the response takes too long. The connection is closed then.
    pub(super) async fn call(&self, connection: u32, api: &str, version: i16, request: Value) -> Option<Value> {
        self.send(connection, api, version, request);
        let deadline = self.now() + RESPONSE_MILLISECONDS_MAX;
        let frame = poll_fn(|_| {
            let sockets = &mut *self.0.lock();
            let Some(bytes) = sockets.open.get_mut(&connection).filter(|_| sockets.tick < deadline) else {
                return Poll::Ready(None);
            };
            let length = bytes.first_chunk().map(|length| 4 + u32::from_be_bytes(*length) as usize);
            length
                .filter(|length| *length <= bytes.len())
                .map_or(Poll::Pending, |length| Poll::Ready(Some(bytes.split_to(length))))
        });
        let Some(mut frame) = frame.await else {
            self.close(connection);
            return None;
        };
        frame.advance(4);
        Some(conform::decode_response(api, version, 1, &frame).unwrap())
    }

    pub(super) async fn sleep(&self, milliseconds: u64) {
        let end = self.now() + milliseconds;
        poll_fn(|_| if self.now() < end { Poll::Pending } else { Poll::Ready(()) }).await;
    }

    pub(super) fn now(&self) -> u64 {
        self.0.lock().tick
    }

    pub(super) fn fault(&self, words: String) {
        self.command(Command::Fault { fault: words, lasts: None });
    }

    fn command(&self, command: Command) {
        self.0.lock().inputs.push(Input::Asked { number: 1, command });
    }
}

/// Starts, stops and pauses the application as `trial test` does. The session ends when the application returns.
struct Orchestrator {
    client: Client,
    start: Box<dyn Fn(Client) -> BoxFuture<'static, ()> + Send>,
    process: Option<BoxFuture<'static, ()>>,
    /// The tick at which it is started or resumed.
    runs_from: u64,
}

impl Orchestrator {
    fn wait(&mut self, time: Duration) {
        self.runs_from = self.client.now().saturating_add(time.as_millis().try_into().unwrap_or(u64::MAX));
    }

    fn kill(&mut self, down: Duration) {
        let open: Vec<u32> = self.client.0.lock().open.keys().copied().collect();
        open.into_iter().for_each(|connection| self.client.close(connection));
        self.process = None;
        self.wait(down);
    }

    fn stop(&mut self) {
        self.kill(Duration::MAX);
        self.client.command(Command::Stop);
    }
}

impl Outside for Orchestrator {
    fn until(&mut self, tick: u64) -> Vec<Input> {
        self.client.0.lock().tick = tick;
        if self.runs_from <= tick {
            let process = self.process.get_or_insert_with(|| {
                self.client.0.lock().process += 1;
                (self.start)(self.client.clone())
            });
            if process.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_ready() {
                self.stop();
            }
        }
        std::mem::take(&mut self.client.0.lock().inputs)
    }

    fn send(&mut self, _: u64, output: Output) {
        match output {
            Output::Bytes { connection, bytes } => {
                let sockets = &mut *self.client.0.lock();
                sockets.inputs.push(Input::Taken { connection, length: bytes.len() as u32 });
                sockets.open.entry(connection).and_modify(|received| received.extend(bytes));
            }
            Output::Finished { connection } | Output::Reset { connection } => self.client.close(connection),
            Output::Taken { .. } | Output::Doors(_) | Output::Answered { .. } => {}
        }
    }

    fn signal(&mut self, signal: Signal) {
        match signal {
            Signal::Kill { down, .. } | Signal::Restart { down, .. } => self.kill(down),
            Signal::Pause { lasts, .. } | Signal::PauseProcess { lasts, .. } => self.wait(lasts),
            Signal::Stop => self.stop(),
            _ => {}
        }
    }
}

/// `tables` are those of a scenario file.
pub(super) fn session<F>(
    tables: &str,
    seed: u64,
    plan: &Plan,
    application: impl Fn(Client) -> F + Send + 'static,
) -> Judged
where
    F: Future<Output = ()> + Send + 'static,
{
    let mut scenario = Spec::parse_ground("test", &format!("title = 't'\nteaches = 't'\n{tables}")).unwrap();
    plan.complete(&mut scenario);
    let start = Box::new(move |client| Box::pin(application(client)) as BoxFuture<'static, ()>);
    let outside = Box::new(Orchestrator { client: Client::default(), start, process: None, runs_from: 0 });
    let brokers = (1..=scenario.cluster.brokers as u16).map(|id| ([127, 0, 0, 1], 9092 + id).into()).collect();
    let options = Options { without_trace: true, to_the_end: true, ..Options::default() };
    run_session(&scenario, seed, &options, Gate { brokers, outside, is_checked: true, epoch: Timestamp(EPOCH) }, plan)
}
