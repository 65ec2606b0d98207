//! The timers of alarm(2), setitimer(2), timer_create(2) and timerfd_create(2), on the simulated clock.
//!
//! The kernel never arms them. A timerfd is a pipe, into which the tracer writes the number of expirations.

use std::fs::File;
use std::io::{Read, Write};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};

use nix::libc::{self, c_int};
use nix::unistd::Pid;
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use super::call::{Action, Call, TIMESPEC, TIMEVAL, error};
use super::descriptors::{Descriptors, Target};
use super::proc::Status;
use super::waits::Deadline;
use crate::page::{Base, Page, SECOND};
use crate::{sys, tracee};

/// In the order of their creation, which is the same in each run.
#[derive(Default)]
pub(super) struct Timers(Vec<Timer>);

struct Timer {
    name: Name,
    base: Base,
    deadline: Option<Deadline>,
    interval: i64,
    notice: Notice,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Name {
    /// The one timer that `alarm` and `ITIMER_REAL` share.
    Alarm(Pid),
    Posix(Pid, i32),
    /// By the inode of its pipe.
    File(u64),
}

enum Notice {
    None,
    Signal { signal: c_int, thread: Option<Pid>, value: i64, overruns: i64 },
    Pipe(File),
}

impl Timers {
    /// None for a call that is not about a simulated timer.
    pub(super) fn enter(
        &mut self,
        call: &Call,
        page: &Page,
        descriptors: &mut Descriptors,
    ) -> nix::Result<Option<Action>> {
        let [first, second, third, fourth, ..] = call.arguments();
        let name = match call.number() {
            libc::SYS_timerfd_create => return self.create_file(call),
            libc::SYS_alarm => Name::Alarm(call.process),
            libc::SYS_setitimer | libc::SYS_getitimer if call.int(0) == libc::ITIMER_REAL => Name::Alarm(call.process),
            libc::SYS_timer_settime | libc::SYS_timer_gettime | libc::SYS_timer_getoverrun | libc::SYS_timer_delete => {
                Name::Posix(call.process, call.int(0))
            }
            libc::SYS_timerfd_settime | libc::SYS_timerfd_gettime => {
                let Target::Pipe(inode) = descriptors.target(call.descriptor(call.int(0))) else { return Ok(None) };
                Name::File(inode)
            }
            _ => return Ok(None),
        };
        if matches!(name, Name::Alarm(_)) && self.0.iter().all(|timer| timer.name != name) {
            let notice = Notice::Signal { signal: libc::SIGALRM, thread: None, value: 0, overruns: 0 };
            self.add(name, Base::Monotonic, notice);
        }
        let Some(timer) = self.0.iter_mut().find(|timer| timer.name == name) else { return Ok(None) };
        let result = match call.number() {
            libc::SYS_alarm => {
                let left = timer.deadline.map_or(0, |deadline| ((deadline.left(page) + SECOND / 2) / SECOND).max(1));
                timer.arm([0, i64::from(first as u32) * SECOND], 0, page);
                left
            }
            libc::SYS_setitimer => timer.set(call, (0, second, third), TIMEVAL, page)?,
            libc::SYS_timer_settime | libc::SYS_timerfd_settime => {
                timer.set(call, (call.int(1), third, fourth), TIMESPEC, page)?
            }
            libc::SYS_getitimer => timer.get(call, second, TIMEVAL, page)?,
            libc::SYS_timer_gettime | libc::SYS_timerfd_gettime => timer.get(call, second, TIMESPEC, page)?,
            libc::SYS_timer_getoverrun => match timer.notice {
                Notice::Signal { overruns, .. } => overruns.min(i32::MAX.into()),
                Notice::None | Notice::Pipe(_) => 0,
            },
            _ => {
                self.0.retain(|timer| timer.name != name);
                return Ok(None);
            }
        };
        Ok(Some(Action::Return(result)))
    }

    fn add(&mut self, name: Name, base: Base, notice: Notice) {
        self.0.push(Timer { name, base, deadline: None, interval: 0, notice });
    }

    fn create_file(&mut self, call: &Call) -> nix::Result<Option<Action>> {
        let has_valid_flags = call.int(1) & !(libc::TFD_CLOEXEC | libc::TFD_NONBLOCK) == 0;
        let Some(base) = Base::of(call.int(0)).filter(|_| has_valid_flags) else { return Ok(None) };
        self.0.retain(|timer| !timer.is_closed());
        let pipe = std::io::pipe().map(|(_, writer)| File::from(OwnedFd::from(writer)));
        let Ok((inode, pipe)) = pipe.and_then(|pipe| Ok((pipe.metadata()?.ino(), pipe))) else {
            return Ok(Some(Action::Return(error(libc::ENFILE))));
        };
        let path = call.pass(format!("{}\0", path_of(&pipe)).as_bytes())?;
        self.add(Name::File(inode), base, Notice::Pipe(pipe));
        // The flags have the values of those of open(2).
        Ok(Some(Action::Replace(libc::SYS_open, [path, call.arguments()[1], 0, 0, 0, 0])))
    }

