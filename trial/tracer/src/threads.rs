//! The traced threads: what each of them waits for, what to do when one stops, and whether one can run.

use std::collections::BTreeMap;
use std::fs::File;
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::process::ExitStatus;
use std::time::Duration;

use nix::errno::Errno;
use nix::libc;
use nix::sys::ptrace;
use nix::time::ClockId;
use nix::unistd::Pid;
use rand_core::Rng;

use crate::page::Base;
use crate::start::NewProgram;
use crate::sys::{self, Event, Resume};
use crate::syscalls::{Entered, Syscalls, Wait};
use crate::tracee::Registers;

/// A thread's file in `/proc` stays open only while the descriptors are this low. A login shell allows 1,024.
const DESCRIPTOR_MAX: i32 = 512;

pub(crate) struct Threads {
    pub(crate) syscalls: Syscalls,
    threads: BTreeMap<Pid, Thread>,
    processes: BTreeMap<Pid, Process>,
    /// The processes that were spawned, and how each has ended.
    pub(crate) spawned: BTreeMap<Pid, Option<ExitStatus>>,
    births: u64,
    /// The thread that is the likeliest to be running.
    latest: Option<Pid>,
    /// The CPU time that all processes have been seen to use.
    cpu_time: Duration,
}

struct Thread {
    process: Pid,
    /// Orders threads in the same way in each run, which their ids do not once those wrap around.
    birth: u64,
    stat: Option<File>,
    state: State,
    interrupted: Option<Box<Wait>>,
}

#[derive(Default)]
enum State {
    /// It runs, or waits without a timeout.
    #[default]
    Free,
    /// It is kept stopped at a system call until there is credit again.
    Held(Box<Registers>),
    Waiting(Box<Wait>),
    /// Its deadline has come, and it is being interrupted.
    TimingOut(Box<Wait>),
    Receiving(u64),
    /// It waits until its child calls exec. Linux shows that like a wait for a disk.
    InVfork,
    /// Its last call was a wait for a child. Linux shows it as asleep while it collects one.
    Reaping,
}

struct Process {
    clock: Option<ClockId>,
    cpu_time: Duration,
}

impl Threads {
    pub(crate) fn new(syscalls: Syscalls) -> Threads {
        let (threads, processes, spawned, cpu_time) = Default::default();
        Threads { syscalls, threads, processes, spawned, births: 0, latest: None, cpu_time }
    }

    /// A new thread is reported by its parent and by its own first stop, in either order.
    pub(crate) fn add(&mut self, id: Pid) {
        if self.threads.contains_key(&id) {
            return;
        }
        let status = std::fs::read(format!("/proc/{id}/status")).unwrap_or_default();
        let status = String::from_utf8_lossy(&status);
        let field = |name: &str| status.lines().find_map(|line| line.strip_prefix(name)?.trim().parse::<i32>().ok());
        // Otherwise it has ended, and its end has been collected.
        let Some(process) = field("Tgid:").filter(|_| field("TracerPid:") != Some(0)).map(Pid::from_raw) else {
            return;
        };
        let stat = open_stat(id).filter(|file| file.as_raw_fd() < DESCRIPTOR_MAX);
        self.births += 1;
        self.threads.insert(id, Thread { process, birth: self.births, stat, state: State::Free, interrupted: None });
        let new = || Process { clock: ClockId::pid_cpu_clock_id(process).ok(), cpu_time: Duration::ZERO };
        self.processes.entry(process).or_insert_with(new);
    }

    pub(crate) fn processes(&self) -> impl Iterator<Item = Pid> {
        self.processes.keys().copied()
    }

    pub(crate) fn handle(&mut self, id: Pid, event: Event) {
        if let Event::Ended(status) = event {
            self.threads.remove(&id);
            self.processes.remove(&id);
            self.spawned.entry(id).and_modify(|ended| *ended = ended.or(Some(status)));
            return;
        }
        self.add(id);
        self.latest = Some(id);
        let result = self.stopped(id, event);
        self.check(id, result);
    }

    /// Notes a failure to control a thread, unless that has been killed meanwhile.
    pub(crate) fn check(&mut self, id: Pid, result: nix::Result<()>) {
        match result {
            Ok(()) | Err(Errno::ESRCH) => {}
            Err(Errno::ENOEXEC) => self.syscalls.refuse(id, "is not a 64-bit program"),
            Err(error) => self.syscalls.refuse(id, &format!("cannot be traced ({})", error.desc())),
        }
    }

    fn stopped(&mut self, id: Pid, event: Event) -> nix::Result<()> {
        let thread = self.threads.get_mut(&id).ok_or(Errno::ESRCH)?;
        match event {
            Event::Ptrace(libc::PTRACE_EVENT_SECCOMP, _) => {
                let registers = Registers::of(id)?;
                if self.syscalls.has_credit_for(&registers) {
                    return self.enter(id, registers);
                }
                thread.state = State::Held(Box::new(registers));
                return Ok(());
            }
            Event::Syscall => match std::mem::take(&mut thread.state) {
                State::Waiting(wait) | State::TimingOut(wait) => {
                    thread.interrupted = wait.end(id, &self.syscalls.page)?
                }
                State::Receiving(socket) => self.syscalls.leave_receive(id, socket)?,
                State::Free | State::Held(_) | State::InVfork | State::Reaping => {}
            },
            Event::Ptrace(libc::PTRACE_EVENT_EXEC, _) => return self.exec(id),
            Event::Ptrace(
                event @ (libc::PTRACE_EVENT_CLONE | libc::PTRACE_EVENT_FORK | libc::PTRACE_EVENT_VFORK),
                _,
            ) => {
                thread.state = if event == libc::PTRACE_EVENT_VFORK { State::InVfork } else { State::Free };
                self.add(Pid::from_raw(ptrace::getevent(id)? as i32));
            }
            Event::Ptrace(libc::PTRACE_EVENT_VFORK_DONE, _) => thread.state = State::Free,
            // With SIGTRAP it is a new thread, the end of a pause, or an interruption that came too late.
            Event::Ptrace(libc::PTRACE_EVENT_STOP, signal) if signal != libc::SIGTRAP => {
                return sys::resume(id, Resume::Listen);
            }
            Event::Signal(signal) => return sys::resume(id, Resume::Continue(signal)),
            Event::Ptrace(..) | Event::Ended(_) => {}
        }
        sys::resume(id, Resume::Continue(0))
    }

