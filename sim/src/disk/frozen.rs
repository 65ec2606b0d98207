//! A frozen disk: every call waits, not only syncs.
//!
//! Fault model. A real call would block its task. The simulator cannot stop in the middle of a poll, so the call takes
//! effect, and the task is blocked from its next `await` until the disk thaws. Once the disk counts as stalled, so is a
//! task that takes the lock of a log there, which a blocked call might hold.

use std::future::poll_fn;
use std::task::{Poll, Waker};

use host::STALLED_AFTER;
use model::Time;

use super::{DiskState, Scope, SimDisk};
use crate::digest::{Kind, fingerprint};
use crate::tasks::Blocked;

/// The frozen directories, and the device and start of each running sync on any disk.
#[derive(Default)]
pub(super) struct Frozen(Vec<Directory>, Vec<(u64, Time)>);

/// Held while a sync waits for its device.
pub(super) struct RunningSync<'a>(&'a DiskState, (u64, Time));

impl Drop for RunningSync<'_> {
    fn drop(&mut self) {
        let running = &mut self.0.0.state.lock().frozen.1;
        running.iter().position(|sync| *sync == self.1).map(|index| running.swap_remove(index));
    }
}

fn device_of(path: &str) -> u64 {
    fingerprint(path.split('/').next().unwrap_or_default())
}

struct Directory {
    path: String,
    /// Faults may overlap.
    faults: usize,
    first_call: Option<Time>,
    blocked: Vec<Blocked>,
    syncs: Vec<Waker>,
}

impl Frozen {
    fn of(&mut self, path: &str) -> Option<&mut Directory> {
        self.0.iter_mut().find(|directory| Scope::is_in(path, &directory.path))
    }

    /// The process has ended, and its calls with it.
    pub(super) fn forget_calls(&mut self) {
        self.0.iter_mut().for_each(|directory| directory.first_call = None);
        self.1.clear();
    }
}

impl DiskState {
    /// Every call for this directory waits until [`DiskState::thaw`].
    pub fn freeze(&self, path: &str) {
        self.charge(Kind::DiskStalled, 4, fingerprint(path));
        let frozen = &mut self.0.state.lock().frozen;
        match frozen.of(path) {
            Some(directory) => directory.faults += 1,
            None => {
                let (path, blocked, syncs) = (path.to_owned(), Vec::new(), Vec::new());
                frozen.0.push(Directory { path, faults: 1, first_call: None, blocked, syncs });
            }
        }
    }

    /// True while a directory is frozen, or no sync ends.
    #[doc(hidden)]
    pub fn hangs(&self) -> bool {
        let state = self.0.state.lock();
        !state.frozen.0.is_empty() || state.trouble.is_stalled
    }

    /// Undoes one [`DiskState::freeze`].
    pub fn thaw(&self, path: &str) {
        self.charge(Kind::DiskStalled, 5, fingerprint(path));
        let frozen = &mut self.0.state.lock().frozen;
        if let Some(directory) = frozen.of(path) {
            directory.faults -= 1;
        }
        for directory in frozen.0.extract_if(.., |directory| directory.faults == 0) {
            directory.blocked.into_iter().for_each(Blocked::release);
            directory.syncs.into_iter().for_each(Waker::wake);
        }
    }

    pub(super) fn is_stalled(&self, path: &str) -> bool {
        let first_call = self.0.state.lock().frozen.of(path).and_then(|directory| directory.first_call);
        first_call.is_some_and(|first| first + STALLED_AFTER <= self.0.seam.lock().clock.now())
    }

    pub(super) fn begin_sync(&self, path: &str) -> RunningSync<'_> {
        let sync = (device_of(path), self.0.seam.lock().clock.now());
        self.0.state.lock().frozen.1.push(sync);
        RunningSync(self, sync)
    }

    pub(super) fn longest_wait(&self, path: &str) -> std::time::Duration {
        let (device, frozen) = (device_of(path), &mut self.0.state.lock().frozen);
        let first_call = frozen.of(path).and_then(|directory| directory.first_call);
        let syncs = frozen.1.iter().filter(|(of, _)| *of == device).map(|(_, began)| *began);
        syncs.chain(first_call).min().map(|began| self.0.seam.lock().clock.now().since(began)).unwrap_or_default()
    }

    pub(super) async fn until_thawed(&self, path: &str) {
        poll_fn(|context| {
            let frozen = &mut self.0.state.lock().frozen;
            let Some(directory) = frozen.of(path) else { return Poll::Ready(()) };
            directory.syncs.push(context.waker().clone());
            Poll::Pending
        })
        .await;
    }
}

impl SimDisk {
    pub(super) fn block_if_frozen(&self, path: &str) {
        if let Some(directory) = self.state.0.state.lock().frozen.of(path).filter(|_| !self.is_observer) {
            directory.first_call.get_or_insert_with(|| self.state.0.seam.lock().clock.now());
            directory.blocked.extend(Blocked::current_task());
        }
    }
}
