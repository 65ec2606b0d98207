//! Where the processes of the application run. This file has the machine in real time, and `simulated` the other.

use std::collections::BTreeMap;
use std::io;
use std::process::{Command, ExitStatus};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use rustix::process::Signal;

use super::processes::{Application, Report};
use super::shell::{Group, POLL};
use crate::serve::Served;

/// Each command has a process group, whose id is that of its first process.
pub(super) trait Machine {
    /// The time since the start.
    fn now(&self) -> Duration;

    fn spawn(&mut self, command: &mut Command) -> io::Result<u32>;

    fn signal(&mut self, group: u32, signal: Signal);

    /// That of the first process, once it has ended.
    fn status(&mut self, group: u32) -> miette::Result<Option<ExitStatus>>;

    fn has_members(&self, group: u32) -> bool;

    /// Kills what is left of the group.
    fn remove(&mut self, group: u32);
}

struct RealTime {
    began: Instant,
    groups: BTreeMap<u32, Group>,
}

/// Returns when every copy has ended for good.
pub(super) fn run_in_real_time(
    mut application: Application<'_>,
    served: &Served,
    is_interrupted: &AtomicBool,
) -> miette::Result<Report> {
    let (mut machine, owners) = (RealTime { began: Instant::now(), groups: BTreeMap::new() }, application.owners());
    served.processes().identify_with(move |client| owners.process_of(client));
    while !application.is_over() && served.is_running() && !is_interrupted.load(Ordering::SeqCst) {
        application.tend(&mut machine)?;
        if let Ok(signal) = served.signals().recv_timeout(POLL) {
            application.obey(signal, &mut machine);
        }
    }
    Ok(application.finish())
}

impl Machine for RealTime {
    fn now(&self) -> Duration {
        self.began.elapsed()
    }

    fn spawn(&mut self, command: &mut Command) -> io::Result<u32> {
        let leader = command.spawn()?;
        Ok(*self.groups.entry(leader.id()).insert_entry(Group::new(leader)).key())
    }

    fn signal(&mut self, group: u32, signal: Signal) {
        self.groups[&group].signal(signal);
    }

    fn status(&mut self, group: u32) -> miette::Result<Option<ExitStatus>> {
        self.groups.get_mut(&group).map_or(Ok(None), Group::status)
    }

    fn has_members(&self, group: u32) -> bool {
        self.groups[&group].has_members()
    }

    fn remove(&mut self, group: u32) {
        self.groups.remove(&group);
    }
}
