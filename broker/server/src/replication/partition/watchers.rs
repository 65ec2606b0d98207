//! Requests that wait for a partition to change. Each is woken once, and those that stopped waiting are dropped.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};

use futures_util::FutureExt;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::Read;

/// The partitions that a waiting fetch, or a session between its fetches, must read again, and the signal to do so.
#[derive(Debug, Default)]
pub(crate) struct Changes {
    /// By their numbers in the fetch, or in the session.
    partitions: Mutex<BTreeSet<usize>>,
    wake_up: Notify,
}

impl Changes {
    /// Waits until a partition has what the fetch waits for, or may not have it any more.
    pub(crate) async fn woken(&self) {
        self.wake_up.notified().await;
    }

    /// Records that a partition changed. With `wakes` the fetch is woken now; otherwise it sees the change when it is
    /// next woken.
    pub(crate) fn notify(&self, number: usize, wakes: bool) {
        self.partitions.lock().insert(number);
        if wakes {
            self.wake_up.notify_one();
        }
    }

    /// The partitions that changed since the last call.
    pub(crate) fn take(&self) -> BTreeSet<usize> {
        std::mem::take(&mut self.partitions.lock())
    }

    /// Like [`Changes::take`], for a caller that did not wait. It also clears a pending wake-up.
    pub(crate) fn take_without_waiting(&self) -> BTreeSet<usize> {
        let _was_woken = self.wake_up.notified().now_or_never();
        self.take()
    }
}

/// A partition of a fetch that waits until there is enough to read.
#[derive(Clone, Copy)]
pub(crate) struct Watcher<'a> {
    pub(crate) changes: &'a Arc<Changes>,
    /// The partition's in the fetch, or in the session.
    pub(crate) number: usize,
    pub(crate) bytes_min: usize,
    /// Called when more is committed, whatever else is read.
    pub(crate) awaits_commits: bool,
}

/// What changed of a partition.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Change {
    /// The log grew.
    End,
    /// The same, but nobody is woken. A session must still read the partition in its next fetch.
    SilentEnd,
    /// More is committed.
    Commit,
    /// The log begins elsewhere.
    Start,
    /// The leader changed, or the replica was removed.
    Leader,
    /// The leader must confirm its leadership, so each follower's next fetch matters even if it has nothing new.
    LeadershipCheck,
}

/// The fetches that wait for one partition.
#[derive(Default)]
pub(super) struct Fetches(Vec<Waiting>);

struct Waiting {
    changes: Weak<Changes>,
    number: usize,
    /// What the fetch reads up to.
    reads_to: Change,
    awaits_commits: bool,
}

impl Fetches {
    /// Keeps a fetch that found too little when it read up to the log's end, or to what is committed. True if it did.
    pub(super) fn watch_if_too_little(&mut self, watcher: Option<Watcher<'_>>, reads_to: Change, read: &Read) -> bool {
        let Some(watcher) = watcher.filter(|watcher| read.records.len() < watcher.bytes_min || watcher.awaits_commits)
        else {
            return false;
        };
        self.watch(watcher, reads_to);
        true
    }

    pub(super) fn watch(&mut self, watcher: Watcher<'_>, reads_to: Change) {
        let Watcher { changes, number, awaits_commits, .. } = watcher;
        // Drops the fetches that stopped waiting.
        self.0.retain(|known| {
            let is_same = known.number == number && known.changes.as_ptr() == Arc::as_ptr(changes);
            known.changes.strong_count() > 0 && !is_same
        });
        self.0.push(Waiting { changes: Arc::downgrade(changes), number, reads_to, awaits_commits });
    }

    /// Wakes the fetches that wait for this change. The others read this partition again when they are next woken.
    pub(super) fn notify(&mut self, change: Change) {
        self.0.retain(|waiting| {
            let Some(changes) = waiting.changes.upgrade() else { return false };
            let is_woken = match change {
                Change::End | Change::LeadershipCheck => waiting.reads_to == Change::End,
                Change::Commit => waiting.reads_to == Change::Commit || waiting.awaits_commits,
                Change::Start | Change::SilentEnd => false,
                Change::Leader => true,
            };
            changes.notify(waiting.number, is_woken);
            !is_woken
        });
    }