    fn enter(&mut self, id: Pid, registers: Registers) -> nix::Result<()> {
        let thread = self.threads.get_mut(&id).ok_or(Errno::ESRCH)?;
        let (state, how) = match self.syscalls.enter((thread.process, id), registers, thread.interrupted.take())? {
            Entered::Done => (State::Free, Resume::Continue(0)),
            Entered::Waits(wait) => (State::Waiting(wait), Resume::ToSyscall),
            Entered::Receives(socket) => (State::Receiving(socket), Resume::ToSyscall),
            Entered::Reaps => (State::Reaping, Resume::Continue(0)),
        };
        thread.state = state;
        sys::resume(id, how)
    }

    /// The thread that called exec now has the id of its process, and the other threads are gone.
    fn exec(&mut self, id: Pid) -> nix::Result<()> {
        self.threads.retain(|_, thread| thread.process != id);
        self.add(id);
        self.run(NewProgram::inside_exec(id)?)
    }

    pub(crate) fn run(&mut self, program: NewProgram) -> nix::Result<()> {
        let mut random = [0; 16];
        self.syscalls.random.fill_bytes(&mut random);
        program.run(&self.syscalls.page, random)
    }

    /// The thread whose timeout comes first, and in how many nanoseconds. `skips` leaves out a clock that stands still.
    pub(crate) fn next_timeout(&self, skips: Option<Base>) -> Option<(Pid, i64)> {
        let each = self.threads.iter().filter_map(|(id, thread)| match &thread.state {
            State::Waiting(wait) if Some(wait.base()) != skips => {
                Some((wait.due_in(&self.syscalls.page), thread.birth, *id))
            }
            _ => None,
        });
        each.min().map(|(due_in, _, id)| (id, due_in))
    }

    pub(crate) fn time_out(&mut self, id: Pid) {
        if let Some(thread) = self.threads.get_mut(&id)
            && let State::Waiting(wait) = std::mem::take(&mut thread.state)
        {
            (thread.state, self.latest) = (State::TimingOut(wait), Some(id));
            self.check(id, ptrace::interrupt(id));
        }
    }

    /// Those that wait for credit, the oldest first.
    pub(crate) fn held(&self) -> Vec<Pid> {
        let held = self.threads.iter().filter(|(_, thread)| matches!(thread.state, State::Held(_)));
        held.map(|(id, thread)| (thread.birth, *id)).collect::<BTreeMap<_, _>>().into_values().collect()
    }

    pub(crate) fn release(&mut self, id: Pid) {
        if let Some(thread) = self.threads.get_mut(&id).filter(|thread| matches!(thread.state, State::Held(_)))
            && let State::Held(registers) = std::mem::take(&mut thread.state)
        {
            self.latest = Some(id);
            let result = self.enter(id, *registers);
            self.check(id, result);
        }
    }

    /// True if no thread can run. Threads that are stopped for the tracer count as waiting.
    ///
    /// The threads are looked at one by one, so one could wake another and go to sleep unseen. The kernel accounts a
    /// thread's CPU time when it goes to sleep, which shows that.
    pub(crate) fn are_all_waiting(&mut self) -> bool {
        if self.latest.is_some_and(|id| self.threads.get(&id).is_some_and(|thread| thread.can_run(id))) {
            return false;
        }
        let before = self.cpu_time();
        self.latest = self.threads.iter().find(|(id, thread)| thread.can_run(**id)).map(|(id, _)| *id);
        self.latest.is_none() && before == self.cpu_time()
    }

    pub(crate) fn cpu_time(&mut self) -> Duration {
        for process in self.processes.values_mut() {
            let now = process.clock.and_then(|clock| clock.now().ok()).map_or(process.cpu_time, Duration::from);
            self.cpu_time += now.saturating_sub(std::mem::replace(&mut process.cpu_time, now));
        }
        self.cpu_time
    }
}

impl Thread {
    /// It is running or ready, or waits for a disk. See proc_pid_stat(5).
    fn can_run(&self, id: Pid) -> bool {
        match state(&self.stat, id) {
            Some(b'R') => true,
            Some(b'D') => !matches!(self.state, State::InVfork),
            // Reading this file waits until the thread has left its run queue.
            Some(b'S') if matches!(self.state, State::Reaping) => {
                std::fs::read(format!("/proc/{id}/syscall")).is_ok_and(|call| call.starts_with(b"running"))
            }
            _ => false,
        }
    }
}

fn state(stat: &Option<File>, id: Pid) -> Option<u8> {
    // Enough for the id, the name in parentheses, and the state.
    let mut start = [0; 40];
    let length = match stat {
        Some(file) => file.read_at(&mut start, 0),
        None => open_stat(id)?.read_at(&mut start, 0),
    };
    let start = &start[..length.ok()?];
    start.get(start.iter().rposition(|byte| *byte == b')')? + 2).copied()
}

/// The file of the process would add up the times of all its threads.
fn open_stat(id: Pid) -> Option<File> {
    File::open(format!("/proc/{id}/task/{id}/stat")).ok()
}
