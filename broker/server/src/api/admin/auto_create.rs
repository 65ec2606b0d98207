//! Creates missing topics that a Metadata request names (`auto.create.topics.enable`). The client retries.
//!
//! One request may name thousands of topics, and the client repeats it until they exist. So names are deduplicated and
//! created in batches, one batch at a time, which lets the controller do other work in between.

use std::collections::BTreeSet;
use std::sync::Arc;

use host::Host;
use parking_lot::Mutex;
use protocol::messages::{TopicName, topic_name};

use super::create_topics::create_by_default;
use crate::api::Services;

/// Topics per controller command. The controller does nothing else while it processes one.
const BATCH_TOPICS_MAX: usize = 200;
/// Names that can be queued. Further names are dropped without an error, because the client retries.
const WAITING_MAX: usize = 10_000;

#[derive(Default)]
pub(crate) struct AutoCreate(Mutex<Queue>);

#[derive(Default)]
struct Queue {
    waiting: BTreeSet<TopicName>,
    /// The batch that is being created; empty if no background task is running.
    in_progress: BTreeSet<TopicName>,
}

impl Queue {
    fn add(&mut self, names: Vec<TopicName>) {
        for name in names {
            if self.waiting.len() < WAITING_MAX && !self.in_progress.contains(&name) {
                // Copied, because the name is a slice of its request.
                self.waiting.insert(topic_name(&name));
            }
        }
    }

    /// Finishes the current batch and returns the next one.
    fn next_batch(&mut self) -> BTreeSet<TopicName> {
        self.in_progress = std::iter::from_fn(|| self.waiting.pop_first()).take(BATCH_TOPICS_MAX).collect();
        self.in_progress.clone()
    }
}

/// Queues these topics for creation.
pub(crate) fn create<H: Host>(services: &Arc<Services<H>>, names: Vec<TopicName>) {
    let mut next = {
        let mut queue = services.auto_create.0.lock();
        queue.add(names);
        if queue.waiting.is_empty() || !queue.in_progress.is_empty() {
            return;
        }
        queue.next_batch()
    };
    let owned = services.clone();
    services.host.spawn_detached(async move {
        while !next.is_empty() {
            create_by_default(&owned, next.into_iter()).await;
            next = owned.auto_create.0.lock().next_batch();
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(numbers: std::ops::Range<usize>) -> Vec<TopicName> {
        numbers.map(|number| topic_name(&format!("t{number:05}"))).collect()
    }

    #[test]
    fn topics_are_deduplicated_and_created_in_batches() {
        let mut queue = Queue::default();
        queue.add(names(0..450));
        assert_eq!(queue.next_batch().len(), BATCH_TOPICS_MAX);
        queue.add(names(0..450));
        assert_eq!(queue.waiting.len(), 250, "topics in progress are not queued again");
        assert_eq!([queue.next_batch().len(), queue.next_batch().len(), queue.next_batch().len()], [200, 50, 0]);
    }

    #[test]
    fn the_queue_is_bounded() {
        let mut queue = Queue::default();
        queue.add(names(0..WAITING_MAX + 5));
        assert_eq!(queue.waiting.len(), WAITING_MAX);
    }
}
