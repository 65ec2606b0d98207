//! The simulation's side of a session with real sockets. It records the input, and takes turns with the `frontend`.

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, OnceLock};
use std::thread::Builder;
use std::time::{Duration, SystemTime};

use model::Timestamp;
use model::sorted::SortedMap;
use parking_lot::Mutex;
use sim::Knock;

use super::frontend::{Frontend, Pace, Reply, Turn};
use super::sockets::{Processes, Sockets};
use crate::serve::edges::{Dial, Notice};
use crate::serve::recording::{Header, Recorder, RecordingError, Sent};
use crate::serve::{Command, Input, Order, Output, Outside, Signal, Terminator};

/// Why a session cannot start.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// The address could not be bound.
    #[error("cannot listen at {address}: {error}")]
    Listen { address: SocketAddr, error: io::Error },
    /// A thread could not be started.
    #[error("cannot start a thread: {0}")]
    Thread(io::Error),
    /// A listening socket could not be used.
    #[error("cannot use a listening socket: {0}")]
    Door(io::Error),
    /// The recording could not be used.
    #[error(transparent)]
    Recording(#[from] RecordingError),
}

/// The [`Outside`] of a live session: external clients, and commands.
pub struct Live {
    turns: Sender<Turn>,
    replies: Receiver<Reply>,
    commands: Receiver<Input>,
    /// The cluster's date at tick zero.
    began: Timestamp,
    tick: u64,
    /// The tick of the next turn.
    next_tick: u64,
    /// For that turn.
    outputs: Vec<Output>,
    dials: Vec<Dial>,
    /// How the ports were last told to respond.
    knocks: Vec<Knock>,
    terminator: Arc<OnceLock<Arc<Terminator>>>,
    processes: Processes,
    signals: Option<Sender<Signal>>,
    orders: Option<Sender<Order>>,
    shared: Arc<Shared>,
}

/// Sends commands to the simulation, from any thread.
#[derive(Clone)]
pub struct Hand {
    inputs: Sender<Input>,
    shared: Arc<Shared>,
}

struct Shared {
    record: Mutex<Record>,
    /// Who waits for an answer.
    asking: Mutex<SortedMap<u32, Sender<Result<String, String>>>>,
    next_question: AtomicU32,
    has_sent_stop: AtomicBool,
}

enum Record {
    Off,
    On(Recorder),
    /// A cluster that is kept would forget whatever it told from here on: it tells nothing more, and ends.
    Failed(RecordingError),
}

/// Binds all of these addresses.
///
/// # Errors
/// If one of them is in use.
pub fn listen(addresses: &[SocketAddr]) -> Result<Vec<TcpListener>, ServeError> {
    let listen = |address: &SocketAddr| {
        TcpListener::bind(address).map_err(|error| ServeError::Listen { address: *address, error })
    };
    addresses.iter().map(listen).collect()
}

impl Live {
    /// Accepts clients on these listeners; the first one leads to any broker. Records the session if `record` names a
    /// directory.
    ///
    /// # Errors
    /// If a thread cannot be started, or the recording cannot be written.
    pub fn begin(doors: Vec<TcpListener>, record: Option<(&Path, &Header)>) -> Result<(Live, Hand, Pace), ServeError> {
        let recorder = record.map(|(folder, header)| Recorder::begin(folder, header)).transpose()?;
        Live::open(doors, 0, recorder)
    }

    /// The same for a session whose plan may have a registry.
    ///
    /// # Errors
    /// As [`Live::begin`].
    #[doc(hidden)]
    pub fn serve(
        doors: Vec<TcpListener>,
        header: &Header,
        record: Option<&Path>,
    ) -> Result<(Live, Hand, Pace), ServeError> {
        let recorder = record.map(|folder| Recorder::begin(folder, header)).transpose()?;
        Live::open(doors, header.plan.edge_ports(), recorder)
    }

    pub(crate) fn open(
        doors: Vec<TcpListener>,
        edge_ports: usize,
        recorder: Option<Recorder>,
    ) -> Result<(Live, Hand, Pace), ServeError> {
        let (live, hand, mut frontend) = Live::with_frontend(doors, recorder)?;
        frontend.sockets.edge_ports = edge_ports;
        let pace = live.run_in_real_time(frontend)?;
        Ok((live, hand, pace))
    }

