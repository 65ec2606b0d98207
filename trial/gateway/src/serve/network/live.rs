//! External input from real sockets, paced by real time.
//!
//! A thread releases each tick when it is due, with the input that has arrived by then.

use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::{Duration, Instant, SystemTime};

use model::Timestamp;
use parking_lot::Mutex;
use sim::Knock;

use super::connections::{Connections, Out, Processes, thread};
use super::port::Port;
use crate::serve::recording::{Header, Recorder, RecordingError, Sent};
use crate::serve::{Command, Input, Output, Outside, Signal, TICK, Terminator};

/// A world that is so late has lost the pace.
const LATE: Duration = Duration::from_millis(250);

/// Why a session cannot start.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    #[error("cannot listen at {address}: {error}")]
    Listen { address: SocketAddr, error: io::Error },
    #[error("cannot start a thread: {0}")]
    Thread(io::Error),
    #[error("cannot use a listening socket: {0}")]
    Door(io::Error),
    #[error(transparent)]
    Recording(#[from] RecordingError),
}

/// How far simulated time lags behind real time.
#[derive(Clone, Default)]
pub struct Pace(Arc<AtomicU64>);

impl Pace {
    pub fn behind(&self) -> Duration {
        Duration::from_millis(self.0.load(Ordering::Relaxed))
    }
}

/// The [`Outside`] of a live session: external clients, and commands.
pub struct Live {
    ticks: Sender<(u64, Vec<Knock>)>,
    /// How the doors answer in the next tick.
    knocks: Vec<Knock>,
    given: Receiver<Vec<Input>>,
    connections: Arc<Connections>,
    signals: Option<Sender<Signal>>,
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
    asking: Mutex<BTreeMap<u32, Sender<Result<String, String>>>>,
    next_question: AtomicU32,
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
        Live::open(doors, recorder)
    }

    pub(crate) fn open(doors: Vec<TcpListener>, recorder: Option<Recorder>) -> Result<(Live, Hand, Pace), ServeError> {
        let (inputs, come) = channel();
        let connections = Arc::new(Connections::new(inputs.clone()));
        let shared = Arc::new(Shared {
            record: Mutex::new(recorder.map_or(Record::Off, Record::On)),
            asking: Mutex::default(),
            next_question: AtomicU32::new(1),
        });
        let mut ports: Vec<Port> =
            doors.into_iter().map(Port::new).collect::<Result<_, _>>().map_err(ServeError::Door)?;
        let admitting = connections.clone();
        let update_ports = move |knocks: Vec<Knock>| {
            for ((number, port), knock) in (0..).zip(&mut ports).zip(knocks) {
                port.update(knock, |stream| admitting.admit(stream, number));
            }
        };
        let (ticks, asked) = channel();
        let (give, given) = channel();
        let pace = Pace::default();
        let own = pace.clone();
        thread("time")
            .spawn(move || keep_time(&asked, &come, &give, &own, update_ports))
            .map_err(ServeError::Thread)?;
        let hand = Hand { inputs, shared: shared.clone() };
        Ok((Live { ticks, knocks: Vec::new(), given, connections, signals: None, shared }, hand, pace))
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

/// Gives each tick when it is due, with what has come by then.
#[allow(clippy::disallowed_methods, reason = "a served world goes by the clock on the wall")]
fn keep_time(
    asked: &Receiver<(u64, Vec<Knock>)>,
    come: &Receiver<Input>,
    give: &Sender<Vec<Input>>,
    pace: &Pace,
    mut update_ports: impl FnMut(Vec<Knock>),
) {
    let mut first = None;
    for (tick, knocks) in asked {
        update_ports(knocks);
        let (began, first) = *first.get_or_insert_with(|| (Instant::now(), tick));
        let due = TICK * u32::try_from(tick - first).unwrap_or(u32::MAX);
        let elapsed = began.elapsed();
        if elapsed < due {
            std::thread::sleep(due - elapsed);
        }
        let behind = elapsed.saturating_sub(due);
        pace.0.store(u64::try_from(behind.as_millis()).unwrap_or(u64::MAX), Ordering::Relaxed);
        if give.send(come.try_iter().collect()).is_err() {
            return;
        }
    }
}

impl Outside for Live {
    fn until(&mut self, tick: u64) -> Vec<Input> {
        self.until_with(tick, Vec::new())
    }

    fn signal(&mut self, signal: Signal) {
        let _nobody_listens = self.signals.as_ref().map(|signals| signals.send(signal));
    }

    fn send(&mut self, tick: u64, output: Output) {
        // What a client knows is known after a crash, too.
        if Sent::of(&output).is_some_and(|sent| !self.shared.record(|recorder| recorder.sent(tick, sent))) {
            return;
        }
        match output {
            Output::Bytes { connection, bytes } => self.connections.send(connection, Out::Bytes(bytes)),
            Output::Finished { connection } => self.connections.send(connection, Out::Finished),
            Output::Taken { connection, length } => self.connections.taken(connection, length as usize),
            Output::Reset { connection } => self.connections.cut(connection),
            Output::Doors(knocks) => self.knocks = knocks,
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
        self.connections.terminator.get_or_init(|| terminator);
    }

    pub(crate) fn signals(&mut self) -> Receiver<Signal> {
        let (sender, signals) = channel();
        self.signals = Some(sender);
        signals
    }

    pub(crate) fn processes(&self) -> Processes {
        self.connections.processes.clone()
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
        if self.ticks.send((tick, std::mem::take(&mut self.knocks))).is_ok() {
            inputs.extend(self.given.recv().into_iter().flatten());
        }
        let goes_on = self.shared.record(|recorder| inputs.iter().try_for_each(|input| recorder.input(tick, input)));
        if goes_on { inputs } else { vec![Input::STOP] }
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

    /// Ends the run, and does not wait for that.
    pub fn stop(&self) {
        let _it_has_ended = self.inputs.send(Input::STOP);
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

impl Pace {
    /// A warning, if the simulation has fallen behind.
    pub fn complaint(&self) -> Option<String> {
        let behind = self.behind();
        (LATE < behind).then(|| format!("the simulation is {:.1} s behind real time", behind.as_secs_f64()))
    }
}
