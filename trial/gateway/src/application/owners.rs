//! Which process of the application has opened a connection. Several copies often have the same client id.

use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;

/// Processes are numbered from 1, in the order in which they start.
#[derive(Clone)]
pub(super) struct Owners {
    copies: u32,
    /// The process group of each process.
    groups: Arc<Mutex<Vec<u32>>>,
    /// The groups that run beside the application, such as a load generator.
    pub(super) others: Arc<Mutex<Vec<u32>>>,
}

impl Owners {
    pub(super) fn new(copies: u32) -> Owners {
        Owners { copies, groups: Arc::default(), others: Arc::default() }
    }

    /// `spawn` gets the number of the process, which is known here before it can connect, and returns its group.
    pub(super) fn start(&self, spawn: impl FnOnce(usize) -> io::Result<u32>) -> io::Result<u32> {
        let mut groups = self.groups.lock();
        spawn(groups.len() + 1).inspect(|group| groups.push(*group))
    }

    /// Zero if it cannot be found, as on a system without `/proc`.
    pub(super) fn process_of(&self, client: SocketAddr) -> u32 {
        let others = self.others.lock().clone();
        let is_other = !others.is_empty() && group_of(client, &others).is_some();
        if is_other { 0 } else { self.number(|groups| group_of(client, groups)) }
    }

    /// The same for a client whose process group is known.
    pub(super) fn process_in(&self, group: u32) -> u32 {
        self.number(|groups| groups.iter().rposition(|known| *known == group))
    }

    fn number(&self, index_in: impl FnOnce(&[u32]) -> Option<usize>) -> u32 {
        let groups = self.groups.lock().clone();
        let number = match self.copies {
            1 => groups.len(),
            _ => index_in(&groups).map_or(0, |index| index + 1),
        };
        u32::try_from(number).unwrap_or(0)
    }
}

/// The index of the process group that has the socket with this local address. See proc_net(5) and proc_pid_stat(5).
fn group_of(client: SocketAddr, groups: &[u32]) -> Option<usize> {
    let port = format!(":{:04X}", client.port());
    let tables = ["/proc/net/tcp", "/proc/net/tcp6"].map(|table| std::fs::read_to_string(table).unwrap_or_default());
    let rows = tables.iter().flat_map(|table| table.lines()).map(|row| row.split_whitespace().collect::<Vec<_>>());
    let with_port = rows.filter(|row| row.get(1).is_some_and(|local| local.ends_with(&port)));
    let sockets: Vec<String> = with_port.filter_map(|row| Some(format!("socket:[{}]", row.get(9)?))).collect();
    group_members()?.find_map(|(process, group)| {
        let index = groups.iter().rposition(|known| *known == group)?;
        let mut files = std::fs::read_dir(process.join("fd")).ok()?.flatten().flat_map(|file| file.path().read_link());
        files.any(|target| sockets.iter().any(|socket| target == Path::new(socket))).then_some(index)
    })
}

/// The folder in `/proc` and the process group of each process that is no zombie. None on a system without `/proc`.
pub(super) fn group_members() -> Option<impl Iterator<Item = (PathBuf, u32)>> {
    let processes = std::fs::read_dir("/proc").ok().filter(|_| cfg!(target_os = "linux"))?;
    Some(processes.flatten().filter_map(|process| {
        let stat = std::fs::read_to_string(process.path().join("stat")).ok()?;
        let mut fields = stat.rsplit_once(')')?.1.split_whitespace();
        fields.next().filter(|state| *state != "Z")?;
        Some((process.path(), fields.nth(1)?.parse().ok()?))
    }))
}