    /// The session goes on only while the caller runs the frontend, or once it has dropped that.
    pub(crate) fn with_frontend(
        doors: Vec<TcpListener>,
        recorder: Option<Recorder>,
    ) -> Result<(Live, Hand, Frontend), ServeError> {
        let shared = Arc::new(Shared {
            record: Mutex::new(recorder.map_or(Record::Off, Record::On)),
            asking: Mutex::default(),
            next_question: AtomicU32::new(1),
            has_sent_stop: AtomicBool::new(false),
        });
        let ((inputs, commands), (turns, of_turns), (to_replies, replies)) = (channel(), channel(), channel());
        let hand = Hand { inputs, shared: shared.clone() };
        let (tick, next_tick, outputs, dials, knocks, terminator, processes, signals, orders) = Default::default();
        let began = Timestamp(0);
        let live = Live {
            turns,
            replies,
            commands,
            began,
            tick,
            next_tick,
            outputs,
            dials,
            knocks,
            terminator,
            processes,
            signals,
            orders,
            shared,
        };
        let sockets = Sockets::new(doors, live.terminator.clone()).map_err(ServeError::Door)?;
        Ok((live, hand, Frontend { sockets, turns: of_turns, replies: to_replies }))
    }

    /// Runs the frontend in a thread, until this is dropped.
    pub(crate) fn run_in_real_time(&self, mut frontend: Frontend) -> Result<Pace, ServeError> {
        let (pace, processes) = (Pace::default(), self.processes());
        let own = pace.clone();
        let run = move || frontend.run_in_real_time(frontend.first_turn()?, (&own, &processes), || false);
        Builder::new().name("frontend".into()).spawn(run).map_err(ServeError::Thread)?;
        Ok(pace)
    }
}

/// The time, as real clients know it.
#[allow(clippy::disallowed_methods, reason = "real clients go by the real time")]
pub fn now() -> Timestamp {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    Timestamp(i64::try_from(since.as_millis()).unwrap_or(0))
}

impl Shared {
    /// Writes something down, if that is wanted. False if the world may not go on.
    fn record(&self, write: impl FnOnce(&mut Recorder) -> Result<(), RecordingError>) -> bool {
        let record = &mut *self.record.lock();
        if let Record::On(recorder) = record
            && let Err(error) = write(recorder).and_then(|()| recorder.flush())
        {
            if recorder.is_kept {
                *record = Record::Failed(error);
            } else {
                eprintln!("recording stopped; the cluster keeps running: {error}");
                *record = Record::Off;
            }
        }
        !matches!(record, Record::Failed(_))
    }
}

impl Outside for Live {
    fn until(&mut self, tick: u64) -> Vec<Input> {
        self.until_with(tick, Vec::new())
    }

    fn begin(&mut self, now: Timestamp) {
        self.began = now;
    }

    fn signal(&mut self, signal: Signal) {
        self.next_tick = 0;
        let _nobody_listens = self.signals.as_ref().map(|signals| signals.send(signal));
    }

    fn order(&mut self, order: Order) {
        self.next_tick = 0;
        match order {
            Order::Dial(dial) => self.dials.push(dial),
            order => _ = self.orders.as_ref().map(|orders| orders.send(order)),
        }
    }

    fn send(&mut self, tick: u64, output: Output) {
        // What a client knows is known after a crash, too.
        if Sent::of(&output).is_some_and(|sent| !self.shared.record(|recorder| recorder.sent(tick, sent))) {
            return;
        }
        match output {
            Output::Doors(knocks) if knocks == self.knocks => {}
            // This alone needs no turn: while a connection waits for it, each tick has one.
            Output::Taken { .. } => self.outputs.push(output),
            Output::Doors(_) | Output::Bytes { .. } | Output::Finished { .. } | Output::Reset { .. } => {
                if let Output::Doors(knocks) = &output {
                    self.knocks.clone_from(knocks);
                }
                self.outputs.push(output);
                self.next_tick = 0;
            }
            Output::Answered { number, answer } => {
                if let Some(asking) = self.shared.asking.lock().remove(&number) {
                    let _gone = asking.send(answer);
                }
            }
        }
    }
}

