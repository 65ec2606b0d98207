//! Where the processes of the application run. This file has the machine in real time, and `simulated` the other.

use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, TcpStream};
use std::process::{Command, ExitStatus};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use rustix::process::Signal;

use super::owners::Owners;
use super::processes::{Application, Report};
use super::shell::{Group, POLL};
use crate::serve::Served;

/// Each command has a process group, whose id is that of its first process.
pub(super) trait Machine {
    /// The time since the start.
    fn now(&self) -> Duration;

    fn spawn(&mut self, command: &mut Command) -> io::Result<u32>;

    /// The same for a command that is no part of the application, so that no fault reaches its connections.
    fn spawn_spared(&mut self, command: &mut Command) -> io::Result<u32>;

    /// Whether a process accepts connections to this address.
    fn is_listening(&self, address: SocketAddr) -> bool;

    /// Lets a moment pass, when the cluster no longer moves the time.
    fn wait(&mut self);

    fn signal(&mut self, group: u32, signal: Signal);

    /// That of the first process, once it has ended.
    fn status(&mut self, group: u32) -> miette::Result<Option<ExitStatus>>;

    fn has_members(&self, group: u32) -> bool;

    /// Kills what is left of the group.
    fn remove(&mut self, group: u32);
}

/// The application has ended. Its dependencies still run on this machine.
pub(super) type Ended = (Report, Option<Box<dyn Machine>>);

struct RealTime {
    began: Instant,
    owners: Owners,
    groups: BTreeMap<u32, Group>,
}

/// Returns when every copy has ended for good.
pub(super) fn run_in_real_time(
    mut application: Application<'_, '_>,
    served: &Served,
    is_interrupted: &AtomicBool,
) -> miette::Result<Ended> {
    let owners = application.owners();
    let mut machine = RealTime { began: Instant::now(), owners: owners.clone(), groups: BTreeMap::new() };
    served.processes().identify_with(move |client| owners.process_of(client));
    while !application.is_over() && served.is_running() && !is_interrupted.load(Ordering::SeqCst) {
        served.orders().try_iter().try_for_each(|order| application.support.obey(order, &mut machine))?;
        application.tend(&mut machine)?;
        if let Ok(signal) = served.signals().recv_timeout(POLL) {
            application.obey(signal, &mut machine);
        }
    }
    Ok((application.finish(), Some(Box::new(machine))))
}

impl Machine for RealTime {
    fn now(&self) -> Duration {
        self.began.elapsed()
    }

    fn spawn(&mut self, command: &mut Command) -> io::Result<u32> {
        let leader = command.spawn()?;
        Ok(*self.groups.entry(leader.id()).insert_entry(Group::new(leader)).key())
    }

    fn spawn_spared(&mut self, command: &mut Command) -> io::Result<u32> {
        self.spawn(command).inspect(|group| self.owners.others.lock().push(*group))
    }

    fn is_listening(&self, address: SocketAddr) -> bool {
        TcpStream::connect_timeout(&address, 10 * POLL).is_ok()
    }

    fn wait(&mut self) {
        std::thread::sleep(POLL);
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
        self.owners.others.lock().retain(|other| *other != group);
    }
}