    pub(super) fn count(&self) -> usize {
        self.0.iter().filter(|waiting| waiting.changes.strong_count() > 0).count()
    }
}

/// Registers a request that waits for the log start offset to move.
pub(super) fn watch(watchers: &mut Vec<Weak<Notify>>, notify: &Arc<Notify>) {
    watchers.retain(|watcher| watcher.strong_count() > 0 && watcher.as_ptr() != Arc::as_ptr(notify));
    watchers.push(Arc::downgrade(notify));
}

pub(super) fn wake(watchers: &mut Vec<Weak<Notify>>) {
    for watcher in watchers.drain(..).filter_map(|watcher| watcher.upgrade()) {
        watcher.notify_one();
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    fn watcher(changes: &Arc<Changes>, number: usize) -> Watcher<'_> {
        Watcher { changes, number, bytes_min: 1, awaits_commits: false }
    }

    fn is_woken(changes: &Changes) -> bool {
        changes.woken().now_or_never().is_some()
    }

    #[test]
    fn an_append_that_wakes_no_fetch_is_read_by_the_next_one() {
        let (mut fetches, changes) = (Fetches::default(), Arc::default());
        fetches.watch(watcher(&changes, 3), Change::End);
        fetches.notify(Change::SilentEnd);
        assert_eq!((is_woken(&changes), changes.take()), (false, [3].into()));
    }

    #[test]
    fn watchers_that_stopped_waiting_are_removed() {
        let (mut fetches, mut watchers) = (Fetches::default(), Vec::new());
        for _ in 0..100 {
            fetches.watch(watcher(&Arc::default(), 0), Change::End);
            watch(&mut watchers, &Arc::default());
        }
        let (changes, waiting) = (Arc::default(), Arc::default());
        for _ in 0..2 {
            fetches.watch(watcher(&changes, 0), Change::End);
            watch(&mut watchers, &waiting);
        }
        assert_eq!((fetches.0.len(), watchers.len()), (1, 1), "one who waits is kept once, and no other");
    }

    #[tokio::test]
    async fn a_watcher_is_notified_once() {
        let (mut watchers, waiting) = (Vec::new(), Arc::<Notify>::default());
        watch(&mut watchers, &waiting);
        wake(&mut watchers);
        waiting.notified().await;
        assert!(watchers.is_empty());
    }

    #[test]
    fn a_fetch_wakes_for_the_change_that_it_awaits_and_sees_all_changes() {
        let changes = Arc::default();
        let mut partitions: [Fetches; 3] = Default::default();
        for (number, fetches) in partitions.iter_mut().enumerate() {
            fetches.watch(watcher(&changes, number), Change::End);
        }
        partitions[2].notify(Change::Commit);
        partitions[2].notify(Change::Start);
        assert!(!is_woken(&changes), "it waits for the end of a log");
        partitions[0].notify(Change::End);
        assert!(is_woken(&changes));
        assert_eq!(changes.take(), BTreeSet::from([0, 2]), "and finds out what else is new");
        assert!(changes.take().is_empty());
        let left: Vec<usize> = partitions.iter().map(Fetches::count).collect();
        assert_eq!(left, [0, 1, 1], "of those two it still waits");
        partitions[1].notify(Change::Leader);
        assert!(is_woken(&changes));
        partitions[2].notify(Change::End);
        assert_eq!(changes.take_without_waiting(), BTreeSet::from([1, 2]));
        assert!(!is_woken(&changes), "who looks without being called is not called for it");
    }

    #[test]
    fn a_commit_wakes_a_fetch_that_awaits_commits() {
        let (consumer, follower) = (Arc::default(), Arc::default());
        let mut fetches = Fetches::default();
        fetches.watch(watcher(&consumer, 0), Change::Commit);
        fetches.watch(Watcher { awaits_commits: true, ..watcher(&follower, 0) }, Change::End);
        fetches.notify(Change::Commit);
        assert!(is_woken(&consumer) && is_woken(&follower));
        fetches.watch(watcher(&consumer, 0), Change::Commit);
        fetches.notify(Change::End);
        assert!(!is_woken(&consumer), "what is not committed is not for it");
    }
}