impl Live {
    /// Clients must authenticate from now on. The session's plan must have the same users.
    pub fn secure(&self, terminator: Terminator) {
        self.secure_with(Arc::new(terminator));
    }

    pub(crate) fn secure_with(&self, terminator: Arc<Terminator>) {
        self.terminator.get_or_init(|| terminator);
    }

    pub(crate) fn signals(&mut self) -> Receiver<Signal> {
        let (sender, signals) = channel();
        self.signals = Some(sender);
        signals
    }

    /// All but the dials, which the frontend gets.
    pub(crate) fn orders(&mut self) -> Receiver<Order> {
        let (sender, orders) = channel();
        self.orders = Some(sender);
        orders
    }

    pub(crate) fn processes(&self) -> Processes {
        self.processes.clone()
    }

    /// The cluster cannot be saved: nothing more is sent, the run ends, and [`Hand::end`] returns the error.
    pub(crate) fn fail(&self, error: RecordingError) {
        *self.shared.record.lock() = Record::Failed(error);
    }

    pub(crate) fn end_recording(&self) {
        *self.shared.record.lock() = Record::Off;
    }

    /// What has come by this tick, behind `inputs`, which come from nobody outside.
    pub(crate) fn until_with(&mut self, tick: u64, mut inputs: Vec<Input>) -> Vec<Input> {
        self.tick = tick;
        if self.next_tick <= tick {
            inputs.extend(self.take_turn());
        }
        inputs.extend(self.commands.try_iter());
        let goes_on = self.shared.record(|recorder| inputs.iter().try_for_each(|input| recorder.input(tick, input)));
        if goes_on { inputs } else { vec![Input::STOP] }
    }

    fn take_turn(&mut self) -> Vec<Input> {
        let (outputs, dials) = (std::mem::take(&mut self.outputs), std::mem::take(&mut self.dials));
        let turn = Turn { tick: self.tick, began: self.began, outputs, dials };
        let reply = self.turns.send(turn).ok().and_then(|()| self.replies.recv().ok());
        self.next_tick = reply.as_ref().map_or(u64::MAX, |reply| reply.next_tick);
        reply.map(|reply| reply.inputs).unwrap_or_default()
    }
}

impl Drop for Live {
    /// The clients get the last responses.
    fn drop(&mut self) {
        if !self.outputs.is_empty() {
            self.take_turn();
        }
    }
}

impl Hand {
    /// Sends a command and waits for the response.
    ///
    /// # Errors
    /// If the command is invalid, or the run has ended.
    pub fn ask(&self, command: Command) -> Result<String, String> {
        let number = self.shared.next_question.fetch_add(1, Ordering::Relaxed);
        let (sender, answer) = channel();
        self.shared.asking.lock().insert(number, sender);
        let over = || "no response from the simulation; the run may have ended".to_owned();
        self.inputs.send(Input::Asked { number, command }).map_err(|_| over())?;
        answer.recv_timeout(Duration::from_secs(10)).unwrap_or_else(|_| Err(over()))
    }

    pub(crate) fn tell(&self, notice: Notice) {
        let _it_has_ended = self.inputs.send(notice.into());
    }

    /// Ends the run, and does not wait for that.
    pub fn stop(&self) {
        // A second stop would be recorded at a tick that depends on the machine, and two runs of a seed would differ.
        if !self.shared.has_sent_stop.swap(true, Ordering::Relaxed) {
            let _it_has_ended = self.inputs.send(Input::STOP);
        }
    }

    /// The run is over, with this digest: nothing more is written down.
    ///
    /// # Errors
    /// If it is of a cluster that is kept, and ended because it could not be written down.
    pub fn end(&self, digest: &str) -> Result<(), RecordingError> {
        self.shared.record(|recorder| recorder.end(digest));
        match std::mem::replace(&mut *self.shared.record.lock(), Record::Off) {
            Record::Failed(error) => Err(error),
            Record::Off | Record::On(_) => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_stop_reaches_the_simulation() {
        let (mut live, hand, frontend) = Live::with_frontend(Vec::new(), None).unwrap();
        drop(frontend);
        hand.stop();
        assert_eq!(live.until(0), [Input::STOP]);
        hand.clone().stop();
        assert_eq!(live.until(1), []);
    }
}
