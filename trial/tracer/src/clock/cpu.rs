//! Keeps the tracer and the thread that it runs on one CPU. They take turns, and waking another CPU for each turn would
//! cost several times as much as the turn.

use std::time::{Duration, Instant};

use nix::sched::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity};
use nix::unistd::Pid;

/// How often the kernel may choose another CPU, so that two tests do not stay on the same one.
const CHOICE_INTERVAL: Duration = Duration::from_millis(50);
const THIS_THREAD: Pid = Pid::from_raw(0);

/// A failure to pin a thread only costs speed.
pub(super) struct Cpu {
    allowed: Option<CpuSet>,
    chosen: Option<(usize, Instant)>,
}

impl Cpu {
    pub(super) fn new() -> Cpu {
        Cpu { allowed: sched_getaffinity(THIS_THREAD).ok(), chosen: None }
    }

    pub(super) fn choose(&mut self) {
        if self.chosen.is_none_or(|(_, at)| CHOICE_INTERVAL < at.elapsed()) {
            self.release();
            // The kernel looks for an idle CPU when a thread wakes up.
            std::thread::sleep(Duration::from_micros(1));
            self.chosen = sched_getcpu().ok().map(|cpu| (cpu, Instant::now()));
            self.pin(THIS_THREAD, &mut None);
        }
    }

    /// `current` is the CPU that the thread is pinned to.
    pub(super) fn pin(&self, thread: Pid, current: &mut Option<usize>) {
        if let Some((cpu, _)) = self.chosen.filter(|(cpu, _)| current.replace(*cpu) != Some(*cpu)) {
            let mut only = CpuSet::new();
            let _optional = only.set(cpu).and_then(|()| sched_setaffinity(thread, &only));
        }
    }

    fn release(&self) {
        let _optional = self.allowed.map(|allowed| sched_setaffinity(THIS_THREAD, &allowed));
    }
}

impl Drop for Cpu {
    fn drop(&mut self) {
        self.release();
    }
}
