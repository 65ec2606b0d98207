//! Keeps a producer's batches in order while the transaction coordinator verifies the first of them.

use std::convert::Infallible;
use std::sync::Arc;

use model::sorted::SortedMap;
use model::{PartitionId, ProducerId};
use parking_lot::Mutex;
use tokio::sync::oneshot;

type Key = (PartitionId, ProducerId);

/// The number of a permit, and a channel that closes when the permit is dropped.
type Waiting = (u64, oneshot::Receiver<Infallible>);

/// The last permit of each partition and producer that has appends queued.
#[derive(Clone, Default)]
pub(crate) struct AppendOrder(Arc<Mutex<SortedMap<Key, Waiting>>>);

/// The right to append after all earlier permits have been dropped. Dropping it unblocks the next one.
pub(crate) struct Permit {
    key: Key,
    number: u64,
    previous: Option<oneshot::Receiver<Infallible>>,
    _done: oneshot::Sender<Infallible>,
    order: AppendOrder,
}

impl AppendOrder {
    pub(crate) fn is_free(&self, key: Key) -> bool {
        !self.0.lock().contains_key(&key)
    }

    /// Queues behind all existing permits for this key.
    pub(crate) fn take(&self, key: Key) -> Permit {
        let (done, is_done) = oneshot::channel();
        let mut order = self.0.lock();
        let previous = order.remove(&key);
        let number = previous.as_ref().map_or(0, |(number, _)| number + 1);
        order.insert(key, (number, is_done));
        Permit { key, number, previous: previous.map(|(_, previous)| previous), _done: done, order: self.clone() }
    }
}

impl Permit {
    /// Returns when the previous permit has been dropped.
    pub(crate) async fn ready(&mut self) {
        if let Some(previous) = self.previous.take() {
            match previous.await {
                Ok(never) => match never {},
                Err(_done) => {}
            }
        }
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut order = self.order.0.lock();
        if order.get(&self.key).is_some_and(|(last, _)| *last == self.number) {
            order.remove(&self.key);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use model::TopicId;

    use super::*;

    #[test]
    fn a_permit_is_ready_when_the_previous_one_is_dropped() {
        let order = AppendOrder::default();
        let key = (PartitionId { topic: TopicId(1), index: 0 }, ProducerId(7));
        assert!(order.is_free(key));
        let [mut first, mut second, mut third] = [(); 3].map(|()| order.take(key));
        assert_eq!(first.ready().now_or_never(), Some(()));
        assert_eq!(second.ready().now_or_never(), None);
        drop(first);
        assert!(!order.is_free(key));
        assert_eq!(third.ready().now_or_never(), None);
        drop(second);
        drop(third);
        assert!(order.is_free(key));
    }
}