    /// The kernel has checked the arguments of timer_create(2), and has chosen an id.
    pub(super) fn created(&mut self, call: &Call) -> nix::Result<()> {
        let [_, event, id, ..] = call.arguments();
        let (Some(base), id) = (Base::of(call.int(0)), call.read_int(id)?) else { return Ok(()) };
        let [value, signal_and_kind, thread] =
            if event == 0 { [id.into(), libc::SIGALRM.into(), 0] } else { tracee::read_words(call.thread, event)? };
        let (signal, kind) = (signal_and_kind as i32, (signal_and_kind >> 32) as i32);
        let thread = (kind == libc::SIGEV_THREAD_ID).then(|| Pid::from_raw(thread as i32));
        let notice =
            if kind == libc::SIGEV_NONE { Notice::None } else { Notice::Signal { signal, thread, value, overruns: 0 } };
        self.add(Name::Posix(call.process, id), base, notice);
        Ok(())
    }

    /// Only the alarm survives an exec.
    pub(super) fn executed(&mut self, process: Pid) {
        self.0.retain(|timer| !matches!(timer.name, Name::Posix(owner, _) if owner == process));
    }

    pub(super) fn ended(&mut self, process: Pid) {
        self.executed(process);
        self.0.retain(|timer| timer.name != Name::Alarm(process));
    }

    /// Those that are armed, by index.
    pub(super) fn deadlines(&self) -> impl Iterator<Item = (usize, Deadline)> {
        self.0.iter().enumerate().filter_map(|(index, timer)| Some((index, timer.deadline?)))
    }

    pub(super) fn fire(&mut self, index: usize, page: &Page) {
        if self.0[index].is_closed() { drop(self.0.remove(index)) } else { self.0[index].fire(page) }
    }
}

impl Timer {
    fn get(&self, call: &Call, address: u64, unit: i64, page: &Page) -> nix::Result<i64> {
        call.write_time(address, unit, self.interval)?;
        call.write_time(address + 16, unit, self.deadline.map_or(0, |deadline| deadline.left(page).max(unit)))?;
        Ok(0)
    }

    fn set(&mut self, call: &Call, (flags, new, old): (i32, u64, u64), unit: i64, page: &Page) -> nix::Result<i64> {
        let is_disarmed = new == 0 && call.number() == libc::SYS_setitimer;
        let read = |position| if is_disarmed { Ok(Some(0)) } else { call.read_time(new + position, unit) };
        let (Some(interval), Some(value)) = (read(0)?, read(16)?) else { return Ok(error(libc::EINVAL)) };
        if old != 0 {
            self.get(call, old, unit, page)?;
        }
        self.arm([interval, value], flags, page);
        Ok(0)
    }

    fn arm(&mut self, [interval, value]: [i64; 2], flags: i32, page: &Page) {
        let is_absolute = flags & libc::TIMER_ABSTIME != 0;
        // A relative timer does not follow a jump of the wall clock.
        let base = if self.base == Base::Wall && !is_absolute { Base::Monotonic } else { self.base };
        let at = if is_absolute { value } else { page.now(base).saturating_add(value) };
        (self.deadline, self.interval) = ((value != 0).then_some(Deadline { base, at }), interval);
        if let Notice::Pipe(pipe) = &self.notice {
            take_unread(pipe);
        }
    }

    fn fire(&mut self, page: &Page) {
        let Some(Deadline { base, at }) = self.deadline else { return };
        let count = (page.now(base) - at).checked_div(self.interval).unwrap_or(0) + 1;
        let at = at.saturating_add(count.saturating_mul(self.interval));
        self.deadline = (self.interval != 0).then_some(Deadline { base, at });
        match (&mut self.notice, self.name) {
            (Notice::Pipe(pipe), _) => _ = pipe.write(&take_unread(pipe).saturating_add(count).to_ne_bytes()),
            (Notice::Signal { signal, .. }, Name::Alarm(process)) => signal_process(process, *signal),
            (Notice::Signal { signal, thread, value, overruns }, Name::Posix(process, id)) => {
                let status = Status::of(thread.unwrap_or(process));
                // A timer queues one signal at a time.
                if self.interval != 0 && status.has_pending(*signal) {
                    *overruns = overruns.saturating_add(count);
                    return;
                }
                *overruns = count - 1;
                let mut info = [0; 32];
                let fields =
                    [*signal, 0, libc::SI_TIMER, 0, id, *overruns as i32, *value as i32, (*value >> 32) as i32];
                info[..fields.len()].copy_from_slice(&fields);
                let _it_has_ended =
                    sys::queue_signal(process, thread.or(status.handles(*signal).then_some(process)), &info);
            }
            (Notice::None | Notice::Signal { .. }, _) => {}
        }
    }

    fn is_closed(&self) -> bool {
        let Notice::Pipe(pipe) = &self.notice else { return false };
        poll(&mut [PollFd::new(pipe, PollFlags::empty())], Some(&Timespec::default())) == Ok(1)
    }
}

/// The kernel prefers the first thread for a signal, and programs rely on that. It would pass over one that is stopped.
pub(super) fn signal_process(process: Pid, signal: c_int) {
    let _it_has_ended = match Status::of(process).handles(signal) {
        true => sys::signal_thread(process, process, signal),
        false => sys::send_signal(process, signal),
    };
}

fn path_of(pipe: &File) -> String {
    format!("/proc/{}/fd/{}", std::process::id(), pipe.as_raw_fd())
}

/// The tracer keeps no reading end, so that it notices when the programs have closed theirs.
fn take_unread(pipe: &File) -> i64 {
    let mut count = [0; 8];
    let reader = File::options().read(true).custom_flags(libc::O_NONBLOCK).open(path_of(pipe));
    let _it_was_empty = reader.and_then(|mut reader| reader.read(&mut count));
    i64::from_ne_bytes(count)
}
