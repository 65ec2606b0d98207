//! Keeps a producer's batches in order while the transaction coordinator verifies the first of them.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;

use model::{PartitionId, ProducerId};
use parking_lot::Mutex;
use tokio::sync::oneshot;

type Key = (PartitionId, ProducerId);

/// The number of a permit, and a channel that closes when the permit is dropped.
type Waiting = (u64, oneshot::Receiver<Infallible>);

/// The last permit of each partition and producer that has appends queued.
#[derive(Clone, Default)]
pub(crate) struct AppendOrder(Arc<Mutex<BTreeMap<Key, Waiting>>>);

/// The right to append after all earlier permits have been dropped. Dropping it unblocks the next one.
pub(crate) struct Turn {
    key: Key,
    number: u64,
    before: Option<oneshot::Receiver<Infallible>>,
    _done: oneshot::Sender<Infallible>,
    turns: AppendOrder,
}

impl AppendOrder {
    pub(crate) fn is_free(&self, key: Key) -> bool {
        !self.0.lock().contains_key(&key)
    }

    /// Queues behind all existing permits for this key.
    pub(crate) fn take(&self, key: Key) -> Turn {
        let (done, is_done) = oneshot::channel();
        let mut turns = self.0.lock();
        let before = turns.remove(&key);
        let number = before.as_ref().map_or(0, |(number, _)| number + 1);
        turns.insert(key, (number, is_done));
        Turn { key, number, before: before.map(|(_, before)| before), _done: done, turns: self.clone() }
    }
}

impl Turn {
    /// Returns when the previous permit has been dropped.
    pub(crate) async fn comes(&mut self) {
        if let Some(before) = self.before.take() {
            match before.await {
                Ok(never) => match never {},
                Err(_done) => {}
            }
        }
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let mut turns = self.turns.0.lock();
        if turns.get(&self.key).is_some_and(|(last, _)| *last == self.number) {
            turns.remove(&self.key);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use model::TopicId;

    use super::*;

    #[test]
    fn each_goes_when_the_one_before_is_done() {
        let turns = AppendOrder::default();
        let key = (PartitionId { topic: TopicId(1), index: 0 }, ProducerId(7));
        assert!(turns.is_free(key));
        let [mut first, mut second, mut third] = [(); 3].map(|()| turns.take(key));
        assert_eq!(first.comes().now_or_never(), Some(()));
        assert_eq!(second.comes().now_or_never(), None);
        drop(first);
        assert!(!turns.is_free(key));
        assert_eq!(third.comes().now_or_never(), None);
        drop(second);
        drop(third);
        assert!(turns.is_free(key));
    }
}
