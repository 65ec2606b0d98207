//! A server in real time, and all that it starts. The tracer redirects its connections, and tells a [`Disk`] of its
//! writes and syncs. The kernel kills the processes if the tracer dies.
//!
//! ```text
//! calls      the system calls that stop at the tracer, and what each means for the disk
//! connect    redirects a connection
//! procfs     the descriptors and the mappings of a thread
//! disk       the files by their identity, and the power loss
//! content    which bytes of one file are durable
//! blocks     the bytes of a sparse file, in memory
//! ```

mod blocks;
mod calls;
mod connect;
mod content;
mod disk;
mod procfs;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::process::{Command, ExitStatus};
use std::sync::mpsc::sync_channel;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{Builder, JoinHandle};

use nix::errno::Errno;
use nix::libc::{self, c_int};
use nix::sys::ptrace;
use nix::unistd::Pid;

use self::calls::AtExit;
pub use self::disk::Disk;
use crate::start::{self, NewProgram};
use crate::sys::{self, Event, Resume};

/// Dropping it kills the processes, and waits until they are gone.
pub struct Server {
    processes: Arc<Mutex<Processes>>,
    tracer: Option<JoinHandle<()>>,
}

#[derive(Default)]
struct Processes {
    /// Those whose end has not been collected, so that no other process has their ids.
    threads: BTreeSet<Pid>,
    /// That of the first process, once all have ended.
    status: Option<ExitStatus>,
    is_killed: bool,
    is_terminated: bool,
}

impl Server {
    /// Starts `command`. When it connects to a loopback port that is a key of `ports`, it reaches the value instead.
    ///
    /// # Errors
    /// If the command cannot be run or traced, or a file of the disk cannot be read.
    pub fn start(mut command: Command, disk: Arc<Mutex<Disk>>, ports: BTreeMap<u16, u16>) -> io::Result<Server> {
        lock(&disk).add_files_in_directory()?;
        let processes = Arc::new(Mutex::new(Processes::default()));
        let (shared, (started, result)) = (processes.clone(), sync_channel(1));
        // Only the thread that has attached to a process can trace it.
        let tracer = Builder::new().name("tracer".into()).spawn(move || {
            let first = match start::spawn(&mut command) {
                Ok(first) => first,
                Err(error) => return drop(started.send(Err(error))),
            };
            lock(&shared).threads.insert(first);
            let _the_caller_waits = started.send(attach(first));
            trace(first, &shared, &disk, &ports);
        })?;
        let server = Server { processes, tracer: Some(tracer) };
        result.recv().map_err(io::Error::other)?.map(|()| server)
    }

    /// That of the command. What it has left running is killed first, or awaited after [`Server::terminate`].
    pub fn status(&self) -> Option<ExitStatus> {
        lock(&self.processes).status
    }

    pub fn pause(&self) {
        lock(&self.processes).signal(libc::SIGSTOP);
    }

    pub fn resume(&self) {
        lock(&self.processes).signal(libc::SIGCONT);
    }

    /// Asks for a clean shutdown, with SIGTERM.
    pub fn terminate(&self) {
        let processes = &mut *lock(&self.processes);
        processes.is_terminated = true;
        processes.signal(libc::SIGTERM);
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        lock(&self.processes).kill();
        let _it_has_ended = self.tracer.take().map(JoinHandle::join);
    }
}

impl Processes {
    /// Once to each process: a second SIGTERM would end some servers at once.
    fn signal(&self, signal: c_int) {
        for process in self.threads.iter().filter(|thread| sys::is_process(**thread)) {
            let _it_has_ended = sys::send_signal(*process, signal);
        }
    }

    fn kill(&mut self) {
        self.is_killed = true;
        self.signal(libc::SIGKILL);
    }
}

fn attach(process: Pid) -> io::Result<()> {
    let filter = calls::filter().map_err(io::Error::other)?;
    let attached = start::seize(process).and_then(|()| {
        let mut program = NewProgram::after_exec(process)?;
        program.install_filter(&filter)?;
        program.resume()
    });
    attached
        .map_err(|error| io::Error::other(format!("it cannot be traced with ptrace and seccomp ({})", error.desc())))
}

/// Returns when no process is left.
fn trace(first: Pid, processes: &Mutex<Processes>, disk: &Mutex<Disk>, ports: &BTreeMap<u16, u16>) {
    let (mut in_calls, mut status) = (BTreeMap::<Pid, AtExit>::new(), None);
    loop {
        let (thread, event) = match sys::wait(None, libc::WEXITED | libc::WSTOPPED) {
            Ok(Some(next)) => next,
            Ok(None) | Err(Errno::EINTR) => continue,
            Err(_) => break,
        };
        let mut how = Resume::Continue(0);
        // An exec also ends the thread whose id it takes.
        if let Event::Ended(_) | Event::Ptrace(libc::PTRACE_EVENT_EXEC, _) = event
            && let Some(at_exit) = in_calls.remove(&thread)
        {
            at_exit.abandon(&mut lock(disk));
        }
        match event {
            Event::Ended(ended) => {
                let processes = &mut *lock(processes);
                processes.threads.remove(&thread);
                if thread == first {
                    status = Some(ended);
                    // A start script dies of the signal at once, while its server shuts down.
                    if !processes.is_terminated {
                        processes.kill();
                    }
                }
                continue;
            }
            Event::Ptrace(libc::PTRACE_EVENT_SECCOMP, _) => {
                if let Some(at_exit) = calls::enter(thread, &mut lock(disk), ports) {
                    in_calls.insert(thread, at_exit);
                    how = Resume::ToSyscall;
                }
            }
            Event::Syscall => {
                if let Some(at_exit) = in_calls.remove(&thread) {
                    at_exit.finish(thread, &mut lock(disk));
                }
            }
            // Each new thread or process begins with this stop.
            Event::Ptrace(libc::PTRACE_EVENT_STOP, signal) => {
                let processes = &mut *lock(processes);
                if processes.threads.insert(thread) && processes.is_killed {
                    processes.kill();
                }
                if signal != libc::SIGTRAP {
                    how = Resume::Listen;
                }
            }
            // A thread that calls exec takes the id of its process, and no end is reported for its own.
            Event::Ptrace(libc::PTRACE_EVENT_EXEC, _) => {
                let former = ptrace::getevent(thread).map(|id| Pid::from_raw(id as i32));
                lock(processes).threads.retain(|known| *known == thread || Ok(*known) != former);
            }
            Event::Signal(signal) => how = Resume::Continue(signal),
            Event::Ptrace(..) => {}
        }
        let _it_was_killed = sys::resume(thread, how);
    }
    *lock(processes) = Processes { status, ..Processes::default() };
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
