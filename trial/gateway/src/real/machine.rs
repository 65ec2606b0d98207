//! The process and the disk of one node. A thread executes the orders, because the simulation must not block.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, OnceLock};
use std::thread::{Builder, JoinHandle};
use std::time::Duration;

use tokio::sync::oneshot;
use tracer::{Disk, Server};

use super::Failure;
use super::template::Launch;
use crate::application::shell::last_lines_where;

/// How often the thread looks whether its process has exited.
const POLL: Duration = Duration::from_millis(10);

pub(super) enum Order {
    /// The sender gets the status if the process exits by itself.
    Start(Box<Launch>, oneshot::Sender<ExitStatus>),
    Terminate,
    Pause,
    Resume,
    Kill,
    LosePower,
    /// The next start prepares the empty disk again.
    Wipe,
    SetFull(bool),
    Quit,
}

pub(super) struct Machine {
    pub(super) folder: PathBuf,
    /// Describes the first power loss that has missed the data of the node.
    pub(super) missed_power_loss: Arc<OnceLock<String>>,
    orders: Sender<Order>,
    thread: parking_lot::Mutex<Option<JoinHandle<()>>>,
}

struct Worker {
    name: String,
    log: PathBuf,
    data: PathBuf,
    disk: Arc<std::sync::Mutex<Disk>>,
    ports: BTreeMap<u16, u16>,
    is_prepared: bool,
    process: Option<(Server, oneshot::Sender<ExitStatus>)>,
    failure: Failure,
    missed: Arc<OnceLock<String>>,
}

impl Machine {
    /// `ports` says where its connections are redirected.
    pub(super) fn new(name: &str, folder: PathBuf, ports: BTreeMap<u16, u16>, failure: Failure) -> io::Result<Machine> {
        std::fs::create_dir_all(disk_in(&folder))?;
        let (disk, (orders, received)) = (Arc::new(Disk::new(folder.clone()).into()), channel());
        let (name, log, data) = (name.to_owned(), log_in(&folder), disk_in(&folder));
        let worker =
            Worker { name, log, data, disk, ports, is_prepared: false, process: None, failure, missed: Arc::default() };
        let missed_power_loss = worker.missed.clone();
        let thread = Builder::new().name("machine".into()).spawn(move || worker.run(&received))?;
        Ok(Machine { folder, missed_power_loss, orders, thread: Some(thread).into() })
    }

    pub(super) fn order(&self, order: Order) {
        let _it_has_quit = self.orders.send(order);
    }

    /// Waits until the processes are gone, after [`Order::Quit`].
    pub(super) fn join(&self) {
        let _it_has_ended = self.thread.lock().take().map(JoinHandle::join);
    }
}

/// The log directories are below it.
pub(super) fn disk_in(folder: &Path) -> PathBuf {
    folder.join("disk")
}

/// The output of all processes of the node.
pub(super) fn log_in(folder: &Path) -> PathBuf {
    folder.join("server.log")
}

/// It leaves out the frames of Java's stack traces, which would hide the message above them.
pub(super) fn end_of_output(log: &Path) -> String {
    last_lines_where(log, |line| !line.starts_with("\tat ") && !line.starts_with("\t... ")).join("\n")
}

impl Worker {
    fn run(mut self, orders: &Receiver<Order>) {
        loop {
            let result = match orders.recv_timeout(POLL) {
                Ok(Order::Quit) | Err(RecvTimeoutError::Disconnected) => return,
                Ok(order) => self.execute(order),
                Err(RecvTimeoutError::Timeout) => Ok(()),
            };
            if let Err(error) = result {
                self.failure.set(format!("{}: {error}", self.name));
            }
            if let Some(status) = self.process.as_ref().and_then(|(server, _)| server.status()) {
                let _the_node_has_crashed = self.process.take().map(|(_, exited)| exited.send(status));
            }
        }
    }

    fn execute(&mut self, order: Order) -> io::Result<()> {
        let server = self.process.iter().map(|(server, _)| server);
        match order {
            Order::Start(launch, exited) => self.process = Some((self.start(*launch)?, exited)),
            Order::Terminate => server.for_each(Server::terminate),
            Order::Pause => server.for_each(Server::pause),
            Order::Resume => server.for_each(Server::resume),
            Order::Kill | Order::Quit => self.process = None,
            Order::SetFull(is_full) => self.disk().set_full(is_full)?,
            Order::Wipe => {
                (self.process, self.is_prepared) = (None, false);
                std::fs::remove_dir_all(&self.data)?;
                std::fs::create_dir(&self.data)?;
                writeln!(self.open_log()?, "--- trial: the disk was replaced by an empty one")?;
            }
            Order::LosePower => {
                self.process = None;
                let discarded = self.disk().lose_power().map_err(|error| context("cannot lose power", &error))?;
                writeln!(self.open_log()?, "--- trial: the power loss discarded {discarded} bytes")?;
                if let Some(how) = self.disk().missed() {
                    let help = "keep the server's data in {log_dirs} or {folder}";
                    self.missed.get_or_init(|| format!("the power loss of {} {how}; {help}", self.name));
                }
            }
        }
        Ok(())
    }

    fn start(&mut self, launch: Launch) -> io::Result<Server> {
        let Launch { config_file, config, log_dirs, prepare, command } = launch;
        std::fs::write(&config_file, config.as_encoded_bytes())?;
        self.disk().exclude(&config_file)?;
        if !std::mem::replace(&mut self.is_prepared, true) {
            log_dirs.iter().try_for_each(std::fs::create_dir_all)?;
            prepare.map(|command| self.prepare(command)).transpose()?;
            self.disk().sync_all();
        }
        self.spawn(command)
    }

    fn prepare(&self, command: Command) -> io::Result<()> {
        let server = self.spawn(command)?;
        while self.failure.get().is_none() {
            match server.status() {
                Some(status) if status.success() => return Ok(()),
                Some(status) => {
                    let output = end_of_output(&self.log);
                    return Err(io::Error::other(format!("`prepare` ended with {status}:\n{output}")));
                }
                None => std::thread::sleep(POLL),
            }
        }
        Err(io::ErrorKind::Interrupted.into())
    }

    fn spawn(&self, mut command: Command) -> io::Result<Server> {
        let (mut log, program) = (self.open_log()?, command.get_program().display().to_string());
        writeln!(log, "--- trial: starting {program}")?;
        self.disk().exclude(&self.log)?;
        command.stdout(log.try_clone()?).stderr(log);
        let started = Server::start(command, self.disk.clone(), self.ports.clone());
        started.map_err(|error| context(&format!("cannot run {program}"), &error))
    }

    fn open_log(&self) -> io::Result<File> {
        File::options().create(true).append(true).open(&self.log)
    }

    fn disk(&self) -> std::sync::MutexGuard<'_, Disk> {
        self.disk.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }
}

fn context(what: &str, error: &io::Error) -> io::Error {
    io::Error::other(format!("{what}: {error}"))
}
